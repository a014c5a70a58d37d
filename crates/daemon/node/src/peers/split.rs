//! Detects a *split*: boards run on both sides of a `cluster recover`. A split is only reported, because no
//! claim from the network may stop a cluster that has a leader.
//!
//! A node joins one cluster in its lifetime, and only a recovery gives it another cluster id. So a node with
//! another cluster id is on the other side of one if it is *related*: this cluster has or had it as a member,
//! it has a certificate of this cluster's authority, or its own cluster has this node as a member. Only an open
//! cluster asks an unknown node about the last. In a closed one, a stranger would report the refused connections.

use std::{convert::identity, sync::Arc, time::Instant};

use dial::Channel;
use proto::{
    details,
    v1::{
        IdentifyRequest, Reason, Role, SplitBoard, StatusRequest, StatusResponse, admin_client::AdminClient,
        raft_client::RaftClient, split_board::Side,
    },
};
use raft::NodeId;
use replica::state;

use super::dial::connect;
use crate::{
    Member, Node,
    convert::{Identity, identity_to_wire},
    engine::requests::read_state,
    peers::address_book::{Address, SplitClaim, Unconfirmed},
};

/// Marks `address` for probing if the node `other` belongs to another cluster with this cluster's name.
/// `is_certified` is true if its connection has proven its id.
pub fn suspect_split(node: &Node, address: Address, other: &Identity, is_certified: bool) {
    if is_namesake(node, &other.cluster_name, other.cluster_id) {
        let claim = SplitClaim { id: other.id, name: other.name.clone(), is_certified };
        node.book.split.suspect(address, claim, Instant::now());
    }
}

/// Whether a formed cluster has the name of this node's cluster, but another id.
pub(super) fn is_namesake(node: &Node, cluster_name: &str, cluster_id: Option<[u8; 16]>) -> bool {
    cluster_name == node.config.cluster_name.as_str() && node.is_other_cluster(cluster_name, cluster_id)
}

/// Probes the suspects, and records the confirmed ones. Runs as long as the node, and sleeps while there is no
/// suspect.
pub async fn watch_for_split(node: Arc<Node>) {
    let node = &*node;
    tokio::select! {
        () = node.book.split.keep_probing(|address, claim| async move { probe(node, &address, claim).await }) => {}
        () = node.stopped() => {}
    }
}

/// Checks that the claimed node is related, and runs at `address` in another cluster.
async fn probe(node: &Node, address: &Address, claim: SplitClaim) -> Result<SplitBoard, Unconfirmed> {
    let member = node.member().ok_or(Unconfirmed::Refuted)?;
    let id = claim.id;
    // This node and the members that it reaches are in this cluster, so the other process is a clone.
    if id == node.id || node.book.is_reached(id) {
        return Err(Unconfirmed::Refuted);
    }

    let is_member = member.engine.status().membership.contains(id);
    let is_removed = read_state(node, move |state| state::is_removed(state, id)).await;
    let is_known = is_member || claim.is_certified || is_removed.map_err(|_| Unconfirmed::NoAnswer)?;
    // A recovered cluster has no record of the old boards if they had formed it together, and never changed.
    let is_open = node.tls.current().is_none();
    if !is_known && !is_open {
        return Err(Unconfirmed::Refuted);
    }

    let (channel, proven_id) = match connect(&node.tls, address, identity, identity).await {
        Ok(connection) => connection,
        Err(error) if error.is_untrusted => return Err(Unconfirmed::Refuted),
        Err(_) => return Err(Unconfirmed::NoAnswer),
    };
    if proven_id.is_some_and(|proven_id| proven_id != id) {
        return Err(Unconfirmed::Refuted);
    }

    let status = request_status(channel.clone(), member, id, proven_id.is_some()).await?;
    let counts_this_node =
        status.iter().flat_map(|status| &status.members).any(|other| other.node_id == node.id.0);
    if !is_known && !counts_this_node {
        return Err(Unconfirmed::Refuted);
    }

    // This call makes the other node probe this one in turn, even without mDNS. Its response adds nothing.
    let me = Some(identity_to_wire(&node.identity()));
    let _ = RaftClient::new(channel).identify(IdentifyRequest { me, ..Default::default() }).await;

    let side = if is_member {
        Side::Recovered
    } else if counts_this_node {
        Side::Old
    } else {
        Side::Unspecified
    };
    Ok(SplitBoard {
        node_id: id.0,
        name: claim.name,
        address: address.to_string(),
        side: side.into(),
        may_lead: status.is_none_or(|status| status.role() == Role::Leader),
    })
}

/// Returns the status of node `id` of another cluster. Returns `None` if that node has proven its id, and
/// refuses because its cluster has removed this node, as a recovered cluster has.
async fn request_status(
    channel: Channel,
    member: &Member,
    id: NodeId,
    is_proven: bool,
) -> Result<Option<StatusResponse>, Unconfirmed> {
    match AdminClient::new(channel).status(StatusRequest {}).await {
        Ok(response) => {
            let status = response.into_inner();
            let is_elsewhere =
                !status.cluster_id.is_empty() && status.cluster_id[..] != member.cluster_id[..];
            if status.node_id == id.0 && is_elsewhere { Ok(Some(status)) } else { Err(Unconfirmed::Refuted) }
        }
        Err(refusal) => {
            let reason = details::read(refusal.details()).map(|detail| detail.reason());
            let is_disowned = is_proven && reason == Some(Reason::Removed);
            if is_disowned { Ok(None) } else { Err(Unconfirmed::NoAnswer) }
        }
    }
}
