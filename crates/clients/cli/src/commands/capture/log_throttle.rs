//! Reports a lasting problem once a minute instead of at each attempt.

use std::time::{Duration, Instant};

const REPEAT_AFTER: Duration = Duration::from_secs(60);

#[derive(Default)]
pub struct LogThrottle {
    /// The cause and the time of the last report.
    last_report: Option<(String, Instant)>,
    /// How often the problem has occurred since it began, whether reported or not.
    pub count: u64,
}

impl LogThrottle {
    /// Counts an occurrence. Returns true if it is the first, if its cause differs from the last report's, or
    /// if that report is a minute old.
    pub fn should_report(&mut self, cause: &str, now: Instant) -> bool {
        self.count += 1;
        let is_repeat = self
            .last_report
            .as_ref()
            .is_some_and(|(last_cause, at)| last_cause == cause && now < *at + REPEAT_AFTER);
        if !is_repeat {
            self.last_report = Some((cause.into(), now));
        }
        !is_repeat
    }

    /// Ends the problem, and returns whether there was one.
    pub fn end(&mut self) -> bool {
        std::mem::take(self).count > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeats_are_reported_once_a_minute() {
        let mut throttle = LogThrottle::default();
        let start = Instant::now();
        let events = [("a", 0), ("a", 59), ("a", 60), ("b", 61), ("b", 62)];
        let news = events.map(|(cause, s)| throttle.should_report(cause, start + Duration::from_secs(s)));
        assert_eq!((news, throttle.count), ([true, false, true, true, false], 5));
        assert!(throttle.end() && !throttle.end());
    }
}
