//! The formats of Slack, Discord and Telegram. Pure. Whatever a message contains, it is plain text, mentions
//! nobody, and fits the service's limit.

use replica::state::ReceiverFormat;
use serde_json::{Value, json};

use super::http::ReceiverUrl;

/// The longest text, in UTF-16 code units. This is Discord's limit; the others allow about twice as much.
const TEXT_MAX_UNITS: usize = 2_000;
const DISCORD_MARKUP: &str = r"\*_~`|<>[]#";
const DISCORD_SUPPRESS_EMBEDS: u32 = 1 << 2;
const ZERO_WIDTH_SPACE: char = '\u{200b}';

/// Returns the format in which a receiver gets its messages.
///
/// The chat services reject our own JSON, so at their URLs a stored `Json` means the service's format. That
/// also serves the receivers that were stored below feature level 8.
pub fn format_for(url: &str, stored: ReceiverFormat) -> ReceiverFormat {
    let (ReceiverFormat::Json, Ok(target)) = (stored, ReceiverUrl::parse(url)) else { return stored };
    let host = target.host().to_ascii_lowercase();
    let host = host.strip_prefix("ptb.").or(host.strip_prefix("canary.")).unwrap_or(&host);

    match (host, &target.segments().collect::<Vec<_>>()[..]) {
        // Slack's workflows have other paths, and take any JSON.
        ("hooks.slack.com" | "hooks.slack-gov.com", ["services", ..])
        | ("discord.com" | "discordapp.com", ["api", .., "webhooks", _, _, "slack"]) => ReceiverFormat::Slack,
        ("discord.com" | "discordapp.com", ["api", .., "webhooks", _, _]) => ReceiverFormat::Discord,
        // A URL with a fixed text works with any body.
        ("api.telegram.org", _) if target.parameter("text").is_none() => ReceiverFormat::Telegram,
        _ => stored,
    }
}

/// Returns the `chat_id` parameter of a Telegram URL, unless it is missing or empty.
pub fn chat_id(url: &str) -> Option<String> {
    ReceiverUrl::parse(url).ok()?.parameter("chat_id").filter(|id| !id.is_empty())
}

pub fn slack(text: &str) -> Value {
    let text = plain(text, |c| match c {
        '&' => "&amp;".into(),
        '<' => "&lt;".into(),
        '>' => "&gt;".into(),
        _ => c.into(),
    });
    json!({"text": text, "mrkdwn": false, "unfurl_links": false, "unfurl_media": false})
}

pub fn discord(text: &str) -> Value {
    let text = plain(text, |c| if DISCORD_MARKUP.contains(c) { format!("\\{c}") } else { c.into() });
    json!({"content": text, "allowed_mentions": {"parse": []}, "flags": DISCORD_SUPPRESS_EMBEDS})
}

/// Returns the request body for Telegram. It needs no escapes: without `parse_mode`, Telegram reads no
/// markup.
pub fn telegram(url: &str, text: &str) -> Value {
    json!({"chat_id": chat_id(url), "text": plain(text, String::from), "link_preview_options": {"is_disabled": true}})
}

/// Escapes the text, and cuts it to the limit without splitting an escape. Also breaks up `@name`, which is a
/// mention even in plain text for Telegram, and for servers that imitate Slack.
fn plain(text: &str, escape: impl Fn(char) -> String) -> String {
    let mut result = String::new();
    let mut units = 0;
    let mut previous = ' ';
    for c in text.chars() {
        let mut piece = escape(c);
        if previous == '@' && (c.is_alphanumeric() || c == '_') {
            piece.insert(0, ZERO_WIDTH_SPACE);
        }

        units += piece.encode_utf16().count();
        if units >= TEXT_MAX_UNITS {
            return result + "…";
        }
        result += &piece;
        previous = c;
    }
    result
}

#[cfg(test)]
mod tests {
    use ReceiverFormat::{Discord, Heartbeat, Json, Slack, Telegram};

    use super::*;

    #[test]
    fn format_follows_from_the_url() {
        for (url, format) in [
            ("https://hooks.slack.com/services/T/B/x", Slack),
            ("https://hooks.slack.com/triggers/T/1/x", Json),
            ("https://Discord.com/api/webhooks/1/x/?thread_id=2", Discord),
            ("https://ptb.discordapp.com/api/v10/webhooks/1/x", Discord),
            ("https://discord.com/api/webhooks/1/x/slack", Slack),
            ("https://api.telegram.org/bot1:x/sendMessage?chat_id=-5", Telegram),
            ("https://api.telegram.org/bot1:x/sendMessage?chat_id=-5&text=look", Json),
            ("https://discord.com.example/api/webhooks/1/x", Json),
            ("https://hooks.slack.com@home.example/services/x", Json),
        ] {
            assert_eq!((format_for(url, Json), format_for(url, Heartbeat)), (format, Heartbeat), "{url}");
        }
    }
}
