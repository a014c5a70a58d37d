//! What the responding boards report about one member.

use proto::v1::{Member, StatusResponse};
use raft::NodeId;

use crate::facts::ClusterFacts;

/// Returns each responding board's entry for the member `id`, together with that board's status.
pub fn views(facts: &ClusterFacts, id: NodeId) -> impl Iterator<Item = (&StatusResponse, &Member)> {
    facts.statuses.values().filter_map(move |status| {
        Some((status, status.members.iter().find(|member| member.node_id == id.0)?))
    })
}

/// Returns the member's name, or its id if no responding board knows the name.
pub fn board_name(facts: &ClusterFacts, id: NodeId) -> String {
    let name = views(facts, id).map(|(_, member)| &member.name).find(|name| !name.is_empty());
    name.cloned().unwrap_or_else(|| id.to_string())
}
