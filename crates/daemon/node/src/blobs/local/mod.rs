//! The blobs that this node holds, and what is known of those that it lacks. A *blob* is a large value, or
//! one part of a multipart upload, stored as a file named by its hash.
//!
//! [`BlobWriter`] writes a blob to this disk, and [`serve()`] reads one from it. Work that involves the peers
//! or the log is in [`blobs`](crate::blobs).

pub mod arriving;
pub mod dirty_shards;
pub mod downlink;
mod full_reads;
pub mod inventory;
pub mod progress;
pub mod push_links;
pub mod push_pacing;
pub mod push_queue;
mod reader;
mod refill;
mod serve;
mod sources;
mod stream_queue;
mod uncollected;
pub mod upload_permits;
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
use tokio::{sync::Semaphore, time::Instant};

use self::{
    downlink::Downlink, full_reads::FullReads, inventory::Inventory, push_links::PushLinks,
    push_queue::PushQueue, refill::Refill, sources::FetchSources, stream_queue::StreamQueue,
    upload_permits::UploadPermits,
};
use crate::monitoring::events;

pub use reader::VerifyingReader;
pub use serve::{is_stored, on_disk, report_damage, serve, serve_if_stored};
pub use writer::{BlobWriteError, BlobWriter};

/// Largest chunk on the wire and in a queue.
pub const CHUNK_BYTES: usize = 256 << 10;
/// Limit on the lost blobs that are listed; there may be more.
const LOST_MAX: usize = 64;
/// Limit on the plain gRPC uploads that wait for a lagging board to confirm their login. Nobody reads their bytes meanwhile,
/// so many more would use up the window of their connection.
const WAITING_UPLOADS_MAX: usize = 8;

pub struct LocalBlobs {
    pub files: Blobs,
    pub inventory: Arc<Inventory>,
    pub sources: Mutex<FetchSources>,
    pub uploads: UploadPermits,
    /// The permits for `WAITING_UPLOADS_MAX`.
    pub waiting_uploads: Arc<Semaphore>,
    /// Idle connections to peers, kept for sending the next blobs.
    pub links: Arc<PushLinks>,
    pub downlink: Downlink,
    pub stream_queue: StreamQueue,
    full_reads: FullReads,
    pushes: Mutex<BTreeMap<NodeId, Arc<PushQueue>>>,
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
            uploads: UploadPermits::new(uploads_max),
            waiting_uploads: Arc::new(Semaphore::new(WAITING_UPLOADS_MAX)),
            links: Arc::default(),
            downlink: Downlink::default(),
            stream_queue: StreamQueue::default(),
            full_reads: FullReads::default(),
            pushes: Mutex::default(),
            refill: Mutex::default(),
            damaged: AtomicU64::new(0),
            complete_through: AtomicU64::new(0),
            lost: Mutex::default(),
        }
    }

    pub fn pushes_to(&self, peer: NodeId) -> Arc<PushQueue> {
        self.pushes.lock().unwrap().entry(peer).or_default().clone()
    }

    /// The bytes that the peers have taken from this node's pushes, since the start of the process.
    pub fn pushed_bytes(&self) -> u64 {
        self.pushes.lock().unwrap().values().map(|queue| queue.delivered.bytes()).sum()
    }

    /// Whether a blob is being uploaded to this node.
    pub fn is_receiving(&self) -> bool {
        self.uploads.is_any_held()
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
