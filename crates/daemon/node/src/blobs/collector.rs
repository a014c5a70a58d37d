//! Removes the blobs that nothing refers to. It looks only at those on the list of garbage.
//!
//! A blob gets on that list when an entry *releases* a reference to it, or when it has arrived and got no key
//! in time. It stays on the disk while it is *promised* (confirmed for a write) or *held* by a guard in this
//! process. See `replica::blobs` for the list, and `storage::Blobs` for promises and holds.
//!
//! Invariants:
//! - A blob is removed only on the basis of a `collect` entry that the *flushed* state has applied. That state
//!   must not refer to the blob, and this node must not have confirmed since that entry that it has the blob.
//!   Confirmations given before a restart are forgotten, so after a restart the entry must also be later than a
//!   read index taken since.
//! - A blob that a backup's snapshot needs stays until the snapshot ends.
//! - The list is saved soon after the state has flushed a release. Until that flush, a restart
//!   would apply the entry again. So a cluster that collects at once, as a full one does, never writes the list.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use raft::Index;
use replica::{
    Input,
    blobs::{GarbageCandidates, Hash},
    state,
};
use storage::{BlobHash, ReleasedBlobs, StateStore};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep, sleep_until},
};

use super::backup_snapshots::BackupSnapshots;
use crate::{Node, blobs::local::inventory::GARBAGE_MAX, engine::requests::read_barrier};

/// A newly stored blob counts as garbage if it has no key after one to two periods.
const PERIOD: Duration = Duration::from_secs(5);
const BARRIER_PAUSE: Duration = Duration::from_millis(200);
/// A longer list is saved before it is collected, because a power cut undoes the removals.
const UNSAVED_COLLECTION_MAX_BLOBS: usize = 1_024;

struct Collector {
    node: Arc<Node>,
    backup_snapshots: Arc<BackupSnapshots>,
    /// Whether the engine was last told that there is garbage.
    reported_garbage: bool,
    /// The newest `collect` entry that was acted on, or that is too old for that.
    collect_index: Index,
    /// Whether the last collection had to keep blobs for a backup.
    is_blocked_by_backup: bool,
    /// Whether a saved list of garbage may exist on the disk.
    has_file: bool,
}

/// Collects garbage after each new `collect` entry, and again when a backup that pinned some has ended. Runs
/// until the inventory is closed.
pub async fn collect_garbage(node: Arc<Node>, backup_snapshots: Arc<BackupSnapshots>) {
    let inventory = node.blobs.inventory.clone();
    let mut closing = inventory.closing.subscribe();
    let mut collector = Collector {
        node: node.clone(),
        backup_snapshots: backup_snapshots.clone(),
        reported_garbage: false,
        collect_index: 0,
        is_blocked_by_backup: false,
        has_file: true,
    };

    tokio::select! {
        applied = applied_after_barrier(&node) => collector.collect_index = applied,
        _ = closing.wait_for(|closing| *closing) => {}
    }

    let mut period_end = Instant::now() + PERIOD;
    let mut has_snapshot_ended = false;
    while !*closing.borrow() {
        let is_period_over = Instant::now() >= period_end;
        if is_period_over {
            period_end = Instant::now() + PERIOD;
        }

        let newest = inventory.newest_collect();
        let should_collect =
            newest > collector.collect_index || has_snapshot_ended && collector.is_blocked_by_backup;
        collector.collect_index = collector.collect_index.max(newest);

        if should_collect || is_period_over {
            let work = move || {
                if should_collect {
                    collector.collect();
                }
                if is_period_over {
                    collector.end_period();
                }
                collector
            };
            let Ok(done) = spawn_blocking(work).await else { return };
            collector = done;
        }

        collector.report_garbage();
        let is_unsaved = collector.reported_garbage && inventory.unsaved.load(Ordering::Relaxed) > 0;
        let is_waiting = is_unsaved || inventory.garbage().has_arrivals();
        has_snapshot_ended = tokio::select! {
            _ = closing.changed() => false,
            () = inventory.wakes_collector.notified() => false,
            () = sleep_until(period_end), if is_waiting => false,
            () = backup_snapshots.ended.notified() => true,
        };
    }
}

