//! Detects members whose states have diverged. Each member reports the hash that its state had at the newest
//! index that is a multiple of `HASH_PERIOD`, and the leader compares the hashes.
//!
//! Invariants:
//! - the hash that a majority of all voters has is right. A member with another hash at the same index has a
//!   wrong state and becomes suspect;
//! - without such a majority no member is blamed: an alarm is raised, and people decide.

use std::collections::{BTreeMap, VecDeque};

use raft::{Index, Membership, NodeId, StateHash};

/// How many of its own hashes a member remembers, to compare them with the majority's hash that the leader
/// reports.
const OWN_MAX: usize = 16;
/// The leader keeps the reports for this many indexes, and drops those for older ones.
const REPORTED_INDEXES_MAX: usize = 4;

/// This member's recent state hashes and, on the leader, those that the members have reported.
#[derive(Clone, Debug, Default)]
pub struct StateHashes {
    own: VecDeque<StateHash>,
    reports_by_index: BTreeMap<Index, BTreeMap<NodeId, u64>>,
}

/// The result of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HashComparison {
    /// A majority of the voters has this hash.
    Agreed(StateHash),
    /// All voters have reported, and no majority agrees.
    Discord(Index),
}

impl StateHashes {
    pub fn record_own(&mut self, hash: StateHash) {
        self.own.push_back(hash);
        if self.own.len() > OWN_MAX {
            self.own.pop_front();
        }
    }

    /// Returns this member's own newest hash.
    pub fn newest(&self) -> Option<StateHash> {
        self.own.back().copied()
    }

    /// Whether the majority's hash differs from this member's hash at the same index.
    pub fn contradicts(&self, agreed: StateHash) -> bool {
        self.own.iter().any(|own| own.index == agreed.index && own.digest != agreed.digest)
    }

    /// Records the hash that a member has reported to this leader.
    pub fn report(&mut self, from: NodeId, hash: StateHash) {
        self.reports_by_index.entry(hash.index).or_default().insert(from, hash.digest);
        if self.reports_by_index.len() > REPORTED_INDEXES_MAX {
            self.reports_by_index.pop_first();
        }
    }

    /// Compares the hashes at the newest index that has enough reports for a verdict; `None` if no index has.
    pub fn compare(&self, membership: &Membership) -> Option<HashComparison> {
        self.reports_by_index.iter().rev().find_map(|(index, reports)| {
            let has_majority = |digest: u64| membership.has_quorum(|id| reports.get(&id) == Some(&digest));
            if let Some(digest) = reports.values().copied().find(|digest| has_majority(*digest)) {
                return Some(HashComparison::Agreed(StateHash { index: *index, digest }));
            }

            let all_reported =
                membership.voters.iter().chain(&membership.outgoing).all(|id| reports.contains_key(id));
            all_reported.then_some(HashComparison::Discord(*index))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hash(index: Index, digest: u64) -> StateHash {
        StateHash { index, digest }
    }

    #[test]
    fn a_majority_of_all_voters_is_right_and_fewer_are_an_alarm() {
        let three = Membership::of_voters([1, 2, 3].map(NodeId));
        let mut hashes = StateHashes::default();
        hashes.report(NodeId(1), hash(8, 5));
        hashes.report(NodeId(2), hash(8, 6));
        assert_eq!(hashes.compare(&three), None, "one is still to speak");
        hashes.report(NodeId(3), hash(8, 6));
        assert_eq!(hashes.compare(&three), Some(HashComparison::Agreed(hash(8, 6))));
        hashes.report(NodeId(3), hash(8, 7));
        assert_eq!(hashes.compare(&three), Some(HashComparison::Discord(8)));
    }

    #[test]
    fn who_differs_from_the_majority_knows_it() {
        let mut hashes = StateHashes::default();
        hashes.record_own(hash(8, 5));
        assert!(
            !hashes.contradicts(hash(8, 5))
                && !hashes.contradicts(hash(16, 1))
                && hashes.contradicts(hash(8, 6))
        );
    }
}
