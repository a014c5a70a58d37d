//! This node's own view of its status, which is available without a quorum and before a cluster exists.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use config::Listen;
use proto::v1 as wire;
use raft::{Intent, Membership, NodeId, RoleName};
use replica::{
    LEVEL,
    state::{self, Bucket, WhenFull},
};
use rules::health::thresholds::{CONTACT_FRESH_MS, SILENT};
use tokio::task::spawn_blocking;
use trust::Role;

use crate::{
    Error, Node, VERSION,
    access::security::caller::{Caller, ProvenIdentity},
    blobs::lost_blob::LostBlob,
    cluster::membership::{
        board,
        changes::check_not_removed,
        features::{floor_wait, usable_level},
        newcomers::UPGRADE,
        pending::outside,
    },
    convert::Identity,
    engine::EngineStatus,
    peers::{StatusPoller, address_book::Address, shared_endpoint},
};

/// Two followers do not exchange messages, but a stream between them is pinged at this interval.
const PING_PERIOD: Duration = Duration::from_secs(2);
const _: () =
    assert!(PING_PERIOD.as_millis() <= CONTACT_FRESH_MS as u128, "a working stream is fresh contact");
/// The limit on the keys and multipart uploads that are listed for one lost blob.
const LOST_KEYS_MAX: usize = 16;

/// Returns this node's status, without the parts that the caller may not see.
pub async fn report(node: &Arc<Node>, caller: &Caller) -> Result<wire::StatusResponse, Error> {
    caller.may(Role::Read, None)?;
    if let ProvenIdentity::Node(id) = caller.proven {
        check_not_removed(node, id).await?;
    }

    let mut status = in_memory_status(node);
    let lost = node.blobs.lost();

    if !status.pending.is_empty() && node.member().is_some() {
        let state = node.state.get();
        let mut pending = status.pending.clone();
        let mark_task = spawn_blocking(move || {
            mark_removed(&mut pending, |id| state::is_removed(&*state, id).unwrap_or(false));
            pending
        });
        status.pending = mark_task.await.unwrap_or(status.pending);
    }

    // A caller that is restricted to a prefix must not learn of any other key.
    status
        .buckets
        .retain(|bucket| caller.may(Role::Read, Some(format!("{}/", bucket.name).as_bytes())).is_ok());

    // Another node needs all refusals and remedies, for its alerts.
    if !matches!(caller.proven, ProvenIdentity::Node(_)) {
        status.camera_refusals.retain(|refusals| {
            let folder = format!("{}/{}/", state::CAMERA_BUCKET, refusals.camera);
            caller.may(Role::Read, Some(folder.as_bytes())).is_ok()
        });
        if caller.may(Role::Read, Some(b"")).is_err() {
            let unfit_disks = status.space.iter_mut().flat_map(|space| &mut space.unfit_disks);
            unfit_disks.for_each(|disk| disk.remedy.clear());
        }
    }

    // Name the keys of lost data, again only those that the caller may read.
    if !lost.is_empty() || status.values_damaged > 0 {
        let state = node.state.get();
        let lost_blobs = spawn_blocking(move || {
            let unnamed = |hash| LostBlob { hash, keys: Vec::new(), uploads: Vec::new() };
            let describe =
                |hash| LostBlob::of(&*state, hash, LOST_KEYS_MAX).unwrap_or_else(|_| unnamed(hash));
            lost.into_iter().map(describe).collect::<Vec<_>>()
        });
        let mut lost_blobs = lost_blobs.await.unwrap_or_default();
        lost_blobs.extend(node.damage.lost());

        status.blobs_lost = lost_blobs.iter().map(LostBlob::to_wire).collect();
        let parts = lost_blobs.iter().flat_map(LostBlob::parts_to_wire);
        status.parts_lost = parts.filter(|part| caller.may(Role::Read, Some(&part.key)).is_ok()).collect();

        if caller.may(Role::Read, Some(b"")).is_err() {
            status
                .blobs_lost
                .iter_mut()
                .for_each(|lost| lost.keys.retain(|key| caller.may(Role::Read, Some(key)).is_ok()));
            // Another node needs only the hashes, for its alerts.
            let is_node = matches!(caller.proven, ProvenIdentity::Node(_));
            status.blobs_lost.retain(|lost| is_node || !lost.keys.is_empty());
        }
    }

    Ok(status)
}

