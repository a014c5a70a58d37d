//! The record of one address, and its rank among the addresses of a node. It reads no clock.
//!
//! A node often has several addresses, such as those of a cable and of Wi-Fi. The one with the fastest probe is
//! preferred until it *fails*: a dial there ends with an error, or takes over a second. A *recheck* is a probe
//! that measures an address, or finds out that a failed one works again.
//!
//! One sample says little, because boards are busiest just when they connect. So the rechecks go on, with pauses
//! that double up to five minutes, and the best sample counts.
//!
//! A *break* is the end of a stream whose peer has kept running. It stops the writes for seconds, and a loose cable
//! answers probes between its drop-outs. So the address is then on *probation*: until it has worked for a while, any other
//! that works is preferred.

use std::{
    cmp::Reverse,
    time::{Duration, Instant},
};

use raft::NodeId;

use crate::convert::Identity;

/// Backoff for probing an address of another cluster; it doubles up to the maximum. DHCP may give the address to
/// a member later.
const OTHER_CLUSTER_PAUSE_MIN: Duration = Duration::from_secs(1);
const OTHER_CLUSTER_PAUSE_MAX: Duration = Duration::from_secs(60);
/// The shortest pause before an address is rechecked. The pause grows with the time since the address has failed,
/// or since its measurement began, so an old lease and an idle cluster cost few probes.
const RECHECK_PAUSE_MIN: Duration = Duration::from_secs(1);
/// The longest pause. Without mDNS, only a recheck finds a cable that is plugged in again after days.
const RECHECK_PAUSE_MAX: Duration = Duration::from_mins(5);

/// How long an address must work after a break. That doubles with each further break, within these bounds.
const PROBATION_MIN: Duration = Duration::from_mins(1);
const PROBATION_MAX: Duration = Duration::from_hours(1);
/// Breaks are forgotten after this long without one.
const BREAK_MEMORY: Duration = Duration::from_hours(24);

/// How many times faster another address must be before a connection moves there. The best samples of two
/// addresses on one link differ by less, and those of a cable and Wi-Fi by more.
const MOVE_FACTOR: f64 = 1.5;
/// How often an address must have been measured before a stream leaves it.
pub(super) const SAMPLES_MIN: u32 = 4;

/// How an address came to be known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Configured by the operator. Never evicted, and probed without backoff.
    Fixed,
    /// Proven in an earlier run.
    Remembered,
    /// From mDNS or from a caller.
    Heard,
}

/// A sample of an address's speed. The smaller one is the better: any measurement replaces an estimate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Speed {
    /// The round trip of a recheck's padded request.
    Measured(Duration),
    /// The duration of a whole probe in a search. It depends on the processors as much as on the link.
    Estimated(Duration),
}

impl Speed {
    fn time(self) -> Duration {
        let (Speed::Measured(time) | Speed::Estimated(time)) = self;
        time
    }
}

/// The place of an address among those of its node. The smallest is tried first, and earlier fields weigh more.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    is_shared: bool,
    is_failing: bool,
    /// A copy of the node's card answers with the same id, and may be faster.
    is_other_process: bool,
    is_on_probation: bool,
    probe_time: Duration,
    answered_at: Reverse<Option<Instant>>,
    remembered_rank: usize,
}

/// The latest break at an address.
#[derive(Clone, Copy, Debug)]
struct Break {
    at: Instant,
    probation: Duration,
    /// When the address last failed after the break, or else `at`.
    works_since: Instant,
}

/// The book's record of one address.
#[derive(Debug)]
pub(super) struct Candidate {
    pub origin: Origin,
    /// The identity that answered last, and when.
    pub answer: Option<(Identity, Instant)>,
    /// The node that answered here in an earlier run; cleared by the first answer in this run.
    pub remembered: Option<NodeId>,
    /// The address's place among those of that node in the earlier run; 0 was the preferred one.
    pub remembered_rank: usize,
    /// The best sample. The others show only that a board or its link was busy.
    pub speed: Option<Speed>,
    /// How many measurements `speed` is the best of.
    samples: u32,
    /// When this address first answered, began to work again, or a stream to its node opened; the latest of these.
    measuring_since: Option<Instant>,
    /// The time of the first failure since the address last worked; `None` if it has not failed since.
    pub failing_since: Option<Instant>,
    last_break: Option<Break>,
    pub is_recheck_requested: bool,
    pub probed_at: Option<Instant>,
    pub suggested_at: Instant,
    /// How long to wait before asking again, because another cluster answered there.
    pub pause: Duration,
}

