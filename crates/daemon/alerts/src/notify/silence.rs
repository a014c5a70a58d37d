//! Decides whether the alerts are *silenced*: there are receivers of alerts, and all have failed for an hour. Heartbeats then
//! stop, so that their service warns the owner. Pure.

use std::time::Duration;

use replica::{
    WallTime,
    state::{Receiver, ReceiverFormat},
};
use tokio::time::Instant;

/// How long all receivers must have failed.
const SILENCED_AFTER: Duration = Duration::from_hours(1);

#[derive(Default)]
pub struct Silence {
    /// Since when this node has seen all receivers fail.
    failing_since: Option<Instant>,
}

impl Silence {
    /// Returns whether the alerts are silenced. Synchronized clocks also count the time before this node's start.
    pub fn observe(&mut self, receivers: &[Receiver], now: Instant, wall: WallTime) -> bool {
        let of_alerts =
            receivers.iter().filter(|receiver| receiver.settings.format != ReceiverFormat::Heartbeat);
        let starts: Option<Vec<WallTime>> =
            of_alerts.map(|receiver| Some(receiver.progress.failure.as_ref()?.since)).collect();
        let Some(starts) = starts.filter(|starts| !starts.is_empty()) else {
            self.failing_since = None;
            return false;
        };

        let is_long_ago = |start: &WallTime| {
            start.is_certain
                && wall.is_certain
                && Duration::from_millis(wall.ms.saturating_sub(start.ms)) >= SILENCED_AFTER
        };
        now - *self.failing_since.get_or_insert(now) >= SILENCED_AFTER || starts.iter().all(is_long_ago)
    }
}

#[cfg(test)]
mod tests {
    use replica::state::{DeliveryFailure, Progress, ReceiverSettings};

    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    fn receiver(format: ReceiverFormat, fails_since_ms: Option<u64>) -> Receiver {
        let failure = fails_since_ms
            .map(|ms| DeliveryFailure { error: String::new(), since: WallTime { ms, is_certain: true } });
        Receiver {
            id: 1,
            settings: ReceiverSettings { url: String::new(), format, after_s: 0 },
            added: WallTime::default(),
            version: 0,
            progress: Progress { failure, ..Progress::default() },
        }
    }

    #[test]
    fn all_receivers_of_alerts_must_have_failed_for_an_hour() {
        let is_silenced = |starts_ms: &[Option<u64>]| {
            let of_alerts = starts_ms.iter().map(|ms| receiver(ReceiverFormat::Ntfy, *ms));
            let receivers = Vec::from_iter(of_alerts.chain([receiver(ReceiverFormat::Heartbeat, None)]));
            Silence::default().observe(&receivers, Instant::now(), WallTime { ms: HOUR_MS, is_certain: true })
        };

        assert!(is_silenced(&[Some(0), Some(0)]));
        assert!(!is_silenced(&[Some(0), Some(1)]));
        assert!(!is_silenced(&[Some(0), None]));
        assert!(!is_silenced(&[]));
    }

    #[test]
    fn without_a_synchronized_clock_the_node_counts_by_itself() {
        let start = Instant::now();
        let mut silence = Silence::default();
        let mut is_silenced = |fails_since_ms, after| {
            let wall = WallTime { ms: 100 * HOUR_MS, is_certain: false };
            silence.observe(&[receiver(ReceiverFormat::Json, fails_since_ms)], start + after, wall)
        };

        assert!(!is_silenced(Some(0), Duration::ZERO));
        assert!(is_silenced(Some(0), SILENCED_AFTER));
        assert!(!is_silenced(None, SILENCED_AFTER));
        assert!(!is_silenced(Some(0), SILENCED_AFTER));
    }
}