/// The status for this node's own use. It reads no disk, so lost blobs have no keys.
pub fn local(node: &Node) -> wire::StatusResponse {
    let lost =
        node.blobs.lost().into_iter().map(|hash| LostBlob { hash, keys: Vec::new(), uploads: Vec::new() });
    let blobs_lost = lost.chain(node.damage.lost()).map(|blob| blob.to_wire()).collect();
    wire::StatusResponse { blobs_lost, ..in_memory_status(node) }
}

/// Whether cameras would fail at this board even if it held the shared address. Asks the other members.
pub async fn is_incomplete(node: &Arc<Node>, poller: &mut StatusPoller) -> bool {
    let Some(member) = node.member() else { return false };
    let mut statuses = poller.poll(node, member).await;
    statuses.insert(node.id, in_memory_status(node));
    proto::failover::Failover::of(statuses.values()).is_incomplete(node.id.0)
}

/// Builds the part of the status that is known without reading the disk.
fn in_memory_status(node: &Node) -> wire::StatusResponse {
    let space = *node.disk.space.borrow();
    let tls_configs = node.tls.current();
    let authorities = tls_configs.iter().flat_map(|configs| &configs.credentials.tls.authorities);
    let now = crate::clock::now();

    let mut response = wire::StatusResponse {
        node_id: node.id.0,
        name: node.config.node_name.to_string(),
        version: VERSION.into(),
        cluster_name: node.config.cluster_name.to_string(),
        role: wire::Role::Follower.into(),
        free_bytes: space.free_bytes,
        low_mark_bytes: space.low_mark_bytes,
        room_low: space.state != storage::SpaceState::Enough,
        insecure: tls_configs.is_none() && node.config.network.listen == Listen::Any,
        pending: pending(node),
        waits_for: node.unformed.waits_for(),
        blobs_missing: node.blobs.missing(),
        refill: node.blobs.refill_progress(),
        port: node.config.port.into(),
        closed: tls_configs.is_some(),
        certificate_left_s: node.tls.certificate_left_s(),
        refused: node.tls.refused_count(),
        authorities: authorities.map(|authority| trust::hash_of(authority).to_vec().into()).collect(),
        shown_authority: tls_configs
            .as_ref()
            .map(|configs| configs.signer.to_vec())
            .unwrap_or_default()
            .into(),
        cluster_time_s: node.tls.time().0,
        clock_ms: now.ms,
        clock_synchronized: now.is_certain,
        log_bytes: node.disk.log_bytes(),
        leader_changes: node.counts.leader_changes.get(),
        disk_waits_ms: node.disk.waits_ms(),
        feature_level: node.member().map_or(0, |member| member.engine.status().level),
        full_in_s: node.disk.full_in_s(),
        backup_age_s: node.last_backup.age_s(),
        values_damaged: node.damage.values(),
        database_damaged: node.damage.is_in_tables(),
        disk_usage: node.disk.usage(),
        shared: Some(shared_endpoint(node)),
        uploads: node.uploads().outcomes.to_wire(Instant::now()),
        camera_refusals: node.uploads().refusals.to_wire(Instant::now()),
        allowance_bytes: node.disk.allowance.left_bytes().map(|bytes| bytes.0),
        unreported_outage_ms: node.alerts.unreported_outage().map(|time| time.as_millis() as u64),
        untold_receivers: node.alerts.untold_receivers(Instant::now()),
        cloned_card: node.book.clones.proven(Instant::now()).pop(),
        split_boards: node.book.split.proven(Instant::now()),
        newest_write_ms: *node.starts.newest_write_ms.lock().unwrap(),
        space: Some(wire::SpaceFindings {
            data_disk: crate::space::retention::data_disk(node),
            ..node.disk.findings_to_wire()
        }),
        custom_certificate: node.custom_certificate.status(),
        health: Some(wire::BoardHealth {
            under_voltage: node.hardware.under_voltage(Instant::now()),
            sync_p99_us: node.hardware.sync_p99_us(&node.counts.log_syncs.totals()),
            data_in_memory: node.hardware.data_in_memory(),
            backup_timer_ms: node.hardware.backup_timer_ms(),
            blobs_damaged: node.blobs.damaged(),
            values_repaired: node.damage.repaired.get(),
            uptime_s: node.started.elapsed().as_secs(),
            disk_bytes: space.free_bytes.saturating_add(space.used_bytes),
        }),
        buckets: node.counts.buckets().into_iter().filter_map(bucket_to_wire).collect(),
        ..wire::StatusResponse::default()
    };

    if let Some(member) = node.member() {
        let status = member.engine.status();
        response.cluster_id = member.cluster_id.to_vec().into();
        response.role = role_to_wire(status.role).into();
        response.term = status.term.0;
        response.leader_id = status.leader.map_or(0, |id| id.0);
        response.last_index = status.last.index;
        // The log of a running member always continues its database.
        if !response.database_damaged {
            response.reach_term = Some(status.last.term.0);
            response.reach_index = Some(status.last.index);
        }
        response.durable_index = status.durable;
        response.commit_index = status.commit;
        response.applied_index = status.applied;
        response.state_hash = status.state_hash.to_vec().into();
        response.entries_sent = status.peers.iter().map(|peer| peer.entries_sent).sum();
        response.members = status.membership.members().map(|id| member_to_wire(node, id, &status)).collect();
        response.snapshot_index = member.engine.offered().mark().map_or(0, |mark| mark.index);
        response.mark_index = status.mark.index;
        response.membership_change = change_in_progress(&status.membership, status.changing);
        response.alarm = node.alarm();

        if node.is_removed() {
            response.waits_for = node.removed_message();
        } else if let Some(wait) = floor_wait(node, &status) {
            response.waits_for = wait;
        } else if status.leader.is_some() {
            response.waits_for.clear();
        } else if response.waits_for.is_empty() {
            response.waits_for =
                "a leader (an election is running, or fewer than a quorum of nodes are up)".into();
        }
    }
    response
}

