//! Locks, the records about backups, and the bytes of all records that feature level 3 adds.
//!
//! A lock's *fence* is its fencing number: the index of the entry that took it, plus an offset.

use replica::{
    Command, Metadata, Operation, WallTime,
    state::{
        self, BackupNote, BucketChange, BucketRules, LOCK_NAME_MAX_BYTES, LOCKS_MAX, Lock, LockChange,
        LockOutcome, Outcome, Transaction, TransactionWrite,
    },
};
use storage::MemState;

use super::fixture::{apply_as, delete, entries, fixture, inline, key, make, pairs, put, run};

/// A lock as a client requests it. Apply assigns the fence.
fn lock_request(name: &str, holder: u8) -> Lock {
    Lock {
        name: name.into(),
        holder: [holder; 16],
        who: "pi".into(),
        silence_s: 30,
        since: WallTime { ms: 300, is_certain: true },
        fence: 0,
    }
}

fn change(store: &MemState, change: LockChange) -> LockOutcome {
    match run(store, Operation::Lock(change)) {
        Outcome::Lock(outcome) => outcome,
        other => panic!("{other:?}"),
    }
}

fn take(store: &MemState, name: &str, holder: u8) -> LockOutcome {
    change(store, LockChange::Take(lock_request(name, holder)))
}

fn free(store: &MemState, name: &str, fence: u64) -> LockOutcome {
    change(store, LockChange::Free { name: name.into(), fence })
}

#[test]
fn one_holder_has_a_lock_until_its_number_is_freed() {
    let db = fixture();
    assert_eq!(take(&db, "door", 1), LockOutcome::Taken { fence: 3 });
    assert_eq!(take(&db, "door", 2), LockOutcome::Held { fence: 3 });
    assert_eq!(take(&db, "door", 1), LockOutcome::Taken { fence: 3 }, "it asks once more");
    assert_eq!(take(&db, "doo", 2), LockOutcome::Taken { fence: 6 });
    assert_eq!(state::lock(&db, "door").unwrap(), Some(Lock { fence: 3, ..lock_request("door", 1) }));

    assert_eq!(free(&db, "door", 6), LockOutcome::NotHeld);
    assert_eq!(free(&db, "door", 3), LockOutcome::Freed);
    assert_eq!(free(&db, "door", 3), LockOutcome::NotHeld);

    assert_eq!(take(&db, "door", 2), LockOutcome::Taken { fence: 10 });
    assert_eq!(free(&db, "door", 3), LockOutcome::NotHeld, "an old number frees no new holder");
    let held = state::locks(&db).unwrap();
    assert_eq!(
        held,
        [Lock { fence: 6, ..lock_request("doo", 2) }, Lock { fence: 10, ..lock_request("door", 2) }]
    );
}

#[test]
fn fences_jump_and_never_fall() {
    let store = MemState::new();
    let raise =
        |floor| assert_eq!(change(&store, LockChange::RaiseFence { floor }), LockOutcome::FenceRaised);
    assert_eq!(take(&store, "held", 1), LockOutcome::Taken { fence: 1 });

    raise(5_000);
    assert_eq!(take(&store, "a", 1), LockOutcome::Taken { fence: 5_001 });
    raise(7);
    assert_eq!(take(&store, "b", 1), LockOutcome::Taken { fence: 5_003 });
    assert_eq!(free(&store, "held", 1), LockOutcome::Freed, "a held lock keeps its fence");

    raise(u64::MAX);
    assert_eq!(take(&store, "c", 1), LockOutcome::Taken { fence: state::FENCE_FLOOR_MAX + 1 });
    raise(u64::MAX);
    assert_eq!(take(&store, "d", 1), LockOutcome::Taken { fence: state::FENCE_FLOOR_MAX + 3 });
}

/// The leader reads all locks whenever apply reports that one has changed.
#[test]
fn only_take_and_free_report_changed_locks() {
    let db = fixture();
    let changes = |operation| apply_as(&db, None, operation).changes.locks;
    let take = |holder| Operation::Lock(LockChange::Take(lock_request("door", holder)));
    let free = |fence| Operation::Lock(LockChange::Free { name: "door".into(), fence });
    assert!(changes(take(1)));
    let idle = [take(1), take(2), free(9), put("door", inline("open")), delete("door")];
    assert_eq!(idle.map(changes), [false; 5]);
    assert!(changes(free(3)));
}

/// A deposed leader cannot know whether a later leader has renewed the holder's lease.
#[test]
fn a_leader_frees_the_lock_of_a_silent_holder_only_in_its_own_term() {
    let db = fixture();
    take(&db, "door", 1);
    let expire = |fence, term| change(&db, LockChange::Expire { name: "door".into(), fence, term });
    assert_eq!(
        (expire(3, 0), expire(3, 2), expire(2, 1)),
        (LockOutcome::NotHeld, LockOutcome::NotHeld, LockOutcome::NotHeld)
    );
    assert_eq!(expire(3, 1), LockOutcome::Freed);
    assert_eq!(state::locks(&db).unwrap(), []);
}

