//! There is at most one leader per term. It is elected by a quorum of votes, which are never changed.

use std::collections::{BTreeMap, BTreeSet};

use raft::{HardState, Membership, NodeId, Term};

use super::{Property, Verdict};

#[derive(Debug, Default)]
pub struct ElectionSafety {
    leaders: BTreeMap<Term, NodeId>,
}

impl ElectionSafety {
    /// Records a new leader, and checks that its own vote is durable and that its term has no other leader.
    /// `disk` has the term and vote that would remain after a power cut.
    pub fn leads(&mut self, term: Term, id: NodeId, disk: HardState) -> Verdict {
        let voted = disk == HardState { term, vote: Some(id) };
        Property::ElectionSafety
            .holds(voted, || format!("{id:?} leads {term:?} while its disk says {disk:?}"))?;

        let first = *self.leaders.entry(term).or_insert(id);
        Property::ElectionSafety.holds(first == id, || format!("{first:?} and {id:?} both lead {term:?}"))
    }

    /// Checks that a leader is a member of some configuration that may be active. `known` has the newest one
    /// that the leader knew to be committed, and the later ones in its log.
    pub fn belongs<'a>(term: Term, id: NodeId, mut known: impl Iterator<Item = &'a Membership>) -> Verdict {
        Property::ElectionSafety.holds(known.any(|membership| membership.contains(id)), || {
            format!("{id:?} leads {term:?} and is no member")
        })
    }

    /// Checks that a leader has the votes of its term on the disks of a quorum. A disk that is already in a
    /// later term, or for which `disk_of` returns `None`, may have held such a vote.
    pub fn elected(
        term: Term,
        id: NodeId,
        membership: &Membership,
        disk_of: impl Fn(NodeId) -> Option<HardState>,
    ) -> Verdict {
        let voted = |disk: HardState| disk.term > term || disk == HardState { term, vote: Some(id) };
        let may_have_voted = |voter: &&NodeId| disk_of(**voter).is_none_or(voted);
        let is_majority =
            |half: &BTreeSet<NodeId>| half.iter().filter(may_have_voted).count() * 2 > half.len();
        let has_quorum = is_majority(&membership.voters)
            && (membership.outgoing.is_empty() || is_majority(&membership.outgoing));

        Property::ElectionSafety.holds(has_quorum, || {
            format!("{id:?} leads {term:?} without the votes of a quorum of {membership:?}")
        })
    }

    /// Checks that a member's term does not decrease, and that a vote does not change within its term.
    pub fn votes(id: NodeId, before: HardState, next: HardState) -> Verdict {
        let is_allowed = next.term > before.term
            || next.term == before.term && before.vote.is_none_or(|vote| next.vote == Some(vote));
        Property::ElectionSafety.holds(is_allowed, || format!("{id:?} goes from {before:?} to {next:?}"))
    }
}
