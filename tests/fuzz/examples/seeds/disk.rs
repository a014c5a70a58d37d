//! Seeds for the data on a node's disk: the anchor, the log, and the records of the state.

use std::{fs, path::Path};

use prost::Message as _;
use proto::v1 as wire;
use raft::{Entry, HardState, LogId, Membership, NodeId, Payload, Term};
use replica::state;
use storage::{
    Anchor, AnchorRecord, Formation, LogStore as _, MemState, Pair, Scan, SegmentLog, Started, StateStore,
};

use super::{
    commands::{entries, key_commands, object_commands, some_entries},
    prefixed, put,
};

/// The size of a frame's header in a log segment.
const HEADER_BYTES: usize = 24;

pub fn anchors(scratch: &Path) {
    let path = scratch.join("anchor");
    let hard = HardState { term: Term(3), vote: Some(NodeId(1)) };
    let mut anchor = Anchor::create(&path, AnchorRecord::blank(NodeId(1))).unwrap();
    let record =
        AnchorRecord { cluster_id: Some([7; 16]), node: NodeId(1), hard, reached: LogId::new(Term(2), 9) };
    anchor.write(&record).unwrap();

    let file = fs::read(&path).unwrap();
    // A slot's record, without the length and checksum that the target adds.
    let slot = |number: usize| {
        let bytes = &file[number * 4096..];
        let length = usize::from(u16::from_le_bytes([bytes[0], bytes[1]]));
        bytes[2..2 + length - 4].to_vec()
    };

    put("anchor_slots", "both", &[&[0], &prefixed(&slot(0))[..], &[0], &prefixed(&slot(1))].concat());
    put("anchor_slots", "first", &[&[0], &prefixed(&slot(0))[..], &[3, 0]].concat());
    put("anchor_slots", "torn", &[&[0], &prefixed(&slot(0))[..], &[2], &prefixed(&slot(1))].concat());
}

pub fn logs_and_formations(scratch: &Path) {
    let blank = Formation { node: NodeId(1), cluster_name: "home".into(), promised: None, started: None };
    let promised = Formation { promised: Some([1, 2, 3].map(NodeId).into()), ..blank.clone() };
    let membership = Membership::of_voters([1, 2, 3].map(NodeId));
    let started =
        Formation { started: Some(Started { cluster_id: [7; 16], membership }), ..promised.clone() };

    let log = SegmentLog::create(&scratch.join("log"), &blank).unwrap();
    for (name, record) in [("blank", blank), ("promised", promised), ("started", started)] {
        log.save_formation(&record).unwrap();
        let sealed = fs::read(scratch.join("log/formation")).unwrap();
        let record = &sealed[..sealed.len() - 4];
        put("formation_record", name, &[&[1], &prefixed(record)[..], &[2, 3, 2, 1, 2, 1, 0, 2, 1]].concat());
    }

    let hard = HardState { term: Term(2), vote: Some(NodeId(1)) };
    log.persist(&[raft::Batch { hard: Some(hard), entries: some_entries(), ..raft::Batch::default() }])
        .unwrap();
    put("log_files", "one_group", &log_script(&scratch.join("log")));

    let replacement = Entry { id: LogId::new(Term(3), 6), payload: Payload::Noop };
    log.persist(&[raft::Batch { truncate: Some(6), entries: vec![replacement], ..raft::Batch::default() }])
        .unwrap();
    put("log_files", "truncated", &log_script(&scratch.join("log")));

    log.persist(&[raft::Batch { cut: Some(LogId::new(Term(2), 3)), ..raft::Batch::default() }]).unwrap();
    put("log_files", "cut", &log_script(&scratch.join("log")));

    let install = raft::Install { mark: LogId::new(Term(3), 20), generation: 1 };
    log.persist(&[raft::Batch { install: Some(install), ..raft::Batch::default() }]).unwrap();
    put("log_files", "installed", &log_script(&scratch.join("log")));
}

