//! Receivers of notifications.

use proto::v1;
use serde::Serialize;

/// A receiver. Times are in milliseconds since 1970.
#[derive(Serialize)]
pub struct Receiver {
    pub id: u64,
    /// With its secrets.
    pub url: String,
    /// `json`, `ntfy`, `slack`, `discord`, `telegram` or `heartbeat`.
    pub format: &'static str,
    /// Absent for a heartbeat.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after_s: Option<u64>,
    /// Messages that are not delivered yet.
    pub pending: u64,
    /// Messages that were given up: too many waited, or the receiver kept rejecting them.
    pub dropped: u64,
    /// Absent before the first delivery, and for a heartbeat.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_success_ms: Option<u64>,
    /// Present while deliveries fail, as is `failing_since_ms`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failing_since_ms: Option<u64>,
}

impl From<v1::Receiver> for Receiver {
    fn from(receiver: v1::Receiver) -> Receiver {
        let format = receiver.format();
        Receiver {
            id: receiver.id,
            url: receiver.url,
            format: match format {
                v1::ReceiverFormat::Json => "json",
                v1::ReceiverFormat::Ntfy => "ntfy",
                v1::ReceiverFormat::Slack => "slack",
                v1::ReceiverFormat::Discord => "discord",
                v1::ReceiverFormat::Telegram => "telegram",
                v1::ReceiverFormat::Heartbeat => "heartbeat",
                v1::ReceiverFormat::Unspecified => "unknown",
            },
            after_s: (format != v1::ReceiverFormat::Heartbeat).then_some(receiver.after_s),
            pending: receiver.pending,
            dropped: receiver.dropped,
            last_success_ms: receiver.last_success.map(|time| time.ms),
            error: Some(receiver.last_error).filter(|error| !error.is_empty()),
            failing_since_ms: receiver.failing_since.map(|time| time.ms),
        }
    }
}
