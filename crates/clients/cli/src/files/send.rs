//! Stores many files, several at a time.
//!
//! Promises:
//! - A file that is already stored with the same bytes is not sent, unless the cluster has lost them. So the
//!   same command resumes after an interruption.
//! - One bad file does not keep the others from being stored. If an error affects all of them, no further one
//!   is started, and the files in flight are finished.
//! - A file whose space other uploads hold is sent again, and the other files go on meanwhile (`room_wait`).
//! - A bucket that deletes its oldest files gets them in the order of their age, and by default none that
//!   would evict newer ones (`by_age`).
//! - Except in a watch, the upload fails if a source folder goes away. A single file that vanishes is only
//!   counted.
//! - Memory use is bounded, however many files there are.

use std::collections::HashSet;
use std::fs::symlink_metadata;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{OnceCell, Semaphore, mpsc};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;

use crate::{
    files::{
        by_age::{AgeSorter, Candidate},
        changes::{PendingChanges, SMALL_MAX_BYTES},
        in_flight::{WriteEffect, WritesInFlight},
        prune::Inventory,
        remote_lookup::{RemoteLookup, has_bytes_of, has_hash, hash_from_medium},
        report::{TransferReport, is_fatal},
        roots::UploadRoots,
        unstored::UnstoredFiles,
        walk::{LocalFile, WalkEntry},
    },
    json_output,
    messages::bucket_hint,
    terminal::{
        console::Console,
        escape::escape,
        files_bar::{FileShare, FilesBar},
    },
};
use client::{Client, Condition, Error, INLINE_VALUE_BYTES, Item, Kind, Ready, Written, view::ClusterView};
use proto::v1::Reason;
use transfer::{
    pacer::Pacer,
    room_wait::{RoomWait, is_room_in_use},
};

/// Maximum number of files in flight. The small ones share one connection and one sync of each card's log.
const FILES_MAX: usize = 128;
/// Maximum number of files above 64 KiB that are sent at a time. A node streams eight to its peers. Each
/// waits for the cards to sync it, and they sync several in hardly more time than one.
const LARGE_MAX: usize = 8;
/// How many further large files are opened and hashed meanwhile, so that the next one can begin at once.
const LARGE_READY_MAX: usize = 4;
/// Maximum number of files that are read at a time to compare them with their stored values.
const COMPARED_MAX: usize = 4;
/// Maximum number of entries that the walk may queue ahead.
const WALK_QUEUE_MAX: usize = 1_024;
/// The number of attempts to read a file, which may be changing or still be locked.
const READ_TRIES: u32 = 3;
const READ_PAUSE: Duration = Duration::from_millis(300);
/// The number of attempts to send a file to nodes that are busy with the uploads of others.
const BUSY_TRIES: u32 = 20;
/// The number of attempts to send a file to full disks, if its bucket evicts. One attempt lasts two seconds,
/// and an eviction takes longer.
const FULL_TRIES: u32 = 8;
/// Time limit for asking the nodes which values are lost, unless the link is slow.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(1);

/// Uploads local files to keys below `prefix`.
pub struct FileSender<'a> {
    pub client: &'a Client,
    pub prefix: &'a [u8],
    /// Whether to leave existing keys with other bytes alone. Files are then compared without the page cache.
    pub is_only_new: bool,
    /// Whether to store old files even if a bucket then deletes newer ones.
    pub evicts_newer: bool,
    /// Whether files are stored as they appear. Each one then gets a message of its own.
    pub is_watching: bool,
    /// Whether to only print what would be stored.
    pub is_dry_run: bool,
    /// Records the files that are not stored, if keys will be deleted afterwards.
    pub unstored: Option<&'a UnstoredFiles>,
    /// Records which files vanish, if keys will be deleted after a single run.
    pub inventory: Option<&'a Inventory>,
    /// The source folders, which must stay in place. `None` for a watch, which ignores vanished files, and
    /// waits for a folder that is away.
    pub roots: Option<&'a UploadRoots>,
    /// Where to claim each file before it is sent, if a watch may be sending it too.
    pub claims: Option<&'a Arc<PendingChanges>>,
    /// How long to wait for space that other uploads hold, once no file advances.
    pub room_timeout: Duration,
    pub console: &'a Console,
    pub bar: &'a FilesBar,
}

