//! Messages between members.

use crate::{Entry, Index, LogId, NodeId, ReadId, Term};

/// A message with its sender's term, which the receiver checks first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    pub from: NodeId,
    pub to: NodeId,
    pub term: Term,
    pub message: Message,
}

/// A request or an answer. `last` is the last entry of the sender's log, and `round` repeats the number of a
/// heartbeat round that the leader has sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// Asks whether the receiver would vote for the sender in the next term. The only effect on the receiver
    /// is that it adopts the sender's term if its own is lower.
    PreVote {
        last: LogId,
    },
    PreVoteReply {
        granted: bool,
        /// The term of the `PreVote` that this answers.
        asked: Term,
    },
    RequestVote {
        last: LogId,
    },
    RequestVoteReply {
        granted: bool,
    },
    Append(Append),
    /// Acknowledges appends: the logs agree up to `matched`, and the entries up to `durable` are on the
    /// sender's disk. Only `durable` counts towards a commit; `matched` shows the leader where to continue.
    Accepted {
        matched: Index,
        durable: Index,
        round: u64,
        report: Report,
    },
    /// Rejects an append because the entry at `prev` is missing or differs, or because its term is over.
    /// `hint` is the last entry that may agree with the leader's log.
    Rejected {
        prev: Index,
        hint: LogId,
        round: u64,
        report: Report,
    },
    /// From a leader that transfers its leadership: the receiver must campaign at once (the
    /// dissertation's section 3.10).
    TimeoutNow,
    /// From a leader: an earlier boot of the receiver acknowledged entries up to `durable` in this term, and
    /// now some of them are missing. The receiver's disk has lost synced data, so the receiver is suspect.
    Forgot {
        durable: Index,
    },
    /// Asks the leader for the index that a linearizable read must wait for (the dissertation's section 6.4).
    ReadIndex {
        id: ReadId,
    },
    ReadIndexReply {
        id: ReadId,
        /// The read index; `None` if the request is refused.
        index: Option<Index>,
    },
}

impl Message {
    /// Whether this asks for a vote or a pre-vote, or answers such a request.
    pub(crate) fn is_of_election(&self) -> bool {
        use Message::{PreVote, PreVoteReply, RequestVote, RequestVoteReply};
        matches!(self, PreVote { .. } | PreVoteReply { .. } | RequestVote { .. } | RequestVoteReply { .. })
    }
}

/// AppendEntries (the paper's figure 2); without entries it is a heartbeat and a probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Append {
    /// The entry just before `entries`, which the receiver's log must hold.
    pub prev: LogId,
    /// The new entries, which follow `prev` without gaps.
    pub entries: Vec<Entry>,
    pub commit: Index,
    /// Number of the leader's latest heartbeat round; the answer repeats it.
    pub round: u64,
    /// The leader refuses new data because free space is short.
    pub refusing: bool,
    /// Set if the leader no longer has the entries that the receiver lacks: a snapshot at this position can
    /// be fetched from the leader.
    pub offer: Option<LogId>,
    /// The state hash that a majority of the voters has at an index.
    pub agreed: Option<StateHash>,
}

/// What a member reports about itself with every answer to an append.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Identifies this run of the member's process: a random number, drawn at each start.
    pub boot: u64,
    /// Last index of the log on the disk, whether or not the leader's log agrees with it.
    pub end: Index,
    pub disk_space: DiskSpace,
    /// Applied index up to which no blob that the state refers to is missing.
    pub complete_through: Index,
    /// The newest state hash for comparison between members.
    pub hash: Option<StateHash>,
    /// The member holds blobs that nothing refers to.
    pub garbage: bool,
    /// The member cannot open a new connection to its leader.
    pub cannot_connect: bool,
}

/// A digest of the state at an index. If it differs between members, one of them has a wrong state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateHash {
    pub index: Index,
    pub digest: u64,
}

/// How much free disk space a member has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskSpace {
    /// Nothing reported yet; treated as no free space.
    #[default]
    Unknown,
    /// Below the floor: the member accepts entries only from a leader that refuses new data.
    Floor,
    /// Below the low mark: the member accepts entries, but does not count as having space for new data.
    Low,
    Enough,
}
