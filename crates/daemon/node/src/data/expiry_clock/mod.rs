//! The expiry clock: the time by which values and uploads expire.
//!
//! One wrong clock must not empty a bucket. So this time is unrelated to wall-clock time: it starts at 1 and
//! advances by the time elapsed on the leader's monotonic clock. Every node follows it, so that a new leader
//! continues where the previous one stopped. It is paused while nothing could expire, so an idle cluster writes
//! nothing.
//!
//! The leader advances the *written time* in the state with *time entries* in the log. Values with a time to
//! live are stamped with the *exact time*: the written time plus what has elapsed since. In names, a `pause`
//! is usually the interval between two time entries.
//!
//! Invariants:
//! - it never runs ahead. Time that passes while all boards are off, or while there is no leader, is lost, and
//!   values stay for that much longer;
//! - an entry advances it by two hours at most. A new leader counts at most two entry intervals for the time
//!   before its first entry, however long writes were impossible. Otherwise a value written just before the entry
//!   would at once be days old;
//! - no later leader's exact time is ahead of one that stamped a value, or that value would expire early. Nodes
//!   count from different instants. So a leader stamps nothing until it has written a new time in its term, from
//!   which all nodes restart their count, nor while the clock is paused.
//!
//! Clusters from earlier versions hold wall-clock time here, and continue from it.
//!
//! This file has the rules, and [`timekeeper`] shares the clock between tasks. `retention::clock_task` writes the
//! entries.

pub mod timekeeper;

use std::{collections::VecDeque, time::Duration};

use raft::Term;
use tokio::time::Instant;

/// Minimum and maximum interval between time entries, which are small.
const PAUSE_MIN_S: u64 = 60;
const PAUSE_MAX_S: u64 = 3_600;
/// Time entries per retention period. Values outlive the period by a few such intervals.
const PAUSES_PER_KEEP: u64 = 24;
/// The most intervals by which one entry advances the clock.
const ADVANCE_PAUSES_MAX: u64 = 2;
/// How many times are remembered. Older ones matter only to values kept so long that an hour is negligible.
const TIMES_MAX: usize = 64;
/// The clock keeps running this long after a timestamp was requested, because the value may not be in the state
/// yet. This is longer than a write takes.
const IN_USE_TIME: Duration = Duration::from_secs(15);
/// Elapsed time that a paused clock keeps in reserve, so that it can be restarted at once.
const PAUSE_RESERVE: Duration = Duration::from_secs(1);

/// One node's view of the expiry clock. It does no I/O: callers pass in the state and the current instant.
#[derive(Clone, Debug)]
pub struct ExpiryClock {
    /// The times that this node has seen in the state. The last is the current one.
    times: VecDeque<u64>,
    /// The current time accounts for everything up to this instant.
    since: Instant,
    /// The term in which this node wrote the current time, if the clock has not been paused since.
    runs_in: Option<Term>,
    /// Whether a time entry is awaited: by a writer, so that its value can be timestamped, or for a member's new process.
    is_awaited: bool,
    /// When a timestamp was last requested.
    last_used: Option<Instant>,
    /// The entry interval that the rules need. Times closer together than this need not be remembered.
    min_gap_s: u64,
}

/// The cluster state that the clock depends on.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClockInput {
    /// The time in the state; 0 if it has not started.
    pub time: u64,
    /// The interval between time entries that bucket rules and uploads need; see [`pause_s`].
    pub pause_s: Option<u64>,
    /// When the next key with a time to live expires.
    pub next_expiry: Option<u64>,
    /// The term in which this node leads; `None` if it does not.
    pub leads: Option<Term>,
}

/// A time that the leader should write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DueTime {
    /// The new time, in seconds on the expiry clock.
    pub at: u64,
    /// The new time accounts for everything up to this instant.
    until: Instant,
}

/// Returns the interval between time entries; `None` if neither bucket rules nor uploads need any.
///
/// `shortest_keep_s` is the shortest retention period among the buckets that hold values.
pub fn pause_s(shortest_keep_s: Option<u64>, has_uploads: bool) -> Option<u64> {
    shortest_keep_s.map(pause_of).or(has_uploads.then_some(PAUSE_MAX_S))
}

/// Returns the interval between time entries for values that expire after `keep_s`.
fn pause_of(keep_s: u64) -> u64 {
    (keep_s / PAUSES_PER_KEEP).clamp(PAUSE_MIN_S, PAUSE_MAX_S)
}

