//! `sync --watch`: stores the files of a folder as they appear, until the user ends the command.
//!
//! `files::changes` queues the changed paths, and hands them out as *jobs*. This module runs the
//! jobs: it `inspect`s their paths, and syncs them. A *scan* syncs the whole folder instead. To *prune* is to
//! delete the keys whose files are gone; keys in doubt are *withheld*.
//!
//! Promises:
//! - A file is stored soon after its writer has closed it, or after it was renamed into the folder. It does
//!   not wait for a running scan of the whole folder, and a new picture does not wait for a video.
//! - While the cluster is unavailable, the files wait in the folder, and this program remembers a limited
//!   number of them. If there are more, or if the kernel has missed some, the whole folder is scanned.
//! - If the folder vanishes, as with an unplugged disk, nothing is deleted, and the watch goes on when it is
//!   back. If another folder has replaced it, files are stored, and none is deleted.
//! - Disks that are mounted in the folder later, and files and folders that become readable later, are found
//!   within seconds.

mod inspect;

use std::cell::RefCell;
use std::fs::metadata;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::{
    files::{
        changes::{ChangeKind, Finding, Job, Lane, PendingChanges, Watcher, is_denied},
        exclude::Exclude,
        mounts::MountTable,
        prune::{DeletionEvidence, KeyPruner, SyncHistory, WithheldKeys, has_files},
        report::{TransferAction, TransferReport},
        send::FileSender,
        walk::{LocalFile, Walk, WalkEntry},
    },
    messages::bucket_hint,
    terminal::{console::Console, files_bar::FilesBar, text::counted},
};
use client::{Client, Error, Kind};
use inspect::{Inspection, folder_name, inspect, may_change, name_of};

/// How often the folder itself, the mounts in it and its unreadable paths are checked.
const FOLDER_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The first pause between attempts while the cluster is unavailable. It doubles up to `LONGEST_PAUSE`.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// How many entries of a folder are looked at before its turn. One that a camera has just made has few.
const EARLY_ENTRIES_MAX: usize = 64;
/// How long a job of changed files waits for space that other uploads hold. Its files then return to the queue, so
/// that the lane is free for smaller ones.
const LANE_ROOM_TIMEOUT: Duration = Duration::from_secs(1);

/// A folder to watch, and the prefix below which its files are stored.
pub struct FolderWatch<'a> {
    pub client: &'a Client,
    pub folder: &'a Path,
    pub prefix: &'a [u8],
    /// Whether to delete the keys of files that are gone (`--delete`).
    pub deletes: bool,
    pub exclude: &'a Exclude,
    pub history: &'a Arc<SyncHistory>,
    /// Whether the hint about the bucket has been considered. It is shown at most once.
    pub has_hinted: AtomicBool,
    /// The changes of the folder that is being watched; `None` before the watch has begun.
    pub changes: Mutex<Option<Arc<PendingChanges>>>,
    /// How long the scan of a folder waits for space that other uploads hold. It is then repeated, as after an outage.
    pub room_timeout: Duration,
    pub console: &'a Console,
}

/// The backoff during an outage of the cluster. Reports the start and the end of the outage once each.
struct Outage<'a> {
    console: &'a Console,
    /// `None` while the cluster works.
    last_pause: Option<Duration>,
}

/// How a job has ended.
struct JobOutcome {
    /// The paths that the job has kept after their triage. Without any, it has not asked the cluster.
    paths: Vec<PathBuf>,
    /// Those of the paths whose files have changed their size during a job in which some file has failed.
    changed_paths: Vec<PathBuf>,
    result: Result<(), Error>,
}

/// The deleted files whose keys were withheld, typically because the deletion left the folder empty. They are
/// queued again as soon as a file or a folder appears.
type LastFiles = RefCell<Vec<PathBuf>>;

