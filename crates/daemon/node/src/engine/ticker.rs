//! Turns elapsed time into the core's ticks. No I/O.
//!
//! An idle engine sleeps through the ticks in which nothing is due. All of these count, so its timers run out when
//! they would have without the sleep. Of the time that the process is paused beyond that, only a few ticks count.

use std::time::Instant;

use super::TICK;

/// The most ticks that are caught up after a pause.
const CAUGHT_UP_MAX_TICKS: u32 = 3;
/// The longest sleep, whatever the timeouts are. It bounds the delay of periodic work that has no timer in the core.
const SLEEP_MAX_TICKS: u64 = 25;

/// Tracks when the next tick is due, and when the engine has to wake up.
pub(super) struct Ticker {
    next_tick: Instant,
    /// The first tick that must not be slept through.
    wake_at: Instant,
}

impl Ticker {
    pub fn new(now: Instant) -> Ticker {
        Ticker { next_tick: now + TICK, wake_at: now + TICK }
    }

    pub fn wake_at(&self) -> Instant {
        self.wake_at
    }

    /// Returns whether the engine plans to sleep through the next tick.
    pub fn is_sleeping(&self) -> bool {
        self.next_tick < self.wake_at
    }

    /// Plans to sleep through `ticks` ticks, at most `SLEEP_MAX_TICKS`. Replaces the previous plan.
    pub fn sleep(&mut self, ticks: u64) {
        self.wake_at = self.next_tick + TICK * ticks.min(SLEEP_MAX_TICKS) as u32;
    }

    /// Consumes the ticks of the planned sleep that have passed by `now`, and returns their number.
    pub fn take_slept(&mut self, now: Instant) -> u32 {
        let mut ticks = 0;
        while self.next_tick <= now && self.is_sleeping() {
            self.next_tick += TICK;
            ticks += 1;
        }
        ticks
    }

    /// Consumes the ticks that are still due after `take_slept`, and returns their number. Ticks beyond
    /// `CAUGHT_UP_MAX_TICKS` are dropped.
    pub fn take_due(&mut self, now: Instant) -> u32 {
        let mut ticks = 0;
        while self.next_tick <= now && ticks < CAUGHT_UP_MAX_TICKS {
            self.next_tick += TICK;
            ticks += 1;
        }

        if self.next_tick <= now {
            self.next_tick = now + TICK;
        }
        self.wake_at = self.wake_at.max(self.next_tick);
        ticks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sleeping_loses_no_tick() {
        let start = Instant::now();
        let mut ticker = Ticker::new(start);
        let mut now = start;
        let mut ticks = 0;
        for turn in 0..1_000 {
            ticker.sleep(u64::from(turn % 31));
            // Input ends some of the sleeps early.
            now = ticker.wake_at().min(now + TICK * (turn % 97) / 3);
            ticks += ticker.take_slept(now) + ticker.take_due(now);
            assert_eq!(u128::from(ticks), (now - start).as_nanos() / TICK.as_nanos());
            assert!(ticker.wake_at() > now);
        }
    }

    #[test]
    fn a_pause_counts_only_as_the_planned_sleep_and_a_few_ticks() {
        let start = Instant::now();
        let late = start + TICK * 1_000;
        for (planned, slept) in [(0, 0), (4, 4), (u64::MAX, SLEEP_MAX_TICKS)] {
            let mut ticker = Ticker::new(start);
            ticker.sleep(planned);
            assert_eq!(u64::from(ticker.take_slept(late)), slept);
            assert_eq!(ticker.take_due(late), CAUGHT_UP_MAX_TICKS);
            assert_eq!(ticker.wake_at(), late + TICK);
        }
    }
}