impl ExpiryClock {
    pub fn new(now: Instant) -> ExpiryClock {
        ExpiryClock {
            times: VecDeque::new(),
            since: now,
            runs_in: None,
            is_awaited: false,
            last_used: None,
            min_gap_s: PAUSE_MIN_S,
        }
    }

    /// Takes the time from the state and, if this node leads, returns the time that is due. `now` must not be
    /// earlier than the read of the state.
    pub fn observe(&mut self, view: &ClockInput, now: Instant) -> Option<DueTime> {
        if view.time == 0 {
            return view.leads.map(|_| DueTime { at: 1, until: now });
        }

        self.min_gap_s = view.pause_s.unwrap_or(PAUSE_MIN_S);
        if self.time() < view.time {
            self.set(view.time, now, None);
        }
        if self.runs_in != view.leads {
            self.runs_in = None;
        }

        // Take the shortest interval that anything needs. If there is none, the clock is paused.
        let time = self.time();
        let left_s = view.next_expiry.map(|next_expiry| next_expiry.saturating_sub(time));
        let is_in_use = self.last_used.is_some_and(|last_used| now.duration_since(last_used) < IN_USE_TIME);
        let pauses = [view.pause_s, left_s.map(pause_of), is_in_use.then_some(PAUSE_MAX_S)];
        let pause_s = pauses.into_iter().flatten().min();
        if pause_s.is_none() {
            self.since = now.checked_sub(PAUSE_RESERVE).map_or(self.since, |since| since.max(self.since));
            self.runs_in = None;
            self.is_awaited = false;
        }

        let passed_s = now.duration_since(self.since).as_secs();
        let is_due = pause_s.is_some_and(|pause_s| passed_s >= pause_s)
            || left_s.is_some_and(|left_s| passed_s >= left_s)
            || self.is_awaited && passed_s > 0;
        if !is_due || view.leads.is_none() {
            return None;
        }

        // Limit the advance. Elapsed time beyond the limit is lost, but a fraction of a second within it
        // carries over to the next entry.
        let pause_s = if self.runs_in.is_some() { PAUSE_MAX_S } else { pause_s.unwrap_or(PAUSE_MIN_S) };
        let advance_max_s = ADVANCE_PAUSES_MAX * pause_s;
        let until = if passed_s > advance_max_s { now } else { self.since + Duration::from_secs(passed_s) };
        Some(DueTime { at: time.saturating_add(passed_s.min(advance_max_s)), until })
    }

    /// Records that this node has written `due` as the leader of `term`. `time` is the time in the state
    /// afterwards. It differs from `due` if an earlier entry of unknown outcome took effect late.
    pub fn record_written(&mut self, due: DueTime, term: Term, time: u64) {
        // An entry with the same time only deletes more keys.
        if due.at == time && due.at > self.time() {
            self.set(due.at, due.until, Some(term));
        }
    }

    /// Returns the timestamp for a value that the leader of `term` writes now: the exact time, rounded up to
    /// whole seconds. Returns `None` if a time entry has to be written first, and makes one due.
    pub fn date(&mut self, term: Term, now: Instant) -> Option<u64> {
        self.last_used = Some(now);
        if self.runs_in != Some(term) {
            self.is_awaited = true;
            return None;
        }

        let passed = now.saturating_duration_since(self.since);
        let passed_s = passed.as_secs() + u64::from(passed.subsec_nanos() > 0);
        Some(self.time().saturating_add(passed_s))
    }

    /// Makes a time entry due, unless the clock is paused. A process that has just started counts only from its start, and
    /// would give values their time back if it became the leader. From a new entry, all nodes count alike.
    pub fn request_entry(&mut self) {
        self.is_awaited = true;
    }

    /// The exact time as far as this node knows it. It is never ahead, and lags by the time that the last entry
    /// took to arrive.
    pub fn exact(&self, now: Instant) -> Duration {
        Duration::from_secs(self.time()).saturating_add(now.saturating_duration_since(self.since))
    }

    /// How long it takes until the exact time is `at`.
    pub fn until(&self, at: u64, now: Instant) -> Duration {
        let left = Duration::from_secs(at.saturating_sub(self.time()));
        left.saturating_sub(now.saturating_duration_since(self.since))
    }

