//! The texts of notifications, and their HTTP content in every format. Names are escaped, so they cannot
//! inject markup or headers. Does no I/O.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use replica::state::{Notification, ReceiverFormat, ReceiverSettings};
use serde_json::{Value, json};
use time::{UtcDateTime, macros::format_description};

use super::{chat, http::PostContent};
use crate::{Condition, Severity, facts::readable_time};

/// The name of the alert in a test notification.
const TEST: &str = "test";

pub fn resolved_text(alert: &str, subject: &str, ended_ms: u64) -> String {
    let over = match Condition::from_name(alert) {
        Some(Condition::BoardDown) => format!("{subject} is up again, or was removed"),
        Some(Condition::CameraSilent) => {
            format!("the camera {subject} is sending again, may now pause for longer, or was removed")
        }
        Some(Condition::NoQuorum) => "the cluster has a quorum again".into(),
        Some(Condition::UploadsFailing) => "uploads no longer fail".into(),
        Some(Condition::AddressUnheld) => "a board holds the shared address again, or none is set".into(),
        _ => format!("the alert {alert} for {subject} has ended"),
    };

    let ended = readable_time(ended_ms).map(|time| format!(" Ended {time}.")).unwrap_or_default();
    format!("{over}. Nothing needs to be done.{ended}")
}

/// Returns the summary of an outage that ended before `board` could report it. `resolved` is its end's text.
pub fn past_outage_text(board: &str, resolved: &str) -> String {
    format!(
        "{board} had no quorum and could not send messages, as during a restart of the router. Now {resolved}"
    )
}

/// Returns the text of an alert that its sender would forget in a restart.
pub fn unrecorded_text(message: &str) -> String {
    format!(
        "{message} The board cannot record this alert on its disk, so no `resolved` may follow: check with \
         `sudo rusty-kv alerts`."
    )
}

pub fn reminder_text(message: &str) -> String {
    format!("Still not resolved: {message}")
}

/// Whether a person reads the messages. A program keeps the state of each alert instead: it needs no
/// reminder, and an end without a beginning does not confuse it.
pub fn is_for_people(settings: &ReceiverSettings) -> bool {
    match chat::format_for(&settings.url, settings.format) {
        ReceiverFormat::Ntfy | ReceiverFormat::Slack | ReceiverFormat::Discord | ReceiverFormat::Telegram => {
            true
        }
        ReceiverFormat::Json | ReceiverFormat::Heartbeat => false,
    }
}

/// Returns the text with which the leader resolves a `no-quorum` that the absent `board` may have sent.
pub fn absent_board_text(board: &str) -> String {
    format!(
        "the cluster has a quorum without {board}. If that board has reported a lost quorum, that is over."
    )
}

pub fn test_notification(cluster: &str, now_ms: u64) -> Notification {
    Notification {
        number: 0,
        alert: TEST.into(),
        subject: cluster.into(),
        is_firing: true,
        message: "This is a test from `rusty-kv notify test`. Nothing needs to be done.".into(),
        since_ms: now_ms,
    }
}

/// Renders a notification in the receiver's format. Returns `None` for a heartbeat, which has no content.
pub fn payload(
    settings: &ReceiverSettings,
    cluster: &str,
    notification: &Notification,
) -> Option<PostContent> {
    let Notification { alert, subject, is_firing, message, since_ms, .. } = notification;
    let state = if *is_firing { "firing" } else { "resolved" };
    let (severity, priority, tag) = match Condition::from_name(alert).map(|condition| condition.severity()) {
        Some(Severity::Critical) => ("critical", "high", "rotating_light"),
        _ if alert == TEST => ("info", "default", "bell"),
        _ => ("warning", "default", "warning"),
    };
    let (prefix, priority, tag) =
        if *is_firing { ("", priority, tag) } else { ("resolved: ", "default", "white_check_mark") };

    let subject_suffix = if subject == cluster { String::new() } else { format!(" {subject}") };
    let title = format!("{prefix}{alert}{subject_suffix} ({cluster})");
    // A message may wait for hours. The time comes first, so that it is never cut off.
    let began = readable_time(*since_ms).map(|time| format!("Began {time}.\n")).unwrap_or_default();
    let text = began + &printable(message);
    let chat_text = format!("{}\n{text}", printable(&title));

    let body: Value = match chat::format_for(&settings.url, settings.format) {
        ReceiverFormat::Heartbeat => return None,
        ReceiverFormat::Ntfy => {
            let headers = vec![
                ("content-type", "text/plain; charset=utf-8".into()),
                ("title", header_text(&title)),
                ("priority", priority.into()),
                ("tags", tag.into()),
            ];
            return Some(PostContent { headers, body: text });
        }
        ReceiverFormat::Json => json!({
            "alert": alert, "state": state, "subject": subject, "message": message,
            "since": timestamp(*since_ms), "severity": severity, "cluster": cluster,
        }),
        ReceiverFormat::Slack => chat::slack(&chat_text),
        ReceiverFormat::Discord => chat::discord(&chat_text),
        ReceiverFormat::Telegram => chat::telegram(&settings.url, &chat_text),
    };
    Some(PostContent { headers: vec![("content-type", "application/json".into())], body: body.to_string() })
}

