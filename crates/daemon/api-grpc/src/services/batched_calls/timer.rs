//! The timer that all calls of a stream share, for their deadlines and for retries of reads.
//!
//! Invariant: a set timer can be moved earlier, but never later. Otherwise a steady flow of refused reads
//! would keep it from firing, and no call would ever time out.

use std::{pin::Pin, task::Context, time::Duration};

use tokio::time::{Instant, Sleep, sleep};

pub struct StreamTimer {
    timer: Pin<Box<Sleep>>,
    is_set: bool,
}

impl StreamTimer {
    pub fn new() -> StreamTimer {
        StreamTimer { timer: Box::pin(sleep(Duration::ZERO)), is_set: false }
    }

    /// Sets the timer to wake the task after `delay`, unless it is set to an earlier time already.
    pub fn fire_within(&mut self, delay: Duration, cx: &mut Context<'_>) {
        let latest = Instant::now() + delay;
        if !self.is_set || latest < self.timer.deadline() {
            self.timer.as_mut().reset(latest);
            self.is_set = true;
            // Polling registers the waker, unless the time has passed already.
            if self.timer.as_mut().poll(cx).is_ready() {
                cx.waker().wake_by_ref();
            }
        }
    }

    /// Returns whether the timer has fired, and if so, unsets it.
    pub fn poll_fired(&mut self, cx: &mut Context<'_>) -> bool {
        let has_fired = self.is_set && self.timer.as_mut().poll(cx).is_ready();
        self.is_set &= !has_fired;
        has_fired
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    const SOON: Duration = Duration::from_millis(200);
    const TIMEOUT: Duration = Duration::from_secs(10);

    #[tokio::test]
    async fn it_is_brought_forward_and_rings_once_however_often_it_is_set() {
        let mut cx = Context::from_waker(Waker::noop());
        let mut timer = StreamTimer::new();
        assert!(!timer.poll_fired(&mut cx), "it is not set");

        let started_at = Instant::now();
        timer.fire_within(2 * TIMEOUT, &mut cx);
        while !timer.poll_fired(&mut cx) {
            assert!(started_at.elapsed() < TIMEOUT, "it is put off again and again");
            timer.fire_within(SOON, &mut cx);
            sleep(Duration::from_millis(1)).await;
        }

        assert!(started_at.elapsed() >= SOON);
        assert!(!timer.poll_fired(&mut cx));
    }
}
