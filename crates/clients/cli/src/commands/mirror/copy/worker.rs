//! The sending loops of the process that holds the mirror's lock.
//!
//! *New* files are those after the head of the mirror's position, and the *backlog* is the gaps below it.
//! Both are sent at the same time, each newest first, so that no backlog and no large file delays a new
//! picture. A file that fails stays in the backlog, and holds up no other.
//!
//! A *stray* worker has not found the marker file that identifies the mirror's copy. It sends only new and
//! recent files, and does not save its position in the cluster.
//!
//! The position is saved at most once a minute, so the next worker repeats that minute. The leader raises
//! `mirror-behind` from the saved position and the lock alone.
//!
//! An error ends the worker, and so cancels its transfers. Therefore a check, a save or a batch that fails
//! while another file is in transit is tried again instead. Until the check or the save passes, no more files
//! count as sent.
//!
//! While the remote rejects every file, the backlog's pause between attempts grows from 10 seconds to 5
//! minutes. Each new picture is still tried at once, and a new large file within 10 seconds.

mod lanes;

use std::{
    cell::{Cell, RefCell},
    convert::Infallible,
    time::Duration,
};

use proto::v1::{ListWrittenFilesResponse as Page, Mirror, MirrorPosition, Revisions, WrittenFile};
use tokio::{
    sync::Mutex,
    time::{Instant, sleep},
};

use self::lanes::Lanes;
use super::{
    audit::{Audit, CHECK_PERIOD},
    batch::BatchSender,
    check_error::CheckError,
    position::{complete, newest_gap},
    proof::is_recent_file,
    record,
};
use crate::commands::mirror::{
    machine::{STAGED_MAX_BYTES, now_ms, sync_disks},
    remote::{is_refused, refused_pause},
};
use crate::terminal::{console::Console, escape::escape, text::counted};
use client::Error;

const POLL_PERIOD: Duration = Duration::from_secs(2);
const SAVE_PERIOD: Duration = Duration::from_secs(60);
/// The size limit of a batch of new files: small enough to pass a slow uplink in seconds.
const NEW_BATCH_BYTES: u64 = 4 << 20;
/// The pause of the backlog after a batch of which nothing arrived, and before it tries such files again.
const FAILURE_PAUSE: Duration = Duration::from_secs(10);
/// While nothing at all arrives, that pause grows to 1/n of the time since the first failure.
const BACK_OFF_DIVISOR: u32 = 4;
const FAILURE_PAUSE_MAX: Duration = Duration::from_mins(5);

/// The state that the loops share. They all run in one task, so cells are enough.
pub struct MirrorWorker<'a> {
    audit: Audit<'a>,
    sender: BatchSender<'a>,
    lanes: Lanes,
    console: &'a Console,
    /// The id that the copy had when the worker started. A save fails if it has changed.
    copy_id: u64,
    is_stray: bool,
    position: RefCell<MirrorPosition>,
    /// The receipts that no save has confirmed yet; see [`Audit::save`].
    receipts: RefCell<Vec<String>>,
    /// Whether files were written or sent since the position was saved.
    is_changed: Cell<bool>,
    /// The revision at which the backlog continues, downwards. `u64::MAX` starts a new pass.
    cursor: Cell<u64>,
    /// When a whole batch first failed; `None` once any file has arrived.
    failing_since: Cell<Option<Instant>>,
    /// Whether new files were left to the backlog without an attempt.
    has_untried: Cell<bool>,
    /// Whether files were saved as sent since the last search for a file to read back.
    has_saved: Cell<bool>,
    is_stopping: Cell<bool>,
    /// The last reason of a failure that was printed, so that it is not repeated.
    last_warning: RefCell<String>,
}

impl<'a> MirrorWorker<'a> {
    /// Creates a worker that continues at the position in `stored`.
    pub fn new(audit: Audit<'a>, stored: Mirror, is_stray: bool, console: &'a Console) -> MirrorWorker<'a> {
        if stored.missed > 0 {
            console.warn(&format!(
                "the bucket's rules have deleted {} before they were sent",
                counted(stored.missed, "file")
            ));
        }

