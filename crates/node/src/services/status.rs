//! This node's own view of its status, which is available without a quorum and before a cluster exists.

use std::{collections::BTreeMap, time::Duration};

use proto::v1 as wire;
use raft::{Intent, Membership, NodeId, RoleName};
use replica::{
    LEVEL,
    state::{Bucket, WhenFull},
};

use config::Listen;

use crate::{
    Node, VERSION,
    engine::EngineStatus,
    guard::removed,
    membership::{board, newcomers::UPGRADE},
    peers::{Address, Identity},
};

/// Nodes that answered within this time are shown as waiting to join.
const PENDING_FRESH_MS: u64 = 10_000;
/// Two followers do not exchange messages, but a stream between them is pinged at this interval.
const PINGED_MS: u64 = 2_000;
/// A voter silent for this long may be the node that ran on a new node's board before.
const SILENT_MS: u64 = 5_000;

/// This node's status.
pub fn of(node: &Node) -> wire::StatusResponse {
    let room = *node.disk.room.borrow();
    let secured = node.guard.current();
    let credentials = secured.as_ref().map(|secured| &secured.credentials.tls);
    let mut response = wire::StatusResponse {
        node_id: node.id.0,
        name: node.config.node_name.to_string(),
        version: VERSION.into(),
        cluster_name: node.config.cluster_name.to_string(),
        role: wire::Role::Follower.into(),
        free_bytes: room.free_bytes,
        low_mark_bytes: room.low_mark_bytes,
        room_low: room.state != storage::SpaceState::Enough,
        insecure: secured.is_none() && node.config.network.listen == Listen::Any,
        pending: pending(node),
        waits_for: node.unformed.waits_for(),
        blobs_missing: node.blobs.missing(),
        port: node.config.port.into(),
        closed: secured.is_some(),
        certificate_left_s: node.guard.certificate_left_s(),
        refused: node.guard.refused_count(),
        authorities: credentials
            .map(|credentials| {
                credentials
                    .authorities
                    .iter()
                    .map(|authority| trust::hash_of(authority).to_vec().into())
                    .collect()
            })
            .unwrap_or_default(),
        shown_authority: secured.as_ref().map(|secured| secured.signer.to_vec()).unwrap_or_default().into(),
        cluster_time_s: node.guard.time().0,
        log_bytes: node.disk.log_bytes(),
        snapshot_index: node.offered.mark().map_or(0, |mark| mark.index),
        leader_changes: node.counts.leader_changes.get(),
        disk_waits_ms: node.disk.waits_ms(),
        feature_level: node.features.level(),
        full_in_s: node.disk.full_in_s(),
        backup_age_s: node.last_backup.age_s(),
        values_damaged: node.damage.values(),
        database_damaged: node.damage.is_in_tables(),
        disk_usage: node.disk.usage(),
        buckets: node.counts.buckets().into_iter().filter_map(bucket).collect(),
        ..wire::StatusResponse::default()
    };
    if let Some(member) = node.member() {
        let status = member.engine.status();
        response.cluster_id = member.cluster_id.to_vec().into();
        response.role = role(status.role).into();
        response.term = status.term.0;
        response.leader_id = status.leader.map_or(0, |id| id.0);
        response.last_index = status.last.index;
        response.durable_index = status.durable;
        response.commit_index = status.commit;
        response.applied_index = status.applied;
        response.state_hash = status.state_hash.to_vec().into();
        response.entries_sent = status.peers.iter().map(|peer| peer.entries_sent).sum();
        response.members = status.membership.members().map(|id| one(node, id, &status)).collect();
        response.mark_index = status.mark.index;
        response.membership_change = change_under_way(&status.membership, status.changing);
        response.alarm = node.alarm();
        if node.is_removed() {
            response.waits_for = removed(node);
        } else if status.leader.is_some() {
            response.waits_for.clear();
        } else if response.waits_for.is_empty() {
            response.waits_for =
                "a leader: an election is running, or fewer than a quorum of nodes are up".into();
        }
    }
    response
}

/// Marks the pending nodes that were removed from this cluster. They can return only under another id.
pub fn note_removed(pending: &mut [wire::Pending], is_removed: impl Fn(NodeId) -> bool) {
    for node in pending.iter_mut().filter(|node| is_removed(NodeId(node.node_id))) {
        node.removed = true;
        node.why = "was removed; wipe its board, it then has a new id".into();
    }
}

/// Whether a node that is not a member was seen lately.
pub fn is_pending(node: &Node, id: NodeId) -> bool {
    outside(node).contains_key(&id)
}

fn bucket(bucket: Bucket) -> Option<wire::BucketStatus> {
    let usage = bucket.usage?;
    Some(wire::BucketStatus {
        name: bucket.name,
        objects: usage.values,
        bytes: usage.bytes,
        max_bytes: bucket.rules.max_bytes.unwrap_or(0),
        deletes_oldest: bucket.rules.when_full == WhenFull::DeleteOldest,
        deleted_objects: usage.retired_values,
        deleted_bytes: usage.retired_bytes,
        counting: bucket.is_being_listed,
    })
}

fn change_under_way(membership: &Membership, changing: bool) -> String {
    match (membership.is_joint(), changing) {
        (true, _) => {
            "voters are being changed: both the old and the new ones must agree to every write until the new \
             ones have everything"
                .into()
        }
        (false, true) => "a change waits for its commit".into(),
        (false, false) => String::new(),
    }
}

