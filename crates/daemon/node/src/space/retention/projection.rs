//! Turns the members' reports into their disks as they are, and as they will be with all files. Pure.
//!
//! A disk's *capacity* is the size at which the store would reach the low mark. With all files, a disk
//! differs only by its capacity from that of a voter which has them, the *reference*. Measuring a capacity
//! reads every blob's size, so only the members that may lack much do that, together with the reference.

use std::collections::{BTreeMap, BTreeSet};

use proto::v1::TellRoomResponse;
use raft::NodeId;
use storage::Reserve;

use super::{
    fit::DiskRole,
    planner::{Backlog, MemberDisk, margin, working_bytes},
};
use crate::space::disk::{
    SignedBytes,
    planted::{Bug, is_planted},
};

/// A member's report on its disk, together with the leader's knowledge of that member.
#[derive(Clone, Debug, Default)]
pub struct MemberReport {
    pub space: TellRoomResponse,
    /// The member is a learner that is to become a voter.
    pub is_learner: bool,
    /// The member lacks much of the log, and so cannot know which files it lacks.
    pub is_behind: bool,
    /// The member lacks entries that the leader's log no longer has.
    pub needs_snapshot: bool,
    /// The leader refuses new data. Only then does it send entries to a member that is below its floor.
    pub leader_refuses_data: bool,
}

#[derive(Debug)]
pub struct DiskProjection {
    pub disks: BTreeMap<NodeId, MemberDisk>,
    /// The members whose capacity is needed.
    pub to_measure: BTreeSet<NodeId>,
}

impl MemberReport {
    /// Returns the leader's own report. A leader applies its deletions however full it is, so it never
    /// stalls.
    pub fn of_leader(space: TellRoomResponse) -> MemberReport {
        let space = TellRoomResponse { is_at_floor: false, lacks_snapshot: false, ..space };
        MemberReport { space, ..MemberReport::default() }
    }

    /// Returns whether a lack of space keeps deletions from reaching this member.
    fn is_stalled(&self) -> bool {
        let is_at_floor = self.space.is_at_floor && !is_planted(Bug::FloorIgnored);
        let gets_entries = self.leader_refuses_data && !self.is_behind && !is_planted(Bug::FloorAlwaysStalls);
        self.space.lacks_snapshot || (is_at_floor && !gets_entries)
    }

    fn role(&self) -> DiskRole {
        if self.is_learner {
            DiskRole::Learner
        } else if self.is_stalled() {
            DiskRole::StalledVoter
        } else {
            DiskRole::Voter
        }
    }

    /// Returns whether the member may lack so many files that its current space is misleading.
    fn may_lack_much(&self, low_mark_bytes: u64) -> bool {
        let is_short = SignedBytes(self.space.spare_bytes) < margin(low_mark_bytes);
        self.role() != DiskRole::Voter
            || self.is_behind
            || self.space.missing_bytes() > working_bytes(low_mark_bytes)
            || (self.space.is_checking_blobs && is_short)
    }
}

/// Returns each member's disk with its backlog of missing files. `reports` must include the leader's own.
pub fn project(
    reports: &BTreeMap<NodeId, MemberReport>,
    leader: NodeId,
    low_mark_bytes: u64,
) -> DiskProjection {
    let reference = choose_reference(reports, leader, low_mark_bytes);

    let mut disks = BTreeMap::new();
    let mut to_measure = BTreeSet::new();
    for (id, report) in reports {
        let backlog = if !report.may_lack_much(low_mark_bytes) {
            Backlog::Small { bytes: report.space.missing_bytes() }
        } else if *id == reference {
            Backlog::default()
        } else {
            to_measure.extend([*id, reference]);
            let complete = complete_disk(&report.space, &reports[&reference].space);
            complete.map_or(Backlog::Unmeasured, |disk| Backlog::Measured(Box::new(disk)))
        };

        let role = report.role();
        let awaits_snapshot =
            role == DiskRole::Voter && report.needs_snapshot && !is_planted(Bug::FetchingVoterCounts);
        disks.insert(
            *id,
            MemberDisk { id: Some(*id), role, awaits_snapshot, backlog, ..reported_disk(&report.space) },
        );
    }

    DiskProjection { disks, to_measure }
}

