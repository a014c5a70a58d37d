//! Pauses between rounds of attempts.
//!
//! The pauses are random, so that many clients cut off by the same election do not all return at once.

use std::time::Duration;

const FIRST_MS: u64 = 20;
const LONGEST_MS: u64 = 200;

/// Exponential backoff with jitter: each pause is drawn from the upper half of a range that doubles.
#[derive(Debug)]
pub struct Backoff {
    /// The upper bound of the next pause.
    range_ms: u64,
}

impl Backoff {
    pub fn new() -> Backoff {
        Backoff { range_ms: FIRST_MS }
    }

    /// Returns the next pause, and doubles the range up to `LONGEST_MS`. `random` is any uniformly
    /// distributed number.
    pub fn pause(&mut self, random: u32) -> Duration {
        let range = self.range_ms;
        self.range_ms = (range * 2).min(LONGEST_MS);
        Duration::from_millis(range / 2 + u64::from(random) % (range / 2 + 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_to_a_bound_and_stay_within_their_half() {
        let mut backoff = Backoff::new();
        for range in [20, 40, 80, 160, 200, 200] {
            let pause = backoff.pause(0x9e37_79b9).as_millis();
            assert!((range / 2..=range).contains(&pause), "{pause} ms of {range} ms");
        }
        assert_eq!(Backoff { range_ms: 200 }.pause(0), Duration::from_millis(100));
        assert_eq!(Backoff { range_ms: 200 }.pause(100), Duration::from_millis(200));
    }
}