fn one(node: &Node, id: NodeId, status: &EngineStatus) -> wire::Member {
    let me = id == node.id;
    let known = status.peers.iter().find(|peer| peer.id == id);
    let since =
        since_contact(node, id, status).map(|since| u64::try_from(since.as_millis()).unwrap_or(u64::MAX));
    let membership = &status.membership;
    let (intent, replaces) = match membership.learners.get(&id) {
        None => (wire::LearnerIntent::Unspecified, 0),
        Some(Intent::Stay) => (wire::LearnerIntent::Stay, 0),
        Some(Intent::Promote) => (wire::LearnerIntent::Promote, 0),
        Some(Intent::Replace(old)) => (wire::LearnerIntent::Replace, old.0),
    };
    let kind = match (membership.voters.contains(&id), membership.outgoing.contains(&id)) {
        (true, _) => wire::MemberKind::Voter,
        (false, true) => wire::MemberKind::Outgoing,
        (false, false) => wire::MemberKind::Learner,
    };
    let durable = if me { Some(status.durable) } else { known.and_then(|peer| peer.durable) };
    wire::Member {
        node_id: id.0,
        name: if me { node.config.node_name.to_string() } else { node.book.name_of(id).unwrap_or_default() },
        addresses: node.book.addresses_of(id).iter().map(ToString::to_string).collect(),
        voter: membership.is_voter(id),
        last_contact_ms: if me { Some(0) } else { since },
        durable_index: durable,
        entries_sent: known.map(|peer| peer.entries_sent),
        kind: kind.into(),
        intent: intent.into(),
        replaces,
        outgoing_voter: membership.outgoing.contains(&id),
        whole_index: if me { Some(node.blobs.complete_through()) } else { known.and_then(|peer| peer.whole) },
        lag: durable
            .filter(|_| status.role == RoleName::Leader)
            .map(|durable| status.last.index.saturating_sub(durable)),
        snapshot_under_way: known.is_some_and(|peer| peer.needs_snapshot),
        feature_level: if me { Some(LEVEL) } else { node.book.level_of(id) },
    }
}

fn since_contact(node: &Node, id: NodeId, status: &EngineStatus) -> Option<Duration> {
    let heard = node.book.since_contact(id);
    let pinged = (status.role != RoleName::Leader && node.book.is_reached(id))
        .then_some(Duration::from_millis(PINGED_MS));
    heard.into_iter().chain(pinged).min()
}

/// Nodes seen lately that have this cluster's name, belong to no cluster and have not promised to form one.
pub fn pending_nodes(node: &Node) -> Vec<Identity> {
    let all = outside(node).into_values().map(|(_, other)| other);
    all.filter(|other| other.promised.is_none() && other.cluster_id.is_none()).collect()
}

/// Nodes in sight that are not members, each listed once, however it was found.
fn outside(node: &Node) -> BTreeMap<NodeId, (Address, Identity)> {
    let fresh = Duration::from_millis(PENDING_FRESH_MS);
    let everybody = node.book.callers(fresh).into_iter().chain(node.book.seen(fresh, false));
    let status = node.member().map(|member| (member.cluster_id, member.engine.status()));
    // The book may still hold what a member said about itself before it became one.
    let is_member =
        |other: &Identity| status.as_ref().is_some_and(|(_, status)| status.membership.contains(other.id));
    // A node may have been contacted as a member because of an entry that was lost afterwards. It then
    // believes that it belongs to this cluster, and only an operator can add it again.
    let stranded =
        |other: &Identity| status.as_ref().is_some_and(|(cluster, _)| other.cluster_id == Some(*cluster));
    let of_this_name = |other: &Identity| other.cluster_name == node.config.cluster_name.as_str();
    let outside = everybody.filter(|(_, other)| {
        of_this_name(other) && !is_member(other) && (other.cluster_id.is_none() || stranded(other))
    });
    outside.map(|(address, other)| (other.id, (address, other))).collect()
}

fn pending(node: &Node) -> Vec<wire::Pending> {
    let status = node.member().map(|member| member.engine.status());
    let shown = |(address, other): (Address, Identity)| {
        let why = match (other.cluster_id.is_some(), other.promised.is_some()) {
            (true, _) => "belongs to this cluster and is not, or no longer, a member".into(),
            (false, true) => "is forming a cluster".into(),
            (false, false) if other.level < node.features.level() => {
                format!("belongs to no cluster, and is too old for this one; {UPGRADE}")
            }
            (false, false) => "belongs to no cluster".into(),
        };
        let earlier_id =
            status.as_ref().and_then(|status| earlier_self(node, status, &other)).map_or(0, |id| id.0);
        wire::Pending {
            node_id: other.id.0,
            name: other.name,
            address: address.to_string(),
            why,
            removed: false,
            earlier_id,
        }
    };
    outside(node).into_values().map(shown).collect()
}

/// The voter whose place a node outside should take. Users are shown it long before the node would get that
/// place by itself, so any other member from the same board, even a silent one, contradicts.
fn earlier_self(node: &Node, status: &EngineStatus, other: &Identity) -> Option<NodeId> {
    let is_silent = |id| {
        id != node.id
            && since_contact(node, id, status).is_none_or(|since| since > Duration::from_millis(SILENT_MS))
    };
    board::earlier_self(node, &status.membership, other.board?, is_silent, |_| true)
}

fn role(role: RoleName) -> wire::Role {
    match role {
        RoleName::Follower => wire::Role::Follower,
        RoleName::PreCandidate | RoleName::Candidate => wire::Role::Candidate,
        RoleName::Leader => wire::Role::Leader,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whoever_was_removed_is_told_to_be_wiped_and_nobody_else() {
        let told = |node_id| wire::Pending {
            node_id,
            why: "belongs to no cluster".into(),
            ..wire::Pending::default()
        };
        let mut pending = [told(1), told(2)];
        note_removed(&mut pending, |id| id == NodeId(2));
        assert_eq!(pending[0], told(1));
        assert!(pending[1].removed && pending[1].why.contains("wipe its board"), "{:?}", pending[1]);
    }
}
