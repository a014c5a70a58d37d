//! The blobs that this node holds, and what is known of those that it lacks. A *blob* is a large value, or
//! one part of a multipart upload, stored as a file named by its hash.
//!
//! [`BlobWriter`] writes a blob to this disk, and [`serve()`] reads one from it. Work that involves the peers
//! or the log is in [`blobs`](crate::blobs).

pub mod dirty_shards;
pub mod downlink;
mod full_reads;
pub mod inventory;
pub mod push_links;
mod reader;
mod refill;
mod serve;
mod sources;
mod uncollected;
mod writer;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering},
    },
};

use raft::NodeId;
use storage::{BlobHash, Blobs};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::Instant,
};

use self::{
    downlink::Downlink, full_reads::FullReads, inventory::Inventory, push_links::PushLinks, refill::Refill,
    sources::FetchSources,
};
use crate::events;

pub use reader::VerifyingReader;
pub use serve::{on_disk, report_damage, serve};
pub use writer::{BlobWriteError, BlobWriter};

/// Largest chunk on the wire and in a queue.
pub const CHUNK_BYTES: usize = 256 << 10;
/// Chunks queued between the two sides of one transfer.
pub(crate) const CHUNKS_QUEUED: usize = 4;
/// Limit on the lost blobs that are listed; there may be more.
const LOST_MAX: usize = 64;
/// Limit on the blobs in transfer to one peer, for each upload allowed at a time. Transfers to a peer with a
/// slow card continue after the quorum has confirmed; without a limit they would fill the memory of both
/// nodes.
const PUSHES_PER_UPLOAD: usize = 2;

pub struct LocalBlobs {
    pub files: Blobs,
    pub inventory: Arc<Inventory>,
    pub sources: Mutex<FetchSources>,
    /// One permit for each upload allowed at a time.
    pub uploads: Arc<Semaphore>,
    /// As many permits again, for plain gRPC uploads that wait until their login is confirmed.
    pub waiting_uploads: Arc<Semaphore>,
    /// Idle connections to peers, kept for sending the next blobs.
    pub links: Arc<PushLinks>,
    pub downlink: Downlink,
    full_reads: FullReads,
    uploads_max: usize,
    pushes_max: usize,
    /// For each peer, `pushes_max` permits to send it a blob.
    pushes: Mutex<BTreeMap<NodeId, Arc<Semaphore>>>,
    refill: Mutex<Refill>,
    damaged: AtomicU64,
    complete_through: AtomicU64,
    lost: Mutex<BTreeSet<BlobHash>>,
}

impl LocalBlobs {
    pub fn new(files: Blobs, uploads_max: usize) -> LocalBlobs {
        LocalBlobs {
            files,
            inventory: Arc::default(),
            sources: Mutex::default(),
            uploads: Arc::new(Semaphore::new(uploads_max)),
            waiting_uploads: Arc::new(Semaphore::new(uploads_max)),
            links: Arc::default(),
            downlink: Downlink::default(),
            full_reads: FullReads::default(),
            uploads_max,
            pushes_max: PUSHES_PER_UPLOAD * uploads_max,
            pushes: Mutex::default(),
            refill: Mutex::default(),
            damaged: AtomicU64::new(0),
            complete_through: AtomicU64::new(0),
            lost: Mutex::default(),
        }
    }

    /// A permit to send one more blob to this peer, unless too many are in transfer.
    pub fn permit_to_push(&self, peer: NodeId) -> Option<OwnedSemaphorePermit> {
        let mut pushes = self.pushes.lock().unwrap();
        let permits = pushes.entry(peer).or_insert_with(|| Arc::new(Semaphore::new(self.pushes_max)));
        permits.clone().try_acquire_owned().ok()
    }

    /// Whether a blob is being uploaded to this node.
    pub fn is_receiving(&self) -> bool {
        self.uploads.available_permits() < self.uploads_max
    }

    /// Records that this disk's copy of a blob is damaged. The fetcher then fetches another copy. Blocks on
    /// the disk.
    pub fn found_damaged(&self, hash: BlobHash, error: &storage::Error) {
        let is_new = self.files.mark_damaged(&hash).unwrap_or_else(|error| {
            log::warn!(error:%; "the next start will not know that a blob is damaged");
            true
        });

        if is_new {
            self.damaged.fetch_add(1, Ordering::Relaxed);
            log::error!(
                message_id = events::BLOB_DAMAGED, blob:% = hash, error:%;
                "the copy of a blob on this disk is damaged; fetching another node's copy"
            );
        }
        self.inventory.check(hash.0[0]);
    }

    /// Copies found damaged since the start of the process.
    pub fn damaged(&self) -> u64 {
        self.damaged.load(Ordering::Relaxed)
    }

    /// The number of blobs that the state refers to and that this node lacks.
    pub fn missing(&self) -> u64 {
        self.refill().missing()
    }

    /// Returns the progress of fetching the missing blobs; `None` if there is none to report.
    pub fn refill_progress(&self) -> Option<proto::v1::Refill> {
        self.refill().to_wire(Instant::now())
    }

    pub fn refill(&self) -> MutexGuard<'_, Refill> {
        self.refill.lock().unwrap()
    }

    /// The applied index up to which this node lacks no blob.
    pub fn complete_through(&self) -> u64 {
        self.complete_through.load(Ordering::Relaxed)
    }

    pub fn set_complete_through(&self, index: u64) {
        self.complete_through.store(index, Ordering::Relaxed);
    }

    /// Records whether this blob is lost, which means that no voter has it any more.
    pub fn set_lost(&self, hash: BlobHash, is_lost: bool) {
        let mut lost = self.lost.lock().unwrap();
        if !is_lost {
            lost.remove(&hash);
        } else if lost.len() < LOST_MAX && lost.insert(hash) {
            log::error!(
                message_id = events::BLOB_LOST, blob:% = hash;
                "no voter has this blob; `rusty-kv status` names its keys, which can only be deleted or \
                 written again"
            );
        }
    }

    /// Returns the blobs that no voter has, at most `LOST_MAX`.
    pub fn lost(&self) -> Vec<BlobHash> {
        self.lost.lock().unwrap().iter().copied().collect()
    }
}
