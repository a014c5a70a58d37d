//! Finds the data that a recovery would use in a stopped node's directory, without changing anything.
//!
//! The *source* is the directory with that data. It is the data directory itself, unless the node there has
//! received nothing since files were set aside; then it is the newest `aside.<n>/` that holds data.

use std::{
    fs::File,
    path::{Path, PathBuf},
};

use raft::{Entry, Index, LogId, Membership, NodeId};

use super::{
    ANCHOR, BLOBS, DataDir, LOCK, RAFT, check_same_identity, foreign, lock,
    node_files::{Database, GenerationsIn, NodeFiles, numbers_in},
    reach::{Salvage, measure},
    recovery_plan::RecoveryPlan,
    refuse_suspect,
    set_aside::{ASIDE_PREFIX, CUT_SHORT, unfinished_aside},
};
use crate::{Anchor, BlobHash, Error, Formation, SegmentLog, StateStore, blobs};

/// How much of the database an examination reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatabaseCheck {
    /// Only its position, and the damage that the node has recorded.
    Position,
    /// Every record, which may take minutes.
    AllRecords,
}

/// The result of [`DataDir::examine`]. The directory stays locked as long as this value lives.
pub struct Examination {
    /// The node in the data directory itself, or the reason why its log and anchor would not open at a start.
    pub current: Result<CurrentNode, String>,
    pub source: PathBuf,
    /// The id of the node in `source`. Like the next two fields, it is `None` if it is lost.
    pub node: Option<NodeId>,
    pub cluster_name: Option<String>,
    /// The id that the cluster has before the recovery.
    pub cluster_id: Option<[u8; 16]>,
    /// The last entry of the data in `source`; `None` if the data reaches nowhere.
    pub reach: Option<LogId>,
    /// What a recovery would repair and lose, as sentences for the user.
    pub findings: Vec<String>,
    pub(super) path: PathBuf,
    pub(super) work: Work,
    /// `None` if the directory has no lock file, which a running node always has.
    pub(super) lock: Option<File>,
}

pub struct CurrentNode {
    pub formation: Formation,
    pub last_index: Index,
}

/// The work that a recovery has to do.
pub(super) enum Work {
    Begin(Box<NodeFiles>, Salvage),
    Resume(RecoveryPlan),
    /// No data can be kept, for this reason.
    Refuse(Box<NodeFiles>, String),
}

impl DataDir {
    /// Examines the data directory of a stopped node, however damaged it is.
    pub fn examine(
        path: &Path,
        generations_in: GenerationsIn<'_>,
        check: DatabaseCheck,
    ) -> Result<Examination, Error> {
        if DataDir::is_new(path)
            && !RecoveryPlan::exists_in(path)
            && !DataDir::has_set_aside(path).unwrap_or(false)
        {
            return Err(Error::Uninhabited { path: path.into() });
        }
        let lock = path.join(LOCK).exists().then(|| lock(path)).transpose()?;
        if let Some(plan) = RecoveryPlan::load(path)? {
            return Ok(Examination::of_interrupted(path, plan, lock));
        }
        if unfinished_aside(path)?.is_some() {
            return Err(foreign(path, &format!("{CUT_SHORT}: start the node once, stop it, and try again")));
        }

        let mut files = NodeFiles::read(path, generations_in)?;
        let current = match &files.log.damage {
            Some(damage) => Err(damage.clone()),
            None => current_node(&files).map_err(|error| error.to_string()),
        };
        let current_name = files.cluster_name();

        let mut findings = Vec::new();
        if !files.may_hold_data()
            && let Some(aside) = newest_aside_with_data(path, generations_in)?
        {
            let name = aside.dir.file_name().unwrap_or_default().display();
            findings.push(format!("The files in {name} are taken back by the recovery, and not before."));
            files = aside;
        }
        if !files.dir.join(RAFT).exists() {
            findings.push("raft/ is missing. If it lies on a disk of its own, mount that instead.".into());
        } else if files.formation.is_none() {
            findings.push("The formation record is damaged, and is written anew.".into());
        }
        if let (DatabaseCheck::AllRecords, Some(database)) = (check, &mut files.database) {
            database.read_all()?;
        }

        let salvage = if files.may_hold_data() {
            measure(&files)
        } else {
            Err("it has no data of any cluster, so there is nothing to recover".into())
        };
        Ok(Examination {
            current,
            source: files.dir.clone(),
            node: files.node(),
            cluster_name: files.cluster_name().or(current_name),
            // The anchor comes first: an interrupted recovery of an older version has changed only the formation.
            cluster_id: files.anchor.as_ref().and_then(|anchor| anchor.cluster_id).or(files.formed_id()),
            reach: salvage.as_ref().ok().filter(|salvage| salvage.is_whole).map(|salvage| salvage.last),
            findings: salvage
                .as_ref()
                .map_or(Vec::new(), |salvage| [findings, salvage.findings.clone()].concat()),
            path: path.into(),
            work: match salvage {
                Ok(salvage) => Work::Begin(Box::new(files), salvage),
                Err(why) => Work::Refuse(Box::new(files), why),
            },
            lock,
        })
    }
}

