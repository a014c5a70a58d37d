//! Recovery from damaged files: how far they reach, what is kept, and that every step can be interrupted.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use raft::{Batch, Entry, Index, LogId, Payload, Term};
use storage::{
    AnchorRecord, DataDir, Error, LogStore as _, Write,
    testing::{Scratch, copy_as_killed},
};

use super::{
    noise,
    recover::{
        CREDENTIALS, ME, OTHER, create_member, examine, loss_at_start, open, recover, recover_with, states,
    },
};

const APPLIED: Index = 4;
const LAST: Index = 8;

type Harm = fn(&Path);

fn id(index: Index) -> LogId {
    LogId::new(Term(1), index)
}

fn entry(index: Index) -> Entry {
    Entry { id: id(index), payload: Payload::Command(Arc::from(format!("entry {index}").as_bytes())) }
}

/// Creates a member whose log ends at `LAST`, and whose database has a small and a larger value as of `APPLIED`.
fn member() -> Scratch {
    let scratch = Scratch::create();
    let mut opened = create_member(&scratch);
    for index in 2..=LAST {
        opened.log.persist(&[Batch { entries: vec![entry(index)], ..Batch::default() }]).unwrap();
    }
    let record = AnchorRecord { cluster_id: Some([1; 16]), reached: id(APPLIED), ..AnchorRecord::blank(ME) };
    opened.anchor.write(&record).unwrap();

    apply(&scratch, id(APPLIED));
    fs::write(scratch.join("peers.toml"), "peers").unwrap();
    fs::write(scratch.join("papers.toml"), "rot").unwrap();
    scratch
}

fn apply(path: &Path, applied: LogId) {
    let state = states(path).open(0).unwrap();
    let writes =
        [Write::Put(b"key".to_vec(), b"value".to_vec()), Write::Put(b"picture".to_vec(), noise(1, 5_000))];
    state.write(&writes, applied).unwrap();
    state.flush().unwrap();
}

fn cut(path: &Path, index: Index) {
    open(path, ME).unwrap().log.persist(&[Batch { cut: Some(id(index)), ..Batch::default() }]).unwrap();
}

/// Sets the files aside, and creates the new node's database as a start does.
fn set_aside(path: &Path) {
    DataDir::set_aside(path, OTHER).unwrap();
    states(path).open(0).unwrap();
}

fn files_below(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for path in fs::read_dir(dir).unwrap().map(|item| item.unwrap().path()) {
        if path.is_dir() {
            files.extend(files_below(&path));
        } else {
            files.insert(path.clone(), fs::read(path).unwrap());
        }
    }
    files
}

/// Flips one bit of `bytes` in the first file that contains them.
fn flip(path: &Path, bytes: &[u8]) {
    for (file, mut contents) in files_below(path) {
        if let Some(at) = contents.windows(bytes.len()).position(|window| window == bytes) {
            contents[at] ^= 1;
            return fs::write(file, contents).unwrap();
        }
    }
    panic!("no file has these bytes");
}

/// Adds a table that opens, but has a damaged block far from the applied position.
fn damage_table(path: &Path) {
    let state = states(path).open(0).unwrap();
    let writes: Vec<_> =
        (10..40).map(|seed| Write::Put(vec![b'z', seed], noise(seed.into(), 2_000))).collect();
    state.write(&writes, id(APPLIED)).unwrap();
    state.flush().unwrap();
    drop(state);
    flip(path, &noise(30, 2_000)[100..132]);
}

#[test]
fn recovery_keeps_exactly_the_reach() {
    let cases: [(Harm, LogId, &str); 11] = [
        (|path| fs::remove_file(path.join("anchor")).unwrap(), id(LAST), "Lost: any log entries after 8"),
        (|path| flip(path, b"entry 7"), id(6), "Lost: the log entries 7 to 8"),
        (|path| flip(path, b"entry 2"), id(LAST), "The log is damaged"),
        (
            |path| {
                cut(path, 2);
                flip(path, b"entry 8")
            },
            id(7),
            "Lost: the log entries 8 to 8",
        ),
        (|path| fs::remove_dir_all(path.join("raft")).unwrap(), id(APPLIED), "Lost: any log entries after 4"),
        (|path| fs::write(path.join("raft/formation"), "rot").unwrap(), id(LAST), "formation record"),
        (|path| apply(path, LogId::new(Term(2), 5)), LogId::new(Term(2), 5), "Lost: the log entries 6 to 8"),
        (|path| fs::remove_file(path.join("state.0/CURRENT")).unwrap(), id(LAST), "rebuilt from the log"),
        (damage_table, id(LAST), "rebuilt from the log"),
        (|path| flip(path, &noise(1, 5_000)[100..132]), id(LAST), "Lost: 1 damaged values"),
        (
            |path| {
                set_aside(path);
                DataDir::set_aside(path, raft::NodeId(99)).unwrap();
            },
            id(LAST),
            "aside.1 are taken back",
        ),
    ];

    for (harm, reach, finding) in cases {
        let scratch = member();
        harm(&scratch);
        let before = files_below(&scratch);
        let examination = examine(&scratch).unwrap();
        assert_eq!(examination.reach, Some(reach), "{finding}");
        assert!(examination.findings.concat().contains(finding), "{finding}: {:?}", examination.findings);
        drop(examination);
        assert!(files_below(&scratch) == before, "{finding}: the examination has changed a file");

        assert_eq!(recover(&scratch, "home", 2).unwrap(), reach, "{finding}");
        assert_recovered(&scratch, reach);
    }
}

