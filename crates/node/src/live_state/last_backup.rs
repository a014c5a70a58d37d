//! How old the last complete backup is, so that status and metrics need not wait for the disk.

use std::sync::Mutex;

use replica::state::BackupNote;

use crate::clock;

#[derive(Debug, Default)]
pub struct LastBackup(Mutex<Option<BackupNote>>);

impl LastBackup {
    /// By this board's clock; `None` if there was no backup yet.
    pub fn age_s(&self) -> Option<u64> {
        let note = (*self.0.lock().unwrap())?;
        Some(clock::now().ms.saturating_sub(note.at.ms) / 1_000)
    }

    /// Keeps the newer backup, because this node's state may be behind what it has acknowledged.
    pub fn update(&self, note: BackupNote) {
        let mut last = self.0.lock().unwrap();
        if last.is_none_or(|last| last.revision <= note.revision) {
            *last = Some(note);
        }
    }
}
