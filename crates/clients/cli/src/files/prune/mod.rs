//! Deletes keys whose files are not in the folder any more.
//!
//! Promises:
//! - A key is deleted only if its file is certainly missing. Where the folder looks like an unplugged disk,
//!   or cannot be read, the keys are held back and counted; the other keys are still deleted.
//! - Keys that were held back for an empty folder remain held while the command runs, even if files appear in
//!   it: a camera goes on writing to the mount point.
//! - A key stays if its file may have been renamed to one that was not uploaded ([`UnstoredFiles`]).
//! - Except in a watch, a key stays if it may be the only copy of a file that has vanished during the run
//!   ([`Inventory`]).
//! - In a watch, a key stays while the removal of its file is queued, and is deleted in its turn.
//! - A key that was written after it was listed stays, and so does one that is excluded.

mod decision;
mod inventory;
mod known_folders;
mod local;
#[cfg(test)]
mod properties;
mod seen_mounts;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use tokio::task::{JoinError, JoinSet, spawn_blocking};

use crate::{
    files::{
        changes::PendingChanges,
        exclude::Exclude,
        mounts::{MountTable, MountTracker},
        report::{TransferReport, is_fatal},
        unstored::UnstoredFiles,
    },
    json_output,
    terminal::{
        console::Console, escape::escape, files_bar::FilesBar, program::program, quote::quote, text::counted,
    },
};
use client::{Client, Condition, Deleted, Error, Item, Kind, home};
pub use decision::DeletionEvidence;
use decision::{HoldReason, PruneAction, decide};
pub use inventory::{Inventory, VanishedFiles};
#[cfg(test)]
pub use known_folders::RECORDS_MAX;
pub use known_folders::forget_oldest;
use local::LocalFolder;
pub use local::has_files;
use seen_mounts::SeenMounts;

/// Maximum number of deletes in flight.
const DELETES_MAX: usize = 64;
/// Maximum number of folders in a message.
const NAMED_MAX: usize = 5;

/// The result of a delete, and the key that it was for.
type DeleteResult = (Result<Deleted, Error>, Item);

/// Deletes the keys below `prefix` that have no file in `folder`.
pub struct KeyPruner<'a> {
    pub client: &'a Client,
    pub folder: &'a Path,
    pub prefix: &'a [u8],
    pub history: &'a Arc<SyncHistory>,
    pub exclude: &'a Exclude,
    /// The queue of a running watch.
    pub changes: Option<&'a PendingChanges>,
    /// Whether to print a message for each deleted key, as a watch does.
    pub reports_each: bool,
    /// Whether to only print what would be deleted.
    pub is_dry_run: bool,
    pub console: &'a Console,
    pub bar: &'a FilesBar,
}

/// The command's observations of disks and files since its start.
pub struct SyncHistory {
    mounts: Mutex<MountTracker>,
    /// The mount points of earlier runs; `None` for a user without a home directory.
    seen_mounts: Option<SeenMounts>,
    /// The path of their record, if it was damaged or unreadable at the start.
    unusable_record: Option<PathBuf>,
    pub unstored: UnstoredFiles,
    /// The empty folders that earlier runs saw to be ordinary: they had files, and were not mount points.
    ordinary: Mutex<BTreeSet<PathBuf>>,
    /// The folders that were found empty, each with the newest revision among the keys held back for it.
    emptied: Mutex<BTreeMap<PathBuf, u64>>,
}

/// Counts the keys that were held back: their files were not found, but may still exist.
#[derive(Default)]
pub struct WithheldKeys {
    /// The number of keys for each doubtful path and reason.
    counts: BTreeMap<(PathBuf, HoldReason), u64>,
    /// The number of further keys whose files may have been renamed to one that is not stored.
    pub renamed: u64,
    /// One of those unstored files, as an example.
    successor: Option<PathBuf>,
}

