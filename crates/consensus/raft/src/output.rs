//! What the core asks of its driver.

use crate::{Batch, Entry, Envelope, Index, LogId, Membership, NodeId, Seq, StateHash, Term};

/// Everything that follows from the inputs since the last output.
///
/// The driver starts `persist` first, may send `send` at once (its messages do not have to wait for a disk),
/// and applies entries up to `apply_through`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Output {
    /// One batch to write atomically and sync. Report its number with `Node::persisted` once it is on the
    /// disk.
    pub persist: Option<(Seq, Batch)>,
    pub send: Vec<Envelope>,
    /// Entries up to this index are committed and durable here.
    pub apply_through: Index,
    pub reads: Vec<ReadDone>,
    pub need_entries: Vec<NeedEntries>,
    /// A peer lacks entries that the log no longer has: make a checkpoint of the state, then call
    /// `Node::snapshot_ready`.
    pub need_snapshot: bool,
    /// Fetch this snapshot, stage it, then call `Node::install`. Repeated as long as the snapshot is needed.
    pub fetch: Option<Fetch>,
    /// The state hash of a majority at an index, as the leader reports it.
    pub agreed: Option<StateHash>,
    /// The leader has proof that this disk acknowledged entries up to this index and has lost some of them.
    /// The node must stop for good.
    pub forgot: Option<Index>,
    /// This entry is committed here, but the leader lacks it or sends a different one at its index: the other
    /// nodes have lost acknowledged entries. The node must stop and keep its data.
    pub contradicted: Option<LogId>,
    /// This leader has begun to transfer its leadership to this voter, because its own disk is slow. Only for
    /// logging.
    pub slow_disk_successor: Option<NodeId>,
}

/// The result of a read given to `Node::read`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadDone {
    pub token: u64,
    /// The index that must be applied before the read may be served.
    pub result: Result<Index, Refusal>,
}

/// A request for entries that a peer needs and the core no longer keeps in memory. Answered with
/// `Node::entries_read`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NeedEntries {
    pub peer: NodeId,
    /// The term of the request, which the answer repeats. An answer in another term is ignored.
    pub term: Term,
    pub first: Index,
    pub last: Index,
    pub max_bytes: usize,
}

/// The answer to [`NeedEntries`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntriesRead {
    pub peer: NodeId,
    pub term: Term,
    pub entries: Vec<Entry>,
}

/// A snapshot to fetch from a leader. It must be the one at exactly this position, not a later one that the
/// leader may have by then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fetch {
    pub from: NodeId,
    pub mark: LogId,
}

/// A fetched snapshot, verified and durable under its generation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    pub mark: LogId,
    pub generation: u64,
    /// The configuration in the snapshot and the index of its entry; `None` if the membership never changed.
    pub membership: Option<(Index, Membership)>,
}

/// Why a proposal or a read was refused. It has had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// This node is not the leader. Holds the id of the leader, if it is known.
    NotLeader(Option<NodeId>),
    /// Too many bytes of entries are uncommitted.
    Overloaded,
    /// A membership change is in progress, or the leader has not committed the first entry of its term yet.
    Busy,
    /// The request makes no sense with the current membership.
    Invalid(&'static str),
}
