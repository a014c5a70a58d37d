//! Which term each entry of a log has, kept as runs of entries of the same term. There are few runs, so they
//! always fit in memory.
//! A log's *mark* is the entry just before the first one that it holds.
//!
//! The core answers every consistency check from them, without a disk. The storage engines keep them beside
//! the stored log, for two reasons: they agree on which entries remain after a snapshot is installed, and a
//! batch that does not fit the log is detected before any of it is written.
//!
//! Invariant: the runs cover the log from the first entry after its mark to its end, and each run starts with
//! the first entry of its term. While recovery reads a log whose oldest part is gone, the runs may begin
//! later; see [`Terms::is_complete`].

use crate::{Index, LogId, Term};

/// The terms of a log's entries. The default is an empty log that was never cut.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Terms {
    mark: LogId,
    last: Index,
    /// Where each run of one term starts.
    runs: Vec<(Index, Term)>,
}

impl Terms {
    /// A log that ends at `last` and whose entries' terms are not known yet.
    pub fn new(mark: LogId, last: Index) -> Terms {
        Terms { mark, last, runs: Vec::new() }
    }

    /// A log that holds these entries after `mark`.
    pub fn of(mark: LogId, entries: impl IntoIterator<Item = LogId>) -> Terms {
        let mut terms = Terms::new(mark, mark.index);
        entries.into_iter().for_each(|id| terms.push(id));
        terms
    }

    /// A log from `mark` to `last`; `runs` are those of [`Terms::into_runs`].
    pub fn of_runs(mark: LogId, last: LogId, runs: Vec<(Index, Term)>) -> Terms {
        let terms = Terms { mark, last: last.index, runs };
        assert_eq!(terms.at(last.index), Some(last), "the terms must cover the log");
        terms
    }

    /// The first index and the term of each run, ascending.
    pub fn into_runs(self) -> Vec<(Index, Term)> {
        self.runs
    }

    /// The id of the entry before the first one that the log holds.
    pub fn mark(&self) -> LogId {
        self.mark
    }

    /// The index of the last entry, or of the mark if there is no entry.
    pub fn last(&self) -> Index {
        self.last
    }

    /// Returns the id of the entry at `index`, which may be the mark; `None` if the index is outside the log
    /// or its term is not known.
    pub fn at(&self, index: Index) -> Option<LogId> {
        if index == self.mark.index {
            return Some(self.mark);
        }
        let runs = self.runs.partition_point(|(start, _)| *start <= index);
        (runs > 0 && index <= self.last).then(|| LogId::new(self.runs[runs - 1].1, index))
    }

    /// The last entry at or before `index` whose term is at most `term`: where two logs may still agree. The
    /// terms must ascend, as they do in every sound log.
    pub fn last_possible_match(&self, index: Index, term: Term) -> LogId {
        let first_newer_run = self.runs.partition_point(|(_, run_term)| *run_term <= term);
        let end = self.runs.get(first_newer_run).map_or(self.last, |(start, _)| start - 1);
        self.at(end.min(index)).unwrap_or(self.mark)
    }

    /// Whether the term of every entry is known.
    pub fn is_complete(&self) -> bool {
        self.last == self.mark.index
            || self.runs.first().is_some_and(|(start, _)| *start == self.mark.index + 1)
    }

    pub fn push(&mut self, id: LogId) {
        assert_eq!(id.index, self.last + 1, "an entry that leaves a gap in the log");
        self.last = id.index;
        if self.runs.last().map(|(_, term)| *term) != Some(id.term) {
            self.runs.push((id.index, id.term));
        }
    }

    /// Removes the entry at `from` and all after it.
    pub fn truncate(&mut self, from: Index) {
        assert!(from > self.mark.index, "truncation at {from} is not after the log's mark {}", self.mark);
        self.last = self.last.min(from - 1);
        while self.runs.last().is_some_and(|(start, _)| *start > self.last) {
            self.runs.pop();
        }
    }

    /// Removes all entries up to and including `id`, which the log must hold. Does nothing if `id` is at or
    /// before the mark.
    pub fn cut(&mut self, id: LogId) {
        if id.index <= self.mark.index {
            return;
        }
        assert_eq!(self.at(id.index), Some(id), "a cut at an entry that the log does not hold");
        self.move_mark(id);
    }