    /// Returns the latest written time that this node has seen; 0 if the clock has not started.
    pub fn now(&self) -> i64 {
        signed(self.time())
    }

    /// The latest time at which a value can have been written. `at` is what the clock read then, but the value
    /// may have been written just before it advanced.
    pub fn written_by(&self, at: i64) -> i64 {
        let next = self.times.iter().map(|time| signed(*time)).find(|time| *time > at);
        let latest = at.saturating_add_unsigned(ADVANCE_PAUSES_MAX * PAUSE_MAX_S);
        next.map_or(latest, |next| next.min(latest))
    }

    /// Returns a lower bound of the seconds since the clock read `at`.
    pub fn elapsed_s(&self, at: i64) -> i64 {
        self.now().saturating_sub(self.written_by(at))
    }

    fn time(&self) -> u64 {
        self.times.back().copied().unwrap_or(0)
    }

    /// Makes `time` the current written time, as of the instant `since`.
    fn set(&mut self, time: u64, since: Instant, runs_in: Option<Term>) {
        self.since = since;
        self.runs_in = runs_in;
        self.is_awaited = false;

        // Keys that expire every second must not displace the times that the rules need. Dropping a time between
        // two others only makes values seem younger.
        let before = self.times.len().checked_sub(2).map(|index| self.times[index]);
        if before.is_some_and(|before| time - before < self.min_gap_s) {
            self.times.pop_back();
        }
        self.times.push_back(time);
        if self.times.len() > TIMES_MAX {
            self.times.pop_front();
        }
    }
}

