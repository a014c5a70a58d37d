//! How many bytes could be freed in all: by evicting files, and by purging the trashes.
//!
//! The state counts the sizes of the files in a bucket and of the entries in a trash, but these may share their bytes.
//! Each node works out the difference for itself, by the rule in `deletion`, so this needs no feature level. It reads
//! all holders once, and after that only the shards that apply has touched.

use std::collections::{BTreeMap, BTreeSet};

use replica::{
    Error,
    state::{self, Bucket, Content, Holder, Shard, Trash},
};
use storage::StateStore;

use super::{
    buckets::evicting_bucket_bytes,
    deletion::{Claim, ENTRY_BYTES, EvictingBuckets},
    planted::{Bug, is_planted},
};
use crate::local_blobs::dirty_shards::DirtyShards;

/// An update ends after this many holders, and the next one continues.
pub const UPDATE_HOLDERS_MAX: usize = 20_000;
/// Adjacent shards that are read together.
const RUN_SHARDS_MAX: u16 = 64;
/// A covered camera stores one picture all night. A shard that has a content with more holders than this is read again
/// only when the sizes in the state have changed by [`CROWDED_TOLERANCE_BYTES`].
pub const CROWDED_HOLDERS: usize = 1_000;
pub const CROWDED_TOLERANCE_BYTES: u64 = 16 << 20;

/// Bytes that deletions for space can reach.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredBytes {
    /// Live in buckets with `delete-oldest`, and nowhere else. It includes the part below their limit.
    pub file_bytes: u64,
    /// In trashes, and live nowhere.
    pub trash_bytes: u64,
    /// The records of all entries.
    pub record_bytes: u64,
}

impl StoredBytes {
    /// As the state counts them, regardless of sharing.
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

    /// All but the files below the limit.
    pub fn deletable_bytes(&self, protected_bytes: u64) -> u64 {
        self.total_bytes() - protected_bytes.min(self.file_bytes)
    }

    fn distance(&self, other: StoredBytes) -> u64 {
        self.file_bytes.abs_diff(other.file_bytes) + self.trash_bytes.abs_diff(other.trash_bytes)
    }
}

#[derive(Debug, Default)]
pub struct Account {
    /// The buckets for which the shards were counted; `None` before the first update.
    evicting: Option<EvictingBuckets>,
    /// Only of the shards that have one.
    corrections: BTreeMap<Shard, Correction>,
    stale: BTreeSet<Shard>,
    /// Nothing can be deleted, so the stale shards can wait.
    is_empty: bool,
    /// The last shard that was counted. Taking turns lets none of them stay stale.
    last_counted: Option<Shard>,
    /// With the nominal sizes at the time at which they were counted.
    crowded: BTreeMap<Shard, StoredBytes>,
}

/// What has to be added to the nominal sizes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Correction {
    file_bytes: i64,
    trash_bytes: i64,
}

/// The holders of one content.
#[derive(Default)]
struct Tally {
    strongest: Claim,
    holders: usize,
    /// How often the nominal sizes include it.
    files: i64,
    entries: i64,
}

impl Account {
    /// The distinct bytes of these buckets and trashes, which were just read from the state.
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
            // Only what was touched after these sizes were read can need a correction.
            *self = Account {
                evicting: Some(evicting),
                stale: dirty_shards,
                is_empty: true,
                ..Account::default()
            };
            return Ok(nominal);
        }
        self.is_empty = false;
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

    /// False if the last update has left shards for the next one, so that its result is an estimate.
    pub fn is_complete(&self) -> bool {
        self.is_empty || self.stale.is_empty()
    }

    fn next_run(&self) -> Option<(Shard, Shard)> {
        let next = self.last_counted.and_then(|last| self.stale.range(Shard(last.0 + 1)..).next());
        let first = *next.or(self.stale.first())?;
        let run = (first.0..first.0 + RUN_SHARDS_MAX).map(Shard);
        Some((first, run.take_while(|shard| self.stale.contains(shard)).last()?))
    }

    /// Returns how many holders these shards have.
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
