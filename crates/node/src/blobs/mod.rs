//! Storage and transfer of large values (blobs). An upload goes from the client to this disk and to the peers
//! at the same time. Downloads go to clients and peers, and missing blobs are fetched in the background.
//!
//! Every file operation runs on a blocking thread. Only a few chunks are queued between it and the network,
//! so memory use does not grow with the size of a value.

mod batches;
mod collector;
mod fetch;
mod keeper;
mod push;
mod reading;
mod remote;
mod removals;
mod serve;
mod sink;
mod upload;

pub use collector::collect_garbage;
pub use fetch::{is_at_peer, is_here, is_nowhere, is_unwanted};
pub use keeper::keep_complete;
pub use push::Push;
pub use reading::Reading;
pub use remote::{RemoteRange, Unavailable};
pub use serve::{on_disk, on_record, serve};
pub use sink::{Sink, SinkError};
pub use upload::{Upload, UploadError, confirm, upload_failed};

/// Largest chunk on the wire and in a queue.
pub const CHUNK_BYTES: usize = 256 << 10;
/// Chunks queued between the two sides of one transfer.
const CHUNKS_QUEUED: usize = 4;