        let copy_id = record::copy_id(&stored);
        let mut position = stored.position.unwrap_or_default();
        if is_stray {
            // The backlog would refill a remote that was emptied because it was full.
            position.gaps.clear();
        }

        MirrorWorker {
            copy_id,
            is_stray,
            audit,
            sender: BatchSender::new(audit.client, audit.remote, &audit.settings.prefix),
            lanes: Lanes::default(),
            console,
            position: position.into(),
            receipts: RefCell::default(),
            is_changed: false.into(),
            cursor: u64::MAX.into(),
            failing_since: None.into(),
            has_untried: false.into(),
            has_saved: false.into(),
            is_stopping: false.into(),
            last_warning: RefCell::default(),
        }
    }

    /// Runs all loops until the remote or the cluster fails, or until [`MirrorWorker::stop`] is called.
    pub async fn run(&self) -> Result<(), Error> {
        let work = async { tokio::try_join!(self.send_new(), self.send_backlog(), self.keep_saving()) };
        tokio::select! {
            result = work => result.map(drop),
            never = self.keep_reading_back(), if !self.is_stray => match never {},
        }
    }

    /// Asks the loops to end once their current transfers are complete.
    pub fn stop(&self) {
        self.is_stopping.set(true);
    }

    /// Returns whether a file is in transit.
    pub fn is_sending(&self) -> bool {
        self.lanes.is_busy()
    }

    /// Saves the position in the cluster if it has changed. A stray worker only syncs the local disks.
    pub async fn save(&self) -> Result<(), CheckError> {
        if !self.is_changed.replace(false) {
            return Ok(());
        }

        let position = self.position.borrow().clone();
        let new_receipts = self.sender.take_receipts();
        if self.is_stray {
            sync_disks().await;
            return Ok(());
        }

        // Keep the receipts until a save succeeds, or the next one would count their files as sent unseen.
        self.receipts.borrow_mut().extend(new_receipts);
        let receipts = self.receipts.borrow().clone();
        self.audit.save(self.copy_id, position, receipts).await.inspect_err(|_| self.is_changed.set(true))?;

        let has_sent = !self.receipts.take().is_empty();
        self.has_saved.update(|has_saved| has_saved || has_sent);
        Ok(())
    }

    /// Saves the position at most once per `SAVE_PERIOD`, and checks the copy once per `CHECK_PERIOD`.
    async fn keep_saving(&self) -> Result<(), Error> {
        let mut checked_at = Instant::now();
        while self.pause(POLL_PERIOD).await {
            if !self.is_stray && checked_at.elapsed() >= CHECK_PERIOD {
                self.retry_until_idle(async || self.audit.check_as_worker().await).await?;
                checked_at = Instant::now();
            }

            if self.is_changed.get() {
                self.retry_until_idle(async || self.save().await).await?;
                self.pause(SAVE_PERIOD).await;
            }
        }
        Ok(())
    }

    /// Runs a check or a save, and fails only if that still fails when no file is in transit.
    async fn retry_until_idle(&self, job: impl AsyncFn() -> Result<(), CheckError>) -> Result<(), Error> {
        let is_final = |error: &CheckError| error.is_final(self.audit.remote.can_read());
        let report = |error: &CheckError| {
            let why = error.reason_for_delay();
            self.warn_once(why, &format!("cannot check the copy for now, but the transfer goes on: {why}"));
        };
        Box::pin(self.lanes.retry_until_idle(job, is_final, report)).await.map_err(CheckError::into_error)
    }

    /// Reads a sent file back whenever that is due. A failure is only printed, so that it does not stop new
    /// pictures.
    async fn keep_reading_back(&self) -> Infallible {
        loop {
            let has_file = self.audit.read_back().await.unwrap_or_else(|error| {
                self.console.fail(&error);
                true
            });
            if has_file {
                sleep(CHECK_PERIOD).await;
                continue;
            }

            // There is nothing to read back until a file has been sent.
            while !self.has_saved.take() {
                sleep(POLL_PERIOD).await;
            }
        }
    }

    /// Waits before the backlog is tried again. A new file that arrives meanwhile shortens the wait.
    async fn back_off(&self) {
        let start = Instant::now();
        let failing_for = || self.failing_since.get().map_or(Duration::ZERO, |since| start - since);
        let pause = || failure_pause(failing_for(), self.has_untried.get());
        while start.elapsed() < pause() && self.pause(POLL_PERIOD).await {}
    }

    /// Polls for files after the head, and sends the newest batch of them. Leaves the rest to the backlog,
    /// with the large files and those that fail.
    async fn send_new(&self) -> Result<(), Error> {
        loop {
            let after = self.position.borrow().head;
            let page = self.audit.written_files(Revisions { after, through: u64::MAX }).await?;
            let has_writes = page.has_writes;

            if let Some((range, files)) = first_batch(page, NEW_BATCH_BYTES, staged_bytes) {
                let (large, small): (Vec<_>, Vec<_>) =
                    files.into_iter().partition(|file| file.size > STAGED_MAX_BYTES);
                let mut unsent = self.send(&self.lanes.new, &small).await?;
                unsent.extend(large.iter().map(|file| file.revision));
                complete(&mut self.position.borrow_mut(), range, &unsent);
                self.is_changed.update(|is_changed| is_changed || has_writes);

                // If this has left new gaps, the backlog starts over at the newest.
                if range.after > after || !large.is_empty() {
                    self.has_untried.set(true);
                }
                if range.after > after || !unsent.is_empty() {
                    self.cursor.set(u64::MAX);
                }
            }

            if !self.pause(POLL_PERIOD).await {
                return Ok(());
            }
        }
    }

    /// Sends the files in the position's gaps, in repeated passes from the newest to the oldest.
    async fn send_backlog(&self) -> Result<(), Error> {
        let mut pause = Duration::ZERO;
        while self.pause(pause).await {
            if self.cursor.get() == u64::MAX {
                self.has_untried.set(false);
            }
            let gap = newest_gap(&self.position.borrow(), self.cursor.get());
            let Some(gap) = gap else {
                // The pass is over. The gaps that it has left hold files that failed.
                let has_failures =
                    self.cursor.replace(u64::MAX) < u64::MAX && !self.position.borrow().gaps.is_empty();
                pause = if has_failures { FAILURE_PAUSE } else { POLL_PERIOD };
                continue;
            };

            pause = POLL_PERIOD;
            let page = self.audit.written_files(gap).await?;
            let Some((range, mut files)) = first_batch(page, STAGED_MAX_BYTES, |file| file.size) else {
                continue;
            };
            files.retain(|file| !self.is_stray || is_recent_file(file, now_ms()));

            self.cursor.set(range.after);
            let unsent = self.send(&self.lanes.backlog, &files).await?;
            complete(&mut self.position.borrow_mut(), range, &unsent);

            let is_progress = files.is_empty() || unsent.len() < files.len();
            self.is_changed.update(|is_changed| is_changed || is_progress);
            if !is_progress {
                self.back_off().await;
            }
            pause = Duration::ZERO;
        }
        Ok(())
    }

    /// Sends a batch on `lane`, and returns the revisions of the files that failed. While the other lane is
    /// busy, an error only fails this batch.
    async fn send(&self, lane: &Mutex<()>, files: &[WrittenFile]) -> Result<Vec<u64>, Error> {
        if files.is_empty() {
            return Ok(Vec::new());
        }

        let held = lane.lock().await;
        let result = self.send_batch(files).await;
        drop(held);

        match result {
            Err(error) if self.lanes.is_busy() => {
                self.warn_unsent(files.len(), &files[0], &error.message);
                self.pause(if is_refused(&error) { refused_pause() } else { FAILURE_PAUSE }).await;
                Ok(files.iter().map(|file| file.revision).collect())
            }
            result => result,
        }
    }

    /// Returns the revisions of the files that failed, or an error if the cluster fails, or the remote as a
    /// whole.
    async fn send_batch(&self, files: &[WrittenFile]) -> Result<Vec<u64>, Error> {
        let failures = self.sender.send(files).await?;
        if failures.len() < files.len() {
            self.failing_since.set(None);
        }

        if let Some((file, why)) = failures.first() {
            if failures.len() == files.len() {
                self.failing_since.update(|since| since.or(Some(Instant::now())));
                self.audit.remote.probe().await?;
            }
            self.warn_unsent(failures.len(), file, why);
        }

        Ok(failures.iter().map(|(file, _)| file.revision).collect())
    }

    fn warn_unsent(&self, count: usize, example: &WrittenFile, why: &str) {
        let count = counted(count as u64, "file");
        let key = escape(&example.key);
        self.warn_once(why, &format!("cannot send {count} for now, such as {key}: {why}"));
    }

    /// Prints `warning`, unless the previous one had the same reason.
    fn warn_once(&self, why: &str, warning: &str) {
        if self.last_warning.replace(why.into()) != why {
            self.console.warn(&format!("rusty-kv: {warning}"));
        }
    }

    /// Sleeps for `time`. Returns false, possibly early, if the worker is to stop.
    async fn pause(&self, time: Duration) -> bool {
        let end = Instant::now() + time;
        while !self.is_stopping.get() && Instant::now() < end {
            sleep(POLL_PERIOD.min(end - Instant::now())).await;
        }
        !self.is_stopping.get()
    }
}

