//! Lets a state read a copy of a value that is damaged on its own disk.
//!
//! Larger values have checksums of their own, so damage to one of them leaves all other records readable. A
//! read that meets such a value asks the fallback for a copy, and returns the copy. The read does not repair
//! the value on the disk.

use raft::Index;

/// Supplies copies of damaged values. It is called on the reading thread, and blocks the read.
pub trait Fallback: Send + Sync + 'static {
    /// Fetches the value that `key` has in a state that has applied the log up to `applied`.
    fn fetch(&self, key: &[u8], applied: Index) -> FallbackResult;
}

/// The result of [`Fallback::fetch`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FallbackResult {
    /// An intact copy, which the read returns.
    Copy(Vec<u8>),
    /// There is no copy now. This read fails, and the rest of the state stays in use.
    NoCopy,
    /// The state cannot do without this record, and counts as damaged as a whole.
    StateDamaged,
}
