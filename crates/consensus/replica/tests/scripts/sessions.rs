//! A retried write takes effect once: what the state remembers about sessions, and for how long.
//!
//! The numbers in `stamped(7, 0, 1, ..)` are the session's id, the index at which it was opened, and the
//! write's serial number.

use std::sync::Arc;

use raft::{Entry, Index, LogId, Payload, Term};
use replica::{
    Command, Key, Operation,
    state::{self, Applier, Outcome, Rules},
};
use storage::{MemState, StateStore, Write};

use super::stage::{put, stamped};

const RULES: Rules = Rules { hash_period: 1_024, sessions_max: 10, separate_min_bytes: 4_096 };

fn entries(from: Index, commands: &[Command]) -> Vec<Entry> {
    (from..)
        .zip(commands)
        .map(|(index, command)| Entry {
            id: LogId::new(Term(1), index),
            payload: Payload::Command(command.encode().into()),
        })
        .collect()
}

/// Applies one command. Returns its index and outcome.
fn run(store: &MemState, command: &Command) -> (Index, Outcome) {
    let index = store.applied().unwrap().index + 1;
    let applied = state::apply_by(&RULES, store, &entries(index, std::slice::from_ref(command))).unwrap();
    (index, applied.outcomes[0].1.expect("a command has an outcome"))
}

/// Returns the key's revision, or 0 if the key does not exist.
fn revision(store: &MemState, key: &str) -> Index {
    state::get(store, &Key::new(key.as_bytes()).unwrap()).unwrap().map_or(0, |record| record.modified)
}

fn is_expired(outcome: Outcome) -> bool {
    matches!(outcome, Outcome::Expired { .. })
}

#[test]
fn retried_write_gets_the_cached_outcome() {
    let store = MemState::new();
    let first = run(&store, &stamped(7, 0, 1, put("a", "x")));
    let again = run(&store, &stamped(7, 0, 1, put("a", "x")));
    assert_eq!(again.1, first.1);
    assert_eq!(revision(&store, "a"), first.0);

    // The answer is the same, whatever happened to the key in between.
    run(&store, &stamped(8, 0, 1, put("a", "another's")));
    assert_eq!(run(&store, &stamped(7, 0, 1, put("a", "x"))).1, first.1);
    assert_eq!(revision(&store, "a"), 3);
}

#[test]
fn retried_write_repeats_its_failed_condition() {
    let store = MemState::new();
    let absent = |serial| match put("a", "x") {
        Operation::Put { key, value, expires, .. } => stamped(
            7,
            0,
            serial,
            Operation::Put { key, value, expires, condition: replica::Condition::Absent },
        ),
        _ => unreachable!(),
    };

    run(&store, &stamped(8, 0, 1, put("a", "there")));
    let (_, refused) = run(&store, &absent(1));
    assert!(matches!(refused, Outcome::ConditionFalse(Some(_))));

    run(
        &store,
        &stamped(
            8,
            0,
            2,
            Operation::Delete { key: Key::new(*b"a").unwrap(), condition: replica::Condition::Always },
        ),
    );
    assert_eq!(run(&store, &absent(1)).1, refused);
    assert!(matches!(run(&store, &absent(2)).1, Outcome::Done(_)));
}

#[test]
fn late_earlier_serial_is_neither_executed_nor_resolved() {
    let store = MemState::new();
    run(&store, &stamped(7, 0, 1, put("a", "x")));
    run(&store, &stamped(7, 0, 3, put("a", "y")));
    for serial in [1, 2] {
        assert_eq!(run(&store, &stamped(7, 0, serial, put("a", "late"))).1, Outcome::Superseded);
    }
    assert_eq!(revision(&store, "a"), 2);
}

#[test]
fn same_id_with_another_opening_is_unknown() {
    let store = MemState::new();
    run(&store, &stamped(7, 0, 1, put("a", "x")));
    assert!(is_expired(run(&store, &stamped(7, 1, 2, put("a", "y"))).1));
    assert_eq!(revision(&store, "a"), 1);
}

#[test]
fn a_session_cannot_be_opened_in_the_future() {
    let store = MemState::new();
    assert!(is_expired(run(&store, &stamped(7, 1, 1, put("a", "x"))).1), "this very entry is index 1");
    assert!(is_expired(run(&store, &stamped(7, 99, 1, put("a", "x"))).1));
    assert!(matches!(run(&store, &stamped(7, 2, 1, put("a", "x"))).1, Outcome::Done(_)));
}

/// A state whose session table is full: it has the sessions 100 to 109, with one write each.
fn full_table() -> MemState {
    let store = MemState::new();
    for session in 100..110 {
        run(&store, &stamped(session, 0, 1, put("a", "x")));
    }
    store
}

#[test]
fn least_recently_used_session_is_evicted() {
    let store = full_table();
    run(&store, &stamped(100, 0, 2, put("a", "used again")));
    run(&store, &stamped(200, store.applied().unwrap().index, 1, put("a", "one more than fits")));

    let before = revision(&store, "a");
    assert!(is_expired(run(&store, &stamped(101, 0, 1, put("a", "x"))).1), "executed twice otherwise");
    assert_eq!(revision(&store, "a"), before);
    assert!(
        matches!(run(&store, &stamped(100, 0, 2, put("a", "used again"))).1, Outcome::Done(_)),
        "still known"
    );
    assert_eq!(revision(&store, "a"), before);
}

#[test]
fn an_answer_from_memory_does_not_make_a_session_younger() {
    // Only executed writes renew a session. Otherwise retries alone could evict the sessions of active
    // clients.
    let store = full_table();
    run(&store, &stamped(100, 0, 1, put("a", "x")));
    run(&store, &stamped(200, store.applied().unwrap().index, 1, put("a", "y")));
    assert!(is_expired(run(&store, &stamped(100, 0, 1, put("a", "x"))).1));
}

