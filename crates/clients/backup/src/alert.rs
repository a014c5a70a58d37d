//! Reports damaged files, and backups that are protected after a large loss, to the cluster. It raises alerts
//! for them, because nobody reads the output of a nightly backup.

use client::Client;
use proto::v1::{ProtectedBackup, ReportProtectedRequest};
use rules::health::thresholds::PROTECTED_LOSS_MIN_FILES;
use transfer::{mounts::resolve, text::clean};

use crate::{
    progress::Progress,
    prune::{PruneBlocker, PruneReport},
    repository::Repository,
};

/// Raises or ends the alerts `backup-protected` and `backup-damaged` for this directory. A failure is only a
/// warning, because every run reports again.
pub async fn report(client: &Client, repository: &Repository, pruned: &PruneReport, progress: &dyn Progress) {
    let verified_damage = repository.damaged_files();
    let damaged_files = match &pruned.blocker {
        Some(PruneBlocker::Bookkeeping(faults)) => verified_damage + faults.descriptions.len() as u64,
        // The last `--verify` may have counted the same file.
        Some(PruneBlocker::DamagedBackup) => verified_damage.max(1),
        Some(PruneBlocker::UnknownKeep) | None => verified_damage,
    };

    let mut request = ReportProtectedRequest {
        directory: clean(&resolve(repository.dir()).to_string_lossy()),
        damaged_files: damaged_files + u64::from(pruned.is_policy_unsaved),
        ..Default::default()
    };
    for protected in
        pruned.protected.iter().filter(|protected| protected.lost_files >= PROTECTED_LOSS_MIN_FILES)
    {
        let number = protected.backup.name.number;
        request.backups.push(ProtectedBackup { number, lost_files: protected.lost_files });
        let losses = protected.losses.iter().filter(|loss| loss.lost_files() > 0);
        let folders = losses.map(|loss| if loss.folder.is_empty() { "the top level" } else { &loss.folder });
        request.folders.push(clean(&Vec::from_iter(folders).join(", ")));
    }

    if let Err(error) = client.report_protected(request).await {
        progress.warn(&format!("the alert for protected backups was not updated: {}", error.message));
    }
}
