//! Random sequences of all operations: a state is a function of its log, however the entries are batched, and
//! refers to exactly the blobs of its values and open uploads. The changes that members report add up to the same
//! keys as the state has.

use std::collections::BTreeMap;

use raft::{Entry, LogId, Membership, NodeId, Payload, Term};
use replica::{
    AuthorityRecord, Command, Condition, LEVEL, Operation, Stamp, TokenGrant, TokenRecord, TrustChange,
    WallTime,
    state::{
        self, AccessChange, AccessKey, AccessRole, Applied, BackupNote, BucketChange, BucketRules, Change,
        Check, Lock, LockChange, LockOutcome, ObjectOutcome, Outcome, Rules, TransactionWrite, UploadChange,
        What, WhenFull,
    },
};
use storage::{MemState, StateStore};

use super::fixture::{
    abort, about, audit, blob, complete_at, delete, inline, key, pairs, part, run, transact,
};

const SEQUENCES: u64 = 60;
const ENTRIES: usize = 400;
/// The entry that brings the state to the newest feature level.
const RAISES: usize = 40;
/// Small limits, so that sessions are forgotten and some values lie apart.
const RULES: Rules = Rules { hash_period: 8, sessions_max: 5, apart_min_bytes: 5 };
const KEYS: [&str; 6] = ["cams/a", "cams/b", "cams/b/c", "cams0", "docs/a", "k"];
const BUCKETS: [&str; 2] = ["cams", "docs"];

pub struct Draw(u64);

impl Draw {
    pub fn new(seed: u64) -> Draw {
        Draw(seed)
    }

    pub fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % end
    }

    fn of<T: Clone>(&mut self, all: &[T]) -> Option<T> {
        (!all.is_empty()).then(|| all[self.below(all.len())].clone())
    }
}

/// The next entry. Most of them ask for something that is possible in this state.
fn payload(store: &MemState, draw: &mut Draw) -> Payload {
    let applied = store.applied().unwrap().index;
    let is_newest = state::level(store).unwrap() == LEVEL;
    let operation = match draw.below(if is_newest { 41 } else { 34 }) {
        _ if applied as usize == RAISES => Operation::Level(LEVEL),
        0 => return Payload::Noop,
        1 => return Payload::Membership(Membership::of_voters([NodeId(draw.below(4) as u64)])),
        2..=13 => write(store, draw),
        14..=26 => upload(store, draw),
        27 | 28 => Operation::Bucket(bucket(store, draw)),
        29 => Operation::Access(access(draw)),
        30 => match draw.below(3) {
            0 => Operation::Collect,
            1 => Operation::Level(draw.below(3) as u32),
            _ => Operation::Clock { at: draw.below(1_000) as u64 },
        },
        31 => Operation::Trust(trust(draw)),
        32 | 33 => Operation::Clock { at: state::expiry_time(store).unwrap() + draw.below(3) as u64 },
        34..=37 => transaction(store, draw),
        38 => Operation::Lock(lock(store, draw)),
        39 => Operation::IndexPictures { keys: draw.below(3) as u16 },
        _ => {
            let revision = draw.below(ENTRIES) as u64;
            Operation::Backup(BackupNote { at: WallTime::default(), revision, keys: 1, bytes: 1 })
        }
    };
    let stamp = Stamp {
        session: draw.below(9) as u64,
        opened: applied.saturating_sub(draw.below(30) as u64),
        serial: applied / 8,
    };
    Payload::Command(Command { session: (draw.below(4) == 0).then_some(stamp), operation }.encode().into())
}

fn write(store: &MemState, draw: &mut Draw) -> Operation {
    let name = draw.of(&KEYS).unwrap();
    let key = key(name);
    let revision = |key| state::get(store, key).unwrap().map_or(0, |record| record.modified);
    let condition = match draw.below(6) {
        0 => Condition::Absent,
        1 => Condition::Revision(revision(&key)),
        _ => Condition::Always,
    };
    let value = if draw.below(2) == 0 { inline(name) } else { blob(draw.below(5) as u8) };
    match draw.below(8) {
        0 | 1 => Operation::Put { key, value, condition, expires: expires(store, draw) },
        2 if state::level(store).unwrap() == LEVEL => {
            Operation::Restore { key, value, condition, about: about(3), expires: expires(store, draw) }
        }
        2 | 3 => Operation::Store { key, value, condition, about: about(4), in_bucket: draw.below(2) == 0 },
        4 => delete(name),
        _ => {
            let from = super::fixture::key(draw.of(&KEYS).unwrap());
            let revision = revision(&from) - u64::from(draw.below(20) == 0).min(revision(&from));
            if state::level(store).unwrap() == LEVEL && draw.below(2) == 0 {
                return Operation::Move { from, revision, key, condition, about: about(5) };
            }
            Operation::Copy { from, revision, key, condition, about: about(5) }
        }
    }
}