/// The uploads in flight.
struct Uploads {
    limits: Arc<UploadLimits>,
    tasks: JoinSet<SendResult>,
}

/// The state that all uploads share.
struct UploadLimits {
    /// The turns of the files up to 64 KiB, and of the larger ones.
    small: Pacer,
    large: Pacer,
    /// Permits to have a large file open, from hashing it until it is sent.
    large_ready: Semaphore,
    /// Permits to read a file in order to compare it.
    comparisons: Semaphore,
    room: RoomWait,
    /// Hashes of values of which the cluster has no intact copy.
    lost: OnceCell<HashSet<Vec<u8>>>,
    /// The first error that affects all files. Those that still wait for a permit fail with it too.
    fatal: OnceLock<Error>,
}

/// The outcome for a file.
enum SendOutcome {
    Stored,
    /// Stored over different contents.
    Replaced,
    Unchanged,
    /// The key has other bytes, and stays as it is.
    Kept,
    /// The file was skipped, because it would evict newer ones.
    TooOld,
    /// The file vanished after the walk had listed it.
    Gone,
}

/// The upload of one file.
struct SendTask {
    client: Client,
    limits: Arc<UploadLimits>,
    in_flight: WritesInFlight,
    claims: Option<Arc<PendingChanges>>,
    key: Bytes,
    file: LocalFile,
    existing: Option<Item>,
    is_only_new: bool,
    is_watching: bool,
    is_dry_run: bool,
    when_full: WhenFull,
}

/// How an upload reacts to full disks.
#[derive(Clone, Copy, PartialEq)]
enum WhenFull {
    Fail,
    /// Retry, because the file's bucket makes space by deleting its oldest files.
    AwaitEviction,
}

type SendResult = (Bytes, LocalFile, Result<SendOutcome, Error>);

