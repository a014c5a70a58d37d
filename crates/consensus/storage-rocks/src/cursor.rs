//! Iterates over a range of keys in either direction, reading past damaged values and skipping known gaps.
//!
//! A *gap* is a range with many tombstones and no keys (see `tombstone_ranges`). The gaps divide the scanned
//! range into *sections*, and each section gets its own RocksDB iterator. A section of a single key is looked
//! up instead, because an iterator seeks in every table, whereas a lookup skips most by their filters.

use rocksdb::{DBRawIterator, ErrorKind, ReadOptions};
use storage::{Error, Pair};

use crate::{
    damaged_values::{SnapshotView, is_value_damage},
    engine_error,
    tombstone_ranges::{KeyRange, TOMBSTONES_MAX, is_single_key, successor},
};

#[derive(Clone, Copy)]
pub(crate) enum Direction {
    Forward,
    Reverse,
}

/// An iterator over a snapshot's pairs in a range of keys. All keys here include `DATA_PREFIX`.
pub(crate) struct Cursor<'a> {
    view: &'a SnapshotView<'a>,
    /// Ascending ranges in which the view has no keys.
    gaps: &'a [KeyRange],
    direction: Direction,
    /// The unread part of the current section.
    section: KeyRange,
    /// The part of the range beyond the gap that ends the current section.
    rest: KeyRange,
    /// Positioned at the pair returned last. `None` at the beginning of a section, and after it has failed.
    iterator: Option<DBRawIterator<'a>>,
    /// The first long run of tombstones that the cursor had to step through, for the caller to record as a
    /// gap.
    pub new_gap: Option<KeyRange>,
}

impl<'a> Cursor<'a> {
    pub fn new(
        view: &'a SnapshotView<'a>,
        gaps: &'a [KeyRange],
        direction: Direction,
        range: KeyRange,
    ) -> Cursor<'a> {
        let section = KeyRange::default();
        Cursor { view, gaps, direction, section, rest: range, iterator: None, new_gap: None }
    }

    /// Splits `rest` at the next gap. The part up to the gap becomes the current section.
    fn begin_section(&mut self) {
        self.iterator = None;
        self.section = std::mem::take(&mut self.rest);
        let KeyRange { start, end } = &mut self.section;

        // Only the gaps that overlap the remaining range matter.
        let first = self.gaps.partition_point(|gap| gap.end <= *start);
        let gaps = &self.gaps[first..];
        let gaps = &gaps[..gaps.partition_point(|gap| gap.start < *end)];

        match (self.direction, gaps) {
            (_, []) => {}
            (Direction::Forward, [gap, ..]) => {
                self.rest = gap.end.clone()..std::mem::replace(end, gap.start.clone());
            }
            (Direction::Reverse, [.., gap]) => {
                self.rest = std::mem::replace(start, gap.end.clone())..gap.start.clone();
            }
        }
    }

    /// Opens an iterator at the section's first pair in the cursor's direction. The iterator fails with
    /// `Incomplete` at more than `tombstones_max` tombstones in a row; 0 means no limit.
    fn seek(&self, tombstones_max: u64) -> DBRawIterator<'a> {
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(self.section.start.clone());
        options.set_iterate_upper_bound(self.section.end.clone());
        options.set_max_skippable_internal_keys(tombstones_max);

        let mut iterator = self.view.snapshot.raw_iterator_opt(options);
        match self.direction {
            Direction::Forward => iterator.seek(&self.section.start),
            Direction::Reverse => iterator.seek_to_last(),
        }
        iterator
    }

    /// Seeks past any number of tombstones, and records their range in `new_gap` unless that is set already.
    fn seek_past_tombstones(&mut self) -> DBRawIterator<'a> {
        let iterator = self.seek(0);
        if self.new_gap.is_none() && iterator.status().is_ok() {
            let KeyRange { start, end } = self.section.clone();
            self.new_gap = Some(match (iterator.key(), self.direction) {
                (None, _) => start..end,
                (Some(key), Direction::Forward) => start..key.to_vec(),
                (Some(key), Direction::Reverse) => successor(key)..end,
            });
        }
        iterator
    }

    /// Returns the next pair of the section, or `None` at its end.
    fn advance(&mut self) -> Result<Option<Pair>, Error> {
        let KeyRange { start, end } = &self.section;
        if is_single_key(start, end) {
            return Ok(self.view.get(start)?.map(|value| (start.clone(), value)));
        }

        let mut iterator = match self.iterator.take() {
            Some(mut iterator) => {
                match self.direction {
                    Direction::Forward => iterator.next(),
                    Direction::Reverse => iterator.prev(),
                }
                iterator
            }
            None => self.seek(TOMBSTONES_MAX),
        };
        if !iterator.valid() && iterator.status().is_err_and(|error| error.kind() == ErrorKind::Incomplete) {
            iterator = self.seek_past_tombstones();
        }

        if let Some((key, value)) = iterator.item() {
            let pair = (key.to_vec(), value.to_vec());
            self.iterator = Some(iterator);
            return Ok(Some(pair));
        }

        // This is the end of the section or unreadable data; only the status says which.
        match iterator.status().map_err(engine_error("cannot read", self.view.path)) {
            Err(error) if is_value_damage(&error) => self.read_damaged()?.map(Some).ok_or(error),
            status => status.map(|()| None),
        }
    }

    /// Finds the key at which the iterator has failed, and reads its value through the fallback. Returns
    /// `None` if the key cannot be found.
    fn read_damaged(&self) -> Result<Option<Pair>, Error> {
        let KeyRange { start, end } = &self.section;
        let key = match self.direction {
            Direction::Forward => self.view.first_key(start)?,
            Direction::Reverse => self.view.last_key(end)?.filter(|key| key >= start),
        };
        let Some(key) = key else { return Ok(None) };
        Ok(self.view.get(&key)?.map(|value| (key, value)))
    }
}

impl Iterator for Cursor<'_> {
    type Item = Result<Pair, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let pair = loop {
            if !self.section.is_empty()
                && let Some(pair) = self.advance().transpose()
            {
                break pair;
            }
            if self.rest.is_empty() {
                return None;
            }
            self.begin_section();
        };

        // Shrink the section, so that a new iterator resumes beyond this key. Appending a zero byte gives the
        // smallest greater key.
        if let Ok((key, _)) = &pair {
            match self.direction {
                Direction::Forward => {
                    self.section.start.clone_from(key);
                    self.section.start.push(0);
                }
                Direction::Reverse => self.section.end.clone_from(key),
            }
        }
        Some(pair)
    }
}
