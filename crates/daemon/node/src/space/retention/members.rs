//! Reports this node's disk space, and polls the reports of the other members.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::Ordering,
    time::Duration,
};

use raft::{Membership, NodeId};
use replica::Input;
use rules::health::is_far_behind;
use storage::SpaceState;

use super::{
    host::{CapacityRequests, Host, Report, Reports},
    planner::MemberDisk,
    projection::{DiskProjection, MemberReport, project, reported_disk},
};
use crate::{
    Node,
    engine::EngineStatus,
    space::disk::{
        Disk, Reading, SignedBytes,
        grants::ReportedClaims,
        planted::{Bug, is_planted},
    },
};

/// A report stays valid this long unless a newer one arrives. A board that is off receives no data and needs
/// no space.
pub const REPORT_LIFETIME: Duration = Duration::from_secs(10);

/// The latest reports of the other members.
#[derive(Default)]
pub struct DiskReports {
    reports: Reports,
    /// The requests to send with the next poll.
    to_measure: CapacityRequests,
    /// The members in `to_measure` whose last clear verdict was that the data does not fit.
    too_small: BTreeSet<NodeId>,
}

/// Returns this node's report on its disk.
pub fn space_report(node: &Node) -> Report {
    // The claims come first: an upload that is stored in between then counts twice, instead of not at all.
    let claims = node.disk.grants.own_claims();
    let reading = node.disk.reading();
    let Reading { space, reclaimed_index, uncollected_bytes, released_reserve_bytes, cache_bytes, .. } =
        reading;
    let frozen_bytes = reading.frozen.exclusive_bytes;
    let (missing_bytes, unchecked_folders) = {
        let missing = node.blobs.inventory.missing();
        (missing.bytes(), missing.unchecked().len())
    };

    let report = Report {
        // Count frozen copies of the state as free space: evicting for one would only give it more to hold.
        spare_bytes: (reading.spare_bytes() + frozen_bytes).0,
        // With its cache, the cameras' board could look like one that other files have filled, and be
        // ignored.
        used_bytes: space.used_bytes.saturating_sub(cache_bytes + frozen_bytes),
        // An overlay has the size of its layer in memory, which says nothing about the card.
        disk_bytes: if node.hardware.data_in_memory() { 0 } else { space.free_bytes + space.used_bytes },
        lacks_snapshot: node.disk.is_short_for_snapshot.load(Ordering::Relaxed),
        reclaimed_index,
        uncollected_bytes,
        capacity_bytes: node.disk.capacity_bytes(),
        missing_bytes: Some(missing_bytes),
        // A single unchecked folder is normal: the scrub has one folder at a time checked again.
        is_checking_blobs: unchecked_folders > 1,
        cache_bytes,
        node_id: node.id.0,
        is_at_floor: space.state == SpaceState::Floor,
        released_reserve_bytes,
        arriving_bytes: reading.arriving_bytes(node.blobs.inventory.arriving.stored().total_bytes).0,
        claims,
        ..Report::default()
    };
    with_limits(report, &node.disk)
}

/// Completes a report with the limits that the retention task has published on `disk`.
pub fn with_limits(report: Report, disk: &Disk) -> Report {
    let eviction = disk.eviction.get();
    Report {
        overshoot_bytes: eviction.overshoot_bytes,
        headroom_bytes: disk.headroom.cluster_bytes().map(|bytes| bytes.0),
        protected_bytes: eviction.protected_bytes,
        allowance_bytes: disk.allowance.left_bytes().map(|bytes| bytes.0),
        grantable_bytes: disk.grants.grantable_bytes(),
        ..report
    }
}

/// Returns this node's disk as its report describes it.
pub fn disk_of(node: &Node) -> MemberDisk {
    reported_disk(&space_report(node))
}

/// Returns whether a member is a learner that is to become a voter.
pub fn is_newcomer(membership: &Membership, id: NodeId) -> bool {
    membership.promoting(id).is_some()
}

/// Returns how much a disk can take if no upload runs, and its garbage and its cache are freed.
pub fn room_without_deleting(report: &Report) -> SignedBytes {
    SignedBytes(report.spare_bytes)
        + SignedBytes(report.arriving_bytes)
        + report.uncollected_bytes
        + report.cache_bytes
}

