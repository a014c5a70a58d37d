//! The configuration of a cluster: its voters and learners, and what counts as a quorum.
//!
//! While a membership change is in progress, both the old and the new voters must agree (joint consensus, the
//! paper's section 6); `outgoing` is empty otherwise. Learners receive the log and never count.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    NodeId,
    planted::{Bug, is_planted},
};

/// A configuration of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    /// The voters; in a joint phase, the new ones.
    pub voters: BTreeSet<NodeId>,
    /// The voters before the change in progress; empty outside a joint phase.
    pub outgoing: BTreeSet<NodeId>,
    pub learners: BTreeMap<NodeId, Intent>,
}

/// What becomes of a learner once it has caught up and lacks no blob.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intent {
    /// The learner stays a learner.
    Stay,
    /// The learner becomes an additional voter.
    Promote,
    /// The learner replaces this voter, in one change.
    Replace(NodeId),
}

/// A membership change, as it is requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// A node joins as a learner, or an existing learner gets a new intent.
    AddLearner(NodeId, Intent),
    /// A learner becomes a voter.
    Promote(NodeId),
    /// A learner becomes a voter in place of another.
    Replace { old: NodeId, new: NodeId },
    /// A member leaves, whether voter or learner.
    Remove(NodeId),
}

impl Membership {
    /// A configuration with these voters and no other members.
    pub fn of_voters(voters: impl IntoIterator<Item = NodeId>) -> Membership {
        Membership { voters: voters.into_iter().collect(), ..Membership::default() }
    }

    /// All nodes that receive the log, in order of id.
    pub fn members(&self) -> impl Iterator<Item = NodeId> {
        let all: BTreeSet<NodeId> =
            self.voters.iter().chain(&self.outgoing).chain(self.learners.keys()).copied().collect();
        all.into_iter()
    }

