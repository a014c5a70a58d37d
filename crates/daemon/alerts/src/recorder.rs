//! Chooses the log entries that make the incidents in the state match the leader's report. Pure.
//!
//! There are entries only when an alert begins or ends. The ends of each alert are rate-limited, and so its
//! beginnings are too: an alert that flaps is recorded as one long incident.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use replica::state::{INCIDENTS_MAX, Incident, IncidentChange};
use rules::health::Condition;

use crate::report::{Alert, Report};

/// An alert may end this many times in quick succession, and then once per `END_PERIOD`.
const ENDS_BURST: u32 = 5;
const END_PERIOD: Duration = Duration::from_secs(300);
/// The most log entries for one check. The next check writes the rest.
const CHANGES_MAX: usize = 16;

#[derive(Debug, Default)]
pub struct IncidentRecorder {
    /// The rate limit, by condition and subject: when each alert may end `ENDS_BURST` times again.
    burst_refilled_at: BTreeMap<(Condition, String), Instant>,
    /// The times of the ends that are not recorded yet, so that a delayed entry has the true time.
    ended_ms: BTreeMap<(Condition, String), u64>,
}

impl IncidentRecorder {
    /// Returns the changes that bring `incidents` closer to `report`, the ends first. `now` drives the rate
    /// limit, and the wall time `now_ms` dates the ends.
    pub fn changes(
        &mut self,
        report: &Report,
        incidents: &[Incident],
        now: Instant,
        now_ms: u64,
    ) -> Vec<IncidentChange> {
        self.burst_refilled_at.retain(|_, burst_refilled_at| *burst_refilled_at > now);
        let open: Vec<Alert> = incidents.iter().filter_map(Alert::from_incident).collect();
        let mut changes = Vec::new();

        // End the incidents whose alerts are known to be over.
        let ended_before = std::mem::take(&mut self.ended_ms);
        for ended_alert in open.iter().filter(|open| !report.alerts.iter().any(|alert| alert.is_same(open))) {
            if report.is_unknown(ended_alert.condition, &ended_alert.subject) {
                continue;
            }

            let key = (ended_alert.condition, ended_alert.subject.clone());
            let at_ms = ended_before.get(&key).copied().unwrap_or(now_ms);
            self.ended_ms.insert(key.clone(), at_ms);
            let burst_refilled_at = self.burst_refilled_at.entry(key).or_insert(now);
            if *burst_refilled_at - now <= END_PERIOD * (ENDS_BURST - 1) && changes.len() < CHANGES_MAX {
                *burst_refilled_at += END_PERIOD;
                changes.push(IncidentChange::End {
                    alert: ended_alert.name().into(),
                    subject: ended_alert.subject.clone(),
                    at_ms,
                });
            }
        }

        // Begin the incidents that are new, or whose start time has only now become known.
        let is_missing = |alert: &&Alert| match open.iter().find(|open| open.is_same(alert)) {
            Some(open) => open.since_ms.is_none() && alert.since_ms.is_some(),
            // A leader has a quorum, so that alert is out of date.
            None => alert.condition != Condition::NoQuorum,
        };
        // An entry that apply ignores would be repeated forever.
        let free_slots =
            INCIDENTS_MAX.saturating_sub(incidents.iter().filter(|incident| incident.is_open()).count());
        let new_incidents =
            report.alerts.iter().filter(is_missing).map(Alert::incident).filter(Incident::fits);
        changes.extend(
            new_incidents.take(free_slots.min(CHANGES_MAX - changes.len())).map(IncidentChange::Begin),
        );
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn down() -> Report {
        Report { alerts: vec![Alert::sample(Condition::BoardDown, "pi2", Some(2), 7)], ..Report::default() }
    }

    #[test]
    fn only_transitions_are_written() {
        let mut recorder = IncidentRecorder::default();
        let now = Instant::now();
        let open = [down().alerts[0].incident()];

        assert_eq!(recorder.changes(&Report::default(), &[], now, 9), []);
        assert_eq!(recorder.changes(&down(), &[], now, 9), [IncidentChange::Begin(open[0].clone())]);
        assert_eq!(recorder.changes(&down(), &open, now, 9), []);
        assert_eq!(recorder.changes(&Report::unable("it stops"), &open, now, 9), []);
        let end = IncidentChange::End { alert: "board-down".into(), subject: "pi2".into(), at_ms: 9 };
        assert_eq!(recorder.changes(&Report::default(), &open, now, 9), [end]);
    }

    #[test]
    fn flapping_is_rate_limited() {
        let mut recorder = IncidentRecorder::default();
        let now = Instant::now();
        let open = [down().alerts[0].incident()];

        let mut ends = 0;
        for at_ms in 0..100 {
            assert_eq!(recorder.changes(&down(), &open, now, at_ms), []);
            ends += recorder.changes(&Report::default(), &open, now, at_ms).len();
        }
        assert_eq!(ends, ENDS_BURST as usize);

        let late = recorder.changes(&Report::default(), &open, now + END_PERIOD, 500);
        assert!(matches!(late[..], [IncidentChange::End { at_ms: 99, .. }]), "{late:?}");
    }

    #[test]
    fn full_table_causes_no_entries() {
        let other = Alert::sample(Condition::CameraSilent, "front", None, 1);
        let incidents = vec![other.incident(); INCIDENTS_MAX];
        let mut report = down();
        report.alerts.push(other);
        assert_eq!(IncidentRecorder::default().changes(&report, &incidents, Instant::now(), 9), []);
    }
}
