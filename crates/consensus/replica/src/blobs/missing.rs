//! Tracks the blobs that the state refers to but this disk lacks. A node is *complete* through an index if it
//! has every blob that is referenced up to there.
//!
//! That index advances only while every folder has been checked and nothing is missing. So it may be too low but
//! never too high: others rely on it when a voter leaves the cluster. Files can vanish unnoticed, so the index
//! reaches the entry of a joint phase only by a check of all folders that began after that entry.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    ops::Bound::{Excluded, Unbounded},
};

use raft::{
    Index,
    planted::{Bug, is_planted},
};

use super::{Folder, all_folders};
use crate::state::{Applied, BlobRef};

/// The blobs that have to be looked for on this disk, or fetched from peers.
#[derive(Debug, Default)]
pub struct MissingBlobs {
    /// The most blobs in `to_check`. The same limit applies separately to `lacking`.
    blobs_max: usize,
    /// Referenced blobs that have not been looked for on the disk yet.
    to_check: BTreeSet<BlobRef>,
    /// Blobs that are known to be missing.
    lacking: BTreeMap<BlobRef, FetchState>,
    /// Folders whose files have not been compared with the references.
    unchecked: BTreeSet<Folder>,
    /// The missing blobs of a folder that did not fit into `lacking`.
    overflow: BTreeMap<Folder, Overflow>,
    /// The blob whose fetch began last. The next search continues after it, so that blobs that nobody can
    /// provide do not keep the others waiting.
    last_begun: Option<BlobRef>,
    /// The overflowed folder that was taken last, for the same round-robin order.
    last_listed: Folder,
    applied: Index,
    complete_through: Index,
}

/// The number and total size of a folder's missing blobs that are not listed one by one.
#[derive(Debug, Default)]
struct Overflow {
    blobs: u64,
    bytes: u64,
}

