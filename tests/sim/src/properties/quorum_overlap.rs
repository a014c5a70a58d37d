//! Any quorum of a configuration shares a member with any quorum of the previous one. Only one change is made
//! at a time. Every member uses the newest configuration in its own log. A learner that becomes a voter has
//! caught up.

use std::collections::BTreeSet;

use raft::{Index, LogId, Membership, NodeId};

use super::{Property, Verdict};

/// Checks a configuration that a leader appends after `before`, while its commit index is `commit`.
pub fn quorum_overlap(before: &(Index, Membership), next: &Membership, commit: Index) -> Verdict {
    let (at, before) = before;
    Property::QuorumOverlap
        .holds(*at <= commit, || format!("{next:?} is begun while {before:?} at {at} is in doubt"))?;

    // Try every split of the voters in two: the sides must never be an old and a new quorum.
    let all: Vec<NodeId> =
        before.members().chain(next.members()).collect::<BTreeSet<_>>().into_iter().collect();
    let all: Vec<NodeId> = all.into_iter().filter(|id| before.is_voter(*id) || next.is_voter(*id)).collect();
    for subset in 0_u32..1 << all.len() {
        let (with, without): (Vec<_>, Vec<_>) =
            all.iter().enumerate().partition(|(index, _)| subset & 1 << index != 0);
        let are_disjoint_quorums = is_quorum(before, &with) && is_quorum(next, &without);
        Property::QuorumOverlap
            .holds(!are_disjoint_quorums, || format!("{before:?} and {next:?} can decide apart: {with:?}"))?;
    }

    let has_no_voter = next.voters.is_empty();
    Property::QuorumOverlap.holds(!has_no_voter, || format!("{next:?} has no voter"))
}

/// Checks that a member uses the newest configuration in its log, if that is known.
pub fn active_configuration(
    id: NodeId,
    in_log: Option<&(Index, Membership)>,
    in_use: &Membership,
) -> Verdict {
    let same = in_log.is_none_or(|(_, membership)| membership == in_use);
    Property::QuorumOverlap.holds(same, || format!("{id:?} goes by {in_use:?}, its log says {in_log:?}"))
}

/// Checks that a learner that becomes a voter has `term_start`, the first entry of the leader's term.
pub fn caught_up(id: NodeId, term_start: LogId, is_on_disk: bool) -> Verdict {
    Property::QuorumOverlap
        .holds(is_on_disk, || format!("{id:?} becomes a voter without {term_start} on its disk"))
}

fn is_quorum(membership: &Membership, nodes: &[(usize, &NodeId)]) -> bool {
    let majority =
        |half: &BTreeSet<NodeId>| nodes.iter().filter(|(_, id)| half.contains(id)).count() * 2 > half.len();
    majority(&membership.voters) && (membership.outgoing.is_empty() || majority(&membership.outgoing))
}
