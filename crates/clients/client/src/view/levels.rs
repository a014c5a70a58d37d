//! Reads from a status which feature levels the nodes support, and whether they are too old.
//!
//! A node is *too old* if it supports only a level below the [floor](rules::floor). An unknown level does not
//! count as too old.

use proto::v1::{Member, StatusResponse};
use rules::floor;

/// Returns the highest feature level that a member understands; `None` if unknown. The member's `own` status
/// takes precedence over `listed`, which is another node's report about it.
pub fn supported_level(listed: &Member, own: Option<&StatusResponse>) -> Option<u32> {
    let itself = own.and_then(|status| status.members.iter().find(|member| member.node_id == listed.node_id));
    match itself {
        // A node of the first release reports no level.
        Some(itself) => Some(itself.feature_level.unwrap_or(0)),
        None => listed.feature_level,
    }
}

/// Whether the node that reports this status is too old. Its cluster's active level does not matter, because
/// that of a new cluster is 0 for a moment.
pub fn is_too_old(status: &StatusResponse) -> bool {
    let itself = status.members.iter().find(|member| member.node_id == status.node_id);
    itself.is_some_and(|itself| is_below_floor(supported_level(itself, Some(status))))
}

/// Whether the node that reports this status serves no reads because of the floor: its leader has not raised the
/// level, or it has no leader and some voters are too old. Its `waits_for` then has the remedy.
pub fn waits_for_floor(status: &StatusResponse) -> bool {
    let has_old_voter =
        || status.members.iter().any(|member| member.voter && is_below_floor(member.feature_level));
    status.feature_level < floor::LEVEL
        && !status.waits_for.is_empty()
        && (status.leader_id != 0 || has_old_voter())
}

/// Whether a member's supported level is known to be below the floor.
pub fn is_below_floor(supported_level: Option<u32>) -> bool {
    supported_level.is_some_and(|level| level < floor::LEVEL)
}
