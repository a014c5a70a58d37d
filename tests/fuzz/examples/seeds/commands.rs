//! Seeds for the `command` target, and sample commands and log entries for the other seeds.

use raft::{Entry, LogId, Membership, NodeId, Payload, Term};
use replica::{
    Command, Condition, Etag, Key, Metadata, Operation, Stamp, Value, WallTime,
    state::{
        AccessChange, AccessKey, AccessRole, BackupNote, BucketChange, BucketRules, Check, Lock, LockChange,
        PartSet, Transaction, TransactionWrite, UploadChange,
    },
};
use samples::{Draw, Kind};
use storage::MemState;

use super::put;

/// Returns named commands that need no feature level.
fn some_commands() -> Vec<(&'static str, Command)> {
    let key = || Key::new("garden/door").unwrap();
    let stamp = Stamp { session: 77, opened: 3, serial: 1 };
    let put = |value, condition, session| Command {
        session,
        operation: Operation::Put { key: key(), value, condition, expires: None },
        origin: None,
    };

    vec![
        ("set", put(Value::Inline(b"open".to_vec()), Condition::Always, Some(stamp))),
        ("set_if_absent", put(Value::Inline(Vec::new()), Condition::Absent, None)),
        (
            "image",
            put(
                Value::Blob { hash: [9; 32], size: 1 << 20 },
                Condition::Revision(4),
                Some(Stamp { serial: 2, ..stamp }),
            ),
        ),
        (
            "delete",
            Command {
                session: None,
                operation: Operation::Delete { key: key(), condition: Condition::Always },
                origin: None,
            },
        ),
        ("collect", Command { session: None, operation: Operation::Collect, origin: None }),
    ]
}

/// Returns commands that, applied in order, make the bucket `a`, a multipart value in it, and an upload that
/// stays open.
pub fn object_commands() -> Vec<(&'static str, Command)> {
    let key = |name: &str| Key::new(name).unwrap();
    let at = WallTime { ms: 1_800_000_000_000, is_certain: true };
    let headers = vec![("content-type".into(), "image/jpeg".into())];
    let metadata = Metadata { written: at, etag: Etag::Md5([5; 16]), headers };

    let part =
        |number, hash| UploadChange::Part { upload: 4, number, hash: [hash; 32], size: 7, md5: [1; 16], at };
    let mut chosen = PartSet::default();
    [1, 2].into_iter().for_each(|number| chosen.add(number));
    let completed = UploadChange::Complete {
        upload: 4,
        changed: 6,
        chosen,
        hash: [3; 32],
        size: 14,
        etag: Etag::Parts { md5: [2; 16], count: 2 },
        at,
        condition: Condition::Always,
    };

    let access_key = AccessKey {
        id: "RKA".into(),
        secret: "secret".into(),
        name: "camera".into(),
        role: AccessRole::Add,
        prefix: b"a/".to_vec(),
        allow_http: true,
        made: at,
    };
    let store = Operation::Store {
        key: key("c"),
        value: Value::Blob { hash: [1; 32], size: 7 },
        condition: Condition::Absent,
        metadata: metadata.clone(),
        in_bucket: false,
    };

    let operations = [
        ("level", Operation::Level(1)),
        ("make_bucket", Operation::Bucket(BucketChange::Make { name: "a".into(), at })),
        ("store", store),
        (
            "begin_upload",
            Operation::Upload(UploadChange::Begin { key: key("a/"), metadata: metadata.clone() }),
        ),
        ("part", Operation::Upload(part(1, 0))),
        ("last_part", Operation::Upload(part(2, 1))),
        ("complete_upload", Operation::Upload(completed)),
        (
            "begin_another",
            Operation::Upload(UploadChange::Begin { key: key("a/"), metadata: Metadata::default() }),
        ),
        ("add_access_key", Operation::Access(AccessChange::Add(access_key))),
    ];
    operations.map(|(name, operation)| (name, Command { session: None, operation, origin: None })).into()
}

/// Returns commands that, applied in order, make a bucket with rules, values that share one revision, some of
/// which expire, and a lock.
pub fn key_commands() -> Vec<(&'static str, Command)> {
    let key = |name: &str| Key::new(name).unwrap();
    let at = WallTime { ms: 300, is_certain: true };
    let rules = BucketRules { keep_s: Some(9), ..BucketRules::default() };
    let expiring = Operation::Put {
        key: key("b"),
        value: Value::Inline(b"1".to_vec()),
        condition: Condition::Always,
        expires: Some(3),
    };

    let conditions = vec![
        (key("b"), Check::Value(b"1".to_vec())),
        (key("b"), Check::Revision(4)),
        (key("c"), Check::Absent),
    ];
    let set = |expires| TransactionWrite::Put { value: b"2".to_vec(), expires };
    let writes = vec![(key("a/"), set(Some(2))), (key("b"), TransactionWrite::Delete), (key("c"), set(None))];
    let transaction = Transaction::new(conditions, writes, Metadata::written(at)).unwrap();

    let lock =
        Lock { name: "a".into(), holder: [7; 16], who: "pi".into(), silence_s: 30, since: at, fence: 0 };

    let operations = [
        ("newest_level", Operation::Level(3)),
        ("make_ruled_bucket", Operation::Bucket(BucketChange::Make { name: "a".into(), at })),
        ("set_rules", Operation::Bucket(BucketChange::SetRules { name: "a".into(), rules, now: at })),
        ("set_until", expiring),
        ("transaction", Operation::Transact(transaction)),
        ("take_lock", Operation::Lock(LockChange::Take(lock))),
        ("free_lock", Operation::Lock(LockChange::Free { name: "a".into(), fence: 4 })),
        ("backup", Operation::Backup(BackupNote { at, revision: 5, keys: 2, bytes: 2 })),
    ];
    operations.map(|(name, operation)| (name, Command { session: None, operation, origin: None })).into()
}

/// Returns a log from index 1 with every kind of payload: a no-op, a joint configuration, and commands.
pub fn some_entries() -> Vec<Entry> {
    let members = Membership {
        voters: [1, 2, 3].map(NodeId).into(),
        outgoing: [1, 2].map(NodeId).into(),
        learners: [(NodeId(4), raft::Intent::Replace(NodeId(2))), (NodeId(5), raft::Intent::Promote)].into(),
    };
    let mut payloads = vec![Payload::Noop, Payload::Membership(members)];
    payloads
        .extend(some_commands().into_iter().map(|(_, command)| Payload::Command(command.encode().into())));

    payloads
        .into_iter()
        .zip(1..)
        .map(|(payload, index)| Entry { id: LogId::new(Term(2), index), payload })
        .collect()
}

/// Writes a seed for each kind of operation, and one for a command with an origin.
pub fn commands() {
    for kind in Kind::ALL {
        let operation = kind.sample(&MemState::new(), &mut Draw::new(1));
        let session = (*kind == Kind::Put).then_some(Stamp { session: 77, opened: 3, serial: 1 });
        put("command", &format!("{kind:?}"), &Command { session, operation, origin: None }.encode());
    }
    let origin = Some(samples::origin(&MemState::new(), &mut Draw::new(1)));
    let command: Command = Command { session: None, operation: Operation::Collect, origin };
    put("command", "origin", &command.encode());
}

/// Turns commands into consecutive log entries from index 1.
pub fn entries(commands: Vec<(&str, Command)>) -> Vec<Entry> {
    let entry = |((_, command), index): ((&str, Command), u64)| Entry {
        id: LogId::new(Term(3), index),
        payload: Payload::Command(command.encode().into()),
    };
    commands.into_iter().zip(1..).map(entry).collect()
}
