//! The conditions of backups: missed ones, damaged backup files, and files that the cluster has lost.
//!
//! A backup is *protected* if it is kept for files that were deleted or overwritten after it. Each protected
//! backup has an alert of its own, so that a second loss is announced too.

use std::collections::BTreeMap;

use replica::{WallTime, state::ProtectedBackup};
use rules::health::{
    Condition,
    thresholds::{BACKUP_OLD_S, PROTECTED_QUIET_S},
};

use super::verdicts::{AlertCheck, AlertSubject, Verdicts, format_duration};
use crate::{
    facts::{ClusterFacts, DataFacts, is_in_future, is_plausible},
    report::Alert,
};

pub fn evaluate(verdicts: &mut Verdicts<'_>, data: &DataFacts) {
    evaluate_damage(verdicts, data);
    evaluate_losses(verdicts, data);
    evaluate_age(verdicts, data);
}

/// Checks `backup-old`.
fn evaluate_age(verdicts: &mut Verdicts<'_>, data: &DataFacts) {
    let facts = verdicts.facts;
    let subject = AlertSubject::named(&facts.own_status().cluster_name);
    let open = verdicts.open(Condition::BackupOld, subject);
    let check = match data.last_backup_ms {
        Some(last_ms) => backup_old(facts, last_ms, open),
        None => timer_never_worked(facts, open),
    };
    verdicts.add(Condition::BackupOld, subject, check);
}

/// Checks whether the last backup is too old, or dated in the future.
fn backup_old(facts: &ClusterFacts, last_ms: u64, open: Option<&Alert>) -> AlertCheck {
    if !is_plausible(last_ms) {
        return AlertCheck::Clear;
    }

    let due_ms = last_ms.saturating_add(BACKUP_OLD_S * 1_000);
    // Only a new backup ends the alert, not a clock that goes back.
    let is_same_backup = open.is_some_and(|open| open.since_ms == Some(due_ms));
    let now_ms = facts.now().map_or(0, |now| now.ms);

    if !is_same_backup && now_ms <= due_ms {
        return AlertCheck::when(is_in_future(last_ms, now_ms), || {
            "the last backup is dated in the future, so its age is unknown; check the boards' clocks".into()
        });
    }
    let message = format!("the last backup is more than {} old", format_duration(BACKUP_OLD_S));
    AlertCheck::Holds { message, since_ms: Some(due_ms) }
}

/// Checks whether a cluster that never had a backup has long had a timer for one. Without a timer it gets no
/// alert, because it may have copies elsewhere.
fn timer_never_worked(facts: &ClusterFacts, open: Option<&Alert>) -> AlertCheck {
    let timers =
        facts.statuses.values().filter_map(|status| Some((status.health?.backup_timer_ms?, &status.name)));
    let Some((enabled_ms, board)) = timers.min() else {
        // The timer may be on a board that is down.
        let is_known = facts.own_status().members.len() <= facts.statuses.len();
        return if is_known || open.is_none() { AlertCheck::Clear } else { AlertCheck::Unknown };
    };

    // A clock that goes back does not end the alert.
    let is_overdue = facts.now().is_some_and(|now| {
        now.ms.saturating_sub(enabled_ms) > BACKUP_OLD_S * 1_000 || is_in_future(enabled_ms, now.ms)
    });
    AlertCheck::when(is_overdue || open.is_some(), || {
        format!("the nightly backup is enabled on {board}, but no backup was ever completed")
    })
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
