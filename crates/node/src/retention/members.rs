//! Reports this node's disk space, and polls the reports of the other members.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use dial::Channel;
use proto::v1::{self as wire, raft_client::RaftClient};
use raft::{Membership, NodeId};
use replica::Input;
use rules::health::is_far_behind;
use storage::SpaceState;
use tokio::{
    task::JoinSet,
    time::{Instant, timeout},
};

use super::{
    projection::{DiskProjection, MemberReport, project, reported_disk},
    space::Disk,
};
use crate::{
    Member, Node,
    engine::EngineStatus,
    peers::{PolledConnection, dial_services},
};

const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
/// A report stays valid this long unless a newer one arrives. A board that is off receives no data and needs
/// no space.
const REPORT_LIFETIME: Duration = Duration::from_secs(10);

/// A member's report on its disk.
pub type Report = wire::TellRoomResponse;

/// The connections to other members, and their latest reports.
#[derive(Default)]
pub struct DiskReports {
    connections: BTreeMap<NodeId, PolledConnection>,
    reports: BTreeMap<NodeId, (Instant, Report)>,
    /// The members that the next request asks to measure their capacity, each with whether all data fits on
    /// its disk (see `Disk::fits_backlog`).
    to_measure: BTreeMap<NodeId, Option<bool>>,
    /// The members in `to_measure` whose last clear verdict was that the data does not fit.
    too_small: BTreeSet<NodeId>,
}

/// Returns this node's report on its disk.
pub fn space_report(node: &Node) -> Report {
    // Read these first, so that the space reading includes what they no longer count.
    let reclaimed_index = node.disk.reclaimed();
    let uncollected_bytes = node.disk.uncollected_bytes();
    let frozen_bytes = node.disk.frozen().exclusive_bytes;
    let space = *node.disk.space.borrow();
    let cache_bytes = node.thumbnails().bytes();
    let (missing_bytes, unchecked_folders) = {
        let missing = node.blobs.inventory.missing();
        (missing.bytes(), missing.unchecked().len())
    };

    Report {
        // Count frozen copies of the state as free space: evicting for one would only give it more to hold.
        spare_bytes: space.spare_bytes().saturating_add_unsigned(frozen_bytes),
        // With its cache, the cameras' board could look like one that other files have filled, and be
        // ignored.
        used_bytes: space.used_bytes.saturating_sub(cache_bytes + frozen_bytes),
        // An overlay has the size of its layer in memory, which says nothing about the card.
        disk_bytes: if node.hardware.data_in_memory() { 0 } else { space.free_bytes + space.used_bytes },
        lacks_snapshot: node.disk.is_short_for_snapshot.load(Ordering::Relaxed),
        reclaimed_index,
        uncollected_bytes,
        overshoot_bytes: node.disk.overshoot_bytes.load(Ordering::Relaxed),
        headroom_bytes: node.disk.headroom.cluster_bytes(),
        protected_bytes: node.disk.protected_bytes.load(Ordering::Relaxed),
        allowance_bytes: node.disk.allowance.left_bytes(),
        capacity_bytes: node.disk.capacity_bytes(),
        missing_bytes: Some(missing_bytes),
        // A single unchecked folder is normal: the scrub has one folder at a time checked again.
        is_checking_blobs: unchecked_folders > 1,
        cache_bytes,
        node_id: node.id.0,
        is_at_floor: space.state == SpaceState::Floor,
    }
}

/// Returns this node's disk as its report describes it.
pub fn disk_of(node: &Node) -> Disk {
    reported_disk(&space_report(node))
}

/// Returns whether a member is a learner that is to become a voter.
pub fn is_newcomer(membership: &Membership, id: NodeId) -> bool {
    membership.promoting(id).is_some()
}

impl DiskReports {
    /// Polls the voters and the newcomers for the leader. Returns the disks of those with a valid report, and
    /// the leader's own.
    pub async fn poll_disks(&mut self, node: &Arc<Node>, member: &Member) -> BTreeMap<NodeId, Disk> {
        let status = member.engine.status();
        let membership = &status.membership;
        let is_polled =
            |id: &NodeId| *id != node.id && (membership.is_voter(*id) || is_newcomer(membership, *id));
        self.poll(node, member, membership.members().filter(is_polled).collect()).await;

        // The poll may have taken a second.
        let status = member.engine.status();
        let mut reports: BTreeMap<NodeId, MemberReport> = self
            .reports
            .iter()
            .map(|(id, (_, space))| (*id, follower_report(&status, *id, *space)))
            .collect();
        reports.insert(node.id, MemberReport::of_leader(space_report(node)));

        let low_mark_bytes = node.disk.space.borrow().low_mark_bytes;
        let DiskProjection { mut disks, to_measure } = project(&reports, node.id, low_mark_bytes);
        if to_measure.contains(&node.id) {
            node.disk.request_capacity();
        }
        self.to_measure =
            to_measure.into_iter().map(|id| (id, disks[&id].fits_backlog(low_mark_bytes))).collect();

        let has_disk_come_to_fit = self.update_too_small();
        if has_disk_come_to_fit {
            // The checkpoint may date from when the data was too large for that disk.
            member.engine.inbox().complete([Input::CheckpointUnusable]);
        }

        // Free extra space on this disk if the next snapshot transfer needs it.
        let reserve_bytes = node.disk.transfers.reserve_bytes.load(Ordering::Relaxed);
        let own_disk = disks.get_mut(&node.id).expect("every report has a disk");
        own_disk.spare_bytes = own_disk.spare_bytes.saturating_sub_unsigned(reserve_bytes);
        disks
    }

