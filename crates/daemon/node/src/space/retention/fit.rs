//! Decides which disks *count*: files are evicted only to make space on those. Pure.
//!
//! A disk is judged as it will be when it is *complete*, that is, with the files that it still lacks.
//! Otherwise each eviction would seem to help a disk that is too small, which would fetch more files and be
//! full again.
//!
//! Invariants:
//! - no disk counts that would still be full with the buckets at their limit (see `peak`);
//! - no voter counts whose use exceeds a quorum's by over a quarter of its disk: other programs fill that
//!   disk;
//! - no voter counts while deletions cannot reach it;
//! - no learner counts that needs more than its budget;
//! - the files that a disk lacks can only take it out of the count.

use crate::space::disk::{
    SignedBytes,
    planted::{Bug, is_planted},
};

/// A voter may use 1/n of its disk more than a quorum does before it is crowded.
const EXTRA_USE_DIVISOR: u64 = 4;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DiskRole {
    #[default]
    Voter,
    /// A voter that has no space for new entries, or for its snapshot. It applies no deletions, so it is like
    /// a board that is off.
    StalledVoter,
    /// A learner that is to become a voter.
    Learner,
}

/// How full a disk is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Occupancy {
    /// Free space above the low mark, once the deleted data has been reclaimed.
    pub spare_bytes: SignedBytes,
    pub used_bytes: u64,
}

/// A disk for which pictures might be evicted.
#[derive(Clone, Copy, Debug)]
pub struct CandidateDisk {
    pub role: DiskRole,
    pub size_bytes: u64,
    /// Whether the disk accepts new data now.
    pub has_space: bool,
    /// Whether the disk belongs to a voter that applies no deletions until it has fetched a snapshot.
    pub awaits_snapshot: bool,
    pub current: Occupancy,
    /// The occupancy once the disk has all files; `None` until that is measured.
    pub complete: Option<Occupancy>,
}

/// The least spare space with which a disk can still be made to fit. Negative if deletions can make up for a
/// shortage.
#[derive(Clone, Copy, Debug)]
pub struct SpareMinimum {
    pub voter_bytes: SignedBytes,
    pub learner_bytes: SignedBytes,
}

/// Whether a disk counts, or else why not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFit {
    /// Files are evicted to keep space free on this disk.
    Counts,
    /// The disk cannot be judged, or is of no use, until it or another disk is measured or has caught up.
    Waiting,
    /// The files of other programs take too much of the disk.
    Crowded,
    /// The disk cannot hold all files, even after all evictions that are allowed for it.
    TooSmall,
}

#[derive(Debug)]
pub struct Classification {
    /// One verdict for each disk, in the order of the input.
    pub fits: Vec<DiskFit>,
    /// Whether a quorum of the voters has space, or can get it. Otherwise nothing is evicted.
    pub has_quorum: bool,
}

/// Judges each disk by its own space, and then excludes the voters that use much more than the others or
/// await a snapshot.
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

    // Compare the current use too: the files that one disk lacks must not excuse the other files on another.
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

/// Judges a disk without comparing it with the others.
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

/// Returns those of `voters`, which are indexes into `disks`, that use much more space than the `quorum`
/// voters with the least use. So removing them never breaks up a quorum.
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
