//! Measures the rate of incoming bytes per second.

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

/// Measurement windows. A burst counts as soon as the shortest one sees it, and until it leaves the longest.
const SPANS: [Duration; 3] = [Duration::from_secs(3), Duration::from_secs(10), Duration::from_secs(60)];

/// Readings of a counter, in order.
#[derive(Debug, Default)]
pub struct Rate(VecDeque<(Instant, u64)>);

impl Rate {
    pub fn note(&mut self, total: u64, now: Instant) {
        self.0.push_back((now, total));
        // One reading from before the longest span stays, so that the whole span is known.
        while self.0.get(1).is_some_and(|(at, _)| now.duration_since(*at) >= SPANS[SPANS.len() - 1]) {
            self.0.pop_front();
        }
    }

    /// What arrived in the longest span.
    pub fn recent_bytes(&self) -> u64 {
        self.0.front().zip(self.0.back()).map_or(0, |((_, before), (_, total))| total.saturating_sub(*before))
    }

    /// The highest rate over one of the spans; 0 while nothing is known.
    pub fn per_s(&self) -> u64 {
        let Some((now, total)) = self.0.back() else { return 0 };
        let over = |span: Duration| {
            let before = self.0.iter().rev().find(|(at, _)| now.duration_since(*at) >= span);
            let (at, before) = before.or(self.0.front())?;
            let passed_ms = u64::try_from(now.duration_since(*at).as_millis()).unwrap_or(u64::MAX);
            total.saturating_sub(*before).saturating_mul(1_000).checked_div(passed_ms)
        };
        SPANS.into_iter().filter_map(over).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_is_seen_at_once_and_remembered_for_a_minute() {
        let start = Instant::now();
        let mut rate = Rate::default();
        assert_eq!(rate.per_s(), 0);
        let mut total = 0;
        let mut pass = |seconds: std::ops::Range<u64>, each: u64| {
            for second in seconds {
                total += each;
                rate.note(total, start + Duration::from_secs(second));
            }
            rate.per_s()
        };
        assert_eq!(pass(0..100, 10), 10);
        assert_eq!(pass(100..103, 5_000), 5_000);
        assert!(pass(103..150, 10) > 200);
        assert_eq!(pass(150..170, 10), 10);
    }

    #[test]
    fn a_counter_that_falls_is_no_rate() {
        let (start, mut rate) = (Instant::now(), Rate::default());
        rate.note(1_000, start);
        rate.note(10, start + Duration::from_secs(5));
        assert_eq!(rate.per_s(), 0);
    }
}