    /// Updates `too_small` from the verdicts in `to_measure`. Returns true if a disk that was too small now
    /// fits.
    fn update_too_small(&mut self) -> bool {
        let fits = |id: &NodeId| self.to_measure.get(id).copied().flatten();
        let has_come_to_fit = self.too_small.iter().any(|id| fits(id) == Some(true));
        let is_too_small = |id: &&NodeId| fits(id).map_or(self.too_small.contains(id), |fits| !fits);
        self.too_small = self.to_measure.keys().filter(is_too_small).copied().collect();
        has_come_to_fit
    }

    /// Returns the report with the most protected bytes, or `None` if no member has answered.
    pub fn most_protective(&self) -> Option<Report> {
        self.reports.values().map(|(_, report)| *report).max_by_key(|report| report.protected_bytes)
    }

    /// Polls the leader. Returns `None` if this node leads, knows no leader, or has no valid report from it.
    pub async fn poll_leader(&mut self, node: &Arc<Node>, member: &Member) -> Option<Report> {
        let leader = member.engine.status().leader.filter(|leader| *leader != node.id)?;
        self.poll(node, member, vec![leader]).await;
        self.reports.remove(&leader).map(|(_, report)| report)
    }

    /// Asks the members in `ids` for their reports concurrently, and forgets all other members.
    async fn poll(&mut self, node: &Arc<Node>, member: &Member, ids: Vec<NodeId>) {
        let mut connections = std::mem::take(&mut self.connections);
        let to_measure = std::mem::take(&mut self.to_measure);
        let mut requests = JoinSet::new();
        for id in ids.iter().copied() {
            let node = node.clone();
            let request = wire::TellRoomRequest {
                cluster_id: member.cluster_id.to_vec().into(),
                from: node.id.0,
                wants_capacity: to_measure.contains_key(&id),
                data_fits: to_measure.get(&id).copied().flatten(),
            };
            let mut connection = connections.remove(&id).unwrap_or_default();
            requests.spawn(async move {
                let dial = async move { dial_services(&node, id).await };
                let response = connection.call(dial, |channel| request_report(channel, request.clone(), id));
                let report = timeout(REPORT_TIMEOUT, response).await.ok().flatten();
                (id, connection, report)
            });
        }

        while let Some(response) = requests.join_next().await {
            if let Ok((id, connection, report)) = response {
                self.connections.insert(id, connection);
                self.reports.extend(report.map(|report| (id, (Instant::now(), report))));
            }
        }

        self.reports
            .retain(|id, (reported_at, _)| ids.contains(id) && reported_at.elapsed() < REPORT_LIFETIME);
    }
}

/// Combines a follower's report on its disk with what the leader's Raft knows of that follower.
fn follower_report(status: &EngineStatus, id: NodeId, space: Report) -> MemberReport {
    let mut report = MemberReport {
        space,
        is_learner: !status.membership.is_voter(id),
        leader_refuses_data: status.refusing,
        ..MemberReport::default()
    };

    if let Some(peer) = status.peers.iter().find(|peer| peer.id == id) {
        let lag = status.commit.saturating_sub(peer.durable.unwrap_or(status.commit));
        report.is_behind = peer.needs_snapshot || peer.stays_behind || is_far_behind(lag);
        report.needs_snapshot = peer.needs_snapshot;
        // An older node reports its floor only to Raft.
        report.space.is_at_floor |= peer.is_at_floor;
    }
    report
}

/// Asks member `id` for its report; `None` if the call fails or another node answers.
async fn request_report(channel: Channel, request: wire::TellRoomRequest, id: NodeId) -> Option<Report> {
    let report = RaftClient::new(channel).tell_room(request).await.ok()?.into_inner();

    // In an open cluster, a new card answers at the address of the voter that it replaces.
    [0, id.0].contains(&report.node_id).then_some(report)
}
