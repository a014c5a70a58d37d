//! Random sequences of all kinds of commands. A state must be a function of its log, however the entries are
//! batched, and must refer to exactly the blobs of its values, trashes and open uploads. Replaying the
//! reported changes must yield the keys of the state.

use std::collections::BTreeMap;

use raft::{Entry, LogId, Membership, NodeId, Payload, Term};
use replica::{
    Command, LEVEL, Operation, Stamp, levels,
    state::{
        self, Applied, Change, ChangeKind, Content, Holder, LockOutcome, ObjectOutcome, Outcome, PurgeCause,
        Rules, Shard, UPLOADS_MAX,
    },
};
use samples::{Draw, Kind};
use storage::{MemState, StateStore};

use super::fixture::{abort, audit, begin, delete, entries, fixture, pairs, purge, run};

const SEQUENCES: u64 = 60;
const ENTRIES: usize = 800;
/// The index after which the log raises the feature level to the newest one. Halfway there, it raises it to
/// the level before.
const NEWEST_LEVEL_AT: usize = 200;
/// Small limits, so that sessions are forgotten and some values are stored separately.
const RULES: Rules = Rules { hash_period: 8, sessions_max: 5, separate_min_bytes: 5 };
/// Kinds that are drawn more often, so that values, uploads, buckets and trashes exist for the other
/// commands.
const FREQUENT: [Kind; 19] = [
    Kind::Put,
    Kind::Store,
    Kind::StoreUntil,
    Kind::Delete,
    Kind::Copy,
    Kind::Move,
    Kind::Transact,
    Kind::Clock,
    Kind::BeginUpload,
    Kind::Part,
    Kind::Part,
    Kind::CompleteUpload,
    Kind::MakeBucket,
    Kind::ListOlder,
    Kind::Retire,
    Kind::SetTrash,
    Kind::Undelete,
    Kind::Undelete,
    Kind::PurgeDue,
];

/// Draws the payload of the next entry, within the active feature level. A command often repeats the `last`
/// one, or its kind: that is where a read would miss a write of the same batch.
fn draw_payload(store: &MemState, draw: &mut Draw, last: &mut Operation) -> Payload {
    let applied = store.applied().unwrap().index;
    let roll = draw.below(40);
    let operation = if applied as usize == NEWEST_LEVEL_AT / 2 {
        Operation::Level(LEVEL - 1)
    } else if applied as usize == NEWEST_LEVEL_AT {
        Operation::Level(LEVEL)
    } else {
        match roll {
            0 => return Payload::Noop,
            1 => return Payload::Membership(Membership::of_voters([NodeId(draw.below(4) as u64)])),
            2..6 => last.clone(),
            6..10 => Kind::of(last).sample(store, draw),
            10..25 => draw.pick(&FREQUENT).sample(store, draw),
            _ => draw.pick(Kind::ALL).sample(store, draw),
        }
    };

    let level = state::level(store).unwrap();
    if operation.spec().level > level {
        return draw_payload(store, draw, last);
    }
    last.clone_from(&operation);

    let stamp = Stamp {
        session: draw.below(9) as u64,
        opened: applied.saturating_sub(draw.below(30) as u64),
        serial: applied / 8,
    };
    let origin = (level >= levels::TRASH && draw.below(4) > 0).then(|| samples::origin(store, draw));
    Payload::Command(
        Command { session: (draw.below(4) == 0).then_some(stamp), operation, origin }.encode().into(),
    )
}

/// The reports of apply, accumulated over a log.
#[derive(Debug, Default, PartialEq)]
struct Effects {
    outcomes: Vec<(LogId, Option<Outcome>)>,
    blobs: Vec<state::BlobRef>,
    changes: Vec<Change>,
    hashes: Vec<raft::StateHash>,
    released: Vec<[u8; 32]>,
}

impl Effects {
    fn add(&mut self, applied: Applied) {
        self.outcomes.extend(applied.outcomes);
        self.blobs.extend(applied.blobs);
        self.changes.extend(applied.changes.keys);
        self.hashes.extend(applied.hashes);
        self.released.extend(applied.released);
    }

