//! Remembers ranges that have many tombstones and no keys (*gaps*), so that scans jump over them.
//!
//! A camera's bucket deletes its oldest pictures all day. Their tombstones stay until the next compaction,
//! which may be months away, and RocksDB steps over each of them in every scan from the beginning of the
//! camera's folder. Compacting sooner would rewrite all tables each time.
//!
//! A queue with random ids writes each job among its tombstones. So a new key splits its gap, and its deletion
//! joins the two parts again. Gaps with only one key between each two of them form a *chain*.
//!
//! Invariants:
//! - a range is added only if it is empty while no batch is being written;
//! - a key's position is removed from the ranges before the key is written, and returns to them only after
//!   its deletion is written;
//! - a snapshot is taken together with the ranges. So it has no key in any of them.

use std::{
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use storage::Error;

/// A scan that meets more than this many tombstones in a row reports their range as a gap.
pub(super) const TOMBSTONES_MAX: u64 = 256;
/// Beyond this number, all ranges are forgotten. Those that are still in use are found again.
const GAPS_MAX: usize = 1_024;
/// When a new key has a chain of this many gaps before it, they are forgotten. A camera would otherwise leave
/// a gap without tombstones behind each picture.
const CHAIN_GAPS_MAX: usize = 32;

pub(super) type KeyRange = Range<Vec<u8>>;

/// The known gaps of one database.
#[derive(Default)]
pub(super) struct TombstoneRanges {
    /// Held while a batch is written.
    writing: Mutex<()>,
    /// Never held while waiting for the disk.
    lists: Mutex<RangeLists>,
}

#[derive(Default)]
struct RangeLists {
    /// The confirmed gaps, in ascending order. No two of them touch.
    known: Arc<Vec<KeyRange>>,
    /// The range that `add` is checking, if any. A write into it leaves only the part after the key.
    candidate: Option<KeyRange>,
}

impl TombstoneRanges {
    /// Returns the result of `take_snapshot`, and ranges in which that snapshot has no keys.
    pub fn with_snapshot<T>(&self, take_snapshot: impl FnOnce() -> T) -> (T, Arc<Vec<KeyRange>>) {
        let lists = lock(&self.lists);
        (take_snapshot(), lists.known.clone())
    }

    /// Begins a batch. The caller reports each key that gets a value to [`BatchGuard::put`], and each
    /// deleted key to [`BatchGuard::delete`]. It reports no key twice, and calls [`BatchGuard::finish`] when the
    /// batch is in the database.
    pub fn begin_write(&self) -> BatchGuard<'_> {
        let _writing = lock(&self.writing);
        let lists = lock(&self.lists);
        let has_gaps = !lists.known.is_empty() || lists.candidate.is_some();
        BatchGuard { _writing, lists: has_gaps.then_some(&self.lists), deleted: Vec::new() }
    }

    /// Adds a range that was empty in an earlier snapshot, if `is_empty` confirms that it still is. That
    /// check may take long, and writes continue meanwhile.
    ///
    /// Does nothing if a write or another call is in progress: the next scan reports the range again.
    pub fn add(&self, gap: KeyRange, is_empty: impl FnOnce(&KeyRange) -> Result<bool, Error>) {
        // Publish the candidate between two batches. Every key is then either visible to the check, or
        // shrinks the candidate.
        {
            let Ok(_writing) = self.writing.try_lock() else { return };
            let mut lists = lock(&self.lists);
            if lists.candidate.is_some() {
                return;
            }
            lists.candidate = Some(gap.clone());
        }

        // The error can be dropped: any read that needs a damaged table reports the damage.
        let has_no_keys = is_empty(&gap).unwrap_or(false);

        let mut lists = lock(&self.lists);
        if let Some(gap) = lists.candidate.take()
            && has_no_keys
        {
            insert(Arc::make_mut(&mut lists.known), gap);
        }
    }
}

/// Keeps the gaps correct while one batch is written.
pub(super) struct BatchGuard<'a> {
    _writing: MutexGuard<'a, ()>,
    /// `None` if there are no gaps and no candidate. Neither can appear while this guard is held.
    lists: Option<&'a Mutex<RangeLists>>,
    /// The batch's deleted keys at which a gap ends.
    deleted: Vec<Vec<u8>>,
}

impl BatchGuard<'_> {
    /// Splits the gap that contains `key`, if any.
    pub fn put(&self, key: &[u8]) {
        let Some(mut lists) = self.lists.map(lock) else { return };
        let has_key = |gap: &KeyRange| &gap.start[..] <= key && key < &gap.end[..];

        if let Some(candidate) = lists.candidate.as_mut().filter(|gap| has_key(gap)) {
            candidate.start = successor(key);
        }

        let at = lists.known.partition_point(|gap| &gap.end[..] <= key);
        if lists.known.get(at).is_some_and(has_key) {
            split(Arc::make_mut(&mut lists.known), at, key);
        }
    }

    /// Notes that the batch deletes `key`. The gaps do not change yet, because snapshots still have the key.
    pub fn delete(&mut self, key: &[u8]) {
        let Some(lists) = self.lists.map(lock) else { return };
        if lists.known.binary_search_by(|gap| gap.end[..].cmp(key)).is_ok() {
            self.deleted.push(key.to_vec());
        }
    }

    /// Ends a batch that is in the database, and extends the gaps over its deleted keys.
    pub fn finish(self) {
        let Some(mut lists) = self.lists.map(lock) else { return };
        for key in self.deleted {
            let end = successor(&key);
            insert(Arc::make_mut(&mut lists.known), key..end);
        }
    }
}

