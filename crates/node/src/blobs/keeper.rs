//! Maintains the blobs on this disk: fetches missing blobs that the state refers to, and garbage-collects
//! unreferenced ones.
//!
//! Nothing else waits for this task: votes, acknowledgements and apply never touch blobs.
//!
//! Invariants:
//! - A blob is removed only on the basis of a `collect` entry that the *flushed* state has applied. That state
//!   must not refer to the blob, and this node must not have confirmed since that entry that it has the blob.
//!   Confirmations given before a restart are forgotten, so after a restart the entry must also be later than a
//!   read index taken since.
//! - A blob that a backup's snapshot needs stays until the snapshot ends.
//! - This node reports its blobs as complete only through an index up to which every blob is durable here.

use std::{sync::Arc, time::Duration};

use raft::Index;
use replica::{
    Input,
    state::{self, BlobRef},
};
use storage::{BlobHash, Blobs};
use tokio::{
    sync::mpsc,
    task::spawn_blocking,
    time::{Instant, interval, sleep},
};

use super::{
    fetch::{is_held, is_here, is_unwanted, pull_from_any, reads_again},
    missing::Missing,
};
use crate::{Node, engine::News, requests::read_barrier, shared::backup_snapshots::BackupSnapshots};

/// How long to wait before fetching a missing blob: usually the leader's own transfer delivers it.
const GRACE_MS: u64 = 2_000;
/// Retry interval for a blob that no voter has, or that a worn card fails to read.
const LOST_PAUSE_MS: u64 = 20_000;
/// Backoff after a failed scan, because each scan reads much of a card that is failing.
const FAILED_SEARCH_PAUSE_S: u64 = 60;
const PERIOD_MS: u64 = 200;
const BURST_MS: u64 = 100;
/// References read in one step of a scan.
const PAGE_ITEMS: usize = 256;

pub struct Keeper {
    node: Arc<Node>,
    missing: Missing,
    /// Earliest time of the next search, if the last one failed.
    searches_at: Option<Instant>,
    reported_complete: Index,
    reported_garbage: bool,
    /// A reference was removed since the last search for garbage, or there was no search yet.
    look_for_garbage: bool,
    /// The newest applied `collect` entry, until it is acted on.
    collect: Option<Index>,
    /// The newest `collect` entry whose sweep had to keep blobs for a backup.
    held_up: Option<Index>,
    /// A read index taken since startup. Every confirmation from before startup is at or before it.
    promises_before: Option<Index>,
}

impl Keeper {
    /// `applied`: the state's applied index at the start of the `News` stream.
    pub fn new(node: Arc<Node>, applied: Index) -> Keeper {
        Keeper {
            node,
            missing: Missing::unsearched(applied),
            searches_at: None,
            reported_complete: 0,
            reported_garbage: false,
            look_for_garbage: true,
            collect: None,
            held_up: None,
            promises_before: None,
        }
    }

    /// Runs until the engine stops.
    pub async fn run(mut self, mut news: mpsc::UnboundedReceiver<News>) {
        let mut period = interval(Duration::from_millis(PERIOD_MS));
        loop {
            tokio::select! {
                next = news.recv() => match next {
                    Some(next) => {
                        self.hear(next).await;
                        // Entries come in bursts and nothing waits for this task, so one pass
                        // handles many of them.
                        sleep(Duration::from_millis(BURST_MS)).await;
                    }
                    None => return,
                },
                () = self.node.blobs.absent.notified() => self.missing.search_again(),
                () = self.node.blobs.unnamed.notified() => self.look_for_garbage = true,
                () = self.node.backup_snapshots.ended.notified() => self.collect = self.collect.max(self.held_up.take()),
                _ = period.tick(), if self.is_busy() => {}
            }
            while let Ok(next) = news.try_recv() {
                self.hear(next).await;
            }
            if self.searches_at.is_none_or(|at| Instant::now() >= at) && self.missing.take_search() {
                self.find_missing().await;
            }
            for blob in self.missing.due() {
                self.obtain(blob).await;
                // Thousands of blobs may be missing, and a full disk cannot wait until all are fetched.
                while let Ok(next) = news.try_recv() {
                    self.hear(next).await;
                }
                if self.collect.is_some() && self.promises_before.is_some() {
                    self.collect().await;
                }
            }
            self.collect().await;
            self.report();
        }
    }

