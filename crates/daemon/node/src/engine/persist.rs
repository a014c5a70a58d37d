//! The thread that writes and syncs the Raft log, and then updates the anchor: the file that records how far
//! the log once reached, to detect lost data.
//!
//! Batches that arrive during a sync are written together, with one sync (group commit). The anchor
//! is written after the sync of the entries that it records. Under load it is written once a second
//! or every thousand entries. When the load ends, it is written until it records the last entry; an
//! idle node never writes it.

use std::{
    sync::{
        Arc, Mutex,
        mpsc::{Receiver, RecvTimeoutError, TryRecvError},
    },
    time::{Duration, Instant},
};

use raft::{Batch, HardState, Index, LogId, Seq};
use replica::Input;
use storage::{Anchor, LogStore};

use super::{Inbox, Watchdog, Worker};
use crate::{fatal::FatalErrors, monitoring::counters::Counters};

/// A batch to write. The replica gets `seq` back once the batch is durable.
pub struct Job {
    pub seq: Seq,
    pub batch: Batch,
}

/// Under load, the anchor is written after this time or after `ANCHOR_ENTRIES` entries, whichever comes
/// first.
const ANCHOR_PERIOD: Duration = Duration::from_secs(1);
const ANCHOR_ENTRIES: usize = 1_000;
/// A group that has reached this size accepts no more batches.
const GROUP_MAX_BYTES: usize = 8 << 20;

/// Starts the persist thread. `settled` is the last entry that is committed and durable here; the engine
/// keeps it up to date.
pub fn start(
    log: Arc<dyn LogStore>,
    (anchor, settled): (Anchor, Arc<Mutex<LogId>>),
    inbox: Arc<Inbox>,
    watchdog: Arc<Watchdog>,
    counts: Arc<Counters>,
    fatal: FatalErrors,
) -> Worker<Job> {
    let anchor = AnchorWriter {
        anchor,
        hard: None,
        settled,
        last: LogId::ZERO,
        entries_since_write: 0,
        written_at: Instant::now(),
        is_dirty: false,
    };

    Worker::spawn("persist", move |jobs| {
        if let Err(error) = (PersistThread { log, anchor, inbox, watchdog, counts, jobs }).run() {
            fatal.report("the log", &error);
        }
    })
}

struct PersistThread {
    log: Arc<dyn LogStore>,
    anchor: AnchorWriter,
    inbox: Arc<Inbox>,
    watchdog: Arc<Watchdog>,
    counts: Arc<Counters>,
    jobs: Receiver<Job>,
}

impl PersistThread {
    /// Writes batches until the queue is closed or the disk fails.
    fn run(mut self) -> Result<(), storage::Error> {
        loop {
            let first = match self.jobs.try_recv() {
                Err(TryRecvError::Empty) => {
                    self.log.prepare()?;
                    self.watchdog.set_idle();
                    self.anchor.wait(&self.jobs)
                }
                result => result.map_err(|_| RecvTimeoutError::Disconnected),
            };

            self.watchdog.begin_step();
            let first = match first {
                Ok(job) => job,
                Err(RecvTimeoutError::Timeout) => {
                    self.anchor.write()?;
                    continue;
                }
                Err(RecvTimeoutError::Disconnected) => return self.anchor.write(),
            };

            // Group commit: the batches that are waiting share one write and one sync.
            let group = self.gather(first);
            let (seqs, batches): (Vec<Seq>, Vec<Batch>) =
                group.into_iter().map(|job| (job.seq, job.batch)).unzip();
            journal_truncation(&batches);
            let started_at = Instant::now();
            self.log.persist(&batches)?;
            self.counts.log_syncs.add(started_at.elapsed());
            let entries = batches.iter().flat_map(|batch| &batch.entries);
            self.counts.logged_bytes.add(entries.map(|entry| entry.size_bytes() as u64).sum());

            // Only now may the replica treat the batches as durable.
            self.log.check()?;
            journal_synced(&batches);
            self.inbox.complete(seqs.into_iter().map(Input::Persisted));

            // The anchor comes last, because it may record only synced entries.
            self.anchor.follow(&batches);
            if self.anchor.is_due() {
                self.watchdog.begin_step();
                self.anchor.write()?;
            }
        }
    }

