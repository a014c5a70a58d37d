//! Keeps this disk complete: finds the blobs that the state refers to and the disk lacks, and fetches them.
//!
//! Blobs are stored in 256 *folders*, by the first byte of their hash. To *check* a folder is to compare its
//! files with the state's references. Fetched blobs are *committed*, that is made durable, in batches.
//!
//! Nothing else waits for this task: votes, acknowledgements and apply never touch blobs.
//!
//! Invariants:
//! - This node reports its blobs as complete only through an index up to which every blob is durable here.
//! - A folder is listed only if no clean stop has recorded it as complete, after a snapshot, when a joint
//!   phase begins, when a referenced file vanishes from it, and when the scrub or a reader asks. That also
//!   finds the blobs that a crash has left without a reference.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use raft::Index;
use replica::{
    Input,
    blobs::Folder,
    state::{self, BlobRef},
};
use storage::{BlobHash, StagedBlob};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};

use super::{
    batches::{Batches, Demand},
    fetch::{commit, fetch_staged},
    removals::RemovalWatcher,
};
use crate::{
    Node,
    blobs::local::{downlink::FETCHES_MAX, inventory::Inventory, is_stored},
    tasks::run_blocking,
};

/// How long to wait before fetching a blob that an entry has just referred to: usually its upload delivers it.
const GRACE_PERIOD: Duration = Duration::from_secs(2);
/// If more blobs turn out to be missing at once, this node is catching up, and no uploads will deliver them.
const GRACE_MAX_BLOBS: usize = 64;
/// Up to this many blobs wait longer while their upload may still be arriving. Further ones are fetched
/// regardless.
const AWAITED_MAX_BLOBS: usize = 256;
/// Backoff after a failed check, because each one reads much of a card that is failing.
const FAILED_CHECK_PAUSE: Duration = Duration::from_secs(60);
/// How long folders are checked at a time.
const CHECK_STEP: Duration = Duration::from_millis(20);
/// The pause after a step is this many times as long as the step, so that writes keep most of the disk and the CPU.
const CHECK_PAUSE_FACTOR: u32 = 2;
/// The interval between passes while blobs are missing or unchecked.
const PERIOD: Duration = Duration::from_millis(200);
/// How long after a pass new entries and removals are left to accumulate. Entries come in bursts and nothing
/// waits for this task, so one pass handles many of them.
const DEBOUNCE: Duration = Duration::from_millis(100);
/// Blobs that are fetched at a time while the cluster is writing. With more, its writes take several times as long.
const FETCHES_WHILE_WRITING_MAX: usize = 2;
/// How long after an entry the cluster counts as writing.
const WRITING_WINDOW: Duration = Duration::from_millis(500);
/// How long after a client's write the fetches leave room for the next one. Once that write has begun, it is
/// too late to slow down.
const DEMAND_WINDOW: Duration = Duration::from_secs(10);
/// While a sync of the log takes this long, only one blob is fetched at a time.
const SLOW_LOG_SYNC: Duration = Duration::from_millis(100);
/// After this many failures in a row, each further one pauses all fetches: the peers are off, or this disk is full.
const FAILURES_MAX: u32 = 32;
const FAILURE_PAUSE: Duration = Duration::from_secs(1);

struct Fetcher {
    node: Arc<Node>,
    inventory: Arc<Inventory>,
    /// Reports vanished files; `None` if the watch could not be set up.
    removals: Option<Arc<RemovalWatcher>>,
    started: Instant,
    /// Each task returns its blob, and the pause before the next attempt if it failed.
    fetches: JoinSet<(BlobRef, Result<Option<StagedBlob>, Duration>)>,
    batches: Batches<StagedBlob>,
    /// The task that makes a batch durable. It returns the blobs, and the pause before a retry if it failed.
    commits: JoinSet<(Vec<BlobRef>, Option<Duration>)>,
    /// When an upload that depends on this disk was last seen.
    last_demand: Option<Instant>,
    /// When an upload to any node was last seen.
    last_upload: Option<Instant>,
    /// Missing blobs that their uploads may still deliver, each with the end of its grace period.
    awaited: BTreeMap<BlobRef, Instant>,
    applied: Index,
    /// When `applied` last changed.
    applied_at: Instant,
    failures_in_a_row: u32,
    next_fetch_at: Instant,
    next_check_at: Instant,
    is_check_failing: bool,
    /// How many folders were unchecked at the start, until all are checked.
    first_check: Option<usize>,
}

