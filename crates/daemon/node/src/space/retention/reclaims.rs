//! Tracks the deletions whose space is not free on every disk yet. Pure.
//!
//! The planner counts these bytes as free, so that it never evicts twice for one shortage. A deletion is
//! *pending* until every disk that counts (see `fit`) has reclaimed it. A voter is *paused* while it applies
//! no entries, because it is stalled or fetches a snapshot. It does not count then, so the deletions that it
//! *misses* are remembered for it alone.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use raft::{Index, NodeId};
use tokio::time::Instant;

/// The most deletions that a list tracks individually; older ones are merged.
const DELETIONS_MAX: usize = 64;

#[derive(Debug, Default)]
pub struct Reclaims {
    pending: Deletions,
    missed: BTreeMap<NodeId, MissedDeletions>,
}

#[derive(Debug, Default)]
struct MissedDeletions {
    deletions: Deletions,
    /// The voter was paused at its last report. It stays so while it is off, as for the restart that frees
    /// its disk.
    is_paused: bool,
}

/// Deletions in the order of the log.
#[derive(Debug, Default)]
struct Deletions(VecDeque<Deletion>);

/// One deletion, or several that were merged.
#[derive(Clone, Copy, Debug)]
struct Deletion {
    /// The state had applied the last of these deletions at this index.
    through: Index,
    bytes: u64,
    deleted_at: Instant,
}

impl Reclaims {
    /// Records a deletion that frees `bytes`, and that the state had applied at the index `through`.
    pub fn record_deletion(&mut self, bytes: u64, through: Index, now: Instant) {
        let deletion = Deletion { through, bytes, deleted_at: now };
        self.pending.push(deletion);
        for missed in self.missed.values_mut().filter(|missed| missed.is_paused) {
            missed.deletions.push(deletion);
        }
    }

    /// Records whether a member is paused, and up to which entry it has reclaimed the deletions.
    pub fn record_report(&mut self, id: NodeId, is_paused: bool, reclaimed_index: Index) {
        let missed = self.missed.entry(id).or_default();
        missed.is_paused = is_paused;
        if is_paused {
            for deletion in self.pending.after(missed.deletions.last_index()) {
                missed.deletions.push(*deletion);
            }
        }

        missed.deletions.0.retain(|deletion| deletion.through > reclaimed_index);
        if !is_paused && missed.deletions.0.is_empty() {
            self.missed.remove(&id);
        }
    }

    pub fn pending_bytes_after(&self, index: Index) -> u64 {
        self.pending.bytes_after(index)
    }

    /// Returns the bytes that a member has yet to reclaim, pending ones included. Returns `None` if it is not
    /// paused and has no missed deletions left.
    pub fn bytes_with_missed(&self, id: NodeId, reclaimed_index: Index) -> Option<u64> {
        let missed = &self.missed.get(&id)?.deletions;
        let later_bytes = self.pending.bytes_after(reclaimed_index.max(missed.last_index()));
        Some(missed.bytes_after(reclaimed_index) + later_bytes)
    }

    /// Removes the oldest pending deletion if it is not after `reclaimed_index`, and returns how long it was
    /// pending.
    pub fn pop_reclaimed(&mut self, reclaimed_index: Index, now: Instant) -> Option<Duration> {
        let oldest = self.pending.0.pop_front_if(|oldest| oldest.through <= reclaimed_index)?;
        Some(now.duration_since(oldest.deleted_at))
    }
}

impl Deletions {
    fn push(&mut self, deletion: Deletion) {
        match self.0.back_mut() {
            // The deletions of one pass share their time, and are reclaimed together.
            Some(last) if last.deleted_at == deletion.deleted_at => {
                last.bytes += deletion.bytes;
                last.through = deletion.through;
            }
            _ => self.0.push_back(deletion),
        }

        if self.0.len() > DELETIONS_MAX
            && let Some(first) = self.0.pop_front()
        {
            self.0[0].bytes += first.bytes;
        }
    }

    fn last_index(&self) -> Index {
        self.0.back().map_or(0, |last| last.through)
    }

    fn after(&self, index: Index) -> impl Iterator<Item = &Deletion> {
        self.0.iter().filter(move |deletion| deletion.through > index)
    }

    fn bytes_after(&self, index: Index) -> u64 {
        self.after(index).map(|deletion| deletion.bytes).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_pause_keeps_every_missed_byte_in_bounded_memory() {
        let voter = NodeId(3);
        let last = 3 * DELETIONS_MAX as u64;
        let start = Instant::now();
        let mut reclaims = Reclaims::default();
        for index in 1..=last {
            let now = start + Duration::from_secs(index);
            reclaims.record_deletion(1, index, now);
            reclaims.record_report(voter, true, 0);
            reclaims.pop_reclaimed(index - 1, now);
        }
        assert_eq!(reclaims.missed[&voter].deletions.0.len(), DELETIONS_MAX);

        reclaims.record_report(voter, false, 0);
        assert_eq!(reclaims.bytes_with_missed(voter, 0), Some(last));
        assert_eq!(reclaims.bytes_with_missed(voter, last - 2), Some(2));
        reclaims.record_report(voter, false, last);
        assert_eq!(reclaims.bytes_with_missed(voter, last), None);
    }
}
