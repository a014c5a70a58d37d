//! Bounds a call to this board's node.

use std::time::Duration;

use client::{Error, Kind, Reason, admission};
use tokio::time::timeout;

use crate::input::settings::Settings;

/// Time to find a member, and for an election or a membership change in progress.
pub const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
const RESUME_ADVICE: &str = "run the command again to resume";

/// Waits for the node's answer for as long as `--timeout` says, or else for `default`.
pub async fn with_timeout<T>(
    settings: &Settings,
    default: Duration,
    answer: impl Future<Output = Result<tonic::Response<T>, tonic::Status>>,
) -> Result<T, Error> {
    let time_limit = settings.timeout.unwrap_or(default);
    match timeout(time_limit, answer).await {
        Ok(Ok(answer)) => Ok(answer.into_inner()),
        Ok(Err(status)) => {
            let error = admission::refused(&status);
            // The connection broke, as it does when the node restarts.
            let is_cut = error.reason == Reason::Unspecified && error.next.is_empty();
            Err(if is_cut { Error { next: RESUME_ADVICE.into(), ..error } } else { error })
        }
        Err(_) => Err(Error::new(Kind::NotExecuted, "no answer in time", RESUME_ADVICE)),
    }
}