impl Examination {
    /// Repeats what the interrupted recovery has found, because its files may be half moved.
    fn of_interrupted(path: &Path, plan: RecoveryPlan, lock: Option<File>) -> Examination {
        let mut findings = plan.findings.clone();
        findings.push("An earlier recovery was interrupted, and is completed.".into());
        Examination {
            current: Err(RecoveryPlan::interrupted_error(path).to_string()),
            source: path.join(&plan.source),
            node: Some(NodeId(plan.node)),
            cluster_name: plan.cluster_name.clone(),
            cluster_id: plan.old_cluster_id,
            reach: plan.reach(),
            findings,
            path: path.into(),
            work: Work::Resume(plan),
            lock,
        }
    }

    /// Returns why this directory cannot be recovered at all; `None` if it can.
    pub fn obstacle(&self) -> Option<&str> {
        match &self.work {
            Work::Refuse(_, why) => Some(why),
            Work::Begin(..) | Work::Resume(_) => None,
        }
    }

    /// Returns whether a recovery can begin here: it is neither impossible, nor has it begun already.
    pub fn can_begin(&self) -> bool {
        matches!(self.work, Work::Begin(..))
    }

    fn files(&self) -> Option<&NodeFiles> {
        match &self.work {
            Work::Begin(files, _) | Work::Refuse(files, _) => Some(files),
            Work::Resume(_) => None,
        }
    }

    /// Returns the source's database for reading; `None` if it does not open, or the recovery has begun.
    pub fn state(&self) -> Option<&dyn StateStore> {
        Some(&*self.files()?.database.as_ref()?.state)
    }

    /// Returns the database that a new recovery would keep; `None` if the log rebuilds it.
    fn kept_database(&self) -> Option<&Database> {
        let Work::Begin(files, Salvage { generation: Some(_), .. }) = &self.work else { return None };
        files.database.as_ref()
    }

    /// Like `state`, but also `None` if a recovery would not keep that database.
    pub fn kept_state(&self) -> Option<&dyn StateStore> {
        Some(&*self.kept_database()?.state)
    }

    /// Returns how many damaged values [`DatabaseCheck::AllRecords`] has found in the kept database.
    pub fn damaged_values(&self) -> u64 {
        self.kept_database().map_or(0, |database| database.damaged_values)
    }

    /// Returns whether this blob is missing, has another size, or is known to be damaged.
    pub fn lacks_blob(&self, hash: &BlobHash, size: u64) -> bool {
        blobs::is_lost_in(&self.path.join(BLOBS), hash, size)
    }

    /// Returns the newest configuration in the source's log or formation record, with its index.
    pub fn membership_in_log(&self) -> Option<(Index, Membership)> {
        let files = self.files()?;
        match files.log.membership() {
            Some((id, membership)) => Some((id.index, membership.clone())),
            None => Some((0, files.formation.as_ref()?.started.as_ref()?.membership.clone())),
        }
    }

    /// Passes the entries that a recovery would add to the database to `visit`, in order.
    pub fn read_entries(&self, mut visit: impl FnMut(Entry)) -> Result<(), Error> {
        let Work::Begin(files, salvage) = &self.work else { return Ok(()) };
        files.log.read_after(salvage.base, |entry| {
            visit(entry);
            Ok(())
        })
    }
}

/// Makes the checks of [`DataDir::open`] on a directory whose log is intact.
fn current_node(files: &NodeFiles) -> Result<CurrentNode, Error> {
    let path = &files.dir;
    refuse_suspect(path)?;

    let formation = SegmentLog::formation_in(&path.join(RAFT))?;
    if formation.started.is_some() || path.join(ANCHOR).exists() {
        check_same_identity(path, &formation, &Anchor::read_from(&path.join(ANCHOR))?)?;
    }
    Ok(CurrentNode { formation, last_index: files.log.last_index() })
}

fn newest_aside_with_data(
    path: &Path,
    generations_in: GenerationsIn<'_>,
) -> Result<Option<NodeFiles>, Error> {
    for number in numbers_in(path, ASIDE_PREFIX)?.into_iter().rev() {
        let files = NodeFiles::read(&path.join(format!("{ASIDE_PREFIX}{number}")), generations_in)?;
        if files.may_hold_data() {
            return Ok(Some(files));
        }
    }
    Ok(None)
}
