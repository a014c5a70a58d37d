//! `sync --watch`: stores the files of a folder as they appear, until the user ends the command.
//!
//! `watcher` records changed paths in the `queue`, and this module syncs them. A *scan* syncs the whole
//! folder instead. To *prune* is to delete the keys whose files are gone; keys in doubt are *withheld*.
//!
//! Promises:
//! - A file is stored soon after its writer has closed it, or after it was renamed into the folder. It does
//!   not wait for a running scan of the whole folder.
//! - While the cluster is unavailable, the files wait in the folder, and this program remembers a limited
//!   number of them. If there are more, or if the kernel has missed some, the whole folder is scanned.
//! - If the folder vanishes, as with an unplugged disk, nothing is deleted, and the watch goes on when it is
//!   back. If another folder has replaced it, files are stored, and none is deleted.
//! - Disks that are mounted in the folder later, and files and folders that become readable later, are found
//!   within seconds.

mod queue;
mod watcher;

use std::fs::{metadata, symlink_metadata};
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::{
    bucket_hint,
    exclude::Exclude,
    files::{
        mounts::MountTable,
        prune::{DeletionEvidence, KeyPruner, SyncHistory, WithheldKeys, has_files},
        report::{TransferAction, TransferReport},
        send::FileSender,
        walk::{LocalFile, Walk, WalkEntry},
    },
    terminal::{console::Console, files_bar::FilesBar},
};
use client::{Client, Error, Kind};
use queue::ChangeKind;
use watcher::{PendingChanges, Watcher, is_denied};

/// How often the folder itself, the mounts in it and its unreadable paths are checked.
const FOLDER_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The first pause between attempts while the cluster is unavailable. It doubles up to `LONGEST_PAUSE`.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);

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
    pub console: &'a Console,
}

/// The backoff during an outage of the cluster. Reports the start and the end of the outage once each.
struct Outage<'a> {
    console: &'a Console,
    /// `None` while the cluster works.
    last_pause: Option<Duration>,
}

/// The changed paths, grouped by their present state on the disk.
#[derive(Default)]
struct ClassifiedPaths {
    files: Vec<LocalFile>,
    folders: Vec<PathBuf>,
    gone: Vec<(PathBuf, ChangeKind)>,
    /// Paths that this user may not read. Such a file can also be in `files`, so that its error is reported.
    denied: Vec<PathBuf>,
    /// Files that were modified too recently to be stored yet.
    still_changing: Vec<(PathBuf, ChangeKind)>,
}

