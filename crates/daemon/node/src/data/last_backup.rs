//! Caches the time of the last complete backup, so that status and metrics need not wait for the disk.

use std::sync::Mutex;

use replica::state::BackupNote;

use crate::clock;

#[derive(Debug, Default)]
pub struct LastBackup(Mutex<Option<BackupNote>>);

impl LastBackup {
    /// Returns the age of the last backup by this board's clock; `None` if there was no backup yet.
    pub fn age_s(&self) -> Option<u64> {
        let note = (*self.0.lock().unwrap())?;
        Some(clock::now().ms.saturating_sub(note.at.ms) / 1_000)
    }

    /// Records a backup unless a newer one is known. This node's state may lag behind a backup that it has
    /// acknowledged.
    pub fn update(&self, note: BackupNote) {
        let mut last = self.0.lock().unwrap();
        if last.is_none_or(|last| last.revision <= note.revision) {
            *last = Some(note);
        }
    }
}
