//! A member's current role, with the data that only this role needs.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::{
    Index, LogId, NodeId, StateHash,
    progress::Progress,
    reads::{ForwardedReads, ReadRounds},
    slow_disk::{PendingSync, SlowDiskDetector},
};

#[derive(Clone, Debug)]
pub enum Role {
    Follower(Follower),
    /// Asks whether it could win an election, without disturbing the others (PreVote).
    PreCandidate {
        /// The members that have granted the pre-vote, including this one.
        granted: BTreeSet<NodeId>,
        /// The votes that the member received as a candidate in the current term; empty if it has not
        /// campaigned in this term. On slow disks more of them arrive after the candidate's timer has run
        /// out.
        votes: BTreeSet<NodeId>,
    },
    /// Collects votes. `granted` contains the member's own id only once its own vote is durable.
    Candidate {
        granted: BTreeSet<NodeId>,
    },
    Leader(Box<Leader>),
}

#[derive(Clone, Debug, Default)]
pub struct Follower {
    pub leader: Option<NodeId>,
    /// Last index matched by appends accepted in this term.
    pub matched: Index,
    /// Latest heartbeat round seen from this leader.
    pub round: u64,
    pub reads: ForwardedReads,
    /// See [`crate::Node::is_too_full_to_follow`].
    pub is_too_full: bool,
}

#[derive(Clone, Debug)]
pub struct Leader {
    pub peers: BTreeMap<NodeId, Progress>,
    /// Index of the no-op that opened the term.
    pub noop_index: Index,
    pub rounds: ReadRounds,
    pub heartbeat_deadline: u64,
    /// Total size of the uncommitted entries.
    pub uncommitted_bytes: usize,
    /// The leader's own persists in progress, oldest first.
    pub syncs: VecDeque<PendingSync>,
    pub slow_disk: SlowDiskDetector,
    /// The leadership transfer in progress. No proposals are accepted meanwhile.
    pub transfer: Option<Transfer>,
    /// A leader that has to step down waits until this tick for a voter that has the complete log.
    pub step_down_deadline: Option<u64>,
    /// The leader has tried to transfer leadership before it removes itself from the voters. It tries only
    /// once.
    pub tried_transfer_before_removal: bool,
    /// The next search for a successor with enough free space begins no earlier than this tick.
    pub next_space_transfer_at: u64,
    /// The position of the checkpoint that peers can fetch from this node as a snapshot, if there is one.
    pub offer: Option<LogId>,
    /// The state hash that a majority of the voters has reported. Every append carries it.
    pub agreed: Option<StateHash>,
    /// The commit index at two points in time. A peer that has reached the older one has caught up.
    pub commit_samples: CommitSamples,
}

#[derive(Clone, Copy, Debug)]
pub struct Transfer {
    pub to: NodeId,
    /// The transfer is abandoned at this tick.
    pub deadline: u64,
}

#[derive(Clone, Copy, Debug)]
pub struct CommitSamples {
    pub older: Index,
    pub newer: Index,
    /// The tick at which `newer` was recorded.
    pub at: u64,
}

/// A role without its data, for display.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoleName {
    Follower,
    PreCandidate,
    Candidate,
    Leader,
}

impl Role {
    pub fn name(&self) -> RoleName {
        match self {
            Role::Follower(_) => RoleName::Follower,
            Role::PreCandidate { .. } => RoleName::PreCandidate,
            Role::Candidate { .. } => RoleName::Candidate,
            Role::Leader(_) => RoleName::Leader,
        }
    }
}
