//! Stores a node's data on its disk, durably and atomically.
//!
//! There are two stores with different guarantees. What Raft needs to stay safe is synced before anyone else
//! learns of it. What can be rebuilt from the log is written without a sync.
//!
//! - [`LogStore`] (`raft/`): the log, the hard state (term and vote) and the formation (the node's id and
//!   cluster). Every write is one atomic, synced batch.
//! - [`StateStore`] (`state.<g>/`): everything that applying an entry writes. Batches are atomic, but durable
//!   only after [`StateStore::flush`] or when the engine flushes by itself. A crash falls back to an earlier
//!   batch, never to half of one.
//! - [`StateGenerations`]: the generations of a state: the active one, a staged one that will replace it, and
//!   frozen copies for readers.
//! - [`Blobs`]: content-addressed files for large values.
//! - [`CacheFile`]: a cache of fixed size that is never synced.
//! - [`Anchor`]: a small file beside the log that records how far the log once reached.
//! - [`detect_loss`]: uses the anchor to prove that a disk has lost synced data.
//! - [`SpaceMonitor`] and [`Reserve`]: how much free space is left, the marks below which writes are refused,
//!   and space set aside for a full disk.
//! - [`DataDir`]: one node's directory, which holds all of the above. It is created atomically, locked while
//!   in use, and refused when parts are missing.
//!
//! An *engine* is an implementation of one of the two stores. The log's engine is `SegmentLog`. The state's
//! is in `storage-rocks`, so that this crate needs no C++. The feature `testing` adds engines in memory, and
//! the `contract` that tests every engine.
//!
//! This crate does not know what the bytes mean (see `replica`), and it starts no threads: every call here
//! may block for seconds, so the caller provides the thread.

mod anchor;
mod anchor_record;
mod blobs;
mod cache_file;
mod codec;
#[cfg(any(test, feature = "testing"))]
pub mod contract;
mod data_dir;
mod durable;
mod error;
mod fallback;
mod generations;
#[cfg(any(test, feature = "testing"))]
mod log_image;
mod log_store;
mod loss_detection;
#[cfg(any(test, feature = "testing"))]
mod mem;
#[cfg(any(test, feature = "testing"))]
mod mem_generations;
mod reserve;
mod segment_log;
mod space;
mod starts;
mod state_store;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod tmpfs;
mod write_poison;

pub use anchor::Anchor;
pub use anchor_record::AnchorRecord;
pub use blobs::{
    BLOB_BLOCK_BYTES, BlobHash, BlobHasher, BlobHold, BlobReader, BlobWriter, Blobs, BlockChecksums,
    NotAHash, ReleasedBlobs, SMALL_BLOB_MAX_BYTES, SYNC_STEP_BYTES, StagedBlob,
};
pub use cache_file::{CacheFile, CacheKey};
pub use codec::{MembershipRecord, entry_crc};
pub use data_dir::{
    CurrentNode, DataDir, DatabaseCheck, Examination, GenerationsIn, OpenedDataDir, RecoveryRequest,
    SUSPECT_FOR_LOST_ENTRIES,
};
pub use error::{DAMAGE_ADVICE, Error};
pub use fallback::{Fallback, FallbackResult};
pub use generations::StateGenerations;
pub use log_store::{Formation, LogImage, LogStore, Started};
pub use loss_detection::{DataLoss, detect_loss};
#[cfg(any(test, feature = "testing"))]
pub use mem::{MemLog, MemState};
#[cfg(any(test, feature = "testing"))]
pub use mem_generations::MemGenerations;
pub use reserve::Reserve;
pub use segment_log::SegmentLog;
pub use space::{FLOOR_DIVISOR, FrozenSize, SpaceMonitor, SpaceReport, SpaceState};
pub use starts::{OldCopy, STARTS_MAX, StartHistory, StreamId, Witness};
pub use state_store::{COUNTED_MIN_BYTES, JoinKeyFn, Pair, Scan, StateStore, Write};
pub use tmpfs::is_in_memory;

/// Building blocks for implementing [`StateStore`] and [`StateGenerations`] on a disk.
pub mod engine {
    pub use crate::{
        codec::{decode_applied, encode_applied},
        durable::{create_dirs, replace_file, sync_dir},
        generations::{STATE_PREFIX, is_state, missing_generation, state_path},
        write_poison::WritePoison,
    };
}
