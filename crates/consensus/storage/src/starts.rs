//! Detects an *old copy*: a data directory that was put back from an image, and so lacks what its node has
//! acknowledged since (safety rule 9). Pure.
//!
//! Such a directory is consistent in itself, so only other nodes can tell. Each node keeps a [`StartHistory`],
//! and sends it when it opens a stream. The receiver is a [`Witness`]: it remembers the history, and refuses a
//! later one that does not continue it.
//!
//! - A directory that keeps what it synced is never refused, provided that its node sends only synced histories.
//! - A refused history is not remembered, so a copy does not turn the witness against its original.

use std::collections::{BTreeMap, BTreeSet};

use raft::{
    NodeId,
    planted::{Bug, is_planted},
};

/// How many starts a history holds. A witness that has missed more gives no verdict.
pub const STARTS_MAX: usize = 64;

/// The latest starts of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartHistory {
    /// A random id, which changes when the history is lost. Histories of different series say nothing about
    /// each other.
    series: u64,
    /// The number of starts in this series.
    count: u64,
    /// The random number of each of the latest starts, the newest last.
    boots: Vec<u64>,
}

impl StartHistory {
    /// Returns `previous` with the start `boot` added. Without a previous history, begins a new series.
    pub fn after(previous: Option<&StartHistory>, boot: u64) -> StartHistory {
        let Some(StartHistory { series, count, boots }) = previous else {
            return StartHistory { series: boot, count: 1, boots: vec![boot] };
        };
        let kept = &boots[boots.len().saturating_sub(STARTS_MAX - 1)..];
        StartHistory { series: *series, count: count + 1, boots: [kept, &[boot]].concat() }
    }

    /// Reverses [`StartHistory::to_parts`]. Returns `None` if no node can have such a history.
    pub fn from_parts((series, count, boots): (u64, u64, Vec<u64>)) -> Option<StartHistory> {
        let is_valid = (1..=STARTS_MAX).contains(&boots.len()) && boots.len() as u64 <= count;
        is_valid.then_some(StartHistory { series, count, boots })
    }

    /// Returns the series, the number of its starts, and the random numbers of the latest ones.
    pub fn to_parts(&self) -> (u64, u64, Vec<u64>) {
        (self.series, self.count, self.boots.clone())
    }

    /// Returns the random number of the start with this count; `None` if the history does not have it.
    fn boot_at(&self, count: u64) -> Option<u64> {
        let later_starts = usize::try_from(self.count.checked_sub(count)?).ok()?;
        self.boots.iter().rev().nth(later_starts).copied()
    }

    /// Returns whether the process `boot`, which has sent this history, lacks the newest start in `known`.
    fn is_old_copy(&self, boot: u64, known: &StartHistory) -> bool {
        if self.series != known.series {
            false
        } else if self.count >= known.count {
            self.boot_at(known.count).is_some_and(|boot| Some(boot) != known.boot_at(known.count))
        } else {
            // If the process of an earlier start still runs, then the later starts are those of its copy.
            known.boot_at(self.count) != Some(boot)
        }
    }
}

/// The sender of a stream runs on an old copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OldCopy;

/// Identifies a stream that a [`Witness`] has accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamId(u64);

/// What one node knows of the starts of the others.
#[derive(Clone, Debug, Default)]
pub struct Witness {
    known: BTreeMap<NodeId, StartHistory>,
    /// The sender of each open stream, and its history if it has sent one.
    streams: BTreeMap<StreamId, (NodeId, Option<StartHistory>)>,
    opened_streams: u64,
    /// The nodes of which only an old copy has been heard lately.
    old_copies: BTreeSet<NodeId>,
}

impl Witness {
    pub fn new(known: BTreeMap<NodeId, StartHistory>) -> Witness {
        Witness { known, ..Witness::default() }
    }

    /// Accepts or refuses a stream from the process `boot` of node `from`. An accepted one must be closed.
    pub fn open(
        &mut self,
        from: NodeId,
        boot: u64,
        history: Option<StartHistory>,
    ) -> Result<StreamId, OldCopy> {
        let pair = history.as_ref().zip(self.known.get(&from));
        if pair.is_some_and(|(history, known)| history.is_old_copy(boot, known))
            && !is_planted(Bug::OldCopyVotes)
        {
            if self.streams.values().all(|(sender, _)| *sender != from) {
                self.old_copies.insert(from);
            }
            return Err(OldCopy);
        }

        self.opened_streams += 1;
        let stream = StreamId(self.opened_streams);
        self.streams.insert(stream, (from, history));
        self.old_copies.remove(&from);

        // If an earlier start still has a stream, this one may be a copy that was made while the node ran.
        let histories = self.streams.values().filter(|(sender, _)| *sender == from);
        if let Some(history) = histories.flat_map(|(_, history)| history).min_by_key(|history| history.count)
        {
            self.known.insert(from, history.clone());
        }
        Ok(stream)
    }

