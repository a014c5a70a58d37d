//! Detects whether a thread has stopped making progress.

use std::time::{Duration, Instant};

/// The step at which a thread was last seen, and since when.
#[derive(Debug)]
pub struct StallDetector {
    step: Option<u64>,
    since: Instant,
}

impl StallDetector {
    pub fn new(now: Instant) -> StallDetector {
        StallDetector { step: None, since: now }
    }

    /// Records the thread's current step, which is `None` while it waits for work. Returns how long the
    /// thread has been at that step, or zero for `None`. The time counts from the first check that saw the
    /// step, so it is never overestimated.
    pub fn observe(&mut self, now: Instant, step: Option<u64>) -> Duration {
        if step.is_none() || step != self.step {
            self.step = step;
            self.since = now;
        }
        now - self.since
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_thread_that_stays_at_one_step_stalls() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut stall = StallDetector::new(start);
        for (now, step, stalled) in [
            (100, None, 0),
            (110, Some(7), 0),
            (130, Some(7), 20),
            // The next sync is as slow.
            (131, Some(8), 0),
            (151, Some(8), 20),
            (152, None, 0),
            (500, None, 0),
            // The thread has been idle since, and has worked on the next step for an unknown time.
            (501, Some(9), 0),
            (531, Some(9), 30),
        ] {
            assert_eq!(stall.observe(at(now), step), Duration::from_secs(stalled), "at {now} s");
        }
    }
}
