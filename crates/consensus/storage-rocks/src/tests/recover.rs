//! Tests of [`Examination::recover`], which renames the directories of a state and therefore needs a real one.

use std::{fs, path::Path, sync::Arc};

use raft::{Batch, Entry, HardState, LogId, Membership, NodeId, Payload, Term};
use storage::{
    AnchorRecord, DataDir, DatabaseCheck, Error, Examination, Formation, LogStore as _, OpenedDataDir,
    RecoveryRequest, Started, StateGenerations, Write, testing::Scratch,
};

use crate::{RocksGenerations, RocksTuning};

pub(super) const ME: NodeId = NodeId(11);
pub(super) const OTHER: NodeId = NodeId(12);
pub(super) const CREDENTIALS: &[u8] = b"papers";
const ANCHOR: &str = "anchor";

pub(super) fn open(path: &Path, node_if_new: NodeId) -> Result<OpenedDataDir, Error> {
    DataDir::open(path, node_if_new, "home")
}

/// Asserts that `result` is `Error::Foreign`, with `hint` in its detail.
fn assert_foreign(result: Result<OpenedDataDir, Error>, hint: &str) {
    let error = result.map(drop).unwrap_err();
    assert!(matches!(&error, Error::Foreign { detail, .. } if detail.contains(hint)), "{error}");
}

/// Creates the data directory of a member of a three-node cluster, with one entry in its log.
pub(super) fn create_member(path: &Path) -> OpenedDataDir {
    let opened = open(path, ME).unwrap();
    let started = Started { cluster_id: [1; 16], membership: Membership::of_voters([ME, OTHER, NodeId(13)]) };
    opened
        .log
        .save_formation(&Formation {
            started: Some(started),
            promised: Some(vec![ME, OTHER]),
            ..opened.formation.clone()
        })
        .unwrap();

    let entry = Entry { id: LogId::new(Term(1), 1), payload: Payload::Command(Arc::from(&b"x"[..])) };
    opened
        .log
        .persist(&[Batch {
            hard: Some(HardState { term: Term(1), vote: None }),
            entries: vec![entry],
            ..Batch::default()
        }])
        .unwrap();
    opened
}

#[test]
fn survivor_forms_a_new_cluster() {
    let scratch = Scratch::create();
    let mut opened = create_member(&scratch);
    opened.anchor.write(&AnchorRecord { cluster_id: Some([1; 16]), ..AnchorRecord::blank(ME) }).unwrap();
    drop(opened);

    let other_name = recover(&scratch, "garden", 2).unwrap_err();
    assert!(matches!(other_name, Error::OtherName { name, .. } if name == "home"));
    assert_eq!(recover(&scratch, "home", 2).unwrap(), LogId::new(Term(1), 1));

    let opened = open(&scratch, OTHER).unwrap();
    let started = opened.formation.started.unwrap();
    assert_eq!((started.cluster_id, started.membership), ([2; 16], Membership::of_voters([ME])));
    let image = opened.log.load(0).unwrap();
    assert_eq!((image.hard.term, image.last), (Term(2), LogId::new(Term(2), 2)));
    assert_eq!(image.memberships, [(image.last, Membership::of_voters([ME]))]);
}

/// Such an anchor is left by a power cut just after the node has joined, or by damage to its newer slot.
#[test]
fn new_cluster_gets_its_own_id_if_the_anchor_names_none() {
    let scratch = Scratch::create();
    assert_eq!(create_member(&scratch).anchor.read().cluster_id, None);

    recover(&scratch, "home", 2).unwrap();
    assert_eq!(open(&scratch, OTHER).unwrap().formation.started.unwrap().cluster_id, [2; 16]);
}

/// Recovers the directory as a cluster of one node, whose cluster id repeats the byte `id`.
pub(super) fn recover(path: &Path, name: &str, id: u8) -> Result<LogId, Error> {
    recover_with(path, name, id, &|| {})
}

pub(super) fn recover_with(path: &Path, name: &str, id: u8, after_step: &dyn Fn()) -> Result<LogId, Error> {
    examine(path)?.recover(&RecoveryRequest {
        cluster_name: name,
        new_cluster_id: [id; 16],
        node_if_lost: OTHER,
        credentials: Some(CREDENTIALS),
        generations: &*states(path),
        first_commands: &|_, _| Ok(Vec::new()),
        after_step,
    })
}

