//! Fuzzes the state machine with arbitrary records, as from a disk or a snapshot, and with entries that are
//! applied to them.

use raft::{Entry, LogId, Membership, NodeId, Payload, Term};
use replica::{
    Command, Condition, Etag, Key, LEVEL, Metadata, Operation, Origin, Stamp, Value, WallTime,
    state::{
        self, AccessChange, BackupNote, BucketChange, BucketRules, Check, Lock, LockChange, PartSet,
        PurgeCause, Rules, Transaction, TransactionWrite, TrashList, UploadChange, WhenFull,
    },
};
use storage::{MemState, StateStore, Write};

use crate::script::Script;

const ENTRIES_MAX: u64 = 12;
const PAGE_ITEMS: usize = 4;
/// The lowest script byte that chooses an operation on a trash. Lower bytes choose a put, delete or collect.
const TRASH: u8 = 184;
/// The lowest script byte that chooses an operation of feature level 1 or a move. As the choice of a key,
/// bytes from here on mean a key in a bucket.
const LEVEL_1: u8 = 208;
/// The lowest script byte that chooses from `later_operation`, which mostly needs feature level 2 or later.
const LEVEL_3: u8 = 244;
/// Small limits, so that a few entries have the effects that otherwise need thousands.
const RULES: Rules = Rules { hash_period: 4, sessions_max: 3, separate_min_bytes: 1 };

/// Checks that reads return the contents or an error, and that entries have the same result in one batch as
/// one by one.
pub fn state_records(bytes: &[u8]) {
    let mut script = Script::new(bytes);
    let applied = LogId::new(Term(script.near(3)), script.near(8));
    let pairs: Vec<(Vec<u8>, Vec<u8>)> =
        (0..script.below(16)).map(|_| (key(&mut script), script.bytes().to_vec())).collect();
    let entries = entries(applied, &mut script);

    let states = [MemState::new(), MemState::new()];
    for state in &states {
        let writes: Vec<_> =
            pairs.iter().map(|(key, value)| Write::Put(key.clone(), value.clone())).collect();
        state.write(&writes, applied).expect("memory can be written");
        check_reads(state, &pairs);
    }

    if entries.is_empty() {
        return;
    }

    let [one, other] = &states;
    let at_once = state::apply_by(&RULES, one, &entries);
    let one_by_one = entries
        .iter()
        .try_for_each(|entry| state::apply_by(&RULES, other, std::slice::from_ref(entry)).map(drop));
    match (at_once, one_by_one) {
        (Ok(_), Ok(())) => {
            assert_eq!(state::position(one).ok(), state::position(other).ok(), "batches matter")
        }
        (Err(_), Err(_)) => {}
        (at_once, one_by_one) => panic!("{at_once:?} at once, {one_by_one:?} one by one"),
    }
    check_reads(one, &pairs);
}

/// Chooses the database key of a record, usually with a prefix from the state's layout: that of a user's key
/// (`k`), a blob reference (`r`), a session (`s`) or a removed node (`x`).
fn key(script: &mut Script<'_>) -> Vec<u8> {
    let prefix: &[u8] = match script.below(10) {
        0..=1 => b"k",
        2 => b"r",
        3..=4 => b"s",
        5 => b"x",
        6 => return b"mmembership".to_vec(),
        7..=8 => return b"mtally".to_vec(),
        _ => b"",
    };

    let rest = match script.below(4) {
        0 => &[0, 0, 0, 0, 0, 0, 0, 1],
        _ => script.bytes(),
    };
    [prefix, rest].concat()
}