/// Returns how long the backlog waits when nothing has arrived for `failing_for`.
fn failure_pause(failing_for: Duration, has_untried: bool) -> Duration {
    // One rejected file looks like a remote that rejects everything, until another file is tried.
    if has_untried {
        return FAILURE_PAUSE;
    }
    (failing_for / BACK_OFF_DIVISOR).clamp(FAILURE_PAUSE, FAILURE_PAUSE_MAX)
}

/// Returns the first file of a page and as many more as fit into `max_bytes`, with the revisions that they
/// cover. Returns `None` if the cluster is still indexing the bucket.
pub fn first_batch(
    page: Page,
    max_bytes: u64,
    size_of: fn(&WrittenFile) -> u64,
) -> Option<(Revisions, Vec<WrittenFile>)> {
    let mut range = page.revisions?;
    let mut files = Vec::<WrittenFile>::new();
    let mut bytes = 0_u64;

    for file in page.files {
        let is_first = bytes == 0;
        bytes = bytes.saturating_add(size_of(&file));
        // Never split a revision. The files of a transaction share theirs, and are small.
        if bytes > max_bytes && !is_first && files.last().is_some_and(|last| last.revision != file.revision) {
            range.after = file.revision;
            break;
        }
        files.push(file);
    }
    Some((range, files))
}

