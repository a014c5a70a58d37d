//! The conditions that backups report: damaged backup files, and files that the cluster has lost.
//!
//! A backup is *protected* if it is kept for files that were deleted or overwritten after it. Each protected
//! backup has an alert of its own, so that a second loss is announced too.

use std::collections::BTreeMap;

use replica::{WallTime, state::ProtectedBackup};
use rules::health::{Condition, thresholds::PROTECTED_QUIET_S};

use super::verdicts::{AlertCheck, AlertSubject, Verdicts};
use crate::facts::{ClusterFacts, DataFacts, is_plausible};

pub fn evaluate(verdicts: &mut Verdicts<'_>, data: &DataFacts) {
    evaluate_damage(verdicts, data);
    evaluate_losses(verdicts, data);
}

/// Checks `backup-damaged`, which is one alert for all backup directories.
fn evaluate_damage(verdicts: &mut Verdicts<'_>, data: &DataFacts) {
    let facts = verdicts.facts;
    let mut messages = Vec::new();
    for findings in &data.backup_findings {
        if findings.damaged_files > 0 && !is_abandoned(facts, findings.at) {
            messages.push(format!(
                "the last check of the backups in {} found {} of their files damaged or missing",
                findings.directory, findings.damaged_files
            ));
        }
    }

    let check = AlertCheck::when(!messages.is_empty(), || messages.join("; "));
    verdicts.add(Condition::BackupDamaged, AlertSubject::named(&facts.own_status().cluster_name), check);
}

/// Adds one `backup-protected` alert for each number of a protected backup.
fn evaluate_losses(verdicts: &mut Verdicts<'_>, data: &DataFacts) {
    // Two directories may have backups with the same number.
    let mut messages: BTreeMap<u64, Vec<String>> = BTreeMap::new();
    for backup in
        data.protected_backups.iter().filter(|backup| !is_abandoned(verdicts.facts, backup.reported))
    {
        let place = folders_of(backup, data).map(|folders| format!(" in {folders}")).unwrap_or_default();
        messages.entry(backup.number).or_default().push(format!(
            "{} files{place} were deleted or overwritten after backup {} in {}, which is kept for them",
            backup.lost_files, backup.number, backup.directory
        ));
    }

    for (number, messages) in messages {
        let name = format!("backup-{number}");
        verdicts.add(
            Condition::BackupProtected,
            AlertSubject::named(&name),
            AlertCheck::holds(messages.join("; ")),
        );
    }
}

/// Returns the text that names the folders of a protected backup's lost files, if one was reported.
fn folders_of<'a>(backup: &ProtectedBackup, data: &'a DataFacts) -> Option<&'a String> {
    let findings = data.backup_findings.iter().find(|findings| findings.directory == backup.directory)?;
    let (_, folders) = findings.folders.iter().find(|(number, _)| *number == backup.number)?;
    Some(folders).filter(|folders| !folders.is_empty())
}

/// Whether a directory has had no backup for so long that it may be gone.
fn is_abandoned(facts: &ClusterFacts, reported: WallTime) -> bool {
    is_plausible(reported.ms)
        && facts.now().is_some_and(|now| now.ms.saturating_sub(reported.ms) > PROTECTED_QUIET_S * 1_000)
}
