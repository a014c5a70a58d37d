//! Check 3: when the cameras store nothing for long, the webhook hears of it within the documented time, or the
//! heartbeat stops.
//!
//! Each call of the heartbeat tells the owner that all is well. So a call violates the check if the outage is
//! older than the limit, and no critical alert has been firing at the webhook within that time.

use std::time::Duration;

use crate::robustness::history::{History, Source, Span};
use crate::robustness::site::NOTIFY_AFTER_S;

/// The time until an alert must be sent: a minute to raise it, the delay after a boot (the longest), and the
/// period of the leader's checks.
const ALERT_LIMIT: Duration = Duration::from_secs(60 + NOTIFY_AFTER_S * 5 / 2 + 5);
/// Extra time for the delivery of a message, and for cameras that resume just after the heartbeat.
const SLACK: Duration = Duration::from_secs(20);
/// A longer pause between two calls means that the heartbeat had stopped.
const HEARTBEAT_PAUSE_MAX: Duration = Duration::from_secs(90);

pub fn check(history: &History) -> Vec<String> {
    let outages = history.gaps(|source| matches!(source, Source::Camera(_)));
    let violation = |outage: &Span| {
        let is_false = |pair: &&[Duration]| {
            let around = Span { from: pair[1].saturating_sub(ALERT_LIMIT), to: pair[1] + SLACK };
            pair[1] - pair[0] <= HEARTBEAT_PAUSE_MAX
                && pair[1] >= outage.from + ALERT_LIMIT
                && around.to <= outage.to
                && !history.announced().any(|(sent, span)| sent.is_critical && span.overlap(around).is_some())
        };

        let call = history.heartbeats.windows(2).find(is_false)?[1].as_secs();
        Some(format!(
            "no camera stored anything {outage}, but at {call} s the heartbeat went on without a critical alert"
        ))
    };

    outages.iter().filter_map(violation).collect()
}

#[cfg(test)]
mod tests {
    use super::super::examples::{notification, with_outage};
    use super::*;
    use crate::robustness::history::Notification;

    /// Returns whether the check passes if the cameras store nothing from 100 s to `until`.
    fn passes(until: u64, last_heartbeat: u64, notifications: Vec<Notification>) -> bool {
        let heartbeats = (0..=last_heartbeat).step_by(60).map(Duration::from_secs).collect();
        check(&History { heartbeats, notifications, ..with_outage(100..until) }).is_empty()
    }

    #[test]
    fn a_long_outage_must_stop_the_heartbeat() {
        assert!(!passes(400, 600, vec![]));
        assert!(passes(400, 180, vec![]));
        assert!(passes(200, 600, vec![]));
    }

    #[test]
    fn only_a_critical_alert_that_fires_in_time_counts() {
        let firing = |at, is_critical| notification(at, "any", true, is_critical);
        assert!(passes(400, 600, vec![firing(170, true)]));
        assert!(!passes(400, 600, vec![firing(170, false)]));
        assert!(!passes(400, 600, vec![firing(300, true)]));
        assert!(!passes(400, 600, vec![firing(110, true), notification(130, "any", false, true)]));
    }
}