/// Marks the pending nodes that were removed from this cluster. They can return only under another id.
fn mark_removed(pending: &mut [wire::Pending], is_removed: impl Fn(NodeId) -> bool) {
    for node in pending.iter_mut().filter(|node| is_removed(NodeId(node.node_id))) {
        node.removed = true;
        node.why = "was removed; wipe its board, it then has a new id".into();
    }
}

/// Returns the bucket's status; `None` if its usage is not counted.
fn bucket_to_wire(bucket: Bucket) -> Option<wire::BucketStatus> {
    let usage = bucket.usage?;
    Some(wire::BucketStatus {
        name: bucket.name,
        objects: usage.values,
        bytes: usage.bytes,
        max_bytes: bucket.rules.max_bytes.unwrap_or(0),
        deletes_oldest: bucket.rules.when_full == WhenFull::DeleteOldest,
        deleted_objects: usage.retired_values,
        deleted_bytes: usage.retired_bytes,
        counting: bucket.is_being_indexed,
    })
}

/// Describes the membership change in progress; empty if there is none.
fn change_in_progress(membership: &Membership, changing: bool) -> String {
    if membership.is_joint() {
        "voters are being changed: both the old and the new ones must agree to every write until the \
         new ones have caught up"
            .into()
    } else if changing {
        "a change waits for its commit".into()
    } else {
        String::new()
    }
}