fn expires(store: &MemState, draw: &mut Draw) -> Option<u64> {
    let is_possible = state::level(store).unwrap() == LEVEL;
    (is_possible && draw.below(2) == 0).then(|| state::expiry_time(store).unwrap() + draw.below(9) as u64)
}

/// Most of its conditions hold.
fn transaction(store: &MemState, draw: &mut Draw) -> Operation {
    let conditions: Vec<_> = (0..draw.below(3)).map(|_| draw.of(&KEYS).unwrap()).collect();
    let conditions: Vec<_> = conditions
        .into_iter()
        .map(|name| match state::get(store, &key(name)).unwrap() {
            None if draw.below(9) == 0 => (name, Check::Present),
            None => (name, Check::Absent),
            Some(record) => match (draw.below(3), record.value) {
                (0, replica::Value::Inline(value)) => (name, Check::Value(value)),
                (1, _) => (name, Check::Present),
                _ => (name, Check::Revision(record.modified - u64::from(draw.below(5) == 0))),
            },
        })
        .collect();
    let first = draw.below(KEYS.len());
    let writes: Vec<_> = (0..1 + draw.below(4))
        .map(|index| {
            let name = KEYS[(first + index) % KEYS.len()];
            let value = vec![b'x'; draw.below(1_200)];
            match draw.below(4) {
                0 => (name, TransactionWrite::Delete),
                _ => (name, TransactionWrite::Put { value, expires: expires(store, draw) }),
            }
        })
        .collect();
    transact(&conditions, &writes)
}

fn lock(store: &MemState, draw: &mut Draw) -> LockChange {
    let name = draw.below(2).to_string();
    match state::lock(store, &name).unwrap() {
        Some(held) if draw.below(4) == 0 => {
            LockChange::Expire { name, fence: held.fence, term: draw.below(3) as u64 }
        }
        Some(held) if draw.below(2) == 0 => {
            LockChange::Free { name, fence: held.fence - u64::from(draw.below(4) == 0) }
        }
        _ if draw.below(6) == 0 => LockChange::RaiseFence { floor: draw.below(2 * ENTRIES) as u64 },
        _ => LockChange::Take(Lock {
            name,
            holder: [draw.below(3) as u8; 16],
            who: String::new(),
            silence_s: 9,
            since: WallTime::default(),
            fence: 0,
        }),
    }
}

fn upload(store: &MemState, draw: &mut Draw) -> Operation {
    let Some(open) = draw.of(&state::uploads(store).unwrap()).filter(|_| draw.below(6) > 0) else {
        let key = key(draw.of(&KEYS).unwrap());
        return Operation::Upload(UploadChange::Begin { key, about: about(6) });
    };
    match draw.below(10) {
        0 => abort(open.id),
        1..=3 => {
            let numbers: Vec<u16> = (1..5).filter(|_| draw.below(4) > 0).collect();
            let changed = open.changed - u64::from(draw.below(8) == 0);
            complete_at(open.id, changed, &numbers, Condition::Always)
        }
        4 => part(open.id - 1, 1, 1),
        _ => part(open.id, draw.below(5) as u16, draw.below(5) as u8),
    }
}

fn bucket(store: &MemState, draw: &mut Draw) -> BucketChange {
    let name: String = draw.of(&BUCKETS).unwrap().into();
    let now = WallTime { ms: 2_000, is_certain: true };
    match draw.below(10) {
        0 => BucketChange::Remove { name },
        1..=3 => BucketChange::Make { name, at: now },
        4 | 5 => {
            let rules = BucketRules {
                keep_s: draw.of(&[None, Some(5)]).unwrap(),
                max_bytes: draw.of(&[None, Some(1_500), Some(9_000)]).unwrap(),
                when_full: draw.of(&[WhenFull::Refuse, WhenFull::DeleteOldest]).unwrap(),
            };
            BucketChange::SetRules { name, rules, now }
        }
        6 | 7 => BucketChange::ListOlder { name },
        _ => {
            let aged = state::aged(store, &name, 0, 1 + draw.below(3)).unwrap();
            let mut revisions: Vec<u64> = aged.iter().map(|aged| aged.revision).collect();
            revisions.dedup();
            BucketChange::Retire { name, revisions }
        }
    }
}