    /// Replaces the log up to `mark` by a snapshot. Returns whether the entries after the mark stay. They do
    /// only if the log holds the very entry at the mark; otherwise they may belong to another history.
    pub fn install(&mut self, mark: LogId) -> bool {
        assert!(mark.index >= self.mark.index, "a snapshot at {mark} is before the log's mark {}", self.mark);
        let keeps_suffix = self.at(mark.index) == Some(mark);
        if keeps_suffix {
            self.move_mark(mark);
        } else {
            *self = Terms::new(mark, mark.index);
        }
        keeps_suffix
    }

    /// Moves the mark forward to an entry that the log holds.
    pub fn move_mark(&mut self, mark: LogId) {
        self.mark = mark;

        let first = mark.index + 1;
        let obsolete = self.runs.partition_point(|(start, _)| *start <= first).saturating_sub(1);
        self.runs.drain(..obsolete);
        if self.last == mark.index {
            self.runs.clear();
        } else if let Some((start, _)) = self.runs.first_mut() {
            *start = first.max(*start);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(index: Index, term: u64) -> LogId {
        LogId::new(Term(term), index)
    }

    /// Entries 1 to 9, three of each term.
    fn nine() -> Terms {
        Terms::of(LogId::ZERO, (1..=9).map(|index| id(index, index.div_ceil(3))))
    }

    #[test]
    fn each_entry_has_its_term() {
        let terms = nine();
        assert_eq!(
            (1..=9).map(|index| terms.at(index).unwrap().term.0).collect::<Vec<_>>(),
            [1, 1, 1, 2, 2, 2, 3, 3, 3]
        );
        assert_eq!((terms.at(0), terms.at(10)), (Some(LogId::ZERO), None));
    }

    #[test]
    fn both_ends_can_be_forgotten() {
        let mut terms = nine();
        terms.cut(id(4, 2));
        terms.truncate(7);
        assert!(terms.is_complete());
        assert_eq!(
            (3..=7).map(|index| terms.at(index)).collect::<Vec<_>>(),
            [None, Some(id(4, 2)), Some(id(5, 2)), Some(id(6, 2)), None]
        );

        terms.cut(id(6, 2));
        terms.push(id(7, 9));
        assert_eq!((terms.at(6), terms.at(7), terms.last()), (Some(id(6, 2)), Some(id(7, 9)), 7));

        terms.cut(id(4, 2));
        assert_eq!(terms.mark(), id(6, 2), "a cut that came late changes nothing");
    }

    #[test]
    fn cut_keeps_later_terms() {
        let uncut = nine();
        for cut in 1..=9 {
            let mut terms = nine();
            terms.cut(uncut.at(cut).unwrap());
            terms.push(id(10, 3));
            let known: Vec<_> = (0..=9).map(|index| terms.at(index)).collect();
            let expected: Vec<_> = (0..=9).map(|index| uncut.at(index).filter(|_| index >= cut)).collect();
            assert_eq!((known, terms.at(10)), (expected, Some(id(10, 3))), "cut at {cut}");
        }
    }

    #[test]
    fn agreement_is_sought_a_term_at_a_time() {
        let terms = Terms::of(LogId::ZERO, [id(1, 1), id(2, 1), id(3, 3), id(4, 3), id(5, 5)]);
        assert_eq!(terms.last_possible_match(5, Term(5)), id(5, 5));
        assert_eq!(terms.last_possible_match(5, Term(4)), id(4, 3));
        assert_eq!(terms.last_possible_match(3, Term(4)), id(3, 3));
        assert_eq!(terms.last_possible_match(9, Term(2)), id(2, 1));
        assert_eq!(terms.last_possible_match(5, Term(0)), LogId::ZERO);
    }

    #[test]
    fn snapshot_keeps_terms_after_a_matching_mark() {
        let mut terms = nine();
        assert!(terms.install(id(5, 2)));
        assert_eq!((terms.last(), terms.at(6)), (9, Some(id(6, 2))));
        assert!(terms.install(id(5, 2)), "its own mark is known too");
        assert!(!nine().install(id(5, 3)));
        assert!(!nine().install(id(12, 3)));
        assert!(!terms.install(id(8, 4)));
        assert_eq!(terms, Terms::new(id(8, 4), 8));
    }

    #[test]
    #[should_panic(expected = "a cut at an entry that the log does not hold")]
    fn a_cut_at_another_entry_is_our_bug() {
        nine().cut(id(5, 1));
    }

    #[test]
    fn unseen_terms_leave_it_incomplete() {
        let mut terms = Terms::new(LogId::ZERO, 5);
        assert!(!terms.is_complete());
        terms.push(id(6, 1));
        assert!(!terms.is_complete());
        terms.move_mark(id(5, 1));
        assert!(terms.is_complete());
    }
}