/// Finds and fetches missing blobs, until the inventory is closed.
pub async fn fetch_missing(node: Arc<Node>) {
    let inventory = node.blobs.inventory.clone();
    let now = Instant::now();
    let mut closing = inventory.closing.subscribe();
    let unchecked = inventory.missing().unchecked().len();

    let files = node.blobs.files.clone();
    let removals =
        run_blocking(move || RemovalWatcher::watch(files)).await.map(Arc::new).inspect_err(|error| {
            log::warn!(error:%; "cannot watch the blobs; only the scrub will find files that vanish");
        });
    let removals = removals.ok();

    let mut fetcher = Fetcher {
        node,
        removals: removals.clone(),
        inventory: inventory.clone(),
        started: now,
        fetches: JoinSet::new(),
        batches: Batches::new(now),
        commits: JoinSet::new(),
        last_demand: None,
        last_upload: None,
        awaited: BTreeMap::new(),
        applied: 0,
        applied_at: now,
        failures_in_a_row: 0,
        next_fetch_at: now,
        next_check_at: now,
        is_check_failing: false,
        first_check: Some(unchecked),
    };

    while !*closing.borrow() {
        fetcher.check_removed_files().await;
        fetcher.check_new_references().await;
        fetcher.check_folders().await;
        fetcher.begin_fetches();
        fetcher.begin_commit();
        fetcher.report_completeness().await;

        let (is_settled, has_folder) = {
            let missing = inventory.missing();
            (missing.is_settled(), missing.next_folder().is_some())
        };
        let paused_until = fetcher.batches.paused_until();
        let debounce_end = Instant::now() + DEBOUNCE;
        let woken = async {
            sleep_until(debounce_end).await;
            tokio::select! {
                () = inventory.wakes_fetcher.notified() => {}
                Some(()) = async { removals.as_ref()?.changed().await; Some(()) } => {}
            }
        };

        tokio::select! {
            biased;
            _ = closing.changed() => {}
            Some(Ok((blobs, pause))) = fetcher.commits.join_next() => fetcher.end_commit(blobs, pause),
            Some(Ok((blob, fetched))) = fetcher.fetches.join_next() => match fetched {
                Ok(Some(file)) => fetcher.batches.stage(blob, file, Instant::now()),
                result => fetcher.end_fetch(blob, result.err()),
            },
            Some(()) = async { sleep_until(paused_until?).await; Some(()) } => {}
            () = sleep_until(fetcher.next_check_at), if has_folder => {}
            () = sleep(PERIOD), if !is_settled => {}
            () = woken => {}
        }
    }

    // Finish the pending checks, or the next start would list the folders of the last uploads.
    fetcher.check_new_references().await;
    while fetcher.check_removed_files().await {}
}

impl Fetcher {
    /// Milliseconds since this task started: the clock by which fetches are scheduled.
    fn now_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    /// Schedules a check of each folder that has lost a referenced file. Returns whether any file was removed.
    async fn check_removed_files(&self) -> bool {
        let Some(removals) = self.removals.clone().filter(|removals| removals.has_events()) else {
            return false;
        };

        let node = self.node.clone();
        run_blocking(move || {
            let mut removed = removals.take();
            let state = node.state.get();
            for BlobHash(hash) in &removed.files {
                if !removed.folders.contains(&hash[0]) && state::refers_to(&*state, hash).unwrap_or(true) {
                    removed.folders.insert(hash[0]);
                }
            }
            removed.folders.into_iter().for_each(|folder| node.blobs.inventory.check(folder));
            !removed.files.is_empty()
        })
        .await
    }

    /// Finds out which of the blobs that new entries refer to are missing, and schedules their fetches.
    async fn check_new_references(&mut self) {
        let referenced = self.inventory.missing().take_unchecked_blobs();
        if referenced.is_empty() {
            return;
        }

        let node = self.node.clone();
        let missing = run_blocking(move || find_missing(&node, referenced)).await;
        if missing.len() > GRACE_MAX_BLOBS {
            return record_missing(&self.node, &missing, 0);
        }

        let due_ms = self.now_ms() + GRACE_PERIOD.as_millis() as u64;
        record_missing(&self.node, &missing, due_ms);
        let due = self.started + Duration::from_millis(due_ms);
        for blob in missing.into_iter().take(AWAITED_MAX_BLOBS - self.awaited.len()) {
            self.awaited.entry(blob).or_insert(due);
        }
    }

