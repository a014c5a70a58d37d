//! Log entries, the persistent term and vote, and the batch that one persist writes.

use std::sync::Arc;

use crate::{Index, LogId, Membership, NodeId, Term};

/// One log entry. Cheap to clone: the payload is shared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub id: LogId,
    pub payload: Payload,
}

/// The content of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Payload {
    /// The first entry of a leader's term (the paper's section 8). Committing it also commits the entries
    /// that earlier terms left uncommitted.
    Noop,
    /// Opaque to Raft.
    Command(Arc<[u8]>),
    /// A configuration. It takes effect as soon as it is in the log.
    Membership(Membership),
}

/// Term and vote (the paper's figure 2, "persistent state").
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    pub term: Term,
    pub vote: Option<NodeId>,
}

/// The changes that one persist makes durable, all or nothing. The parts take effect in this order: hard
/// state, installation, truncation, entries, cut.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// The new term and vote; `None` if they are unchanged.
    pub hard: Option<HardState>,
    /// A snapshot that replaces the log up to its mark.
    pub install: Option<Install>,
    /// Delete all entries from this index on.
    pub truncate: Option<Index>,
    /// The entries to append, without gaps. The first follows the last one that the truncation left.
    pub entries: Vec<Entry>,
    /// Delete this entry and all before it: the flushed state contains their effects.
    pub cut: Option<LogId>,
}

/// A staged snapshot, as the log records it. Entries up to the mark are deleted. Later entries stay only if
/// the log holds exactly the entry at the mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Install {
    pub mark: LogId,
    /// The generation (the number of the state database) that is active from now on.
    pub generation: u64,
}

/// Bytes an entry costs in memory and on the wire beyond its payload, rounded up.
const ENTRY_OVERHEAD_BYTES: usize = 48;

impl Entry {
    /// Approximate cost of keeping or sending this entry, in bytes.
    pub fn size_bytes(&self) -> usize {
        ENTRY_OVERHEAD_BYTES
            + match &self.payload {
                Payload::Noop => 0,
                Payload::Command(bytes) => bytes.len(),
                Payload::Membership(membership) => 16 * membership.members().count(),
            }
    }
}

impl Batch {
    pub fn is_empty(&self) -> bool {
        self.hard.is_none()
            && self.install.is_none()
            && self.truncate.is_none()
            && self.entries.is_empty()
            && self.cut.is_none()
    }
}