fn signed(time: u64) -> i64 {
    i64::try_from(time).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_S: u64 = 3_600;
    const DAY_S: u64 = 24 * HOUR_S;
    const TERM: Term = Term(1);
    /// A wall-clock time, which earlier versions started from.
    const TODAY: u64 = 1_800_000_000;

    fn at(start: Instant, seconds: u64) -> Instant {
        start + Duration::from_secs(seconds)
    }

    /// Returns the input of a leader whose keys have no time to live.
    fn view(time: u64, pause_s: Option<u64>) -> ClockInput {
        ClockInput { time, pause_s, next_expiry: None, leads: Some(TERM) }
    }

    fn observe(clock: &mut ExpiryClock, time: u64, pause_s: Option<u64>, now: Instant) -> Option<u64> {
        clock.observe(&view(time, pause_s), now).map(|due| due.at)
    }

    /// Checks every five seconds from `from` to `to`, writes what is due, and returns the time then.
    fn lead(clock: &mut ExpiryClock, time: u64, pause_s: u64, start: Instant, from: u64, to: u64) -> u64 {
        (from..to).step_by(5).fold(time, |time, second| {
            let Some(due) = clock.observe(&view(time, Some(pause_s)), at(start, second)) else { return time };
            clock.record_written(due, TERM, due.at);
            due.at
        })
    }

    #[test]
    fn the_pause_follows_the_shortest_keep_within_bounds() {
        assert_eq!(pause_s(None, false), None, "nothing could expire");
        assert_eq!(pause_s(None, true), Some(HOUR_S));
        assert_eq!(pause_s(Some(30 * DAY_S), true), Some(HOUR_S));
        assert_eq!(pause_s(Some(12 * HOUR_S), true), Some(HOUR_S / 2));
        assert_eq!(pause_s(Some(60), false), Some(60));
    }

    #[test]
    fn it_begins_at_one_and_advances_by_what_has_passed() {
        let start = Instant::now();
        let mut clock = ExpiryClock::new(start);
        assert_eq!(observe(&mut clock, 0, None, start), Some(1));
        let time = lead(&mut clock, 1, 60, start, 0, 100 * 60);
        assert!((1 + 98 * 60..=1 + 100 * 60).contains(&time), "{time}");
    }

    #[test]
    fn it_stands_still_while_nothing_could_expire() {
        let start = Instant::now();
        let mut clock = ExpiryClock::new(start);
        assert_eq!(observe(&mut clock, 7, None, start), None);
        assert_eq!(observe(&mut clock, 7, None, at(start, 30 * DAY_S)), None);
        let started_at = 30 * DAY_S + 5;
        let early = observe(&mut clock, 7, Some(60), at(start, started_at));
        assert_eq!(early, None, "of the idle month, one second counts");
        assert_eq!(observe(&mut clock, 7, Some(60), at(start, started_at + 60)), Some(7 + 1 + 65));
    }

    #[test]
    fn clusters_that_began_with_a_time_of_day_go_on_from_there() {
        let start = Instant::now();
        let mut clock = ExpiryClock::new(start);
        assert_eq!(observe(&mut clock, TODAY, Some(60), start), None);
        assert_eq!(observe(&mut clock, TODAY, Some(60), at(start, 61)), Some(TODAY + 61));
    }

    #[test]
    fn a_new_leader_goes_on_where_the_last_one_was_and_is_never_ahead() {
        let start = Instant::now();
        let mut leader = ExpiryClock::new(start);
        let mut follower = ExpiryClock::new(start);
        let time = lead(&mut leader, 1, HOUR_S, start, 0, 10 * HOUR_S);
        observe(&mut follower, time, Some(HOUR_S), at(start, 10 * HOUR_S));
        // The leader stops after 59 minutes.
        let end = 10 * HOUR_S + 59 * 60;
        assert_eq!(observe(&mut follower, time, Some(HOUR_S), at(start, end)), None);
        let time = lead(&mut follower, time, HOUR_S, start, end, 20 * HOUR_S);
        assert!((1 + 18 * HOUR_S..=1 + 20 * HOUR_S).contains(&time), "{time}");
    }

    #[test]
    fn a_restarted_member_loses_no_time_and_wakes_no_paused_clock() {
        let start = Instant::now();
        let mut leader = ExpiryClock::new(start);
        assert_eq!(observe(&mut leader, 1, Some(HOUR_S), start), None);
        leader.request_entry();
        assert_eq!(observe(&mut leader, 1, Some(HOUR_S), at(start, 600)), Some(601));

        let mut paused = ExpiryClock::new(start);
        assert_eq!(observe(&mut paused, 1, None, start), None);
        paused.request_entry();
        assert_eq!(observe(&mut paused, 1, None, at(start, 600)), None);
    }

    #[test]
    fn days_without_a_leader_count_as_little_as_days_without_power() {
        let start = Instant::now();
        let mut clock = ExpiryClock::new(start);
        assert_eq!(observe(&mut clock, 1, Some(60), start), None);
        assert_eq!(observe(&mut clock, 1, Some(60), at(start, 3 * DAY_S)), Some(1 + 120));
        assert_eq!(observe(&mut clock, 121, Some(60), at(start, 3 * DAY_S + 5)), None);
        let mut restarted = ExpiryClock::new(at(start, 33 * DAY_S));
        assert_eq!(observe(&mut restarted, 121, Some(60), at(start, 33 * DAY_S)), None);
    }

    #[test]
    fn a_value_may_have_been_written_just_before_the_clock_advanced() {
        let start = Instant::now();
        let mut clock = ExpiryClock::new(start);
        for time in [100, 160, 220] {
            observe(&mut clock, time, Some(60), start);
        }
        assert_eq!(clock.now(), 220);
        assert_eq!([100, 130, 160].map(|at| clock.written_by(at)), [160, 160, 220]);
        assert_eq!(clock.written_by(220), 220 + 7_200, "nobody knows yet");
        assert_eq!(clock.written_by(-50_000), -50_000 + 7_200, "from before this node looked");
    }

    #[test]
    fn keys_that_end_each_second_leave_the_rules_the_times_that_they_need() {
        let start = Instant::now();
        let mut clock = ExpiryClock::new(start);
        for time in 1..=10_000 {
            observe(&mut clock, time, Some(300), start);
        }
        assert_eq!(clock.now(), 10_000);
        let seems_younger_by = |at: i64| clock.written_by(at) - at;
        assert!((1..9_000).map(seems_younger_by).all(|by| (1..=300).contains(&by)), "{clock:?}");
    }

    #[test]
    fn a_shorter_keep_makes_no_value_older_than_it_is() {
        let start = Instant::now();
        let mut clock = ExpiryClock::new(start);
        observe(&mut clock, 1, Some(HOUR_S), start);
        // A value is written after 50 minutes. Then its bucket is to keep values for ten minutes.
        let written = 1;
        let changed = 50 * 60 + 10;
        let now = observe(&mut clock, 1, Some(60), at(start, changed)).unwrap();
        observe(&mut clock, now, Some(60), at(start, changed + 1));
        assert!(clock.now() - written < 600, "{clock:?}");
    }
}
