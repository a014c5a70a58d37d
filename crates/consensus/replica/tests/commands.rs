//! The encoding of commands in the log: every command can be decoded again, and any other bytes lead to an
//! error, never to a panic.

use replica::{
    Actor, Command, Condition, Etag, KEY_MAX_BYTES, Key, KeySize, LEVEL, Metadata, Operation, Origin, Stamp,
    TrustOutcome, Value, WallTime,
    state::{
        AccessChange, BackupNote, BucketChange, Check, CorsRule, Lock, LockChange, LockOutcome, Meta,
        ObjectOutcome, Outcome, Transaction, TransactionWrite, UploadChange,
    },
};
use samples::{Draw, Kind};
use storage::MemState;

/// Samples per kind of command: enough for every variant of the fields to occur.
const SAMPLES: usize = 64;

/// Returns the same samples of one kind on every call. Every second one has a session.
fn samples_of(kind: Kind) -> Vec<Command> {
    let state = MemState::new();
    let mut draw = Draw::new(1);
    let stamp = Stamp { session: u64::MAX, opened: 3, serial: 1 };
    let command = |number| Command {
        session: (number % 2 == 1).then_some(stamp),
        operation: kind.sample(&state, &mut draw),
        origin: None,
    };
    (0..SAMPLES).map(command).collect()
}

/// Returns four commands of each kind: with and without a session, and with and without an origin.
fn some_commands() -> Vec<Command> {
    let state = MemState::new();
    let mut draw = Draw::new(1);
    let commands = Kind::ALL.iter().flat_map(|kind| samples_of(*kind).into_iter().zip(0..4));
    let with_origin = |(command, number)| Command {
        origin: (number >= 2).then(|| samples::origin(&state, &mut draw)),
        ..command
    };
    commands.map(with_origin).collect()
}

/// Logs outlive programs, and members of other versions apply them.
#[test]
fn every_command_has_a_fixed_spec_and_fixed_bytes() {
    let line = |kind: &Kind| {
        let samples = samples_of(*kind);
        let specs: Vec<_> = samples.iter().map(|command| command.operation.spec()).collect();
        let replica::CommandProperties { level, proposer, batching, .. } = specs[0];
        assert!(level <= LEVEL, "{kind:?}");
        assert!(
            specs
                .iter()
                .all(|spec| (spec.level, spec.proposer, spec.batching) == (level, proposer, batching)),
            "{kind:?}"
        );

        let space = if specs.iter().any(replica::CommandProperties::needs_space) { "space" } else { "-" };
        let blob = if specs.iter().any(|spec| spec.needs_blob().is_some()) { "blob" } else { "-" };
        let bytes: Vec<_> = samples.iter().map(Command::encode).collect();
        let (digest, shortest) =
            (blake3::hash(&bytes.concat()).to_hex(), bytes.iter().min_by_key(|bytes| bytes.len()));
        let [kind, proposer, batching] =
            [format!("{kind:?}"), format!("{proposer:?}"), format!("{batching:?}")];
        format!(
            "{kind:16} {level} {proposer:7} {batching:6} {space:5} {blob:4} {digest:.16} {}",
            hex::encode(shortest.unwrap())
        )
    };

    let fixed: Vec<&str> =
        include_str!("commands.txt").lines().filter(|line| !line.starts_with('#')).collect();
    let differing: Vec<String> =
        Kind::ALL.iter().map(line).filter(|line| !fixed.contains(&&line[..])).collect();
    assert!(differing.is_empty(), "commands.txt lacks:\n{}", differing.join("\n"));
    assert_eq!(fixed.len(), Kind::ALL.len());
}

fn level_3_operations() -> Vec<Operation> {
    let at = WallTime { ms: 300, is_certain: true };
    let key = |name: &str| Key::new(name).unwrap();
    let set = |value: &[u8], expires| TransactionWrite::Put { value: value.to_vec(), expires };
    let conditions = vec![
        (key("a"), Check::Absent),
        (key("b"), Check::Present),
        (key("c"), Check::Revision(300)),
        (key("d"), Check::Value(b"v".to_vec())),
    ];
    let writes = vec![(key("a"), set(b"v", Some(300))), (key("b"), TransactionWrite::Delete)];

    let metadata = Metadata { written: at, etag: Etag::OfValue, headers: vec![("a".into(), "b".into())] };
    let until = Operation::StoreUntil {
        key: key("a"),
        value: Value::Inline(b"v".to_vec()),
        condition: Condition::Absent,
        metadata: metadata.clone(),
        expires: 300,
    };
    let lock =
        Lock { name: "door".into(), holder: [7; 16], who: "pi".into(), silence_s: 30, since: at, fence: 0 };

    vec![
        Operation::Transact(Transaction::new(conditions, writes, metadata).unwrap()),
        Operation::Lock(LockChange::Take(lock)),
        Operation::Lock(LockChange::Free { name: "door".into(), fence: 300 }),
        Operation::Lock(LockChange::Expire { name: "door".into(), fence: 300, term: 9 }),
        Operation::Backup(BackupNote { at, revision: 300, keys: 1, bytes: 2 }),
        until,
    ]
}