    /// Checks pending folders for about `CHECK_STEP`, unless the pause after the last step still lasts.
    async fn check_folders(&mut self) {
        let step_start = Instant::now();
        if step_start < self.next_check_at || self.inventory.missing().next_folder().is_none() {
            return;
        }

        let node = self.node.clone();
        let step = move || {
            let take = || node.blobs.inventory.missing().take_folder();
            while let Some(folder) = take() {
                check_folder(&node, folder)
                    .inspect_err(|_| node.blobs.inventory.missing().check_again(folder))?;
                if step_start.elapsed() >= CHECK_STEP {
                    break;
                }
            }
            Ok::<_, replica::Error>(())
        };
        let result = run_blocking(step).await;

        if let Err(error) = &result
            && !self.is_check_failing
        {
            log::warn!(error:%; "cannot check which blobs are missing; trying again each minute");
        }
        self.is_check_failing = result.is_err();
        let pause =
            if result.is_ok() { step_start.elapsed() * CHECK_PAUSE_FACTOR } else { FAILED_CHECK_PAUSE };
        self.next_check_at = Instant::now() + pause;
    }

    /// Starts as many of the due fetches as the load on the disk and the network allows.
    fn begin_fetches(&mut self) {
        let applied = self.inventory.missing().applied_through();
        if applied != self.applied {
            self.applied = applied;
            self.applied_at = Instant::now();
        }

        let downlink = &self.node.blobs.downlink;
        let now = Instant::now();
        if self.node.blobs.is_receiving() || downlink.has_push() {
            self.last_upload = Some(now);
        }
        let is_writing = self.applied_at.elapsed() < WRITING_WINDOW || is_recent(self.last_upload);
        let fetches_max = fetches_max(is_writing, Duration::from_millis(self.node.disk.waits_ms()));

        let now_ms = self.now_ms();
        self.awaited.retain(|blob, due| now < *due || downlink.may_bring(blob.size, *due, now));
        while self.fetches.len() < fetches_max.min(downlink.fetches_max())
            && Instant::now() >= self.next_fetch_at
            && !self.node.is_stopping()
        {
            let fits = |blob: &BlobRef| self.batches.has_room_for(blob);
            let Some(blob) = self.inventory.missing().begin_fetch(now_ms, fits) else { return };
            if self.awaited.contains_key(&blob) {
                self.inventory.missing().end_fetch(blob, Some(now_ms + PERIOD.as_millis() as u64));
                continue;
            }

            self.batches.reserve(&blob);
            let node = self.node.clone();
            self.fetches.spawn(async move { (blob, fetch_staged(&node, blob).await) });
        }
    }

    /// Starts making the next batch durable, if one is due.
    fn begin_commit(&mut self) {
        let demand = self.demand();
        let Some((blobs, files)) = self.batches.begin(demand, Instant::now()) else { return };
        let node = self.node.clone();
        self.commits.spawn(async move { (blobs.clone(), commit(&node, blobs, files).await.err()) });
    }

    /// Determines how much clients need this disk, and updates `last_demand`. A voter's disk can delay any
    /// write; a learner's delays only its own clients.
    fn demand(&mut self) -> Demand {
        let Node { blobs, id, .. } = &*self.node;
        let is_voter =
            self.node.member().is_some_and(|member| member.engine.status().membership.is_voter(*id));
        if blobs.is_receiving() || (is_voter && blobs.downlink.has_push()) {
            self.last_demand = Some(Instant::now());
            return Demand::Uploading;
        }

        let last = self.last_demand.max(is_voter.then_some(self.applied_at));
        if is_recent(last) { Demand::Recent } else { Demand::None }
    }

    /// Ends a batch and the fetches of its blobs. `pause` is as in `end_fetch`.
    fn end_commit(&mut self, blobs: Vec<BlobRef>, pause: Option<Duration>) {
        self.batches.end(Instant::now());
        if pause.is_none() {
            self.node.blobs.refill().record_fetched(blobs.len() as u64, Instant::now());
        }
        for blob in blobs {
            self.end_fetch(blob, pause);
        }
    }

