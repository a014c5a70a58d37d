//! Estimates the *dead bytes*: the space that deleted and replaced values take until the next compaction.
//!
//! RocksDB knows how many values were deleted, but not how large they were. A caller that deletes or replaces
//! a value has usually just read it, though, or else announces its size. So remembering the sizes of recently
//! read values saves any extra read. The sum is only an estimate, for deciding when to compact and predicting
//! how much that frees.
//!
//! The state keeps the [`StoredTotals`] of the sum, so that a compaction that is due survives a restart.

use std::{
    collections::HashMap,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use storage::SpaceReport;

use crate::{DatabaseSizes, KeyHash, is_short_of_space, separate::SEPARATE_MIN_BYTES};

/// Smaller values are not counted, unless their deletion is announced.
const VALUE_MIN_BYTES: usize = storage::COUNTED_MIN_BYTES as usize;
/// The number of slots in `DeadBytes::recent_sizes`.
const RECENT_SIZES_MAX: usize = 4_096;
/// The low bits of a slot, which hold the size. The high bits are a tag from the key's hash.
const SIZE_BITS: u32 = 24;

/// A compaction rewrites the tables, so the garbage in them must reach this fraction of their size. Garbage
/// in value files must be as large as all tables: otherwise deleting pictures would write more than it frees.
const TABLES_DIVISOR: u64 = 4;
/// In either case, the garbage must also fill this many write buffers.
const BUFFERS_MIN: u64 = 4;
/// Replaces `BUFFERS_MIN` on a disk that is short of space.
const SHORT_BUFFERS_MIN: u64 = 1;

/// Counts the dead bytes of one database, and decides whether they justify a compaction.
pub(super) struct DeadBytes {
    /// A direct-mapped cache of the sizes of recently read values; see `slot`. An empty slot is 0.
    recent_sizes: Box<[AtomicU64]>,
    /// The sizes of the values that the next batch deletes without reading them, by the hashes of their keys.
    /// A node that catches up deletes far more in one batch than `recent_sizes` holds.
    expected_deletes: Mutex<HashMap<u64, usize>>,
    sum: Mutex<DeadSum>,
    /// The dead bytes that the running compaction reclaims. They are no longer in `sum`.
    compacting: Mutex<StoredTotals>,
}

/// The stored form of a [`DeadSum`]: its three counts of bytes, in the order of its fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct StoredTotals([u64; 3]);

impl StoredTotals {
    pub fn encode(self) -> Vec<u8> {
        self.0.map(u64::to_le_bytes).concat()
    }

    /// Decodes stored totals. Malformed input gives zeros instead of an error, because this is only an
    /// estimate.
    pub fn decode(bytes: &[u8]) -> StoredTotals {
        match bytes.as_chunks() {
            (&[a, b, c], []) => StoredTotals([a, b, c].map(u64::from_le_bytes)),
            _ => StoredTotals::default(),
        }
    }

    fn plus(self, sum: &DeadSum) -> StoredTotals {
        let more = [sum.bytes, sum.net_bytes, sum.net_in_tables_bytes];
        StoredTotals(std::array::from_fn(|at| self.0[at].saturating_add(more[at])))
    }
}

/// The dead bytes counted since the last call of `begin_compaction`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct DeadSum {
    /// Total size of the deleted and replaced values.
    pub bytes: u64,
    /// The part of `bytes` that later writes have not offset. New values make RocksDB compact by itself,
    /// which reclaims space as well.
    pub net_bytes: u64,
    /// Like `net_bytes`, but only for values that are small enough to be stored in the tables.
    pub net_in_tables_bytes: u64,
    /// The lowest and the highest key of a counted value; `None` if nothing was counted.
    pub range: Option<(Vec<u8>, Vec<u8>)>,
}

impl DeadBytes {
    pub fn new() -> DeadBytes {
        let recent_sizes = (0..RECENT_SIZES_MAX).map(|_| AtomicU64::new(0)).collect();
        DeadBytes {
            recent_sizes,
            expected_deletes: Mutex::default(),
            sum: Mutex::default(),
            compacting: Mutex::default(),
        }
    }

    /// Continues from the totals of an earlier process. Its range of keys was not stored, so `first` and
    /// `last` must span all keys.
    pub fn resume(&self, totals: StoredTotals, first: &[u8], last: &[u8]) {
        let StoredTotals([bytes, net_bytes, net_in_tables_bytes]) = totals;
        let range = (bytes > 0).then(|| (first.to_vec(), last.to_vec()));
        *self.sum() = DeadSum { bytes, net_bytes, net_in_tables_bytes, range };
    }

