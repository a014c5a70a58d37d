//! Decides the [`NodeState`] that a node reports for the shared address. Pure: time is an argument.
//!
//! An idle cluster writes nothing, so whether the node can store uploads is inferred from its disk, and from
//! the outcomes of its clients' uploads.
//!
//! A move of the address breaks every upload in flight, and does not relieve a busy link. So waiting for peers is
//! no fault while the node *keeps up*: it exchanges messages with a leader, and soon applies what that has committed.

use std::time::{Duration, Instant};

use node::{data::uploads::outcomes::Streak, engine::requests::PATIENT_READ_TIMEOUT};
use raft::Index;
use rules::health::thresholds::{ADDRESS_FAULT, ADDRESS_RETRY};

/// A node that keeps up has heard a leader within this time. It ends before `ADDRESS_FAULT`, so a board that is
/// cut off yields as soon as its reads have failed for that long.
const LEADER_SILENCE_MAX: Duration = Duration::from_secs(4);
/// A node that keeps up applies an entry within this time after it has learned of the commit.
const APPLY_LAG_MAX: Duration = Duration::from_secs(2);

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
    /// Whether a read is in progress, and takes longer than on an idle link.
    pub is_read_slow: bool,
    /// `None` if the node has never heard a leader.
    pub leader: Option<LeaderReadings>,
    pub applied: Index,
    /// The bytes of blobs that the peers have taken from this node so far.
    pub pushed_bytes: u64,
    pub is_disk_full: bool,
    pub is_disk_hung: bool,
    /// Whether some cameras would fail at this board; see `NodeState::Incomplete`.
    pub is_incomplete: bool,
    /// The current streaks of failed uploads.
    pub failing: Vec<Streak>,
}

/// The contact with the last leader that the node has heard, which may be the node itself.
#[derive(Clone, Copy, Debug)]
pub struct LeaderReadings {
    pub heard_at: Instant,
    pub commit: Index,
    /// Whether the stream for this node's messages to the leader is up.
    pub is_reached: bool,
    /// Whether the last attempt to open a further connection to the leader has failed, or is overdue.
    pub has_failed_to_connect: bool,
}

/// Remembers how long conditions have lasted, so that a brief fault does not move the address.
#[derive(Debug, Default)]
pub struct Readiness {
    /// Since when the node has been serving reads; `None` while it serves none.
    reading_since: Option<Instant>,
    /// Since when the disk has been full; `None` while it has space.
    full_since: Option<Instant>,
    /// A commit index that the node has yet to apply, and since when it has known it.
    awaited_commit: Option<(Index, Instant)>,
    pushed_bytes: u64,
    /// When a busy link last explained why uploads wait for peers.
    link_busy_at: Option<Instant>,
}

