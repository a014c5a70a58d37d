//! The lists of missing blobs and of garbage, which apply feeds and the fetcher and the collector work off.
//!
//! A blob is *released* when an entry removes a reference to it, which may make it garbage. Blobs are kept in
//! 256 *folders*, by the first byte of their hashes. A folder is *complete* if it lacks no referenced blob.
//!
//! No lock here is held during work on the disk, so apply and the engine never wait for blobs (rules 5 and 18
//! in `docs/internals/safety.md`).

use std::{
    collections::BTreeSet,
    sync::{
        Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering},
    },
};

use raft::Index;
use replica::{
    blobs::{Folder, GarbageBlobs, GarbageCandidates, MissingBlobs},
    state::{self, Applied, BlobRef, Position},
};
use storage::{BlobHash, Blobs, ReleasedBlobs, StateStore};
use tokio::sync::{Notify, watch};

use super::{arriving::ArrivingBlobs, dirty_shards::DirtyShards, uncollected::UncollectedBytes};

/// The most missing blobs that are listed at a time. With a million blobs in all, two whole folders fit.
const MISSING_MAX: usize = 8_192;
/// The most released blobs that are listed, which take about 3 MB. With more, listing their folders costs
/// little compared with unlinking them.
pub const GARBAGE_MAX: usize = 65_536;

#[derive(Default)]
pub struct Inventory {
    missing: Mutex<MissingBlobs>,
    garbage: Mutex<GarbageBlobs>,
    pub arriving: ArrivingBlobs,
    pub uncollected: UncollectedBytes,
    pub dirty_shards: DirtyShards,
    /// The newest applied `collect` entry.
    collect: AtomicU64,
    /// The last index of the first batch of entries whose released blobs are not saved yet; 0 if there is
    /// none.
    pub unsaved: AtomicU64,
    pub wakes_fetcher: Notify,
    pub wakes_collector: Notify,
    /// Tells the fetcher and the collector to end. Both subscribe as long as they run.
    pub closing: watch::Sender<bool>,
}

impl Inventory {
    /// Restores both lists as the last process saved them. Must be called before anything is applied. Blocks
    /// on the disk.
    pub fn open(
        &self,
        files: &Blobs,
        state: &dyn StateStore,
        position: &Position,
    ) -> Result<(), storage::Error> {
        let applied = position.applied.index;
        let complete = files.take_complete(position.hash)?;
        let released = files.released();

        // Only a check of all folders can make up for a damaged list of garbage.
        // And a joint phase gives up copies, which the record of a clean stop must not justify.
        let is_joint = position.membership.as_ref().is_some_and(|(_, membership)| membership.is_joint());
        let complete = if released.is_some() && !is_joint { complete } else { BTreeSet::new() };
        *self.missing() = MissingBlobs::new(MISSING_MAX, applied, &complete);

        let ReleasedBlobs { mut blobs, folders } = released.unwrap_or_default();
        blobs.retain(|hash| !matches!(state::refers_to(state, hash), Ok(true)));
        let mut garbage = GarbageBlobs::new(GARBAGE_MAX, applied);
        garbage.add_all(GarbageCandidates { blobs, folders });
        *self.garbage() = garbage;
        Ok(())
    }

    /// Ends the fetcher and the collector, and waits until they have handed back what they took from the
    /// lists.
    pub async fn close(&self) {
        self.closing.send_replace(true);
        self.closing.closed().await;
    }

    /// Saves both lists for the next process, after [`close`](Inventory::close). Blocks on the disk.
    pub fn save(&self, files: &Blobs, state: &dyn StateStore) -> Result<(), replica::Error> {
        let GarbageCandidates { blobs, folders } = self.garbage().to_save();
        // Save the garbage first: the record of complete folders lets the next process skip the check that
        // would find it.
        files.save_released(&ReleasedBlobs { blobs, folders })?;

        let (applied, mut folders) = {
            let missing = self.missing();
            (missing.applied_through(), missing.complete_folders())
        };
        // Somebody may have removed a whole folder while this process ran.
        folders.retain(|folder| {
            files.has_folder(*folder) || state::blobs_in(state, *folder).is_ok_and(|blobs| blobs.is_empty())
        });

        let position = state::position(state)?;
        if position.applied.index == applied {
            files.save_complete(position.hash, &folders)?;
        }
        Ok(())
    }

    pub fn missing(&self) -> MutexGuard<'_, MissingBlobs> {
        self.missing.lock().unwrap()
    }

    pub fn garbage(&self) -> MutexGuard<'_, GarbageBlobs> {
        self.garbage.lock().unwrap()
    }

    /// Updates the lists after a batch of entries was written to the state.
    pub fn applied(&self, applied: &Applied) {
        self.missing().applied(applied);
        self.garbage().applied(applied);
        self.arriving.record_referenced(applied.blobs.iter().map(|blob| blob.hash));
        self.uncollected.applied(applied);
        self.dirty_shards.add(&applied.touched);
        self.wakes_fetcher.notify_one();
        if !applied.released.is_empty() {
            self.record_unsaved(applied.through.index);
        }
    }

    /// Updates the lists after a snapshot has replaced the state.
    pub fn replaced(&self, applied: Index) {
        self.missing().replaced(applied);
        self.garbage().replaced(applied);
        self.dirty_shards.add_all();
        self.wakes_fetcher.notify_one();
        self.record_unsaved(applied);
    }

    /// Sets `unsaved` unless it is set already, and wakes the collector.
    fn record_unsaved(&self, index: Index) {
        let _ = self.unsaved.compare_exchange(0, index, Ordering::Relaxed, Ordering::Relaxed);
        self.wakes_collector.notify_one();
    }

    /// Records that the `collect` entry at `index` was applied, after which garbage may be deleted.
    pub fn collect_applied(&self, index: Index) {
        self.collect.fetch_max(index, Ordering::Release);
        self.wakes_collector.notify_one();
    }

    pub fn newest_collect(&self) -> Index {
        self.collect.load(Ordering::Acquire)
    }

    /// Tells the collector of a blob that was stored, or found on the disk without a reference.
    pub fn arrived(&self, hash: BlobHash) {
        let mut garbage = self.garbage();
        // If there are other arrivals, the collector's timer runs already.
        if !garbage.has_arrivals() {
            self.wakes_collector.notify_one();
        }
        garbage.arrived(hash.0);
    }

    /// Lists a blob as garbage that has arrived and got no key in time.
    pub fn abandon(&self, hash: BlobHash) {
        self.garbage().add(hash.0);
        self.arriving.record_abandoned(&hash.0);
        self.uncollected.add(hash.0);
    }

    /// Has the fetcher check a referenced blob that a reader did not find.
    pub fn absent(&self, blob: BlobRef) {
        self.missing().queue_check(blob);
        self.wakes_fetcher.notify_one();
    }

    /// Has the fetcher compare the files of a folder with the references, in both directions.
    pub fn check(&self, folder: Folder) {
        self.missing().check_again(folder);
        self.wakes_fetcher.notify_one();
    }
}