    /// Whether work is pending even without new events.
    fn is_busy(&self) -> bool {
        !self.missing.is_settled() || self.collect.is_some() || self.look_for_garbage
    }

    async fn hear(&mut self, news: News) {
        match news {
            News::Named(blob) => {
                if !is_here(&self.node, blob).await {
                    self.missing.note(blob, Duration::from_millis(GRACE_MS));
                }
            }
            News::Applied { through, dereferenced } => {
                self.missing.applied(through);
                self.look_for_garbage |= dereferenced;
            }
            News::Replaced => {
                let state = self.node.state.get();
                if let Ok(Ok(applied)) = spawn_blocking(move || state.applied()).await {
                    self.missing.applied(applied.index);
                }
                self.missing.search_again();
                self.searches_at = None;
                self.look_for_garbage = true;
            }
            News::Collect(index) => self.collect = Some(index),
        }
    }

    /// Reports to the engine what other nodes need to know about the blobs on this disk.
    fn report(&mut self) {
        self.node.blobs.set_missing(self.missing.len() as u64);
        // Small values are not blobs, so deleting them triggers no collection.
        let is_clean = !self.reported_garbage && !self.look_for_garbage;
        if is_clean && self.collect.is_none() && self.held_up.is_none() {
            self.node.blobs.set_swept(self.missing.applied_through());
        }
        let Some(member) = self.node.member() else { return };
        let complete_through = self.missing.complete_through();
        if complete_through != self.reported_complete {
            self.reported_complete = complete_through;
            self.node.blobs.set_complete_through(complete_through);
            member.engine.inbox().complete([Input::CompleteThrough(complete_through)]);
        }
    }

    async fn obtain(&mut self, blob: BlobRef) {
        if is_here(&self.node, blob).await
            || pull_from_any(&self.node, blob).await
            || is_unwanted(&self.node, blob).await
        {
            self.missing.found(&blob);
            self.node.blobs.note_lost(BlobHash(blob.hash), false);
            // A partly fetched file may be left if nothing refers to the blob any more.
            let blobs = self.node.blobs.files.clone();
            if let Ok(Err(error)) = spawn_blocking(move || blobs.forget_pull(&BlobHash(blob.hash))).await {
                log::warn!(error:%; "a partially fetched blob could not be removed");
            }
        } else {
            let is_lost = self.node.blobs.lost().contains(&BlobHash(blob.hash));
            // The card may have failed only once, and perhaps no other node can provide the blob.
            let is_readable = reads_again(&self.node, blob).await;
            let is_worn = matches!(is_readable, Ok(Err(_)));
            let pause_ms = match is_readable {
                Ok(Ok(true)) => 0,
                _ if is_lost || is_worn => LOST_PAUSE_MS,
                _ => GRACE_MS,
            };
            self.missing.try_again(blob, Duration::from_millis(pause_ms));
        }
    }

    async fn find_missing(&mut self) {
        let mut after = None;
        loop {
            let (state, blobs) = (self.node.state.get(), self.node.blobs.files.clone());
            let page = spawn_blocking(move || {
                let page = state::blobs(&*state, after, PAGE_ITEMS)?;
                let lacking: Vec<BlobRef> =
                    page.iter().filter(|blob| !is_held(&blobs, blob)).copied().collect();
                Ok::<_, replica::Error>((page.last().map(|blob| blob.hash), lacking))
            });
            match page.await {
                Ok(Ok((Some(last), lacking))) => {
                    for blob in lacking {
                        self.missing.note(blob, Duration::ZERO);
                    }
                    after = Some(last);
                }
                Ok(Ok((None, _))) => {
                    self.searches_at = None;
                    return self.forget_pulls().await;
                }
                // Other nodes rely on the report that nothing is missing here, so only a complete scan may
                // produce it.
                failed => {
                    if self
                        .searches_at
                        .replace(Instant::now() + Duration::from_secs(FAILED_SEARCH_PAUSE_S))
                        .is_none()
                        && let Ok(Err(error)) = failed
                    {
                        log::warn!(
                            error:%;
                            "the state cannot be searched for missing blobs; trying again each minute"
                        );
                    }
                    return self.missing.search_again();
                }
            }
        }
    }

