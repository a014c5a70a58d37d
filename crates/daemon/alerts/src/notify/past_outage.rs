//! Keeps a `no-quorum` that could not be sent from arriving after the outage. Pure: time is an argument.
//!
//! When the router restarts, each board loses both its quorum and the receiver. The receiver is back first,
//! so the message waits until the boards have had time to find each other. If they do, one of them says what
//! has happened.

use std::time::Duration;

use replica::state::{Notification, Progress};

use super::message::past_outage_text;
use crate::Condition;

/// How long an alarm waits once the receiver is reachable again. This is enough for the other boards to get
/// their addresses, and for an election.
const RECONNECT_GRACE: Duration = Duration::from_secs(45);

/// Whether this is an *alarm*: a notification that `no-quorum` is firing.
pub fn is_alarm(notification: &Notification) -> bool {
    notification.is_firing && notification.alert == Condition::NoQuorum.name()
}

/// Moves the `no-quorum` notifications to the end of the outbox, so that an alarm that is held back does not
/// delay other alerts. Each alert's own notifications keep their order.
pub fn let_others_pass(progress: &mut Progress) {
    progress.outbox.sort_by_key(|notification| notification.alert == Condition::NoQuorum.name());
}

/// Returns the position of the notification that resolves the outbox's first alarm, if both are there.
pub fn unsent_end(progress: &Progress) -> Option<usize> {
    let outbox = &progress.outbox;
    let alarm = outbox.iter().position(is_alarm)?;
    (alarm..outbox.len()).find(|at| outbox[*at].alert == outbox[alarm].alert && !outbox[*at].is_firing)
}

/// Replaces the notification at `end` and the alarms before it with one summary in the name of `reporter`.
/// With `None`, only removes them, because another board sends the summary.
pub fn summarize(progress: &mut Progress, end: usize, reporter: Option<&str>) {
    let number = progress.outbox[end].number;
    match reporter {
        Some(board) => progress.outbox[end].message = past_outage_text(board, &progress.outbox[end].message),
        None => drop(progress.outbox.remove(end)),
    }
    progress.outbox.retain(|other| other.number > number || !is_alarm(other));
}

/// Whether the receiver accepts connections, as probed before sending an alarm.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Connectivity {
    /// No probe has failed or been slow.
    #[default]
    Assumed,
    Lost,
    /// Connections have worked again since this time on the monotonic clock.
    BackSince(Duration),
}

impl Connectivity {
    pub fn allows_alarm(self, now: Duration) -> bool {
        match self {
            Connectivity::Assumed => true,
            Connectivity::Lost => false,
            Connectivity::BackSince(since) => now >= since + RECONNECT_GRACE,
        }
    }
}

#[cfg(test)]
mod tests {
    use replica::state::SentAlert;

    use super::*;
    use crate::notify::plan::enqueue;

    #[test]
    fn only_the_outage_that_is_over_is_summarized() {
        for (reporter, expected) in [(Some("pi1"), &[3, 1, 4, 5][..]), (None, &[3, 1, 5])] {
            let mut progress = Progress::default();
            let quorum = Condition::NoQuorum.name();
            for (alert, is_firing) in
                [(quorum, false), (quorum, true), ("disk-slow", true), (quorum, false), (quorum, true)]
            {
                let announced =
                    SentAlert { alert: alert.into(), subject: "home".into(), since_ms: 0, hold_s: 0 };
                enqueue(&mut progress, &announced, is_firing, String::new());
            }

            let_others_pass(&mut progress);
            let end = unsent_end(&progress).unwrap();
            summarize(&mut progress, end, reporter);

            assert_eq!(Vec::from_iter(progress.outbox.iter().map(|left| left.number)), expected);
            assert_eq!(unsent_end(&progress), None);
        }
    }

    #[test]
    fn lasting_outage_is_reported_after_the_reunion_time() {
        let back = Connectivity::BackSince(Duration::from_secs(1));
        assert!(!back.allows_alarm(RECONNECT_GRACE));
        assert!(back.allows_alarm(RECONNECT_GRACE + Duration::from_secs(1)));
    }
}
