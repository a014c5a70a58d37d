//! Remembers ranges that have many tombstones and no keys (*gaps*), so that scans jump over them.
//!
//! A camera's bucket deletes its oldest pictures all day. Their tombstones stay until the next compaction,
//! which may be months away, and RocksDB steps over each of them in every scan from the beginning of the
//! camera's folder. Compacting sooner would rewrite all tables each time.
//!
//! Invariants:
//! - a range is added only if it is empty while no batch is being written;
//! - a key's position is removed from the ranges before the key is written;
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
    /// The range that `add` is checking, if any. A write into it shrinks it, like a confirmed gap.
    candidate: Option<KeyRange>,
}

impl TombstoneRanges {
    /// Returns the result of `take_snapshot`, and ranges in which that snapshot has no keys.
    pub fn with_snapshot<T>(&self, take_snapshot: impl FnOnce() -> T) -> (T, Arc<Vec<KeyRange>>) {
        let lists = lock(&self.lists);
        (take_snapshot(), lists.known.clone())
    }

    /// Begins a batch. The caller reports each key that gets a value to [`BatchGuard::put`], and holds the
    /// guard until the batch is in the database.
    pub fn begin_write(&self) -> BatchGuard<'_> {
        let _writing = lock(&self.writing);
        let lists = lock(&self.lists);
        let has_gaps = !lists.known.is_empty() || lists.candidate.is_some();
        BatchGuard { _writing, lists: has_gaps.then_some(&self.lists) }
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
            && !gap.is_empty()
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
}

impl BatchGuard<'_> {
    /// Removes `key` from the gap that contains it, if any. Only the part after the key is kept, because that
    /// is where the next camera's tombstones are.
    pub fn put(&self, key: &[u8]) {
        let Some(mut lists) = self.lists.map(lock) else { return };
        let has_key = |gap: &KeyRange| &gap.start[..] <= key && key < &gap.end[..];
        let successor = || [key, &[0]].concat();

        if let Some(candidate) = lists.candidate.as_mut().filter(|gap| has_key(gap)) {
            candidate.start = successor();
        }

        let at = lists.known.partition_point(|gap| &gap.end[..] <= key);
        if lists.known.get(at).is_some_and(has_key) {
            let known = Arc::make_mut(&mut lists.known);
            known[at].start = successor();
            if known[at].is_empty() {
                known.remove(at);
            }
        }
    }
}

/// Inserts a gap into the sorted list, merging it with those that it touches or overlaps.
fn insert(known: &mut Vec<KeyRange>, gap: KeyRange) {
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
