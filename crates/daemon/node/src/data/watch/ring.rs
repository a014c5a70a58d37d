//! A bounded ring buffer of the latest changes, in order. No I/O.
//!
//! Invariants:
//! - all changes after `since` and up to `through` are present;
//! - a revision is present completely or not at all;
//! - each change has a unique position, which is never reused.

use std::{collections::VecDeque, mem::size_of};

use proto::v1::KeyChange;
use raft::Index;

/// The position of a change, counted since the node started.
pub type Position = u64;

/// The limit on the changes examined for one batch, because other users of the ring wait meanwhile.
const EXAMINED_MAX: usize = 1_024;
/// Bytes of keys and values per batch. The change that exceeds the limit ends the batch.
const BATCH_BYTES: usize = 32 << 10;

#[derive(Clone, Copy, Debug, Default)]
pub struct RingLimits {
    pub changes: usize,
    pub bytes: usize,
}

pub struct Ring {
    pub limits: RingLimits,
    changes: VecDeque<KeyChange>,
    /// The total `size` of `changes`.
    bytes: usize,
    /// The position of the oldest retained change.
    first: Position,
    since: Index,
    through: Index,
}

/// The changes for one message to a watcher.
#[derive(Debug)]
pub struct ChangeBatch {
    pub changes: Vec<KeyChange>,
    /// This batch completes all changes up to this revision; 0 if the last revision continues in the next batch.
    pub complete: Index,
    /// The position at which the next read resumes.
    pub next: Position,
    /// Whether the batch has reached the end of the ring.
    pub is_last: bool,
}

/// The bytes that a change counts towards the limit.
pub fn size(change: &KeyChange) -> usize {
    size_of::<KeyChange>() + change.key.len() + change.value.len()
}

impl Ring {
    pub fn new(limits: RingLimits) -> Ring {
        Ring { limits, changes: VecDeque::new(), bytes: 0, first: 0, since: 0, through: 0 }
    }

    /// Clears the ring and restarts it at `applied`, because the changes that led to that index are unknown.
    pub fn begin(&mut self, applied: Index) {
        // Skip one position, so that readers waiting there learn that they have missed changes.
        self.first = self.end() + 1;
        self.changes.clear();
        self.bytes = 0;
        self.since = applied;
        self.through = applied;
    }

    pub fn push(&mut self, change: KeyChange) {
        self.bytes += size(&change);
        self.changes.push_back(change);
    }

    /// Records that all changes up to this revision have been pushed, and drops the oldest revisions until
    /// the ring is within its limits.
    pub fn advance(&mut self, through: Index) {
        self.through = through;
        while self.changes.len() > self.limits.changes || self.bytes > self.limits.bytes {
            let Some(oldest) = self.changes.front() else { return };
            self.since = oldest.revision;
            while let Some(change) = self.changes.pop_front_if(|change| change.revision == self.since) {
                self.bytes -= size(&change);
                self.first += 1;
            }
        }
    }

    /// The position that the next change gets.
    pub fn end(&self) -> Position {
        self.first + self.changes.len() as Position
    }

    pub fn first(&self) -> Position {
        self.first
    }

    pub fn since(&self) -> Index {
        self.since
    }

    pub fn through(&self) -> Index {
        self.through
    }

    /// Returns the position of the first change after this revision; `None` if a later change was dropped.
    pub fn position_after(&self, revision: Index) -> Option<Position> {
        let before = self.changes.partition_point(|change| change.revision <= revision);
        (revision >= self.since).then_some(self.first + before as Position)
    }