/// Calls the state's readers, also with the keys of `pairs`, and checks that listings are ordered and
/// consistent.
fn check_reads(state: &dyn StateStore, pairs: &[(Vec<u8>, Vec<u8>)]) {
    // Errors are valid results here. It only matters that the calls return.
    let _ =
        (state::position(state), state::membership(state), state::collect(state), state::state_hash(state));
    let _ = (state::list(state, b"", b"", PAGE_ITEMS, usize::MAX), state::is_removed(state, NodeId(1)));

    if let Ok(blobs) = state::blobs(state, None, PAGE_ITEMS) {
        assert!(blobs.is_sorted() && blobs.len() <= PAGE_ITEMS, "blobs in disorder");
        for blob in blobs {
            assert!(
                state::refers_to(state, &blob.hash).expect("memory can be read"),
                "a blob that nothing refers to"
            );
            let _ = (
                state::keys_of_blob(state, &blob.hash, PAGE_ITEMS),
                state::blobs(state, Some(blob.hash), PAGE_ITEMS),
            );
        }
    }

    let _ = (state::level(state), state::cluster_time(state), state::buckets(state));
    let _ = (state::access_keys(state), state::http_authority(state), state::upload_secret(state));
    for upload in state::uploads(state).unwrap_or_default() {
        assert_eq!(state::upload(state, upload.id).ok().flatten().as_ref(), Some(&upload), "only listed");
        if let Ok(parts) = state::parts(state, upload.id, 0, PAGE_ITEMS) {
            assert!(parts.is_sorted_by(|one, next| one.number < next.number), "parts in disorder");
        }
    }

    let _ = (
        state::next_expiry(state),
        state::locks(state),
        state::fence_offset(state),
        state::last_backup(state),
    );
    for bucket in state::buckets(state).unwrap_or_default() {
        let _ = state::age_entries(state, &bucket.name, 0, PAGE_ITEMS);
    }

    for trash in state::trashes(state).unwrap_or_default() {
        for list in [TrashList::All, TrashList::ByAge, TrashList::Later] {
            for id in state::trash_ids_after(state, &trash.name, list, Default::default(), PAGE_ITEMS)
                .unwrap_or_default()
            {
                let _ = state::trash_entry(state, &trash.name, id);
            }
        }
    }
    let trashed = state::trash_entries(state, b"", None, PAGE_ITEMS, usize::MAX).unwrap_or_default();
    assert!(trashed.iter().is_sorted_by_key(|entry| (&entry.key, entry.id)), "entries in disorder");
    for entry in &trashed {
        let _ = (state::trashed_record(state, entry), state::live_copy(state, entry));
    }

    for (key, _) in pairs {
        let Some((_, name)) = key.split_first() else { continue };
        let _ = state::records(state, &name[..name.len() / 2], name, PAGE_ITEMS, usize::MAX);
        let _ = state::list(state, &name[..name.len() / 2], name, PAGE_ITEMS, usize::MAX);
        if let Ok(key) = Key::new(name) {
            let _ = state::get(state, &key);
        }
    }
}

/// Chooses consecutive entries that follow `applied`.
fn entries(applied: LogId, script: &mut Script<'_>) -> Vec<Entry> {
    let mut entries = Vec::new();
    for _ in 0..script.below(ENTRIES_MAX) {
        let before = entries.last().map_or(applied, |entry: &Entry| entry.id);
        // No log reaches the highest possible index.
        let Some(index) = before.index.checked_add(1) else { break };
        let payload = match script.below(8) {
            0 => Payload::Noop,
            1 => Payload::Membership(Membership::of_voters(
                (0..script.below(4)).map(|_| NodeId(script.below(5))),
            )),
            2 => Payload::Command(script.bytes().into()),
            _ => Payload::Command(command(index, script).encode().into()),
        };
        entries.push(Entry { id: LogId { index, ..before }, payload });
    }
    entries
}

/// Chooses the command of the entry at `index`. Revisions and ids are near `index`, so that they often refer
/// to recent entries.
fn command(index: u64, script: &mut Script<'_>) -> Command {
    let key = user_key(script.byte());
    let condition = match script.below(4) {
        0 => Condition::Absent,
        1 => Condition::Revision(script.near(index)),
        _ => Condition::Always,
    };

    let operation = match script.byte() {
        kind @ LEVEL_3.. => later_operation(kind - LEVEL_3, key, condition, index, script),
        kind @ LEVEL_1.. => object_operation(kind - LEVEL_1, key, condition, index, script),
        kind @ TRASH.. => trash_operation(kind - TRASH, key, condition, index, script),
        kind => match kind % 8 {
            0 => Operation::Collect,
            1..=2 => Operation::Delete { key, condition },
            3..=4 => {
                let value = Value::Blob { hash: [script.below(3) as u8; 32], size: script.near(1 << 20) };
                Operation::Put { key, value, condition, expires: None }
            }
            _ => Operation::Put { key, value: Value::Inline(vec![script.byte()]), condition, expires: None },
        },
    };

    let flags = script.byte();
    let origin = (flags & 2 != 0).then(|| Origin { is_admin: flags & 4 != 0, ..Origin::default() });
    let session = (flags & 1 != 0).then(|| Stamp {
        session: script.below(6),
        opened: script.near(index),
        serial: script.below(4),
    });
    Command { session, operation, origin }
}