impl FolderWatch<'_> {
    /// Watches and syncs the folder. Returns only with an error that waiting does not fix.
    pub async fn run(&self) -> Result<(), Error> {
        let original_folder = identity(self.folder).await;

        // Refuse to start if the folder is empty but has keys: most likely its disk is not mounted yet. A
        // service manager starts the command again.
        if self.deletes && !has_files(self.folder) {
            match self
                .pruner(None, &FilesBar::hidden())
                .prune_all(DeletionEvidence::None, None, &mut TransferReport::default())
                .await
            {
                Err(refusal) if refusal.kind == Kind::File => return Err(refusal),
                // The first scan meets other errors again, and knows which ones to wait for.
                _ => {}
            }
        }

        loop {
            let Some(folder) = identity(self.folder).await else {
                sleep(FOLDER_CHECK_INTERVAL).await;
                continue;
            };

            // Delete only for the original folder. Checking for an empty one is not enough, because a program
            // may have written to the mount point of an unplugged disk.
            let deletes = self.deletes && original_folder == Some(folder);

            let changes = Arc::new(PendingChanges::new(deletes));
            *self.changes.lock().unwrap() = Some(changes.clone());
            let path = self.folder.to_path_buf();
            let watcher_changes = changes.clone();
            let watcher = spawn_blocking(move || Watcher::begin(&path, &watcher_changes)).await;
            let watcher = match watcher.expect("watching a folder does not panic") {
                Ok(watcher) => watcher,
                // The folder vanished or was replaced a moment ago.
                Err(_) if identity(self.folder).await != Some(folder) => continue,
                Err(error) => {
                    let message = format!("cannot watch {}: {error}", self.folder.display());
                    let next = "without --watch, the command stores what is there now";
                    return Err(Error::new(Kind::File, message, next));
                }
            };
            self.announce(&watcher);
            if self.deletes && !deletes {
                self.console.warn("the folder was replaced: nothing is deleted until you start this again");
            }

            tokio::select! {
                result = self.scan(&changes, deletes) => return result,
                result = self.follow(&changes, deletes) => return result,
                () = self.maintain(watcher, folder) => {}
            }
            self.console.warn(&format!(
                "{} is gone or was replaced; nothing is deleted, and the watch resumes when it is back",
                self.folder.display()
            ));
        }
    }

    /// Tells the user about the changes that an interrupted watch has left unsynced, if any.
    pub fn report_unfinished(&self) {
        let Some(changes) = &*self.changes.lock().unwrap() else { return };
        let paths = changes.update_queue(|queue| queue.unfinished_paths());
        if paths > 0 {
            let count = counted(paths as u64, "changed file");
            self.console.warn(&format!("not synced yet: {count}; the next `sync` catches up"));
        }
    }

    /// Tells the user whether the folder is watched or polled.
    fn announce(&self, watcher: &Watcher) {
        let folder = self.folder.display();
        self.console.message(&match watcher.polls_because {
            None => format!("watching {folder}; Ctrl+C ends this"),
            Some(why) => format!("polling {folder} every few seconds, because {why}; Ctrl+C ends this"),
        });
    }

    /// Periodically extends the watch to new mounts and to paths that have become readable. Returns when the
    /// folder has vanished or was replaced.
    async fn maintain(&self, mut watcher: Watcher, known: FolderIdentity) {
        let mut is_failing = false;
        loop {
            sleep(FOLDER_CHECK_INTERVAL).await;
            if identity(self.folder).await != Some(known) {
                return;
            }

            let history = self.history.clone();
            let old_polling_reason = watcher.polls_because;
            let maintenance = spawn_blocking(move || {
                let mounts = MountTable::read();
                history.observe_mounts(mounts.clone());
                (watcher.maintain(mounts), watcher)
            });
            let result;
            (result, watcher) = maintenance.await.expect("watching a folder does not panic");

            let was_failing = std::mem::replace(&mut is_failing, result.is_err());
            match result {
                Ok(()) if was_failing || watcher.polls_because != old_polling_reason => {
                    self.announce(&watcher)
                }
                Err(error) if !was_failing => {
                    self.console.warn(&format!("cannot watch {}: {error}; retrying", self.folder.display()));
                }
                _ => {}
            }
        }
    }

    /// Scans the whole folder whenever that is due.
    async fn scan(&self, changes: &Arc<PendingChanges>, deletes: bool) -> Result<(), Error> {
        let mut outage = Outage { console: self.console, last_pause: None };
        let mut last_refusal = None;
        loop {
            changes.wait(|queue, now| queue.take_scan(now).then_some(())).await;

            let mut withheld = WithheldKeys::default();
            let mut report = TransferReport::default();
            self.history.survey(self.folder).await;
            let walk = Walk::within(self.folder, Vec::new(), self.exclude);
            let mut result = self.send(walk, changes, &mut report).await;
            if result.is_ok() && deletes {
                result = self
                    .pruner(Some(changes), &FilesBar::hidden())
                    .prune(b"", DeletionEvidence::None, &mut withheld, &mut report)
                    .await;
            }

            if !report.is_empty() {
                self.console.message(&report.summary(&TransferAction::Stored(self.prefix)));
            }
            self.show_notices(&report).await;

            if let Err(error) = result {
                let pause = outage.pause(error)?;
                changes.update_queue(|queue| queue.scan(Instant::now() + pause));
                continue;
            }
            outage.end();

            let refusal = withheld.refusal(self.folder, self.prefix, self.exclude);
            if let Some(new) = &refusal
                && refusal != last_refusal
            {
                self.console.fail(new);
            }
            last_refusal = refusal;
        }
    }

    /// Runs the queue's jobs as they become due. During an outage, it puts their paths back into the queue.
    async fn follow(&self, changes: &Arc<PendingChanges>, deletes: bool) -> Result<(), Error> {
        let mut outage = Outage { console: self.console, last_pause: None };
        let last_files = LastFiles::default();
        let mut jobs = FuturesUnordered::new();
        loop {
            let JobOutcome { paths, changed_paths, result } = tokio::select! {
                job = changes.wait(|queue, now| queue.take_job(now)) => {
                    jobs.push(self.run_job(job, changes, &last_files, deletes));
                    continue;
                }
                Some(outcome) = jobs.next() => outcome,
            };

            let now = Instant::now();
            if let Err(error) = result {
                let retry_at = now + outage.pause(error)?;
                changes.update_queue(|queue| paths.iter().for_each(|path| queue.put_back(path, retry_at)));
            } else if !paths.is_empty() {
                outage.end();
                changes.update_queue(|queue| {
                    for path in &paths {
                        if changed_paths.contains(path) {
                            queue.finish_changed(path, now);
                        } else {
                            queue.finish(path, now);
                        }
                    }
                });
            }
        }
    }

    /// Prints how to undo the changes in `report` and, after the first pictures, the hint about their bucket.
    async fn show_notices(&self, report: &TransferReport) {
        report.changes.report(self.client, self.console).await;
        if report.has_media && !self.has_hinted.swap(true, Ordering::Relaxed) {
            bucket_hint::show(self.client, self.prefix, self.console).await;
        }
    }

    /// Brings the cluster up to date with those paths of a job that belong in its lane.
    async fn run_job(
        &self,
        job: Job,
        changes: &Arc<PendingChanges>,
        last_files: &LastFiles,
        deletes: bool,
    ) -> JobOutcome {
        let folder = self.folder.to_path_buf();
        let exclude = self.exclude.clone();
        let inspections = spawn_blocking(move || {
            let now = SystemTime::now();
            job.paths.into_iter().map(|due| inspect(&folder, &exclude, due, now)).collect()
        });
        let mut inspections: Vec<Inspection> = inspections.await.expect("looking at files does not panic");

        for inspection in inspections.iter().filter(|inspection| inspection.is_denied) {
            if deletes {
                self.history.unstored.add_unreadable(&inspection.due.path);
            }
            changes.deny(inspection.due.path.clone());
        }

        if job.lane == Lane::Small {
            self.queue_fresh_files(&inspections, changes).await;
        }

        let now = Instant::now();
        changes.update_queue(|queue| {
            inspections.retain(|inspection| queue.triage(&inspection.due.path, inspection.finding, now));
            if job.lane != Lane::Deletions && !inspections.is_empty() {
                for path in last_files.take() {
                    queue.record_unless_queued(path, ChangeKind::Removed, now);
                }
            }
        });
        let paths: Vec<PathBuf> = inspections.iter().map(|inspection| inspection.due.path.clone()).collect();
        let files = inspections.iter().filter_map(|inspection| inspection.file.as_ref());
        let sizes: Vec<(PathBuf, u64)> = files.map(|file| (file.path.clone(), file.size)).collect();

        let mut report = TransferReport::default();
        let result = match job.lane {
            Lane::Small | Lane::Large | Lane::OldFiles => self.send_files(inspections, &mut report).await,
            Lane::Folders => self.send_folders(&paths, changes, &mut report).await,
            Lane::Deletions => self.prune_paths(inspections, changes, last_files, &mut report).await,
        };
        self.show_notices(&report).await;
        let changed_paths = if report.failed > 0 { with_other_size(sizes).await } else { Vec::new() };
        JobOutcome { paths, changed_paths, result }
    }

    /// Queues the files that have just been written into new folders. They had no event if they came before their
    /// folder's watch, and the folder itself may have to wait for a video.
    async fn queue_fresh_files(&self, inspections: &[Inspection], changes: &Arc<PendingChanges>) {
        for inspection in
            inspections.iter().filter(|inspection| matches!(inspection.finding, Finding::Folder))
        {
            let path = &inspection.due.path;
            let walk = Walk::within(path, folder_name(self.folder, path), self.exclude);
            let changes = changes.clone();
            let look = move || {
                for entry in walk.take(EARLY_ENTRIES_MAX) {
                    if let WalkEntry::File(file) = entry {
                        queue_if_fresh(&file, &changes);
                    }
                }
            };
            spawn_blocking(look).await.expect("looking at files does not panic");
        }
    }

    /// Stores files. One that cannot be stored is named, and tried again when it changes or becomes readable.
    async fn send_files(
        &self,
        inspections: Vec<Inspection>,
        report: &mut TransferReport,
    ) -> Result<(), Error> {
        let mut files: Vec<_> = inspections.into_iter().filter_map(|inspection| inspection.file).collect();
        files.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        let bar = FilesBar::hidden();
        let sender = FileSender { room_timeout: LANE_ROOM_TIMEOUT, ..self.sender(&bar) };
        sender.send(files.into_iter().map(WalkEntry::File), report).await
    }

    async fn send_folders(
        &self,
        paths: &[PathBuf],
        changes: &Arc<PendingChanges>,
        report: &mut TransferReport,
    ) -> Result<(), Error> {
        for path in paths {
            self.send(Walk::within(path, folder_name(self.folder, path), self.exclude), changes, report)
                .await?;
        }
        Ok(())
    }

    /// Deletes the keys at and below these paths whose files are gone.
    async fn prune_paths(
        &self,
        inspections: Vec<Inspection>,
        changes: &PendingChanges,
        last_files: &LastFiles,
        report: &mut TransferReport,
    ) -> Result<(), Error> {
        let mut withheld = WithheldKeys::default();
        let bar = FilesBar::hidden();
        let pruner = self.pruner(Some(changes), &bar);

        // In reverse order, so that the files of a folder come before the folder.
        for Inspection { due, finding, .. } in inspections.into_iter().rev() {
            let name = name_of(self.folder, &due.path);
            let deleted_before = report.deleted;
            let withheld_before = withheld.keys();
            let renamed_before = withheld.renamed;
            if due.change_kind == ChangeKind::Removed && matches!(finding, Finding::Gone) {
                pruner.prune(&name, DeletionEvidence::Observed, &mut withheld, report).await?;
            }

            if withheld.keys() > withheld_before {
                last_files.borrow_mut().push(due.path);
            } else if report.deleted == deleted_before && withheld.renamed == renamed_before {
                // No key was affected so far. The path may be or have been a folder, so include the keys below it.
                pruner.prune(&name, DeletionEvidence::None, &mut withheld, report).await?;
            }
        }

        if let Some(refusal) = withheld.refusal(self.folder, self.prefix, self.exclude) {
            self.console.fail(&refusal);
        }
        Ok(())
    }

    /// Stores the files of a walk. Files that may still be written to are queued instead, and unreadable
    /// paths are remembered for another attempt.
    async fn send(
        &self,
        walk: Walk,
        changes: &Arc<PendingChanges>,
        report: &mut TransferReport,
    ) -> Result<(), Error> {
        let bar = FilesBar::hidden();
        let sender = FileSender { claims: Some(changes), ..self.sender(&bar) };

        let changes = changes.clone();
        let at_rest = walk.filter(move |entry| {
            match entry {
                WalkEntry::File(file) if queue_if_fresh(file, &changes) => return false,
                WalkEntry::File(file) if is_denied(&file.path) => changes.deny(file.path.clone()),
                WalkEntry::Failed(path, error) if error.kind() == ErrorKind::PermissionDenied => {
                    changes.deny(path.clone())
                }
                _ => {}
            }
            true
        });

        sender.send(at_rest, report).await
    }

    fn pruner<'b>(&'b self, changes: Option<&'b PendingChanges>, bar: &'b FilesBar) -> KeyPruner<'b> {
        KeyPruner {
            client: self.client,
            folder: self.folder,
            prefix: self.prefix,
            history: self.history,
            exclude: self.exclude,
            changes,
            reports_each: true,
            is_dry_run: false,
            console: self.console,
            bar,
        }
    }

    fn sender<'b>(&'b self, bar: &'b FilesBar) -> FileSender<'b> {
        FileSender {
            client: self.client,
            prefix: self.prefix,
            is_only_new: false,
            evicts_newer: false,
            is_watching: true,
            room_timeout: self.room_timeout,
            inventory: None,
            roots: None,
            claims: None,
            is_dry_run: false,
            unstored: self.deletes.then_some(&self.history.unstored),
            console: self.console,
            bar,
        }
    }
}

