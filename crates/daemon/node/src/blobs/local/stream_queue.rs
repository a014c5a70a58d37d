//! Lets a large upload wait for streams to its peers, while that is faster than going on without them.
//!
//! An upload without streams is written to this disk first, and sent afterwards. If the cards limit the uploads,
//! they then work one after the other instead of side by side.
//!
//! Invariants:
//! - An upload holds no stream while it waits, and the one that came first is served first.
//! - It waits for at most [`WAIT_MAX`]. It stops earlier if the card has time to spare, because the streams then
//!   last as long as their senders like, or if the queue stands still, as it does behind long videos.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use tokio::{
    sync::Mutex,
    time::{Instant, sleep, timeout},
};

/// Only an upload that is known to exceed this size waits.
const WAITING_MIN_BYTES: u64 = 2 << 20;
const WAIT_MAX: Duration = Duration::from_secs(5);
/// An upload waits in a queue that stands still for one second per this many of its bytes. So a camera's picture
/// gives up sooner than a video.
const PATIENCE_BYTES_PER_S: f64 = (2 << 20) as f64;
/// How often the first upload in the queue tries to get its streams.
const POLL_PERIOD: Duration = Duration::from_millis(5);
/// How often each upload checks whether its wait still makes sense.
const CHECK_PERIOD: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub struct StreamQueue {
    /// Held by the upload that is next.
    turn: Mutex<()>,
    /// How many uploads have left the queue with their streams.
    served: AtomicU64,
}

impl StreamQueue {
    /// Repeats `try_streams` for an upload of `size` bytes until it succeeds. Returns `None` if the upload should go on
    /// with whatever streams it can get.
    pub async fn wait<T>(
        &self,
        size: u64,
        try_streams: impl Fn() -> Option<T>,
        is_card_saturated: impl Fn() -> bool,
    ) -> Option<T> {
        if size <= WAITING_MIN_BYTES {
            return None;
        }

        let take = async {
            let _turn = self.turn.lock().await;
            loop {
                if let Some(streams) = try_streams() {
                    self.served.fetch_add(1, Ordering::Relaxed);
                    return streams;
                }
                sleep(POLL_PERIOD).await;
            }
        };
        tokio::select! {
            biased;
            streams = take => Some(streams),
            _ = timeout(WAIT_MAX, self.until_pointless(size, is_card_saturated)) => None,
        }
    }

    async fn until_pointless(&self, size: u64, is_card_saturated: impl Fn() -> bool) {
        let patience_s = size as f64 / PATIENCE_BYTES_PER_S;
        let mut moved_at = Instant::now();
        while moved_at.elapsed().as_secs_f64() < patience_s {
            let served = self.served.load(Ordering::Relaxed);
            sleep(CHECK_PERIOD).await;
            if self.served.load(Ordering::Relaxed) > served {
                moved_at = Instant::now();
            } else if !is_card_saturated() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::future::join_all;

    use super::*;

    const PICTURE_BYTES: u64 = 3 << 20;

    #[tokio::test(start_paused = true)]
    async fn an_upload_waits_only_as_long_as_it_makes_sense() {
        let cases = [
            (WAITING_MIN_BYTES, true, 0),
            (PICTURE_BYTES, true, 1_500),
            (u64::MAX, true, 5_000),
            (u64::MAX, false, 500),
        ];
        for (size, is_saturated, expected_ms) in cases {
            let began_at = Instant::now();
            assert_eq!(StreamQueue::default().wait(size, || None::<()>, || is_saturated).await, None);
            assert_eq!(began_at.elapsed().as_millis(), expected_ms, "{size} bytes");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_queue_that_moves_serves_in_order_until_the_limit() {
        let queue = StreamQueue::default();
        let began_at = Instant::now();
        let taken = Cell::new(0);
        let try_streams = || {
            let freed = began_at.elapsed().as_millis() / 900;
            (taken.get() < freed).then(|| taken.replace(taken.get() + 1))
        };

        let streams = join_all((0..6).map(|_| queue.wait(PICTURE_BYTES, try_streams, || true))).await;
        assert_eq!(streams, [Some(0), Some(1), Some(2), Some(3), Some(4), None]);
    }
}
