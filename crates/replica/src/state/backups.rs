//! What the cluster remembers of its last complete backup, so that it can warn when that one is old.

use serde::{Deserialize, Serialize};
use storage::{StateStore, Write};

use super::{Outcome, Run, decode, encode};
use crate::{Error, WallTime};

const BACKUP_KEY: &[u8] = b"mbackup";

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
    Ok(store.peek(BACKUP_KEY, |record| decode(record, "note of a backup"))?.transpose()?)
}

impl Run<'_> {
    /// An older one that was completed later changes nothing.
    pub(super) fn note_backup(&mut self, note: &BackupNote) -> Result<Outcome, Error> {
        if last_backup(self.store)?.is_none_or(|last| last.revision <= note.revision) {
            self.writes.push(Write::Put(BACKUP_KEY.to_vec(), encode(note)));
        }
        Ok(Outcome::Housekeeping)
    }
}