/// Chooses the reference: the leader, unless it may lack much and another voter lacks less. There always is a
/// reference, so files that all boards have lost stop no eviction.
fn choose_reference(reports: &BTreeMap<NodeId, MemberReport>, leader: NodeId, low_mark_bytes: u64) -> NodeId {
    let eligible = reports.iter().filter(|(_, report)| report.role() == DiskRole::Voter && !report.is_behind);
    let best = eligible.min_by_key(|(id, report)| {
        let TellRoomResponse { is_checking_blobs, missing_bytes, spare_bytes, .. } = report.space;
        // A full disk is the most likely to lack files that it has yet to find out about.
        let doubts = (is_checking_blobs && spare_bytes < 0, missing_bytes);
        (report.may_lack_much(low_mark_bytes).then_some(doubts), **id != leader)
    });
    best.map_or(leader, |(id, _)| *id)
}

/// Converts a report into a disk, with the defaults for its id, role and backlog.
pub fn reported_disk(report: &TellRoomResponse) -> MemberDisk {
    MemberDisk {
        spare_bytes: SignedBytes(report.spare_bytes),
        used_bytes: report.used_bytes,
        total_bytes: report.disk_bytes,
        reclaimed_index: report.reclaimed_index,
        uncollected_bytes: report.uncollected_bytes,
        released_reserve_bytes: report.released_reserve_bytes,
        arriving_bytes: SignedBytes(report.arriving_bytes),
        ..MemberDisk::default()
    }
}

/// Predicts the disk of `report` with all files. Returns `None` until both members have measured their
/// capacity.
fn complete_disk(report: &TellRoomResponse, reference: &TellRoomResponse) -> Option<MemberDisk> {
    let larger_by = capacity_for_data(report)? - capacity_for_data(reference)?;
    let spare_bytes = SignedBytes(reference.spare_bytes) + larger_by;
    Some(MemberDisk {
        spare_bytes,
        used_bytes: (SignedBytes(report.spare_bytes) + report.used_bytes - spare_bytes).or_zero(),
        total_bytes: report.disk_bytes,
        ..reported_disk(reference)
    })
}

/// Returns the capacity, if measured, without the reserve file and the cache of thumbnails. These count as
/// parts of the store, but differ between boards.
fn capacity_for_data(report: &TellRoomResponse) -> Option<SignedBytes> {
    let reserve_bytes = Reserve::bytes_for(reported_disk(report).size_bytes());
    Some(SignedBytes(report.capacity_bytes?) - reserve_bytes - report.cache_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOW_MARK_BYTES: u64 = 100;

    fn lacking(bytes: u64) -> MemberReport {
        let space = TellRoomResponse { spare_bytes: 50, missing_bytes: Some(bytes), ..Default::default() };
        MemberReport { space, ..MemberReport::default() }
    }

    /// Projects the disks of nodes 1 to 3, of which node 1 leads.
    fn projection_of(reports: [MemberReport; 3]) -> DiskProjection {
        project(&(1..).map(NodeId).zip(reports).collect(), NodeId(1), LOW_MARK_BYTES)
    }

    fn ids_to_measure(reports: [MemberReport; 3]) -> Vec<u64> {
        projection_of(reports).to_measure.iter().map(|id| id.0).collect()
    }

    #[test]
    fn only_a_member_that_may_lack_much_is_measured_with_the_reference() {
        let complete = || lacking(0);
        assert!(ids_to_measure([complete(), complete(), lacking(100)]).is_empty());
        assert_eq!(ids_to_measure([complete(), complete(), lacking(101)]), [1, 3]);
        assert_eq!(ids_to_measure([lacking(101), complete(), complete()]), [1, 2]);
        assert_eq!(
            ids_to_measure([complete(), MemberReport { is_behind: true, ..complete() }, complete()]),
            [1, 2]
        );

        let mut rebooted = complete();
        rebooted.space.is_checking_blobs = true;
        assert!(ids_to_measure([(); 3].map(|()| rebooted.clone())).is_empty());
        rebooted.space.spare_bytes = 49;
        assert_eq!(ids_to_measure([complete(), complete(), rebooted]), [1, 3]);
    }

    #[test]
    fn files_that_all_boards_lack_leave_a_reference() {
        assert_eq!(projection_of([500; 3].map(lacking)).disks[&NodeId(1)].backlog, Backlog::default());
    }

    #[test]
    fn the_thumbnails_of_the_reference_are_not_projected() {
        let report = TellRoomResponse { capacity_bytes: Some(1_000), ..lacking(0).space };
        let reference = TellRoomResponse { cache_bytes: 30, ..report.clone() };
        assert_eq!(complete_disk(&report, &reference).unwrap().spare_bytes, 80);
    }
}
