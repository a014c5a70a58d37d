//! The record in the anchor file: a node's identity, its term and vote, and how far its log once reached.

use raft::{HardState, LogId, NodeId};

/// The contents of the anchor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnchorRecord {
    /// The id of the node's cluster; `None` until the cluster has started.
    pub cluster_id: Option<[u8; 16]>,
    pub node: NodeId,
    /// The term and the vote, which were durable in the log before they were recorded here.
    pub hard: HardState,
    /// The newest entry recorded as committed and durable on this node.
    pub reached: LogId,
}

impl AnchorRecord {
    /// The record of a node that has done nothing yet.
    pub fn blank(node: NodeId) -> AnchorRecord {
        AnchorRecord { cluster_id: None, node, hard: HardState::default(), reached: LogId::ZERO }
    }
}
