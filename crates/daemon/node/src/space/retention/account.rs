//! Counts how many bytes could be freed in all, by evicting files and by purging the trashes.
//!
//! The state sums up the sizes of the files in a bucket and of the entries in a trash. These are the
//! *nominal* sizes, which ignore that several *holders* (keys, trash entries, uploads) may share one stored
//! *content*. Each node works out the difference for itself, by the rule in `deletion`, so this needs no
//! feature level.
//!
//! Contents are grouped into *shards* by their hashes. A node reads all shards once, and after that only
//! those that apply has touched.

use std::collections::{BTreeMap, BTreeSet};

use replica::{
    Error,
    state::{self, Bucket, Content, Holder, Shard, Trash},
};
use storage::StateStore;

use super::{
    buckets::evicting_bucket_bytes,
    deletion::{Claim, ENTRY_BYTES, EvictingBuckets},
};
use crate::{
    blobs::local::dirty_shards::DirtyShards,
    space::disk::planted::{Bug, is_planted},
};

/// An update stops once it has read this many holders, and the next one continues.
pub const UPDATE_HOLDERS_MAX: usize = 20_000;
/// The most adjacent shards that are read together.
const RUN_SHARDS_MAX: u16 = 64;
/// A shard is *crowded* if one of its contents has more holders than this, as when a covered camera stores
/// the same picture all night.
pub const CROWDED_HOLDERS: usize = 1_000;
/// A crowded shard is slow to read, so it is not recounted for writes until the nominal sizes have changed by
/// this much.
pub const CROWDED_TOLERANCE_BYTES: u64 = 16 << 20;

/// The bytes that eviction and the purging of trashes can reach.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredBytes {
    /// Bytes that are live only in buckets with `delete-oldest`, including the part below their limit.
    pub file_bytes: u64,
    /// Bytes that only trashes hold.
    pub trash_bytes: u64,
    /// The estimated size of the database records of all trash entries.
    pub record_bytes: u64,
}

impl StoredBytes {
    /// Returns the sizes as the state counts them, regardless of sharing.
    pub fn nominal(buckets: &[Bucket], trashes: &[Trash]) -> StoredBytes {
        StoredBytes {
            file_bytes: evicting_bucket_bytes(buckets),
            trash_bytes: trashes.iter().map(|trash| trash.bytes).sum(),
            record_bytes: trashes.iter().map(|trash| trash.entries * ENTRY_BYTES).sum(),
        }
    }

    pub fn total_bytes(&self) -> u64 {
        self.file_bytes + self.trash_bytes + self.record_bytes
    }

    /// Returns the total without the files below the limit.
    pub fn deletable_bytes(&self, protected_bytes: u64) -> u64 {
        self.total_bytes() - protected_bytes.min(self.file_bytes)
    }

    /// Returns by how many bytes the files and the trashes differ, added together.
    fn distance(&self, other: StoredBytes) -> u64 {
        self.file_bytes.abs_diff(other.file_bytes) + self.trash_bytes.abs_diff(other.trash_bytes)
    }
}

/// Keeps the corrections, shard by shard, that turn the nominal sizes into distinct bytes.
#[derive(Debug, Default)]
pub struct Account {
    /// The buckets for which the shards were counted; `None` before the first update.
    evicting: Option<EvictingBuckets>,
    /// Shards that need no correction are left out.
    corrections: BTreeMap<Shard, Correction>,
    /// The shards that have to be counted again.
    stale: BTreeSet<Shard>,
    /// Nothing can be deleted, so the stale shards can wait.
    is_empty: bool,
    /// Counting resumes after this shard, so that every stale shard gets its turn.
    last_counted: Option<Shard>,
    /// The crowded shards, each with the nominal sizes at the time at which it was counted.
    crowded: BTreeMap<Shard, StoredBytes>,
}

/// The bytes to add to the nominal sizes for one shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Correction {
    file_bytes: i64,
    trash_bytes: i64,
}

/// A summary of the holders of one content.
#[derive(Default)]
struct Tally {
    strongest: Claim,
    holders: usize,
    /// How often the nominal `file_bytes` include the content.
    files: i64,
    /// How often the nominal `trash_bytes` include the content.
    entries: i64,
}