/// Existing logs and session tables must keep their meaning.
#[test]
fn level_0_encoding_is_stable() {
    let stamp = Some(Stamp { session: 300, opened: 3, serial: 1 });
    let key = Key::new(*b"key").unwrap();
    let put = Operation::Put {
        key: key.clone(),
        value: Value::Inline(b"v".to_vec()),
        condition: Condition::Revision(9),
        expires: None,
    };
    let fixed: [(Command, &[u8]); 3] = [
        (
            Command { session: stamp, operation: put, origin: None },
            &[1, 1, 0xac, 2, 3, 1, 0, 3, b'k', b'e', b'y', 0, 1, b'v', 2, 9, 0],
        ),
        (
            Command {
                session: None,
                operation: Operation::Delete { key, condition: Condition::Always },
                origin: None,
            },
            &[1, 0, 1, 3, b'k', b'e', b'y', 0],
        ),
        (Command { session: None, operation: Operation::Collect, origin: None }, &[1, 0, 2]),
    ];
    for (command, bytes) in fixed {
        assert_eq!(command.encode(), bytes);
        assert_eq!(Command::decode(bytes).unwrap().owned(), command);
    }

    let meta = Meta { created: 1, modified: 2, size: 300, blob: None };
    let fixed: [(Outcome, &[u8]); 7] = [
        (Outcome::Done(Some(meta)), &[0, 1, 1, 2, 0xac, 2, 0]),
        (Outcome::ConditionFalse(None), &[1, 0]),
        (Outcome::Absent, &[2]),
        (Outcome::Expired { index: 5 }, &[3, 5]),
        (Outcome::Superseded, &[4]),
        (Outcome::Housekeeping, &[5]),
        (Outcome::Trust(TrustOutcome::TokenUsedUp), &[6, 4]),
    ];
    for (outcome, bytes) in fixed {
        assert_eq!(postcard::to_vec(&outcome).unwrap(), bytes);
        assert_eq!(postcard::from_bytes::<Outcome>(bytes).unwrap(), outcome);
    }
}

/// A log that the first nodes of level 1 have written must keep its meaning, too.
#[test]
fn level_1_encoding_is_stable() {
    let key = || Key::new(*b"b/k").unwrap();
    let metadata = Metadata { written: WallTime { ms: 300, is_certain: true }, ..Metadata::default() };
    let store = Operation::Store {
        key: key(),
        value: Value::Inline(b"v".to_vec()),
        condition: Condition::Always,
        metadata: metadata.clone(),
        in_bucket: true,
    };
    let copy =
        Operation::Copy { from: key(), revision: 9, key: key(), condition: Condition::Absent, metadata };
    let make = BucketChange::Make { name: "b".into(), at: WallTime::default() };

    let fixed: [(Operation, &[u8]); 7] = [
        (Operation::Level(1), &[1, 0, 4, 1]),
        (store, &[1, 0, 5, 3, b'b', b'/', b'k', 0, 1, b'v', 0, 0xac, 2, 1, 0, 0, 1]),
        (copy, &[1, 0, 6, 3, b'b', b'/', b'k', 9, 3, b'b', b'/', b'k', 1, 0xac, 2, 1, 0, 0]),
        (Operation::Bucket(make), &[1, 0, 7, 0, 1, b'b', 0, 0]),
        (Operation::Access(AccessChange::Revoke { id: "i".into() }), &[1, 0, 8, 1, 1, b'i']),
        (Operation::Upload(UploadChange::Abort { upload: 300 }), &[1, 0, 9, 2, 0xac, 2]),
        (Operation::Clock { at: 300 }, &[1, 0, 10, 0xac, 2]),
    ];
    for (operation, bytes) in fixed {
        let command = Command { session: None, operation, origin: None };
        assert_eq!(command.encode(), bytes);
        assert_eq!(Command::decode(bytes).unwrap().owned(), command);
    }

    let outcomes = [
        ObjectOutcome::Changed,
        ObjectOutcome::Unchanged,
        ObjectOutcome::NoBucket,
        ObjectOutcome::BucketNotEmpty,
        ObjectOutcome::Begun { upload: 0 },
        ObjectOutcome::NoUpload,
        ObjectOutcome::SourceChanged,
        ObjectOutcome::TooMany,
        ObjectOutcome::BucketFull,
    ];
    for (outcome, number) in outcomes.into_iter().zip(0..) {
        let bytes = Outcome::Object(outcome).encode();
        assert_eq!(bytes[..2], [7, number]);
        assert_eq!(Outcome::decode(&bytes), Ok(Outcome::Object(outcome)));
        assert!(Outcome::decode(&[&bytes[..], &[0]].concat()).is_err());
    }
}