impl Candidate {
    pub fn new(origin: Origin, now: Instant) -> Candidate {
        Candidate {
            origin,
            answer: None,
            remembered: None,
            remembered_rank: 0,
            speed: None,
            samples: 0,
            measuring_since: None,
            failing_since: None,
            last_break: None,
            is_recheck_requested: false,
            probed_at: None,
            suggested_at: now,
            pause: Duration::ZERO,
        }
    }

    /// The node that answered here last, in this run or an earlier one.
    pub fn node(&self) -> Option<NodeId> {
        self.answer.as_ref().map(|(identity, _)| identity.id).or(self.remembered)
    }

    /// Ranks the address. `boot` names the process at the other end of the latest stream to its node, if there
    /// was one.
    pub fn rank(&self, is_shared: bool, boot: Option<u64>, now: Instant) -> Rank {
        let answer = self.answer.as_ref();
        Rank {
            is_shared,
            is_failing: self.failing_since.is_some(),
            is_other_process: boot
                .is_some_and(|boot| answer.is_none_or(|(identity, _)| identity.boot != boot)),
            is_on_probation: self.is_on_probation(now),
            probe_time: self.speed.map_or(Duration::MAX, Speed::time),
            answered_at: Reverse(answer.map(|(_, at)| *at)),
            remembered_rank: self.remembered_rank,
        }
    }

    /// Whether this address works, and is so much faster than `current` that a stream should move from there.
    /// Estimates are too rough to tell.
    pub fn is_worth_moving_from(&self, current: &Candidate, now: Instant) -> bool {
        let (Some(Speed::Measured(time)), Some(Speed::Measured(current_time))) = (self.speed, current.speed)
        else {
            return false;
        };
        let process = |candidate: &Candidate| candidate.answer.as_ref().map(|(identity, _)| identity.boot);
        let is_much_faster = current.samples >= SAMPLES_MIN && time.mul_f64(MOVE_FACTOR) < current_time;
        let is_steady = self.failing_since.is_none() && !self.is_on_probation(now);
        is_much_faster && is_steady && process(self) == process(current)
    }

    /// Records that a node has answered here, and returns whether its identity differs from the previous answer.
    pub fn record_answer(&mut self, identity: Identity, now: Instant) -> bool {
        let has_changed = self.answer.as_ref().is_none_or(|(before, _)| *before != identity);
        if self.node() != Some(identity.id) {
            self.forget_speed();
        }

        self.answer = Some((identity, now));
        self.measuring_since.get_or_insert(now);
        self.record_success(now);
        self.remembered = None;
        self.pause = Duration::ZERO;
        has_changed
    }

    /// Forgets the node that answered here, and backs off.
    pub fn record_other_cluster(&mut self, now: Instant) {
        self.answer = None;
        self.remembered = None;
        self.failing_since = None;
        self.probed_at = Some(now);
        if self.origin != Origin::Fixed {
            self.pause = (self.pause * 2).clamp(OTHER_CLUSTER_PAUSE_MIN, OTHER_CLUSTER_PAUSE_MAX);
        }
    }

    /// Records a sample, and returns whether it may change which address a stream should use.
    pub fn record_speed(&mut self, sample: Speed) -> bool {
        let is_best = self.speed.is_none_or(|best| sample < best);
        if is_best {
            self.speed = Some(sample);
        }
        if matches!(sample, Speed::Measured(_)) {
            self.samples += 1;
        }
        is_best || self.samples >= SAMPLES_MIN
    }

    /// Records that the address works, and returns whether that ends a failure.
    pub fn record_success(&mut self, now: Instant) -> bool {
        let Some(failed_at) = self.failing_since.take() else { return false };
        self.measuring_since = Some(now);

        // A failure during the probation begins it again.
        if let Some(last) =
            self.last_break.as_mut().filter(|last| failed_at < last.works_since + last.probation)
        {
            last.works_since = now;
        }
        true
    }

    /// Records a break at this address, or at another of the same link.
    pub fn record_break(&mut self, now: Instant) {
        let remembered = self.last_break.filter(|last| now - last.at < BREAK_MEMORY);
        let probation = remembered.map_or(PROBATION_MIN, |last| (last.probation * 2).min(PROBATION_MAX));
        self.last_break = Some(Break { at: now, probation, works_since: now });
    }

    /// Returns whether `speed` is so close to this address's that both probably belong to one link, as the IPv4 and the
    /// IPv6 address of a cable do.
    pub fn is_about_as_fast_as(&self, speed: Option<Speed>) -> bool {
        let (Some(Speed::Measured(own)), Some(Speed::Measured(other))) = (self.speed, speed) else {
            return false;
        };
        own.min(other).mul_f64(MOVE_FACTOR) >= own.max(other)
    }

