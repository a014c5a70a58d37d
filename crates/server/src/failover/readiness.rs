//! Decides the [`NodeState`] that a node reports for the shared address. Pure: time is an argument.
//!
//! An idle cluster writes nothing, so whether the node can store uploads is inferred from its disk, and from
//! the outcomes of its clients' uploads.

use std::time::Instant;

use node::live_state::uploads::outcomes::Streak;
use rules::health::thresholds::{ADDRESS_FAULT, ADDRESS_RETRY};

/// How fit a node is to hold the shared address.
///
/// The numbers must not change: they are sent to the address service, which may be of another version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeState {
    /// The node belongs to no cluster, is about to stop, or does not answer.
    Down = 0,
    /// The node serves no linearizable reads.
    Unready = 1,
    /// The node serves reads and stores uploads.
    Ready = 2,
    /// The node serves reads, but cannot store uploads.
    ReadOnly = 3,
    /// The node stores uploads, but some cameras would fail here, for example because its FTP port differs.
    Incomplete = 4,
}

impl NodeState {
    /// Decodes a reported state. An unknown byte counts as `Down`.
    pub fn from_byte(byte: u8) -> NodeState {
        let known = [NodeState::Unready, NodeState::Ready, NodeState::ReadOnly, NodeState::Incomplete];
        known.into_iter().find(|state| *state as u8 == byte).unwrap_or(NodeState::Down)
    }

    pub fn serves_reads(self) -> bool {
        matches!(self, NodeState::Ready | NodeState::ReadOnly | NodeState::Incomplete)
    }
}

/// The observations of one moment, from which the state is decided.
#[derive(Clone, Debug, Default)]
pub struct HealthReadings {
    /// When a linearizable read last succeeded; `None` if none has yet.
    pub last_read: Option<Instant>,
    pub is_disk_full: bool,
    pub is_disk_hung: bool,
    /// Whether some cameras would fail at this board; see `NodeState::Incomplete`.
    pub is_incomplete: bool,
    /// The current streaks of failed uploads.
    pub failing: Vec<Streak>,
}

/// Remembers how long conditions have lasted, so that a brief fault does not move the address.
#[derive(Debug, Default)]
pub struct Readiness {
    /// Since when the node has been serving reads; `None` while it serves none.
    reading_since: Option<Instant>,
    /// Since when the disk has been full; `None` while it has space.
    full_since: Option<Instant>,
}

impl Readiness {
    /// Records the readings, and returns the node's state with a reason for the log. The reason is empty
    /// unless the state is [`NodeState::ReadOnly`].
    pub fn evaluate(&mut self, readings: &HealthReadings, now: Instant) -> (NodeState, String) {
        let is_reading = readings.last_read.is_some_and(|at| now - at < ADDRESS_FAULT);
        self.reading_since = is_reading.then(|| self.reading_since.unwrap_or(now));
        self.full_since = readings.is_disk_full.then(|| self.full_since.unwrap_or(now));
        let Some(reading_since) = self.reading_since else { return (NodeState::Unready, String::new()) };

        // Failures from a time without a quorum say nothing about this board.
        let is_own_fault = |streak: &&Streak| {
            let lasted = streak.last - streak.first.max(reading_since);
            streak.failure.is_local && lasted >= ADDRESS_FAULT && now - streak.last < ADDRESS_RETRY
        };

        if readings.is_disk_hung {
            (NodeState::ReadOnly, "its disk hangs".into())
        } else if self.full_since.is_some_and(|since| now - since >= ADDRESS_FAULT) {
            (NodeState::ReadOnly, "its disk is full".into())
        } else if let Some(streak) = readings.failing.iter().find(is_own_fault) {
            (NodeState::ReadOnly, format!("uploads keep failing: {}", streak.failure.cause))
        } else if readings.is_incomplete {
            (NodeState::Incomplete, String::new())
        } else {
            (NodeState::Ready, String::new())
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use node::live_state::uploads::outcomes::Failure;

    use super::{NodeState::*, *};

    /// Returns the states at `times_s` of a node that has served reads since second 0. `change` alters the
    /// healthy readings each time, and is given the instant of second 0.
    fn states<const N: usize>(
        times_s: [u64; N],
        change: impl Fn(&mut HealthReadings, Instant),
    ) -> [NodeState; N] {
        let mut readiness = Readiness::default();
        let start = Instant::now();
        readiness.evaluate(&HealthReadings { last_read: Some(start), ..HealthReadings::default() }, start);

        times_s.map(|seconds| {
            let now = start + Duration::from_secs(seconds);
            let mut readings = HealthReadings { last_read: Some(now), ..HealthReadings::default() };
            change(&mut readings, start);
            readiness.evaluate(&readings, now).0
        })
    }

    /// Returns a change for `states`: uploads have failed from `first_s` to `last_s`.
    fn failing(first_s: u64, last_s: u64, is_local: bool) -> impl Fn(&mut HealthReadings, Instant) {
        move |readings, start| {
            let [first, last] = [first_s, last_s].map(|seconds| start + Duration::from_secs(seconds));
            readings.failing = vec![Streak { first, last, failure: Failure { cause: "?".into(), is_local } }];
        }
    }

    #[test]
    fn other_settings_hide_no_worse_state() {
        let filling = |readings: &mut HealthReadings, _| {
            readings.is_incomplete = true;
            readings.is_disk_full = true;
        };
        assert_eq!(states([1, 6], filling), [Incomplete, ReadOnly]);
    }

    #[test]
    fn disk_that_stays_full_or_hangs_stores_nothing() {
        assert_eq!(states([1, 5, 6], |readings, _| readings.is_disk_full = true), [Ready, Ready, ReadOnly]);
        assert_eq!(states([1], |readings, _| readings.is_disk_hung = true), [ReadOnly]);
        assert_eq!(states([4, 5], |readings, start| readings.last_read = Some(start)), [Ready, Unready]);
    }

    #[test]
    fn own_failures_count_until_the_next_try() {
        assert_eq!(states([15, 44, 45], failing(10, 15, true)), [ReadOnly, ReadOnly, Ready]);
        assert_eq!(states([15], failing(11, 15, true)), [Ready]);
        assert_eq!(states([15], failing(0, 15, false)), [Ready], "no other board could store them");
    }

    #[test]
    fn failures_without_a_quorum_do_not_move_the_address_afterwards() {
        let outage = |readings: &mut HealthReadings, start| {
            failing(10, 20, true)(readings, start);
            readings.last_read.take_if(|now| *now - start == Duration::from_secs(20));
        };
        assert_eq!(states([20, 21], outage), [Unready, Ready]);
    }
}
