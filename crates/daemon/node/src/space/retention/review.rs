//! Finds the disks to warn the owner about: those that do not fit, and those whose other files cost pictures.
//! Pure.
//!
//! *Other files* belong to other programs. They are estimated as the space that a disk uses beyond that of
//! the voter which uses the least. The *history* is the pictures that the evicting buckets keep.

use std::collections::BTreeMap;

use raft::NodeId;
use replica::state::Bucket;

use super::{
    fit::{CandidateDisk, DiskFit, DiskRole, Occupancy},
    planner::{EvictionPlanner, Load, MemberDisk, working_bytes},
    remedy,
};
use crate::space::disk::{DiskReview, SignedBytes, StalledVoter, UnfitDisk};

/// A voter is named for shortening the history when its other files have cost 1/n of the peak, and until that
/// cost has halved.
const SHORTENED_DIVISOR: u64 = 10;

/// A member's disk, with the verdict on whether files are evicted for it.
#[derive(Clone, Copy, Debug)]
pub struct ClassifiedDisk {
    pub id: NodeId,
    pub disk: CandidateDisk,
    pub fit: DiskFit,
}

/// Returns each disk with the planner's verdict on it.
pub fn classified(
    planner: &EvictionPlanner,
    disks: &BTreeMap<NodeId, MemberDisk>,
    load: Load,
) -> Vec<ClassifiedDisk> {
    let fits = planner.classify(&Vec::from_iter(disks.values().cloned()), load).fits;
    let members = disks.iter().zip(fits);
    members
        .map(|((id, disk), fit)| ClassifiedDisk { id: *id, disk: planner.candidate(disk, load), fit })
        .collect()
}

/// Reviews the disks. While `load` is an estimate, only the stalled voters are determined.
///
/// `last_named` is the voter that the previous review has named for shortening the history.
pub fn review(
    disks: &[ClassifiedDisk],
    load: Load,
    buckets: &[Bucket],
    last_named: Option<NodeId>,
) -> DiskReview {
    let measured = || disks.iter().filter_map(|member| Some((member, member.disk.complete?)));
    let voters = || measured().filter(|(member, _)| member.disk.role == DiskRole::Voter);
    let least_used_bytes = voters().map(|(_, complete)| complete.used_bytes).min().unwrap_or(0);
    let stalled = stalled_voters(disks, least_used_bytes, load);
    if load.is_estimate {
        return DiskReview { stalled, shortened_by: last_named, ..DiskReview::default() };
    }

    let counted = voters().filter(|(member, _)| member.fit == DiskFit::Counts);
    let fullest = counted.min_by_key(|(_, complete)| complete.spare_bytes);

    let mut review =
        DiskReview { stalled, is_complete: measured().count() == disks.len(), ..DiskReview::default() };
    for (member, complete) in measured() {
        // Other files on a disk with plenty of space do no harm.
        let is_full_first = fullest.is_some_and(|(_, fullest)| complete.spare_bytes < fullest.spare_bytes);
        let is_left_out = matches!(member.fit, DiskFit::Crowded | DiskFit::TooSmall);
        // If all disks are simply full, none is to blame.
        let lacks_files = complete.spare_bytes < member.disk.current.spare_bytes;
        let is_unfit = is_left_out && complete.spare_bytes <= 0 && (is_full_first || lacks_files);

        if is_unfit {
            let needed_bytes =
                (SignedBytes::from(working_bytes(load.low_mark_bytes)) - complete.spare_bytes).or_zero();
            let remedy = match member.disk.role {
                // No deletion would reach it.
                DiskRole::StalledVoter => String::new(),
                DiskRole::Voter | DiskRole::Learner => remedy::describe(needed_bytes, load, buckets),
            };
            review.unfit.push(UnfitDisk { id: member.id, needed_bytes, remedy });
        }

        if member.fit == DiskFit::Crowded && (is_full_first || is_unfit) && load.protected_bytes > 0 {
            review.crowded_voters.push(member.id);
        }
    }

    let running_voters = disks.iter().filter(|member| member.disk.role == DiskRole::Voter);
    let usable = running_voters.filter(|member| member.fit != DiskFit::TooSmall || member.disk.has_space);
    review.blocks_quorum = !review.unfit.is_empty() && usable.count() < load.quorum;

    review.shortened_by = fullest
        .filter(|(member, disk)| {
            shortens_history(*disk, least_used_bytes, load, last_named == Some(member.id))
        })
        .map(|(member, _)| member.id);
    review
}