/// Returns the applied index after a read barrier, retrying until one succeeds. That index is at or after
/// every `collect` entry with which an earlier process confirmed a blob.
async fn applied_after_barrier(node: &Arc<Node>) -> Index {
    loop {
        // Read from the state itself, because the engine's status lags. With an index that is too low, an old
        // `collect` entry would pass for a newer one, and blobs would be lost.
        if read_barrier(node).await.is_ok()
            && let state = node.state.get()
            && let Ok(Ok(applied)) = spawn_blocking(move || state.applied()).await
        {
            return applied.index;
        }
        sleep(BARRIER_PAUSE).await;
    }
}

impl Collector {
    /// Lists the arrivals that got no key in time as garbage. Then saves the list, if the state has flushed a
    /// release that is not saved yet.
    fn end_period(&mut self) {
        let inventory = self.node.blobs.inventory.clone();
        let state = self.node.state.get();
        let overdue = inventory.garbage().take_overdue();
        for hash in overdue.into_iter().map(BlobHash) {
            if matches!(state::refers_to(&*state, &hash.0), Ok(true)) {
                continue;
            }
            // A held blob belongs to a write that still waits for a slow peer.
            if self.node.blobs.files.is_held(&hash) {
                inventory.arrived(hash);
            } else {
                inventory.abandon(hash);
            }
        }

        let unsaved_index = inventory.unsaved.load(Ordering::Relaxed);
        if unsaved_index > 0 && state.applied_durable().is_ok_and(|durable| durable.index >= unsaved_index) {
            self.save();
        }
    }

    /// Tells the engine whether this node has garbage, if that has changed.
    fn report_garbage(&mut self) {
        let has_garbage = self.node.blobs.inventory.garbage().exists();
        if let Some(member) = self.node.member()
            && has_garbage != self.reported_garbage
        {
            self.reported_garbage = has_garbage;
            member.engine.inbox().complete([Input::Garbage(has_garbage)]);
        }
    }

    /// Runs one sweep over the list of garbage, and puts back the blobs that it had to keep or did not reach.
    fn collect(&mut self) {
        let inventory = self.node.blobs.inventory.clone();
        let is_long = |list: &GarbageCandidates| {
            list.blobs.len() > UNSAVED_COLLECTION_MAX_BLOBS || !list.folders.is_empty()
        };
        if is_long(inventory.garbage().candidates()) {
            self.save();
        }

        // Whatever is released from here on is in the next list.
        let unsaved_index = inventory.unsaved.swap(0, Ordering::Relaxed);
        let candidates = inventory.garbage().begin_collection();
        inventory.uncollected.begin_collection();
        let mut sweep = Sweep {
            node: &self.node,
            backup_snapshots: &self.backup_snapshots,
            state: self.node.state.get(),
            collect_index: self.collect_index,
            remaining: candidates,
            kept: BTreeSet::new(),
            removed: 0,
            pinned: 0,
            file_error: None,
        };
        let result = sweep.run();

        let Sweep { mut remaining, kept, removed, pinned, file_error, .. } = sweep;
        if let Some(error) = result.err().or(file_error) {
            log::warn!(error:%; "blobs that nothing refers to could not be collected");
        }
        if removed > 0 {
            log::debug!(removed, left = kept.len(); "blobs that nothing refers to are unlinked");
        }

        // The space does not count as reclaimed until all garbage is deleted.
        self.is_blocked_by_backup = pinned > 0;
        let swept = (remaining.is_empty() && !self.is_blocked_by_backup).then_some(self.collect_index);
        remaining.blobs.extend(kept);
        let is_done = remaining.is_empty();
        inventory.garbage().end_collection(remaining, swept);
        inventory.uncollected.end_collection();

        if is_done && self.has_file {
            self.save();
        } else if !is_done && unsaved_index > 0 {
            inventory.unsaved.store(unsaved_index, Ordering::Relaxed);
        }
    }

    /// Writes the list of garbage to the disk, for the next process.
    fn save(&mut self) {
        let blobs = &self.node.blobs;
        blobs.inventory.unsaved.store(0, Ordering::Relaxed);
        let candidates = blobs.inventory.garbage().candidates().clone();
        self.has_file = !candidates.is_empty();
        if let Err(error) =
            blobs.files.save_released(&ReleasedBlobs { blobs: candidates.blobs, folders: candidates.folders })
        {
            log::warn!(error:%; "the list of deleted blobs cannot be saved");
            self.node.fatal.report_blob_error(&error);
        }
    }
}

