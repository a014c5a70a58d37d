//! Events of the log that matter to blobs, in log order.

use raft::Index;
use replica::state::BlobRef;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum News {
    /// An entry that was just applied refers to this blob.
    Named(BlobRef),
    /// All entries up to this index are applied, and the blobs that they refer to were reported before.
    /// `dereferenced`: some reference was removed.
    Applied { through: Index, dereferenced: bool },
    /// A snapshot has replaced the state, so the new state must be searched for the blobs that it refers to.
    Replaced,
    /// Blobs that nothing refers to may be removed, once the state is flushed up to this entry.
    Collect(Index),
}
