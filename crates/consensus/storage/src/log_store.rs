//! Storage of the log, the hard state and the formation, which must be on the disk before anyone else learns
//! of them.
//!
//! A *cut* removes old entries from the front of the log, and a *truncation* removes entries from its end.
//! The *mark* is the position just before the first entry that the log still has.

use raft::{Batch, Entry, HardState, Index, LogId, Membership, NodeId, Term, Terms};

use crate::Error;

/// Durable storage of one member's Raft state.
///
/// Invariants that every engine keeps (one contract test suite checks all of them):
/// - after `persist` has returned, its batches are on the disk; if a crash interrupts it, either all of its
///   batches are there or none;
/// - the batches of one `persist` may combine any operations; only their net effect counts, and it is written
///   at once;
/// - entries that were cut or replaced by a snapshot never come back, and the remaining ones are not written
///   again;
/// - the log has no gaps, and each entry is read back with the bytes and the CRC it was written with;
/// - after the first failed write the engine refuses every later write (a failed sync is never retried).
pub trait LogStore: Send + Sync + 'static {
    /// Loads everything needed to start again. The whole log has been verified (CRCs, gaps), but this returns
    /// only the newest `tail_bytes` of entries, at least one if there is any.
    fn load(&self, tail_bytes: usize) -> Result<LogImage, Error>;

    /// Writes the batches in order, as ONE atomic batch with ONE sync.
    fn persist(&self, batches: &[Batch]) -> Result<(), Error>;

    /// Uses idle time to make the next `persist` faster, if the engine can. Call it when no batch is waiting.
    /// Calling it again before the next `persist` does nothing.
    fn prepare(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Reads the entries `first..=last`; fewer if they exceed `max_bytes`, but at least one. Fails with
    /// `NotInLog` when it comes to an index outside the log.
    fn entries(&self, first: Index, last: Index, max_bytes: usize) -> Result<Vec<Entry>, Error>;

    /// Replaces the formation record atomically and syncs it.
    fn save_formation(&self, formation: &Formation) -> Result<(), Error>;

    /// Returns the approximate size of the log on the disk. Cheap.
    fn size_bytes(&self) -> u64;

    /// Returns an error once any write has failed. Cheap, as it is called every second.
    fn check(&self) -> Result<(), Error>;
}

/// Everything that a node needs from its log to restart, as returned by [`LogStore::load`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogImage {
    pub hard: HardState,
    /// The id of the entry before the first one in the log; `LogId::ZERO` until the log has been cut.
    pub mark: LogId,
    /// The generation of the state that belongs to this log.
    pub generation: u64,
    /// The id of the last entry, or `mark` if there is none.
    pub last: LogId,
    /// The first index and the term of each run of entries that share a term; see [`LogImage::terms`].
    pub terms: Vec<(Index, Term)>,
    /// The newest entries, without gaps, ending at `last`.
    pub tail: Vec<Entry>,
    /// Every configuration entry after the mark, ascending.
    pub memberships: Vec<(LogId, Membership)>,
    pub formation: Formation,
}

impl LogImage {
    /// Returns an index of the terms of the whole log, including the entries before `tail`.
    pub fn terms(&self) -> Terms {
        Terms::of_runs(self.mark, self.last, self.terms.clone())
    }
}

/// The node's identity, its promise to form a cluster, and the cluster that it belongs to. Written when the
/// data directory is created, then at most twice in normal operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Formation {
    pub node: NodeId,
    pub cluster_name: String,
    /// The sorted ids of the nodes that this node has promised to form a cluster with, if any.
    pub promised: Option<Vec<NodeId>>,
    /// The node's cluster; `None` until the node belongs to one.
    pub started: Option<Started>,
}

/// The cluster to which this member belongs permanently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Started {
    pub cluster_id: [u8; 16],
    /// The membership at index 0.
    pub membership: Membership,
}