impl Account {
    /// Recounts stale shards, and returns the distinct bytes of `buckets` and `trashes`, which the caller
    /// must just have read from `state`. The result is an estimate unless `is_complete` returns true
    /// afterwards.
    pub fn update(
        &mut self,
        state: &dyn StateStore,
        buckets: &[Bucket],
        trashes: &[Trash],
        dirty_shards: &DirtyShards,
    ) -> Result<StoredBytes, Error> {
        let nominal = StoredBytes::nominal(buckets, trashes);
        let evicting = EvictingBuckets::among(buckets);
        let dirty_shards = dirty_shards.take();

        if nominal.total_bytes() == 0 {
            // Only shards that were touched after these sizes were read can need a correction.
            *self = Account {
                evicting: Some(evicting),
                stale: dirty_shards,
                is_empty: true,
                ..Account::default()
            };
            return Ok(nominal);
        }
        self.is_empty = false;

        // The claim of every key depends on which buckets evict.
        if self.evicting.as_ref() != Some(&evicting) {
            self.stale = (0..Shard::COUNT).map(Shard).collect();
            self.evicting = Some(evicting.clone());
        }
        self.stale.extend(dirty_shards.into_iter().filter(|shard| !self.crowded.contains_key(shard)));
        let drifted = self
            .crowded
            .iter()
            .filter(|(_, when_counted)| nominal.distance(**when_counted) >= CROWDED_TOLERANCE_BYTES);
        self.stale.extend(drifted.map(|(shard, _)| *shard));

        let mut holders = 0;
        while holders < UPDATE_HOLDERS_MAX
            && let Some((first, last)) = self.next_run()
        {
            holders += self.recount_shards(state, &evicting, first, last, nominal)?;
        }

        let file_bytes = self.corrections.values().map(|correction| correction.file_bytes).sum();
        let trash_bytes = self.corrections.values().map(|correction| correction.trash_bytes).sum();
        Ok(StoredBytes {
            file_bytes: nominal.file_bytes.saturating_add_signed(file_bytes),
            trash_bytes: nominal.trash_bytes.saturating_add_signed(trash_bytes),
            ..nominal
        })
    }

    /// Returns false if the last update has left shards for the next one, so that its result is an estimate.
    pub fn is_complete(&self) -> bool {
        self.is_empty || self.stale.is_empty()
    }

    /// Returns the first and last shard of the next run of adjacent stale shards, or `None` if none is stale.
    fn next_run(&self) -> Option<(Shard, Shard)> {
        let next = self.last_counted.and_then(|last| self.stale.range(Shard(last.0 + 1)..).next());
        let first = *next.or(self.stale.first())?;
        let run = (first.0..first.0 + RUN_SHARDS_MAX).map(Shard);
        Some((first, run.take_while(|shard| self.stale.contains(shard)).last()?))
    }

    /// Recomputes the corrections of the shards `first..=last`, and returns how many holders they have.
    fn recount_shards(
        &mut self,
        state: &dyn StateStore,
        evicting: &EvictingBuckets,
        first: Shard,
        last: Shard,
        nominal: StoredBytes,
    ) -> Result<usize, Error> {
        let mut tallies: BTreeMap<Content, Tally> = BTreeMap::new();
        state::visit_holders(state, first..=last, |content, holder| {
            let claim = evicting.claim(&holder);
            let tally = tallies.entry(content).or_default();
            tally.strongest = tally.strongest.max(claim);
            tally.holders += 1;
            tally.files += i64::from(claim == Claim::Evictable);
            tally.entries += i64::from(matches!(holder, Holder::Entry { is_counted: true, .. }));
        })?;

        for shard in (first.0..=last.0).map(Shard) {
            self.stale.remove(&shard);
            self.corrections.remove(&shard);
            self.crowded.remove(&shard);
        }
        self.last_counted = Some(last);

        // A content should count only for its strongest claim, and only once.
        for (content, tally) in &tallies {
            let files = i64::from(tally.strongest == Claim::Evictable) - tally.files;
            let entries = i64::from(tally.strongest == Claim::Trash) - tally.entries;
            if (files != 0 || entries != 0) && !is_planted(Bug::SharedBytesCountTwice) {
                let correction = self.corrections.entry(content.shard()).or_default();
                correction.file_bytes += files * content.size.cast_signed();
                correction.trash_bytes += entries * content.size.cast_signed();
            }
            if tally.holders > CROWDED_HOLDERS {
                self.crowded.insert(content.shard(), nominal);
            }
        }

        Ok(tallies.values().map(|tally| tally.holders).sum())
    }
}
