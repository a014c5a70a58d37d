//! A timeout for clients that send or read bytes too slowly.
//!
//! A time budget runs down while the node waits for the client, and each transferred byte restores some of
//! it. So a client times out if it pauses for too long, or stays below the minimum rate for long. Time in
//! which the node is busy with its disks or another upload does not count.

use std::time::Duration;

use tokio::time::Instant;

#[derive(Debug)]
pub struct RateTimeout {
    /// The longest wait for one byte, which is also the largest budget.
    wait_max: Duration,
    /// The minimum rate in bytes per second: this many bytes restore one second of the budget.
    rate_min: u64,
    budget: Duration,
    waiting_since: Option<Instant>,
}

impl RateTimeout {
    /// Creates a timeout with the full budget of `wait_max`. `rate_min` is in bytes per second.
    pub fn new(wait_max: Duration, rate_min: u64) -> RateTimeout {
        RateTimeout { wait_max, rate_min, budget: wait_max, waiting_since: None }
    }

    /// Begins a wait, and returns its deadline. Returns `None` if a wait is in progress, whose deadline
    /// stays.
    pub fn begin_wait(&mut self, now: Instant) -> Option<Instant> {
        if self.waiting_since.is_some() {
            return None;
        }
        self.waiting_since = Some(now);
        Some(now + self.budget)
    }

    /// Records a transfer: ends the current wait, if any, and credits the bytes to the budget.
    pub fn record_bytes(&mut self, bytes: usize, now: Instant) {
        if let Some(since) = self.waiting_since.take() {
            self.budget = self.budget.saturating_sub(now - since);
        }

        let regained = Duration::from_millis(1_000 * bytes as u64 / self.rate_min);
        self.budget = (self.budget + regained).min(self.wait_max);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAIT_MAX: Duration = Duration::from_secs(60);

    /// Returns after how many seconds a client times out that transfers `bytes` every `every_s` seconds, or
    /// `None` if it lasts an hour.
    fn given_up_after(rate_min: u64, bytes: usize, every_s: u64) -> Option<u64> {
        let start = Instant::now();
        let mut timeout = RateTimeout::new(WAIT_MAX, rate_min);
        (every_s..3_600).step_by(every_s as usize).find_map(|second| {
            let deadline = timeout.begin_wait(start + Duration::from_secs(second - every_s)).unwrap();
            let now = start + Duration::from_secs(second);
            timeout.record_bytes(bytes, now);
            (deadline <= now).then(|| (deadline - start).as_secs())
        })
    }

    #[test]
    fn a_client_that_trickles_is_given_up_and_a_slow_one_is_not() {
        assert_eq!(given_up_after(1_024, 0, 1), Some(60), "silence");
        assert_eq!(given_up_after(1_024, 1, 59), Some(60), "a byte a minute");
        assert_eq!(given_up_after(1_024, 512, 1), Some(119), "half of the least speed");
        assert_eq!(given_up_after(1_024, 1_024, 1), None);
        assert_eq!(given_up_after(1_024, 59 << 10, 59), None, "weak radio: much at a time, and long pauses");
        assert_eq!(given_up_after(1_024, 1 << 20, 61), Some(60), "a lot does not buy a longer silence");
        assert_eq!(given_up_after(16 << 10, 128 << 10, 25), Some(84), "a third of the least speed");
    }

    #[test]
    fn the_clients_speed_counts_only_while_the_node_waits() {
        let begun = Instant::now();
        let mut timeout = RateTimeout::new(WAIT_MAX, 1_024);
        timeout.begin_wait(begun);
        timeout.record_bytes(1, begun + Duration::from_secs(10));
        let later = begun + Duration::from_secs(1_000);
        assert_eq!(timeout.begin_wait(later), Some(later + Duration::from_secs(50)));
    }
}
