//! The log as the core sees it: the terms of all entries, and the newest entries themselves.
//! The *mark* is the last entry that compaction has removed.
//!
//! Invariants:
//! - `terms` covers every index after the mark, so any consistency check is answered without a disk;
//! - the entries in memory end at the last index and include everything that is not yet durable;
//! - entries leave memory only once they are durable and committed, oldest first, and only beyond a size
//!   limit;
//! - everything up to the mark is committed and in the state; of those entries only the mark's own term is
//!   remembered.

use std::collections::VecDeque;

use crate::{Entry, Index, LogId, Term, Terms};

#[derive(Clone, Debug)]
pub struct Log {
    terms: Terms,
    /// The entries in memory, oldest first.
    tail: VecDeque<Entry>,
    tail_bytes: usize,
}

impl Log {
    /// Creates the log that was found at start. `tail` holds the newest entries without gaps.
    pub fn new(terms: Terms, tail: Vec<Entry>) -> Log {
        assert!(terms.is_complete(), "the terms must cover the log");
        let tail_bytes = tail.iter().map(Entry::size_bytes).sum();
        let log = Log { terms, tail: tail.into(), tail_bytes };
        let tail_reaches_end = log.tail.back().is_none_or(|entry| entry.id == log.last());
        assert!(tail_reaches_end, "the tail must end where the log ends");
        log
    }

    /// The entry before the first one kept.
    pub fn mark(&self) -> LogId {
        self.terms.mark()
    }

    pub fn last(&self) -> LogId {
        self.terms.at(self.terms.last()).expect("the last index is in the log")
    }

    /// Term of the entry at `index`; `None` outside of the log. Index 0 has term 0.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        self.terms.at(index).map(|id| id.term)
    }

    pub fn contains(&self, id: LogId) -> bool {
        self.terms.at(id.index) == Some(id)
    }

    /// See [`Terms::last_possible_match`].
    pub fn last_possible_match(&self, index: Index, term: Term) -> LogId {
        self.terms.last_possible_match(index, term)
    }

    /// Adds an entry after the last one.
    pub fn push(&mut self, entry: Entry) {
        assert!(entry.id.term >= self.last().term, "terms in a log never go back");
        self.terms.push(entry.id);
        self.tail_bytes += entry.size_bytes();
        self.tail.push_back(entry);
    }

    /// Removes all entries from `from` on.
    pub fn truncate(&mut self, from: Index) {
        self.terms.truncate(from);
        while self.tail.back().is_some_and(|entry| entry.id.index >= from) {
            self.tail_bytes -= self.tail.pop_back().map_or(0, |entry| entry.size_bytes());
        }
    }

    /// Forgets everything up to and including `mark`, which the log holds.
    pub fn cut(&mut self, mark: LogId) {
        assert!(mark.index > self.mark().index, "a log is never cut at its mark or before it");
        self.terms.cut(mark);
        while self.tail.front().is_some_and(|entry| entry.id.index <= mark.index) {
            self.tail_bytes -= self.tail.pop_front().map_or(0, |entry| entry.size_bytes());
        }
    }

    /// Discards the whole log and starts again after `mark`.
    pub fn restart_at(&mut self, mark: LogId) {
        *self = Log::new(Terms::new(mark, mark.index), Vec::new());
    }

    /// Returns the entries `first..=last` that fit into `max_bytes`, and the first even if it is larger.
    /// Returns `None` if the first is no longer in memory.
    pub fn entries(&self, first: Index, last: Index, max_bytes: usize) -> Option<Vec<Entry>> {
        if first > last {
            return Some(Vec::new());
        }
        let front = self.tail.front()?.id.index;
        let skip = usize::try_from(first.checked_sub(front)?).ok()?;

        let mut bytes = 0;
        let mut entries = Vec::new();
        for entry in self.tail.iter().skip(skip) {
            bytes += entry.size_bytes();
            if entry.id.index > last || (bytes > max_bytes && !entries.is_empty()) {
                break;
            }
            entries.push(entry.clone());
        }
        Some(entries)
    }

    /// Total size of the entries in `first..=last` that are in memory.
    pub fn bytes_within(&self, first: Index, last: Index) -> usize {
        let skip = self.tail.front().map_or(0, |entry| first.saturating_sub(entry.id.index));
        self.tail
            .iter()
            .skip(skip as usize)
            .take_while(|entry| entry.id.index <= last)
            .map(Entry::size_bytes)
            .sum()
    }

    /// Drops entries up to `through` from memory until the rest fits into `max_bytes`.
    pub fn evict(&mut self, through: Index, max_bytes: usize) {
        while self.tail_bytes > max_bytes && self.tail.front().is_some_and(|entry| entry.id.index <= through)
        {
            self.tail_bytes -= self.tail.pop_front().map_or(0, |entry| entry.size_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Payload;

    fn entry(term: u64, index: Index) -> Entry {
        Entry { id: LogId::new(Term(term), index), payload: Payload::Noop }
    }

    fn log(terms: &[u64]) -> Log {
        let mut log = Log::new(Terms::default(), Vec::new());
        for (i, term) in terms.iter().enumerate() {
            log.push(entry(*term, i as Index + 1));
        }
        log
    }

    #[test]
    fn what_is_truncated_or_cut_leaves_memory() {
        let mut log = log(&[1, 1, 2, 4, 4]);
        log.truncate(5);
        log.cut(LogId::new(Term(1), 2));
        assert_eq!(log.entries(2, 4, usize::MAX), None);
        assert_eq!(log.entries(3, 9, usize::MAX), Some(vec![entry(2, 3), entry(4, 4)]));
        assert_eq!(log.tail_bytes, log.bytes_within(3, 4));
    }

    #[test]
    fn eviction_is_bounded_and_keeps_terms() {
        let mut log = log(&[1, 1, 1, 1]);
        log.evict(2, 0);
        assert_eq!(log.entries(2, 4, usize::MAX), None);
        assert_eq!(log.entries(3, 4, usize::MAX).map(|e| e.len()), Some(2));
        assert_eq!(log.entries(3, 4, 1).map(|e| e.len()), Some(1), "one entry goes however large");
        assert_eq!(log.term_at(1), Some(Term(1)));
    }
}
