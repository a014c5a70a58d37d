//! One node's data directory: its layout, and the check that its parts belong together.
//!
//! The *formation* record holds the node's id, its *promise* to form a cluster with certain nodes, and the
//! cluster that it belongs to.
//!
//! | name | what |
//! |---|---|
//! | `LOCK` | held by the running process |
//! | `raft/` | log, hard state, formation |
//! | `anchor` | how far `raft/` once reached |
//! | `state.<g>/` | the state machine, of generation `g` |
//! | `blobs/` | large values |
//! | `reserve` | space set aside for the time when the disk is full |
//! | `thumbnails/` | a cache, which may be removed at any time |
//! | `starts`, `peer-starts` | the latest starts of this node, and of its peers |
//! | `unverified` | marks that the blobs come from a node that was set aside and have not been read again yet |
//! | `suspect` | why the node must not start under its id again |
//! | `aside.<n>/` | the files of an earlier node that had to give up its id |
//! | `aside.<n>.unfinished` | the identity of the node that replaces it, until the replacement is complete |
//! | `recovering` | the plan of a recovery, until it is complete |
//! | `replaced.<n>/` | the files that a recovery has replaced |
//!
//! A new node's directory is created in this order, each step durable before the next:
//!
//! 1. the directory and `LOCK`;
//! 2. `raft.new/`, a log that holds only the formation record, closed again;
//! 3. its rename to `raft/`: from here on the node has its id;
//! 4. `anchor`;
//! 5. everything else, when it is first opened.
//!
//! The process reveals nothing to others before step 4. So a crash in between leaves one of two things, and
//! the next start completes the creation: a `raft.new/`, which is deleted and made again; or a `raft/`
//! without term, promise and entries and with nothing beside it, which gets its anchor.
//!
//! Any other directory that lacks a part cannot be opened:
//!
//! - A used log without its anchor, or a damaged log, means that the disk has lost data that others may rely
//!   on. The node gives up its id: the server sets its files aside by itself, and the board becomes a new
//!   node. See `set_aside`.
//! - An anchor or a state without its log, or parts of two nodes mixed, may also mean that a disk is not
//!   mounted or that files were copied. Only an operator can decide that, so the server does not start.
//!
//! A node whose cluster has lost its majority can form a cluster of its own: see `recover`.
//!
//! [`DataDir::forget_formation`] removes the anchor, replaces the identity and creates a new anchor. A crash
//! in between leaves a used log without its anchor. Running the same command again completes it, but only
//! before the next start, which sets the directory aside as above.

mod examine;
mod node_files;
mod reach;
mod recover;
mod recovery_plan;
mod set_aside;
mod start_files;

use std::{
    ffi::OsStr,
    fs::{self, File, TryLockError},
    io,
    path::{Path, PathBuf},
};

use raft::{HardState, LogId, NodeId};

use crate::{
    Anchor, AnchorRecord, DAMAGE_ADVICE, Error, Formation, SegmentLog, StateGenerations, durable,
    generations::{is_state, state_path},
};
pub use examine::{CurrentNode, DatabaseCheck, Examination};
pub use node_files::{GenerationsIn, SUSPECT_FOR_LOST_ENTRIES};
pub use recover::RecoveryRequest;
use recovery_plan::RecoveryPlan;
use set_aside::{CUT_SHORT, unfinished_aside};

/// The directory of one node, locked against other processes as long as this value lives.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    generation: u64,
    _lock: File,
}

/// The result of [`DataDir::open`].
pub struct OpenedDataDir {
    pub dir: DataDir,
    pub log: SegmentLog,
    pub anchor: Anchor,
    pub formation: Formation,
    /// Whether the node was created by this call.
    pub created: bool,
}

const LOCK: &str = "LOCK";
const RAFT: &str = "raft";
const RAFT_TEMP: &str = "raft.new";
const ANCHOR: &str = "anchor";
const SUSPECT: &str = "suspect";
const PEERS: &str = "peers.toml";
const CREDENTIALS: &str = "papers.toml";
const UNVERIFIED: &str = "unverified";
const BLOBS: &str = "blobs";
const RESERVE: &str = "reserve";
const THUMBNAILS: &str = "thumbnails";

