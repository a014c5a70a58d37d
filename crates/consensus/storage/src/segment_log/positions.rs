//! A sparse index of where in the segments the log's entries are.
//!
//! The log is divided into *ranges* of consecutive frames. Only the position of each range's first frame is
//! kept, and the other entries are found by reading on from there.
//!
//! Invariants:
//! - positions are sorted by their first index. Between one position and the next, both the frames in the
//!   segment and the entries in the log are consecutive, with no truncation in between;
//! - their number is bounded by the size of the log, not by the number of its entries, because the frames
//!   that begin within 64 KiB share a range.

use raft::Index;

/// A frame that begins at least this far after the start of the last range starts a new one.
const RANGE_BYTES: u64 = 64 << 10;

/// The position of a frame whose first entry is `first`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    pub first: Index,
    /// The segment's first sequence number.
    pub segment: u64,
    /// The byte offset of the frame in the segment.
    pub offset: u64,
    /// The sequence number of the frame.
    pub sequence: u64,
}

/// The entries up to `last` that are found by reading on from `position`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EntryRange {
    pub position: Position,
    pub last: Index,
}

/// The starting positions of all ranges of a log.
#[derive(Clone, Debug, Default)]
pub(super) struct Positions {
    positions: Vec<Position>,
    /// Whether the next entries must start a new range, because truncated entries may lie between them and
    /// the last range's entries in the file.
    needs_new_range: bool,
}

impl Positions {
    /// Records that a frame with `count` entries was appended at `position` to a log that ended at `last`.
    /// Its entries replace everything from its first index on.
    pub fn put(&mut self, position: Position, count: usize, last: Index) {
        if position.first <= last {
            self.truncate(position.first - 1);
        }
        if count == 0 {
            return;
        }

        let can_extend = |range: &Position| {
            range.segment == position.segment && position.offset - range.offset < RANGE_BYTES
        };
        if self.needs_new_range || !self.positions.last().is_some_and(can_extend) {
            self.positions.push(position);
            self.needs_new_range = false;
        }
    }

    /// Removes the entries after `keep`.
    pub fn truncate(&mut self, keep: Index) {
        while self.positions.last().is_some_and(|position| position.first > keep) {
            self.positions.pop();
        }
        self.needs_new_range = true;
    }

    /// Removes the entries up to `mark` from a log that ends at `last`. The range that holds the first
    /// remaining entry stays whole, so it may begin before that entry.
    pub fn cut(&mut self, mark: Index, last: Index) {
        if last <= mark {
            self.positions.clear();
        } else {
            let first_kept =
                self.positions.partition_point(|position| position.first <= mark + 1).saturating_sub(1);
            self.positions.drain(..first_kept);
        }
    }

    /// Returns the sequence number of the segment with the first entry, or `None` if the log is empty.
    pub fn oldest_segment(&self) -> Option<u64> {
        self.positions.first().map(|position| position.segment)
    }

    /// Returns the ranges that hold the entries from `first` to `last`. The first range may begin before
    /// `first`. `last` must not be after the end of the log.
    pub fn within(&self, first: Index, last: Index) -> Vec<EntryRange> {
        let begin = self.positions.partition_point(|position| position.first <= first).saturating_sub(1);
        let end = self.positions.partition_point(|position| position.first <= last).max(begin);

        // Each range ends just before the next one begins.
        let ends = self.positions.iter().skip(begin + 1).map(|next| (next.first - 1).min(last)).chain([last]);
        self.positions[begin..end]
            .iter()
            .zip(ends)
            .map(|(position, last)| EntryRange { position: *position, last })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(first: Index, segment: u64, offset: u64) -> Position {
        Position { first, segment, offset, sequence: segment + offset }
    }

    /// Returns the first and the last index of each range that `within` finds.
    fn ranges(positions: &Positions, first: Index, last: Index) -> Vec<(Index, Index)> {
        positions.within(first, last).iter().map(|range| (range.position.first, range.last)).collect()
    }

    #[test]
    fn frames_close_together_share_a_position() {
        let mut positions = Positions::default();
        for number in 0..100 {
            positions.put(at(number * 10 + 1, 0, number * 4_096), 10, number * 10);
        }
        assert_eq!(ranges(&positions, 1, 1_000).len(), (100 * 4_096u64).div_ceil(RANGE_BYTES) as usize);
        assert_eq!(ranges(&positions, 165, 200), [(161, 200)]);
        assert_eq!(ranges(&positions, 320, 321), [(161, 320), (321, 321)]);
    }

    #[test]
    fn truncation_and_new_segment_start_a_run() {
        let mut positions = Positions::default();
        positions.put(at(1, 0, 0), 5, 0);
        positions.put(at(6, 0, 100), 5, 5);
        positions.put(at(8, 0, 200), 1, 10);
        positions.put(at(9, 9, 0), 1, 8);
        assert_eq!(ranges(&positions, 1, 9), [(1, 7), (8, 8), (9, 9)]);
        assert_eq!(ranges(&positions, 8, 9), [(8, 8), (9, 9)]);

        positions.put(at(1, 9, 100), 0, 9);
        assert_eq!(ranges(&positions, 1, 0), []);
    }

    #[test]
    fn a_cut_leaves_the_run_that_holds_the_first_entry_kept() {
        let mut positions = Positions::default();
        for segment in 0..3 {
            positions.put(at(segment * 5 + 1, segment, 0), 5, segment * 5);
        }

        positions.cut(4, 15);
        assert_eq!(
            (ranges(&positions, 5, 15), positions.oldest_segment()),
            (vec![(1, 5), (6, 10), (11, 15)], Some(0))
        );

        positions.cut(5, 15);
        assert_eq!(
            (ranges(&positions, 6, 15), positions.oldest_segment()),
            (vec![(6, 10), (11, 15)], Some(1))
        );

        positions.cut(15, 15);
        assert_eq!(positions.oldest_segment(), None);
    }
}
