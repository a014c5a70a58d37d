//! Describes each board. Its state and its role agree with the alerts of the same report.

use proto::v1::StatusResponse;
use raft::NodeId;
use rules::health::Condition;

use super::{boards, verdicts::AlertSubject};
use crate::{
    board::{Board, BoardReadings, BoardRole, BoardState},
    facts::ClusterFacts,
    report::Report,
};

/// Returns a description of each member, sorted by name.
pub fn describe(facts: &ClusterFacts, report: &Report, members: Vec<boards::MemberLiveness>) -> Vec<Board> {
    // The latest term decides, because a deposed leader may still believe that it leads.
    let newest = facts.statuses.values().max_by_key(|status| (status.term, status.leader_id));
    let leader = if report.has_quorum { newest.map(|status| NodeId(status.leader_id)) } else { None };

    let board = |boards::MemberLiveness { id, name, .. }| {
        let status = facts.statuses.get(&id);
        let outage = AlertSubject { name: &name, node: Some(id) }.find(Condition::BoardDown, &report.alerts);
        let (state, since_ms) = match (status, outage) {
            (Some(status), _) => (BoardState::Up, up_since_ms(facts, status)),
            (None, Some(outage)) => (BoardState::Down, outage.since_ms),
            (None, None) => (BoardState::Unresponsive, None),
        };
        let role = if !facts.membership.is_voter(id) {
            BoardRole::Learner
        } else if leader == Some(id) && state != BoardState::Down {
            BoardRole::Leader
        } else {
            BoardRole::Voter
        };
        Board { id, name, role, state, since_ms, readings: status.map(readings) }
    };

    let mut boards: Vec<Board> = members.into_iter().map(board).collect();
    boards.sort_by(|a, b| a.name.cmp(&b.name));
    boards
}

/// Returns since when a board has been up: the later of its start and the end of its last outage. Both are
/// needed, because a short restart leaves no incident, and a network outage does not reset the uptime.
fn up_since_ms(facts: &ClusterFacts, status: &StatusResponse) -> Option<u64> {
    let now_ms = facts.now()?.ms;
    let started_ms = status.health.map(|health| now_ms.saturating_sub(health.uptime_s.saturating_mul(1_000)));
    let returned_ms = facts.returned_ms.get(&NodeId(status.node_id)).copied().filter(|ms| *ms <= now_ms);
    started_ms.max(returned_ms)
}

fn readings(status: &StatusResponse) -> BoardReadings {
    BoardReadings {
        version: status.version.clone(),
        free_bytes: status.free_bytes,
        available_bytes: status.available_bytes(),
        full_in_s: status.full_in_s,
        refill: status.refill,
        health: status.health,
        shared: status.shared.clone(),
    }
}