impl Outage<'_> {
    /// Returns how long to wait until the next attempt, or gives `error` back if waiting does not help.
    fn pause(&mut self, error: Error) -> Result<Duration, Error> {
        if !matches!(error.kind, Kind::NotExecuted | Kind::Unknown) {
            return Err(error);
        }

        let pause = match self.last_pause {
            Some(pause) => (2 * pause).min(LONGEST_PAUSE),
            None => {
                self.console.warn(&format!("{}; the files wait here until it works again", error.message));
                FIRST_PAUSE
            }
        };
        self.last_pause = Some(pause);
        Ok(pause)
    }

    fn end(&mut self) {
        if self.last_pause.take().is_some() {
            self.console.warn("the cluster works again");
        }
    }
}

/// Queues a file that a walk has found, if it may still be written to. Returns whether it did.
fn queue_if_fresh(file: &LocalFile, changes: &PendingChanges) -> bool {
    let is_fresh = may_change(file.modified, ChangeKind::Changed.pause(), SystemTime::now());
    if is_fresh {
        changes.update_queue(|queue| {
            queue.record_unless_queued(file.path.clone(), ChangeKind::Changed, Instant::now())
        });
    }
    is_fresh
}

/// Returns the paths of those files that no longer have the given size.
async fn with_other_size(mut files: Vec<(PathBuf, u64)>) -> Vec<PathBuf> {
    let look = move || {
        files.retain(|(path, size)| metadata(path).is_ok_and(|meta| meta.len() != *size));
        files.into_iter().map(|(path, _)| path).collect()
    };
    spawn_blocking(look).await.expect("looking at files does not panic")
}