/// Asserts that the node starts, and that its database and its log together have everything up to `last`.
fn assert_recovered(path: &Path, last: LogId) {
    assert_eq!(loss_at_start(path), None);
    let opened = open(path, OTHER).unwrap();
    assert_eq!((opened.formation.node, opened.log.last_index()), (ME, last.index + 1));
    assert_eq!(fs::read(path.join("peers.toml")).unwrap(), b"peers");
    assert_eq!(fs::read(path.join("papers.toml")).unwrap(), CREDENTIALS);

    let state = states(path).open(opened.dir.generation()).unwrap();
    let applied = state.applied().unwrap().index;
    assert_eq!(state.get(b"key").unwrap().is_some(), applied > 0);
    for index in (applied + 1).max(2)..=last.index {
        assert_eq!(opened.log.entries(index, index, 0).unwrap(), [entry(index)]);
    }
}

#[test]
fn data_with_holes_reaches_nowhere() {
    let cases: [Harm; 3] = [
        |path| cut(path, APPLIED + 1),
        |path| DataDir::condemn(path, "the state of this node differs").unwrap(),
        |path| {
            cut(path, 2);
            damage_table(path)
        },
    ];
    for harm in cases {
        let scratch = member();
        harm(&scratch);
        let examination = examine(&scratch).unwrap();
        assert_eq!((examination.reach, examination.obstacle()), (None, None));
        assert_eq!(examination.findings.len(), 1);
    }
}

#[test]
fn a_cut_log_without_a_database_is_not_recovered() {
    let cases: [Harm; 3] = [|_| {}, |path| drop(states(path).open(0).unwrap()), set_aside];
    for then in cases {
        let scratch = member();
        cut(&scratch, 2);
        fs::remove_dir_all(scratch.join("state.0")).unwrap();
        then(&scratch);

        let before = files_below(&scratch);
        assert!(matches!(recover(&scratch, "home", 2), Err(Error::Unrecoverable { .. })));
        assert!(files_below(&scratch) == before);
    }
}

#[test]
fn files_stay_aside_once_the_new_node_has_data() {
    let scratch = member();
    set_aside(&scratch);
    drop(create_member(&scratch));

    assert_eq!(recover(&scratch, "home", 2).unwrap(), id(1));
    assert!(scratch.join("aside.1/state.0/CURRENT").exists());
}

#[test]
fn no_database_is_created_over_tables() {
    let scratch = member();
    fs::remove_file(scratch.join("state.0/CURRENT")).unwrap();

    let before = files_below(&scratch);
    for _ in 0..2 {
        assert!(matches!(states(&scratch).open(0), Err(Error::DamagedTables { .. })));
    }
    assert!(files_below(&scratch) == before);
}

#[test]
fn recovery_is_completed_after_an_interruption_at_any_step() {
    let cases: [(Harm, Index); 3] = [
        (|path| flip(path, b"entry 7"), 6),
        (
            |path| {
                flip(path, b"entry 7");
                set_aside(path)
            },
            6,
        ),
        (
            |path| {
                cut(path, APPLIED + 1);
                fs::write(path.join("raft/formation"), "rot").unwrap();
                set_aside(path)
            },
            LAST,
        ),
    ];
    let summary = |path: &Path| examine(path).map(|data| (data.reach, data.node, data.cluster_id)).unwrap();

    for (harm, last) in cases {
        let scratch = member();
        harm(&scratch);
        let before = summary(&scratch);

        let copies = RefCell::new(Vec::new());
        let copy_directory = || {
            let copy = Scratch::create();
            copy_as_killed(&scratch, &copy);
            copies.borrow_mut().push(copy);
        };
        recover_with(&scratch, "home", 2, &copy_directory).unwrap();
        assert!(copies.borrow().len() > 10);

        for (step, copy) in copies.take().iter().enumerate() {
            assert_eq!(
                summary(copy),
                before,
                "after step {step}, the others are asked and compared as before"
            );
            let has_plan = copy.join("recovering").exists();
            if has_plan {
                let error = open(copy, OTHER).map(drop).unwrap_err();
                assert!(!error.is_amnesia() && error.to_string().contains("run it again"), "{error}");
            }

            assert_eq!(recover(copy, "home", 3).unwrap(), id(last), "after step {step}");
            assert_recovered(copy, id(last));
            let cluster_id = open(copy, OTHER).unwrap().formation.started.unwrap().cluster_id;
            assert_eq!(cluster_id, [if has_plan { 2 } else { 3 }; 16], "the id in the plan stays");
        }
    }
}