#[test]
fn level_3_encoding_is_stable() {
    let transaction: [&[u8]; 4] = [
        &[1, 0, 11, 4, 1, b'a', 0, 1, b'b', 1, 1, b'c', 2, 0xac, 2, 1, b'd', 3, 1, b'v'],
        &[2, 1, b'a', 0, 1, b'v', 1, 0xac, 2, 1, b'b', 1],
        &[0xac, 2, 1, 0],
        &[1, 1, b'a', 1, b'b'],
    ];
    let take: [&[u8]; 4] = [&[1, 0, 12, 0, 4], b"door", &[7; 16], &[2, b'p', b'i', 30, 0xac, 2, 1, 0]];
    let free: [&[u8]; 3] = [&[1, 0, 12, 1, 4], b"door", &[0xac, 2]];
    let expire: [&[u8]; 3] = [&[1, 0, 12, 2, 4], b"door", &[0xac, 2, 9]];
    let fixed = [
        transaction.concat(),
        take.concat(),
        free.concat(),
        expire.concat(),
        vec![1, 0, 13, 0xac, 2, 1, 0xac, 2, 1, 2],
    ];

    for (operation, bytes) in level_3_operations().into_iter().zip(fixed) {
        let command = Command { session: None, operation, origin: None };
        assert_eq!(command.encode(), bytes);
        assert_eq!(Command::decode(&bytes).unwrap().owned(), command);
    }

    let fixed: [(Outcome, &[u8]); 7] = [
        (Outcome::Committed { revision: 300 }, &[8, 0xac, 2]),
        (Outcome::ConditionFailed { condition: 127 }, &[9, 127]),
        (Outcome::Lock(LockOutcome::Taken { fence: 300 }), &[10, 0, 0xac, 2]),
        (Outcome::Lock(LockOutcome::Held { fence: 300 }), &[10, 1, 0xac, 2]),
        (Outcome::Lock(LockOutcome::Freed), &[10, 2]),
        (Outcome::Lock(LockOutcome::NotHeld), &[10, 3]),
        (Outcome::Lock(LockOutcome::TooMany), &[10, 4]),
    ];
    for (outcome, bytes) in fixed {
        assert_eq!(outcome.encode(), bytes);
        assert_eq!(Outcome::decode(bytes), Ok(outcome));
    }
}

#[test]
fn level_5_has_fixed_bytes() {
    let command: Command = Command {
        session: None,
        operation: Operation::Lock(LockChange::RaiseFence { floor: 300 }),
        origin: None,
    };
    assert_eq!(command.encode(), [1, 0, 12, 3, 0xac, 2]);
    assert_eq!(Outcome::Lock(LockOutcome::FenceRaised).encode(), [10, 5]);
}

#[test]
fn picture_commands_have_fixed_bytes() {
    let (key, value) = (Key::new(*b"k").unwrap(), Value::Inline(b"v".to_vec()));
    let (condition, metadata) = (Condition::Absent, Metadata::default());
    let restore = Operation::Restore { key, value, condition, metadata, expires: Some(9) };
    let fixed: [(Operation, &[u8]); 2] = [
        (Operation::IndexPictures { keys: 300 }, &[1, 0, 15, 0xac, 2]),
        (restore, &[1, 0, 16, 1, b'k', 0, 1, b'v', 1, 0, 0, 0, 0, 1, 9]),
    ];
    for (operation, bytes) in fixed {
        let command = Command { session: None, operation, origin: None };
        assert_eq!(command.encode(), bytes);
        assert_eq!(Command::decode(bytes).unwrap().owned(), command);
    }
}

#[test]
fn cors_rules_have_fixed_bytes() {
    let list = |text: &str| vec![text.to_owned()];
    let rule = CorsRule {
        id: Some("i".into()),
        origins: list("o"),
        methods: list("m"),
        headers: list("h"),
        expose_headers: list("e"),
        max_age_s: Some(9),
    };

    let operation = Operation::Bucket(BucketChange::SetCors { name: "b".into(), rules: vec![rule] });
    let command: Command = Command { session: None, operation, origin: None };
    assert_eq!(
        command.encode(),
        b"\x01\0\x07\x05\x01b\x01\x01\x01i\x01\x01o\x01\x01m\x01\x01h\x01\x01e\x01\x09"
    );
}

