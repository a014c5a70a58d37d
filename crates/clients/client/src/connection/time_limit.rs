//! Decides when a request has run out of time. It does no I/O.
//!
//! A *hard* limit counts from the start of the request. A *stall* limit counts from its last progress, over all
//! attempts. A *restart* is an attempt that made progress and then failed, so that its bytes are sent again.
//!
//! Invariants, by which every request ends:
//! - The bytes of an attempt that the node refused are no progress.
//! - After `RESTARTS_MAX` restarts, or once a live node has left the request unanswered, only an attempt that gets
//!   further than all earlier ones makes progress.

use std::ops::Range;
use std::time::Duration;

use proto::v1::Reason;
use tokio::time::Instant;

use crate::connection::planted::{Bug, is_planted};

pub const RESTARTS_MAX: u32 = 3;
/// The least time that a failed attempt must have gained to count as a restart.
const PROGRESS_MIN: Duration = Duration::from_millis(100);
/// An attempt that waits for its node reports far more often than this. A longer gap is local: a slow file has
/// held up the attempt or all threads, or the process was suspended.
pub const PAUSE_MIN: Duration = Duration::from_secs(1);

/// The time limit of one request.
#[derive(Clone, Copy, Debug)]
pub struct TimeLimit {
    time: Duration,
    is_hard: bool,
    /// The limit counts from here.
    since: Instant,
    /// What `since` was when the current attempt began.
    since_before_attempt: Instant,
    attempt_started_at: Instant,
    /// When the attempt last reported anything.
    reported_at: Instant,
    /// The furthest position in the value that the current attempt has reached, and that any earlier one has.
    position: u64,
    earlier_position: u64,
    restarts: u32,
    /// Whether a live node has left the request unanswered since it last advanced.
    is_stuck: bool,
    /// How long the clock has been paused since the last progress, and the end of the latest pause.
    paused: Duration,
    paused_until: Instant,
}

impl TimeLimit {
    pub fn hard(now: Instant, time: Duration) -> TimeLimit {
        TimeLimit { is_hard: true, ..TimeLimit::stall(now, time) }
    }

    pub fn stall(now: Instant, time: Duration) -> TimeLimit {
        TimeLimit {
            time,
            is_hard: false,
            since: now,
            since_before_attempt: now,
            attempt_started_at: now,
            reported_at: now,
            position: 0,
            earlier_position: 0,
            restarts: 0,
            is_stuck: false,
            paused: Duration::ZERO,
            paused_until: now,
        }
    }

    pub fn time(&self) -> Duration {
        self.time
    }

    pub fn is_hard(&self) -> bool {
        self.is_hard
    }

    /// Returns the time from which the limit counts.
    pub fn since(&self) -> Instant {
        self.since
    }

    pub fn attempt_started_at(&self) -> Instant {
        self.attempt_started_at
    }

    pub fn deadline(&self) -> Instant {
        if self.is_hard && is_planted(Bug::HardLimitInWrongUnit) {
            return self.since + self.time / 1_000;
        }
        self.since + self.time
    }

    /// Returns how long the request has waited without progress, including the pauses of its clock.
    pub fn waited(&self, now: Instant) -> Duration {
        now - self.since + self.paused
    }

    /// Whether the attempt has made no progress for as long as it had made progress before, but for `time_min` at
    /// least, and for half of the limit at most. The more a restart would cost, the later this is the case.
    pub fn stands_still(&self, now: Instant, time_min: Duration) -> bool {
        let invested = self.since - self.attempt_started_at;
        now - self.since.max(self.attempt_started_at) >= invested.max(time_min).min(self.time / 2)
    }

    /// Returns the number of restarts if there were too many, so that bytes which are sent again do not count.
    pub fn excessive_restarts(&self) -> Option<u32> {
        (self.restarts > RESTARTS_MAX).then_some(self.restarts)
    }

    pub fn begin_attempt(&mut self, now: Instant) {
        self.attempt_started_at = now;
        self.reported_at = now;
        self.since_before_attempt = self.since;
        self.earlier_position = self.earlier_position.max(std::mem::take(&mut self.position));
    }

    /// Records that the value has reached the other end up to `position`, which starts the time anew.
    pub fn advance(&mut self, now: Instant, position: u64) {
        self.position = position;
        self.is_stuck = false;
        self.excuse(now, self.waited(now));
    }