/// Formats a wall time as RFC 3339, in UTC.
fn timestamp(ms: u64) -> Option<String> {
    let time = UtcDateTime::from_unix_timestamp((ms / 1_000) as i64).ok()?;
    time.format(format_description!("[year]-[month]-[day]T[hour]:[minute]:[second]Z")).ok()
}

/// Replaces control characters with escapes such as `\n`.
fn printable(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { c.escape_default().to_string() } else { c.into() }).collect()
}

/// Makes a text safe for a header of ntfy, by encoding it as in RFC 2047 unless it is ASCII. Text that merely
/// looks encoded is encoded too, because ntfy would otherwise decode it.
fn header_text(text: &str) -> String {
    let text = printable(text);
    if text.is_ascii() && !text.contains("=?") {
        text
    } else {
        format!("=?UTF-8?B?{}?=", STANDARD.encode(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(format: ReceiverFormat) -> ReceiverSettings {
        ReceiverSettings { url: "http://localhost/".into(), format, after_s: 0 }
    }

    #[test]
    fn messages_say_when_it_happened() {
        use ReceiverFormat::{Discord, Ntfy, Slack, Telegram};
        let began_ms = rules::board::CLOCK_SET_FROM_MS + 3_720_000;
        let message = resolved_text("board-down", "pi2", began_ms + 600_000);
        let notification = Notification { message, is_firing: false, ..test_notification("home", began_ms) };

        for format in [Ntfy, Slack, Discord, Telegram] {
            let body = payload(&settings(format), "home", &notification).unwrap().body;
            assert!(
                body.contains("Began 2025-01-01 01:02 UTC") && body.contains("Ended 2025-01-01 01:12 UTC"),
                "{body}"
            );
        }
    }

    #[test]
    fn receiver_from_an_earlier_level_gets_the_format_of_its_url() {
        let url = "https://discord.com/api/webhooks/1/x".into();
        let stored = ReceiverSettings { url, ..settings(ReceiverFormat::Json) };
        assert!(is_for_people(&stored) && !is_for_people(&settings(ReceiverFormat::Json)));
        assert!(
            payload(&stored, "home", &test_notification("home", 0)).unwrap().body.contains(r#""content":"#)
        );
    }

    #[test]
    fn names_stay_text() {
        let subject = "tür\r\nClick: \"x\"";
        let notification = Notification {
            alert: "camera-silent".into(),
            subject: subject.into(),
            message: subject.into(),
            ..test_notification("home", 86_400_000)
        };

        let json = payload(&settings(ReceiverFormat::Json), "home", &notification).unwrap().body;
        let json: serde_json::Value = serde_json::from_str(&json).unwrap();
        assert_eq!(
            [&json["subject"], &json["state"], &json["since"]],
            [subject, "firing", "1970-01-02T00:00:00Z"]
        );

        let ntfy = payload(&settings(ReceiverFormat::Ntfy), "home", &notification).unwrap();
        let title = STANDARD.encode(r#"camera-silent tür\r\nClick: "x" (home)"#);
        assert!(ntfy.headers.contains(&("title", format!("=?UTF-8?B?{title}?="))));
        assert_eq!(ntfy.body, r#"tür\r\nClick: "x""#);
        assert_eq!([header_text("pi2"), header_text("=?a")], ["pi2", "=?UTF-8?B?PT9h?="]);
    }
}