#[test]
fn origins_have_fixed_bytes() {
    let fixed: [(Actor, &[u8]); 6] = [
        (Actor::Unknown, &[0]),
        (Actor::Board, &[1]),
        (Actor::Login(9), &[2, 9]),
        (Actor::AccessKey { id: "i".into(), name: "n".into() }, &[3, 1, b'i', 1, b'n']),
        (Actor::Rule, &[4]),
        (Actor::Backup, &[5]),
    ];
    for (actor, actor_bytes) in fixed {
        let command: Command = Command {
            session: Some(Stamp { session: 7, opened: 3, serial: 1 }),
            operation: Operation::Delete { key: Key::new(*b"k").unwrap(), condition: Condition::Always },
            origin: Some(Origin {
                actor,
                is_admin: true,
                at: WallTime { ms: 300, is_certain: false },
                media: None,
            }),
        };

        let bytes = [&[2, 1, 7, 3, 1, 1, 1, b'k', 0], actor_bytes, &[1, 0xac, 2, 0, 0]].concat();
        assert_eq!(command.encode(), bytes);
        assert_eq!(Command::decode(&bytes).unwrap().owned(), command);
    }
}

#[test]
fn no_command_gives_a_key_the_parts_of_another() {
    let (key, value) = (Key::new(*b"b/k").unwrap(), Value::Parts { hash: [1; 32], size: 9, list: 3 });
    let (condition, metadata) = (Condition::Always, Metadata::default());
    let put = Operation::Put { key: key.clone(), value: value.clone(), condition, expires: None };
    let restore = Operation::Restore {
        key: key.clone(),
        value: value.clone(),
        condition,
        metadata: metadata.clone(),
        expires: None,
    };
    let store = Operation::Store { key, value, condition, metadata, in_bucket: true };

    for operation in [put, store, restore] {
        let bytes = Command { session: None, operation, origin: None }.encode();
        assert_eq!(Command::decode(&bytes).unwrap_err().to_string(), "malformed command");
    }
}

#[test]
fn a_command_comes_back_as_it_went_in() {
    for command in some_commands() {
        assert_eq!(Command::decode(&command.encode()).unwrap().owned(), command);
    }
}

#[test]
fn truncated_or_padded_command_is_malformed() {
    for command in some_commands() {
        let bytes = command.encode();
        for end in 0..bytes.len() {
            assert!(Command::decode(&bytes[..end]).is_err(), "{end} of {} bytes", bytes.len());
        }
        assert!(Command::decode(&[&bytes[..], &[0]].concat()).is_err());
    }
}

#[test]
fn a_command_of_a_later_format_is_refused_not_guessed() {
    let mut bytes = some_commands()[0].encode();
    bytes[0] = 3;
    assert!(Command::decode(&bytes).unwrap_err().to_string().contains("unknown format"));
}

#[test]
fn damaged_bytes_are_malformed_or_a_command_but_no_panic() {
    let mut random = fastrand::Rng::with_seed(1);
    let commands: Vec<Vec<u8>> = some_commands().iter().map(Command::encode).collect();

    for round in 0..50_000 {
        let mut bytes = match round % 2 {
            0 => (0..random.usize(..80)).map(|_| random.u8(..)).collect(),
            _ => commands[random.usize(..commands.len())].clone(),
        };
        if !bytes.is_empty() {
            let at = random.usize(..bytes.len().min(60));
            bytes[at] = random.u8(..);
            bytes[0] = random.u8(1..=2);
        }

        if let Ok(command) = Command::decode(&bytes) {
            assert_eq!(Command::decode(&command.encode()).unwrap(), command);
        }
    }
}

#[test]
fn a_key_has_one_to_4096_bytes_also_when_it_comes_from_a_log() {
    assert_eq!(Key::new(Vec::new()).unwrap_err(), KeySize { bytes: 0 });
    assert_eq!(Key::new(vec![0; KEY_MAX_BYTES + 1]).unwrap_err(), KeySize { bytes: 4097 });

    // Format 1, no session, a delete, the key, no condition.
    let delete = |key_len: &[u8], key: &[u8]| [&[1, 0, 1][..], key_len, key, &[0]].concat();
    assert!(Command::decode(&delete(&[1], b"k")).is_ok());
    assert!(Command::decode(&delete(&[0x80, 0x20], &[5; 4096])).is_ok());
    assert!(Command::decode(&delete(&[0], b"")).is_err());
    assert!(Command::decode(&delete(&[0x81, 0x20], &[5; 4097])).is_err());
}
