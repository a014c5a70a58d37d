//! Timeouts that tell a slow transfer from a stalled one.
//!
//! A message of any size may take any time, as long as its connection carries data. Pings do not count, so a
//! peer that answers them while its disk hangs still times out.

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use dial::PROGRESS_MIN_BYTES;
use tokio::time::timeout;

/// How often progress is checked within one timeout.
const CHECKS_PER_TIMEOUT: u32 = 20;

/// Counts the bytes that have crossed a connection. All clones share the count.
#[derive(Clone, Debug, Default)]
pub struct Traffic(Arc<AtomicU64>);

/// Counts the bytes that a connection has delivered while more were waiting for the link. It grows while the
/// link sets the pace, and not the reader.
#[derive(Clone, Debug, Default)]
pub struct Congestion(pub Traffic);

/// The connection has carried no data for the whole timeout.
#[derive(Debug, PartialEq, Eq)]
pub struct Stalled;

/// The messages that arrive from a peer, with the byte count of their connection.
pub struct Incoming<T> {
    pub messages: tonic::Streaming<T>,
    pub traffic: Traffic,
}

impl Traffic {
    pub fn add(&self, bytes: u64) {
        self.0.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl<T> Incoming<T> {
    pub fn of(request: tonic::Request<tonic::Streaming<T>>) -> Incoming<T> {
        let traffic = request.extensions().get::<Traffic>().cloned().unwrap_or_default();
        Incoming { messages: request.into_inner(), traffic }
    }

    /// Waits for the next message; `None` at the end of the stream. Fails with `Stalled` if the connection
    /// makes no progress for `limit`.
    pub async fn next(&mut self, limit: Duration) -> Result<Result<Option<T>, tonic::Status>, Stalled> {
        unless_stalled(limit, || self.traffic.bytes(), self.messages.message()).await
    }
}

/// Waits for `work`, unless the count of `bytes` makes no progress for `limit`.
pub async fn unless_stalled<T>(
    limit: Duration,
    bytes: impl Fn() -> u64,
    work: impl Future<Output = T>,
) -> Result<T, Stalled> {
    let mut work = pin!(work);
    let mut idle_checks = 0;
    while idle_checks < CHECKS_PER_TIMEOUT {
        let before = bytes();
        if let Ok(done) = timeout(limit / CHECKS_PER_TIMEOUT, &mut work).await {
            return Ok(done);
        }
        idle_checks = if bytes() - before >= PROGRESS_MIN_BYTES { 0 } else { idle_checks + 1 };
    }
    Err(Stalled)
}

#[cfg(test)]
mod tests {
    use std::{future::poll_fn, task::Poll};

    use super::*;

    #[tokio::test]
    async fn work_outlasts_its_timeout_only_with_progress() {
        for (step, expected) in [(PROGRESS_MIN_BYTES, Ok(())), (PROGRESS_MIN_BYTES - 1, Err(Stalled))] {
            let traffic = Traffic::default();
            let bytes = || {
                traffic.add(step);
                traffic.bytes()
            };
            let total = 10 * u64::from(CHECKS_PER_TIMEOUT) * step;
            let work = poll_fn(|_| if traffic.bytes() >= total { Poll::Ready(()) } else { Poll::Pending });
            assert_eq!(unless_stalled(Duration::from_millis(20), bytes, work).await, expected);
        }
    }
}