    /// Removes unreferenced blobs that an earlier run fetched only partly.
    async fn forget_pulls(&self) {
        let (state, blobs) = (self.node.state.get(), self.node.blobs.files.clone());
        let forget = move || {
            for hash in blobs.unfinished_pulls()? {
                if !state::refers_to(&*state, &hash.0)? {
                    blobs.forget_pull(&hash)?;
                }
            }
            Ok::<_, replica::Error>(())
        };
        if let Ok(Err(error)) = spawn_blocking(forget).await {
            log::warn!(error:%; "partially fetched blobs could not be removed");
        }
    }

    /// Finds unreferenced blobs, and removes them if a `collect` entry permits it.
    async fn collect(&mut self) {
        if self.promises_before.is_none() && read_barrier(&self.node).await.is_ok() {
            // Read from the state itself, because the engine's status lags. With an index that is too low, an
            // old `collect` entry would pass for a newer one, and blobs would be lost.
            let state = self.node.state.get();
            self.promises_before = spawn_blocking(move || state.applied())
                .await
                .ok()
                .and_then(Result::ok)
                .map(|applied| applied.index);
        }
        let agreed = self
            .collect
            .take_if(|_| self.promises_before.is_some())
            .filter(|index| Some(*index) > self.promises_before);
        // Garbage reported to the leader stays reported until the next collection, which scans all blobs.
        let looks = std::mem::take(&mut self.look_for_garbage) && !self.reported_garbage;
        if !looks && agreed.is_none() {
            return;
        }
        let (state, blobs) = (self.node.state.get(), self.node.blobs.files.clone());
        let left = match agreed {
            None => spawn_blocking(move || has_garbage(&*state, &blobs)).await,
            Some(agreed) => {
                let snapshots = self.node.backup_snapshots.clone();
                let swept = spawn_blocking(move || sweep(&*state, &blobs, &snapshots, agreed)).await;
                if let Ok(Ok((removed, left, needed))) = swept {
                    // The space does not count as reclaimed until all garbage is deleted.
                    match needed {
                        0 => {
                            self.held_up = None;
                            self.node.blobs.set_swept(agreed);
                        }
                        _ => self.held_up = Some(agreed),
                    }
                    if removed > 0 {
                        log::debug!(removed, left; "blobs that nothing refers to are unlinked");
                    }
                }
                swept.map(|swept| swept.map(|(_, left, _)| left > 0))
            }
        };
        let left = match left {
            Ok(Ok(left)) => left,
            Ok(Err(error)) => {
                log::warn!(error:%; "blobs that nothing refers to could not be collected");
                false
            }
            Err(_) => return,
        };
        if let Some(member) = self.node.member()
            && left != self.reported_garbage
        {
            self.reported_garbage = left;
            member.engine.inbox().complete([Input::Garbage(left)]);
        }
    }
}

/// Whether any blob is unreferenced. Usually one turns up in the first few directories.
fn has_garbage(state: &dyn storage::StateStore, blobs: &Blobs) -> Result<bool, replica::Error> {
    for folder in blobs.folders()? {
        for hash in blobs.files_in(&folder)? {
            if !state::refers_to(state, &hash.0)? {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// Acts on the `collect` entry `agreed`. Returns how many blobs were removed, how many unreferenced ones remain,
/// and how many of these a backup needs.
fn sweep(
    state: &dyn storage::StateStore,
    blobs: &Blobs,
    snapshots: &BackupSnapshots,
    agreed: Index,
) -> Result<(u64, u64, u64), replica::Error> {
    let mut idle = Vec::new();
    for folder in blobs.folders()? {
        for hash in blobs.files_in(&folder)? {
            if !state::refers_to(state, &hash.0)? {
                idle.push(hash);
            }
        }
    }
    if idle.is_empty() {
        return Ok((0, 0, 0));
    }
    // A power cut must not restore the last reference to a blob that is removed here.
    state.flush()?;
    let (mut removed, mut needed) = (0, 0);
    for hash in &idle {
        let mut stays = || {
            if state::refers_to(state, &hash.0)? {
                return Ok(true);
            }
            let is_needed = snapshots.need(&hash.0)?;
            needed += u64::from(is_needed);
            Ok(is_needed)
        };
        let referenced = || {
            stays().map_err(|error| match error {
                replica::Error::Storage(error) => error,
                other => storage::Error::Corrupt { what: "the state".into(), detail: other.to_string() },
            })
        };
        removed += u64::from(blobs.collect(hash, agreed, referenced)?);
    }
    Ok((removed, idle.len() as u64 - removed, needed))
}
