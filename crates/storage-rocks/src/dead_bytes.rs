//! How much space deleted and replaced values still take in the tables.
//!
//! RocksDB knows how many values were deleted, but not how large they were. Whoever deletes or replaces a
//! value has just read it, though. So the sizes of the values seen last are remembered, and nothing is
//! read for this. The sum is an estimate, which only decides when tables are compacted.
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

/// Smaller values are not counted.
const VALUE_MIN_BYTES: usize = 1 << 10;
/// How many sizes of values that were read are remembered.
const RECENT_SIZES_MAX: usize = 4_096;
/// The bits of a slot that hold the size. The others identify the key.
const SIZE_BITS: u32 = 24;

/// A compaction rewrites the tables, so garbage in them must be at least this fraction of their size, and this
/// many write buffers. Garbage in separate values must be as large as all tables: otherwise deleting pictures
/// would write more than it frees.
const TABLES_DIVISOR: u64 = 4;
const BUFFERS_MIN: u64 = 4;
/// The number of write buffers where the disk is short of space.
const SHORT_BUFFERS_MIN: u64 = 1;

pub(super) struct DeadBytes {
    recent_sizes: Box<[AtomicU64]>,
    /// The sizes of the values that the next batch deletes without reading them, by the hashes of their keys. A
    /// node that catches up deletes far more in one batch than `seen` holds.
    expected_deletes: Mutex<HashMap<u64, usize>>,
    sum: Mutex<DeadSum>,
    /// What the running compaction reclaims.
    compacting: Mutex<StoredTotals>,
}

/// What is stored of a [`DeadSum`]: its three counts of bytes, in the order of its fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct StoredTotals([u64; 3]);

impl StoredTotals {
    pub fn encode(self) -> Vec<u8> {
        self.0.map(u64::to_le_bytes).concat()
    }

    /// What cannot be read counts as nothing, because it is only an estimate.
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

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct DeadSum {
    pub bytes: u64,
    /// The part for which no new values have come. They make up for the others: RocksDB compacts tables as new
    /// ones come, and that reclaims space as well.
    pub net_bytes: u64,
    /// The same for the values that lie in the tables.
    pub net_in_tables_bytes: u64,
    /// The first and the last key.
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

    /// Goes on from the totals of an earlier process. Its values may have been anywhere between these keys.
    pub fn resume(&self, totals: StoredTotals, first: &[u8], last: &[u8]) {
        let StoredTotals([bytes, net_bytes, net_in_tables_bytes]) = totals;
        let range = (bytes > 0).then(|| (first.to_vec(), last.to_vec()));
        *self.sum() = DeadSum { bytes, net_bytes, net_in_tables_bytes, range };
    }

    /// The space that is still taken, including what a running compaction is about to reclaim.
    pub fn totals(&self) -> StoredTotals {
        lock(&self.compacting).plus(&self.sum())
    }

    /// The next batch deletes a value of this size.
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
            let (slot, tag) = slot(key);
            let size = (size as u64).min((1 << SIZE_BITS) - 1);
            self.recent_sizes[slot].store(tag | size, Ordering::Relaxed);
        }
    }

    /// The key is deleted, or gets a value of this size.
    pub fn record_write(&self, key: &[u8], hash: KeyHash, new_size: usize) {
        let (slot, tag) = slot(hash);
        let entry = self.recent_sizes[slot].load(Ordering::Relaxed);
        let is_known = entry != 0 && entry >> SIZE_BITS << SIZE_BITS == tag;
        if !is_known && new_size < VALUE_MIN_BYTES {
            return;
        }
        let mut sum = self.sum();
        sum.net_bytes = sum.net_bytes.saturating_sub(new_size as u64);
        let in_tables = |size: u64| if size < SEPARATE_MIN_BYTES { size } else { 0 };
        sum.net_in_tables_bytes = sum.net_in_tables_bytes.saturating_sub(in_tables(new_size as u64));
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

    /// Resets the count, and returns what was counted so far. That stays in the totals until the compaction ends.
    pub fn begin_compaction(&self) -> DeadSum {
        let mut compacting = lock(&self.compacting);
        let sum = std::mem::take(&mut *self.sum());
        *compacting = compacting.plus(&sum);
        sum
    }

    pub fn end_compaction(&self) {
        *lock(&self.compacting) = StoredTotals::default();
    }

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

    /// What the running compaction reclaims, and the next one if it is due.
    pub fn due_bytes(&self, sizes: &DatabaseSizes, space: &SpaceReport) -> u64 {
        let StoredTotals([running, ..]) = *lock(&self.compacting);
        let next = if self.is_worth_compacting(sizes, space) { self.sum().bytes } else { 0 };
        // The sum also has what RocksDB has reclaimed by itself.
        running.saturating_add(next).min(sizes.table_bytes + sizes.value_bytes)
    }

    /// The unmatched bytes, unless the disk is short of space, or would be while the tables are rewritten.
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

/// The slot for the size of a key's value, and the tag that identifies the key in it.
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