/// Returns a script from which the `log_files` target rebuilds the log in `dir`.
fn log_script(dir: &Path) -> Vec<u8> {
    let mut files: Vec<_> = fs::read_dir(dir).unwrap().map(|item| item.unwrap().path()).collect();
    files.retain(|path| path.file_name().unwrap().to_str().unwrap().starts_with("log."));
    files.sort();

    let first: u8 = files[0].extension().unwrap().to_str().unwrap().parse().unwrap();
    let mut script = vec![0, first];
    for (number, path) in files.iter().enumerate() {
        let file = fs::read(path).unwrap();
        let mut at = 0;
        while at + HEADER_BYTES <= file.len() {
            let length = u32::from_le_bytes(file[at..at + 4].try_into().unwrap()) as usize;
            if length == 0 {
                break;
            }

            // The flag 1 starts a new segment.
            script.push(u8::from(at == 0 && number > 0));
            script.extend(u16::try_from(length).unwrap().to_le_bytes());
            script.extend(&file[at + HEADER_BYTES..at + HEADER_BYTES + length]);
            at = (at + HEADER_BYTES + length).next_multiple_of(8);
        }
    }
    script
}

pub fn states() {
    let pairs = pairs_after(&some_entries());
    let script = state_script(&pairs);
    put(
        "state_records",
        "after_commands",
        &[&script[..], &[11, 3, 1, 2, 0, 5, 7, 1, 2, 0, 1], &[3; 40]].concat(),
    );

    let script = state_script(&pairs_after(&entries(object_commands())));
    // Each command is a 3, a key, a condition, an operation with its arguments, and no session.
    let (in_a, in_b, always) = (210, 208, 3);
    let copy = [3, in_b, always, 214, in_a, 131, 0];
    let part = [3, in_a, always, 218, 3, 2, 131, 0];
    let (replace, delete) = ([3, in_a, always, 5, 7, 0], [3, in_a, always, 1, 0]);
    let make_b = [3, 0, always, 210, 1, 0];
    put(
        "state_records",
        "after_objects",
        &[&script[..], &[6], &make_b, &copy, &part, &replace, &delete, &copy].concat(),
    );

    let script = state_script(&pairs_after(&entries(key_commands())));
    // A transaction runs, the lock is freed, the rules delete a value, and a key expires.
    let clock = [3, 0, always, 249, 9, 0];
    let transaction = [3, in_b, always, 244, 1, 2, 1, 1, 1, 1, 0, 5, 0];
    let (free, retire) = ([3, 0, always, 251, 0, 132, 0], [3, 0, always, 255, 0, 5, 0]);
    put("state_records", "after_keys", &[&script[..], &[4], &transaction, &free, &retire, &clock].concat());

    // From an empty state: a bucket with a trash, where a value is replaced, restored, and purged.
    let (level, make_a) = ([3, 0, always, 208, 8, 0], [3, 0, always, 210, 0, 0]);
    let (set_trash, restore) = ([3, 0, always, 184, 0, 0, 0, 0], [3, in_a, always, 185, 129, 2]);
    let purge = [3, 0, always, 186, 0, 130, 129, 6];
    let script = [&[0, 0, 0, 7][..], &level, &make_a, &set_trash, &replace, &replace, &restore, &purge];
    put("state_records", "trash", &script.concat());

    put(
        "state_records",
        "empty",
        &[
            0, 0, 0, 11, 3, 0, 2, 6, 1, 1, 0, 0, 3, 0, 2, 6, 1, 2, 0, 0, 3, 0, 2, 6, 1, 3, 0, 0, 3, 0, 2, 6,
            1, 4, 0, 0,
        ],
    );

    let pair = |(key, value): &(Vec<u8>, Vec<u8>)| wire::pull_snapshot_response::Pair {
        key: key.clone().into(),
        value: value.clone().into(),
    };
    let page = wire::PullSnapshotResponse { pairs: pairs.iter().map(pair).collect(), ..Default::default() };
    put("snapshot_page", "intact", &page.encode_to_vec());
    put("snapshot_page", "empty", &[]);
}

/// Applies the entries to an empty state, and returns all of its records.
fn pairs_after(entries: &[Entry]) -> Vec<Pair> {
    let state = MemState::new();
    state::apply(&state, entries).unwrap();
    let whole = Scan { start: Vec::new(), end: None, max_items: usize::MAX, max_bytes: usize::MAX };
    state.scan(&whole).unwrap()
}

/// Returns the start of a script for `state_records`: the applied position (term 3, index 8), then the pairs.
/// Commands may follow.
fn state_script(pairs: &[Pair]) -> Vec<u8> {
    assert!(pairs.len() < 16, "the target takes no more than 15");
    let mut script = vec![0, 0, pairs.len() as u8];
    for (key, value) in pairs {
        // These choices make the target take the key as it is, without adding a prefix.
        script.extend([9, 1]);
        script.extend(prefixed(key));
        script.extend(prefixed(value));
    }
    script
}