impl FileSender<'_> {
    /// Stores these files. Failures of single files go to `report`; a returned error concerns all files that
    /// are not stored yet.
    pub async fn send(
        &self,
        mut files: impl Iterator<Item = WalkEntry> + Send + 'static,
        report: &mut TransferReport,
    ) -> Result<(), Error> {
        let (sender, mut queue) = mpsc::channel(WALK_QUEUE_MAX);
        spawn_blocking(move || files.try_for_each(|entry| sender.blocking_send(entry)).is_ok());

        let mut uploads = Uploads {
            limits: Arc::new(UploadLimits {
                small: Pacer::new(FILES_MAX),
                large: Pacer::new(LARGE_MAX),
                large_ready: Semaphore::new(LARGE_MAX + LARGE_READY_MAX),
                comparisons: Semaphore::new(COMPARED_MAX),
                room: RoomWait::new(self.room_timeout),
                lost: OnceCell::new(),
                fatal: OnceLock::new(),
            }),
            tasks: JoinSet::new(),
        };

        let skipped_before = report.too_old;
        let mut result = self.start_all(&mut queue, &mut uploads, report).await;
        // The uploads in flight are finished even after an error. The first error is kept.
        while let Some(joined) = uploads.tasks.join_next().await {
            let file_result = self.record_result(joined.expect("an upload does not panic"), report);
            result = result.and(file_result);
        }

        if report.too_old > skipped_before {
            self.bar.print_above(|| report.warn_of_old(self.console));
        }
        result.and_then(|()| self.roots.map_or(Ok(()), UploadRoots::check))
    }

    /// Starts an upload for each file in the queue. Files that make a delete-oldest bucket grow are held back
    /// first, to be sorted by age.
    async fn start_all(
        &self,
        queue: &mut mpsc::Receiver<WalkEntry>,
        uploads: &mut Uploads,
        report: &mut TransferReport,
    ) -> Result<(), Error> {
        let mut lookup = RemoteLookup::new(self.client.clone(), self.prefix);
        let mut by_age = None;

        while let Some(entry) = queue.recv().await {
            let Some(file) = self.accept_entry(entry, report)? else { continue };
            let existing = lookup.find(&self.key_of(&file)).await?;
            report.changes.replaced.listed_at(lookup.now());
            if self.is_only_new && existing.is_some() {
                self.start((file, existing), WhenFull::Fail, uploads, report).await?;
                continue;
            }

            let by_age = match &mut by_age {
                Some(by_age) => by_age,
                None => by_age.insert(AgeSorter::new(self.client, self.prefix, self.is_watching).await?),
            };
            match by_age.hold((file, existing)) {
                Some(candidate) => self.start(candidate, WhenFull::Fail, uploads, report).await?,
                None if by_age.is_full() => self.start_held(by_age, uploads, report).await?,
                None => {}
            }
        }

        match &mut by_age {
            Some(by_age) => self.start_held(by_age, uploads, report).await,
            None => Ok(()),
        }
    }

    /// Starts the uploads that were held back, oldest first. Skips files that would evict newer ones, unless
    /// `self.evicts_newer` allows that.
    async fn start_held(
        &self,
        by_age: &mut AgeSorter<'_>,
        uploads: &mut Uploads,
        report: &mut TransferReport,
    ) -> Result<(), Error> {
        for ((file, existing), evicts_newer) in by_age.release().await? {
            if evicts_newer && !self.evicts_newer {
                self.bar.begin(file.size).end();
                self.record_result((self.key_of(&file), file, Ok(SendOutcome::TooOld)), report)?;
                continue;
            }

            // Start a large file only when a permit is free. Waiting tasks get theirs in any order, and the
            // bucket would evict a new file that came early.
            while file.size > INLINE_VALUE_BYTES as u64
                && uploads.tasks.len() >= LARGE_MAX
                && let Some(joined) = uploads.tasks.join_next().await
            {
                self.record_result(joined.expect("an upload does not panic"), report)?;
            }
            self.start((file, existing), WhenFull::AwaitEviction, uploads, report).await?;
        }
        Ok(())
    }

    /// Spawns one upload, and reports those that have finished. Returns once the next file has a free slot.
    async fn start(
        &self,
        (file, existing): Candidate,
        when_full: WhenFull,
        uploads: &mut Uploads,
        report: &mut TransferReport,
    ) -> Result<(), Error> {
        let Uploads { limits, tasks } = uploads;
        let task = SendTask {
            client: self.client.clone(),
            limits: limits.clone(),
            in_flight: report.in_flight.clone(),
            claims: self.claims.cloned(),
            key: self.key_of(&file),
            file,
            existing,
            is_only_new: self.is_only_new,
            is_watching: self.is_watching,
            is_dry_run: self.is_dry_run,
            when_full,
        };
        tasks.spawn(task.run(self.bar.clone()));

        let mut done = if tasks.len() < FILES_MAX { tasks.try_join_next() } else { tasks.join_next().await };
        while let Some(joined) = done {
            self.record_result(joined.expect("an upload does not panic"), report)?;
            done = tasks.try_join_next();
        }
        Ok(())
    }

    fn key_of(&self, file: &LocalFile) -> Bytes {
        [self.prefix, &file.name].concat().into()
    }

    /// Returns the entry's file. Any other kind of entry is recorded, and yields `None`.
    fn accept_entry(
        &self,
        entry: WalkEntry,
        report: &mut TransferReport,
    ) -> Result<Option<LocalFile>, Error> {
        match entry {
            WalkEntry::File(file) => return Ok(Some(file)),
            WalkEntry::Vanished { name, path } => self.record_vanished(&name, None, path, report)?,
            WalkEntry::Skipped(path) => report.skip(path),
            WalkEntry::Ambiguous(path) => {
                if let Some(unstored) = self.unstored {
                    unstored.add_ambiguous(&path);
                }
                self.report_failure(&super::equal_names::error(&path), report);
            }
            WalkEntry::Failed(path, error) => {
                if let Some(unstored) = self.unstored {
                    unstored.add_unreadable(&path);
                }
                self.report_failure(&Error::file(format!("cannot read {}", path.display()), error), report);
            }
        }
        Ok(None)
    }

    /// Records a vanished file or folder, and fails if a source folder is gone. Does nothing in a watch.
    fn record_vanished(
        &self,
        name: &[u8],
        size: Option<u64>,
        path: PathBuf,
        report: &mut TransferReport,
    ) -> Result<(), Error> {
        let Some(roots) = self.roots else { return Ok(()) };
        if let Some(inventory) = self.inventory {
            inventory.mark_vanished(name, size);
        }
        report.add_vanished(&[self.prefix, name].concat(), path, self.console);
        // Check at once, because a card with a loose contact may be back by the end of the run.
        roots.check()
    }

    /// Records and prints the result for one file. Fails only if the whole upload must stop.
    fn record_result(
        &self,
        (key, file, result): SendResult,
        report: &mut TransferReport,
    ) -> Result<(), Error> {
        if let Some(effect) = report.in_flight.end(&key)
            && result.as_ref().is_err_and(|error| error.kind == Kind::Unknown)
        {
            report.add_unknown(&key, effect);
        }
        if let Some(unstored) = self.unstored {
            match &result {
                Ok(
                    SendOutcome::Stored | SendOutcome::Replaced | SendOutcome::Unchanged | SendOutcome::Gone,
                ) => unstored.remove(&file),
                Ok(SendOutcome::Kept | SendOutcome::TooOld) | Err(_) => unstored.add(&file),
            }
        }
        if let Some(inventory) = self.inventory
            && !matches!(result, Ok(SendOutcome::Gone))
        {
            inventory.mark_handled(&file);
        }
        if !report.has_media
            && matches!(result, Ok(SendOutcome::Stored | SendOutcome::Replaced | SendOutcome::Unchanged))
        {
            report.has_media = bucket_hint::is_media(&key);
        }

        let replaced = matches!(result, Ok(SendOutcome::Replaced));
        let outcome = match result {
            Ok(SendOutcome::Stored | SendOutcome::Replaced) => {
                report.done.add(file.size);
                if self.is_dry_run {
                    let verb = if replaced { "replace" } else { "store" };
                    report.record_print_result(self.bar.print_above(|| self.console.would(verb, &key)));
                } else if replaced {
                    report.changes.replaced.add(&key);
                }
                if self.is_watching {
                    self.bar.print_above(|| self.console.message(&format!("stored {}", escape(&key))));
                }
                "done"
            }
            Ok(SendOutcome::Unchanged) => {
                report.unchanged.add(file.size);
                "unchanged"
            }
            Ok(SendOutcome::Kept) => {
                report.keep();
                let text = format!("{} exists with a different value, and is kept", escape(&key));
                self.bar.print_above(|| self.console.message(&text));
                "condition_false"
            }
            Ok(SendOutcome::TooOld) => {
                report.skip_old(&key);
                "too_old"
            }
            Ok(SendOutcome::Gone) => {
                return self.record_vanished(&file.name, Some(file.size), file.path, report);
            }
            Err(error) if is_fatal(&error) => return Err(error),
            Err(error) => {
                let message = match error.kind {
                    Kind::File => error.message,
                    _ => format!("{} is not stored: {}", file.path.display(), error.message),
                };
                self.report_failure(&Error { message, ..error }, report);
                return Ok(());
            }
        };

        let line = json_output::file(&key, &file.path, outcome);
        report.record_print_result(self.console.json(&json_output::File {
            replaced,
            dry_run: self.is_dry_run,
            ..line
        }));
        Ok(())
    }

    fn report_failure(&self, error: &Error, report: &mut TransferReport) {
        report.fail(error);
        self.bar.print_above(|| self.console.fail(error));
    }
}

