//! Discovered nodes that are not members.

use std::{collections::BTreeMap, time::Duration};

use raft::NodeId;

use crate::{Node, convert::Identity, peers::address_book::Address};

/// Nodes that answered within this time are shown as waiting to join.
const PENDING_MAX_AGE: Duration = Duration::from_secs(10);

/// Whether a node that is not a member was seen recently.
pub fn is_pending(node: &Node, id: NodeId) -> bool {
    outside(node).contains_key(&id)
}

/// Returns the recently seen nodes that have this cluster's name, belong to no cluster and have not promised
/// to form one.
pub fn pending_nodes(node: &Node) -> Vec<Identity> {
    let all = outside(node).into_values().map(|(_, other)| other);
    all.filter(|other| other.promised.is_none() && other.cluster_id.is_none()).collect()
}

/// Returns the recently seen nodes that could be added to this cluster, each once, however it was found.
pub fn outside(node: &Node) -> BTreeMap<NodeId, (Address, Identity)> {
    let sightings = node
        .book
        .nodes
        .callers(PENDING_MAX_AGE)
        .into_iter()
        .chain(node.book.recently_seen(PENDING_MAX_AGE, false));
    let status = node.member().map(|member| (member.cluster_id, member.engine.status()));

    // The book may still hold what a member said about itself before it became one.
    let is_member =
        |other: &Identity| status.as_ref().is_some_and(|(_, status)| status.membership.contains(other.id));
    // A node may have been contacted as a member because of an entry that was lost afterwards. It then
    // believes that it belongs to this cluster, and only an operator can add it again.
    let is_stranded =
        |other: &Identity| status.as_ref().is_some_and(|(cluster, _)| other.cluster_id == Some(*cluster));
    let has_cluster_name = |other: &Identity| other.cluster_name == node.config.cluster_name.as_str();

    let outside = sightings.filter(|(_, other)| {
        has_cluster_name(other) && !is_member(other) && (other.cluster_id.is_none() || is_stranded(other))
    });
    outside.map(|(address, other)| (other.id, (address, other))).collect()
}
