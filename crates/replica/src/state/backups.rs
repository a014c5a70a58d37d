//! What the cluster remembers of its last complete backup, so that it can warn when that one is old.

use serde::{Deserialize, Serialize};
use storage::StateStore;

use super::{Outcome, Run, Table, layout};
use crate::{Error, WallTime};

const BACKUP: Table<(), BackupNote> = Table::new(layout::BACKUP, "note of a backup");

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupNote {
    /// When it was complete, by the clock of the node to which it was reported.
    pub at: WallTime,
    /// The revision that it has everything up to.
    pub revision: u64,
    pub keys: u64,
    pub bytes: u64,
}

pub fn last_backup(store: &dyn StateStore) -> Result<Option<BackupNote>, Error> {
    BACKUP.get(store, &())
}

impl Run<'_> {
    /// An older one that was completed later changes nothing.
    pub(super) fn note_backup(&mut self, note: &BackupNote) -> Result<Outcome, Error> {
        if last_backup(self.store)?.is_none_or(|last| last.revision <= note.revision) {
            self.writes.push(BACKUP.put(&(), note));
        }
        Ok(Outcome::Housekeeping)
    }
}