/// Returns a file's share of a batch of new files. A large file counts as 0, because it is left to the
/// backlog, and its size would push the pictures before it there too.
fn staged_bytes(file: &WrittenFile) -> u64 {
    if file.size > STAGED_MAX_BYTES { 0 } else { file.size }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_grows_while_everything_fails() {
        let pauses = [0, 400, 86_400].map(|seconds| failure_pause(Duration::from_secs(seconds), false));
        assert_eq!(pauses, [FAILURE_PAUSE, Duration::from_secs(100), FAILURE_PAUSE_MAX]);
    }

    #[test]
    fn rejected_file_does_not_hold_up_a_new_video() {
        assert_eq!(failure_pause(Duration::from_hours(24), true), FAILURE_PAUSE);
    }

    #[test]
    fn batch_is_bounded_and_covers_whole_revisions() {
        let batch = |files: &[(u64, u64)]| {
            let files =
                files.iter().map(|&(revision, size)| WrittenFile { revision, size, ..Default::default() });
            let page = Page {
                revisions: Some(Revisions { after: 1, through: 9 }),
                files: files.collect(),
                has_writes: true,
            };
            first_batch(page, 10, staged_bytes).map(|(range, files)| (range.after, files.len()))
        };

        assert_eq!(batch(&[(8, 5), (6, 5)]), Some((1, 2)));
        assert_eq!(batch(&[(8, 5), (6, 5), (4, 1)]), Some((4, 2)));
        assert_eq!(batch(&[(8, 99), (6, 0)]), Some((6, 1)), "a large file is alone");
        assert_eq!(batch(&[(8, 9), (8, 9), (6, 9)]), Some((6, 2)));
        assert_eq!(
            batch(&[(8, STAGED_MAX_BYTES + 1), (6, 99), (4, 1)]),
            Some((4, 2)),
            "one for the backlog takes no share"
        );
    }
}
