//! The status of a running member, for operators, redirects and health checks.

use raft::{DiskSpace, Index, LogId, Membership, Node, NodeId, RoleName, Term};
use replica::Replica;

/// A copy of the replica's status, which the engine publishes for other threads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EngineStatus {
    pub id: NodeId,
    pub role: RoleName,
    pub term: Term,
    pub leader: Option<NodeId>,
    /// This member leads and has committed an entry of its own term.
    pub settled_leader: bool,
    /// This member leads, and refuses new data for lack of disk space.
    pub refusing: bool,
    /// This member follows, but gets no new entries because its disk is below the floor.
    pub is_too_full_to_follow: bool,
    /// The last entry of the log.
    pub last: LogId,
    pub durable: Index,
    pub commit: Index,
    pub applied: Index,
    /// The active feature level at `applied`.
    pub level: u32,
    /// Writes and membership changes that this member accepted as leader and that are not committed yet.
    pub proposals: usize,
    /// Hash of the state at `applied`.
    pub state_hash: [u8; 32],
    pub membership: Membership,
    /// A membership change is in progress.
    pub changing: bool,
    /// Index of the newest `collect` entry in the log; `None` on a new leader that does not know it yet.
    pub collect: Option<Index>,
    /// The entry before the first one in the log.
    pub mark: LogId,
    /// The latest read round that this member started as leader.
    pub round: u64,
    pub peers: Vec<PeerStatus>,
    /// See [`Node::successors_if_unconnectable`].
    pub successors_if_unconnectable: Vec<NodeId>,
}

/// What a leader knows of one peer.
///
/// This is not the core's [`raft::PeerStatus`], because that one counts the ticks since the last response. It
/// changes with every tick, and each change of the status wakes all tasks that watch it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    pub id: NodeId,
    /// The last durable entry; unknown until the peer has answered in this term.
    pub durable: Option<Index>,
    /// The latest read round that the peer has answered.
    pub round: u64,
    pub entries_sent: u64,
    /// Applied index up to which the peer lacks no blob.
    pub whole: Option<Index>,
    pub needs_snapshot: bool,
    /// The peer has reported that its disk is below the floor, or has no space for its snapshot.
    pub is_at_floor: bool,
    /// The peer has lacked a committed entry for long, and has not caught up since.
    pub stays_behind: bool,
    /// The peer's disk has lost entries that it had acknowledged.
    pub forgot: bool,
}

impl EngineStatus {
    pub fn of(replica: &Replica) -> EngineStatus {
        let node = replica.node();
        let status = replica.status();
        EngineStatus {
            id: node.id(),
            role: status.role,
            term: status.term,
            leader: status.leader,
            settled_leader: node.is_settled_leader(),
            refusing: status.refusing,
            is_too_full_to_follow: node.is_too_full_to_follow(),
            last: status.last,
            durable: status.durable,
            commit: status.commit,
            applied: replica.applied(),
            level: replica.level(),
            proposals: replica.proposals(),
            state_hash: replica.state_hash(),
            membership: node.membership().clone(),
            changing: node.is_changing(),
            collect: replica.collect_index(),
            mark: node.mark(),
            round: status.round,
            successors_if_unconnectable: node.successors_if_unconnectable(),
            peers: status
                .peers
                .into_iter()
                .map(|peer| PeerStatus {
                    id: peer.id,
                    durable: peer.heard.map(|_| peer.durable),
                    round: peer.round,
                    entries_sent: peer.entries_sent,
                    whole: peer.report.map(|report| report.complete_through),
                    needs_snapshot: peer.needs_snapshot,
                    is_at_floor: peer.report.is_some_and(|report| report.disk_space == DiskSpace::Floor),
                    stays_behind: peer.stays_behind,
                    forgot: peer.forgot,
                })
                .collect(),
        }
    }

    /// Whether anything that redirects and health checks depend on has changed since this status was taken.
    pub fn is_stale(&self, node: &Node) -> bool {
        self.term != node.term()
            || self.leader != node.leader()
            || self.settled_leader != node.is_settled_leader()
    }
}