/// Returns the key `a`, `b` or `c`, or a key in the bucket of that name. With so few keys, commands often
/// meet.
fn user_key(choice: u8) -> Key {
    let name = [b'a' + choice % 3, b'/'];
    Key::new(&name[..if choice < LEVEL_1 { 1 } else { 2 }]).expect("it is not empty")
}

/// Chooses an operation on the feature level, the expiry clock, buckets, access keys, objects or uploads.
fn object_operation(
    kind: u8,
    key: Key,
    condition: Condition,
    index: u64,
    script: &mut Script<'_>,
) -> Operation {
    let at = WallTime::default();
    let metadata = Metadata::default();
    match kind % 12 {
        0 => Operation::Level(script.below(u64::from(LEVEL) + 1) as u32),
        1 => Operation::Clock { at: script.near(9) },
        2 => Operation::Bucket(BucketChange::Make { name: bucket(script), at }),
        3 => Operation::Bucket(BucketChange::Remove { name: bucket(script) }),
        4 => Operation::Access(AccessChange::Revoke { id: bucket(script) }),
        5 => {
            let value = Value::Blob { hash: [script.below(3) as u8; 32], size: 7 };
            Operation::Store { key, value, condition, metadata, in_bucket: script.flag() }
        }
        6 => {
            let from = user_key(script.byte());
            let revision = script.near(index);
            if kind >= 12 {
                Operation::Move { from, revision, key, condition, metadata }
            } else {
                Operation::Copy { from, revision, key, condition, metadata }
            }
        }
        7 => Operation::Upload(UploadChange::Begin { key, metadata }),
        8 => Operation::Upload(UploadChange::Abort { upload: script.near(index) }),
        9 => {
            let mut chosen = PartSet::default();
            (0..script.below(4)).for_each(|number| chosen.add(number as u16));
            let (upload, changed) = (script.near(index), script.near(index));
            let hash = [9; 32];
            let size = 7;
            let etag = Etag::OfValue;
            Operation::Upload(UploadChange::Complete {
                upload,
                changed,
                chosen,
                hash,
                size,
                etag,
                at,
                condition,
            })
        }
        _ => {
            let number = script.below(4) as u16;
            let hash = [script.below(3) as u8; 32];
            Operation::Upload(UploadChange::Part {
                upload: script.near(index),
                number,
                hash,
                size: 7,
                md5: [0; 16],
                at,
            })
        }
    }
}

/// Chooses a transaction, or an operation on expiry, locks, backups or a bucket's rules.
fn later_operation(
    kind: u8,
    key: Key,
    condition: Condition,
    index: u64,
    script: &mut Script<'_>,
) -> Operation {
    let at = WallTime::default();
    match kind {
        0..=3 => transaction(key, index, script),
        4 => {
            let expires = Some(script.near(3));
            Operation::Put { key, value: Value::Inline(vec![script.byte()]), condition, expires }
        }
        5 => Operation::Clock { at: script.near(0) },
        6 => Operation::Lock(LockChange::Take(Lock {
            name: bucket(script),
            holder: [script.below(2) as u8; 16],
            who: String::new(),
            silence_s: 1,
            since: at,
            fence: 0,
        })),
        7 if condition == Condition::Absent => {
            Operation::Lock(LockChange::RaiseFence { floor: script.near(index) })
        }
        7 => Operation::Lock(LockChange::Free { name: bucket(script), fence: script.near(index) }),
        8 => Operation::Backup(BackupNote { at, revision: script.near(index), keys: 1, bytes: 1 }),
        9 => {
            let when_full = if script.flag() { WhenFull::DeleteOldest } else { WhenFull::Refuse };
            let rules = BucketRules { keep_s: None, max_bytes: Some(script.near(3)), when_full };
            Operation::Bucket(BucketChange::SetRules { name: bucket(script), rules, now: at })
        }
        10 => Operation::Bucket(BucketChange::ListOlder { name: bucket(script) }),
        _ => {
            let name = bucket(script);
            let revisions = vec![script.near(0)];
            Operation::Bucket(BucketChange::Retire { name, revisions })
        }
    }
}

