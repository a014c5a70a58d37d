//! How long the cluster has acknowledged nothing.

use std::time::{Duration, Instant};

/// A shorter silence is not reported: an election on one machine takes less. The test makes many writes
/// within this time.
const GAP_MIN: Duration = Duration::from_secs(1);

/// Silences between answers.
pub struct GapTracker {
    last_answer: Instant,
    reported: bool,
    /// Number of silences that were reported.
    pub count: u32,
    longest: Duration,
}

impl GapTracker {
    pub fn new(now: Instant) -> GapTracker {
        GapTracker { last_answer: now, reported: false, count: 0, longest: Duration::ZERO }
    }

    /// Records an answer. Returns the length of the silence before it, if that silence was reported.
    pub fn answered(&mut self, now: Instant) -> Option<Duration> {
        let gap = self.silence(now);
        self.longest = self.longest.max(gap);
        // The answers of several writers may not arrive in the order of their times.
        self.last_answer = self.last_answer.max(now);
        std::mem::take(&mut self.reported).then_some(gap)
    }

    /// Whether a silence has just become long enough to report.
    pub fn has_begun(&mut self, now: Instant) -> bool {
        let begun = !self.reported && self.silence(now) >= GAP_MIN;
        self.reported |= begun;
        self.count += u32::from(begun);
        begun
    }

    /// The length of the present silence, if it was reported.
    pub fn present(&self, now: Instant) -> Option<Duration> {
        self.reported.then(|| self.silence(now))
    }

    /// The longest silence, including the present one.
    pub fn longest(&self, now: Instant) -> Duration {
        self.longest.max(self.silence(now))
    }

    fn silence(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.last_answer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_each_gap_once() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut gaps = GapTracker::new(start);
        assert_eq!(gaps.answered(at(100)), None);
        assert!(!gaps.has_begun(at(1_099)));
        assert_eq!(gaps.answered(at(1_099)), None);
        assert!(gaps.has_begun(at(2_200)) && !gaps.has_begun(at(3_000)));
        assert_eq!(gaps.present(at(3_099)), Some(Duration::from_secs(2)));
        assert_eq!(gaps.answered(at(4_099)), Some(Duration::from_secs(3)));
        assert_eq!((gaps.answered(at(4_100)), gaps.present(at(4_100))), (None, None));
        assert_eq!((gaps.count, gaps.longest(at(4_200))), (1, Duration::from_secs(3)));
        assert_eq!(gaps.longest(at(9_100)), Duration::from_secs(5), "it goes on when the test ends");
    }
}
