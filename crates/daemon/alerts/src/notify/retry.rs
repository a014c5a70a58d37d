//! Decides when the first notification of an outbox is sent, and records the result. Pure: time is an
//! argument.
//!
//! - A notification leaves the outbox when the receiver has accepted it or keeps rejecting it. One that gets
//!   no response is retried for ever.
//! - An accepted one is not sent again by this node, even if that could not be recorded yet.
//! - Nothing is sent during a pause that the receiver has asked for.
//! - Retries do not change [`Progress`], so they cause no log entries. Only a new error is recorded, ever
//!   more rarely.

use std::time::Duration;

use replica::{
    WallTime,
    state::{DeliveryFailure, Notification, Progress},
};

use super::http::DeliveryError;

/// The pause after a failure doubles, within these bounds.
const BACKOFF_MIN: Duration = Duration::from_secs(2);
const BACKOFF_MAX: Duration = Duration::from_secs(60);
/// A notification is dropped after this many responses that object to the notification itself.
const REJECTIONS_MAX: u32 = 3;
/// A notification is dropped after this many other error responses. That gives the owner about six hours to
/// repair the receiver.
const ERROR_RESPONSES_MAX: u32 = 360;

/// The attempts to deliver one notification. They are kept only in memory, and timed by the monotonic clock.
#[derive(Default)]
pub struct DeliveryAttempts {
    /// The notification's number; 0 before the first attempt.
    number: u64,
    count: u32,
    rejections: u32,
    error_responses: u32,
    /// When the next retry is due.
    due: Duration,
    /// The end of the pause that the receiver has asked for. It applies to all notifications.
    paused_until: Duration,
    last_result: Option<(Result<(), DeliveryError>, WallTime)>,
}

impl DeliveryAttempts {
    /// Returns the notification to send now, if any. Call [`DeliveryAttempts::settle`] and store its changes
    /// first.
    pub fn due<'a>(&self, progress: &'a Progress, now: Duration) -> Option<&'a Notification> {
        if now < self.paused_until {
            return None;
        }
        progress.outbox.first().filter(|first| first.number != self.number || now >= self.due)
    }

    /// Respects the pause of another outbox of the same receiver.
    pub fn pause_like(&mut self, other: &DeliveryAttempts) {
        self.paused_until = self.paused_until.max(other.paused_until);
    }

    /// Remembers the result of an attempt to send the notification `number`, and schedules the retry.
    pub fn record_result(
        &mut self,
        number: u64,
        result: Result<(), DeliveryError>,
        now: Duration,
        wall: WallTime,
    ) {
        if number != self.number {
            *self = DeliveryAttempts { number, ..DeliveryAttempts::default() };
        }

        if let Err(DeliveryError::Status(response)) = &result {
            self.paused_until = now + response.retry_after;
            // A pause counts as the attempts that it replaces.
            let attempts = (response.retry_after.as_secs() / BACKOFF_MAX.as_secs()).max(1) as u32;
            match response.status {
                // These are about the URL, the credentials or the load.
                401 | 403 | 404 | 408 | 429 => self.error_responses += attempts,
                400..500 => self.rejections += 1,
                _ => self.error_responses += attempts,
            }
        }

        self.due = now + BACKOFF_MIN.saturating_mul(2u32.saturating_pow(self.count)).min(BACKOFF_MAX);
        self.count = self.count.saturating_add(1);
        self.last_result = Some((result, wall));
    }

    /// Applies the last result to `progress`, unless it has that already: removes a notification that was
    /// delivered or is given up, and records or clears the failure.
    pub fn settle(&self, progress: &mut Progress) {
        let is_first = progress.outbox.first().is_some_and(|first| first.number == self.number);
        if !is_first {
            return;
        }
        let Some((result, at)) = &self.last_result else { return };

        let Err(failure) = result else {
            progress.outbox.remove(0);
            progress.last_success = Some(*at);
            progress.failure = None;
            return;
        };

        let since = progress.failure.as_ref().map(|recorded| recorded.since);
        if since.is_none() || self.count.is_power_of_two() {
            progress.failure =
                Some(DeliveryFailure { error: failure.to_string(), since: since.unwrap_or(*at) });
        }
        if self.rejections >= REJECTIONS_MAX || self.error_responses >= ERROR_RESPONSES_MAX {
            progress.outbox.remove(0);
            progress.dropped += 1;
        }
    }
}