    /// Returns `first` and the jobs that are already waiting, until the group reaches `GROUP_MAX_BYTES`.
    fn gather(&mut self, first: Job) -> Vec<Job> {
        let mut bytes = bytes_of(&first.batch);
        let mut group = vec![first];
        while bytes < GROUP_MAX_BYTES
            && let Ok(job) = self.jobs.try_recv()
        {
            bytes += bytes_of(&job.batch);
            group.push(job);
        }
        group
    }
}

/// Notes in the journal if the batches replace entries. Call it before the write: as soon as a batch may be
/// on the disk, earlier journal lines about the replaced entries no longer hold.
fn journal_truncation(batches: &[Batch]) {
    if let Some(from) =
        batches.iter().filter(|batch| batch.install.is_none()).filter_map(|batch| batch.truncate).min()
    {
        log::info!(from; "the leader has replaced entries that were not committed");
    }
}

/// Notes a new term or vote in the journal, and at debug level the end of the Raft log. Call it after the
/// sync and before anything that follows from it: a restart must never undo what the journal says.
fn journal_synced(batches: &[Batch]) {
    if let Some(hard) = batches.iter().rev().find_map(|batch| batch.hard) {
        let vote = hard.vote.map_or("nobody".into(), |id| id.to_string());
        log::info!(term = hard.term.0, vote = vote.as_str(); "term and vote are on the disk");
    }

    if log::log_enabled!(log::Level::Debug)
        && let Some(last) = batches.iter().fold(None, |last, batch| end_after(batch).or(last))
    {
        let bytes: usize = batches.iter().map(bytes_of).sum();
        log::debug!(batches = batches.len(), bytes, last; "synced");
    }
}

/// Index of the last log entry after this batch, if the batch changes the end of the log.
fn end_after(batch: &Batch) -> Option<Index> {
    batch.entries.last().map(|entry| entry.id.index).or(batch.truncate.map(|from| from - 1))
}

fn bytes_of(batch: &Batch) -> usize {
    batch.entries.iter().map(raft::Entry::size_bytes).sum()
}

/// The anchor, and what it is to record next.
struct AnchorWriter {
    anchor: Anchor,
    /// The latest synced term and vote; `None` if no batch has carried them yet.
    hard: Option<HardState>,
    /// The last entry that is committed and durable here.
    settled: Arc<Mutex<LogId>>,
    /// The last entry of the log, or zero if it is not known.
    last: LogId,
    entries_since_write: usize,
    written_at: Instant,
    /// Whether the anchor may lag behind the log.
    is_dirty: bool,
}

impl AnchorWriter {
    /// Waits for the next job. While the anchor is dirty, times out after `ANCHOR_PERIOD` so that it gets
    /// written.
    fn wait(&self, jobs: &Receiver<Job>) -> Result<Job, RecvTimeoutError> {
        if self.is_dirty {
            jobs.recv_timeout(ANCHOR_PERIOD)
        } else {
            jobs.recv().map_err(|_| RecvTimeoutError::Disconnected)
        }
    }

    /// Takes note of synced batches for the next write of the anchor.
    fn follow(&mut self, batches: &[Batch]) {
        for batch in batches {
            self.hard = batch.hard.or(self.hard);
            self.entries_since_write += batch.entries.len();
            if batch.truncate.is_some() || batch.install.is_some() {
                self.last = LogId::ZERO;
            }
            self.last = batch.entries.last().map_or(self.last, |entry| entry.id);
        }
        self.is_dirty = true;
    }

    fn is_due(&self) -> bool {
        self.entries_since_write >= ANCHOR_ENTRIES || self.written_at.elapsed() >= ANCHOR_PERIOD
    }

    /// Records the term, the vote and the settled entry if the anchor is dirty. Touches the disk only if they
    /// have changed.
    fn write(&mut self) -> Result<(), storage::Error> {
        if !self.is_dirty {
            return Ok(());
        }

        let mut record = self.anchor.read().clone();
        record.hard = self.hard.unwrap_or(record.hard);
        record.reached = record.reached.max(*self.settled.lock().unwrap());
        // The anchor stays dirty until the last entry is committed. That may take until the next heartbeat,
        // or hours if there is no quorum.
        let is_complete = record.reached >= self.last;
        if record != *self.anchor.read() {
            self.anchor.write(&record)?;
        }

        self.entries_since_write = 0;
        self.written_at = Instant::now();
        self.is_dirty = !is_complete;
        Ok(())
    }
}