#[test]
fn locks_are_limited_in_number_and_size() {
    let store = MemState::new();
    assert_eq!(take(&store, &"n".repeat(LOCK_NAME_MAX_BYTES + 1), 1), LockOutcome::TooMany);
    let long = LockChange::Take(Lock { who: "\u{e9}".repeat(999), ..lock_request("0", 1) });
    assert_eq!(change(&store, long), LockOutcome::Taken { fence: 2 });
    assert_eq!(state::lock(&store, "0").unwrap().unwrap().who, "\u{e9}".repeat(128));

    let others = (1..LOCKS_MAX).map(|number| Command {
        session: None,
        operation: Operation::Lock(LockChange::Take(lock_request(&number.to_string(), 1))),
        origin: None,
    });
    state::apply(&store, &entries(&store, others)).unwrap();
    assert_eq!(take(&store, "one more", 1), LockOutcome::TooMany);
    assert_eq!(take(&store, "0", 1), LockOutcome::Taken { fence: 2 });

    assert_eq!(free(&store, "0", 2), LockOutcome::Freed);
    assert!(matches!(take(&store, "one more", 1), LockOutcome::Taken { .. }));
    assert_eq!(state::locks(&store).unwrap().len(), LOCKS_MAX);
}

#[test]
fn the_backup_with_the_most_in_it_is_remembered() {
    let store = MemState::new();
    assert_eq!(state::last_backup(&store).unwrap(), None);
    let note = |revision, ms| {
        let at = WallTime { ms, is_certain: true };
        BackupNote { at, revision, keys: 2, bytes: 3 }
    };
    for (given, known) in [(note(9, 1), note(9, 1)), (note(8, 2), note(9, 1)), (note(9, 3), note(9, 3))] {
        assert_eq!(run(&store, Operation::Backup(given)), Outcome::Housekeeping);
        assert_eq!(state::last_backup(&store).unwrap(), Some(known));
    }
}

/// Members of the same cluster may have different versions, and each reads what the others have written.
#[test]
fn level_3_records_are_stable() {
    let store = MemState::new();
    run(&store, Operation::Level(3));
    run(&store, make("b"));
    let rules = BucketRules { keep_s: Some(1), ..BucketRules::default() };
    run(
        &store,
        Operation::Bucket(BucketChange::SetRules { name: "b".into(), rules, now: WallTime::default() }),
    );
    let write = TransactionWrite::Put { value: b"v".to_vec(), expires: Some(300) };
    let transaction = Transaction::new(vec![], vec![(key("b/k"), write)], Metadata::default()).unwrap();
    run(&store, Operation::Transact(transaction));
    take(&store, "door", 7);
    let at = WallTime { ms: 300, is_certain: true };
    run(&store, Operation::Backup(BackupNote { at, revision: 4, keys: 1, bytes: 300 }));

    let lock = [&[1, 4][..], b"door", &[7; 16], &[2], b"pi", &[30, 0xac, 2, 1, 5]].concat();
    let expected: [(&[u8], &[u8]); 6] = [
        (b"e\0\0\0\0\0\0\x01\x2cb/k", &[]),
        (b"kb/k", &[3, 4, 4, 1, 0xac, 2, 0, 1, b'v', 0, 0, 0, 0, 0, 1]),
        (b"ldoor", &lock),
        (b"mbackup", &[1, 0xac, 2, 1, 4, 1, 0xac, 2]),
        (b"mlocks", &[0, 0, 0, 0, 0, 0, 0, 1]),
        (b"ob/\0\0\0\0\0\0\0\x04\0\x01", &[1, 4, 3, b'b', b'/', b'k', 1, 0]),
    ];

    let found = pairs(&store);
    for (key, value) in expected {
        let record = found.iter().find(|(known, _)| known == key).map(|(_, value)| &value[..]);
        assert_eq!(record, Some(value), "{}", key.escape_ascii());
    }
}

#[test]
fn a_report_replaces_the_protected_backups_of_its_directory() {
    let store = MemState::new();
    run(&store, Operation::Level(replica::LEVEL));
    let report = |directory: &str, numbers: std::ops::Range<u64>| -> Vec<u64> {
        let losses = numbers.map(|number| (number, 20)).collect();
        let report = state::ProtectionReport { directory: directory.into(), at: Default::default(), losses };
        run(&store, Operation::ProtectedBackups(report));
        state::protected_backups(&store).unwrap().iter().map(|backup| backup.number).collect()
    };

    assert_eq!(report("a", 1..3), [1, 2]);
    assert_eq!(report("b", 7..8), [1, 2, 7]);
    assert_eq!(report("a", 0..0), [7]);
    let end = state::PROTECTED_BACKUPS_MAX as u64 + 1;
    assert_eq!(report("a", 0..end), Vec::from_iter(1..end));
}

#[test]
fn findings_of_the_last_directories_are_kept() {
    let store = MemState::new();
    run(&store, Operation::Level(replica::LEVEL));
    let report = |directory: usize, damaged_files| {
        let directory = directory.to_string();
        let findings =
            state::BackupFindings { directory, at: Default::default(), damaged_files, folders: Vec::new() };
        run(&store, Operation::BackupFindings(findings));
        state::backup_findings(&store).unwrap().remove(0).directory
    };

    for directory in 0..state::BACKUP_FINDINGS_MAX {
        assert_eq!(report(directory, 1), "0");
    }
    assert_eq!(report(state::BACKUP_FINDINGS_MAX, 1), "1");
    assert_eq!(report(1, 0), "2");
}
