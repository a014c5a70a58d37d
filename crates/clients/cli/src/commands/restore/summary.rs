//! What a restore prints at its end, and its exit code.

use backup::{history::OlderBackup, repository::Repository, restore_plan::RestorePlan};
use client::Error;

use super::{RestoreEnd, RestoreRun, json::RestoreReport, new_boards};
use crate::{
    process::exit::Exit,
    terminal::{
        escape::escape,
        program::program,
        quote::quote,
        text::{counted, rate, size},
    },
};

impl RestoreRun<'_> {
    /// Prints how the restore has ended, and returns the exit code. `result` is `None` if it was interrupted.
    pub(super) fn conclude(mut self, result: Option<Result<RestoreEnd, Error>>) -> Result<Exit, Error> {
        let unfinished = format!("{}\nrun the same command again to resume", self.summary());
        match result {
            Some(Ok(RestoreEnd::Finished)) => self.finish(),
            Some(Ok(RestoreEnd::Declined)) => Ok(self.console.declined("nothing was changed")),
            Some(Err(error)) if self.report.is_empty() => Err(error),
            Some(Err(error)) => {
                self.console.message(&unfinished);
                self.report.ended_by(error, self.console)
            }
            None => {
                self.console.warn(&format!("rusty-kv: interrupted: {unfinished}"));
                Ok(Exit::Interrupted)
            }
        }
    }

    /// Reports a restore that ran to its end, with the steps that are left to the user.
    fn finish(mut self) -> Result<Exit, Error> {
        let RestoreRun { console, report, prefix, .. } = &self;
        let RestorePlan { repository, number, manifest, older, .. } = self.plan;
        let hints: Vec<String> =
            older.iter().map(|older| hint(older, *number, repository, &self.scope())).collect();
        let json_report = self.to_json();
        console.json(&json_report)?;

        if report.is_empty() && !prefix.is_empty() {
            let text = format!(
                "backup {number} has no key that begins with \"{}\"{}",
                escape(prefix),
                self.other_records()
            );
            return Ok(console.no("absent", &[vec![text], hints].concat().join("\n  ")));
        }

        console.message(&self.summary());
        if !json_report.set_up_again.is_empty() {
            let steps = json_report.set_up_again.join("\n  - ");
            console.message(&format!("set up again what the old boards had of these:\n  - {steps}"));
        }
        if let Some(command) = json_report.settings_command {
            console.message(&format!(
                "a restore changes no settings; if the cameras are to use this cluster, run:\n  {command}"
            ));
        }

        // Some keys are deleted every day. Only a large loss is worth a warning.
        let keys = report.done.files + report.unchanged.files + report.kept + report.too_old;
        let is_urgent = !manifest.is_complete() || older.iter().any(|older| older.keys > keys);
        for hint in &hints {
            if is_urgent { console.warn(hint) } else { console.message(hint) }
        }

        self.report.exit()
    }

    /// Describes what has been restored so far.
    fn summary(&self) -> String {
        let RestoreRun { args, plan, report, .. } = self;
        let action = match &args.to {
            Some(folder) => format!("verified and written to {}", folder.display()),
            None if args.dry_run => "would be restored".into(),
            None => "restored".into(),
        };
        let mut text = format!(
            "backup {} from {}: {} ({}) {action}",
            plan.number,
            plan.manifest.time,
            counted(report.done.files, "key"),
            size(report.done.bytes)
        );
        if report.done.bytes > 0 && !args.dry_run {
            text.push_str(&format!(", {}", rate(report.done.bytes, self.started_at.elapsed())));
        }

        let mut add = |count: u64, what: &str| {
            if count > 0 {
                text.push_str(&format!("; {count} {what}"));
            }
        };
        add(report.unchanged.files, "unchanged");
        add(report.kept, &format!("kept with a different value: {}", self.overwrite.advice()));
        add(report.too_old, "too old for their bucket");
        add(report.failed, "failed (see above)");
        text.push_str(&self.other_records());

        // Mention the secrets that were left out, or a user who restores onto new boards only notices when
        // the cameras fail.
        let secrets = [
            (plan.access_keys.records.len(), "access key"),
            (plan.receivers.records.len(), "notification receiver"),
        ];
        let secrets: Vec<String> = secrets
            .into_iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, noun)| counted(count as u64, noun))
            .collect();
        if !args.access_keys && self.is_whole_cluster() && !secrets.is_empty() {
            text.push_str(&format!("\n--access-keys also restores {}", secrets.join(" and ")));
        }

        if args.dry_run {
            text.push_str("\nthis dry run changed nothing, and compared only keys and buckets");
        }
        text
    }

    /// Returns the counts of the restored records other than keys, each after a semicolon. Empty if there are
    /// none.
    fn other_records(&self) -> String {
        let others = [
            (self.cameras, "camera", "restored"),
            (self.receivers, "notification receiver", "restored"),
            (self.access_keys, "access key", "valid again"),
        ];
        let others = others.into_iter().filter(|(count, ..)| *count > 0);
        others.map(|(count, noun, what)| format!("; {} {what}", counted(count, noun))).collect()
    }

    /// Returns whether this restores the whole backup into a cluster, rather than a prefix or into a folder.
    fn is_whole_cluster(&self) -> bool {
        self.prefix.is_empty() && self.args.to.is_none()
    }

    /// Returns the options that a suggested restore shares with this one, each after a space.
    fn scope(&self) -> String {
        let mut options = String::new();
        if !self.prefix.is_empty() {
            options.push_str(&format!(" --prefix {}", quote(&escape(self.prefix))));
        }
        if let Some(folder) = &self.args.to {
            options.push_str(&format!(" --to {}", quote(&folder.to_string_lossy())));
        }
        options
    }

    fn to_json(&self) -> RestoreReport {
        let RestoreRun { args, plan, report, .. } = self;
        let settings = if self.is_whole_cluster() { plan.manifest.settings.as_ref() } else { None };
        let is_on_new_boards = self.is_other_cluster && self.is_whole_cluster();

        RestoreReport {
            result: if report.kept + report.too_old + report.failed == 0 { "done" } else { "incomplete" },
            keys: report.done.files,
            bytes: report.done.bytes,
            unchanged: report.unchanged.files,
            kept: report.kept,
            too_old: report.too_old,
            failed: report.failed,
            older: plan.older.iter().map(|older| older.number).collect(),
            dry_run: args.dry_run,
            settings_command: settings.and_then(|saved| saved.command()),
            set_up_again: if is_on_new_boards {
                new_boards::steps(plan, args.access_keys)
            } else {
                Vec::new()
            },
        }
    }
}

/// Suggests the command that restores the keys which an older backup has, and the chosen one lacks.
fn hint(older: &OlderBackup, chosen: u64, repository: &Repository, scope: &str) -> String {
    format!(
        "backup {} from {} has {} that backup {chosen} lacks: `{program} restore {} --number {}{scope}`",
        older.number,
        older.time,
        counted(older.keys, "key"),
        repository.quoted(),
        older.number,
        program = program()
    )
}