    /// Returns the dead bytes to store, including those that a running compaction is about to reclaim.
    pub fn totals(&self) -> StoredTotals {
        lock(&self.compacting).plus(&self.sum())
    }

    /// Announces that the next batch deletes the key's value, which has this size.
    pub fn expect_delete(&self, key: KeyHash, size: usize) {
        lock(&self.expected_deletes).insert(key.0, size);
    }

    /// Returns the sizes that were announced for the batch that is written now, and forgets them.
    pub fn take_expected(&self) -> HashMap<u64, usize> {
        std::mem::take(&mut lock(&self.expected_deletes))
    }

    /// Remembers the size of a value that was read.
    pub fn record_read(&self, key: KeyHash, size: usize) {
        if size >= VALUE_MIN_BYTES {
            self.record_size(key, size);
        }
    }

    /// Remembers the size of a value, however small it is.
    pub fn record_size(&self, key: KeyHash, size: usize) {
        let (slot, tag) = slot(key);
        let size = (size as u64).min((1 << SIZE_BITS) - 1);
        self.recent_sizes[slot].store(tag | size, Ordering::Relaxed);
    }

    /// Accounts for a write that gives the key a value of `new_size` bytes; 0 stands for a deletion. The old
    /// value counts as dead only if its size is still remembered.
    pub fn record_write(&self, key: &[u8], hash: KeyHash, new_size: usize) {
        let (slot, tag) = slot(hash);
        let entry = self.recent_sizes[slot].load(Ordering::Relaxed);
        let is_known = entry != 0 && entry >> SIZE_BITS << SIZE_BITS == tag;
        if !is_known && new_size < VALUE_MIN_BYTES {
            return;
        }

        // The new value offsets earlier deletions.
        let mut sum = self.sum();
        sum.net_bytes = sum.net_bytes.saturating_sub(new_size as u64);
        let in_tables = |size: u64| if size < SEPARATE_MIN_BYTES { size } else { 0 };
        sum.net_in_tables_bytes = sum.net_in_tables_bytes.saturating_sub(in_tables(new_size as u64));

        // Clearing the slot ensures that the old value counts only once.
        if is_known {
            self.recent_sizes[slot].store(0, Ordering::Relaxed);
            let size = entry & ((1 << SIZE_BITS) - 1);
            sum.bytes += size;
            sum.net_bytes += size;
            sum.net_in_tables_bytes += in_tables(size);
            sum.range = Some(match sum.range.take() {
                Some((first, last)) if key < &first[..] => (key.to_vec(), last),
                Some((first, last)) if key > &last[..] => (first, key.to_vec()),
                Some(range) => range,
                None => (key.to_vec(), key.to_vec()),
            });
        }
    }

    /// Resets the sum, and returns its old value. Those bytes stay in `totals` until `end_compaction`.
    pub fn begin_compaction(&self) -> DeadSum {
        let mut compacting = lock(&self.compacting);
        let sum = std::mem::take(&mut *self.sum());
        *compacting = compacting.plus(&sum);
        sum
    }

    /// Removes from the totals the bytes that a successful compaction has reclaimed.
    pub fn end_compaction(&self) {
        *lock(&self.compacting) = StoredTotals::default();
    }

    /// Returns whether the dead bytes justify a compaction, and the disk has the space for one.
    pub fn is_worth_compacting(&self, sizes: &DatabaseSizes, space: &SpaceReport) -> bool {
        let sum = self.sum();
        let reaches_threshold = |bytes: u64, divisor: u64, buffers: u64| {
            bytes >= (sizes.table_bytes / divisor).max(buffers * sizes.write_buffer_bytes)
        };

        let is_enough = if is_short_of_space(space) {
            sum.bytes >= sizes.short_threshold_bytes(SHORT_BUFFERS_MIN, space)
        } else {
            reaches_threshold(sum.net_in_tables_bytes, TABLES_DIVISOR, BUFFERS_MIN)
                || reaches_threshold(sum.net_bytes, 1, BUFFERS_MIN)
        };
        is_enough && sizes.compaction_fits(0, space)
    }

    /// Estimates the bytes that the running compaction reclaims, plus those of the next one if it is due.
    pub fn due_bytes(&self, sizes: &DatabaseSizes, space: &SpaceReport) -> u64 {
        let StoredTotals([running, ..]) = *lock(&self.compacting);
        let next = if self.is_worth_compacting(sizes, space) { self.sum().bytes } else { 0 };
        // Cap the estimate, because it includes bytes that RocksDB has already reclaimed by itself.
        running.saturating_add(next).min(sizes.table_bytes + sizes.value_bytes)
    }