impl DataDir {
    /// Opens the directory, or creates one for a new node; only then are `node_if_new` and
    /// `cluster_name_if_new` used.
    ///
    /// After an error for which [`is_amnesia`](Error::is_amnesia) is true, the node can go on only through
    /// [`set_aside`](DataDir::set_aside).
    pub fn open(path: &Path, node_if_new: NodeId, cluster_name_if_new: &str) -> Result<OpenedDataDir, Error> {
        let lock = lock(path)?;
        refuse_suspect(path)?;

        let created = is_blank(path)?;
        if created {
            create_log(path, node_if_new, cluster_name_if_new)?;
        }
        let log = SegmentLog::open(&path.join(RAFT))?;
        let formation = log.formation()?;

        let anchor_path = path.join(ANCHOR);
        let anchor = if anchor_path.exists() {
            Anchor::open(&anchor_path)?
        } else if is_unused(path, &log, &formation)? {
            log::info!(node:% = formation.node; "data directory made");
            Anchor::create(&anchor_path, AnchorRecord::blank(formation.node))?
        } else {
            return Err(Error::Foreign { path: path.into(), detail: LOST_ANCHOR.into(), forgot: true });
        };
        check_same_identity(path, &formation, anchor.read())?;

        let dir = DataDir { path: path.into(), generation: log.generation(), _lock: lock };
        Ok(OpenedDataDir { dir, log, anchor, formation, created })
    }

    /// Returns whether [`DataDir::open`] would create a new node here.
    pub fn is_new(path: &Path) -> bool {
        !path.exists() || is_blank(path).unwrap_or(false)
    }

    /// Gives the node a new id and withdraws its promise. Refused once other nodes may rely on this one: when
    /// its log holds an entry, when its state has applied one, or when its anchor says that either was once
    /// the case. `generations` holds the states in `path`.
    pub fn forget_formation(
        path: &Path,
        new_node: NodeId,
        generations: &dyn StateGenerations,
    ) -> Result<(), Error> {
        // A mistyped or missing --data-dir must neither look like success nor create a directory.
        let uninhabited = || Error::Uninhabited { path: path.into() };
        if !path.exists() {
            return Err(uninhabited());
        }

        let _lock = lock(path)?;
        refuse_suspect(path)?;
        if is_blank(path)? {
            return Err(uninhabited());
        }

        let log = SegmentLog::open(&path.join(RAFT))?;
        let anchor_path = path.join(ANCHOR);
        let reached =
            if anchor_path.exists() { Anchor::open(&anchor_path)?.read().reached } else { LogId::ZERO };
        let applied = generations.open(log.generation())?.applied()?;
        if log.last_index() > 0 || applied != LogId::ZERO || reached != LogId::ZERO {
            let detail = "this node belongs to a cluster, whose other members count on it; forget-formation \
                          is for nodes that never joined one";
            return Err(Error::HoldsData { path: path.into(), detail: detail.into() });
        }

        durable::unlink(&anchor_path)?;
        let cluster_name = log.formation()?.cluster_name;
        log.reset_identity(&Formation { node: new_node, cluster_name, promised: None, started: None })?;
        Anchor::create(&anchor_path, AnchorRecord::blank(new_node))?;
        Ok(())
    }

    /// Returns whether the blobs were inherited from a node that was set aside, and have not all been read
    /// again since. They need that check because the disk has proven to lose data.
    pub fn has_unverified_blobs(&self) -> bool {
        self.path.join(UNVERIFIED).exists()
    }

    /// Records that every blob here has been read and matches its hash.
    pub fn blobs_verified(&self) -> Result<(), Error> {
        durable::unlink(&self.path.join(UNVERIFIED))
    }

    /// Records durably that the node in this directory must not start under its id again. Called by the
    /// running node itself, which holds the directory's lock.
    pub fn condemn(path: &Path, reason: &str) -> Result<(), Error> {
        durable::replace_file(&path.join(SUSPECT), reason.as_bytes())
    }

    /// The generation of the state that was active when the directory was opened.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The path of the state that was active when the directory was opened.
    pub fn state_path(&self) -> PathBuf {
        state_path(&self.path, self.generation)
    }

    pub fn blobs_path(&self) -> PathBuf {
        self.path.join(BLOBS)
    }

    pub fn anchor_path(&self) -> PathBuf {
        self.path.join(ANCHOR)
    }

    /// Returns whether this name in a data directory is one of the parts that take space: log, state, blobs,
    /// reserve or cache.
    pub fn is_store(name: &OsStr) -> bool {
        [RAFT, BLOBS, RESERVE, THUMBNAILS].iter().any(|part| name == *part) || is_state(name)
    }

    /// The path of the thumbnail cache in the data directory at `path`.
    pub fn thumbnails_path(path: &Path) -> PathBuf {
        path.join(THUMBNAILS)
    }

    pub fn reserve_path(&self) -> PathBuf {
        self.path.join(RESERVE)
    }
}

