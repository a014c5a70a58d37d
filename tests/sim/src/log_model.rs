//! A simple model of the log, which defines the effect of a batch in a few lines. It is implemented
//! independently of the storage engines.

use std::collections::VecDeque;

use raft::{Batch, Entry, HardState, Index, LogId, Membership, Payload, Term, Terms};
use storage::{Formation, LogImage};

#[derive(Clone, Debug, Default)]
pub struct LogModel {
    pub hard: HardState,
    /// The position just before the first entry that the log still has.
    pub mark: LogId,
    /// The generation of the state database, which installing a snapshot changes.
    pub generation: u64,
    /// The entries after the mark, without gaps.
    pub entries: VecDeque<Entry>,
    /// The configurations among the entries, by index.
    configs: Vec<(Index, Membership)>,
    /// The configuration at the mark, if it is known.
    base: Option<(Index, Membership)>,
}

impl LogModel {
    /// Applies the parts of a batch in order: hard state, snapshot, truncation, new entries, and the cut of
    /// old ones.
    pub fn apply(&mut self, batch: &Batch) {
        self.hard = batch.hard.unwrap_or(self.hard);

        if let Some(install) = batch.install {
            if self.holds(install.mark) {
                self.drop_through(install.mark);
            } else {
                self.entries.clear();
                self.configs.clear();
                self.mark = install.mark;
            }
            self.generation = install.generation;
        }

        if let Some(from) = batch.truncate {
            self.entries.truncate(from.saturating_sub(self.mark.index + 1) as usize);
            self.configs.retain(|(index, _)| *index < from);
        }

        for entry in &batch.entries {
            assert_eq!(entry.id.index, self.last().index + 1, "a batch continues the log");
            if let Payload::Membership(membership) = &entry.payload {
                self.configs.push((entry.id.index, membership.clone()));
            }
            self.entries.push_back(entry.clone());
        }

        if let Some(cut) = batch.cut {
            assert!(self.holds(cut), "a log is cut at an entry that it holds");
            self.drop_through(cut);
        }
    }

    /// The id of the last entry, or the mark if there are no entries.
    pub fn last(&self) -> LogId {
        self.entries.back().map_or(self.mark, |entry| entry.id)
    }

    pub fn entry(&self, index: Index) -> Option<&Entry> {
        self.entries.get(index.checked_sub(self.mark.index + 1)? as usize)
    }

    pub fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.mark.index {
            Some(self.mark.term)
        } else {
            self.entry(index).map(|entry| entry.id.term)
        }
    }

    /// Whether `id` is an entry of the log, or its mark.
    pub fn holds(&self, id: LogId) -> bool {
        self.term_at(id.index) == Some(id.term)
    }

    /// Whether the log holds the entry, or the state that replaced it includes it.
    pub fn covers(&self, id: LogId) -> bool {
        id.index < self.mark.index || self.holds(id)
    }

    /// The active configuration, which is the newest one, and its index; `None` if none is known.
    pub fn membership(&self) -> Option<&(Index, Membership)> {
        self.configs.last().or(self.base.as_ref())
    }

    /// The active configuration at `index`, and all later ones.
    pub fn memberships_from(&self, index: Index) -> impl Iterator<Item = &Membership> {
        let all = self.base.iter().chain(&self.configs);
        let first = all.clone().map(|(at, _)| *at).filter(|at| *at <= index).max().unwrap_or(0);
        all.filter(move |(at, _)| *at >= first).map(|(_, membership)| membership)
    }

    pub fn configs(&self) -> &[(Index, Membership)] {
        &self.configs
    }

    /// Sets the configuration at the mark, which the entries do not reveal after a start or a snapshot.
    pub fn set_base(&mut self, base: Option<(Index, Membership)>) {
        self.base = base;
    }

    /// Removes everything after an index, as if the disk had lost the end of the log.
    pub fn lose_after(&mut self, index: Index) {
        self.entries.truncate(index.saturating_sub(self.mark.index) as usize);
        self.configs.retain(|(at, _)| *at <= index);
    }

    /// Returns the log as a starting process finds it. Its tail has the newest entries that fit into
    /// `tail_bytes_max`, and always the last one.
    pub fn image(&self, formation: &Formation, tail_bytes_max: usize) -> LogImage {
        let memberships = self.entries.iter().filter_map(|entry| match &entry.payload {
            Payload::Membership(membership) => Some((entry.id, membership.clone())),
            _ => None,
        });

        let mut bytes = 0;
        let tail = self.entries.iter().rev().enumerate().take_while(|(offset, entry)| {
            bytes += entry.size_bytes();
            *offset == 0 || bytes <= tail_bytes_max
        });
        let tail_len = tail.count();

        LogImage {
            hard: self.hard,
            mark: self.mark,
            generation: self.generation,
            last: self.last(),
            terms: Terms::of(self.mark, self.entries.iter().map(|entry| entry.id)).into_runs(),
            tail: self.entries.iter().skip(self.entries.len() - tail_len).cloned().collect(),
            memberships: memberships.collect(),
            formation: formation.clone(),
        }
    }

    /// Returns as many of the entries `first..=last` as fit into `max_bytes`, but at least one. The result is
    /// empty if the log does not have `first`.
    pub fn read(&self, first: Index, last: Index, max_bytes: usize) -> Vec<Entry> {
        let Some(skip) = first.checked_sub(self.mark.index + 1) else { return Vec::new() };
        let mut bytes = 0;
        let wanted = self.entries.iter().skip(skip as usize).take_while(|entry| {
            let is_first = bytes == 0;
            bytes += entry.size_bytes();
            entry.id.index <= last && (is_first || bytes <= max_bytes)
        });
        wanted.cloned().collect()
    }

    /// Drops the entries up to and including `mark`, which becomes the log's mark.
    fn drop_through(&mut self, mark: LogId) {
        while self.entries.front().is_some_and(|entry| entry.id.index <= mark.index) {
            self.entries.pop_front();
        }
        while self.configs.first().is_some_and(|(index, _)| *index <= mark.index) {
            self.base = Some(self.configs.remove(0));
        }
        self.mark = mark;
    }
}