impl Readiness {
    /// Records the readings, and returns the node's state with a reason for the log. The reason is empty
    /// unless the state is [`NodeState::ReadOnly`].
    pub fn evaluate(&mut self, readings: &HealthReadings, now: Instant) -> (NodeState, String) {
        let keeps_up = self.observe_leader(readings, now);
        let is_read_delayed = keeps_up && readings.is_read_slow;
        let is_pushing = readings.pushed_bytes > self.pushed_bytes
            && readings.leader.is_some_and(|leader| !leader.has_failed_to_connect);
        self.pushed_bytes = readings.pushed_bytes;
        if is_read_delayed || keeps_up && is_pushing {
            self.link_busy_at = Some(now);
        }

        let read_pause_max = if is_read_delayed { PATIENT_READ_TIMEOUT } else { ADDRESS_FAULT };
        let is_reading = readings.last_read.is_some_and(|at| now - at < read_pause_max);
        self.reading_since = is_reading.then(|| self.reading_since.unwrap_or(now));
        self.full_since = readings.is_disk_full.then(|| self.full_since.unwrap_or(now));
        let Some(reading_since) = self.reading_since else { return (NodeState::Unready, String::new()) };

        // Failures from a time without a quorum say nothing about this board, and neither do waits for a busy link.
        let is_own_fault = |streak: &&Streak| {
            let excused_until = match self.link_busy_at {
                Some(busy_at) if streak.failure.is_wait_for_peers => busy_at.max(reading_since),
                _ => reading_since,
            };
            let lasted = streak.last - streak.first.max(excused_until);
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

    /// Records the leader's commit index, and returns whether the node keeps up.
    fn observe_leader(&mut self, readings: &HealthReadings, now: Instant) -> bool {
        let Some(leader) = readings.leader else { return false };
        self.awaited_commit.take_if(|(commit, _)| *commit <= readings.applied);
        if leader.commit > readings.applied {
            self.awaited_commit.get_or_insert((leader.commit, now));
        }

        let is_lagging = self.awaited_commit.is_some_and(|(_, since)| now - since >= APPLY_LAG_MAX);
        leader.is_reached && now - leader.heard_at < LEADER_SILENCE_MAX && !is_lagging
    }
}

#[cfg(test)]
mod tests {
    use node::data::uploads::outcomes::Failure;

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
            readings.failing = vec![Streak {
                first,
                last,
                failure: Failure { cause: "?".into(), is_local, is_wait_for_peers: false },
            }];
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

    /// Returns the first second in which a node is not `Ready`, if its link is so busy from second 0 on that no
    /// read ends. `change` alters the readings of each second.
    fn yields_at(change: impl Fn(&mut HealthReadings, &mut LeaderReadings, Instant, u64)) -> Option<u64> {
        let mut readiness = Readiness::default();
        let start = Instant::now();
        (0..60).find(|second| {
            let now = start + Duration::from_secs(*second);
            let mut leader = LeaderReadings {
                heard_at: now,
                commit: *second,
                is_reached: true,
                has_failed_to_connect: false,
            };
            let mut readings = HealthReadings {
                last_read: Some(start),
                is_read_slow: true,
                applied: second.saturating_sub(1),
                ..HealthReadings::default()
            };
            change(&mut readings, &mut leader, start, *second);
            readiness.evaluate(&HealthReadings { leader: Some(leader), ..readings }, now).0 != Ready
        })
    }

    #[test]
    fn slow_reads_are_excused_only_while_the_node_keeps_up() {
        let fault_s = Some(ADDRESS_FAULT.as_secs());
        assert_eq!(yields_at(|_, _, _, _| ()), Some(PATIENT_READ_TIMEOUT.as_secs()));
        assert_eq!(yields_at(|_, leader, start, _| leader.heard_at = start), fault_s, "it is cut off");
        assert_eq!(
            yields_at(|_, leader, _, _| leader.is_reached = false),
            fault_s,
            "the leader cannot hear it"
        );
        assert_eq!(yields_at(|readings, _, _, _| readings.applied = 0), fault_s, "it awaits a snapshot");
        assert_eq!(yields_at(|readings, _, _, _| readings.is_disk_full = true), fault_s);
    }

    #[test]
    fn hung_uploads_are_excused_only_while_they_wait_for_a_busy_link() {
        // Reads succeed and uploads hang all the time. Blobs flow unless `change` says otherwise.
        let yields_with = |is_wait_for_peers, change: fn(&mut HealthReadings, &mut LeaderReadings)| {
            yields_at(|readings, leader, first, second| {
                let last = first + Duration::from_secs(second);
                let failure = Failure { cause: "?".into(), is_local: true, is_wait_for_peers };
                readings.failing = vec![Streak { first, last, failure }];
                readings.last_read = Some(last);
                readings.is_read_slow = false;
                readings.pushed_bytes = second;
                change(readings, leader);
            })
        };

        let fault_s = Some(ADDRESS_FAULT.as_secs());
        assert_eq!(yields_with(true, |_, _| ()), None);
        assert_eq!(yields_with(false, |_, _| ()), fault_s, "its own card hangs");
        assert_eq!(yields_with(true, |readings, _| readings.pushed_bytes = 0), fault_s, "nothing flows");
        assert_eq!(yields_with(true, |_, leader| leader.has_failed_to_connect = true), fault_s);

        let others_fill_the_link = |readings: &mut HealthReadings, _: &mut LeaderReadings| {
            readings.pushed_bytes = 0;
            readings.is_read_slow = true;
        };
        assert_eq!(yields_with(true, others_fill_the_link), None);
    }
}