fn member_to_wire(node: &Node, id: NodeId, status: &EngineStatus) -> wire::Member {
    let is_self = id == node.id;
    let progress = status.peers.iter().find(|peer| peer.id == id);
    let last_contact_ms =
        since_contact(node, id, status).map(|since| u64::try_from(since.as_millis()).unwrap_or(u64::MAX));

    let membership = &status.membership;
    let (intent, replaces) = match membership.learners.get(&id) {
        None => (wire::LearnerIntent::Unspecified, 0),
        Some(Intent::Stay) => (wire::LearnerIntent::Stay, 0),
        Some(Intent::Promote) => (wire::LearnerIntent::Promote, 0),
        Some(Intent::Replace(old)) => (wire::LearnerIntent::Replace, old.0),
    };
    let kind = if membership.voters.contains(&id) {
        wire::MemberKind::Voter
    } else if membership.outgoing.contains(&id) {
        wire::MemberKind::Outgoing
    } else {
        wire::MemberKind::Learner
    };

    let durable = if is_self { Some(status.durable) } else { progress.and_then(|peer| peer.durable) };
    let is_leader = status.role == RoleName::Leader;
    let is_silent = last_contact_ms.is_none_or(|ms| Duration::from_millis(ms) > PING_PERIOD);

    wire::Member {
        node_id: id.0,
        name: if is_self {
            node.config.node_name.to_string()
        } else {
            node.book.nodes.name_of(id).unwrap_or_default()
        },
        addresses: node.book.addresses_of(id).iter().map(ToString::to_string).collect(),
        voter: membership.is_voter(id),
        last_contact_ms: if is_self { Some(0) } else { last_contact_ms },
        durable_index: durable,
        entries_sent: progress.map(|peer| peer.entries_sent),
        kind: kind.into(),
        intent: intent.into(),
        replaces,
        outgoing_voter: membership.outgoing.contains(&id),
        whole_index: if is_self {
            Some(node.blobs.complete_through())
        } else {
            progress.and_then(|peer| peer.whole)
        },
        lag: if is_leader { durable.map(|durable| status.last.index.saturating_sub(durable)) } else { None },
        snapshot_under_way: progress.is_some_and(|peer| peer.needs_snapshot),
        stays_behind: progress.is_some_and(|peer| peer.stays_behind),
        connect_failed_ms_ago: node.relay.connect_failed_ms_ago(id),
        old_copy: node.starts.witness.lock().unwrap().has_refused(id),
        feature_level: if is_self { Some(LEVEL) } else { node.book.level_of(id) },
        down_since_ms: if is_silent { node.alerts.down_since_ms(id) } else { None },
    }
}

/// Returns the time since the last two-way contact with member `id`; `None` if there was none.
///
/// Except on the leader, a working stream counts as contact within `PING_PERIOD`. Without a stream the contact is
/// never fresh, because it may have been with a process that has since restarted behind a firewall.
fn since_contact(node: &Node, id: NodeId, status: &EngineStatus) -> Option<Duration> {
    let exchanged = node.since_two_way_contact(id);
    if !node.book.is_reached(id) {
        return exchanged.map(|since| since.max(Duration::from_millis(CONTACT_FRESH_MS + 1)));
    }

    let pinged = (status.role != RoleName::Leader).then_some(PING_PERIOD);
    exchanged.into_iter().chain(pinged).min()
}

/// Lists the recently seen nodes that are not members but could be added, each with the reason.
fn pending(node: &Node) -> Vec<wire::Pending> {
    let status = node.member().map(|member| member.engine.status());
    let to_wire = |(address, other): (Address, Identity)| {
        let why = if other.cluster_id.is_some() {
            "belongs to this cluster and is not, or no longer, a member".into()
        } else if other.promised.is_some() {
            "is forming a cluster".into()
        } else if other.level < usable_level(node) {
            format!("belongs to no cluster, and is too old for this one; before you add it, {UPGRADE}")
        } else {
            "belongs to no cluster".into()
        };

        let earlier_id =
            status.as_ref().and_then(|status| predecessor(node, status, &other)).map_or(0, |id| id.0);
        wire::Pending {
            node_id: other.id.0,
            name: other.name,
            address: address.to_string(),
            why,
            removed: false,
            earlier_id,
        }
    };

    outside(node).into_values().map(to_wire).collect()
}

/// Returns the silent voter that the pending node `other` should replace, because both ran on the same board.
///
/// Users see this advice long before the node would get that slot by itself, so any other member from the
/// same board, even a silent one, rules the match out.
fn predecessor(node: &Node, status: &EngineStatus, other: &Identity) -> Option<NodeId> {
    let is_silent = |id| id != node.id && since_contact(node, id, status).is_none_or(|since| since >= SILENT);
    board::predecessor(node, &status.membership, other.board?, is_silent, |_| true)
}

fn role_to_wire(role: RoleName) -> wire::Role {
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
    fn only_removed_nodes_are_marked() {
        let entry = |node_id| wire::Pending {
            node_id,
            why: "belongs to no cluster".into(),
            ..wire::Pending::default()
        };
        let mut pending = [entry(1), entry(2)];
        mark_removed(&mut pending, |id| id == NodeId(2));
        assert_eq!(pending[0], entry(1));
        assert!(pending[1].removed && pending[1].why.contains("wipe its board"), "{:?}", pending[1]);
    }
}