impl UploadLimits {
    fn check_no_fatal_error(&self) -> Result<(), Error> {
        self.fatal.get().cloned().map_or(Ok(()), Err)
    }
}

impl SendTask {
    async fn run(self, bar: FilesBar) -> SendResult {
        let mut share = bar.begin(self.file.size);
        let result = self.send(&mut share).await;
        match &result {
            Ok(_) => share.end(),
            Err(error) if is_fatal(error) => drop(self.limits.fatal.set(error.clone())),
            Err(_) => {}
        }
        (self.key, self.file, result)
    }

    /// Stores the file unless its key is up to date or must be kept, and retries after temporary errors.
    async fn send(&self, share: &mut FileShare) -> Result<SendOutcome, Error> {
        let mut condition = self.is_only_new.then_some(Condition::Absent);
        let mut outcome = SendOutcome::Stored;
        if let Some(existing) = &self.existing {
            let is_same = match self.has_bytes_of(existing, share).await {
                Err(error) if error.kind == Kind::File && is_gone(&self.file.path) => {
                    return Ok(SendOutcome::Gone);
                }
                result => result?,
            };
            if is_same {
                if !self.is_lost(existing).await {
                    return Ok(SendOutcome::Unchanged);
                }
                // Repair the lost value, unless the key has been written since it was listed.
                condition = Some(Condition::Revision(existing.meta.modify_revision));
            } else if self.is_only_new {
                return Ok(SendOutcome::Kept);
            } else {
                outcome = SendOutcome::Replaced;
            }
        }
        if self.is_dry_run {
            return Ok(outcome);
        }

        let effect =
            if matches!(outcome, SendOutcome::Replaced) { WriteEffect::Replaces } else { WriteEffect::Adds };
        let mut read_tries = 1;
        let mut busy_tries = 1;
        let mut full_tries = 1;
        let mut room_turn = None;
        loop {
            // A file that waits for room has a turn of its own, and leaves the permits to the others.
            let is_paced = room_turn.is_none();
            let result = self.put(condition, effect, is_paced, share).await;
            drop(room_turn.take());

            let error = match result {
                Ok(Written::Done(_)) => return Ok(outcome),
                Ok(Written::ConditionFalse(None)) => return Ok(SendOutcome::Kept),
                // Another run may have stored the same file since the key was listed.
                Ok(Written::ConditionFalse(Some(meta))) => {
                    let current = Item { key: self.key.clone(), meta, written: None, hash: meta.hash };
                    match self.has_bytes_of(&current, share).await {
                        Ok(true) => return Ok(SendOutcome::Unchanged),
                        Ok(false) => return Ok(SendOutcome::Kept),
                        Err(error) => error,
                    }
                }
                Err(error) => error,
            };

            share.moved(0);
            // A file that hangs would hang again, even when it is only looked for.
            if (error.kind, error.reason) == (Kind::File, Reason::TimedOut) {
                return Err(error);
            } else if error.kind == Kind::File && is_gone(&self.file.path) {
                return Ok(SendOutcome::Gone);
            } else if error.kind == Kind::File && self.is_left_to_watch().await {
                return Err(Error { next: "the watch sends it again".into(), ..error });
            } else if error.kind == Kind::File && read_tries < READ_TRIES {
                read_tries += 1;
                sleep(READ_PAUSE).await;
            } else if (error.kind, error.reason) == (Kind::NotExecuted, Reason::Overloaded)
                && busy_tries < BUSY_TRIES
            {
                busy_tries += 1;
            } else if (error.kind, error.reason) == (Kind::NotExecuted, Reason::NoRoom)
                && self.when_full == WhenFull::AwaitEviction
                && full_tries < FULL_TRIES
            {
                full_tries += 1;
            } else {
                // The refused write is not in flight while it waits. Any other error ends the file here.
                if is_room_in_use(&error) {
                    self.in_flight.end(&self.key);
                }
                room_turn = Some(self.limits.room.next_turn(error).await?);
            }
        }
    }