impl KeyPruner<'_> {
    /// Deletes the keys at and below `within`, a path in the folder, whose files are missing.
    pub async fn prune(
        &self,
        within: &[u8],
        evidence: DeletionEvidence,
        withheld: &mut WithheldKeys,
        report: &mut TransferReport,
    ) -> Result<(), Error> {
        self.run(within, evidence, None, withheld, report).await.map(drop)
    }

    /// Lists the keys at and below `within`, and deletes those whose files are certainly missing. Returns how
    /// many were spared because of `vanished` files. A watch passes `None` for these.
    async fn run(
        &self,
        within: &[u8],
        evidence: DeletionEvidence,
        vanished: Option<&VanishedFiles>,
        withheld: &mut WithheldKeys,
        report: &mut TransferReport,
    ) -> Result<u64, Error> {
        let is_watching = vanished.is_none();
        let mut spared = 0;
        let start = [self.prefix, within].concat();
        let mut listing = self.client.list(&start, b"", None);
        let mut deletes = JoinSet::new();

        while let Some(mut page) = listing.next_page().await? {
            // The listing also has siblings whose names merely begin with `within`. An observed deletion
            // applies only to the exact key, and not to keys below it.
            page.retain(|item| match item.key.get(start.len()) {
                None => true,
                Some(next) => evidence != DeletionEvidence::Observed && (within.is_empty() || *next == b'/'),
            });
            page.retain(|item| !self.exclude.has(&item.key[self.prefix.len()..]));
            report.changes.deleted.listed_at(listing.now());

            let folder = self.folder.to_path_buf();
            let prefix_len = self.prefix.len();
            let history = self.history.clone();
            let decisions =
                spawn_blocking(move || history.decide_page(&folder, prefix_len, page, evidence, is_watching))
                    .await;

            for (item, verdict) in decisions.expect("looking at files does not panic") {
                let name = &item.key[self.prefix.len()..];
                if verdict != PruneAction::Keep && vanished.is_some_and(|files| files.is_unreported(name)) {
                    report.add_vanished(&item.key, self.folder.join(OsStr::from_bytes(name)), self.console);
                }

                match verdict {
                    PruneAction::Keep => {}
                    // The file may have been renamed, and its own deletion waits for the new name's upload.
                    PruneAction::Delete if self.is_removal_queued(name) => {}
                    PruneAction::Delete
                        if vanished.is_some_and(|files| files.spares(name, item.meta.size)) =>
                    {
                        spared += 1
                    }
                    PruneAction::Renamed(path) => {
                        withheld.renamed += 1;
                        withheld.successor.get_or_insert(path);
                    }
                    PruneAction::Hold(path, reason) => {
                        *withheld.counts.entry((path, reason)).or_default() += 1
                    }
                    PruneAction::Delete if self.is_dry_run => self.report_deleted(&item.key, report),
                    PruneAction::Delete => {
                        while deletes.len() >= DELETES_MAX {
                            self.record_result(deletes.join_next().await, report)?;
                        }
                        let client = self.client.clone();
                        deletes.spawn(async move {
                            let condition = Condition::Revision(item.meta.modify_revision);
                            (client.delete(&item.key, Some(condition)).await, item)
                        });
                    }
                }
            }
        }

        while !deletes.is_empty() {
            self.record_result(deletes.join_next().await, report)?;
        }
        Ok(spared)
    }

    fn is_removal_queued(&self, name: &[u8]) -> bool {
        self.changes
            .is_some_and(|changes| changes.is_removal_queued(&self.folder.join(OsStr::from_bytes(name))))
    }

    /// Prunes the whole folder. Fails if keys were held back. `vanished` is `None` in a watch.
    pub async fn prune_all(
        &self,
        evidence: DeletionEvidence,
        vanished: Option<&VanishedFiles>,
        report: &mut TransferReport,
    ) -> Result<(), Error> {
        let mut withheld = WithheldKeys::default();
        let spared = self.run(b"", evidence, vanished, &mut withheld, report).await?;

        // Not a failure: files vanish from a camera's folder during every run, and there is nothing to fix.
        if spared > 0 {
            let keys = counted(spared, "key");
            let warning = format!(
                "rusty-kv: warning: {keys} not deleted, because files of the same name or size vanished during this run"
            );
            self.bar.print_above(|| self.console.warn(&warning));
        }
        withheld.refusal(self.folder, self.prefix, self.exclude).map_or(Ok(()), Err)
    }

    /// Counts and prints a key that was deleted, or would be in a dry run.
    fn report_deleted(&self, key: &[u8], report: &mut TransferReport) {
        report.deleted += 1;
        if self.is_dry_run {
            report.record_print_result(self.bar.print_above(|| self.console.would("delete", key)));
        } else {
            report.changes.deleted.add(key);
        }
        if self.reports_each {
            self.bar.print_above(|| self.console.message(&format!("deleted {}", escape(key))));
        }

        let line =
            json_output::Write { dry_run: self.is_dry_run, ..json_output::write(key, "deleted", None) };
        report.record_print_result(self.console.json(&line));
    }

    /// Reports a finished delete. Fails only if its error would hit the other keys too.
    fn record_result(
        &self,
        joined: Option<Result<DeleteResult, JoinError>>,
        report: &mut TransferReport,
    ) -> Result<(), Error> {
        let Some(joined) = joined else { return Ok(()) };
        let (result, item) = joined.expect("a delete does not panic");
        match result {
            Ok(Deleted::Done) => self.report_deleted(&item.key, report),
            Ok(Deleted::Absent | Deleted::ConditionFalse(_)) => {}
            Err(error) if is_fatal(&error) => return Err(error),
            Err(error) => {
                report.fail(&error);
                self.bar.print_above(|| self.console.fail(&error));
            }
        }
        Ok(())
    }
}