const LOST_ANCHOR: &str = "raft/ holds this node's promises, but the file `anchor` beside it is missing. \
     If `sudo rusty-kvd --forget-formation` was interrupted, run it again; if this is a partial copy, \
     bring back the whole directory";
const LOST_LOG: &str = "raft/ is missing, but other parts of a node are there. If the data lies on a disk of its own, \
     mount it first; if this is a partial copy, bring back the whole directory";

/// Returns an error if the node was marked as suspect, or is being set aside or recovered.
fn refuse_suspect(path: &Path) -> Result<(), Error> {
    if RecoveryPlan::exists_in(path) {
        return Err(RecoveryPlan::interrupted_error(path));
    }

    let suspect = |reason: String| Error::Suspect { path: path.into(), reason };
    if unfinished_aside(path)?.is_some() {
        return Err(suspect(CUT_SHORT.into()));
    }

    let marker = path.join(SUSPECT);
    match fs::read(&marker) {
        Ok(reason) => Err(suspect(String::from_utf8_lossy(&reason).into_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(Error::io("cannot read", &marker)(error)),
    }
}

fn names_in(path: &Path) -> Result<Vec<String>, Error> {
    let items = fs::read_dir(path).map_err(Error::io("cannot read", path))?;
    items
        .map(|item| {
            Ok(item.map_err(Error::io("cannot read", path))?.file_name().to_string_lossy().into_owned())
        })
        .collect()
}

/// Creates the directory if needed and takes its lock. The lock is released when the file is closed, even by
/// a crash.
fn lock(path: &Path) -> Result<File, Error> {
    durable::create_dirs(path)?;
    let lock_path = path.join(LOCK);
    let file = File::options()
        .create(true)
        .append(true)
        .open(&lock_path)
        .map_err(Error::io("cannot open", &lock_path))?;

    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(Error::Locked { path: path.into() }),
        Err(TryLockError::Error(error)) => Err(Error::io("cannot lock", &lock_path)(error)),
    }
}

/// Returns whether no node has been created here yet. Parts of a node without its log are an error.
fn is_blank(path: &Path) -> Result<bool, Error> {
    if path.join(RAFT).is_dir() {
        return Ok(false);
    }
    if path.join(ANCHOR).exists() || has_later_parts(path)? {
        Err(foreign(path, &format!("{LOST_LOG}. {DAMAGE_ADVICE}")))
    } else {
        Ok(true)
    }
}

/// Returns whether the directory holds blobs, a reserve or a state, which are created only after the anchor.
fn has_later_parts(path: &Path) -> Result<bool, Error> {
    let is_later_part = |name: &String| name == BLOBS || name == RESERVE || is_state(OsStr::new(name));
    Ok(names_in(path)?.iter().any(is_later_part))
}

/// Creates the log of a new node atomically: steps 2 and 3 in the module's documentation.
fn create_log(path: &Path, node: NodeId, cluster_name: &str) -> Result<(), Error> {
    let temp = path.join(RAFT_TEMP);
    if temp.exists() {
        fs::remove_dir_all(&temp).map_err(Error::io("cannot remove", &temp))?;
    }

    let formation = Formation { node, cluster_name: cluster_name.into(), promised: None, started: None };
    drop(SegmentLog::create(&temp, &formation)?);
    durable::rename(&temp, &path.join(RAFT))
}

/// Returns whether the node has its id but has never used it, so that its anchor can safely be created.
fn is_unused(path: &Path, log: &SegmentLog, formation: &Formation) -> Result<bool, Error> {
    let is_log_empty = log.last_index() == 0 && log.hard_state() == HardState::default();
    Ok(is_log_empty && formation.promised.is_none() && formation.started.is_none() && !has_later_parts(path)?)
}

/// Checks that the log and the anchor belong to the same node and cluster. The anchor may not name the
/// cluster yet when the log already does, but it never names another one.
fn check_same_identity(path: &Path, formation: &Formation, anchor: &AnchorRecord) -> Result<(), Error> {
    let cluster_id = formation.started.as_ref().map(|started| started.cluster_id);
    if formation.node == anchor.node && (anchor.cluster_id.is_none() || anchor.cluster_id == cluster_id) {
        return Ok(());
    }

    let owner = if formation.node == anchor.node {
        "another cluster".to_owned()
    } else {
        format!("node {}, not of node {}", anchor.node, formation.node)
    };
    Err(foreign(
        path,
        &format!(
            "`anchor` is of {owner}. If `sudo rusty-kv cluster recover` was interrupted, run it again; else \
             files of different nodes were mixed, or an \
             old copy of raft/ was put back: bring back the whole directory of one node"
        ),
    ))
}

/// Builds the error for a directory that needs an operator's decision, and is not set aside automatically.
fn foreign(path: &Path, detail: &str) -> Error {
    Error::Foreign { path: path.into(), detail: detail.into(), forgot: false }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use raft::{Batch, Entry, Membership, Payload, Term};

    use super::*;
    use crate::{LogStore as _, MemGenerations, Started, Write, testing::Scratch};

    pub(super) const ME: NodeId = NodeId(11);
    pub(super) const OTHER: NodeId = NodeId(12);

    pub(super) fn open(path: &Path, node_if_new: NodeId) -> Result<OpenedDataDir, Error> {
        DataDir::open(path, node_if_new, "home")
    }

    /// Returns a batch that enters term 1 and appends the first entry.
    pub(super) fn one_entry() -> Batch {
        let entry = Entry { id: LogId::new(Term(1), 1), payload: Payload::Command(Arc::from(&b"x"[..])) };
        Batch {
            hard: Some(HardState { term: Term(1), vote: None }),
            entries: vec![entry],
            ..Batch::default()
        }
    }

    /// Returns the formation record of `ME` after promising to form a cluster with `OTHER`.
    pub(super) fn promise() -> Formation {
        Formation { node: ME, cluster_name: "home".into(), promised: Some(vec![ME, OTHER]), started: None }
    }

    pub(super) fn assert_foreign(result: Result<OpenedDataDir, Error>, hint: &str) {
        match result.map(|_| ()) {
            Err(Error::Foreign { detail, .. }) => {
                assert!(detail.contains(hint), "{detail:?} does not say {hint:?}")
            }
            other => panic!("opened as {other:?}"),
        }
    }

    #[test]
    fn a_node_keeps_its_id() {
        let scratch = Scratch::create();
        let path = scratch.join("deep/data");
        let first = open(&path, ME).unwrap();
        assert!(first.created);
        assert_eq!(first.formation, Formation { promised: None, ..promise() });
        assert_eq!(*first.anchor.read(), AnchorRecord::blank(ME));
        drop(first);

        let again = open(&path, OTHER).unwrap();
        assert!(!again.created);
        assert_eq!(again.formation.node, ME);
    }

    #[test]
    fn second_open_finds_the_lock() {
        let scratch = Scratch::create();
        let _first = open(&scratch, ME).unwrap();
        assert!(matches!(open(&scratch, ME).map(|_| ()), Err(Error::Locked { .. })));
    }

    #[test]
    fn interrupted_creation_is_completed() {
        // Only the incomplete log exists.
        let scratch = Scratch::create();
        fs::create_dir(scratch.join(RAFT_TEMP)).unwrap();
        fs::write(scratch.join(RAFT_TEMP).join("formation"), "half").unwrap();
        assert_eq!(open(&scratch, ME).unwrap().formation.node, ME);

        // The log exists, but not the anchor: the node keeps the id it already has.
        let scratch = Scratch::create();
        drop(open(&scratch, ME).unwrap());
        fs::remove_file(scratch.join(ANCHOR)).unwrap();
        fs::write(scratch.join("anchor.new"), "half").unwrap();
        let finished = open(&scratch, OTHER).unwrap();
        assert_eq!(finished.formation.node, ME);
        assert_eq!(finished.anchor.read().node, ME);
    }

    #[test]
    fn a_log_without_its_anchor_is_refused() {
        let scratch = Scratch::create();
        let opened = open(&scratch, ME).unwrap();
        opened.log.persist(&[one_entry()]).unwrap();
        drop(opened);
        fs::remove_file(scratch.join(ANCHOR)).unwrap();
        assert_foreign(open(&scratch, ME), "`anchor` beside it is missing");
    }

    #[test]
    fn parts_without_their_log_are_refused() {
        let scratch = Scratch::create();
        drop(open(&scratch, ME).unwrap());
        fs::remove_dir_all(scratch.join(RAFT)).unwrap();
        assert_foreign(open(&scratch, ME), "mount it first");
        fs::remove_file(scratch.join(ANCHOR)).unwrap();
        fs::create_dir(scratch.join("state.0")).unwrap();
        assert_foreign(open(&scratch, ME), "mount it first");
    }

    #[test]
    fn log_with_missing_files_is_refused() {
        let scratch = Scratch::create();
        drop(open(&scratch, ME).unwrap());
        for part in ["formation", "log.00000000000000000000"] {
            fs::rename(scratch.join(RAFT).join(part), scratch.join("aside")).unwrap();
            assert!(matches!(open(&scratch, ME).map(|_| ()), Err(Error::Corrupt { .. })), "without {part}");
            fs::rename(scratch.join("aside"), scratch.join(RAFT).join(part)).unwrap();
        }
        open(&scratch, ME).unwrap();
    }

    #[test]
    fn two_nodes_parts_do_not_mix() {
        let (mine, other) = (Scratch::create(), Scratch::create());
        drop(open(&mine, ME).unwrap());
        drop(open(&other, OTHER).unwrap());
        fs::copy(other.join(ANCHOR), mine.join(ANCHOR)).unwrap();
        assert_foreign(open(&mine, ME), "bring back the whole directory");
    }

    #[test]
    fn the_anchor_of_another_cluster_is_refused() {
        let scratch = Scratch::create();
        let mut opened = open(&scratch, ME).unwrap();
        let started = Started { cluster_id: [1; 16], membership: Membership::of_voters([ME]) };
        opened.log.save_formation(&Formation { started: Some(started), ..promise() }).unwrap();
        drop(opened.log);
        opened.anchor.write(&AnchorRecord { cluster_id: Some([2; 16]), ..AnchorRecord::blank(ME) }).unwrap();
        drop(opened.dir);
        assert_foreign(open(&scratch, ME), "another cluster");
    }

    #[test]
    fn a_promise_is_forgotten_under_a_new_id() {
        let scratch = Scratch::create();
        let opened = open(&scratch, ME).unwrap();
        opened.log.save_formation(&promise()).unwrap();
        opened.log.persist(&[Batch { hard: one_entry().hard, ..Batch::default() }]).unwrap();
        drop(opened);

        DataDir::forget_formation(&scratch, OTHER, &MemGenerations::new()).unwrap();
        let opened = open(&scratch, ME).unwrap();
        assert_eq!(opened.formation, Formation { node: OTHER, promised: None, ..promise() });
        assert_eq!(*opened.anchor.read(), AnchorRecord::blank(OTHER));
        assert_eq!(opened.log.hard_state(), HardState::default());
    }

    #[test]
    fn forgetting_cut_short_is_finished_by_the_same_command() {
        let scratch = Scratch::create();
        let opened = open(&scratch, ME).unwrap();
        opened.log.save_formation(&promise()).unwrap();
        drop(opened);
        fs::remove_file(scratch.join(ANCHOR)).unwrap();
        assert_foreign(open(&scratch, ME), "--forget-formation");

        DataDir::forget_formation(&scratch, OTHER, &MemGenerations::new()).unwrap();
        assert_eq!(open(&scratch, ME).unwrap().formation.node, OTHER);
    }

    #[test]
    fn forget_formation_needs_a_node() {
        let scratch = Scratch::create();
        let forget = |path: &Path| DataDir::forget_formation(path, OTHER, &MemGenerations::new());
        assert!(matches!(forget(&scratch), Err(Error::Uninhabited { .. })));
        let mistyped = scratch.join("mistyped");
        assert!(matches!(forget(&mistyped), Err(Error::Uninhabited { .. })));
        assert!(!mistyped.exists());
    }

    #[test]
    fn a_member_never_forgets() {
        let forget = |path: &Path| DataDir::forget_formation(path, OTHER, &MemGenerations::new());
        let with_entry = Scratch::create();
        open(&with_entry, ME).unwrap().log.persist(&[one_entry()]).unwrap();
        assert!(matches!(forget(&with_entry), Err(Error::HoldsData { .. })));

        let applied = Scratch::create();
        drop(open(&applied, ME).unwrap());
        let generations = MemGenerations::new();
        let state = generations.open(0).unwrap();
        state.write(&[Write::Put(b"k".to_vec(), b"v".to_vec())], LogId::new(Term(1), 1)).unwrap();
        assert!(matches!(
            DataDir::forget_formation(&applied, OTHER, &generations),
            Err(Error::HoldsData { .. })
        ));

        let lost_log = Scratch::create();
        let mut opened = open(&lost_log, ME).unwrap();
        opened
            .anchor
            .write(&AnchorRecord { reached: LogId::new(Term(1), 1), ..AnchorRecord::blank(ME) })
            .unwrap();
        drop(opened);
        assert!(
            matches!(forget(&lost_log), Err(Error::HoldsData { .. })),
            "the anchor remembers what the log lost"
        );

        assert_eq!(open(&with_entry, OTHER).unwrap().formation.node, ME);
    }
}
