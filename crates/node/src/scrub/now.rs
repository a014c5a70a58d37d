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
    progress::{Progress, Scrub},
};
use crate::{
    Node,
    blobs::{is_here, is_unreferenced},
    repair::repair_all,
    shared::lost_blob::Named,
};

/// Interval between progress reports.
const REPORT_MS: u64 = 250;
/// The fetcher retries a lost blob within this time, so a board that has just come back is asked too.
const LOST_CERTAIN_S: u64 = 25;
/// The run stops waiting for a missing blob after this long without progress. The fetcher keeps trying.
const REPAIR_TIMEOUT_S: u64 = 60;
const REPAIR_POLL_MS: u64 = 500;
/// Blobs looked up at a time.
const PAGE_ITEMS: usize = 256;
/// Maximum number of damaged or missing blobs to wait for. More means that the whole disk is failing.
const LEFT_MAX: usize = 4_096;
/// Limits on the report of blobs that could not be replaced.
const NAMED_MAX: usize = 64;
const KEYS_MAX: usize = 4;

/// Verifies everything. Returns a receiver for the progress.
pub fn verify_now(node: &Arc<Node>, scrub: &Arc<Scrub>) -> watch::Receiver<Progress> {
    let mut run = scrub.run.lock().unwrap();
    if let Some(run) = &*run {
        return run.subscribe();
    }
    let shown = Arc::new(watch::Sender::new(Progress::default()));
    let seen = shown.subscribe();
    *run = Some(shown.clone());
    tokio::spawn(run_while_watched(node.clone(), scrub.clone(), shown));
    seen
}

async fn run_while_watched(node: Arc<Node>, scrub: Arc<Scrub>, shown: Arc<watch::Sender<Progress>>) {
    let mut run = pin!(Run::new(&node, &shown).carry_out());
    loop {
        let ended = tokio::select! {
            ended = &mut run => Some(ended),
            () = shown.closed() => None,
        };
        let mut shared = scrub.run.lock().unwrap();
        // A new caller may have subscribed since the last one left.
        if ended.is_some() || shown.receiver_count() == 0 {
            *shared = None;
            shown.send_replace(ended.unwrap_or_default());
            return;
        }
    }
}

struct Run<'a> {
    node: &'a Arc<Node>,
    checker: BlobChecker,
    shown: &'a watch::Sender<Progress>,
    now: Progress,
    reported: Instant,
    /// Damaged blobs, and others that could not be read yet.
    damaged: BTreeSet<BlobRef>,
    unread: BTreeSet<BlobRef>,
}