/// Chooses an operation that configures a trash, restores from it, or purges it.
fn trash_operation(
    kind: u8,
    key: Key,
    condition: Condition,
    index: u64,
    script: &mut Script<'_>,
) -> Operation {
    // The trash id of the first value that a recent entry has deleted.
    let id = |script: &mut Script<'_>| script.near(index) << 16;
    match kind % 3 {
        0 => Operation::Bucket(BucketChange::SetTrash {
            name: bucket(script),
            keep_s: script.near(3),
            may_shorten: script.flag(),
        }),
        1 => Operation::Undelete { id: id(script), key, condition },
        _ => {
            let causes = [PurgeCause::Asked, PurgeCause::Due, PurgeCause::Space, PurgeCause::ShortLived];
            let cause = causes[usize::from(kind / 3) % causes.len()];
            Operation::Bucket(BucketChange::Purge {
                name: bucket(script),
                ids: vec![id(script), id(script)],
                cause,
            })
        }
    }
}

/// Chooses a transaction that deletes `key`, with up to three conditions and up to three puts. Returns
/// `Collect` instead if that transaction is invalid.
fn transaction(key: Key, index: u64, script: &mut Script<'_>) -> Operation {
    let conditions = (0..script.below(4)).map(|_| {
        let key = user_key(script.byte());
        let check = match script.below(4) {
            0 => Check::Absent,
            1 => Check::Present,
            2 => Check::Revision(script.near(index)),
            _ => Check::Value(vec![script.byte()]),
        };
        (key, check)
    });
    let conditions = conditions.collect();

    let mut writes = vec![(key, TransactionWrite::Delete)];
    for _ in 0..script.below(4) {
        let key = user_key(script.byte());
        let expires = script.flag().then(|| script.near(3));
        writes.push((key, TransactionWrite::Put { value: vec![script.byte()], expires }));
    }

    match Transaction::new(conditions, writes, Metadata::default()) {
        Ok(transaction) => Operation::Transact(transaction),
        Err(_) => Operation::Collect,
    }
}

fn bucket(script: &mut Script<'_>) -> String {
    char::from(b'a' + script.below(3) as u8).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Some records exist only at the newest level, and few random inputs begin by raising it.
    #[test]
    fn random_entries_at_the_newest_level_keep_the_promises() {
        let empty_state = [0, 0, 0];
        let raise_level = [ENTRIES_MAX as u8 - 1, 3, 0, 2, LEVEL_1, LEVEL as u8, 0];
        let first = entries(LogId::ZERO, &mut Script::new(&raise_level)).remove(0);
        let raised: Command = Command { session: None, operation: Operation::Level(LEVEL), origin: None };
        assert_eq!(first.payload, Payload::Command(raised.encode().into()));

        // Makes the bucket `a` and its trash, and writes a blob there twice.
        let write = [3, LEVEL_1 + 2, 2, 3, 1, 0, 0];
        let fill_trash =
            [&[3, 0, 2, LEVEL_1 + 2, 0, 0][..], &[3, 0, 2, TRASH, 0, 0, 0, 0], &write, &write].concat();
        let (state, script) = (MemState::new(), [&raise_level[..], &fill_trash].concat());
        state::apply(&state, &entries(LogId::ZERO, &mut Script::new(&script))).unwrap();
        assert_eq!(state::trashes(&state).unwrap()[0].entries, 1);

        for seed in 0..20_000_u32 {
            let mut random = [0; 256];
            blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof().fill(&mut random);
            state_records(&[&empty_state[..], &raise_level, &random].concat());
            state_records(&[&empty_state[..], &raise_level, &fill_trash, &random].concat());
        }
    }
}