    /// Makes one attempt to read and store the file. If it `is_paced`, it first waits for its permits.
    async fn put(
        &self,
        condition: Option<Condition>,
        effect: WriteEffect,
        is_paced: bool,
        share: &mut FileShare,
    ) -> Result<Written, Error> {
        let is_large = self.file.size > INLINE_VALUE_BYTES as u64;
        let _ready_permit =
            if is_large && is_paced { Some(acquire(&self.limits.large_ready).await) } else { None };
        self.limits.check_no_fatal_error()?;
        let mut value = share.while_reading(Ready::with_mtime(&self.file.path)).await?;

        let pacer = if value.is_large() { &self.limits.large } else { &self.limits.small };
        let upload = async {
            // Claim only now, so that the watch does not wait for a file that waits for its turn.
            let _claim = match &self.claims {
                Some(claims) => Some(claims.claim(&self.file.path).await),
                None => None,
            };
            // The watch may have stored a newer state since the file was opened.
            if self.claims.is_some() && self.has_changed().await {
                value = share.while_reading(Ready::with_mtime(&self.file.path)).await?;
            }

            self.limits.check_no_fatal_error()?;
            self.in_flight.begin(&self.key, effect).await;
            self.client.put_ready(&self.key, value, condition, &mut |moved, _| share.moved(moved)).await
        };
        let upload = self.limits.room.track(upload);
        if is_paced { pacer.run(self.file.size, upload).await } else { upload.await }
    }