    /// Records that a stream to this address's node has opened, here or elsewhere.
    pub fn record_stream(&mut self, now: Instant) {
        self.is_recheck_requested = true;
        self.measuring_since = Some(now);
        // The speed of an old lease must not count when the current address fails too.
        if self.failing_since.is_some() {
            self.forget_speed();
        }
    }

    /// Whether it is time for a recheck. A working address is measured again only if its node `has_others`.
    pub fn is_due_for_recheck(&self, now: Instant, has_others: bool) -> bool {
        let since = if has_others { self.failing_since.or(self.measuring_since) } else { self.failing_since };
        let Some(since) = since else { return self.is_recheck_requested };
        let tried_at = self.probed_at.map_or(since, |probed_at| probed_at.max(since));
        let pause = (tried_at - since).clamp(RECHECK_PAUSE_MIN, RECHECK_PAUSE_MAX);
        self.is_recheck_requested || now - tried_at >= pause
    }

    fn is_on_probation(&self, now: Instant) -> bool {
        self.last_break.is_some_and(|last| now - last.works_since < last.probation)
    }

    fn forget_speed(&mut self) {
        self.speed = None;
        self.samples = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds after `start` at which the candidate is rechecked, within twenty seconds.
    fn recheck_times(mut candidate: Candidate, start: Instant, has_others: bool) -> Vec<u64> {
        let mut times = Vec::new();
        for now in (0..40).map(|halves| start + Duration::from_millis(500) * halves) {
            if candidate.is_due_for_recheck(now, has_others) {
                candidate.is_recheck_requested = false;
                candidate.probed_at = Some(now);
                times.push((now - start).as_secs());
            }
        }
        times
    }

    #[test]
    fn failed_address_is_rechecked_ever_more_rarely() {
        let start = Instant::now();
        let failed = Candidate { failing_since: Some(start), ..Candidate::new(Origin::Heard, start) };
        assert_eq!(recheck_times(failed, start, false), [1, 2, 4, 8, 16]);
    }

    #[test]
    fn address_that_has_failed_for_a_day_is_still_rechecked() {
        let start = Instant::now();
        let probed_at = start + Duration::from_hours(24);
        let failed = Candidate {
            failing_since: Some(start),
            probed_at: Some(probed_at),
            ..Candidate::new(Origin::Heard, start)
        };

        let due_at = probed_at + RECHECK_PAUSE_MAX;
        assert!(!failed.is_due_for_recheck(due_at - Duration::from_secs(1), true));
        assert!(failed.is_due_for_recheck(due_at, true));
    }

    #[test]
    fn probation_doubles_up_to_an_hour_and_is_forgotten_after_a_day() {
        let mut now = Instant::now();
        let mut cable = Candidate::new(Origin::Heard, now);
        let mut probation_min = |after: Duration| {
            now += after;
            cable.record_break(now);
            (0..).find(|minutes| !cable.is_on_probation(now + Duration::from_mins(*minutes))).unwrap()
        };

        assert_eq!([(); 8].map(|()| probation_min(BREAK_MEMORY / 2)), [1, 2, 4, 8, 16, 32, 60, 60]);
        assert_eq!(probation_min(BREAK_MEMORY), 1);
    }

    #[test]
    fn probation_counts_only_while_the_address_works() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut cable = Candidate::new(Origin::Heard, start);
        cable.record_break(start);

        cable.failing_since = Some(at(50));
        cable.record_success(at(500));
        assert!(cable.is_on_probation(at(559)) && !cable.is_on_probation(at(560)));

        cable.failing_since = Some(at(600));
        cable.record_success(at(610));
        assert!(!cable.is_on_probation(at(610)), "its board has only restarted");
    }

    #[test]
    fn working_address_is_measured_again_only_beside_others() {
        let start = Instant::now();
        let after_stream = || {
            let mut candidate = Candidate::new(Origin::Heard, start);
            candidate.record_stream(start);
            candidate
        };
        assert_eq!(recheck_times(after_stream(), start, true), [0, 1, 2, 4, 8, 16]);
        assert_eq!(recheck_times(after_stream(), start, false), [0]);

        let mut plugged_in = Candidate { failing_since: Some(start), ..Candidate::new(Origin::Heard, start) };
        assert!(plugged_in.record_success(start));
        assert_eq!(recheck_times(plugged_in, start, true), [1, 2, 4, 8, 16]);
    }
}
