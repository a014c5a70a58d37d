//! What the anchor file records.

use raft::{HardState, LogId, NodeId};

/// The contents of the anchor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnchorRecord {
    /// `None` until the cluster has started.
    pub cluster_id: Option<[u8; 16]>,
    pub node: NodeId,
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
