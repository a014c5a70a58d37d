//! The conditions under which cameras store nothing, or would not after a failover.

use std::{collections::BTreeMap, time::Duration};

use proto::v1::{Member, StatusResponse, UploadOutcomes};
use rules::health::{
    Condition,
    thresholds::{
        CONTESTED, FORGOTTEN, UNABLE, UNANNOUNCED, UNHELD, UNUSABLE, UPLOAD_FAILURE_RECENT_MS,
        UPLOADS_FAILING_MS,
    },
};

use super::{
    boards::{Liveness, MemberLiveness},
    verdicts::{AlertCheck, AlertSubject, Verdicts},
};
use crate::{
    facts::ClusterFacts,
    failover_facts::{FailoverProblemId, failover_problems},
};

pub fn evaluate(verdicts: &mut Verdicts<'_>, boards: &[MemberLiveness]) {
    let facts = verdicts.facts;
    let cluster = AlertSubject::named(&facts.own_status().cluster_name);
    let is_complete = boards.iter().all(|board| board.state != Liveness::Unknown);
    verdicts.add(Condition::UploadsFailing, cluster, if_known(facts, is_complete, uploads_failing(facts)));

    let problems = failover_problems(&facts.statuses);
    for (condition, limit) in [
        (Condition::AddressUnheld, UNHELD),
        (Condition::SettingsForgotten, FORGOTTEN),
        (Condition::AddressContested, CONTESTED),
        (Condition::NameUnannounced, UNANNOUNCED),
    ] {
        let check = check_lasting(facts, &problems, (condition, None), limit);
        verdicts.add(condition, cluster, if_known(facts, is_complete, check));
    }

    for board in boards {
        let subject = AlertSubject { name: &board.name, node: Some(board.id) };
        for (condition, limit) in
            [(Condition::CannotTakeOver, UNABLE), (Condition::SettingUnusable, UNUSABLE)]
        {
            let check = check_lasting(facts, &problems, (condition, subject.node), limit);
            verdicts.add(condition, subject, if_known(facts, board.state == Liveness::Up, check));
        }
    }
}

/// Returns `check` if it can be trusted, and otherwise `Unknown`.
///
/// Every verdict needs a leader: without one nothing is stored anyway, which has its own alert. `Clear` also
/// needs `is_complete`, which means that no relevant board's status is awaited.
fn if_known(facts: &ClusterFacts, is_complete: bool, check: AlertCheck) -> AlertCheck {
    let has_leader = facts.statuses.values().any(|status| status.leader_id != 0);
    match check {
        AlertCheck::Holds { .. } if has_leader => check,
        AlertCheck::Clear if has_leader && is_complete => check,
        _ => AlertCheck::Unknown,
    }
}

/// Checks whether small or large uploads keep failing at some board.
fn uploads_failing(facts: &ClusterFacts) -> AlertCheck {
    let all_outcomes = || {
        facts
            .statuses
            .values()
            .flat_map(|status| status.uploads.iter().map(move |outcomes| (status, outcomes)))
    };
    let is_failing = |(_, failing): &(&StatusResponse, &UploadOutcomes)| {
        let Some(failed_ms_ago) = failing.failed_ms_ago else { return false };
        let mut stored_ms_ago = all_outcomes()
            .filter(|(_, other)| other.large == failing.large)
            .filter_map(|(_, other)| other.stored_ms_ago);
        // Old failures are over once any board has stored such an upload, as after a move of the address.
        let has_moved =
            failed_ms_ago >= UPLOAD_FAILURE_RECENT_MS && stored_ms_ago.any(|ms| ms < failed_ms_ago);
        failing.failing_ms >= UPLOADS_FAILING_MS && !has_moved
    };
    let Some((status, last)) =
        all_outcomes().filter(is_failing).min_by_key(|(_, failing)| failing.failed_ms_ago)
    else {
        return AlertCheck::Clear;
    };

    let age_ms = last.failed_ms_ago.unwrap_or(0).saturating_add(last.failing_ms);
    let message = match unreachable_leader(status, age_ms) {
        Some(Member { name: leader, .. }) => format!(
            "uploads keep failing, because {} cannot connect to {leader}, which is up and leads: open the cluster's \
             port in the firewall of {leader}",
            status.name
        ),
        None => format!("uploads to {} keep failing; it reports: {}", status.name, last.cause),
    };
    AlertCheck::Holds { message, since_ms: facts.ago_ms(Duration::from_millis(age_ms)) }
}

/// Returns the leader if this board follows it, but has failed to open a new connection to it in the last
/// `within_ms`.
fn unreachable_leader(status: &StatusResponse, within_ms: u64) -> Option<&Member> {
    let leader = status.members.iter().find(|member| member.node_id == status.leader_id)?;
    (leader.connect_failed_ms_ago? <= within_ms).then_some(leader)
}

/// Checks a failover problem, which becomes an alert once it has lasted for `limit`. Until then the verdict
/// is unknown, so that a node that has only begun to watch does not end an open alert.
fn check_lasting(
    facts: &ClusterFacts,
    problems: &BTreeMap<FailoverProblemId, String>,
    id: FailoverProblemId,
    limit: Duration,
) -> AlertCheck {
    let lasted = facts.problem_ages.get(&id).copied().unwrap_or_default();
    match problems.get(&id) {
        None => AlertCheck::Clear,
        Some(_) if lasted < limit => AlertCheck::Unknown,
        Some(message) => AlertCheck::Holds { message: message.clone(), since_ms: facts.ago_ms(lasted) },
    }
}
