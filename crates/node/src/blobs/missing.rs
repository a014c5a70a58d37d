//! Blobs that the state refers to but this disk lacks, and the index through which the blobs are complete.
//!
//! `complete_through` is an applied index up to which no blob is missing. It advances only while nothing is missing. So
//! it may be too low but never too high: others rely on it when a voter leaves the cluster.

use std::{collections::BTreeMap, time::Duration};

use raft::Index;
use replica::state::BlobRef;
use tokio::time::Instant;

/// Limit on the missing blobs remembered at a time; a later search finds the others.
const MISSING_MAX: usize = 4_096;

#[derive(Debug, Default)]
pub struct Missing {
    /// Each missing blob, and when to try next to fetch it.
    blobs: BTreeMap<BlobRef, Instant>,
    /// Whether the state must be searched: it was not searched yet, or more blobs are missing
    /// than can be remembered.
    search: bool,
    applied: Index,
    complete_through: Index,
}

impl Missing {
    /// For a state that is applied up to `applied` and has not been searched yet.
    pub fn unsearched(applied: Index) -> Missing {
        Missing { search: true, applied, ..Missing::default() }
    }

    pub fn note(&mut self, blob: BlobRef, wait: Duration) {
        if self.blobs.len() < MISSING_MAX {
            self.blobs.entry(blob).or_insert_with(|| Instant::now() + wait);
        } else {
            self.search = true;
        }
    }

    pub fn found(&mut self, blob: &BlobRef) {
        self.blobs.remove(blob);
    }

    pub fn try_again(&mut self, blob: BlobRef, wait: Duration) {
        self.blobs.insert(blob, Instant::now() + wait);
    }

    pub fn due(&self) -> Vec<BlobRef> {
        let now = Instant::now();
        self.blobs.iter().filter(|(_, due)| **due <= now).map(|(blob, _)| *blob).collect()
    }

    pub fn applied(&mut self, through: Index) {
        self.applied = self.applied.max(through);
    }

    pub fn applied_through(&self) -> Index {
        self.applied
    }

    pub fn search_again(&mut self) {
        self.search = true;
    }

    /// Whether the whole state must be searched. Returns true only once for each request.
    pub fn take_search(&mut self) -> bool {
        std::mem::take(&mut self.search)
    }

    /// The applied index up to which nothing is missing.
    pub fn complete_through(&mut self) -> Index {
        if self.is_settled() {
            self.complete_through = self.applied;
        }
        self.complete_through
    }

    pub fn len(&self) -> usize {
        self.blobs.len()
    }

    /// Whether nothing is missing, as far as is known.
    pub fn is_settled(&self) -> bool {
        self.blobs.is_empty() && !self.search
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn blob(byte: u8) -> BlobRef {
        BlobRef { hash: [byte; 32], size: 1 }
    }

    #[test]
    fn complete_only_up_to_where_nothing_was_missing() {
        let mut missing = Missing::unsearched(7);
        assert_eq!(missing.complete_through(), 0, "nobody has looked");
        assert!(missing.take_search() && !missing.take_search());
        assert_eq!(missing.complete_through(), 7);
        missing.note(blob(1), Duration::ZERO);
        missing.applied(9);
        assert_eq!(missing.complete_through(), 7);
        missing.found(&blob(1));
        assert_eq!(missing.complete_through(), 9);
    }
}