impl Overflow {
    fn add(&mut self, blob: BlobRef) {
        self.blobs += 1;
        self.bytes += blob.size;
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FetchState {
    /// The first attempt is due at this time of the caller's clock.
    Due(u64),
    /// An attempt has failed, and the next one is due at this time.
    Retry(u64),
    Running,
    /// A fetch is running, but the blob was found missing again meanwhile, so a success may be out of date.
    Repeat,
}

impl MissingBlobs {
    /// Creates the list for a state that is applied up to `applied`. The folders in `complete` are known to
    /// lack no blob; all others have to be checked.
    pub fn new(blobs_max: usize, applied: Index, complete: &BTreeSet<Folder>) -> MissingBlobs {
        let unchecked = &all_folders::<BTreeSet<Folder>>() - complete;
        MissingBlobs { blobs_max, unchecked, applied, ..MissingBlobs::default() }
    }

    /// Queues a check of the blobs that a run of entries refers to, and of all folders if a joint phase
    /// began.
    pub fn applied(&mut self, applied: &Applied) {
        applied.blobs.iter().for_each(|blob| self.queue_check(*blob));
        if applied.begins_joint {
            self.unchecked = all_folders();
        }
        self.applied = applied.through.index;
    }

    /// Handles a snapshot that has replaced the state: all folders have to be checked again.
    pub fn replaced(&mut self, applied: Index) {
        if !is_planted(Bug::SnapshotKeepsChecks) {
            self.unchecked = all_folders();
        }
        self.applied = applied;
    }

    /// Queues the blob to be looked for on the disk, or its whole folder if the queue is full.
    pub fn queue_check(&mut self, blob: BlobRef) {
        if self.to_check.len() < self.blobs_max {
            self.to_check.insert(blob);
        } else {
            self.check_again(blob.hash[0]);
        }
    }

    pub fn check_again(&mut self, folder: Folder) {
        self.unchecked.insert(folder);
    }

    /// Resets the complete index to 0, because data that was counted as present may be gone. The index stays
    /// there until nothing is missing or unchecked.
    pub fn withdraw_complete(&mut self) {
        self.complete_through = 0;
    }

    /// Takes the blobs to look for on the disk. The caller reports the missing ones with
    /// [`lacks`](MissingBlobs::lacks).
    pub fn take_unchecked_blobs(&mut self) -> BTreeSet<BlobRef> {
        mem::take(&mut self.to_check)
    }

    /// Takes the next folder to compare with the references. The caller reports its missing blobs with
    /// [`lacks`](MissingBlobs::lacks), or a failure with [`check_again`](MissingBlobs::check_again).
    pub fn take_folder(&mut self) -> Option<Folder> {
        let folder = self.next_folder()?;
        self.unchecked.remove(&folder);
        if self.overflow.remove(&folder).is_some() {
            self.last_listed = folder;
        }
        Some(folder)
    }

    /// Returns the folder that `take_folder` would take. Unchecked folders come first; overflowed ones wait
    /// until the list of missing blobs is half empty.
    pub fn next_folder(&self) -> Option<Folder> {
        let mut overflowed =
            self.overflow.range((Excluded(self.last_listed), Unbounded)).chain(&self.overflow);
        let overflowed =
            if self.is_half_empty() { overflowed.next().map(|(folder, _)| folder) } else { None };
        self.unchecked.first().or(overflowed).copied()
    }

    fn is_half_empty(&self) -> bool {
        2 * self.lacking.len() <= self.blobs_max
    }

    /// Records that the blob is missing, and schedules its fetch for the time `due` unless it has one
    /// already.
    pub fn lacks(&mut self, blob: BlobRef, due: u64) {
        let has_space = self.lacking.len() < self.blobs_max;
        match self.lacking.get_mut(&blob) {
            Some(FetchState::Due(_) | FetchState::Retry(_)) => {}
            Some(running) => *running = FetchState::Repeat,
            None if has_space => drop(self.lacking.insert(blob, FetchState::Due(due))),
            None if is_planted(Bug::MissingOverflowForgotten) => {}
            None => self.overflow.entry(blob.hash[0]).or_default().add(blob),
        }
    }

    /// Returns the next blob that is due and marks its fetch as running; `None` if none is due, or if
    /// `accepts` declines that blob. First attempts come before retries. The caller reports the result with
    /// [`end_fetch`](MissingBlobs::end_fetch).
    pub fn begin_fetch(&mut self, now: u64, accepts: impl FnOnce(&BlobRef) -> bool) -> Option<BlobRef> {
        let later = self.lacking.range((self.last_begun.map_or(Unbounded, Excluded), Unbounded));
        let mut in_turn = later.chain(&self.lacking).take(self.lacking.len());
        let first_attempt =
            in_turn.clone().find(|(_, fetch)| matches!(fetch, FetchState::Due(due) if *due <= now));
        let next = first_attempt
            .or_else(|| in_turn.find(|(_, fetch)| matches!(fetch, FetchState::Retry(due) if *due <= now)));
        let blob = next.map(|(blob, _)| *blob).filter(accepts)?;

        self.lacking.insert(blob, FetchState::Running);
        self.last_begun = Some(blob);
        Some(blob)
    }

    /// Records the end of a fetch. `retry` is the time of the next attempt, or `None` if the blob is durable
    /// here now, or nothing refers to it any more.
    pub fn end_fetch(&mut self, blob: BlobRef, retry: Option<u64>) {
        // In a crowded list, a blob whose fetch failed gives up its place to the overflowed ones.
        let must_make_space = !self.overflow.is_empty() && !self.is_half_empty();
        match (self.lacking.remove(&blob), retry) {
            (_, Some(_)) if must_make_space => self.overflow.entry(blob.hash[0]).or_default().add(blob),
            (_, Some(due)) => drop(self.lacking.insert(blob, FetchState::Retry(due))),
            (Some(FetchState::Repeat), None) => drop(self.lacking.insert(blob, FetchState::Due(0))),
            _ => {}
        }
    }

    /// Updates and returns the applied index up to which no blob is missing. The caller must have reported on
    /// every blob and folder that it took for a check.
    pub fn complete_through(&mut self) -> Index {
        if self.is_settled() {
            self.complete_through = self.applied;
        }
        self.complete_through
    }

    /// Returns the folders that lack no blob of the current state. Has the precondition of
    /// `complete_through`.
    pub fn complete_folders(&self) -> BTreeSet<Folder> {
        let mut folders = &all_folders::<BTreeSet<Folder>>() - &self.unchecked;
        if !is_planted(Bug::StopHidesMissing) {
            let blobs = self.to_check.iter().chain(self.lacking.keys());
            for folder in blobs.map(|blob| &blob.hash[0]).chain(self.overflow.keys()) {
                folders.remove(folder);
            }
        }
        folders
    }

    pub fn applied_through(&self) -> Index {
        self.applied
    }

    /// How many blobs are known to be missing.
    pub fn count(&self) -> u64 {
        self.lacking.len() as u64 + self.overflow.values().map(|folder| folder.blobs).sum::<u64>()
    }

    /// The total size of the missing blobs. A blob that was deleted since counts until its turn to be
    /// fetched.
    pub fn bytes(&self) -> u64 {
        let listed = self.lacking.keys().map(|blob| blob.size);
        listed.chain(self.overflow.values().map(|folder| folder.bytes)).sum()
    }

    pub fn unchecked(&self) -> &BTreeSet<Folder> {
        &self.unchecked
    }

    /// Whether nothing is missing, and nothing is left to check.
    pub fn is_settled(&self) -> bool {
        let is_checked = self.unchecked.is_empty() || is_planted(Bug::CompleteBeforeCheck);
        is_checked && self.to_check.is_empty() && self.lacking.is_empty() && self.overflow.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn blob(byte: u8) -> BlobRef {
        BlobRef { hash: [byte; 32], size: 1 }
    }

    #[test]
    fn size_includes_the_blobs_beyond_the_list() {
        let mut missing = MissingBlobs::new(2, 7, &BTreeSet::new());
        (0..5).for_each(|byte| missing.lacks(BlobRef { size: 100, ..blob(byte) }, 0));
        assert_eq!((missing.count(), missing.bytes()), (5, 500));
    }

    #[test]
    fn complete_only_as_far_as_checked() {
        let mut missing = MissingBlobs::new(8, 7, &(1..=Folder::MAX).collect());
        assert_eq!(missing.complete_through(), 0);
        assert_eq!((missing.take_folder(), missing.take_folder()), (Some(0), None));
        assert_eq!(missing.complete_through(), 7);

        let through = raft::LogId::new(raft::Term(1), 9);
        missing.applied(&Applied { through, blobs: vec![blob(1)], ..Applied::default() });
        assert_eq!(missing.complete_through(), 7);
        assert_eq!(missing.take_unchecked_blobs(), [blob(1)].into());

        missing.lacks(blob(1), 20);
        assert!(!missing.complete_folders().contains(&1));

        assert_eq!(missing.begin_fetch(19, |_| true), None);
        assert_eq!(missing.begin_fetch(20, |_| true), Some(blob(1)));
        assert_eq!((missing.begin_fetch(20, |_| true), missing.complete_through()), (None, 7));
        missing.end_fetch(blob(1), None);
        assert_eq!(missing.complete_through(), 9);
    }

    #[test]
    fn a_joint_phase_trusts_no_earlier_check() {
        let mut missing = MissingBlobs::new(8, 7, &all_folders());
        assert_eq!(missing.complete_through(), 7);

        let through = raft::LogId::new(raft::Term(1), 8);
        missing.applied(&Applied { through, begins_joint: true, ..Applied::default() });
        for folder in 0..=Folder::MAX {
            assert_eq!((missing.complete_through(), missing.take_folder()), (7, Some(folder)));
        }
        assert_eq!(missing.complete_through(), 8);
    }

    #[test]
    fn a_blob_found_missing_during_its_fetch_is_looked_for_again() {
        let mut missing = MissingBlobs::new(8, 1, &all_folders());
        missing.lacks(blob(1), 0);
        missing.begin_fetch(0, |_| true).unwrap();
        missing.lacks(blob(1), 0);
        missing.end_fetch(blob(1), None);
        assert_eq!(missing.begin_fetch(0, |_| true), Some(blob(1)));
    }

    #[test]
    fn what_does_not_fit_is_counted_and_found_again() {
        let mut missing = MissingBlobs::new(1, 1, &all_folders());
        missing.lacks(blob(1), 0);
        missing.lacks(blob(2), 0);
        assert_eq!((missing.count(), missing.take_folder()), (2, None));

        missing.check_again(9);
        assert_eq!(missing.take_folder(), Some(9), "a full list must not hide the garbage of a full disk");

        missing.begin_fetch(0, |_| true).unwrap();
        missing.end_fetch(blob(1), None);
        assert_eq!((missing.complete_through(), missing.take_folder()), (0, Some(2)));
    }

    #[test]
    fn blobs_that_nobody_has_do_not_starve_the_others() {
        for limit in [4, 100] {
            let mut missing = MissingBlobs::new(limit, 1, &all_folders());
            let mut absent: BTreeSet<u8> = (0..40).collect();
            absent.iter().for_each(|byte| missing.lacks(blob(*byte), 0));

            for now in 0..200 {
                if let Some(folder) = missing.take_folder().filter(|folder| absent.contains(folder)) {
                    missing.lacks(blob(folder), 0);
                }
                let Some(next) = missing.begin_fetch(now, |_| true) else { continue };
                let is_fetched = next.hash[0] >= 30 && absent.remove(&next.hash[0]);
                missing.end_fetch(next, (!is_fetched).then_some(now + 2));
            }

            assert_eq!((absent.len(), missing.count(), missing.complete_through()), (30, 30, 0), "{limit}");
        }
    }
}
