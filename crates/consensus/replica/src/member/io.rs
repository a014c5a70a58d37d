//! The types that a [`Replica`](super::Replica) and its driver exchange: inputs, effects, and the replies to
//! clients.
//!
//! The *driver* is the caller, which does all I/O. A *checkpoint* is a frozen copy of the state, which peers
//! fetch as a snapshot. A *generation* numbers a state database; each installed snapshot starts a new one.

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
    #[error(
        "the disk has lost entries: it is an old copy, such as a restored image, because most voters have seen \
         a start that it lacks"
    )]
    OldCopy,
    #[error("at entry {index} the state of this node differs from what a majority of the voters has")]
    StateDiffers { index: Index },
}

/// A committed entry of this node that the leader lacks: the cluster continues with a different history.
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
    /// This peer has refused a connection, because it takes this node for an old copy of its data.
    RefusedAsOldCopy(NodeId),
    /// The first input after a start; see [`raft::Node::await_answers`].
    AwaitAnswers,
    /// This peer has proven its id, and says that this node was removed.
    Disowned(NodeId),
    /// The batch with this number, from `Effects::persist`, is durable.
    Persisted(Seq),
    /// An apply job has applied entries.
    Applied(Applied),
    /// The answer to a request in `Effects::need_entries`.
    EntriesRead(EntriesRead),
    DiskSpace(DiskSpace),
    /// The leader to which no new connection opens; `None` if there is no such problem.
    Unconnectable(Option<NodeId>),
    /// Proposes a command. One that refers to a new blob needs the `acks` of a quorum.
    Write {
        ticket: Ticket,
        command: Command,
        acks: Option<BlobAcks>,
    },
    /// Requests a linearizable read. Answered with `Reply::ReadNow` once the local state is recent enough.
    Read {
        ticket: Ticket,
    },
    /// Changes the membership. Answered when the change's entry is committed.
    Change {
        ticket: Ticket,
        change: Change,
    },
    /// Transfers the leadership to `to`, or else to the best voter. Answered when the successor has been
    /// chosen.
    Transfer {
        ticket: Ticket,
        to: Option<NodeId>,
    },
    /// Flushes the state, and cuts the log as far as the state is flushed.
    Compact {
        ticket: Ticket,
    },
    /// The entries of an [`ApplyJob::FromLog`] are no longer in the log: a snapshot has replaced them.
    NothingApplied,
    /// The first entry of the apply job needs a damaged value, and no copy was available. The replica will
    /// issue the job again.
    ApplyPostponed,
    /// The state is durable up to this entry and would survive a power cut.
    Flushed(LogId),
    /// A checkpoint at this position can be fetched from this node.
    Checkpointed(LogId),
    /// The checkpoint cannot be read to its end, or is too large for a peer. A newer one is made if a peer
    /// needs it.
    CheckpointUnusable,
    /// True while the disk needs the space that a checkpoint holds. Meanwhile, peers wait for their snapshot.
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

/// The work that a member asks its driver to do. Start `persist` first.
#[derive(Debug, Default)]
pub struct Effects {
    /// Write this batch to the log and sync it, then give `Input::Persisted`.
    pub persist: Option<(Seq, Batch)>,
    pub send: Vec<Envelope>,
    pub apply: Option<ApplyJob>,
    /// Read these entries from the log, then give `Input::EntriesRead`.
    pub need_entries: Vec<NeedEntries>,
    pub replies: Vec<(Ticket, Reply)>,
    /// Make the state durable up to this entry at least, then give [`Input::Flushed`].
    pub flush: Option<Index>,
    /// Make a checkpoint, then give [`Input::Checkpointed`].
    pub checkpoint: bool,
    /// The checkpoint is no longer needed.
    pub release_checkpoint: bool,
    /// Fetch this snapshot, stage it as [`next_generation`](super::Replica::next_generation), then give
    /// [`Input::Staged`]. Repeated as long as the snapshot is needed.
    pub fetch: Option<Fetch>,
    /// Stop for good: this node no longer counts under its id, and nothing more is sent.
    pub suspect: Option<SuspectReason>,
    /// Stop, and keep the data.
    pub contradiction: Option<Contradiction>,
    /// A message for the user that the members' states differ and no majority agrees.
    pub alarm: Option<String>,
    /// A `collect` entry at this index is applied: unreferenced blobs may be deleted once the state is
    /// flushed up to there.
    pub collected: Option<Index>,
    /// This leader has begun to transfer its leadership to this voter, because its own disk is slow. Only for
    /// logging.
    pub slow_disk_successor: Option<NodeId>,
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
    /// The write's entry was applied. The outcome says whether it changed anything.
    Written(Outcome),
    /// The caller may read the state now: every write acknowledged before the request is applied here.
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
    /// The remaining disk space is reserved for the buckets that delete their oldest values. Decided by the
    /// driver.
    SpaceReserved,
    /// The requesting login is revoked. Decided by the driver.
    Revoked,
    /// The leader cannot check the login until it has applied the first entry of its term. Decided by the
    /// driver.
    NewLeader,
    /// Another leader's entry replaced the request's entry in the log.
    Overwritten,
    /// As far as this leader has applied its log, the feature level of the command is not active.
    LevelInactive,
    /// The state that a read would see is below [`Limits::floor`](super::Limits::floor).
    BelowFloor,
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
