//! Check 4: after the faults end, the cluster becomes healthy, with equal states, and its alerts end as documented.

use super::gaps::GAP_MAX;
use crate::robustness::history::{History, Span};
use crate::robustness::status::Status;
use crate::robustness::workload::CAMERAS;

/// The alerts that outlast their fault, according to docs/alerts.md. In this order, they last until the node
/// restarts, for ten minutes, while other buckets fill the disks, and for a day.
const LASTING_ALERTS: [&str; 4] = ["disk-damaged", "disk-slow", "disk-nearly-full", "trash-purged"];

pub fn check(history: &History) -> Vec<String> {
    outstanding(history).into_iter().chain(unequal_states(&history.final_status)).collect()
}

/// Returns the problems that remain at the end of the observed time.
pub fn outstanding(history: &History) -> Vec<String> {
    let (status, mut wrong) = (&history.status.1, Vec::new());
    if !status.is_healthy() {
        wrong.push(format!("status is not healthy: {} {:?}", status.summary(), status.why));
    }

    for camera in CAMERAS {
        let gap = *history.gaps(|source| source == camera.source()).last().expect("the end is in a gap");
        if gap.length() > GAP_MAX {
            let error = history.last_error(camera.source(), gap);
            wrong.push(format!("the camera {} has not resumed {gap}: {error}", camera.protocol));
        }
    }

    for (alert, subject) in status.alerts.iter().filter(|(alert, _)| !LASTING_ALERTS.contains(&&**alert)) {
        wrong.push(format!("the alert {alert} {subject} has not ended"));
    }

    let is_open = |span: &Span| (span.from..span.to).contains(&history.observed.to);
    for (sent, span) in history.announced().filter(|(sent, span)| is_open(span) && !sent.is_unrecorded) {
        if !status.alerts.contains(&(sent.alert.clone(), sent.subject.clone())) {
            let at = span.from.as_secs();
            wrong.push(format!("{} {}, sent at {at} s, was never resolved", sent.alert, sent.subject));
        }
    }
    wrong
}

/// Returns a violation if the members' states differ or lack blobs. Nobody may be writing to the cluster.
pub fn unequal_states(status: &Status) -> Option<String> {
    let states: Vec<_> =
        status.members.iter().map(|m| (m.applied_index, &m.state_hash, m.blobs_missing)).collect();
    let are_equal = match states.first() {
        Some(&(index @ Some(_), hash, _)) => states.iter().all(|state| *state == (index, hash, 0)),
        _ => false,
    };
    (!are_equal).then(|| format!("the states differ, or lack blobs: {:?}", status.members))
}

#[cfg(test)]
mod tests {
    use super::super::examples::{notification, with_outage};
    use super::*;
    use crate::robustness::history::Notification;
    use crate::robustness::status::Member;

    fn violations(change: impl FnOnce(&mut History)) -> usize {
        let member = Member { is_working_voter: true, applied_index: Some(9), ..Member::default() };
        let healthy = Status { verdict: "healthy".into(), members: vec![member; 3], ..Status::default() };
        let mut history = with_outage(100..200);
        (history.status.1, history.final_status) = (healthy.clone(), healthy);
        change(&mut history);
        check(&history).len()
    }

    #[test]
    fn the_cluster_must_be_healthy_and_store_pictures() {
        assert_eq!(violations(|_| {}), 0);
        assert_eq!(violations(|h| h.status.1.verdict = "degraded".into()), 1);
        assert_eq!(violations(|h| h.status.1.members[1].is_working_voter = false), 1);
        assert_eq!(violations(|h| h.uploads.retain(|upload| upload.file < 570)), CAMERAS.len());
    }

    #[test]
    fn states_must_be_equal_and_complete() {
        assert_eq!(violations(|h| h.final_status.members[2].state_hash = "other".into()), 1);
        assert_eq!(violations(|h| h.final_status.members[2].applied_index = Some(8)), 1);
        assert_eq!(violations(|h| h.final_status.members[0].blobs_missing = 1), 1);
        assert_eq!(violations(|h| h.final_status = Status::default()), 1);
    }

    #[test]
    fn alerts_must_end_and_be_resolved() {
        let listed = |alert: &str| vec![(alert.to_owned(), "node1".to_owned())];
        assert_eq!(violations(|h| h.status.1.alerts = listed("disk-full")), 1);
        assert_eq!(violations(|h| h.status.1.alerts = listed("disk-slow")), 0);
        let sent = |at, is_firing| notification(at, "no-quorum", is_firing, true);
        assert_eq!(violations(|h| h.notifications = vec![sent(1, true), sent(2, true), sent(3, false)]), 0);
        assert_eq!(violations(|h| h.notifications = vec![sent(1, true), sent(2, false), sent(3, true)]), 1);
        assert_eq!(violations(|h| h.notifications = vec![sent(601, true)]), 0, "the final reads find damage");
    }

    #[test]
    fn only_a_message_that_says_so_may_stay_unresolved() {
        let recorded = |at| notification(at, "no-quorum", true, true);
        let unrecorded = |at| Notification { is_unrecorded: true, ..recorded(at) };
        assert_eq!(violations(|h| h.notifications = vec![unrecorded(1)]), 0);
        assert_eq!(violations(|h| h.notifications = vec![recorded(1), unrecorded(2), recorded(3)]), 2);
    }
}
