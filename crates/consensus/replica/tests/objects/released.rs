//! Logs of feature levels 0 to 2 and 8 must yield the same state as in the released versions. During an
//! upgrade, released nodes work beside new ones, and they open each other's data.

use replica::{
    Command, Condition, Operation, Stamp, TrustChange, WallTime,
    state::{self, BucketChange, BucketRules, UploadChange, WhenFull},
};
use samples::{Draw, Kind};
use storage::{MemState, StateStore};

use super::fixture::{
    abort, blob, complete_at, copy, delete, entries, inline, key, make, metadata, part, put, put_until,
    remove, store, store_if,
};

const KEYS: [&str; 5] = ["cams/a", "cams/b", "cams/b/c", "docs/a", "k"];
const ENTRIES: usize = 400;

/// Draws the next random command. Any change to the draws invalidates the hashes below.
fn draw_command(state: &MemState, draw: &mut Draw) -> Command {
    let name = KEYS[draw.below(KEYS.len())];
    let other = KEYS[draw.below(KEYS.len())];
    let value = if draw.below(2) == 0 { inline(other) } else { blob(draw.below(5) as u8) };
    let revision = state::get(state, &key(name)).unwrap().map_or(0, |record| record.modified);
    let other_exists = state::get(state, &key(other)).unwrap().is_some();
    let upload = state::uploads(state).unwrap().last().map(|upload| (upload.id, upload.changed));
    let bucket = "cams".to_owned();
    let now = WallTime { ms: 5_000, is_certain: true };

    let operation = match (draw.below(24), upload) {
        (0, _) => put_until(name, value, 5),
        (1 | 2, _) => put(name, value),
        (3..6, _) => store(name, value),
        (6, _) => store_if(name, value, Condition::Revision(revision)),
        (7, _) => delete(name),
        (8..11, _) if other_exists => copy(state, other, name),
        (11, Some((id, _))) => abort(id),
        (12 | 13, Some((id, changed))) => complete_at(id, changed, &[1, 2, 3], Condition::Always),
        (8..18, Some((id, _))) => part(id, 1 + draw.below(4) as u16, draw.below(5) as u8),
        (8..18, None) => Operation::Upload(UploadChange::Begin { key: key(name), metadata: metadata(6) }),
        (18, _) => make(["cams", "docs"][draw.below(2)]),
        (19, _) => {
            let when_full = [WhenFull::Refuse, WhenFull::DeleteOldest][draw.below(2)];
            let rules = BucketRules { keep_s: Some(5), max_bytes: Some(4_000), when_full };
            Operation::Bucket(BucketChange::SetRules { name: bucket, rules, now })
        }
        (20, _) => Operation::Bucket(BucketChange::ListOlder { name: bucket }),
        (21, _) => {
            let oldest = state::age_entries(state, &bucket, 0, 2).unwrap();
            let revisions = oldest.iter().map(|entry| entry.revision).collect();
            Operation::Bucket(BucketChange::Retire { name: bucket, revisions })
        }
        (22, _) => Operation::Clock { at: draw.below(1_000) as u64 },
        _ => match draw.below(4) {
            0 => remove("cams"),
            1 => Operation::Collect,
            2 => Operation::Level(draw.below(3) as u32),
            _ => Operation::Trust(TrustChange::Time { at: 7 }),
        },
    };

    let applied = state.applied().unwrap().index;
    let stamp =
        Stamp { session: draw.below(9) as u64, opened: applied.saturating_sub(9), serial: applied / 8 };
    Command { session: (draw.below(4) == 0).then_some(stamp), operation, origin: None }
}

/// Draws and applies a random log. Returns the log and the resulting state hash.
pub fn log(seed: u64) -> (Vec<raft::Entry>, [u8; 32]) {
    let state = MemState::new();
    let mut draw = Draw::new(seed);
    let mut log = Vec::new();
    for _ in 0..ENTRIES {
        let next = entries(&state, [draw_command(&state, &mut draw)]);
        state::apply(&state, &next).unwrap();
        log.extend(next);
    }
    (log, state::state_hash(&state).unwrap())
}

#[test]
fn released_log_yields_the_released_state() {
    let hashes = [0x4ec0_0f51_670d_b5a3, 0x41c3_9517_49e3_3324, 0x02f2_2af0_5865_6061, 0x14c7_7dfc_7128_4132];
    for (seed, hash) in (0..).zip(hashes) {
        assert_eq!(u64::from_be_bytes(*log(seed).1.first_chunk().unwrap()), hash, "{seed}");
    }
}

/// The hash is what version 0.4.0 computes for this log.
#[test]
fn level_8_writes_the_released_trashes_and_values() {
    use Kind::*;
    let kinds = [
        Store,
        Store,
        Delete,
        Copy,
        Move,
        Move,
        Transact,
        Undelete,
        Undelete,
        Clock,
        MakeBucket,
        RemoveBucket,
        SetRules,
        ListOlder,
        Retire,
        SetTrash,
        PurgeDue,
        PurgeForSpace,
        EmptyTrash,
    ];

    let state = MemState::new();
    let mut draw = Draw::new(8);
    super::fixture::run(&state, Operation::Level(8));
    for _ in 0..10 * ENTRIES {
        let mut operation = draw.pick(&kinds).sample(&state, &mut draw);
        if let Operation::Store { value: replica::Value::Inline(bytes), .. } = &mut operation {
            bytes.resize(draw.pick(&[10, 600, 1_400, 5_000]), 7);
        }
        let origin = Some(samples::origin(&state, &mut draw));
        state::apply(&state, &entries(&state, [Command { session: None, operation, origin }])).unwrap();
    }

    assert!(state::trashes(&state).unwrap().iter().any(|trash| trash.restores > 10));
    assert_eq!(
        u64::from_be_bytes(*state::state_hash(&state).unwrap().first_chunk().unwrap()),
        0x8da4_95a3_76e7_33c7
    );
}