impl<'a> Run<'a> {
    fn new(node: &'a Arc<Node>, shown: &'a watch::Sender<Progress>) -> Run<'a> {
        let (damaged, unread) = (BTreeSet::new(), BTreeSet::new());
        let checker =
            BlobChecker { blobs: node.blobs.clone(), disk: node.disk.clone(), counts: node.counts.clone() };
        Run { node, checker, shown, now: Progress::default(), reported: Instant::now(), damaged, unread }
    }

    async fn carry_out(mut self) -> Progress {
        let repaired_before = self.node.damage.repaired.get();
        (0..=u8::MAX).for_each(|folder| self.node.blobs.inventory.check(folder));
        self.checker.remove_orphaned_checksums().await;
        // The state comes last, because a node with damaged tables soon restarts.
        let mut ended = self.verify_blobs().await;
        if ended.is_ok() {
            ended = self.verify_database(repaired_before).await;
        }
        if let Err(replica::Error::Storage(storage::Error::DamagedTables { .. })) = ended {
            self.node.damage.set_in_tables(true);
            ended = Ok(());
        }
        if self.node.damage.is_in_tables() {
            self.now.has_damaged_tables = true;
            self.now.damaged += 1;
            self.now.not_repaired += 1;
        }
        Progress { ended: Some(ended.map_err(|error| error.to_string())), ..self.now }
    }

    async fn verify_blobs(&mut self) -> Result<(), replica::Error> {
        let mut after = None;
        while let Some(page) = self.page(&mut after).await? {
            self.now.blobs += page.len() as u64;
            self.now.bytes += page.iter().map(|blob| blob.size).sum::<u64>();
            self.report();
        }
        let mut after = None;
        while let Some(page) = self.page(&mut after).await? {
            for blob in page {
                self.verify(blob).await;
                self.now.read_blobs += 1;
            }
        }
        self.wait_for_repairs().await;
        self.name_the_rest().await
    }

    async fn verify_database(&mut self, repaired_before: u64) -> Result<(), replica::Error> {
        let (node, state) = (self.node, self.node.state.get());
        let _ = self.reporting(spawn_blocking(move || state.drop_caches())).await;
        let mut next = Some(Vec::new());
        while let Some(start) = next {
            let step = self.reporting(database::step(&node.state, &node.damage, start)).await?;
            self.now.database_bytes += step.bytes;
            next = step.next;
        }
        node.damage.expire_owners();
        self.reporting(repair_all(node)).await;
        let (repaired, left) = (node.damage.repaired.get() - repaired_before, node.damage.values());
        self.now.damaged += repaired + left;
        self.now.repaired += repaired;
        self.now.not_repaired += left;
        self.now.named.extend(node.damage.lost());
        Ok(())
    }

    /// Keeps reporting during `work`, so that the client does not time out while peers are slow.
    async fn reporting<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            self.report();
            if let Ok(done) = timeout(Duration::from_millis(REPORT_MS), &mut work).await {
                return done;
            }
        }
    }

    /// The next blobs that the state refers to.
    async fn page(&self, after: &mut Option<[u8; 32]>) -> Result<Option<Vec<BlobRef>>, replica::Error> {
        let (state, from) = (self.node.state.get(), *after);
        let page = spawn_blocking(move || state::blobs(&*state, from, PAGE_ITEMS)).await;
        // It fails only if the node is stopping.
        let page = page.unwrap_or_else(|_| Ok(Vec::new()))?;
        *after = page.last().map(|blob| blob.hash);
        Ok(after.map(|_| page))
    }

    async fn verify(&mut self, blob: BlobRef) {
        let before = self.now.read_bytes;
        let found = self
            .checker
            .check(blob, |bytes| {
                self.now.read_bytes += bytes;
                report(self.shown, &self.now, &mut self.reported);
                Duration::ZERO
            })
            .await;
        match found {
            BlobStatus::Intact => drop(self.unread.remove(&blob)),
            BlobStatus::Damaged => {
                self.unread.remove(&blob);
                self.now.damaged += 1;
                self.keep(blob, true);
            }
            // It may have just been written, and be on its way here.
            BlobStatus::Unread => self.keep(blob, false),
        }
        self.now.read_bytes = before + blob.size;
    }

    fn keep(&mut self, blob: BlobRef, is_damaged: bool) {
        if self.damaged.len() + self.unread.len() == LEFT_MAX {
            self.now.not_repaired += 1;
        } else if is_damaged {
            self.damaged.insert(blob);
        } else {
            self.unread.insert(blob);
        }
    }

    /// Waits while the fetcher fetches what is missing.
    async fn wait_for_repairs(&mut self) {
        let begun = Instant::now();
        let (mut before, mut since) = ((0, 0), begun);
        loop {
            for blob in self.damaged.clone() {
                if is_here(self.node, blob).await {
                    self.now.repaired += 1;
                    self.damaged.remove(&blob);
                } else if is_unreferenced(self.node, blob).await {
                    self.damaged.remove(&blob);
                }
            }
            for blob in self.unread.clone() {
                if is_unreferenced(self.node, blob).await {
                    self.unread.remove(&blob);
                } else if is_here(self.node, blob).await {
                    let counted = self.now.read_bytes;
                    self.verify(blob).await;
                    self.now.read_bytes = counted;
                }
            }
            self.report();
            let left = self.left();
            let lost = self.node.blobs.lost();
            let is_certain = begun.elapsed() > Duration::from_secs(LOST_CERTAIN_S);
            if left.is_empty() || is_certain && left.iter().all(|hash| lost.contains(hash)) {
                return;
            }
            let (files, count) = (self.node.blobs.files.clone(), left.len());
            let fetched = spawn_blocking(move || {
                left.iter().map(|hash| files.pulled_bytes(hash).unwrap_or(0)).sum::<u64>()
            });
            let now = (count, fetched.await.unwrap_or(0));
            if now != before {
                (before, since) = (now, Instant::now());
            } else if since.elapsed() > Duration::from_secs(REPAIR_TIMEOUT_S) {
                return;
            }
            sleep(Duration::from_millis(REPAIR_POLL_MS)).await;
        }
    }

    /// The blobs of which there is no intact copy here yet.
    fn left(&self) -> Vec<BlobHash> {
        self.damaged.iter().chain(&self.unread).map(|blob| BlobHash(blob.hash)).collect()
    }

    async fn name_the_rest(&mut self) -> Result<(), replica::Error> {
        let left = self.left();
        self.now.not_repaired += left.len() as u64;
        let state = self.node.state.get();
        let named = spawn_blocking(move || {
            left.into_iter().take(NAMED_MAX).map(|hash| Named::of(&*state, hash, KEYS_MAX)).collect()
        });
        self.now.named = named.await.unwrap_or_else(|_| Ok(Vec::new()))?;
        Ok(())
    }

    fn report(&mut self) {
        report(self.shown, &self.now, &mut self.reported);
    }
}

fn report(shown: &watch::Sender<Progress>, now: &Progress, reported: &mut Instant) {
    if reported.elapsed() >= Duration::from_millis(REPORT_MS) {
        *reported = Instant::now();
        shown.send_replace(now.clone());
    }
}