    /// Checks that the changes are ordered and unique, and that replaying them yields the keys of the state.
    fn audit_changes(&self, store: &MemState) {
        let change_id = |change: &Change| (change.revision, change.key.clone());
        assert!(self.changes.is_sorted_by_key(|change| change.revision));
        let mut ids: Vec<_> = self.changes.iter().map(change_id).collect();
        ids.sort();
        assert!(ids.is_sorted_by(|one, next| one < next), "an entry changes each key once at most");

        let mut live_keys = BTreeMap::new();
        for change in &self.changes {
            match &change.kind {
                ChangeKind::Deleted(_) => assert!(live_keys.remove(&change.key).is_some(), "{change:?}"),
                written => drop(live_keys.insert(change.key.clone(), written.clone())),
            }
        }

        let records = state::records(store, b"", b"", usize::MAX, usize::MAX).unwrap();
        let expected = records.into_iter().map(|(key, record)| {
            let meta = record.meta();
            let at = record.metadata.map(|metadata| metadata.written);
            let inline =
                if let replica::Value::Inline(value) = record.value { Some(value.into()) } else { None };
            (key.into(), ChangeKind::Written { meta, inline, expires: record.expires, at })
        });
        assert_eq!(live_keys, expected.collect());
    }
}

/// Returns each content (a blob or a shared value) with every record that holds it, grouped by hash shard.
fn all_holders(store: &MemState) -> BTreeMap<Shard, Vec<(Content, Holder)>> {
    let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let add = |content: Content, holder| all.entry(content.shard()).or_default().push((content, holder));
    state::visit_holders(store, Shard(0)..=Shard(Shard::COUNT - 1), add).unwrap();
    all
}

/// Draws a log while applying it entry by entry. Each entry must report the shards whose holders it changes.
///
/// Returns the log, the final state, the effects, and the state hash at every index from 0 on.
fn draw_and_apply_log(draw: &mut Draw) -> (Vec<Entry>, MemState, Effects, Vec<[u8; 32]>) {
    let store = MemState::new();
    let mut log = Vec::new();
    let mut effects = Effects::default();
    let mut chain = vec![[0; 32]];
    let mut last = Operation::Collect;
    let mut holders = BTreeMap::new();

    for index in 1..=ENTRIES {
        let entry =
            Entry { id: LogId::new(Term(1), index as u64), payload: draw_payload(&store, draw, &mut last) };
        let applied = state::apply_by(&RULES, &store, std::slice::from_ref(&entry)).unwrap();

        let before = std::mem::replace(&mut holders, all_holders(&store));
        for shard in before.keys().chain(holders.keys()) {
            assert!(before.get(shard) == holders.get(shard) || applied.touched.contains(shard), "{entry:?}");
        }

        chain.push(applied.hash);
        effects.add(applied);
        log.push(entry);
        if index % 40 == 0 {
            audit(&store);
            super::pictures::audit(&store);
        }
    }

    (log, store, effects, chain)
}

/// Removes every key, upload and trash entry, and checks that none of their records remain.
fn clear(store: &MemState) {
    for (name, _) in state::list(store, b"", b"", usize::MAX, usize::MAX).unwrap() {
        assert_eq!(run(store, delete(std::str::from_utf8(&name).unwrap())), Outcome::Done(None));
    }
    for upload in state::uploads(store).unwrap() {
        assert_eq!(run(store, abort(upload.id)), Outcome::Object(ObjectOutcome::Changed));
    }
    for trash in state::trashes(store).unwrap() {
        run(store, purge(store, &trash.name, PurgeCause::Asked));
    }

    // The prefixes are those of `src/state/layout.rs`.
    let is_leftover =
        |key: &[u8]| b"krpquevnwy".contains(&key[0]) || key.starts_with(b"ge") || key.starts_with(b"gl");
    let leftovers: Vec<_> = pairs(store).into_iter().filter(|(key, _)| is_leftover(key)).collect();
    assert_eq!(leftovers, []);
    super::pictures::audit(store);
}