#[test]
fn session_older_than_the_floor_gets_a_usable_index() {
    let store = full_table();
    run(&store, &stamped(200, 10, 1, put("a", "evicts")));
    let Outcome::Expired { index } = run(&store, &stamped(300, 0, 1, put("a", "x"))).1 else {
        panic!("it may be one that was forgotten")
    };
    assert!(matches!(run(&store, &stamped(301, index, 1, put("a", "x"))).1, Outcome::Done(_)));
}

#[test]
fn a_refused_write_leaves_nothing_in_the_table() {
    let store = full_table();
    for session in 300..400 {
        assert!(is_expired(run(&store, &stamped(session, 9_999, 1, put("a", "x"))).1));
    }

    for session in 100..110 {
        assert_eq!(
            run(&store, &stamped(session, 0, 0, put("a", "x"))).1,
            Outcome::Superseded,
            "nobody was evicted for them"
        );
    }
}

#[test]
fn sessions_are_independent_of_batching_and_crashes() {
    let commands: Vec<Command> = (0..400u64)
        .map(|i| {
            let session = (i * 7 + i / 3) % 23;
            let opened = if i % 5 == 0 { i / 2 } else { 0 };
            stamped(session + 1_000 * opened, opened, 1 + i % 4, put(&format!("{}", i % 9), &i.to_string()))
        })
        .collect();
    let log = entries(1, &commands);

    let one_by_one = MemState::new();
    let outcomes: Vec<_> = log
        .iter()
        .flat_map(|entry| state::apply_by(&RULES, &one_by_one, std::slice::from_ref(entry)).unwrap().outcomes)
        .collect();

    let count = |of: fn(&Outcome) -> bool| {
        outcomes.iter().filter(|(_, outcome)| outcome.as_ref().is_some_and(of)).count()
    };
    assert!(
        count(|outcome| is_expired(*outcome)) > 20
            && count(|outcome| matches!(outcome, Outcome::Done(_))) > 20,
        "or it proves little"
    );

    for batch in [2, 13, 400] {
        let store = MemState::new();
        let mut crashes = 0;
        while (store.applied().unwrap().index as usize) < log.len() {
            let at = store.applied().unwrap().index as usize;
            let end = log.len().min(at + batch);
            assert_eq!(state::apply_by(&RULES, &store, &log[at..end]).unwrap().outcomes, outcomes[at..end]);
            if crashes < 8 && at > crashes * 40 {
                crashes += 1;
                if crashes % 2 == 0 {
                    store.flush().unwrap();
                }
                store.crash();
            }
        }
        assert_eq!(state::state_hash(&store).unwrap(), state::state_hash(&one_by_one).unwrap());
    }

    // An `Applier`, which caches the sessions from batch to batch, must give the same results.
    let store = MemState::new();
    let mut applier = Applier::new(RULES, Arc::new(store.clone()));
    for (entries, outcomes) in log.chunks(3).zip(outcomes.chunks(3)) {
        assert_eq!(applier.apply(entries).unwrap().outcomes, outcomes);
    }
    assert_eq!(state::state_hash(&store).unwrap(), state::state_hash(&one_by_one).unwrap());
}

/// Every write needs its session. Only the applier writes the state, so it can cache the session.
#[test]
fn one_who_applies_reads_a_session_once() {
    let store = MemState::new();
    let mut applier = Applier::new(RULES, Arc::new(store.clone()));
    let log = entries(1, &vec![stamped(7, 0, 1, put("a", "x")); 2]);
    let first = applier.apply(&log[..1]).unwrap().outcomes[0].1;
    let session = [b"s", &7_u64.to_be_bytes()[..]].concat();
    assert!(store.get(&session).unwrap().is_some());
    store.write(&[Write::Delete(session)], log[0].id).unwrap();
    assert_eq!(applier.apply(&log[1..]).unwrap().outcomes[0].1, first);
}

/// The applier also caches the *tally*: the record with the state hash and the counters.
#[test]
fn one_who_applies_reads_the_tally_once() {
    let log = entries(1, &[stamped(7, 0, 1, put("a", "x")), stamped(7, 0, 2, put("b", "y"))]);
    let expected = state::apply_by(&RULES, &MemState::new(), &log).unwrap().hash;
    let store = MemState::new();
    let mut applier = Applier::new(RULES, Arc::new(store.clone()));
    applier.apply(&log[..1]).unwrap();
    assert!(store.get(b"mtally").unwrap().is_some());
    store.write(&[Write::Delete(b"mtally".to_vec())], log[0].id).unwrap();
    assert_eq!(applier.apply(&log[1..]).unwrap().hash, expected);
}

/// The level decides where a value of this size is stored, and so it affects the hash.
#[test]
fn the_applier_reads_the_level_again_only_after_it_was_raised() {
    let large = || put("a", &"x".repeat(RULES.separate_min_bytes));
    let operations = [large(), Operation::Level(replica::levels::SEPARATE_VALUES), large(), large()];
    let log = entries(1, &operations.map(|operation| Command { session: None, operation, origin: None }));
    let reference = MemState::new();
    let store = MemState::new();
    let mut applier = Applier::new(RULES, Arc::new(store.clone()));

    for entry in log.chunks(1) {
        if entry[0].id == log[3].id {
            store.write(&[Write::Delete(b"mlevel".to_vec())], log[2].id).unwrap();
        }
        let expected = state::apply_by(&RULES, &reference, entry).unwrap().hash;
        assert_eq!(applier.apply(entry).unwrap().hash, expected);
    }
}
