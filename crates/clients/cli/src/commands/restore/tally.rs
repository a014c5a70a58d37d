//! Counts the outcomes of a restore, and prints those that need attention.

use backup::{
    progress::{OutcomeSink, RestoreOutcome},
    record::size_of,
};
use client::Error;

use crate::{
    files::report::TransferReport,
    json_output,
    process::exit::Exit,
    terminal::{console::Console, escape::escape, files_bar::FilesBar},
};

/// The sink for a restore's outcomes. In a dry run, it also prints each key that would be written.
pub struct RestoreTally<'a> {
    pub report: &'a mut TransferReport,
    pub console: &'a Console,
    pub bar: &'a FilesBar,
}

impl OutcomeSink for RestoreTally<'_> {
    fn add(&mut self, outcome: RestoreOutcome<'_>) {
        let RestoreTally { report, console, bar } = self;
        match outcome {
            RestoreOutcome::Replacing(record, listed_at) => {
                report.changes.replaced.listed_at(listed_at);
                report.changes.replacing.insert(record.key.clone());
            }
            RestoreOutcome::Written(record) => {
                if report.changes.replacing.remove(&record.key) {
                    report.changes.replaced.add(&record.key);
                }
                report.done.add(size_of(record));
            }
            RestoreOutcome::Unchanged(record) => report.unchanged.add(size_of(record)),
            RestoreOutcome::Kept(record) => {
                report.keep();
                let text = format!("{} has a different value now, and is kept", escape(&record.key));
                bar.print_above(|| console.no("condition_false", &text));
            }
            RestoreOutcome::TooOld(record) => report.skip_old(&record.key),
            RestoreOutcome::RulesSkipped => report.ends_with(Exit::No),
            RestoreOutcome::Failed(error) => {
                report.fail(error);
                bar.print_above(|| console.fail(error));
            }
        }
    }

    fn would_write(&mut self, key: &[u8], replaces: bool) -> Result<(), Error> {
        self.console.would(if replaces { "replace" } else { "restore" }, key)?;
        let write = json_output::write(key, "done", None);
        self.console.json(&json_output::Write { replaced: replaces, dry_run: true, ..write })
    }
}