fn access(draw: &mut Draw) -> AccessChange {
    let id = draw.below(3).to_string();
    match draw.below(5) {
        0 => AccessChange::Authority(AuthorityRecord { hash: [1; 32], cert: vec![2], key: id.into() }),
        1 => AccessChange::Revoke { id },
        _ => AccessChange::Add(AccessKey {
            id,
            secret: draw.below(99).to_string(),
            name: String::new(),
            role: AccessRole::Read,
            prefix: Vec::new(),
            allow_http: false,
            made: WallTime::default(),
        }),
    }
}

fn trust(draw: &mut Draw) -> TrustChange {
    let at = draw.below(2_000) as u64;
    match draw.below(4) {
        0 => {
            let authority = AuthorityRecord { hash: [1; 32], cert: vec![2], key: vec![3] };
            TrustChange::Found { authority, voters_wanted: 3, at }
        }
        1 => TrustChange::Time { at },
        2 => TrustChange::UseToken { id: [1; 8], at },
        _ => TrustChange::AddToken(TokenRecord {
            id: [1; 8],
            secret_hash: [4; 32],
            grants: TokenGrant::Node,
            expires: None,
            uses_left: Some(2),
        }),
    }
}

/// What a log led to, apart from the state itself.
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

    /// Who has heard all changes knows all keys.
    fn audit_changes(&self, store: &MemState) {
        let order = |change: &Change| (change.revision, change.key.clone());
        assert!(self.changes.is_sorted_by_key(|change| change.revision));
        let mut once: Vec<_> = self.changes.iter().map(order).collect();
        once.sort();
        assert!(once.is_sorted_by(|one, next| one < next), "an entry changes each key once at most");
        let mut known = BTreeMap::new();
        for change in &self.changes {
            match &change.what {
                What::Deleted(_) => assert!(known.remove(&change.key).is_some(), "{change:?}"),
                written => drop(known.insert(change.key.clone(), written.clone())),
            }
        }
        let records = state::records(store, b"", b"", usize::MAX, usize::MAX).unwrap();
        let expected = records.into_iter().map(|(key, record)| {
            let (meta, at) = (record.meta(), record.about.map(|about| about.written));
            let inline =
                if let replica::Value::Inline(value) = record.value { Some(value.into()) } else { None };
            (key.into(), What::Written { meta, inline, expires: record.expires, at })
        });
        assert_eq!(known, expected.collect());
    }
}

/// Draws a log while applying it entry by entry.
fn one_by_one(draw: &mut Draw) -> (Vec<Entry>, MemState, Effects, Vec<[u8; 32]>) {
    let (store, mut log, mut effects, mut chain) =
        (MemState::new(), Vec::new(), Effects::default(), vec![[0; 32]]);
    for index in 1..=ENTRIES {
        let entry = Entry { id: LogId::new(Term(1), index as u64), payload: payload(&store, draw) };
        let applied = state::apply_by(&RULES, &store, std::slice::from_ref(&entry)).unwrap();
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

/// Removes every key and upload, which must leave nothing of them.
fn clear(store: &MemState) {
    for (name, _) in state::list(store, b"", b"", usize::MAX, usize::MAX).unwrap() {
        assert_eq!(run(store, delete(std::str::from_utf8(&name).unwrap())), Outcome::Done(None));
    }
    for upload in state::uploads(store).unwrap() {
        assert_eq!(run(store, abort(upload.id)), Outcome::Object(ObjectOutcome::Changed));
    }
    let left: Vec<_> = pairs(store).into_iter().filter(|(key, _)| b"krpquevn".contains(&key[0])).collect();
    assert_eq!(left, []);
    super::pictures::audit(store);
}

#[test]
fn a_state_is_a_function_of_its_log_and_refers_to_what_it_holds() {
    let mut seen = [0; 14];
    for seed in 0..SEQUENCES {
        let draw = &mut Draw(seed);
        let (log, expected, effects, chain) = one_by_one(draw);
        effects.audit_changes(&expected);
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
        let ends = |change: &&Change| change.what == What::Deleted(state::Why::Expired);
        seen[13] += effects.changes.iter().filter(ends).count();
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
