//! Verifies all blobs and the state of this disk at once, and waits until damaged values are replaced.
//!
//! Operators who ask at the same time share one run. It ends early when nobody waits for it any more.

use std::{collections::BTreeSet, pin::pin, sync::Arc, time::Duration};

use replica::state::{self, BlobRef};
use storage::BlobHash;
use tokio::{
    sync::watch,
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};

use super::{
    check::{BlobChecker, BlobStatus},
    database,
    progress::{Scrub, ScrubProgress},
};
use crate::{
    Node,
    blobs::{is_here, is_unreferenced, lost_blob::LostBlob},
    repair::value_repair::repair_all,
};

/// Interval between progress reports.
const REPORT_PERIOD: Duration = Duration::from_millis(250);
/// How long the run waits before it accepts that a blob is lost. The fetcher retries a lost blob within this
/// time, so a board that has just come back is asked too.
const LOST_CERTAIN_AFTER: Duration = Duration::from_secs(25);
/// The run stops waiting for a missing blob after this long without progress. The fetcher keeps trying.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(60);
const REPAIR_POLL_PERIOD: Duration = Duration::from_millis(500);
/// Blobs looked up at a time.
const PAGE_ITEMS: usize = 256;
/// Maximum number of damaged or missing blobs to wait for. More means that the whole disk is failing.
const UNREPAIRED_MAX: usize = 4_096;
/// How many unrepaired blobs the report names.
const NAMED_MAX: usize = 64;
/// How many keys the report lists for each of those blobs.
const KEYS_MAX: usize = 4;

/// Starts a run that verifies everything, or joins the one in progress. Returns a receiver for its progress.
pub fn verify_now(node: &Arc<Node>, scrub: &Arc<Scrub>) -> watch::Receiver<ScrubProgress> {
    let mut run = scrub.run.lock().unwrap();
    if let Some(run) = &*run {
        return run.subscribe();
    }

    let sender = Arc::new(watch::Sender::new(ScrubProgress::default()));
    let receiver = sender.subscribe();
    *run = Some(sender.clone());
    tokio::spawn(run_while_watched(node.clone(), scrub.clone(), sender));
    receiver
}

/// Drives a run until it has finished, or until the last receiver of its progress is dropped.
async fn run_while_watched(node: Arc<Node>, scrub: Arc<Scrub>, sender: Arc<watch::Sender<ScrubProgress>>) {
    let mut run = pin!(ScrubRun::new(&node, &sender).verify_all());
    loop {
        let final_progress = tokio::select! {
            final_progress = &mut run => Some(final_progress),
            () = sender.closed() => None,
        };

        let mut shared = scrub.run.lock().unwrap();
        // A new caller may have subscribed since the last one left.
        if final_progress.is_some() || sender.receiver_count() == 0 {
            *shared = None;
            sender.send_replace(final_progress.unwrap_or_default());
            return;
        }
    }
}

/// One verification of the whole disk.
struct ScrubRun<'a> {
    node: &'a Arc<Node>,
    checker: BlobChecker,
    sender: &'a watch::Sender<ScrubProgress>,
    progress: ScrubProgress,
    reported_at: Instant,
    /// Damaged blobs that have not been replaced yet.
    damaged: BTreeSet<BlobRef>,
    /// Blobs that were missing or could not be read, and are still to be verified.
    unread: BTreeSet<BlobRef>,
}

