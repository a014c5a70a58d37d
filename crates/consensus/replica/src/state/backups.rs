//! Reports about backups, from which the cluster warns when the last backup is old, or has found a loss.
//!
//! A backup is *protected* if its directory keeps it because many files were lost after it.

use serde::{Deserialize, Serialize};
use storage::StateStore;

use super::{ApplyBatch, Outcome, Table, layout};
use crate::{Error, WallTime};

const BACKUP: Table<(), BackupNote> = Table::new(layout::BACKUP, "note of a backup");
const PROTECTED: Table<(), Vec<ProtectedBackup>> = Table::new(layout::PROTECTED_BACKUPS, "protected backups");
const FINDINGS: Table<(), Vec<BackupFindings>> = Table::new(layout::BACKUP_FINDINGS, "findings of backups");

/// The most directories whose findings are stored. Those that were reported longest ago are dropped.
pub const BACKUP_FINDINGS_MAX: usize = 16;
/// The most protected backups that are listed, over all directories. Those that were reported longest ago are
/// dropped.
pub const PROTECTED_BACKUPS_MAX: usize = 16;

/// The summary of a complete backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupNote {
    /// When the backup was completed, by the clock of the node to which it was reported.
    pub at: WallTime,
    /// The backup includes every write up to this revision.
    pub revision: u64,
    pub keys: u64,
    pub bytes: u64,
}

/// A report of all protected backups in one directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtectionReport {
    pub directory: String,
    pub at: WallTime,
    /// The number of each backup, and how many files were lost.
    pub losses: Vec<(u64, u64)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtectedBackup {
    pub directory: String,
    pub number: u64,
    pub lost_files: u64,
    pub reported: WallTime,
}

/// The damage and the losses found in one backup directory, for the alerts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupFindings {
    pub directory: String,
    pub at: WallTime,
    pub damaged_files: u64,
    /// The number of each protected backup, and the folders that have lost files after it.
    pub folders: Vec<(u64, String)>,
}

impl BackupFindings {
    pub fn is_empty(&self) -> bool {
        self.damaged_files == 0 && self.folders.is_empty()
    }
}

pub fn backup_findings(store: &dyn StateStore) -> Result<Vec<BackupFindings>, Error> {
    Ok(FINDINGS.get(store, &())?.unwrap_or_default())
}

/// Returns the protected backups of all directories, in the order of their last reports.
pub fn protected_backups(store: &dyn StateStore) -> Result<Vec<ProtectedBackup>, Error> {
    Ok(PROTECTED.get(store, &())?.unwrap_or_default())
}

pub fn last_backup(store: &dyn StateStore) -> Result<Option<BackupNote>, Error> {
    BACKUP.get(store, &())
}

impl ApplyBatch<'_> {
    /// Replaces the protected backups of the report's directory.
    pub(super) fn record_protected(&mut self, report: &ProtectionReport) -> Result<Outcome, Error> {
        let mut backups = protected_backups(self.store)?;
        backups.retain(|backup| backup.directory != report.directory);

        for &(number, lost_files) in &report.losses {
            backups.push(ProtectedBackup {
                directory: report.directory.clone(),
                number,
                lost_files,
                reported: report.at,
            });
            if backups.len() > PROTECTED_BACKUPS_MAX {
                backups.remove(0);
            }
        }

        self.writes.push(PROTECTED.put(&(), &backups));
        Ok(Outcome::Housekeeping)
    }

    /// Replaces the findings of one directory. Empty findings remove it from the list.
    pub(super) fn record_findings(&mut self, findings: BackupFindings) -> Result<Outcome, Error> {
        let mut directories = backup_findings(self.store)?;
        directories.retain(|existing| existing.directory != findings.directory);
        if !findings.is_empty() {
            directories.push(findings);
        }
        if directories.len() > BACKUP_FINDINGS_MAX {
            directories.remove(0);
        }

        self.writes.push(FINDINGS.put(&(), &directories));
        Ok(Outcome::Housekeeping)
    }

    /// Records the backup as the last one, unless a backup of a later revision is recorded already.
    pub(super) fn record_backup(&mut self, note: &BackupNote) -> Result<Outcome, Error> {
        if last_backup(self.store)?.is_none_or(|last| last.revision <= note.revision) {
            self.writes.push(BACKUP.put(&(), note));
        }
        Ok(Outcome::Housekeeping)
    }
}
