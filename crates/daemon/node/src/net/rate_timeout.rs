//! A timeout for clients that send or read bytes too slowly. HTTP, gRPC and FTP all use it.
//!
//! A time budget runs down while the node waits for the client, and each transferred byte restores some of
//! it. So a client times out if it pauses for too long, or stays below the minimum rate for long, however much
//! it has transferred before. Time in which the node is busy with its disks or another upload does not count.

use std::{
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use tokio::time::{Instant, Sleep, sleep_until};

/// The longest wait for the next byte of a request.
const REQUEST_PAUSE_MAX: Duration = Duration::from_secs(60);
/// The lowest sustained rate of a request: a tenth of the speed of the weakest radio link.
const REQUEST_MIN_BYTES_PER_S: u64 = 1 << 10;

#[derive(Debug)]
pub struct RateTimeout {
    /// The longest wait for one byte, which is also the largest budget.
    wait_max: Duration,
    /// The minimum rate: this many bytes restore one second of the budget.
    min_bytes_per_s: u64,
    budget: Duration,
    /// When the current wait began; `None` if the node is not waiting for the client.
    waiting_since: Option<Instant>,
    /// Fires when the current wait has used up the budget. `None` until the first wait, which most requests lack.
    timer: Option<Pin<Box<Sleep>>>,
}

impl RateTimeout {
    /// Creates a timeout with the full budget of `wait_max`.
    pub fn new(wait_max: Duration, min_bytes_per_s: u64) -> RateTimeout {
        RateTimeout { wait_max, min_bytes_per_s, budget: wait_max, waiting_since: None, timer: None }
    }

    /// Creates the timeout for the bytes of a client's request or upload.
    pub fn for_request() -> RateTimeout {
        RateTimeout::new(REQUEST_PAUSE_MAX, REQUEST_MIN_BYTES_PER_S)
    }

    /// Begins a wait for the client, unless one is in progress. Is ready once that wait has used up the budget.
    pub fn poll_expired(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let deadline = *self.waiting_since.get_or_insert_with(Instant::now) + self.budget;
        let timer = self.timer.get_or_insert_with(|| Box::pin(sleep_until(deadline)));
        if timer.deadline() != deadline {
            timer.as_mut().reset(deadline);
        }
        timer.as_mut().poll(cx)
    }

    /// Records a transfer: ends the current wait, if any, and credits the bytes to the budget.
    pub fn record_bytes(&mut self, bytes: usize) {
        if let Some(since) = self.waiting_since.take() {
            self.budget = self.budget.saturating_sub(since.elapsed());
        }

        let regained = Duration::from_millis(1_000 * bytes as u64 / self.min_bytes_per_s);
        self.budget = (self.budget + regained).min(self.wait_max);
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use tokio::time::{sleep, timeout};

    use super::*;

    /// Waits for the client for this long, and returns whether the budget was used up meanwhile.
    async fn expires_within(rate_timeout: &mut RateTimeout, seconds: u64) -> bool {
        timeout(Duration::from_secs(seconds), poll_fn(|cx| rate_timeout.poll_expired(cx))).await.is_ok()
    }

    /// Returns after how many seconds a client times out that transfers `bytes` every `every_s` seconds, or
    /// `None` if it lasts an hour.
    async fn given_up_after(mut rate_timeout: RateTimeout, bytes: usize, every_s: u64) -> Option<u64> {
        let start = Instant::now();
        while start.elapsed() < Duration::from_hours(1) {
            if expires_within(&mut rate_timeout, every_s).await {
                return Some(start.elapsed().as_secs());
            }
            rate_timeout.record_bytes(bytes);
        }
        None
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_trickles_is_given_up_and_a_slow_one_is_not() {
        let request = async |bytes, every_s| given_up_after(RateTimeout::for_request(), bytes, every_s).await;
        assert_eq!(request(0, 1).await, Some(60), "silence");
        assert_eq!(request(1, 59).await, Some(60), "a byte a minute");
        assert_eq!(request(512, 1).await, Some(119), "half of the least speed");
        assert_eq!(request(1_024, 1).await, None);
        assert_eq!(request(59 << 10, 59).await, None, "weak radio: much at a time, and long pauses");
        assert_eq!(request(1 << 20, 61).await, Some(60), "a lot does not buy a longer silence");

        let response = RateTimeout::new(REQUEST_PAUSE_MAX, 16 << 10);
        assert_eq!(given_up_after(response, 128 << 10, 25).await, Some(84), "a third of the least speed");
    }

    #[tokio::test(start_paused = true)]
    async fn the_clients_speed_counts_only_while_the_node_waits() {
        let mut rate_timeout = RateTimeout::for_request();
        assert!(!expires_within(&mut rate_timeout, 10).await);
        rate_timeout.record_bytes(1);

        sleep(Duration::from_secs(1_000)).await;
        assert_eq!(given_up_after(rate_timeout, 0, 3_600).await, Some(50));
    }
}