/// Device, inode and creation time of a folder. The time is needed because the inode of a removed folder is
/// reused at once.
type FolderIdentity = (u64, u64, Option<SystemTime>);

/// Identifies the folder that is at this path now; `None` if there is none, or it cannot be examined. A
/// mounted disk and its bare mount point have different identities.
async fn identity(folder: &Path) -> Option<FolderIdentity> {
    let folder = folder.to_path_buf();
    // A disk of another machine may not answer for a long time.
    let meta =
        spawn_blocking(move || metadata(folder)).await.expect("looking at a folder does not panic").ok()?;
    meta.is_dir().then(|| (meta.dev(), meta.ino(), meta.created().ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_cluster_is_waited_for() {
        let console = Console::new(crate::terminal::console::Format::Text, true);
        let mut outage = Outage { console: &console, last_pause: None };
        let mut pause = |kind| outage.pause(Error::new(kind, "m", ""));
        assert_eq!(pause(Kind::NotExecuted), Ok(FIRST_PAUSE));
        assert_eq!(pause(Kind::Unknown), Ok(2 * FIRST_PAUSE));
        for _ in 0..8 {
            pause(Kind::NotExecuted).unwrap();
        }
        assert_eq!(pause(Kind::NotExecuted), Ok(LONGEST_PAUSE));
        assert!(pause(Kind::Rejected).is_err());
    }
}