/// Returns whether eviction plans for a member's disk.
fn is_planned(membership: &Membership, id: NodeId) -> bool {
    membership.is_voter(id) || is_newcomer(membership, id)
}

impl DiskReports {
    /// Polls the voters, the newcomers and the other members that have claims, for the leader.
    pub async fn poll_members(&mut self, host: &mut impl Host) {
        let status = host.status();
        let claims = host.disk().grants.counted_claims();
        let has_claims = |id| claims.iter().any(|(board, _)| *board == Some(id));
        let is_polled =
            |id: &NodeId| *id != status.id && (is_planned(&status.membership, *id) || has_claims(*id));
        self.poll(host, status.membership.members().filter(is_polled).collect()).await;
    }

    /// Returns the claims in the valid reports.
    pub fn claims(&self) -> impl Iterator<Item = ReportedClaims<'_>> {
        let reports = self.reports.iter().filter(|_| !is_planted(Bug::ClaimsNotReported));
        reports.map(|(id, (asked_at, report))| ReportedClaims {
            board: Some(*id),
            asked_at: *asked_at,
            claims: &report.claims,
        })
    }

    /// Returns how much more the leader's disk can take than a quorum of the voters. One that has not reported
    /// may only be slow, so it counts as having room.
    pub fn lead_over_quorum(&self, own_report: &Report, membership: &Membership) -> SignedBytes {
        let reports =
            self.reports.iter().filter(|(id, _)| membership.is_voter(**id)).map(|(_, (_, report))| report);
        let mut rooms = Vec::from_iter(reports.chain([own_report]).map(room_without_deleting));
        rooms.sort_unstable();

        let dispensable_voters = membership.voters.len().saturating_sub(1) / 2;
        let quorum_bytes = rooms[dispensable_voters.min(rooms.len() - 1)];
        room_without_deleting(own_report) - quorum_bytes
    }

    /// Returns the disks of the voters and the newcomers with a valid report, and the leader's own.
    pub fn disks(&mut self, host: &mut impl Host, own_report: Report) -> BTreeMap<NodeId, MemberDisk> {
        let status = host.status();
        let mut reports: BTreeMap<NodeId, MemberReport> = self
            .reports
            .iter()
            .filter(|(id, _)| is_planned(&status.membership, **id))
            .map(|(id, (_, space))| (*id, follower_report(&status, *id, space.clone())))
            .collect();
        reports.insert(status.id, MemberReport::of_leader(own_report));

        let low_mark_bytes = host.disk().low_mark_bytes();
        let DiskProjection { mut disks, to_measure } = project(&reports, status.id, low_mark_bytes);
        if to_measure.contains(&status.id) {
            host.request_capacity();
        }
        self.to_measure =
            to_measure.into_iter().map(|id| (id, disks[&id].fits_backlog(low_mark_bytes))).collect();

        let has_disk_come_to_fit = self.update_too_small();
        if has_disk_come_to_fit {
            // The checkpoint may date from when the data was too large for that disk.
            host.notify_replica(Input::CheckpointUnusable);
        }

        // Free extra space on this disk if the next snapshot transfer needs it.
        let wanted_bytes = host.disk().transfers.wanted_bytes.load(Ordering::Relaxed);
        let own_disk = disks.get_mut(&status.id).expect("every report has a disk");
        own_disk.spare_bytes = own_disk.spare_bytes - wanted_bytes;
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
        self.reports.values().map(|(_, report)| report).max_by_key(|report| report.protected_bytes).cloned()
    }

    /// Polls the leader. Returns `None` if this node leads, knows no leader, or has no valid report from it.
    pub async fn poll_leader(&mut self, host: &mut impl Host) -> Option<Report> {
        let status = host.status();
        let leader = status.leader.filter(|leader| *leader != status.id)?;
        self.poll(host, vec![leader]).await;
        self.reports.remove(&leader).map(|(_, report)| report)
    }

    /// Asks the members in `ids` for their reports, and forgets all other members.
    async fn poll(&mut self, host: &mut impl Host, ids: Vec<NodeId>) {
        self.reports.extend(host.request_reports(&ids, std::mem::take(&mut self.to_measure)).await);
        self.reports.retain(|id, (asked_at, _)| ids.contains(id) && host.now() - *asked_at < REPORT_LIFETIME);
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
    }
    report
}
