//! Tracks *gaps*: silences of a second or more in which the cluster acknowledges no write.

use std::time::{Duration, Instant};

/// The shortest silence that is reported. An election on one machine takes less, and the test makes many
/// writes within this time.
const GAP_MIN: Duration = Duration::from_secs(1);

/// Measures the silences between the cluster's answers.
pub struct GapTracker {
    last_answer: Instant,
    /// Whether the current silence has been reported as a gap.
    is_reported: bool,
    /// Number of silences that were reported.
    pub count: u32,
    longest: Duration,
}

impl GapTracker {
    pub fn new(now: Instant) -> GapTracker {
        GapTracker { last_answer: now, is_reported: false, count: 0, longest: Duration::ZERO }
    }

    /// Records an answer. Returns the length of the silence before it, if that silence was reported.
    pub fn record_answer(&mut self, now: Instant) -> Option<Duration> {
        let gap = self.silence(now);
        self.longest = self.longest.max(gap);
        // The answers of several writers may not arrive in the order of their times.
        self.last_answer = self.last_answer.max(now);
        std::mem::take(&mut self.is_reported).then_some(gap)
    }

    /// Counts the current silence as a gap if it has become long enough. Returns true once for each gap.
    pub fn detect_new_gap(&mut self, now: Instant) -> bool {
        let is_new_gap = !self.is_reported && self.silence(now) >= GAP_MIN;
        self.is_reported |= is_new_gap;
        self.count += u32::from(is_new_gap);
        is_new_gap
    }

    /// Returns the length of the current silence, if it was reported as a gap.
    pub fn current_gap(&self, now: Instant) -> Option<Duration> {
        self.is_reported.then(|| self.silence(now))
    }

    /// Returns the longest silence, including the current one.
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
        assert_eq!(gaps.record_answer(at(100)), None);
        assert!(!gaps.detect_new_gap(at(1_099)));
        assert_eq!(gaps.record_answer(at(1_099)), None);

        assert!(gaps.detect_new_gap(at(2_200)) && !gaps.detect_new_gap(at(3_000)));
        assert_eq!(gaps.current_gap(at(3_099)), Some(Duration::from_secs(2)));
        assert_eq!(gaps.record_answer(at(4_099)), Some(Duration::from_secs(3)));
        assert_eq!((gaps.record_answer(at(4_100)), gaps.current_gap(at(4_100))), (None, None));

        assert_eq!((gaps.count, gaps.longest(at(4_200))), (1, Duration::from_secs(3)));
        assert_eq!(gaps.longest(at(9_100)), Duration::from_secs(5), "it goes on when the test ends");
    }
}
