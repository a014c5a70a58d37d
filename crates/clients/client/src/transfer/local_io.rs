//! Bounds the reads and writes of local files during a transfer.
//!
//! A slow phone or share is no fault of the cluster, so its time does not count as a stall. It has this limit
//! instead, which fails only the one file.

use std::time::Duration;

use proto::v1::Reason;
use tokio::time::{Instant, timeout};

use crate::connection::time_limit::TimeLimit;
use crate::error::{Error, Kind};

/// The longest wait for one step of local I/O. A phone may fetch a whole video before it returns the first byte.
const LOCAL_IO_TIMEOUT: Duration = Duration::from_mins(5);
/// The rate of a share at the edge of the Wi-Fi.
const PASS_MIN_BYTES_PER_S: u64 = 64 << 10;

/// Waits for one step of I/O on the file `name`, for at most `LOCAL_IO_TIMEOUT`.
pub async fn bounded<T>(name: &str, step: impl Future<Output = T>) -> Result<T, Error> {
    within(LOCAL_IO_TIMEOUT, name, step).await
}

/// Like `bounded`, for a step that may read or send all `size` bytes of the file, and gets more time for that.
pub async fn bounded_pass<T>(name: &str, size: u64, step: impl Future<Output = T>) -> Result<T, Error> {
    within(LOCAL_IO_TIMEOUT + Duration::from_secs(size / PASS_MIN_BYTES_PER_S), name, step).await
}

/// Waits for `step` while the clock of `limit` stands still.
pub async fn off_the_clock<T>(limit: &mut TimeLimit, step: impl Future<Output = T>) -> T {
    let started_at = Instant::now();
    let output = step.await;
    limit.excuse(Instant::now(), started_at.elapsed());
    output
}

/// Drops open files on a blocking thread. Closing a file waits for a busy phone or share, which must not hold up
/// the threads of the connections.
pub fn drop_in_background(files: impl Send + 'static) {
    if let Ok(runtime) = tokio::runtime::Handle::try_current() {
        runtime.spawn_blocking(move || drop(files));
    }
}

async fn within<T>(time: Duration, name: &str, step: impl Future<Output = T>) -> Result<T, Error> {
    timeout(time, step).await.map_err(|_| {
        let message = format!("{name} has not responded for {} s", time.as_secs());
        let next = "check the disk, share or program behind it, and run the command again";
        Error::new(Kind::File, message, next).because(Reason::TimedOut)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_file_that_hangs_is_a_local_error() {
        let error =
            within(Duration::from_millis(1), "clip.mov", std::future::pending::<()>()).await.unwrap_err();
        assert_eq!((error.kind, error.reason), (Kind::File, Reason::TimedOut));
        assert!(error.message.starts_with("clip.mov has not responded"), "{error}");
    }
}