/// Lists the stalled voters. Other files are the cause for one whose disk could be made to fit without them.
fn stalled_voters(disks: &[ClassifiedDisk], least_used_bytes: u64, load: Load) -> Vec<StalledVoter> {
    let other_bytes = |complete: Occupancy| {
        let extra_bytes = complete.used_bytes.saturating_sub(least_used_bytes);
        // The boards' logs and databases differ by less than the working space.
        let has_other_files = extra_bytes >= working_bytes(load.low_mark_bytes);
        let would_fit = complete.spare_bytes + extra_bytes >= load.spare_minimum().voter_bytes;
        if has_other_files && would_fit { extra_bytes } else { 0 }
    };

    let stalled = disks.iter().filter(|member| member.disk.role == DiskRole::StalledVoter);
    stalled
        .map(|member| StalledVoter { id: member.id, other_bytes: member.disk.complete.map(other_bytes) })
        .collect()
}

/// Returns whether the other files on `disk` have displaced enough pictures to report it. The thresholds are
/// halved for a voter that `is_named` already, so that the alert does not flap.
fn shortens_history(disk: Occupancy, least_used_bytes: u64, load: Load, is_named: bool) -> bool {
    let peak_bytes = 2 * load.protected_bytes;
    let working_bytes = working_bytes(load.low_mark_bytes);
    let lost_bytes = peak_bytes.saturating_sub(load.held.file_bytes);
    let extra_bytes = disk.used_bytes - least_used_bytes;

    // Pictures also expire. Then the disk has the space that they took.
    let could_regain = disk.spare_bytes >= lost_bytes + working_bytes / 2;

    let hysteresis = if is_named { 2 } else { 1 };
    let threshold_bytes = peak_bytes / SHORTENED_DIVISOR / hysteresis;
    // The boards' logs and databases differ by less than the working space.
    let has_other_files = extra_bytes >= threshold_bytes.max(working_bytes / hysteresis);
    lost_bytes > threshold_bytes && has_other_files && !could_regain
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::space::retention::account::StoredBytes;

    /// Reviews three voters with a peak of 10,000 bytes. The third uses `extra_bytes` more than the others.
    fn review_with(
        file_bytes: u64,
        extra_bytes: u64,
        spare_bytes: i64,
        fit: DiskFit,
        is_named: bool,
    ) -> DiskReview {
        let voter = |id, used_bytes, spare_bytes, fit| {
            let current = Occupancy { spare_bytes: SignedBytes(spare_bytes), used_bytes };
            let role = DiskRole::Voter;
            let disk = CandidateDisk {
                role,
                size_bytes: 12_000,
                has_space: true,
                awaits_snapshot: false,
                current,
                complete: Some(current),
            };
            ClassifiedDisk { id: NodeId(id), disk, fit }
        };
        let disks = [
            voter(1, file_bytes, 5_000, DiskFit::Counts),
            voter(2, file_bytes, 5_000, DiskFit::Counts),
            voter(3, file_bytes + extra_bytes, spare_bytes, fit),
        ];

        let held = StoredBytes { file_bytes, ..StoredBytes::default() };
        let load = Load { held, protected_bytes: 5_000, low_mark_bytes: 200, ..Load::default() };
        review(&disks, load, &[], is_named.then_some(NodeId(3)))
    }

    #[test]
    fn a_voter_is_named_while_its_other_files_cost_a_tenth() {
        let is_named = |files, extra, spare, was_named| {
            review_with(files, extra, spare, DiskFit::Counts, was_named).shortened_by == Some(NodeId(3))
        };
        assert!(is_named(8_999, 1_000, 100, false));
        assert!(!is_named(9_000, 2_000, 100, false), "they were there before the peak");
        assert!(!is_named(6_000, 999, 100, false), "an album has taken the space");
        assert!(!is_named(8_000, 2_000, 3_000, false), "the pictures have expired");
        assert!(is_named(9_400, 600, 100, true));
        assert!(!is_named(8_000, 0, 2_100, true), "the owner has deleted them");
    }

    #[test]
    fn a_crowded_voter_is_named_if_it_will_be_full_first() {
        let crowded = |spare_bytes| review_with(6_000, 4_000, spare_bytes, DiskFit::Crowded, false);
        assert!(crowded(5_000).crowded_voters.is_empty());
        assert!(crowded(1).crowded_voters == [NodeId(3)] && crowded(1).unfit.is_empty());
        assert_eq!(crowded(-50).unfit[0].needed_bytes, 250);
    }
}
