//! Tracks how much of the log is on the disk. `12@1` below is the entry with index 12 and term 1.
//!
//! Invariants:
//! - a batch counts only when it and every earlier batch have completed; completions may arrive in any order;
//! - each index that is not yet durable remembers the batch that wrote it *last*. If 12@1 is being written,
//!   is replaced by 12@2 and then by 12@1 again, the completion of the first batch says nothing about the
//!   bytes of the third;
//! - truncation lowers the durable index at once.

use std::collections::{BTreeSet, VecDeque};

use crate::{
    Index, Seq,
    planted::{Bug, is_planted},
};

/// The durable index, and the writes in progress that will raise it.
#[derive(Clone, Debug)]
pub struct Durable {
    index: Index,
    /// How far the log on the disk reached when a snapshot was about to replace it.
    replaced_end: Index,
    /// The entries after `index`, as ascending ranges without gaps: `(last index, batch that writes it)`.
    writing: VecDeque<(Index, Seq)>,
    /// Every batch up to this one has completed.
    completed: Seq,
    /// Batches that completed before an earlier one did.
    completed_early: BTreeSet<Seq>,
}

impl Durable {
    /// Starts with a recovered log that is durable up to `index`.
    pub fn new(index: Index) -> Durable {
        Durable {
            index,
            replaced_end: 0,
            writing: VecDeque::new(),
            completed: Seq(0),
            completed_early: BTreeSet::new(),
        }
    }

    /// Returns the end of the gap-free durable prefix.
    pub fn index(&self) -> Index {
        self.index
    }

    /// How far the log on the disk reaches, whether or not the leader's log agrees with it. While a snapshot
    /// is being written, the disk holds either the snapshot or the earlier log, so in neither case has it
    /// lost anything.
    pub fn end(&self) -> Index {
        self.index.max(self.replaced_end)
    }

    /// Returns the newest batch that is on the disk together with all earlier ones.
    pub fn completed(&self) -> Seq {
        self.completed
    }

    /// Records that batch `seq` writes the new entries up to `last`.
    pub fn record_write(&mut self, last: Index, seq: Seq) {
        match self.writing.back_mut() {
            Some((end, batch)) if *batch == seq => *end = last,
            _ => self.writing.push_back((last, seq)),
        }
    }

    /// Records that batch `seq` replaces the whole log, including entries after `mark`, with a snapshot at
    /// `mark`. `committed` is the commit index before the installation.
    pub fn record_install(&mut self, mark: Index, seq: Seq, committed: Index) {
        self.replaced_end = self.end().min(mark);
        // Entries after the commit index are deleted by this batch or an earlier one. Committed entries still
        // count until then.
        self.truncate(committed + 1);
        self.record_write(mark, seq);
    }

    /// Records that all entries from `from` on are deleted.
    pub fn truncate(&mut self, from: Index) {
        if is_planted(Bug::AbaCompletion) {
            // A write in flight still counts, for whatever replaces its entries.
            self.index = self.index.min(from - 1);
            return;
        }

        let keep = from - 1;
        if !is_planted(Bug::TruncationKeepsDurable) {
            self.index = self.index.min(keep);
        }

        // Shorten the ranges in progress, and drop those that become empty.
        while let Some((last, _)) = self.writing.back_mut() {
            if *last <= keep {
                break;
            }
            *last = keep;
            let previous_end = self.writing.len().checked_sub(2).map_or(self.index, |i| self.writing[i].0);
            if previous_end < keep {
                break;
            }
            self.writing.pop_back();
        }
    }

    /// Records that batch `seq` is on the disk, and raises the durable index as far as that allows.
    pub fn complete(&mut self, seq: Seq) {
        assert!(
            seq > self.completed && !self.completed_early.contains(&seq),
            "batch {seq:?} completed twice"
        );
        self.completed_early.insert(seq);
        while self.completed_early.remove(&self.completed.next()) {
            self.completed = self.completed.next();
        }

        while let Some((last, batch)) = self.writing.front() {
            if *batch > self.completed {
                break;
            }
            self.index = *last;
            self.writing.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prefix_grows_only_without_gaps() {
        let mut durable = Durable::new(10);
        durable.record_write(12, Seq(1));
        durable.record_write(15, Seq(2));
        durable.complete(Seq(2));
        assert_eq!(durable.index(), 10);

        durable.complete(Seq(1));
        assert_eq!((durable.index(), durable.completed()), (15, Seq(2)));
    }

    #[test]
    fn an_index_written_again_waits_for_its_last_write() {
        let mut durable = Durable::new(11);
        durable.record_write(12, Seq(1));
        durable.truncate(12);
        durable.record_write(12, Seq(2));
        durable.truncate(12);
        durable.record_write(12, Seq(3));

        durable.complete(Seq(1));
        durable.complete(Seq(2));
        assert_eq!(durable.index(), 11);
        durable.complete(Seq(3));
        assert_eq!(durable.index(), 12);
    }

    #[test]
    fn truncation_lowers_the_durable_index() {
        let mut durable = Durable::new(20);
        durable.truncate(15);
        assert_eq!(durable.index(), 14);

        durable.record_write(18, Seq(1));
        durable.record_write(22, Seq(2));
        durable.truncate(20);
        durable.complete(Seq(1));
        assert_eq!(durable.index(), 18);
        durable.complete(Seq(2));
        assert_eq!(durable.index(), 19);

        durable.truncate(19);
        durable.record_write(19, Seq(3));
        durable.truncate(17);
        durable.complete(Seq(3));
        assert_eq!(durable.index(), 16);
    }
}