    pub fn contains(&self, id: NodeId) -> bool {
        self.is_voter(id) || self.learners.contains_key(&id)
    }

    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Returns the configuration that `change` leads to at once, or the reason why the change is invalid. A
    /// promotion only records the intent, because the learner has to catch up first.
    pub fn after(&self, change: Change) -> Result<Membership, &'static str> {
        let mut next = self.clone();
        match change {
            Change::AddLearner(id, _) if self.is_voter(id) => return Err("it is a voter already"),
            Change::AddLearner(id, intent) => drop(next.learners.insert(id, intent)),
            Change::Promote(id) => match next.learners.get_mut(&id) {
                Some(intent) => *intent = Intent::Promote,
                None if self.is_voter(id) => return Err("it is a voter already"),
                None => return Err("it is not a member"),
            },
            Change::Replace { old, .. } if !self.voters.contains(&old) => {
                return Err("the one to be replaced is not a voter");
            }
            Change::Replace { old, new } => match next.learners.get_mut(&new) {
                Some(intent) => *intent = Intent::Replace(old),
                None => return Err("its replacement is not a learner"),
            },
            Change::Remove(id) if self.learners.contains_key(&id) => drop(next.learners.remove(&id)),
            Change::Remove(id) if self.voters.contains(&id) => {
                next.voters.remove(&id);
                if next.voters.is_empty() {
                    return Err("it is the last voter");
                }
                // A learner that was to replace this voter can still be promoted.
                next.learners
                    .values_mut()
                    .filter(|intent| **intent == Intent::Replace(id))
                    .for_each(|intent| *intent = Intent::Promote);
                next.enter_joint(self);
            }
            Change::Remove(_) => return Err("it is not a member"),
        }
        Ok(next)
    }

    /// Returns the joint configuration that makes `learner` a voter as its intent says. Returns `None` if the
    /// node is no learner, is to stay one, or is to replace a node that is no voter.
    pub fn promoting(&self, learner: NodeId) -> Option<Membership> {
        let mut next = self.clone();
        match next.learners.remove(&learner)? {
            Intent::Stay => return None,
            Intent::Promote => {}
            // A replacement never increases the number of voters.
            Intent::Replace(old) if !next.voters.remove(&old) => return None,
            // Other learners that were to replace the same voter stay learners.
            Intent::Replace(old) => {
                next.learners
                    .values_mut()
                    .filter(|intent| **intent == Intent::Replace(old))
                    .for_each(|intent| *intent = Intent::Stay);
            }
        }

        next.voters.insert(learner);
        next.enter_joint(self);
        Some(next)
    }

    /// Makes this the joint configuration that follows `before`.
    fn enter_joint(&mut self, before: &Membership) {
        if !is_planted(Bug::SingleStepMembership) {
            self.outgoing = before.voters.clone();
        }
    }

    /// The final configuration that follows this joint one.
    pub fn leave_joint(&self) -> Membership {
        Membership { outgoing: BTreeSet::new(), ..self.clone() }
    }

    /// Whether `id` is a voter. In a joint phase, that includes the outgoing voters.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }

    /// Whether the voters for which `agrees` holds are a quorum: a majority of the new voters and, in a joint
    /// phase, also of the old ones.
    pub fn has_quorum(&self, mut agrees: impl FnMut(NodeId) -> bool) -> bool {
        let mut majority =
            |half: &BTreeSet<NodeId>| half.iter().filter(|id| agrees(**id)).count() > half.len() / 2;
        let incoming = majority(&self.voters);
        incoming
            && (self.outgoing.is_empty() || is_planted(Bug::JointNeedsOnlyNew) || majority(&self.outgoing))
    }

    /// Whether the voters for which `agrees` holds are a majority of the new voters.
    pub fn has_majority_of_new(&self, mut agrees: impl FnMut(NodeId) -> bool) -> bool {
        self.voters.iter().filter(|id| agrees(**id)).count() > self.voters.len() / 2
    }

    /// The highest value that a quorum has reached, given each voter's value. In a joint phase, a majority of
    /// both the old and the new voters must have reached it.
    pub fn quorum_value(&self, mut value_of: impl FnMut(NodeId) -> u64) -> u64 {
        let mut majority_value = |half: &BTreeSet<NodeId>| {
            let mut values: Vec<u64> = half.iter().map(|id| value_of(*id)).collect();
            values.sort_unstable_by(|a, b| b.cmp(a));
            let middle = if is_planted(Bug::StaleQuorumOrder) {
                half.len().saturating_sub(1) / 2
            } else {
                half.len() / 2
            };
            values.get(middle).copied()
        };

        let incoming = majority_value(&self.voters).unwrap_or(0);
        match majority_value(&self.outgoing) {
            Some(outgoing) if !is_planted(Bug::JointNeedsOnlyNew) => incoming.min(outgoing),
            _ => incoming,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().map(|id| NodeId(*id)).collect()
    }

    #[test]
    fn a_quorum_is_more_than_half_of_each_half() {
        let four = Membership::of_voters(ids(&[1, 2, 3, 4]));
        assert!(!four.has_quorum(|id| id.0 <= 2));
        assert!(four.has_quorum(|id| id.0 <= 3));

        let joint = Membership {
            voters: ids(&[1, 2, 3]),
            outgoing: ids(&[3, 4, 5]),
            learners: [(NodeId(6), Intent::Stay)].into(),
        };
        assert!(!joint.has_quorum(|id| id.0 <= 2), "the outgoing half has no say left out");
        assert!(joint.has_quorum(|id| (2..=4).contains(&id.0)));
    }

    #[test]
    fn second_replacement_for_one_voter_stays_a_learner() {
        let wait = [(NodeId(4), Intent::Replace(NodeId(3))), (NodeId(5), Intent::Replace(NodeId(3)))];
        let before = Membership { voters: ids(&[1, 2, 3]), learners: wait.into(), ..Membership::default() };
        let after = before.promoting(NodeId(4)).unwrap();
        assert_eq!((after.voters, after.learners), (ids(&[1, 2, 4]), [(NodeId(5), Intent::Stay)].into()));
    }

    #[test]
    fn the_quorum_value_is_what_a_majority_of_each_half_reached() {
        let three = Membership::of_voters(ids(&[1, 2, 3]));
        assert_eq!(three.quorum_value(|id| [9, 5, 7][id.0 as usize - 1]), 7);
        let two = Membership::of_voters(ids(&[1, 2]));
        assert_eq!(two.quorum_value(|id| [9, 5][id.0 as usize - 1]), 5);
        let joint = Membership { voters: ids(&[1, 2, 3]), outgoing: ids(&[4]), ..Membership::default() };
        assert_eq!(joint.quorum_value(|id| if id.0 == 4 { 3 } else { 8 }), 3);
        assert_eq!(Membership::default().quorum_value(|_| 1), 0);
    }

    /// Node 4 was to replace voter 3, and then voter 3 is removed by hand.
    #[test]
    fn replacement_is_promoted_after_its_voter_is_removed() {
        let new = NodeId(4);
        let three = Membership::of_voters(ids(&[1, 2, 3]));
        let waiting = three.after(Change::AddLearner(new, Intent::Replace(NodeId(3)))).unwrap();
        let without = waiting.after(Change::Remove(NodeId(3))).unwrap().leave_joint();
        assert_eq!(without.promoting(new).unwrap().leave_joint().voters, ids(&[1, 2, 4]));
    }
}
