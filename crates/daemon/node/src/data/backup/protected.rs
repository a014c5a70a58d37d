//! Records which backups are damaged or *protected*: kept beyond the usual number, because many of their
//! files were lost afterwards. Only the command `backup` can know that, so it reports to the cluster.

use std::sync::Arc;

use proto::v1::{Reason, ReportProtectedRequest};
use replica::{
    Operation,
    state::{self, BackupFindings, PROTECTED_BACKUPS_MAX, ProtectionReport},
};

use crate::{Error, Node, clock, data::objects, engine::requests::read_current, error::rejected};

/// The longest path on Linux.
const DIRECTORY_MAX_BYTES: usize = 4_096;
/// A longer list of folders is cut.
const FOLDERS_MAX_BYTES: usize = 256;

/// Records the report about one backup directory.
pub async fn report_protected(node: &Arc<Node>, request: ReportProtectedRequest) -> Result<(), Error> {
    let ReportProtectedRequest { directory, backups, folders, damaged_files } = request;
    if directory.len() > DIRECTORY_MAX_BYTES || directory.contains(char::is_control) {
        let message = format!(
            "the directory's name is not valid: it must have at most {DIRECTORY_MAX_BYTES} bytes, and \
             no control characters"
        );
        return Err(rejected(Reason::Malformed, message));
    }

    // The findings are written first, so that the first notification names the folders.
    let numbered = backups.iter().map(|backup| backup.number).zip(folders.into_iter().map(shortened));
    let folders = numbered.rev().take(PROTECTED_BACKUPS_MAX).collect();
    let findings = BackupFindings { directory: directory.clone(), at: clock::now(), damaged_files, folders };
    record_findings(node, findings).await?;

    let recorded = read_current(node, state::protected_backups).await?;
    if backups.is_empty() && recorded.iter().all(|backup| backup.directory != directory) {
        return Ok(());
    }

    let newest = &backups[backups.len().saturating_sub(PROTECTED_BACKUPS_MAX)..];
    let losses = newest.iter().map(|backup| (backup.number, backup.lost_files)).collect();
    let report = ProtectionReport { directory, at: clock::now(), losses };
    objects::write(node, Operation::ProtectedBackups(report), None).await?;
    Ok(())
}

/// Writes the findings to the log, unless they are empty and the directory has no earlier ones to clear.
async fn record_findings(node: &Arc<Node>, findings: BackupFindings) -> Result<(), Error> {
    let recorded = read_current(node, state::backup_findings).await?;
    if !findings.is_empty() || recorded.iter().any(|recorded| recorded.directory == findings.directory) {
        objects::write(node, Operation::BackupFindings(findings), None).await?;
    }
    Ok(())
}

/// Removes control characters, and cuts the text to `FOLDERS_MAX_BYTES`.
fn shortened(mut folders: String) -> String {
    folders.retain(|letter| !letter.is_control());
    folders.truncate(folders.floor_char_boundary(FOLDERS_MAX_BYTES));
    folders
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_of_folders_is_cut_between_letters() {
        assert_eq!(shortened(format!("a\n{}", "é".repeat(FOLDERS_MAX_BYTES))).len(), FOLDERS_MAX_BYTES - 1);
    }
}