    /// Returns one batch of the changes to keys with this prefix, from the position `from` up to the revision
    /// `until`; `None` if the change at `from` was dropped.
    pub fn read(&self, from: Position, prefix: &[u8], until: Index) -> Option<ChangeBatch> {
        let skipped = usize::try_from(from.checked_sub(self.first)?).ok()?;
        let mut changes = Vec::new();
        let mut bytes = 0;
        let mut last_revision = 0;

        for (next, change) in (from..).zip(self.changes.range(skipped..)) {
            if change.revision > until {
                return Some(ChangeBatch { changes, complete: until, next, is_last: false });
            }
            if next - from >= EXAMINED_MAX as Position || bytes > BATCH_BYTES {
                let complete = if change.revision == last_revision { 0 } else { last_revision };
                return Some(ChangeBatch { changes, complete, next, is_last: false });
            }

            last_revision = change.revision;
            if change.key.starts_with(prefix) {
                bytes += change.key.len() + change.value.len();
                changes.push(change.clone());
            }
        }

        Some(ChangeBatch { changes, complete: self.through.min(until), next: self.end(), is_last: true })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(key: &str, revision: Index, value_bytes: usize) -> KeyChange {
        KeyChange {
            key: key.to_owned().into(),
            revision,
            value: vec![0; value_bytes].into(),
            ..KeyChange::default()
        }
    }

    fn ring(changes: usize) -> Ring {
        let mut ring = Ring::new(RingLimits { changes, bytes: 1 << 20 });
        ring.begin(10);
        ring
    }

    #[test]
    fn a_revision_goes_as_a_whole() {
        let mut ring = ring(4);
        for (key, revision) in [("a", 11), ("b", 12), ("c", 12), ("d", 12), ("e", 14)] {
            ring.push(change(key, revision, 0));
        }
        ring.advance(15);
        assert_eq!((ring.since(), ring.end() - ring.first()), (11, 4));

        ring.push(change("f", 16, 0));
        ring.advance(16);
        assert_eq!((ring.since(), ring.end() - ring.first()), (12, 2));
        assert_eq!(ring.position_after(11), None);

        let rest = ring.read(ring.position_after(12).unwrap(), b"", Index::MAX).unwrap();
        assert_eq!((rest.changes.len(), rest.complete, rest.is_last), (2, 16, true));
        assert_eq!(ring.position_after(14).unwrap(), ring.end() - 1);
        assert_eq!(ring.position_after(16).unwrap(), ring.end());
    }

    #[test]
    fn large_values_push_out_old_changes_too() {
        let mut ring = ring(1_000);
        for revision in 11..=60 {
            ring.push(change("k", revision, 64 << 10));
            ring.advance(revision);
        }
        assert_eq!(ring.since(), 60 - (ring.end() - ring.first()));
        assert!((14..=16).contains(&(ring.end() - ring.first())));
    }

    #[test]
    fn a_revision_that_spans_batches_is_complete_with_the_last_of_them() {
        let mut ring = ring(1_000);
        for revision in [11, 12, 12, 12, 13] {
            ring.push(change("k", revision, 20 << 10));
        }
        ring.advance(20);

        let mut from = ring.position_after(10).unwrap();
        let mut received = Vec::new();
        loop {
            let batch = ring.read(from, b"k", Index::MAX).unwrap();
            received.push((batch.changes.len(), batch.complete));
            from = batch.next;
            if batch.is_last {
                break;
            }
        }

        assert_eq!(received, [(2, 0), (2, 12), (1, 20)]);
    }

    #[test]
    fn reading_stops_at_a_revision_and_goes_on_there() {
        let mut ring = ring(1_000);
        for revision in 11..=15 {
            ring.push(change("k", revision, 0));
        }
        ring.advance(15);
        let some = ring.read(ring.position_after(10).unwrap(), b"", 13).unwrap();
        assert_eq!((some.changes.len(), some.complete, some.is_last), (3, 13, false));
        let rest = ring.read(some.next, b"", Index::MAX).unwrap();
        assert_eq!(rest.changes.first().unwrap().revision, 14);
    }

    #[test]
    fn what_led_to_a_new_beginning_is_not_known() {
        let mut ring = ring(1_000);
        ring.push(change("k", 11, 0));
        ring.advance(11);
        let end = ring.end();
        ring.begin(50);
        assert!(ring.read(end, b"", Index::MAX).is_none());
        assert_eq!((ring.position_after(49), ring.position_after(50)), (None, Some(ring.end())));
    }
}
