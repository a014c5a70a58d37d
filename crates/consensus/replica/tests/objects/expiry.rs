//! Keys with a time to live: when they expire, and which records are deleted with them.

use replica::{
    Condition, Operation,
    state::{self, Change, ChangeKind, DeleteReason, Outcome, TransactionWrite},
};
use storage::{MemState, StateStore};

use super::fixture::{
    audit, blob, changes, copy, delete, entries, inline, key, metadata, pairs, put, put_until, run, sets,
    store, transact, upload,
};

/// A state of feature level 3. Below it, a time to live has no effect.
fn fixture() -> MemState {
    let db = super::fixture::fixture();
    run(&db, Operation::Level(3));
    db
}

fn clock(at: u64) -> Operation {
    Operation::Clock { at }
}

fn expired(revision: u64, name: &str) -> Change {
    Change { revision, key: name.to_owned().into(), kind: ChangeKind::Deleted(DeleteReason::Expired) }
}

fn expires(db: &MemState, name: &str) -> Option<u64> {
    state::get(db, &key(name)).unwrap().unwrap().expires
}

#[test]
fn key_expires_when_the_clock_reaches_its_time() {
    let db = fixture();
    run(&db, put_until("later", inline("x"), 111));
    run(&db, put_until("cams/b", blob(1), 110));
    run(&db, put_until("a", inline("x"), 110));
    assert_eq!(state::next_expiry(&db).unwrap(), Some(110));
    assert_eq!(changes(&db, clock(109)), []);
    let at = db.applied().unwrap().index + 1;
    assert_eq!(changes(&db, clock(110)), [expired(at, "a"), expired(at, "cams/b")]);
    audit(&db);
    assert_eq!(state::next_expiry(&db).unwrap(), Some(111));
    assert!(!state::refers_to(&db, &[1; 32]).unwrap());

    run(&db, put_until("late", inline("it is over already"), 50));
    let at = db.applied().unwrap().index + 1;
    assert_eq!(changes(&db, clock(0)), [expired(at, "late")], "a time that goes back changes no clock");
    run(&db, put_until("last", inline("x"), u64::MAX));
    assert_eq!(changes(&db, clock(u64::MAX)).len(), 2);
    assert_eq!(state::next_expiry(&db).unwrap(), None);
}

#[test]
fn ttl_set_below_level_3_never_applies() {
    let db = super::fixture::fixture();
    for name in ["a", "b", "c"] {
        run(&db, put_until(name, inline("x"), 5));
    }
    assert_eq!((state::next_expiry(&db).unwrap(), changes(&db, clock(9))), (None, vec![]));

    run(&db, put("b", inline("y")));
    run(&db, Operation::Level(3));
    run(&db, put("c", inline("y")));
    assert_eq!(changes(&db, clock(10)), []);

    run(&db, copy(&db, "a", "cams/a"));
    assert_eq!(changes(&db, clock(0)).len(), 1, "only what is written now");
}

#[test]
fn overwrite_replaces_the_expiry() {
    type Way = fn(&MemState);
    let ways: [(&str, Way); 7] = [
        ("a write", |db| {
            run(db, put("cams/a", inline("2")));
        }),
        ("a write over HTTP", |db| {
            run(db, store("cams/a", blob(2)));
        }),
        ("a copy, or a new name for another key", |db| {
            run(db, copy(db, "docs/b", "cams/a"));
            run(db, delete("docs/b"));
        }),
        ("an upload in parts", |db| {
            upload(db, "cams/a", &[1, 2]);
        }),
        ("a transaction", |db| {
            run(db, transact(&[], &[("docs/c", sets("1")), ("cams/a", sets("2"))]));
        }),
        ("deleting it before", |db| {
            run(db, delete("cams/a"));
            run(db, put("cams/a", inline("2")));
        }),
        ("a batch", |db| {
            let operations = [put_until("cams/a", inline("2"), 9), put_until("cams/a", inline("3"), 5)];
            let last = put("cams/a", inline("4"));
            let commands = operations.into_iter().chain([last]);
            let commands =
                commands.map(|operation| replica::Command { session: None, operation, origin: None });
            state::apply(db, &entries(db, commands)).unwrap();
        }),
    ];

    for (way, write) in ways {
        let db = fixture();
        run(&db, put("docs/b", inline("b")));
        run(&db, put_until("cams/a", blob(1), 7));
        write(&db);
        audit(&db);
        assert_eq!(expires(&db, "cams/a"), None, "{way}");
        assert_eq!(changes(&db, clock(1_000)), [], "{way}");
    }
}

#[test]
fn copy_inherits_expiry_and_transaction_sets_it() {
    let db = fixture();
    run(&db, put_until("cams/a", inline("1"), 7));
    run(&db, put_until("cams/b", inline("2"), 5));
    run(&db, copy(&db, "cams/a", "cams/b"));
    run(&db, copy(&db, "cams/a", "cams/a"));
    let until_6 = TransactionWrite::Put { value: b"3".to_vec(), expires: Some(6) };
    run(&db, transact(&[], &[("cams/c", until_6), ("cams/a", TransactionWrite::Delete)]));
    audit(&db);
    assert_eq!((expires(&db, "cams/b"), expires(&db, "cams/c")), (Some(7), Some(6)));

    run(&db, clock(6));
    let left = state::list(&db, b"", b"", 9, usize::MAX).unwrap();
    assert_eq!(left.iter().map(|(key, _)| &key[..]).collect::<Vec<_>>(), [b"cams/b"]);
}

#[test]
fn a_key_with_headers_can_have_a_time_to_live() {
    let db = fixture();
    let stored = Operation::StoreUntil {
        key: key("a"),
        value: inline("1"),
        condition: Condition::Absent,
        metadata: metadata(4),
        expires: 7,
    };
    assert!(matches!(run(&db, stored.clone()), Outcome::Done(Some(_))));
    assert!(matches!(run(&db, stored), Outcome::ConditionFalse(Some(_))));
    let record = state::get(&db, &key("a")).unwrap().unwrap();
    assert_eq!((record.metadata, record.expires), (Some(metadata(4)), Some(7)));
    audit(&db);

    assert_eq!(changes(&db, clock(6)), []);
    assert_eq!(changes(&db, clock(7)).len(), 1);
}

#[test]
fn more_than_a_thousand_keys_end_in_steps_the_oldest_first() {
    let db = fixture();
    for number in 0..2_500 {
        run(&db, put_until(&format!("{number}"), inline("x"), 10_000 - number));
    }

    let mut gone = Vec::new();
    // A new leader's time may be behind the state's clock. Expiry continues all the same.
    for (at, most) in [(10_000, 1_000), (10_000, 1_000), (3, 500), (10_000, 0)] {
        let step = changes(&db, clock(at));
        assert_eq!(step.len(), most);
        gone.extend(step.into_iter().map(|change| String::from_utf8(change.key.into()).unwrap()));
    }

    let expected: Vec<String> = (0..2_500).rev().map(|number| number.to_string()).collect();
    assert_eq!(gone, expected);
    assert!(pairs(&db).iter().all(|(key, _)| !b"ke".contains(&key[0])));
}
