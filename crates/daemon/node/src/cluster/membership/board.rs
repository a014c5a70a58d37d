//! Finds the failed member that ran on a board before its card was wiped, by the board hint.
//!
//! The *board hint* is a hash that identifies a board whatever its disk holds.

use raft::{Membership, NodeId};

use crate::Node;

/// The hint that a node reports, or reported before it fell silent.
pub fn of(node: &Node, id: NodeId) -> Option<u64> {
    if id == node.id { node.board } else { node.book.nodes.board_of(id) }
}

/// Returns the silent voter that ran on the board with this hint before it was wiped.
///
/// How long a voter must be silent depends on what follows from the result, so the caller decides it. The
/// result is `None` if another member reports the same hint and `contradicts` it.
pub fn predecessor(
    node: &Node,
    members: &Membership,
    hint: u64,
    is_silent: impl Fn(NodeId) -> bool,
    contradicts: impl Fn(NodeId) -> bool,
) -> Option<NodeId> {
    let same_board: Vec<NodeId> = members.members().filter(|id| of(node, *id) == Some(hint)).collect();
    let old = same_board.iter().copied().find(|id| members.voters.contains(id) && is_silent(*id))?;
    same_board.into_iter().all(|id| id == old || !contradicts(id)).then_some(old)
}