    /// Returns the net dead bytes if reclaiming them can wait. Returns `None` if the disk is short of space,
    /// or would be while the tables are rewritten.
    pub fn deferrable_bytes(&self, sizes: &DatabaseSizes, space: &SpaceReport) -> Option<u64> {
        let free_bytes = space.free_bytes.saturating_sub(sizes.table_bytes);
        (!is_short_of_space(&SpaceReport { free_bytes, ..*space })).then(|| self.sum().net_bytes)
    }

    fn sum(&self) -> MutexGuard<'_, DeadSum> {
        lock(&self.sum)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns a key's index in `recent_sizes`, and the tag that tells it from other keys with that index.
fn slot(KeyHash(hash): KeyHash) -> (usize, u64) {
    (hash as usize % RECENT_SIZES_MAX, hash >> SIZE_BITS << SIZE_BITS)
}

#[cfg(test)]
mod tests {
    use storage::SpaceState;

    use super::*;

    const MIB: u64 = 1 << 20;

    fn space(free_mib: u64) -> SpaceReport {
        SpaceReport {
            free_bytes: free_mib * MIB,
            used_bytes: 0,
            low_mark_bytes: 512 * MIB,
            floor_bytes: 128 * MIB,
            state: SpaceState::Enough,
        }
    }

    #[test]
    fn what_was_seen_and_then_deleted_or_replaced_counts_once() {
        let dead_bytes = DeadBytes::new();
        let write = |key: &[u8], new_size| dead_bytes.record_write(key, KeyHash::of(key), new_size);
        for (key, size) in [("b", 5_000), ("a", 3_000), ("small", 20), ("stays", 9_000)] {
            dead_bytes.record_read(KeyHash::of(key.as_bytes()), size);
        }

        write(b"b", 0);
        write(b"a", 4_000);
        for key in [&b"b"[..], b"small", b"unseen"] {
            write(key, 0);
        }

        let range = Some((b"a".to_vec(), b"b".to_vec()));
        let (net_bytes, net_in_tables_bytes) = (5_000 - 4_000 + 3_000, 3_000);
        assert_eq!(
            dead_bytes.begin_compaction(),
            DeadSum { bytes: 8_000, net_bytes, net_in_tables_bytes, range }
        );
        assert_eq!(dead_bytes.begin_compaction(), DeadSum::default());
        assert_eq!(
            StoredTotals::decode(&dead_bytes.totals().encode()),
            StoredTotals([8_000, 4_000, 3_000]),
            "the compaction may fail"
        );

        dead_bytes.end_compaction();
        assert_eq!(dead_bytes.totals(), StoredTotals::default());
    }

    #[test]
    fn compaction_threshold_depends_on_free_space() {
        let sizes = DatabaseSizes {
            table_bytes: 400 * MIB,
            value_bytes: 0,
            garbage_bytes: 0,
            buffered_bytes: 0,
            write_buffer_bytes: 16 * MIB,
            compaction_max_bytes: 512 * MIB,
        };
        let any = |deleted_mib: u64, net_mib: u64, in_tables_mib: u64, free_mib| {
            let dead_bytes = DeadBytes::new();
            let [bytes, net_bytes, net_in_tables_bytes] =
                [deleted_mib, net_mib, in_tables_mib].map(|mib| mib * MIB);
            *dead_bytes.sum() = DeadSum { bytes, net_bytes, net_in_tables_bytes, range: None };
            dead_bytes.is_worth_compacting(&sizes, &space(free_mib))
        };
        let worth = |deleted_mib, net_mib, free_mib| any(deleted_mib, net_mib, net_mib, free_mib);

        assert!(worth(100, 100, 5_000) && !worth(99, 99, 5_000));
        assert!(!worth(1_000, 50, 5_000), "new values bring about compactions anyway");
        assert!(any(400, 400, 0, 5_000) && !any(399, 399, 0, 5_000), "pictures lie outside the tables");
        assert!(worth(25, 0, 900) && !worth(24, 24, 900));
        assert!(!worth(400, 400, 500), "the compaction would not fit");

        let can_wait = |free_mib| DeadBytes::new().deferrable_bytes(&sizes, &space(free_mib)).is_some();
        assert!(can_wait(1_424) && !can_wait(1_423), "two low marks and the tables");
    }
}