    /// Records the end of a fetch. `pause` is the time until the retry, or `None` after a success.
    fn end_fetch(&mut self, blob: BlobRef, pause: Option<Duration>) {
        self.batches.release(&blob);
        self.failures_in_a_row = if pause.is_some() { self.failures_in_a_row.saturating_add(1) } else { 0 };
        let backoff = if self.failures_in_a_row > FAILURES_MAX { FAILURE_PAUSE } else { Duration::ZERO };
        self.next_fetch_at = Instant::now() + backoff;
        let retry_at_ms = pause.map(|pause| self.now_ms() + pause.as_millis() as u64);
        self.inventory.missing().end_fetch(blob, retry_at_ms);
    }

    /// Publishes how many blobs are missing, and through which index this disk is complete. When the first
    /// check of the folders has ended, also removes partial fetches that are no longer needed.
    async fn report_completeness(&mut self) {
        let (count, complete_through, is_checked) = {
            let mut missing = self.inventory.missing();
            (missing.count(), missing.complete_through(), missing.unchecked().is_empty())
        };
        self.node.blobs.refill().set_missing(count, is_checked);

        // Damaged small values count as missing too: a leaving voter may have their last intact copy.
        let complete_through = if self.node.damage.is_repair_pending() { 0 } else { complete_through };
        if let Some(member) = self.node.member()
            && complete_through != self.node.blobs.complete_through()
        {
            self.node.blobs.set_complete_through(complete_through);
            member.engine.inbox().complete([Input::CompleteThrough(complete_through)]);
        }

        if let Some(folders) = self.first_check.take_if(|_| is_checked) {
            log::info!(folders, took_ms = self.now_ms(); "checked which blobs are on this disk");
            let node = self.node.clone();
            if let Err(error) = run_blocking(move || remove_partial_fetches(&node)).await {
                log::warn!(error:%; "partially fetched blobs could not be removed");
            }
        }
    }
}

fn is_recent(last: Option<Instant>) -> bool {
    last.is_some_and(|last| last.elapsed() < DEMAND_WINDOW)
}

/// Returns how many fetches may run at a time, giving the Raft log priority. `sync_time` is how long the
/// log's current sync has taken so far.
fn fetches_max(is_writing: bool, sync_time: Duration) -> usize {
    if sync_time >= SLOW_LOG_SYNC {
        1
    } else if is_writing {
        FETCHES_WHILE_WRITING_MAX
    } else {
        FETCHES_MAX
    }
}

/// Returns those of the blobs that are not durable here. Blocks on the disk.
fn find_missing(node: &Node, blobs: impl IntoIterator<Item = BlobRef>) -> Vec<BlobRef> {
    // A blob that the collector is just removing must not count as present.
    node.blobs.files.wait_for_removal();
    blobs.into_iter().filter(|blob| !is_stored(&node.blobs.files, blob)).collect()
}

/// Schedules fetches of the blobs for `due_ms`, by the clock of `Fetcher::now_ms`; 0 means at once.
fn record_missing(node: &Node, blobs: &[BlobRef], due_ms: u64) {
    for blob in blobs {
        node.blobs.inventory.missing().lacks(*blob, due_ms);
    }
}

/// Compares the files of a folder with the references. Unreferenced files are reported to the collector, and
/// missing blobs are scheduled for fetching.
fn check_folder(node: &Node, folder: Folder) -> Result<(), replica::Error> {
    // A check of all folders covers the files with smaller values too.
    if folder == Folder::MAX {
        node.damage.record_lost_files(node.state.get().lost_files());
    }

    // A folder that cannot be listed may still have readable blobs.
    let mut files = BTreeSet::from_iter(node.blobs.files.files_in(folder).unwrap_or_default());
    let referenced = state::blobs_in(&*node.state.get(), folder)?;
    for blob in &referenced {
        files.remove(&BlobHash(blob.hash));
    }
    files.into_iter().for_each(|hash| node.blobs.inventory.arrived(hash));

    let missing = find_missing(node, referenced);
    record_missing(node, &missing, 0);
    if !missing.is_empty() {
        node.blobs.inventory.missing().withdraw_complete();
    }
    Ok(())
}

/// Removes unreferenced blobs that an earlier process fetched only partly.
fn remove_partial_fetches(node: &Node) -> Result<(), replica::Error> {
    for hash in node.blobs.files.unfinished_pulls()? {
        if !state::refers_to(&*node.state.get(), &hash.0)? {
            node.blobs.files.forget_pull(&hash)?;
        }
    }
    Ok(())
}
