//! The file `recovering`: everything that a recovery has decided, written before it moves any file.
//!
//! While the file exists, a start is refused, and another recovery carries out the same plan.

use std::{
    fs,
    path::{Path, PathBuf},
};

use raft::{Index, LogId, Term};
use serde::{Deserialize, Serialize};

use super::{foreign, node_files::unless_damaged};
use crate::{
    Error,
    codec::{self, SealedRecord},
    durable,
};

const FILE: &str = "recovering";

/// All paths are relative to the data directory.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct RecoveryPlan {
    pub source: PathBuf,
    pub node: u64,
    /// `None` if the name is lost. The node then takes the configured one when it starts.
    pub cluster_name: Option<String>,
    pub old_cluster_id: Option<[u8; 16]>,
    pub new_cluster_id: [u8; 16],
    /// The first term of the new cluster.
    pub term: u64,
    /// The term and the index of the reach; `None` if the data reaches nowhere.
    pub reach: Option<(u64, Index)>,
    pub findings: Vec<String>,
    /// The renames, in order. A name is always vacated before it is filled, and never vacated afterwards.
    pub moves: Vec<Move>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Move {
    pub from: PathBuf,
    pub to: PathBuf,
}

impl RecoveryPlan {
    pub fn exists_in(dir: &Path) -> bool {
        dir.join(FILE).exists()
    }

    /// Returns `None` if there is no plan, or it is damaged. The files are then examined as they lie.
    pub fn load(dir: &Path) -> Result<Option<RecoveryPlan>, Error> {
        let path = dir.join(FILE);
        let bytes = fs::read(&path).map_err(Error::io("cannot read", &path));
        unless_damaged(bytes.and_then(|bytes| codec::unseal(&path, &bytes)))
    }

    pub fn save(&self, dir: &Path) -> Result<(), Error> {
        durable::replace_file(&dir.join(FILE), &codec::seal(self))
    }

    pub fn remove(dir: &Path) -> Result<(), Error> {
        durable::unlink(&dir.join(FILE))
    }

    pub fn interrupted_error(dir: &Path) -> Error {
        foreign(dir, "`sudo rusty-kv cluster recover --accept-loss` was interrupted; run it again")
    }

    pub fn reach(&self) -> Option<LogId> {
        self.reach.map(|(term, index)| LogId::new(Term(term), index))
    }
}

impl SealedRecord for RecoveryPlan {
    const NAME: &'static str = "recovery plan";
    type Mirror = RecoveryPlan;

    fn to_mirror(&self) -> RecoveryPlan {
        self.clone()
    }

    fn from_mirror(mirror: RecoveryPlan) -> RecoveryPlan {
        mirror
    }
}

impl Move {
    /// Renames the file durably, unless an interrupted recovery has done that already.
    pub fn carry_out(&self, dir: &Path) -> Result<(), Error> {
        let from = dir.join(&self.from);
        let to = dir.join(&self.to);
        if to.symlink_metadata().is_err() {
            durable::create_dirs(atomic_file::parent_of(&to))?;
            fs::rename(&from, &to).map_err(Error::io("cannot move", &from))?;
        }

        // A killed process may have renamed without syncing. A later move may have taken the old parent away.
        let parents = [&to, &from].map(|path| atomic_file::parent_of(path));
        parents.into_iter().filter(|parent| parent.exists()).try_for_each(durable::sync_dir)
    }
}
