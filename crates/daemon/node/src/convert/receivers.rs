//! Converts the receivers of notifications to protobuf. The messages contain the receivers' URLs, so they are
//! for administrators only.

use proto::v1 as wire;
use replica::state::{Receiver, ReceiverFormat};

use super::time_to_wire;

pub fn to_wire(receiver: Receiver) -> wire::Receiver {
    let Receiver { id, settings, added, progress, .. } = receiver;
    let format = match settings.format {
        ReceiverFormat::Json => wire::ReceiverFormat::Json,
        ReceiverFormat::Ntfy => wire::ReceiverFormat::Ntfy,
        ReceiverFormat::Heartbeat => wire::ReceiverFormat::Heartbeat,
        ReceiverFormat::Slack => wire::ReceiverFormat::Slack,
        ReceiverFormat::Discord => wire::ReceiverFormat::Discord,
        ReceiverFormat::Telegram => wire::ReceiverFormat::Telegram,
    };

    wire::Receiver {
        id,
        url: settings.url,
        format: format.into(),
        after_s: settings.after_s,
        added: Some(time_to_wire(added)),
        pending: progress.outbox.len() as u64,
        dropped: progress.dropped,
        last_success: progress.last_success.map(time_to_wire),
        failing_since: progress.failure.as_ref().map(|failure| time_to_wire(failure.since)),
        last_error: progress.failure.map(|failure| failure.error).unwrap_or_default(),
    }
}

/// Converts a receiver's format, which defaults to JSON. Returns `None` for a format of a later version.
pub fn format_from_wire(format: i32) -> Option<ReceiverFormat> {
    Some(match wire::ReceiverFormat::try_from(format).ok()? {
        wire::ReceiverFormat::Unspecified | wire::ReceiverFormat::Json => ReceiverFormat::Json,
        wire::ReceiverFormat::Ntfy => ReceiverFormat::Ntfy,
        wire::ReceiverFormat::Heartbeat => ReceiverFormat::Heartbeat,
        wire::ReceiverFormat::Slack => ReceiverFormat::Slack,
        wire::ReceiverFormat::Discord => ReceiverFormat::Discord,
        wire::ReceiverFormat::Telegram => ReceiverFormat::Telegram,
    })
}