    /// Gives back `time`, which was spent on moving bytes or on local I/O. Unused time is not saved up.
    /// A waiting attempt calls this at each check, because a long gap between two calls is given back too.
    pub fn excuse(&mut self, now: Instant, time: Duration) {
        if is_planted(Bug::ProgressIgnored) {
            return;
        }

        let gap = now - std::mem::replace(&mut self.reported_at, now);
        let time = if gap > PAUSE_MIN { time.max(gap) } else { time };
        let counts_resent = self.restarts <= RESTARTS_MAX && !self.is_stuck;
        if !self.is_hard && (counts_resent || self.position > self.earlier_position) {
            self.since = now.min(self.since + time);
            self.paused = self.paused.saturating_sub(time);
        }
    }

    /// Gives back a `period` in which the network was down, as far as that has not been done already. A pause is no
    /// progress, and all pauses without progress between them last at most `total_max`.
    pub fn pause(&mut self, period: Range<Instant>, total_max: Duration) {
        let start = period.start.max(self.paused_until).max(self.since);
        let time = (period.end - start).min(total_max.saturating_sub(self.paused));
        self.paused += time;
        self.paused_until = self.paused_until.max(period.end);

        for instant in [&mut self.since, &mut self.since_before_attempt, &mut self.attempt_started_at] {
            *instant += time;
        }
    }

    /// Records that a live node has left the request unanswered, as it does when its disk hangs. The link is not
    /// the cause then, so sending the same bytes again is no progress.
    pub fn record_stuck(&mut self) {
        self.is_stuck = true;
    }

    /// Ends a failed attempt, and returns whether it has made progress. `response` is the node's reason, or
    /// `None` if the node has not answered.
    pub fn end_attempt(&mut self, now: Instant, response: Option<Reason>) -> bool {
        self.excuse(now, Duration::ZERO);

        // A refusal comes before the node reads the value. An error that comes much later, as after an
        // election, interrupts a transfer that the node had accepted.
        let is_prompt = now - self.attempt_started_at < self.time / 4;
        let is_refused = response.is_some_and(|reason| is_prompt || reason == Reason::Overloaded);
        // A connection that fails at once must not use up a restart for the moment that reading a chunk took.
        let is_negligible = self.since - self.since_before_attempt < PROGRESS_MIN;
        if self.position == 0 && (is_refused || is_negligible) {
            self.since = self.since_before_attempt;
        }

        let has_progressed = self.since > self.since_before_attempt;
        self.restarts += u32::from(has_progressed);
        has_progressed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const TIME: Duration = Duration::from_secs(30);

    /// Repeats attempts that move bytes for `seconds`, get to `position(number)`, and fail. Returns the seconds
    /// until the limit ends them, or `None` if it allows a hundred attempts.
    fn ends_after(
        new_limit: fn(Instant, Duration) -> TimeLimit,
        seconds: u32,
        position: fn(u64) -> u64,
        response: Option<Reason>,
    ) -> Option<u64> {
        let start = Instant::now();
        let mut now = start;
        let mut limit = new_limit(now, TIME);
        for number in 1..=100 {
            limit.begin_attempt(now);
            for _ in 0..seconds {
                if now >= limit.deadline() {
                    return Some((now - start).as_secs());
                }
                now += SECOND;
                limit.advance(now, position(number));
            }
            limit.end_attempt(now, response);
        }
        None
    }

    #[test]
    fn progress_does_not_move_a_hard_limit() {
        assert_eq!(ends_after(TimeLimit::hard, 100, |number| number, None), Some(30));
    }

    #[test]
    fn new_bytes_always_count_and_resent_ones_for_three_restarts() {
        assert_eq!(ends_after(TimeLimit::stall, 100, |number| number, None), None);
        assert_eq!(ends_after(TimeLimit::stall, 100, |_| 7, None), Some(4 * 100 + 30));
        assert_eq!(ends_after(TimeLimit::stall, 100, |_| 0, Some(Reason::NotLeader)), Some(4 * 100 + 30));
    }

    #[test]
    fn resending_to_a_hung_node_gains_no_time() {
        let start = Instant::now();
        let mut limit = TimeLimit::stall(start, TIME);
        limit.record_stuck();
        limit.begin_attempt(start + SECOND);
        limit.excuse(start + 2 * SECOND, TIME);
        assert_eq!(limit.deadline(), start + TIME);
    }

    #[test]
    fn refused_bytes_never_count() {
        assert_eq!(ends_after(TimeLimit::stall, 2, |_| 0, Some(Reason::NotLeader)), Some(30));
        assert_eq!(ends_after(TimeLimit::stall, 10, |_| 0, Some(Reason::Overloaded)), Some(30));
    }
}
