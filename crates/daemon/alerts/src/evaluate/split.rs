//! A *split*: two clusters serve, one on each side of a `cluster recover`.
//!
//! The alert begins when both have a leader. It lasts while any board of the other side runs, because the
//! owner moves the boards one by one, and the first move may already cost the old cluster its leader.

use std::collections::BTreeMap;

use proto::v1::{Role, SplitBoard, StatusResponse, split_board::Side};
use rules::health::{Condition, thresholds::SPLIT_SEARCH_S};

use super::verdicts::{AlertCheck, AlertSubject, Verdicts};
use crate::facts::ClusterFacts;

/// The most boards of one side that the message names, so that it fits into an incident.
pub(super) const NAMED_BOARDS_MAX: usize = 5;

/// Checks `cluster-split`.
pub fn evaluate(verdicts: &mut Verdicts<'_>) {
    let facts = verdicts.facts;
    let subject = AlertSubject::named(&facts.own_status().cluster_name);
    let is_open = verdicts.open(Condition::ClusterSplit, subject).is_some();

    // Only a leader's own word counts, because a removed board still remembers its last leader.
    let has_leader = facts.statuses.values().any(|status| status.role() == Role::Leader);
    let do_both_serve = has_leader && sightings(facts).any(|board| board.may_lead);
    let has_just_started =
        facts.own_status().health.as_ref().is_some_and(|health| health.uptime_s < SPLIT_SEARCH_S);

    let verdict = if do_both_serve || (is_open && sightings(facts).next().is_some()) {
        AlertCheck::holds(describe(facts))
    } else if is_open && has_just_started {
        AlertCheck::Unknown
    } else {
        AlertCheck::Clear
    };
    verdicts.add(Condition::ClusterSplit, subject, verdict);
}

/// The boards of the other side, once for each member that sees them.
fn sightings(facts: &ClusterFacts) -> impl Iterator<Item = &SplitBoard> {
    facts.statuses.values().flat_map(|status| &status.split_boards)
}

/// Returns the alert's message, which says which boards must join which. Both clusters notify the same
/// receivers under the same name, so it names the boards of both sides.
fn describe(facts: &ClusterFacts) -> String {
    let others: BTreeMap<u64, &SplitBoard> = sightings(facts).map(|board| (board.node_id, board)).collect();
    let theirs = list(others.values().map(|board| format!("{} at {}", board.name, board.address)));
    let members = facts.own_status().members.iter().filter(|member| !others.contains_key(&member.node_id));
    let ours = list(members.map(|member| member.name.clone()));

    // If two boards were recovered, each sees old boards, but also the other one, which is not old.
    let sees_only_old_boards = |status: &StatusResponse| {
        !status.split_boards.is_empty() && status.split_boards.iter().all(|board| board.side() == Side::Old)
    };
    let (old, recovered) = if sightings(facts).any(|board| board.side() == Side::Recovered) {
        (ours, theirs)
    } else if facts.statuses.values().any(sees_only_old_boards) {
        (theirs, ours)
    } else {
        return format!(
            "since a recovery, two clusters store separately: one on {ours}, and one on {theirs}; choose the \
             one that stays, and let the other's boards join it"
        );
    };
    // Once other boards have joined the recovered one, the owner has chosen.
    let way_back = if recovered.contains(',') {
        String::new()
    } else {
        format!(". To keep the old cluster instead, switch {recovered} off")
    };
    format!(
        "since a recovery, two clusters store separately; the old boards ({old}) must join the recovered \
         cluster ({recovered}){way_back}"
    )
}

/// Joins the boards with commas, in order.
fn list(boards: impl Iterator<Item = String>) -> String {
    let mut boards: Vec<String> = boards.collect();
    boards.sort();
    if boards.len() > NAMED_BOARDS_MAX {
        boards.truncate(NAMED_BOARDS_MAX);
        boards.push("and more".into());
    }
    boards.join(", ")
}