impl SyncHistory {
    pub fn begin(folder: &Path, prefix: &[u8], exclude: &Exclude) -> Arc<SyncHistory> {
        let seen_mounts = home::state().map(|state| SeenMounts::new(&state, folder, prefix, exclude));
        let mut mounts = MountTracker::read();
        let mut unusable_record = None;
        if let Some(seen) = &seen_mounts {
            match seen.expected() {
                Ok(points) => mounts.expect_disks(points),
                Err(_) => unusable_record = Some(seen.path().into()),
            }
        }

        Arc::new(SyncHistory {
            mounts: Mutex::new(mounts),
            seen_mounts,
            unusable_record,
            unstored: UnstoredFiles::default(),
            ordinary: Mutex::default(),
            emptied: Mutex::default(),
        })
    }

    /// Notes the current mounts, for this run and for later ones. Blocks on the file system.
    pub fn observe_mounts(&self, now: MountTable) {
        let mounted: Vec<PathBuf> = now.points().cloned().collect();
        self.mounts.lock().unwrap().update(now);
        if let Some(Err(error)) = self.seen_mounts.as_ref().map(|seen| seen.record(&mounted)) {
            log::debug!("cannot keep a record of the mount points: {error}");
        }
    }

    /// Stops expecting the disks that are missing now, once the user has confirmed that their files are gone.
    pub async fn retire_bare_mounts(self: &Arc<Self>) {
        let history = self.clone();
        let retired = spawn_blocking(move || {
            let mounted: Vec<PathBuf> = MountTable::read().points().cloned().collect();
            // After a failure, the next deletion just needs `--yes` again.
            if let Some(Err(error)) = history.seen_mounts.as_ref().map(|seen| seen.retire_bare(&mounted)) {
                log::debug!("cannot retire the mount points: {error}");
            }
        });
        retired.await.expect("looking at files does not panic");
    }

    /// Records for later runs the mount points, and which subfolders are ordinary, and learns the latter from
    /// earlier ones. Even a run that deletes nothing must call this before it uploads, because a folder may
    /// have become a mount point.
    pub async fn survey(self: &Arc<Self>, folder: &Path) {
        let history = self.clone();
        let folder = folder.to_path_buf();
        let surveyed = spawn_blocking(move || {
            history.observe_mounts(MountTable::read());
            let emptied = home::state().and_then(|state| {
                let emptied = known_folders::update(&state.join("sync"), &folder);
                emptied.inspect_err(|error| log::debug!("cannot keep a record of the folders: {error}")).ok()
            });
            *history.ordinary.lock().unwrap() = emptied.unwrap_or_default();
        });
        surveyed.await.expect("looking at files does not panic");
    }

    /// Decides on each key of a page, from the folder's state and this history. Blocks on the file system.
    fn decide_page(
        &self,
        folder: &Path,
        prefix_len: usize,
        page: Vec<Item>,
        evidence: DeletionEvidence,
        is_watching: bool,
    ) -> Vec<(Item, PruneAction)> {
        let ordinary = self.ordinary.lock().unwrap();
        let mut source = LocalFolder::new(folder, &self.mounts, &ordinary);

        let decide_key = |item: Item| {
            let name = &item.key[prefix_len..];
            let mut verdict = decide(&mut source, name, evidence);
            if evidence == DeletionEvidence::None {
                verdict = self.apply_emptied_folders(
                    Path::new(OsStr::from_bytes(name)),
                    item.meta.modify_revision,
                    verdict,
                );
                if verdict == PruneAction::Delete
                    && let Some(record) = &self.unusable_record
                {
                    verdict = PruneAction::Hold(record.clone(), HoldReason::UnknownMounts);
                }
            }

            if verdict == PruneAction::Delete {
                let successor = if is_watching {
                    self.unstored.successor_of(name, item.meta.size)
                } else {
                    self.unstored.recorded_successor_of(name, item.meta.size)
                };
                verdict = successor.map_or(verdict, PruneAction::Renamed);
            }
            (item, verdict)
        };
        page.into_iter().map(decide_key).collect()
    }

