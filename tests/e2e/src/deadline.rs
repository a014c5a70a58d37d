//! Waiting with a time limit: long enough that a slow machine does not fail, but finite, so that a hang does.

use std::fmt::Debug;
use std::future::Future;
use std::time::{Duration, Instant};

const POLL_MS: u64 = 50;
/// The limits are meant for an otherwise idle machine. This factor allows for other load, also on its disk.
const BUSY_FACTOR: u64 = 3;

/// Calls `ask` until `is_good` accepts the answer, and returns that answer. After `seconds` times
/// `BUSY_FACTOR`, panics with `what` and the last answer. A call of `ask` that hangs is not interrupted.
#[track_caller]
pub fn eventually<T: Debug, F: Future<Output = T>>(
    seconds: u64,
    what: &str,
    ask: impl FnMut() -> F,
    is_good: impl Fn(&T) -> bool,
) -> impl Future<Output = T> {
    let caller = std::panic::Location::caller();
    wait(seconds, format!("{caller}: {what}"), ask, is_good)
}

async fn wait<T: Debug, F: Future<Output = T>>(
    seconds: u64,
    what: String,
    mut ask: impl FnMut() -> F,
    is_good: impl Fn(&T) -> bool,
) -> T {
    let seconds = BUSY_FACTOR * seconds;
    let end = Instant::now() + Duration::from_secs(seconds);

    loop {
        let answer = ask().await;
        if is_good(&answer) {
            return answer;
        }
        assert!(Instant::now() < end, "{what}: not within {seconds} s; at last: {answer:?}");
        tokio::time::sleep(Duration::from_millis(POLL_MS)).await;
    }
}

/// Awaits `work`, and returns its result. Panics with `what` after `seconds` times `BUSY_FACTOR`.
#[track_caller]
pub fn within<T>(seconds: u64, what: &str, work: impl Future<Output = T>) -> impl Future<Output = T> {
    let caller = std::panic::Location::caller();
    let seconds = BUSY_FACTOR * seconds;
    let what = format!("{caller}: {what}: not within {seconds} s");
    async move {
        tokio::time::timeout(Duration::from_secs(seconds), work).await.unwrap_or_else(|_| panic!("{what}"))
    }
}
