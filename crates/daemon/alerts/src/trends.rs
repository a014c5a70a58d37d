//! Times the problems that persist over several polls of the boards: failover problems, and members that stay
//! behind. Times come from this node's monotonic clock. Does no I/O.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use proto::v1::StatusResponse;
use raft::{Index, NodeId};
use rules::health::is_far_behind;

use crate::failover_facts::{FailoverProblemId, failover_problems};

/// After a longer pause between two polls, all timers restart, because nothing is known about the time in
/// between. Such pauses are normal on a follower, which may poll only when it is asked.
const POLL_PAUSE_MAX: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub struct Trends {
    polled_at: Option<Instant>,
    problems_since: BTreeMap<FailoverProblemId, Instant>,
    targets: BTreeMap<NodeId, CatchUpTarget>,
}

/// The index that a member must apply to have caught up: the cluster's commit index at the time `since`. The
/// target stays fixed until then, so a stuck member is noticed at any rate of writes.
#[derive(Clone, Copy, Debug)]
struct CatchUpTarget {
    index: Index,
    since: Instant,
    /// Whether the member had caught up at the last poll, which then set this new target.
    has_caught_up: bool,
}

impl Trends {
    /// Updates the timers with the statuses from one poll.
    pub fn observe(&mut self, statuses: &BTreeMap<NodeId, StatusResponse>, now: Instant) {
        if self.polled_at.is_some_and(|polled_at| now - polled_at > POLL_PAUSE_MAX) {
            *self = Trends::default();
        }
        self.polled_at = Some(now);

        let with_start = |id| (id, self.problems_since.get(&id).copied().unwrap_or(now));
        self.problems_since = failover_problems(statuses).into_keys().map(with_start).collect();

        let commit = statuses.values().map(|status| status.commit_index).max().unwrap_or(0);
        let next_target = |(id, status): (&NodeId, &StatusResponse)| {
            let new = CatchUpTarget { index: commit, since: now, has_caught_up: false };
            let current = self.targets.get(id).copied().unwrap_or(new);
            let is_near = !is_far_behind(commit.saturating_sub(status.applied_index));
            let has_caught_up =
                is_near && status.applied_index >= current.index && !stays_behind(statuses, *id);
            (*id, CatchUpTarget { has_caught_up, ..if has_caught_up { new } else { current } })
        };
        self.targets = statuses.iter().map(next_target).collect();
    }

    /// Returns for how long each current failover problem has lasted.
    pub fn problem_ages(&self, now: Instant) -> BTreeMap<FailoverProblemId, Duration> {
        self.problems_since.iter().map(|(id, since)| (*id, now - *since)).collect()
    }

    /// Returns the members that were behind at the last poll, each with the age of its target.
    pub fn behind(&self, now: Instant) -> BTreeMap<NodeId, Duration> {
        let behind = self.targets.iter().filter(|(_, target)| !target.has_caught_up);
        behind.map(|(id, target)| (*id, now - target.since)).collect()
    }
}

/// Whether the leader reports that the member stays behind. Such a member also does not count towards the
/// boards that the cluster "can lose".
fn stays_behind(statuses: &BTreeMap<NodeId, StatusResponse>, id: NodeId) -> bool {
    let mut members = statuses.values().flat_map(|status| &status.members);
    members.any(|member| member.node_id == id.0 && member.stays_behind)
}

#[cfg(test)]
mod tests {
    use proto::v1::SharedEndpoint;
    use rules::health::{Condition, thresholds::FAR_BEHIND_ENTRIES};

    use super::*;

    /// For how long a member is behind after a minute of polls. Both functions map seconds to an index.
    fn behind_s(commit: fn(u64) -> u64, applied: fn(u64) -> u64) -> Option<u64> {
        let mut trends = Trends::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        for now_s in (0..=60).step_by(5) {
            let commit_index = commit(now_s);
            let applied_index = applied(now_s);
            let status = StatusResponse { commit_index, applied_index, ..StatusResponse::default() };
            trends.observe(&[(NodeId(1), status)].into(), at(now_s));
        }
        trends.behind(at(60)).get(&NodeId(1)).map(Duration::as_secs)
    }

    #[test]
    fn member_is_behind_if_it_is_stuck_or_far() {
        assert_eq!(behind_s(|_| 7, |_| 7), None);
        assert_eq!(behind_s(|_| 7, |_| 6), Some(60));
        assert_eq!(behind_s(|s| 500 * s + FAR_BEHIND_ENTRIES, |s| 500 * s), None);
        assert_eq!(behind_s(|s| 500 * s + FAR_BEHIND_ENTRIES + 1, |s| 500 * s), Some(60));
    }

    #[test]
    fn member_is_behind_while_the_leader_says_so() {
        for stays_behind in [false, true] {
            let members = vec![proto::v1::Member { node_id: 2, stays_behind, ..Default::default() }];
            let leader = StatusResponse { members, ..StatusResponse::default() };
            let mut trends = Trends::default();
            trends.observe(
                &[(NodeId(1), leader), (NodeId(2), StatusResponse::default())].into(),
                Instant::now(),
            );
            assert_eq!(trends.behind(Instant::now()).contains_key(&NodeId(2)), stays_behind);
        }
    }

    #[test]
    fn two_moves_of_the_address_are_no_long_absence() {
        let mut trends = Trends::default();
        let start = Instant::now();
        let mut unheld_s = |at_s, holds_address| {
            let shared = SharedEndpoint { address: "192.0.2.50".into(), holds_address, ..Default::default() };
            let status = StatusResponse { shared: Some(shared), ..StatusResponse::default() };
            let now = start + Duration::from_secs(at_s);
            trends.observe(&[(NodeId(1), status)].into(), now);
            trends.problem_ages(now).get(&(Condition::AddressUnheld, None)).map_or(0, Duration::as_secs)
        };

        let polls = [(0, false), (30, false), (61, false), (66, true), (71, false)];
        assert_eq!(polls.map(|(at_s, is_held)| unheld_s(at_s, is_held)), [0, 30, 0, 0, 0]);
    }
}