    /// Makes the hold for an empty folder last, even if files appear in it. Records each such hold, and turns
    /// `Delete` into `Hold` for a key below that folder, unless the key is newer than all that were held.
    fn apply_emptied_folders(&self, path: &Path, revision: u64, verdict: PruneAction) -> PruneAction {
        let mut emptied = self.emptied.lock().unwrap();
        match &verdict {
            PruneAction::Hold(folder, HoldReason::Empty) => {
                let newest = emptied.entry(folder.clone()).or_default();
                *newest = revision.max(*newest);
            }
            PruneAction::Delete => {
                let was_held =
                    |folder: &&Path| emptied.get(*folder).is_some_and(|newest| revision <= *newest);
                if let Some(folder) = path.ancestors().find(was_held) {
                    return PruneAction::Hold(folder.into(), HoldReason::Empty);
                }
            }
            _ => {}
        }
        verdict
    }
}

impl WithheldKeys {
    /// Returns the number of keys held back for doubtful paths, which excludes `renamed`.
    pub fn keys(&self) -> u64 {
        self.counts.values().sum()
    }

    /// Returns an error that says how many keys were held back, why, and how to go on. `None` if none were.
    pub fn refusal(&self, folder: &Path, prefix: &[u8], exclude: &Exclude) -> Option<Error> {
        match (self.unplugged_error(folder, prefix, exclude), self.unstored_error()) {
            (Some(one), Some(other)) => Some(Error::new(
                Kind::File,
                format!("{}; {}", one.message, other.message),
                format!("{}\n  {}", one.next, other.next),
            )),
            (one, other) => one.or(other),
        }
    }

    fn unstored_error(&self) -> Option<Error> {
        let path = escape(self.successor.as_ref()?.as_os_str().as_bytes());
        let keys = counted(self.renamed, "key");
        let message = format!(
            "{keys} not deleted, because files that were not uploaded may be renamed copies, such as {path}"
        );
        let next = "fix what prevents the upload and sync again, or remove the keys with `rusty-kv delete`";
        Some(Error::new(Kind::File, message, next))
    }

    fn unplugged_error(&self, folder: &Path, prefix: &[u8], exclude: &Exclude) -> Option<Error> {
        let describe = |((path, reason), keys): (&(PathBuf, HoldReason), &u64)| {
            let why = match reason {
                HoldReason::Empty => "is empty",
                HoldReason::Unmounted => "is not mounted, or was mounted or unmounted meanwhile",
                HoldReason::UnknownMounts => "is damaged or unreadable, so any disk may be missing",
                HoldReason::DanglingLink => "is a dangling link",
                HoldReason::Unreadable => "cannot be read",
            };
            let path: PathBuf = folder.join(path).components().collect();
            format!("{} {why} ({})", escape(path.as_os_str().as_bytes()), counted(*keys, "key"))
        };
        let mut reasons: Vec<String> = self.counts.iter().take(NAMED_MAX).map(describe).collect();
        if self.counts.len() > NAMED_MAX {
            reasons.push(format!("and {} more", self.counts.len() - NAMED_MAX));
        }

        // Not even --yes deletes the keys of an unreadable folder.
        let readable = self.counts.iter().filter(|((_, reason), _)| *reason != HoldReason::Unreadable);
        let next = match readable.map(|(_, keys)| keys).sum() {
            0 => "check the disk and the permissions; keys stay while their files cannot be looked up".into(),
            keys => format!(
                "if the files are really gone, this deletes {}: {} sync {} {}{} --delete --yes",
                counted(keys, "key"),
                program(),
                quote(&folder.to_string_lossy()),
                quote(&String::from_utf8_lossy(prefix)),
                exclude.options()
            ),
        };

        let keys = counted(self.keys(), "key");
        let reasons = reasons.join(", ");
        let message = format!("{keys} not deleted, because an unplugged disk looks like this: {reasons}");
        (!self.counts.is_empty()).then(|| Error::new(Kind::File, message, next))
    }
}
