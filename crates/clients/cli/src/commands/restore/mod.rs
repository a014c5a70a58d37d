//! `restore`: brings a backup back into a cluster, or writes it to a folder.

mod args;
mod confirm;
mod into_cluster;
mod json;
mod new_boards;
mod summary;
mod tally;

use std::{path::Path, time::Instant};

use backup::{export::Exporter, overwrite::Overwrite, restore_plan::RestorePlan};
use client::Error;
use tokio::task::spawn_blocking;

pub use self::args::Restore;
use crate::{
    cluster::{connect::connect, dropouts},
    files::report::TransferReport,
    input::settings::Settings,
    local_node::space::guard_for,
    process::{exit::Exit, interrupt::unless_interrupted},
    terminal::{
        backup_progress::on_terminal, console::Console, escape::escape, files_bar::FilesBar, stall_notice,
    },
};
use confirm::{Replacements, must_ask};
use tally::RestoreTally;

/// One restore, and what it has done so far.
struct RestoreRun<'a> {
    args: &'a Restore,
    plan: &'a RestorePlan,
    prefix: &'a [u8],
    overwrite: Overwrite<'a>,
    console: &'a Console,
    /// The progress bar. It is hidden until writing begins, so that it does not disturb the confirmation.
    bar: FilesBar,
    started_at: Instant,
    report: TransferReport,
    /// Number of access keys that were restored. The next two fields count likewise.
    access_keys: u64,
    cameras: u64,
    receivers: u64,
    /// Whether the target is another cluster than the one that the backup was made of.
    is_other_cluster: bool,
}

/// How a restore has ended without an error.
enum RestoreEnd {
    Finished,
    /// The user did not confirm the replacements, so nothing was changed.
    Declined,
}

pub async fn restore(args: Restore, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let prefix = args.prefix.as_ref().map_or(&[][..], |prefix| &prefix.0);
    let dir = args.dir.clone();
    let owned_prefix = prefix.to_vec();
    let plan = spawn_blocking(move || RestorePlan::read(&dir, args.number, &owned_prefix));
    let plan = plan.await.expect("reading files does not panic")?;
    warn_of_gaps(&plan, console);

    let mut run = RestoreRun {
        args: &args,
        plan: &plan,
        prefix,
        overwrite: if args.overwrite { plan.overwrite_for(prefix).await } else { Overwrite::Nothing },
        console,
        bar: FilesBar::hidden(),
        started_at: Instant::now(),
        report: TransferReport::default(),
        access_keys: 0,
        cameras: 0,
        receivers: 0,
        is_other_cluster: false,
    };

    if let Some(folder) = &args.to {
        let result = unless_interrupted(run.write_to_folder(folder, settings)).await?;
        run.bar.clear();
        return run.conclude(result);
    }

    for newer in plan.unreadable.iter().chain(plan.missing.iter().map(|backup| &backup.name.number)) {
        console.warn(&format!(
            "backup {newer} cannot be read, so keys, logins and cameras that were revoked or removed before it may come back"
        ));
    }

    let client = connect(settings).await?.for_transfer();
    dropouts::wait_out(&client, settings, console);
    let result = unless_interrupted(run.write_to_cluster(&client, settings.room_timeout())).await?;
    run.bar.clear();

    if !matches!(result, Some(Ok(_))) {
        let changes = &mut run.report.changes;
        changes.replacing.iter().for_each(|key| changes.replaced.add_uncertain(key));
    }
    if run.report.too_old > 0 {
        run.report.warn_of_old(console);
    }
    run.report.changes.report(&client, console).await;
    run.conclude(result)
}

impl RestoreRun<'_> {
    /// Writes the keys as plain files into `folder`, after asking the user if that is needed.
    async fn write_to_folder(&mut self, folder: &Path, settings: &Settings) -> Result<RestoreEnd, Error> {
        let exporter = Exporter::open(self.plan, self.prefix, folder, self.overwrite)?;
        if let Some(guard) = guard_for(folder, async || connect(settings).await.ok()).await {
            guard.check_job(exporter.new_bytes().await)?;
        }
        if must_ask(self.args) {
            let mut replacements = Replacements::below(self.prefix);
            exporter.preview_replacements(&mut replacements).await?;
            if !replacements.confirm().await? {
                return Ok(RestoreEnd::Declined);
            }
        }

        self.begin_writing();
        exporter.write(&*on_terminal(self.console, &self.bar), &mut self.tally()).await?;
        Ok(RestoreEnd::Finished)
    }

    /// Shows the progress bar and restarts the clock, so that the rate leaves out the wait for the user.
    fn begin_writing(&mut self) {
        let awaited = if self.args.to.is_some() { stall_notice::DISK } else { stall_notice::CLUSTER_OR_DISK };
        self.bar = FilesBar::new(self.console, awaited);
        self.started_at = Instant::now();
    }

    /// Returns a sink that counts outcomes in this run's report.
    fn tally(&mut self) -> RestoreTally<'_> {
        RestoreTally { report: &mut self.report, console: self.console, bar: &self.bar }
    }
}

/// Warns of each way in which the chosen backup may lack data.
fn warn_of_gaps(plan: &RestorePlan, console: &Console) {
    let RestorePlan { number, manifest, .. } = plan;
    for newer in &plan.missing {
        console.warn(&format!(
            "the newer backup {} from {} is gone: its file in moments is missing",
            newer.name.number, newer.time
        ));
    }
    if let Some(stale) = &manifest.stale {
        console.warn(&format!(
            "backup {number} is stale: it has only what {} had",
            escape(stale.board.as_bytes())
        ));
    }
    if let Some(later) = plan.later_stale {
        console.warn(&format!(
            "backup {later} is stale, and may have newer files; --number {later} restores it"
        ));
    }

    for bucket in &manifest.trimmed {
        let bucket = escape(bucket.as_bytes());
        console.warn(&format!("backup {number} gave up the bucket {bucket} when its disk was full"));
    }
    if !manifest.is_complete() {
        console.warn(&format!("backup {} is incomplete: some of its keys have no value", number));
    }
}
