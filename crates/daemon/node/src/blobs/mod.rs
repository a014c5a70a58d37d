//! Replication of large values (blobs). An upload goes from the client to this disk and to the peers
//! at the same time. Downloads go to clients and peers, and missing blobs are fetched in the background.
//!
//! - [`local`] has the blobs on this disk, and involves neither the peers nor the log;
//! - `upload` stores a new blob: `push` sends it to one peer, and `quorum` gathers the confirmations;
//! - `fetcher` finds the blobs that this disk lacks, and `fetch` gets them; `remote` reads a peer's copy meanwhile;
//! - `collector` removes the blobs that nothing refers to.
//!
//! Every file operation runs on a blocking thread. Only a few chunks are queued between it and the network,
//! so memory use does not grow with the size of a value.

pub mod backup_snapshots;
mod batches;
mod collector;
mod fetch;
mod fetcher;
pub mod local;
pub mod lost_blob;
mod push;
mod quorum;
mod remote;
mod removals;
mod upload;

pub use crate::blobs::local::progress::{BlobProgress, sleep_until_postponed};
pub use collector::collect_garbage;
pub use fetch::{is_at_peer, is_here, is_missing_everywhere, is_unreferenced};
pub use fetcher::fetch_missing;
pub use remote::{RemoteRange, Unavailable};
pub use upload::{StreamSlots, Upload, UploadError, confirm, upload_failed};
