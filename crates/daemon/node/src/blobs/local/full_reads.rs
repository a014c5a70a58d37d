//! The blobs that are being read in full to compute their block checksums. Requests for one blob share one
//! read.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, Weak},
};

use storage::{BlobHash, BlockChecksums};
use tokio::sync::{OnceCell, Semaphore, SemaphorePermit};

/// How many reads may continue after their clients have left. If none did, a client whose timeout is shorter
/// than the read would never get its range.
pub const ABANDONED_MAX_READS: usize = 4;

/// The checksums, or how the blob is damaged.
pub type FullReadResult = Result<Arc<BlockChecksums>, String>;

pub struct FullReads {
    running: Mutex<BTreeMap<BlobHash, Weak<OnceCell<FullReadResult>>>>,
    abandoned: Semaphore,
}

impl Default for FullReads {
    fn default() -> FullReads {
        FullReads { running: Mutex::default(), abandoned: Semaphore::new(ABANDONED_MAX_READS) }
    }
}

impl FullReads {
    /// Returns the cell for the result of a blob's full read. All requests get the same cell for as long as
    /// one of them holds it.
    pub fn join(&self, hash: BlobHash) -> Arc<OnceCell<FullReadResult>> {
        let mut running = self.running.lock().unwrap();
        running.retain(|_, read| read.strong_count() > 0);
        let read = running.get(&hash).and_then(Weak::upgrade).unwrap_or_default();
        running.insert(hash, Arc::downgrade(&read));
        read
    }

    /// Returns a permit to continue a read whose client has left; `None` if too many do so already.
    pub fn permit_to_continue(&self) -> Option<SemaphorePermit<'_>> {
        self.abandoned.try_acquire().ok()
    }
}
