//! Tracks the blobs on this disk that may be unreferenced.
//!
//! An *arrival* is a newly stored blob whose key may still be on its way. A blob becomes a *candidate* when
//! apply releases a reference to it, or when it has arrived and got no key in time. A *collection* checks the
//! candidates after a `collect` log entry, and each stays one until it is removed or has a reference.
//!
//! The list only says where to look: it never permits a removal (rule 18 in `docs/internals/safety.md`).

use std::{collections::BTreeSet, mem};

use raft::{
    Index,
    planted::{Bug, is_planted},
};

use super::{Folder, Hash, all_folders};
use crate::state::Applied;

/// The blobs that a collection checks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GarbageCandidates {
    pub blobs: BTreeSet<Hash>,
    /// Any blob in these folders may be garbage.
    pub folders: BTreeSet<Folder>,
}

/// The candidates for the next collection, and the arrivals that may become candidates.
#[derive(Debug, Default)]
pub struct GarbageBlobs {
    /// The most candidates that are listed by hash. The same limit applies separately to the arrivals.
    blobs_max: usize,
    candidates: GarbageCandidates,
    /// Blobs that were stored since the last [`take_overdue`](GarbageBlobs::take_overdue), and in the period before.
    arrivals: [BTreeSet<Hash>; 2],
    is_collecting: bool,
    applied: Index,
    /// The result of `swept()` while there are candidates or a collection is running.
    swept: Index,
}

impl GarbageCandidates {
    pub fn is_empty(&self) -> bool {
        self.blobs.is_empty() && self.folders.is_empty()
    }

    pub fn contains(&self, hash: &Hash) -> bool {
        self.blobs.contains(hash) || self.folders.contains(&hash[0])
    }
}

impl GarbageBlobs {
    /// Creates an empty list for a state that is applied up to `applied`.
    pub fn new(blobs_max: usize, applied: Index) -> GarbageBlobs {
        GarbageBlobs { blobs_max, applied, ..GarbageBlobs::default() }
    }

    /// Updates the list after a run of entries: drops the blobs that they refer to, and adds those that they
    /// release.
    pub fn applied(&mut self, applied: &Applied) {
        self.swept = self.swept();

        // In this order, because a run of entries may refer to a blob and then release it.
        for blob in &applied.blobs {
            self.candidates.blobs.remove(&blob.hash);
            for arrivals in &mut self.arrivals {
                arrivals.remove(&blob.hash);
            }
        }
        applied.released.iter().for_each(|hash| self.add(*hash));

        self.applied = applied.through.index;
    }

    /// Handles a snapshot that has replaced the state. Every folder becomes a candidate, because it is
    /// unknown which blobs the skipped entries released.
    pub fn replaced(&mut self, applied: Index) {
        if !is_planted(Bug::SnapshotHidesGarbage) {
            self.candidates = GarbageCandidates { blobs: BTreeSet::new(), folders: all_folders() };
        }
        self.applied = applied;
    }

    /// Makes the blob a candidate for the next collection, or its whole folder if the list is full.
    pub fn add(&mut self, hash: Hash) {
        if self.candidates.contains(&hash) {
            return;
        }

        if self.candidates.blobs.len() < self.blobs_max {
            self.candidates.blobs.insert(hash);
        } else if !is_planted(Bug::GarbageOverflowForgotten) {
            self.candidates.folders.insert(hash[0]);
        }
    }

    pub fn add_all(&mut self, candidates: GarbageCandidates) {
        self.candidates.folders.extend(candidates.folders);
        candidates.blobs.into_iter().for_each(|hash| self.add(hash));
    }

    /// Records an arrival. Unless there are too many, it does not become a candidate yet, because each
    /// collection makes the uploads in progress ask for their acknowledgements again.
    pub fn arrived(&mut self, hash: Hash) {
        if is_planted(Bug::ArrivalForgotten) {
            return;
        }

        if self.arrivals.iter().map(BTreeSet::len).sum::<usize>() < self.blobs_max {
            self.arrivals[0].insert(hash);
        } else {
            self.add(hash);
        }
    }