#[test]
fn a_state_is_a_function_of_its_log_and_refers_to_what_it_holds() {
    let mut seen = [0; 18];
    for seed in 0..SEQUENCES {
        let draw = &mut Draw::new(seed);
        let (log, expected, effects, chain) = draw_and_apply_log(draw);
        effects.audit_changes(&expected);

        // Count the outcomes, to show at the end that the random logs reach each of them.
        for (_, outcome) in &effects.outcomes {
            match outcome {
                Some(Outcome::Committed { .. }) => seen[9] += 1,
                Some(Outcome::ConditionFailed { .. }) => seen[10] += 1,
                Some(Outcome::Lock(LockOutcome::Taken { .. })) => seen[11] += 1,
                Some(Outcome::Lock(LockOutcome::Held { .. })) => seen[12] += 1,
                _ => {}
            }
            if let Some(Outcome::Object(outcome)) = outcome {
                seen[match outcome {
                    ObjectOutcome::Changed => 0,
                    ObjectOutcome::Unchanged => 1,
                    ObjectOutcome::NoBucket => 2,
                    ObjectOutcome::BucketNotEmpty => 3,
                    ObjectOutcome::Begun { .. } => 4,
                    ObjectOutcome::NoUpload => 5,
                    ObjectOutcome::SourceChanged => 6,
                    ObjectOutcome::TooMany => 7,
                    ObjectOutcome::BucketFull => 8,
                }] += 1;
            }
        }
        for (entry, (_, outcome)) in log.iter().zip(&effects.outcomes) {
            let Payload::Command(bytes) = &entry.payload else { continue };
            match (Kind::of(&Command::decode(bytes).unwrap().owned().operation), outcome.unwrap()) {
                (Kind::Undelete, Outcome::Done(_)) => seen[14] += 1,
                (Kind::PurgeDue, Outcome::Object(ObjectOutcome::Changed)) => seen[15] += 1,
                (Kind::PurgeForSpace, Outcome::Object(ObjectOutcome::Changed)) => seen[16] += 1,
                (Kind::EmptyTrash, Outcome::Object(ObjectOutcome::Changed)) => seen[17] += 1,
                _ => {}
            }
        }
        let ends = |change: &&Change| change.kind == ChangeKind::Deleted(state::DeleteReason::Expired);
        seen[13] += effects.changes.iter().filter(ends).count();

        // The same log in batches must give the same hashes, effects and records.
        for longest in [ENTRIES, 3, 30] {
            let (store, mut found) = (MemState::new(), Effects::default());
            let mut at = 0;
            while at < log.len() {
                let cut = if longest == ENTRIES { longest } else { 1 + draw.below(longest) };
                let applied = state::apply_by(&RULES, &store, &log[at..log.len().min(at + cut)]).unwrap();
                at = applied.through.index as usize;
                assert_eq!(applied.hash, chain[at], "seed {seed} at {at}");
                found.add(applied);
            }
            assert_eq!(found, effects, "seed {seed}");
            assert_eq!(pairs(&store), pairs(&expected), "seed {seed}");
        }

        clear(&expected);
    }

    assert!(seen.iter().all(|times| *times > 10), "{seen:?}: too few of some outcome prove little");
}

/// The random sequences never open enough uploads to reach the limit.
#[test]
fn the_limit_of_uploads_holds_within_a_batch() {
    let store = fixture();
    (1..UPLOADS_MAX).for_each(|_| _ = begin(&store, "cams/a"));
    let (key, metadata) = (super::fixture::key("cams/a"), replica::Metadata::default());
    let command = Command {
        session: None,
        operation: Operation::Upload(state::UploadChange::Begin { key, metadata }),
        origin: None,
    };

    let applied = state::apply(&store, &entries(&store, [command.clone(), command])).unwrap();
    assert_eq!(applied.outcomes[1].1, Some(Outcome::Object(ObjectOutcome::TooMany)));
}
