//! Where a state gets a value that its own disk has damaged.
//!
//! Larger values have checksums of their own, so damage to one of them leaves all other records readable. A read
//! that meets such a value asks the fallback for a copy, and returns that. It changes nothing on the disk.

use raft::Index;

/// Supplies copies of damaged values. It is called on the thread that reads, which waits for it.
pub trait Fallback: Send + Sync + 'static {
    /// The value that `key` has in a state that has applied the log up to `applied`.
    fn fetch(&self, key: &[u8], applied: Index) -> FallbackResult;
}

/// The result of [`Fallback::fetch`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FallbackResult {
    Copy(Vec<u8>),
    /// There is no copy now. This read fails, and the rest of the state stays in use.
    NoCopy,
    /// The state cannot do without this record, and counts as damaged as a whole.
    StateDamaged,
}