pub(super) fn examine(path: &Path) -> Result<Examination, Error> {
    DataDir::examine(path, &states, DatabaseCheck::AllRecords)
}

pub(super) fn states(path: &Path) -> Arc<dyn StateGenerations> {
    Arc::new(RocksGenerations::new(path, RocksTuning::default()))
}

/// Returns the data loss that a starting node would detect, if any.
pub(super) fn loss_at_start(path: &Path) -> Option<storage::DataLoss> {
    let opened = open(path, OTHER).unwrap();
    let applied = RocksGenerations::new(path, RocksTuning::default())
        .open(opened.dir.generation())
        .unwrap()
        .applied()
        .unwrap();
    storage::detect_loss(opened.anchor.read(), &opened.log.load(0).unwrap(), applied)
}

#[test]
fn recovery_accepts_lost_data() {
    type Harm = fn(&Path);
    let harm: [(&str, Harm); 4] = [
        ("the anchor records more", |_| {}),
        ("the anchor is gone", |path| fs::remove_file(path.join(ANCHOR)).unwrap()),
        ("the anchor is damaged", |path| fs::write(path.join(ANCHOR), "rot").unwrap()),
        ("it was marked as suspect", |path| DataDir::condemn(path, "it forgot").unwrap()),
    ];

    for (what, harm) in harm {
        let scratch = Scratch::create();
        let mut opened = create_member(&scratch);
        let reached = LogId::new(Term(4), 130);
        let hard = HardState { term: Term(4), vote: Some(OTHER) };
        opened
            .anchor
            .write(&AnchorRecord { cluster_id: Some([1; 16]), hard, reached, ..AnchorRecord::blank(ME) })
            .unwrap();
        drop(opened);
        harm(&scratch);

        assert_eq!(recover(&scratch, "home", 2).unwrap(), LogId::new(Term(1), 1), "{what}");
        assert!(loss_at_start(&scratch).is_none(), "{what}");
        let term = open(&scratch, OTHER).unwrap().log.load(0).unwrap().hard.term;
        assert!(
            what.starts_with("the anchor is") || term > Term(4),
            "{what}: no term that it was in comes again"
        );
    }
}

#[test]
fn state_ahead_of_log_becomes_the_mark() {
    let scratch = Scratch::create();
    let mut opened = create_member(&scratch);
    opened.anchor.write(&AnchorRecord { cluster_id: Some([1; 16]), ..AnchorRecord::blank(ME) }).unwrap();
    let state =
        RocksGenerations::new(&scratch, RocksTuning::default()).open(opened.dir.generation()).unwrap();
    let applied = LogId::new(Term(3), 90);
    state.write(&[Write::Put(b"key".to_vec(), b"value".to_vec())], applied).unwrap();
    state.flush().unwrap();
    drop((opened, state));

    assert_eq!(recover(&scratch, "home", 2).unwrap(), applied);
    assert!(loss_at_start(&scratch).is_none());
    let image = open(&scratch, OTHER).unwrap().log.load(0).unwrap();
    assert_eq!((image.mark, image.last), (applied, LogId::new(Term(4), 91)));
}

#[test]
fn interrupted_recovery_of_an_older_version_is_completed() {
    let scratch = Scratch::create();
    let mut opened = create_member(&scratch);
    opened.anchor.write(&AnchorRecord { cluster_id: Some([1; 16]), ..AnchorRecord::blank(ME) }).unwrap();
    let alone = Started { cluster_id: [2; 16], membership: Membership::of_voters([ME]) };
    opened
        .log
        .save_formation(&Formation {
            started: Some(alone),
            promised: Some(vec![ME, OTHER]),
            ..opened.formation.clone()
        })
        .unwrap();
    drop(opened);

    assert_foreign(open(&scratch, ME), "run it again");
    assert_eq!(examine(&scratch).unwrap().cluster_id, Some([1; 16]), "the old cluster is asked");
    recover(&scratch, "home", 3).unwrap();
    assert_eq!(open(&scratch, ME).unwrap().formation.started.unwrap().cluster_id, [3; 16]);
}

#[test]
fn recovery_needs_a_member() {
    let scratch = Scratch::create();
    drop(open(&scratch, ME).unwrap());
    assert!(recover(&scratch, "home", 2).unwrap_err().to_string().contains("nothing to recover"));
    assert!(matches!(recover(&scratch.join("mistyped"), "home", 2), Err(Error::Uninhabited { .. })));
}
