//! The conditions of the cluster: its quorum, and whether its data is complete and the same everywhere.

use std::collections::BTreeSet;

use rules::health::{Condition, thresholds::ELECTION_MAX};

use super::{
    boards::{Liveness, MemberLiveness},
    verdicts::{AlertCheck, AlertSubject, Verdicts},
};
use crate::facts::ClusterFacts;

pub fn evaluate(verdicts: &mut Verdicts<'_>, boards: &[MemberLiveness]) {
    let facts = verdicts.facts;
    let cluster = AlertSubject::named(&facts.own_status().cluster_name);
    let saved_since_ms = cluster
        .find(Condition::NoQuorum, &facts.saved_outages)
        .and_then(|saved_outage| saved_outage.since_ms);
    verdicts.add(Condition::NoQuorum, cluster, no_quorum(facts, boards, saved_since_ms));
    verdicts.add(Condition::DataLost, cluster, data_lost(facts));
    verdicts.add(Condition::StatesDiffer, cluster, states_differ(facts));
}

/// Checks whether too many voters are down, or the others fail to elect a leader. `saved_since_ms` is the
/// start of a lost quorum from before this node's restart.
fn no_quorum(facts: &ClusterFacts, boards: &[MemberLiveness], saved_since_ms: Option<u64>) -> AlertCheck {
    let own_name = &facts.own_status().name;
    let mut down: Vec<(Option<u64>, &MemberLiveness)> = Vec::new();
    for board in boards.iter().filter(|board| facts.membership.is_voter(board.id)) {
        if let Liveness::Down { since_ms } = board.state {
            down.push((since_ms, board));
        }
    }
    down.sort_by_key(|(since_ms, _)| *since_ms);

    // The alert dates from the failure that cost the quorum.
    let is_lost_with = |last: &usize| {
        !facts.membership.has_quorum(|id| down[..=*last].iter().all(|(_, board)| board.id != id))
    };
    if let Some(last) = (0..down.len()).find(is_lost_with) {
        let mut names: Vec<&str> = down.iter().map(|(_, board)| board.name.as_str()).collect();
        names.sort_unstable();
        let message = format!(
            "no quorum: {own_name} cannot reach {}, so it cannot store or read anything",
            names.join(", ")
        );
        return AlertCheck::Holds { message, since_ms: down[last].0 };
    }

    if facts.statuses.values().any(|status| status.leader_id != 0) {
        return AlertCheck::Clear;
    }
    if facts.leaderless < ELECTION_MAX {
        return AlertCheck::Unknown;
    }
    let message = format!("no quorum: {own_name} reaches enough boards, but they elect no leader");
    AlertCheck::Holds { message, since_ms: saved_since_ms.or(facts.ago_ms(facts.leaderless)) }
}

/// Checks whether any value has no intact copy on any board.
fn data_lost(facts: &ClusterFacts) -> AlertCheck {
    let statuses = || facts.statuses.values();
    let lost: BTreeSet<_> =
        statuses().flat_map(|status| &status.blobs_lost).map(|lost| &lost.hash[..]).collect();
    // After a restart, a node searches for a while before it knows that a value is lost.
    let is_searching = statuses().any(|status| status.blobs_missing > 0 || status.values_damaged > 0);
    match lost.len() {
        0 if is_searching || facts.serving < ELECTION_MAX => AlertCheck::Unknown,
        0 => AlertCheck::Clear,
        1 => AlertCheck::holds("1 value has no intact copy on any board".into()),
        count => AlertCheck::holds(format!("{count} values have no intact copy on any board")),
    }
}

/// Checks whether the boards' replicated states have diverged.
fn states_differ(facts: &ClusterFacts) -> AlertCheck {
    if facts.statuses.values().any(|status| !status.alarm.is_empty()) {
        return AlertCheck::holds("the boards' data differ, and no majority agrees on what is right".into());
    }

    // The members compare their hashes only every so many entries, which takes long in a quiet cluster.
    let hashed = || facts.statuses.values().filter(|status| !status.state_hash.is_empty());
    for one in hashed() {
        let mut at_same_index = hashed().filter(|other| other.applied_index == one.applied_index);
        if let Some(other) = at_same_index.find(|other| other.state_hash != one.state_hash) {
            return AlertCheck::holds(format!("the data of {} and {} differ", one.name, other.name));
        }
    }

    // Only the board that has noticed a difference reports it, so all must respond to clear the alert.
    let is_complete = facts.membership.members().all(|id| facts.statuses.contains_key(&id));
    if is_complete { AlertCheck::Clear } else { AlertCheck::Unknown }
}