    pub fn close(&mut self, stream: StreamId) {
        self.streams.remove(&stream).expect("each stream is closed once");
    }

    /// Forgets the nodes that are no members, and have no stream.
    pub fn retain(&mut self, is_member: impl Fn(NodeId) -> bool) {
        let Witness { known, streams, old_copies, .. } = self;
        known.retain(|node, _| is_member(*node) || streams.values().any(|(sender, _)| sender == node));
        old_copies.retain(|node| known.contains_key(node));
    }

    /// Returns the histories that must outlast a restart.
    pub fn known(&self) -> &BTreeMap<NodeId, StartHistory> {
        &self.known
    }

    /// Returns whether an old copy of this node was refused, and the node itself has not been heard since.
    pub fn has_refused(&self, node: NodeId) -> bool {
        self.old_copies.contains(&node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId(2);

    fn history(boots: impl IntoIterator<Item = u64>) -> Option<StartHistory> {
        boots.into_iter().fold(None, |previous, boot| Some(StartHistory::after(previous.as_ref(), boot)))
    }

    fn knowing(boots: impl IntoIterator<Item = u64>) -> Witness {
        Witness::new([(PEER, history(boots).unwrap())].into())
    }

    #[test]
    fn a_copy_is_refused_however_often_it_starts_and_its_original_is_not() {
        let mut witness = knowing([1, 2, 3]);
        for boots in [&[1, 9][..], &[1, 2, 9], &[1, 2, 8, 9]] {
            assert_eq!(witness.open(PEER, 9, history(boots.to_vec())), Err(OldCopy));
        }
        assert_eq!(witness.open(PEER, 9, history([1, 2])), Err(OldCopy), "on a full disk");
        assert!(witness.has_refused(PEER));

        witness.open(PEER, 4, history(1..=4)).unwrap();
        assert_eq!(witness.open(PEER, 9, history([1, 9])), Err(OldCopy));
        assert!(!witness.has_refused(PEER), "the original runs");
    }

    #[test]
    fn there_is_no_verdict_beyond_the_history_or_its_series() {
        let copy = |starts: usize| history([1].into_iter().chain((100..).take(starts)));
        assert_eq!(knowing([1, 2]).open(PEER, 9, copy(STARTS_MAX)), Err(OldCopy));
        assert!(knowing([1, 2]).open(PEER, 9, copy(STARTS_MAX + 1)).is_ok());
        assert!(knowing([1, 2]).open(PEER, 9, history([9])).is_ok());
        assert!(knowing([1, 2]).open(PEER, 9, None).is_ok());
    }

    #[test]
    fn a_copy_of_a_running_node_does_not_replace_it() {
        let mut witness = Witness::default();
        let original = witness.open(PEER, 2, history([1, 2])).unwrap();
        witness.open(PEER, 9, history([1, 2, 9])).unwrap();
        witness.close(original);
        assert!(witness.open(PEER, 3, history(1..=3)).is_ok());
    }

    #[test]
    fn a_running_node_is_accepted_after_its_copy() {
        let mut witness = knowing([1, 2, 9]);
        let original = witness.open(PEER, 2, history([1, 2])).unwrap();
        witness.close(original);
        assert!(witness.open(PEER, 3, history(1..=3)).is_ok());
    }

    #[test]
    fn only_members_and_senders_are_remembered() {
        let mut witness = knowing([1]);
        witness.open(NodeId(3), 1, history([1])).unwrap();
        witness.retain(|_| false);
        assert!(witness.known().keys().eq(&[NodeId(3)]));
    }

    #[test]
    fn impossible_histories_are_rejected() {
        for (count, boots) in [(1, 0), (1, 2), (100, STARTS_MAX + 1)] {
            assert_eq!(StartHistory::from_parts((7, count, vec![7; boots])), None);
        }
        let longest = history(0..100).unwrap();
        assert_eq!(StartHistory::from_parts(longest.to_parts()), Some(longest));
    }
}
