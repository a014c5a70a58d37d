//! Which disks pictures are evicted for. Pure.
//!
//! A disk is judged as it will be with the files that it still lacks. Otherwise each eviction would seem to help a
//! disk that is too small, which would fetch more files and be full again.
//!
//! Invariants:
//! - no disk counts that would still be full with the buckets at their limit;
//! - no voter counts that holds over a quarter of its disk more than a quorum does: something else fills that;
//! - no voter counts while deletions cannot reach it;
//! - no learner counts that needs more than its budget;
//! - the files that a disk lacks can only take it out of the count.

use super::planted::{Bug, is_planted};

/// How much more than the others a board may hold, as a fraction of its disk.
const EXTRA_USE_DIVISOR: u64 = 4;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DiskRole {
    #[default]
    Voter,
    /// A voter that has no space for new entries, or for its snapshot. It applies no deletions, so it is like a board
    /// that is off.
    StalledVoter,
    /// A learner that is to become a voter.
    Learner,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Occupancy {
    /// Free space above the low mark, once what was deleted has been reclaimed.
    pub spare_bytes: i64,
    pub used_bytes: u64,
}

/// A disk for which pictures might be evicted.
#[derive(Clone, Copy, Debug)]
pub struct CandidateDisk {
    pub role: DiskRole,
    pub size_bytes: u64,
    /// It accepts new data now.
    pub has_space: bool,
    /// It belongs to a voter that applies no deletions until it has fetched a snapshot.
    pub awaits_snapshot: bool,
    pub current: Occupancy,
    /// With the files that it lacks; `None` until that is measured.
    pub complete: Option<Occupancy>,
}

/// The least spare space with which a disk can still be made to fit. Negative if something may be deleted.
#[derive(Clone, Copy, Debug)]
pub struct SpareMinimum {
    pub voter_bytes: i64,
    pub learner_bytes: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFit {
    Counts,
    /// It cannot be judged, or is of no use, until it or another disk is measured or has caught up.
    Waiting,
    /// Other files take too much of it.
    Crowded,
    TooSmall,
}

#[derive(Debug)]
pub struct Classification {
    /// In the order of the disks.
    pub fits: Vec<DiskFit>,
    /// A quorum of the voters has space, or can get it. Otherwise nothing is evicted.
    pub has_quorum: bool,
}

pub fn classify(disks: &[CandidateDisk], minimum: SpareMinimum, quorum: usize) -> Classification {
    let mut fits: Vec<DiskFit> = disks.iter().map(|disk| fit_alone(disk, minimum)).collect();
    // The voters from which a quorum can come. Until it is full, that includes one which will not fit.
    let mut voters: Vec<usize> =
        (0..disks.len()).filter(|index| disks[*index].role == DiskRole::Voter).collect();
    voters.retain(|index| fits[*index] != DiskFit::TooSmall || disks[*index].has_space);
    let can_get_space = |index: usize| fits[index] == DiskFit::Counts && !disks[index].awaits_snapshot;
    let usable = voters.iter().filter(|index| disks[**index].has_space || can_get_space(**index));
    let has_quorum = usable.count() >= quorum;

    let complete_use = |disk: &CandidateDisk| match disk.complete {
        Some(complete) if !is_planted(Bug::CrowdedByCurrentUse) => complete.used_bytes,
        _ => disk.current.used_bytes,
    };
    for index in outliers(disks, &voters, quorum, complete_use) {
        if fits[index] == DiskFit::Counts {
            fits[index] = DiskFit::Crowded;
        }
    }
    // What one disk lacks must not excuse the other files on another.
    voters.retain(|index| fits[*index] != DiskFit::Crowded || disks[*index].has_space);
    let fuller_now = outliers(disks, &voters, quorum, |disk| disk.current.used_bytes);
    let fetching = (0..disks.len()).filter(|index| disks[*index].awaits_snapshot);
    for index in fetching.chain(fuller_now) {
        if fits[index] == DiskFit::Counts {
            fits[index] = DiskFit::Waiting;
        }
    }
    Classification { fits, has_quorum }
}

fn fit_alone(disk: &CandidateDisk, minimum: SpareMinimum) -> DiskFit {
    let complete = if is_planted(Bug::MissingFilesIgnored) { Some(disk.current) } else { disk.complete };
    let Some(complete) = complete else { return DiskFit::Waiting };
    let fits = match disk.role {
        DiskRole::Voter => complete.spare_bytes.min(disk.current.spare_bytes) >= minimum.voter_bytes,
        DiskRole::Learner => complete.spare_bytes >= minimum.learner_bytes,
        DiskRole::StalledVoter if complete.spare_bytes >= 0 => return DiskFit::Waiting,
        DiskRole::StalledVoter => false,
    };
    if fits || is_planted(Bug::DeletesInVain) { DiskFit::Counts } else { DiskFit::TooSmall }
}

/// Those of the `voters` that something else has filled. They leave at least a quorum.
fn outliers(
    disks: &[CandidateDisk],
    voters: &[usize],
    quorum: usize,
    used_bytes: impl Fn(&CandidateDisk) -> u64,
) -> Vec<usize> {
    let mut sorted_use: Vec<u64> = voters.iter().map(|index| used_bytes(&disks[*index])).collect();
    sorted_use.sort_unstable();
    let Some(usual_bytes) = sorted_use.get(quorum - 1) else { return Vec::new() };
    let is_outlier = |disk: &CandidateDisk| {
        used_bytes(disk).saturating_sub(*usual_bytes) > disk.size_bytes / EXTRA_USE_DIVISOR
    };
    voters.iter().copied().filter(|index| is_outlier(&disks[*index])).collect()
}