    /// Returns whether this is a large file that has changed in a watch. The watch sends it again anyway, and
    /// spaces out the attempts if it keeps growing.
    async fn is_left_to_watch(&self) -> bool {
        self.is_watching && self.file.size > SMALL_MAX_BYTES && self.has_changed().await
    }

    /// Returns whether the file has changed or vanished since it was listed.
    async fn has_changed(&self) -> bool {
        let meta = tokio::fs::symlink_metadata(&self.file.path).await;
        !meta.is_ok_and(|meta| {
            meta.len() == self.file.size && meta.modified().ok() == Some(self.file.modified)
        })
    }

    /// Returns whether the cluster has no intact copy of this value. The nodes are asked only on the first
    /// call for any of the files.
    async fn is_lost(&self, existing: &Item) -> bool {
        let lost = self.limits.lost.get_or_init(async || {
            let survey = self.client.survey_patiently(SURVEY_TIMEOUT, self.client.options.stall).await;
            ClusterView::of(&survey).lost.into_iter().map(|lost| lost.hash).collect()
        });
        let lost = lost.await;
        existing.hash.is_some_and(|hash| lost.contains(&hash[..]))
    }

    async fn has_bytes_of(&self, existing: &Item, share: &FileShare) -> Result<bool, Error> {
        if existing.meta.size != self.file.size {
            return Ok(false);
        }

        let _permit = acquire(&self.limits.comparisons).await;
        self.limits.check_no_fatal_error()?;
        if !self.is_only_new {
            return share.while_reading(has_bytes_of(&self.client, &self.file, existing)).await;
        }

        // This is the check before a card is formatted. No upload follows that would report an unreadable file.
        let path = &self.file.path;
        let hash = share.while_reading(hash_from_medium(path)).await;
        let hash = hash.map_err(|error| Error::file(format!("cannot read {}", path.display()), error))?;
        has_hash(&self.client, existing, hash).await
    }
}

async fn acquire(permits: &Semaphore) -> tokio::sync::SemaphorePermit<'_> {
    permits.acquire().await.expect("nobody closes it")
}

fn is_gone(path: &Path) -> bool {
    symlink_metadata(path).is_err_and(|error| error.kind() == ErrorKind::NotFound)
}