impl<'a> ScrubRun<'a> {
    fn new(node: &'a Arc<Node>, sender: &'a watch::Sender<ScrubProgress>) -> ScrubRun<'a> {
        let damaged = BTreeSet::new();
        let unread = BTreeSet::new();
        let checker =
            BlobChecker { blobs: node.blobs.clone(), disk: node.disk.clone(), counts: node.counts.clone() };
        ScrubRun {
            node,
            checker,
            sender,
            progress: ScrubProgress::default(),
            reported_at: Instant::now(),
            damaged,
            unread,
        }
    }

    /// Verifies the blobs and the state, and returns the final progress.
    async fn verify_all(mut self) -> ScrubProgress {
        let repaired_before = self.node.damage.repaired.get();
        (0..=u8::MAX).for_each(|folder| self.node.blobs.inventory.check(folder));
        self.checker.remove_orphaned_checksums().await;

        // The state comes last, because a node with damaged tables soon restarts.
        let mut result = self.verify_blobs().await;
        if result.is_ok() {
            result = self.verify_database(repaired_before).await;
        }

        // Damaged tables are a finding of the run, not its failure.
        if let Err(replica::Error::Storage(storage::Error::DamagedTables { .. })) = result {
            self.node.damage.set_in_tables(true);
            result = Ok(());
        }
        if self.node.damage.is_in_tables() {
            self.progress.has_damaged_tables = true;
            self.progress.damaged += 1;
            self.progress.not_repaired += 1;
        }

        ScrubProgress { ended: Some(result.map_err(|error| error.to_string())), ..self.progress }
    }

    /// Verifies all referenced blobs, and waits for the repair of the damaged and missing ones.
    async fn verify_blobs(&mut self) -> Result<(), replica::Error> {
        // The first pass only counts, so that the progress has totals.
        let mut after = None;
        while let Some(page) = self.next_page(&mut after).await? {
            self.progress.blobs += page.len() as u64;
            self.progress.bytes += page.iter().map(|blob| blob.size).sum::<u64>();
            self.report();
        }

        let mut after = None;
        while let Some(page) = self.next_page(&mut after).await? {
            for blob in page {
                self.verify(blob).await;
                self.progress.read_blobs += 1;
            }
        }

        self.wait_for_repairs().await;
        self.report_unrepaired().await
    }

    /// Reads the whole state from the disk, and repairs its damaged values. `repaired_before` is the node's
    /// count of repaired values at the start of the run.
    async fn verify_database(&mut self, repaired_before: u64) -> Result<(), replica::Error> {
        let node = self.node;
        let state = self.node.state.get();
        let _ = self.report_during(spawn_blocking(move || state.drop_caches())).await;

        let mut next = Some(Vec::new());
        while let Some(start) = next {
            let step = self.report_during(database::step(&node.state, &node.damage, start)).await?;
            self.progress.database_bytes += step.bytes;
            next = step.next;
        }

        node.damage.expire_owners();
        self.report_during(repair_all(node)).await;

        let repaired = node.damage.repaired.get() - repaired_before;
        let unrepaired = node.damage.values();
        self.progress.damaged += repaired + unrepaired;
        self.progress.repaired += repaired;
        self.progress.not_repaired += unrepaired;
        self.progress.named.extend(node.damage.lost());
        Ok(())
    }

    /// Keeps reporting during `work`, so that the client does not time out while peers are slow.
    async fn report_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            self.report();
            if let Ok(output) = timeout(REPORT_PERIOD, &mut work).await {
                return output;
            }
        }
    }

    /// Returns the next page of the blobs that the state refers to, and advances the cursor `after`. Returns
    /// `None` at the end.
    async fn next_page(&self, after: &mut Option<[u8; 32]>) -> Result<Option<Vec<BlobRef>>, replica::Error> {
        let state = self.node.state.get();
        let from = *after;
        let page = spawn_blocking(move || state::blobs(&*state, from, PAGE_ITEMS)).await;
        // The blocking task fails only if the node is stopping.
        let page = page.unwrap_or_else(|_| Ok(Vec::new()))?;
        *after = page.last().map(|blob| blob.hash);
        Ok(after.map(|_| page))
    }

    /// Verifies one blob at full speed, and tracks it for repair unless it is intact.
    async fn verify(&mut self, blob: BlobRef) {
        let read_bytes_before = self.progress.read_bytes;
        let status = self
            .checker
            .check(blob, |bytes| {
                self.progress.read_bytes += bytes;
                report(self.sender, &self.progress, &mut self.reported_at);
                Duration::ZERO
            })
            .await;

        match status {
            BlobStatus::Intact => drop(self.unread.remove(&blob)),
            BlobStatus::Damaged => {
                self.unread.remove(&blob);
                self.progress.damaged += 1;
                self.track_unrepaired(blob, true);
            }
            // It may have just been written, and be on its way here.
            BlobStatus::Unread => self.track_unrepaired(blob, false),
        }

        // Count the whole blob, even if reading ended early.
        self.progress.read_bytes = read_bytes_before + blob.size;
    }

    /// Adds a blob to those that the run waits for. Beyond `UNREPAIRED_MAX`, it counts as not repaired at
    /// once.
    fn track_unrepaired(&mut self, blob: BlobRef, is_damaged: bool) {
        if self.damaged.len() + self.unread.len() == UNREPAIRED_MAX {
            self.progress.not_repaired += 1;
        } else if is_damaged {
            self.damaged.insert(blob);
        } else {
            self.unread.insert(blob);
        }
    }

    /// Waits for the fetcher to replace the damaged and missing blobs. Gives up once all remaining ones are
    /// known to be lost, or after `REPAIR_TIMEOUT` without progress.
    async fn wait_for_repairs(&mut self) {
        let started_at = Instant::now();
        let mut last_progress = (0, 0);
        let mut last_progress_at = started_at;

        loop {
            for blob in self.damaged.clone() {
                if is_here(self.node, blob).await {
                    self.progress.repaired += 1;
                    self.damaged.remove(&blob);
                } else if is_unreferenced(self.node, blob).await {
                    self.damaged.remove(&blob);
                }
            }

            for blob in self.unread.clone() {
                if is_unreferenced(self.node, blob).await {
                    self.unread.remove(&blob);
                } else if is_here(self.node, blob).await {
                    // The blob's bytes have been counted already.
                    let read_bytes = self.progress.read_bytes;
                    self.verify(blob).await;
                    self.progress.read_bytes = read_bytes;
                }
            }
            self.report();

            let unrepaired = self.unrepaired();
            let lost = self.node.blobs.lost();
            let is_certain = started_at.elapsed() > LOST_CERTAIN_AFTER;
            if unrepaired.is_empty() || is_certain && unrepaired.iter().all(|hash| lost.contains(hash)) {
                return;
            }

            // Progress is any change in the number of remaining blobs, or in their fetched bytes.
            let files = self.node.blobs.files.clone();
            let count = unrepaired.len();
            let fetched_bytes = spawn_blocking(move || {
                unrepaired.iter().map(|hash| files.pulled_bytes(hash).unwrap_or(0)).sum::<u64>()
            });
            let progress = (count, fetched_bytes.await.unwrap_or(0));
            if progress != last_progress {
                last_progress = progress;
                last_progress_at = Instant::now();
            } else if last_progress_at.elapsed() > REPAIR_TIMEOUT {
                return;
            }
            sleep(REPAIR_POLL_PERIOD).await;
        }
    }

    /// The blobs of which there is no intact copy here yet.
    fn unrepaired(&self) -> Vec<BlobHash> {
        self.damaged.iter().chain(&self.unread).map(|blob| BlobHash(blob.hash)).collect()
    }

    /// Adds the blobs that are still damaged or missing to the result, and names some of them.
    async fn report_unrepaired(&mut self) -> Result<(), replica::Error> {
        let unrepaired = self.unrepaired();
        self.progress.not_repaired += unrepaired.len() as u64;
        let state = self.node.state.get();
        let named = spawn_blocking(move || {
            unrepaired.into_iter().take(NAMED_MAX).map(|hash| LostBlob::of(&*state, hash, KEYS_MAX)).collect()
        });
        self.progress.named = named.await.unwrap_or_else(|_| Ok(Vec::new()))?;
        Ok(())
    }

    fn report(&mut self) {
        report(self.sender, &self.progress, &mut self.reported_at);
    }
}

/// Publishes `progress`, at most once per `REPORT_PERIOD`.
fn report(sender: &watch::Sender<ScrubProgress>, progress: &ScrubProgress, reported_at: &mut Instant) {
    if reported_at.elapsed() >= REPORT_PERIOD {
        *reported_at = Instant::now();
        sender.send_replace(progress.clone());
    }
}