/// One pass over the list of garbage, for one `collect` entry.
struct Sweep<'a> {
    node: &'a Node,
    backup_snapshots: &'a BackupSnapshots,
    state: Arc<dyn StateStore>,
    collect_index: Index,
    /// The candidates that have not been decided yet.
    remaining: GarbageCandidates,
    /// Blobs that are unreferenced, and promised, held, needed by a backup, or cannot be removed.
    kept: BTreeSet<Hash>,
    removed: u64,
    /// How many of the kept blobs a backup needs.
    pinned: u64,
    /// The last error with a single file or folder, which must not keep the others from being collected.
    file_error: Option<replica::Error>,
}

impl Sweep<'_> {
    fn run(&mut self) -> Result<(), replica::Error> {
        while !self.remaining.is_empty() && !self.should_stop() {
            self.drop_referenced()?;
            self.list_folders()?;
            if self.remaining.blobs.is_empty() {
                continue;
            }

            // A power cut must not restore the last reference to a blob that is removed here.
            self.state.flush()?;
            while let Some(&hash) = self.remaining.blobs.first()
                && !self.should_stop()
            {
                if let Err(error) = self.remove(hash) {
                    self.file_error = Some(error);
                    self.kept.insert(hash);
                }
                self.remaining.blobs.remove(&hash);
            }
        }
        Ok(())
    }

    /// Whether the sweep must end early. `kept` is limited because a backup may pin any number of blobs; the
    /// rest waits until the backup has ended, or until the next collection.
    fn should_stop(&self) -> bool {
        self.node.is_stopping() || self.is_state_replaced() || self.kept.len() >= GARBAGE_MAX
    }

    fn is_state_replaced(&self) -> bool {
        !Arc::ptr_eq(&self.state, &self.node.state.get())
    }

    /// Drops the candidates that the state refers to. Their files stay.
    fn drop_referenced(&mut self) -> Result<(), replica::Error> {
        for hash in self.remaining.blobs.clone() {
            if state::refers_to(&*self.state, &hash)? {
                self.remaining.blobs.remove(&hash);
            }
        }
        Ok(())
    }

    /// Replaces folders by their unreferenced blobs, as long as there is memory for them.
    fn list_folders(&mut self) -> Result<(), replica::Error> {
        while let Some(&folder) = self.remaining.folders.first()
            && self.remaining.blobs.len() <= GARBAGE_MAX
            && !self.should_stop()
        {
            let files = self.node.blobs.files.files_in(folder).unwrap_or_else(|error| {
                self.file_error = Some(error.into());
                Vec::new()
            });

            let referenced = state::blobs_in(&*self.state, folder)?;
            let is_garbage = |hash: &Hash| referenced.binary_search_by_key(hash, |blob| blob.hash).is_err();
            self.remaining.blobs.extend(files.into_iter().map(|file| file.0).filter(is_garbage));
            self.remaining.folders.remove(&folder);
        }
        Ok(())
    }

    /// Removes the blob's file if that is safe. A blob that stays but may be garbage is added to `kept`.
    fn remove(&mut self, hash: Hash) -> Result<(), replica::Error> {
        // Stays `None` for a blob that is promised or held, because `must_keep` is then not called.
        let mut is_referenced = None;
        let mut is_pinned = false;
        let mut must_keep = || {
            if self.is_state_replaced() {
                return Ok(true);
            }
            let refers = state::refers_to(&*self.state, &hash)?;
            is_referenced = Some(refers);
            is_pinned = !refers && self.backup_snapshots.pins(&hash)?;
            Ok(refers || is_pinned)
        };
        let must_keep = || {
            must_keep().map_err(|error| match error {
                replica::Error::Storage(error) => error,
                other => storage::Error::Corrupt { what: "the state".into(), detail: other.to_string() },
            })
        };

        let is_removed = self.node.blobs.files.collect(&BlobHash(hash), self.collect_index, must_keep)?;
        self.removed += u64::from(is_removed);
        self.pinned += u64::from(is_pinned);
        if is_referenced.is_none() || is_pinned {
            self.kept.insert(hash);
        }
        Ok(())
    }
}