impl FolderWatch<'_> {
    /// Watches and syncs the folder. Returns only with an error that waiting does not fix.
    pub async fn run(&self) -> Result<(), Error> {
        let original_folder = identity(self.folder).await;

        // Refuse to start if the folder is empty but has keys: most likely its disk is not mounted yet. A
        // service manager starts the command again.
        if self.deletes && !has_files(self.folder) {
            match self
                .pruner(&FilesBar::hidden())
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

            let changes = Arc::new(PendingChanges::default());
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

            // Delete only for the original folder. Checking for an empty one is not enough, because a program
            // may have written to the mount point of an unplugged disk.
            let deletes = self.deletes && original_folder == Some(folder);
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
                history.mounts.lock().unwrap().update(mounts.clone());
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
                    .pruner(&FilesBar::hidden())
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

    /// Syncs single paths as their changes become due. During an outage, it puts them back into the queue.
    async fn follow(&self, changes: &Arc<PendingChanges>, deletes: bool) -> Result<(), Error> {
        let mut outage = Outage { console: self.console, last_pause: None };
        let mut last_files = Vec::new();
        loop {
            let due =
                changes.wait(|queue, now| Some(queue.take_due(now)).filter(|due| !due.is_empty())).await;

            let mut report = TransferReport::default();
            let result = self.sync_paths(due.clone(), &mut last_files, changes, deletes, &mut report).await;
            self.show_notices(&report).await;

            match result {
                Ok(()) => outage.end(),
                Err(error) => {
                    let now = Instant::now();
                    let retry_at = now + outage.pause(error)?;
                    changes.update_queue(|queue| {
                        due.into_iter()
                            .for_each(|(path, change_kind)| queue.put_back(path, change_kind, now, retry_at))
                    });
                }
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

    /// Brings the cluster up to date with the paths in `due`.
    ///
    /// `last_files` carries over the deleted files whose keys were withheld, typically because the deletion
    /// left the folder empty. They are queued again as soon as a file or a folder appears.
    async fn sync_paths(
        &self,
        mut due: Vec<(PathBuf, ChangeKind)>,
        last_files: &mut Vec<PathBuf>,
        changes: &Arc<PendingChanges>,
        deletes: bool,
        report: &mut TransferReport,
    ) -> Result<(), Error> {
        due.retain(|(path, _)| !self.exclude.has(&name_of(self.folder, path)));
        let folder = self.folder.to_path_buf();
        let mut classified = spawn_blocking(move || classify(&folder, due, SystemTime::now()))
            .await
            .expect("looking at files does not panic");
        classified.folders.retain(|path| !self.exclude.has(&self.folder_name(path)));

        let now = Instant::now();
        changes.update_queue(|queue| {
            classified
                .still_changing
                .into_iter()
                .for_each(|(path, change_kind)| queue.record(path, change_kind, now))
        });
        for path in classified.denied {
            if deletes {
                self.history.unstored.add_unreadable(&path);
            }
            changes.deny(path);
        }
        if !classified.files.is_empty() || !classified.folders.is_empty() {
            changes.update_queue(|queue| {
                last_files.drain(..).for_each(|path| queue.put_back(path, ChangeKind::Removed, now, now))
            });
        }

        // A file that cannot be stored is named, and tried again when it changes or becomes readable.
        let mut withheld = WithheldKeys::default();
        let bar = FilesBar::hidden();
        let pruner = self.pruner(&bar);
        self.sender(&bar).send(classified.files.into_iter().map(WalkEntry::File), report).await?;
        for path in &classified.folders {
            let walk = Walk::within(path, self.folder_name(path), self.exclude);
            self.send(walk, changes, report).await?;
        }

        if !deletes {
            return Ok(());
        }
        // In reverse order, so that the files of a folder come before the folder.
        for (path, change_kind) in classified.gone.into_iter().rev() {
            let name = name_of(self.folder, &path);
            let deleted_before = report.deleted;
            let withheld_before = withheld.keys();
            let renamed_before = withheld.renamed;
            if change_kind == ChangeKind::Removed {
                pruner.prune(&name, DeletionEvidence::Observed, &mut withheld, report).await?;
            }

            if withheld.keys() > withheld_before {
                last_files.push(path);
            } else if report.deleted == deleted_before && withheld.renamed == renamed_before {
                // No key was affected so far. The path may have been a folder, so include the keys below it.
                pruner.prune(&name, DeletionEvidence::None, &mut withheld, report).await?;
            }
        }

        // A folder may have replaced a file or another folder.
        for path in &classified.folders {
            pruner.prune(&name_of(self.folder, path), DeletionEvidence::None, &mut withheld, report).await?;
        }

        if let Some(refusal) = withheld.refusal(self.folder, self.prefix, self.exclude) {
            self.console.fail(&refusal);
        }
        Ok(())
    }

    /// Returns the name of a subfolder below the prefix, with a trailing slash.
    fn folder_name(&self, path: &Path) -> Vec<u8> {
        [&name_of(self.folder, path)[..], b"/"].concat()
    }

    /// Stores the files of a walk. Files that may still be written to are queued instead, and unreadable
    /// paths are remembered for another attempt.
    async fn send(
        &self,
        walk: Walk,
        changes: &Arc<PendingChanges>,
        report: &mut TransferReport,
    ) -> Result<(), Error> {
        let changes = changes.clone();
        let at_rest = walk.filter(move |entry| {
            match entry {
                WalkEntry::File(file)
                    if may_change(file.modified, ChangeKind::Changed.pause(), SystemTime::now()) =>
                {
                    changes.update_queue(|queue| queue.record_found(file.path.clone(), Instant::now()));
                    return false;
                }
                WalkEntry::File(file) if is_denied(&file.path) => changes.deny(file.path.clone()),
                WalkEntry::Failed(path, error) if error.kind() == ErrorKind::PermissionDenied => {
                    changes.deny(path.clone())
                }
                _ => {}
            }
            true
        });

        self.sender(&FilesBar::hidden()).send(at_rest, report).await
    }

    fn pruner<'b>(&'b self, bar: &'b FilesBar) -> KeyPruner<'b> {
        KeyPruner {
            client: self.client,
            folder: self.folder,
            prefix: self.prefix,
            history: self.history,
            exclude: self.exclude,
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
            inventory: None,
            roots: None,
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

/// Returns `path` relative to `folder`, which is its name below the prefix.
fn name_of(folder: &Path, path: &Path) -> Vec<u8> {
    path.strip_prefix(folder).unwrap_or(path).as_os_str().as_bytes().to_vec()
}

/// Looks up each changed path on the disk. Symbolic links and special files are ignored.
fn classify(folder: &Path, due: Vec<(PathBuf, ChangeKind)>, now: SystemTime) -> ClassifiedPaths {
    let mut classified = ClassifiedPaths::default();
    for (path, change_kind) in due {
        let meta = match symlink_metadata(&path) {
            Ok(meta) => meta,
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                classified.gone.push((path, change_kind));
                continue;
            }
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                classified.denied.push(path);
                continue;
            }
            // The next scan of the whole folder reports it.
            Err(_) => continue,
        };

        let modified = meta.modified().unwrap_or(SystemTime::UNIX_EPOCH);
        if meta.is_dir() {
            classified.folders.push(path);
        } else if meta.is_file()
            && change_kind != ChangeKind::Ended
            && may_change(modified, change_kind.pause(), now)
        {
            classified.still_changing.push((path, change_kind));
        } else if meta.is_file() {
            if is_denied(&path) {
                classified.denied.push(path.clone());
            }
            let name = name_of(folder, &path);
            let size = meta.len();
            classified.files.push(LocalFile { name, path, size, modified });
        }
    }

    classified.files.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    // Changes of the watched folder itself are left to `maintain`.
    classified.folders.retain(|path| path != folder);
    classified.gone.retain(|(path, _)| path != folder);
    classified
}

/// Returns whether the last change is less than `pause` away from `now`, so that another one may follow. A
/// time far in the future comes from another clock, and must not hold the file back.
fn may_change(modified: SystemTime, pause: Duration, now: SystemTime) -> bool {
    now.duration_since(modified).unwrap_or_else(|error| error.duration()) < pause
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_sorted_by_what_they_are_now() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().to_path_buf();
        std::fs::create_dir_all(dir.join("sea")).unwrap();
        let hour_ago = SystemTime::now() - Duration::from_secs(3_600);
        let now = SystemTime::now();
        for (name, modified) in [("b", hour_ago), ("a", now), ("growing", now)] {
            std::fs::write(dir.join(name), "v").unwrap();
            let file = std::fs::File::options().write(true).open(dir.join(name)).unwrap();
            file.set_modified(modified).unwrap();
        }
        std::os::unix::fs::symlink("a", dir.join("link")).unwrap();

        let due = [
            ("b", ChangeKind::Changed),
            ("a", ChangeKind::Ended),
            ("growing", ChangeKind::Changed),
            ("sea", ChangeKind::Ended),
            ("sea/gone", ChangeKind::Ended),
            ("link", ChangeKind::Ended),
        ];
        let due = due
            .map(|(name, change_kind)| (dir.join(name), change_kind))
            .into_iter()
            .chain([(dir.clone(), ChangeKind::Ended)]);
        let classified = classify(&dir, due.collect(), now);

        let names: Vec<&[u8]> = classified.files.iter().map(|file| &file.name[..]).collect();
        assert_eq!(names, [b"a", b"b"]);
        assert_eq!(classified.folders, [dir.join("sea")]);
        assert_eq!(classified.gone, [(dir.join("sea/gone"), ChangeKind::Ended)]);
        assert_eq!(classified.still_changing, [(dir.join("growing"), ChangeKind::Changed)]);
    }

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