/// Returns the smallest key that is greater than `key`.
pub(super) fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// Returns whether `start` is the only possible key in `start..end`.
pub(super) fn is_single_key(start: &[u8], end: &[u8]) -> bool {
    end.strip_suffix(&[0]) == Some(start)
}

/// Replaces the gap at the index `at` by its parts before and after `key`.
fn split(known: &mut Vec<KeyRange>, at: usize, key: &[u8]) {
    let is_chained = |pair: &&[KeyRange]| is_single_key(&pair[0].end, &pair[1].start);
    let chained_count = known[..=at].windows(2).rev().take_while(is_chained).count();
    let KeyRange { start, end } = known.remove(at);

    if chained_count + 1 >= CHAIN_GAPS_MAX {
        known.drain(at - chained_count..at);
    } else {
        insert(known, start..key.to_vec());
    }
    insert(known, successor(key)..end);
}

/// Inserts a gap into the sorted list, merging it with those that it touches or overlaps.
fn insert(known: &mut Vec<KeyRange>, gap: KeyRange) {
    if gap.is_empty() {
        return;
    }
    if known.len() >= GAPS_MAX {
        known.clear();
    }

    let first = known.partition_point(|other| other.end < gap.start);
    let end = known.partition_point(|other| other.start <= gap.end);
    let merged = known.drain(first..end).fold(gap, |a, b| a.start.min(b.start)..a.end.max(b.end));
    known.insert(first, merged);
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gap(start: &str, end: &str) -> KeyRange {
        start.as_bytes().to_vec()..end.as_bytes().to_vec()
    }

    fn known(gaps: &TombstoneRanges) -> Vec<KeyRange> {
        gaps.with_snapshot(|| ()).1.to_vec()
    }

    #[test]
    fn touching_ranges_are_merged() {
        let gaps = TombstoneRanges::default();
        for (start, end) in [("e", "g"), ("a", "c"), ("x", "z"), ("c", "f")] {
            gaps.add(gap(start, end), |_| Ok(true));
        }
        gaps.add(gap("g", "x"), |_| Ok(false));
        assert_eq!(known(&gaps), [gap("a", "g"), gap("x", "z")]);
    }

    #[test]
    fn write_during_the_check_shrinks_the_range() {
        let gaps = TombstoneRanges::default();
        gaps.add(gap("a", "z"), |_| {
            gaps.begin_write().put(b"m");
            Ok(true)
        });
        assert_eq!(known(&gaps), [gap("m\0", "z")]);
    }

    #[test]
    fn key_splits_a_gap_until_its_deletion_is_written() {
        let gaps = TombstoneRanges::default();
        gaps.add(gap("a", "z"), |_| Ok(true));
        gaps.begin_write().put(b"m");

        // This batch fails, and is never finished.
        gaps.begin_write().delete(b"m");
        let mut batch = gaps.begin_write();
        batch.delete(b"m");
        assert_eq!(known(&gaps), [gap("a", "m"), gap("m\0", "z")]);

        batch.finish();
        assert_eq!(known(&gaps), [gap("a", "z")]);
    }

    #[test]
    fn ascending_keys_leave_few_gaps_and_evict_no_other() {
        let gaps = TombstoneRanges::default();
        gaps.add(gap("a", "b"), |_| Ok(true));
        gaps.add(gap("c", "z"), |_| Ok(true));
        for number in 0..2 * GAPS_MAX {
            gaps.begin_write().put(format!("m{number:04}").as_bytes());
            let known = known(&gaps);
            assert!(known.len() <= 1 + CHAIN_GAPS_MAX);
            assert_eq!(known.first(), Some(&gap("a", "b")));
            assert_eq!(known.last(), Some(&gap(&format!("m{number:04}\0"), "z")));
        }
    }

    /// The check could miss the keys of that batch.
    #[test]
    fn no_range_is_added_during_a_write() {
        let gaps = TombstoneRanges::default();
        let writing = gaps.begin_write();
        writing.put(b"m");
        gaps.add(gap("a", "z"), |_| Ok(true));
        assert!(known(&gaps).is_empty());
    }

    #[test]
    fn ranges_are_bounded() {
        let gaps = TombstoneRanges::default();
        for number in 0..=GAPS_MAX {
            gaps.add(gap(&format!("{number}/a"), &format!("{number}/b")), |_| Ok(true));
        }
        assert_eq!(known(&gaps).len(), 1);
    }
}