    pub fn has_arrivals(&self) -> bool {
        self.arrivals.iter().any(|arrivals| !arrivals.is_empty())
    }

    /// Takes the blobs that arrived before the previous call, and that no entry has referred to since. The
    /// caller [`add`](GarbageBlobs::add)s those that the state does not refer to.
    pub fn take_overdue(&mut self) -> BTreeSet<Hash> {
        self.arrivals.swap(0, 1);
        mem::take(&mut self.arrivals[0])
    }

    /// Whether a collection has anything to check.
    pub fn exists(&self) -> bool {
        !self.candidates.is_empty()
    }

    pub fn candidates(&self) -> &GarbageCandidates {
        &self.candidates
    }

    /// Takes all candidates for a collection. The caller must report the result with `end_collection`.
    pub fn begin_collection(&mut self) -> GarbageCandidates {
        self.is_collecting = true;
        mem::take(&mut self.candidates)
    }

    /// Ends a collection. The blobs in `kept` are still on the disk and may be unreferenced, so they become
    /// candidates again. `swept` is the index of the `collect` entry, or `None` if its space is not all free
    /// yet.
    pub fn end_collection(&mut self, kept: GarbageCandidates, swept: Option<Index>) {
        if !is_planted(Bug::KeptGarbageForgotten) {
            self.add_all(kept);
        }
        self.swept = self.swept.max(swept.unwrap_or(0));
        self.is_collecting = false;
    }

    /// Returns the index up to which the garbage that entries released has been removed.
    pub fn swept(&self) -> Index {
        if self.exists() || self.is_collecting { self.swept } else { self.applied }
    }

    /// Returns the candidates together with the arrivals, to be saved across a restart.
    pub fn to_save(&self) -> GarbageCandidates {
        let mut all = self.candidates.clone();
        all.blobs.extend(self.arrivals.iter().flatten());
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::BlobRef;

    /// Builds the result of a run of entries. Each blob is given by the byte that its hash repeats.
    fn applied(through: Index, referenced: &[u8], released: &[u8]) -> Applied {
        Applied {
            through: raft::LogId::new(raft::Term(1), through),
            blobs: referenced.iter().map(|byte| BlobRef { hash: [*byte; 32], size: 1 }).collect(),
            released: released.iter().map(|byte| [*byte; 32]).collect(),
            ..Applied::default()
        }
    }

    #[test]
    fn space_counts_as_free_only_after_its_collection() {
        let mut garbage = GarbageBlobs::new(8, 3);
        garbage.applied(&applied(4, &[1], &[]));
        assert_eq!((garbage.exists(), garbage.swept()), (false, 4));
        garbage.applied(&applied(6, &[2], &[2]));
        assert_eq!((garbage.exists(), garbage.swept()), (true, 4));

        assert_eq!(garbage.begin_collection().blobs, [[2; 32]].into());
        assert_eq!(garbage.swept(), 4);

        garbage.applied(&applied(7, &[], &[1]));
        garbage.end_collection(GarbageCandidates::default(), Some(6));
        assert_eq!((garbage.exists(), garbage.swept()), (true, 6));
    }

    #[test]
    fn an_upload_that_gets_its_key_in_time_is_never_garbage() {
        let mut garbage = GarbageBlobs::new(8, 0);
        garbage.arrived([1; 32]);
        garbage.arrived([2; 32]);
        assert!(garbage.take_overdue().is_empty() && !garbage.exists());

        garbage.applied(&applied(1, &[1], &[]));
        assert_eq!(garbage.take_overdue(), [[2; 32]].into());
        assert!(!garbage.has_arrivals());
    }

    #[test]
    fn what_does_not_fit_is_remembered_by_its_folder() {
        let mut garbage = GarbageBlobs::new(2, 0);
        garbage.applied(&applied(1, &[], &[1, 2, 3, 1]));
        let expected = GarbageCandidates { blobs: [[1; 32], [2; 32]].into(), folders: [3].into() };
        assert_eq!(garbage.begin_collection(), expected);
    }
}
