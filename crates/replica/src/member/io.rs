//! What a [`Replica`](super::Replica) and its driver exchange: inputs, effects, and the replies to clients.

use std::collections::BTreeSet;

use raft::{
    Batch, Change, DiskSpace, EntriesRead, Entry, Envelope, Fetch, Index, LogId, NeedEntries, NodeId,
    Refusal, Seq, Snapshot, Term,
};

use crate::{
    Command,
    state::{Applied, Outcome, Position},
};

/// Identifies a waiting client request; chosen by the caller, unique within one run.
pub type Ticket = u64;

/// Why this node must never send a message under its id again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SuspectReason {
    #[error("the disk has lost entries up to {durable}, which an earlier run of this node had acknowledged")]
    Forgot { durable: Index },
    #[error("at entry {index} the state of this node differs from what a majority of the voters has")]
    StateDiffers { index: Index },
}

/// The cluster continues with another history than the one that is committed here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the leader lacks what is committed here as entry {0}: the other nodes have lost acknowledged writes, \
     for instance because an old copy of a data \
     directory was put back. This node keeps what it has and stops. To go on with what it has, stop the \
     others and run `sudo rusty-kv cluster recover --accept-loss` here; to go on \
     with what they have, move this data directory away and take the board in as a new node"
)]
pub struct Contradiction(pub LogId);

/// An event that a member handles.
#[derive(Clone, Debug)]
pub enum Input {
    Tick,
    Message(Envelope),
    /// There is a new connection to this peer.
    Connected(NodeId),
    Persisted(Seq),
    Applied(Applied),
    EntriesRead(EntriesRead),
    DiskSpace(DiskSpace),
    Write {
        ticket: Ticket,
        command: Command,
        acks: Option<BlobAcks>,
    },
    Read {
        ticket: Ticket,
    },
    /// Answered when the change's entry is committed.
    Change {
        ticket: Ticket,
        change: Change,
    },
    /// Answered when the successor has been chosen.
    Transfer {
        ticket: Ticket,
        to: Option<NodeId>,
    },
    /// Cut the log as far as the state is flushed.
    Compact {
        ticket: Ticket,
    },
    /// The entries of an [`ApplyJob::FromLog`] are no longer in the log: a snapshot has replaced them.
    NothingApplied,
    /// The first entry of the job needs a damaged value, and no copy was available. The job is given again.
    ApplyPostponed,
    /// The state is durable up to this entry and would survive a power cut.
    Flushed(LogId),
    /// A frozen copy of the state at this position can be fetched from this node.
    Checkpointed(LogId),
    /// The frozen copy cannot be read to its end, or is too large for a peer. A newer one is made for those that need it.
    CheckpointUnusable,
    /// Whether the disk needs the space that a frozen copy holds. Meanwhile, peers wait for their snapshot.
    CheckpointsPaused(bool),
    /// A fetched snapshot is verified, and durable under its generation.
    Staged(Snapshot),
    /// The state of the staged generation is active.
    Switched(Position),
    /// Up to this applied index no blob that the state refers to is missing.
    CompleteThrough(Index),
    /// Whether this disk holds blobs that nothing refers to.
    Garbage(bool),
    /// Propose the next `collect` entry as soon as there is garbage, however long ago the last one was.
    CollectSoon,
}

/// The nodes that have reported that they hold a blob durably. Includes the term in which they were asked and
/// the newest `collect` entry that the leader's log had then.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlobAcks {
    pub term: Term,
    pub collect: Index,
    pub nodes: BTreeSet<NodeId>,
}

/// What a member asks its driver to do. Start `persist` first.
#[derive(Debug, Default)]
pub struct Effects {
    pub persist: Option<(Seq, Batch)>,
    pub send: Vec<Envelope>,
    pub apply: Option<ApplyJob>,
    pub need_entries: Vec<NeedEntries>,
    pub replies: Vec<(Ticket, Reply)>,
    /// Make the state durable up to this entry at least, then give [`Input::Flushed`].
    pub flush: Option<Index>,
    /// Make a frozen copy of the state, then give [`Input::Checkpointed`].
    pub checkpoint: bool,
    /// The frozen copy is no longer needed.
    pub release_checkpoint: bool,
    /// Fetch this snapshot, stage it as [`next_generation`](super::Replica::next_generation), then give [`Input::Staged`]. Repeated
    /// as long as the snapshot is needed.
    pub fetch: Option<Fetch>,
    /// Stop for good: this node no longer counts under its id, and nothing more is sent.
    pub suspect: Option<SuspectReason>,
    /// Stop, and keep the data.
    pub contradiction: Option<Contradiction>,
    /// The members' states differ and no majority agrees.
    pub alarm: Option<String>,
    /// A `collect` entry at this index is applied: unreferenced blobs may be deleted once the state is
    /// flushed up to there.
    pub collected: Option<Index>,
}

/// Work on the state. Entries are answered by [`Input::Applied`], a switch by [`Input::Switched`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApplyJob {
    Entries(Vec<Entry>),
    /// The entries are no longer in memory: read them from the log, up to `max_bytes`, at least one.
    FromLog {
        first: Index,
        last: Index,
        max_bytes: usize,
    },
    /// Switch to the state of this generation, which the log already names.
    Switch {
        generation: u64,
    },
}

/// The answer to a client's request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    Written(Outcome),
    /// Everything acknowledged before the read was requested is applied here.
    ReadNow,
    /// The change's entry is committed.
    Changed(LogId),
    /// Leadership is being transferred to this voter. The transfer can still fail.
    Transferring(NodeId),
    /// The log begins after this entry.
    Compacted(LogId),
    /// It is not known here whether the write took effect, and it never will be.
    Unknown,
    NotExecuted(Failure),
}

/// Why a request had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// This node is not the leader. Holds the id of the leader, if it is known.
    NotLeader(Option<NodeId>),
    /// Too many bytes of entries are uncommitted.
    Overloaded,
    /// The leader or a quorum is short of disk space.
    NoSpace,
    /// The remaining disk space is for the buckets that delete their oldest values. The driver decides that.
    SpaceReserved,
    /// The login that asks for it is revoked. The driver decides that.
    Revoked,
    /// The leader cannot check the login before it has applied the first entry of its term. The driver decides that.
    NewLeader,
    /// Another leader's entry replaced it in the log.
    Overwritten,
    /// As far as this leader has applied its log, the feature level of the command is not active.
    LevelInactive,
    /// No quorum has reported, in this term and since the last collection, that it holds the blob.
    BlobNotHeld,
    /// A membership change is in progress, or the leader has not committed the first entry of its term yet.
    Busy,
    /// The request makes no sense with the current membership.
    Invalid(&'static str),
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Failure {
        match refusal {
            Refusal::NotLeader(leader) => Failure::NotLeader(leader),
            Refusal::Overloaded => Failure::Overloaded,
            Refusal::Busy => Failure::Busy,
            Refusal::Invalid(why) => Failure::Invalid(why),
        }
    }
}
