//! Parses a receiver's error response: the reason, and how long to wait before a retry. Does no I/O.
//!
//! The reason ends up in logs and in the replicated state. So it is one short line of printable text, and
//! lacks every word that repeats a part of the URL.

use std::{
    fmt,
    time::{Duration, SystemTime},
};

use http::{HeaderMap, header};
use serde_json::Value;

const REASON_MAX_BYTES: usize = 200;
/// The longest pause that is honoured. Without a limit, one wrong header could silence the alerts for days.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);
/// A word is hidden if it shares this many characters with a secret, because a receiver may quote only a
/// part.
const SHARED_CHARS: usize = 8;
/// A part of a secret needs this length to be searched for inside words. Shorter ones occur in ordinary
/// words, so they count only where they stand alone.
const CONTAINED_MIN_CHARS: usize = 4;

/// A response with a status other than 2xx.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ErrorResponse {
    pub status: u16,
    /// The receiver's explanation, without secrets; empty if it gave none that can be shown.
    pub reason: String,
    /// The pause that the receiver asked for, or zero.
    pub retry_after: Duration,
}

impl ErrorResponse {
    /// Extracts the reason and the pause from a response. Words that reveal one of `secrets` are hidden.
    pub fn new(
        status: u16,
        headers: &HeaderMap,
        body: &[u8],
        secrets: &[String],
        now: SystemTime,
    ) -> ErrorResponse {
        let json: Value = serde_json::from_slice(body).unwrap_or_default();
        // These are the fields of Telegram, Discord and ntfy. Any other text is used whole, unless it is
        // markup.
        let field = ["description", "message", "error"].into_iter().find_map(|name| json[name].as_str());
        let text = field.or(str::from_utf8(body).ok().filter(|text| !text.trim_start().starts_with('<')));

        // Discord and Telegram name the pause in the body.
        let in_body = json["retry_after"].as_f64().or(json["parameters"]["retry_after"].as_f64());
        let seconds = [retry_after_s(headers, now), in_body].into_iter().flatten().fold(0.0, f64::max);

        ErrorResponse {
            status,
            reason: sanitize(text.unwrap_or_default(), secrets),
            retry_after: Duration::from_secs_f64(seconds.min(RETRY_AFTER_MAX.as_secs_f64())),
        }
    }
}

impl fmt::Display for ErrorResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HTTP status {}", self.status)?;
        if !self.reason.is_empty() {
            write!(f, " ({})", self.reason)?;
        }
        match self.status {
            300..=399 => write!(f, "; redirects are not followed, so use the final URL"),
            401 | 403 => write!(f, "; check the credentials in the URL"),
            _ if self.retry_after.is_zero() => Ok(()),
            _ => write!(f, "; it asks for a pause of {} s", self.retry_after.as_secs_f64().ceil()),
        }
    }
}

/// Returns the pause from the `Retry-After` header, which holds either seconds or a date.
fn retry_after_s(headers: &HeaderMap, now: SystemTime) -> Option<f64> {
    let text = |name| headers.get(name)?.to_str().ok();
    let date = |name| httpdate::parse_http_date(text(name)?).ok();
    match date(header::RETRY_AFTER) {
        // The board's clock may be wrong, so the receiver's own comes first.
        Some(until) => Some(until.duration_since(date(header::DATE).unwrap_or(now)).ok()?.as_secs_f64()),
        None => text(header::RETRY_AFTER)?.parse().ok(),
    }
}

/// Reduces a text to one short printable line, with `***` for each word that reveals a secret.
fn sanitize(text: &str, secrets: &[String]) -> String {
    // `escape_debug` also knows the invisible characters, such as those that reverse the direction of text.
    let is_printable = |c: &char| c.is_ascii_graphic() || c.escape_debug().len() == 1;

    let mut line = String::new();
    for word in text.split_whitespace() {
        let word: String = word.chars().filter(is_printable).collect();
        line += if secrets.iter().any(|secret| reveals(&word, secret)) { "***" } else { &word };
        if line.len() > REASON_MAX_BYTES {
            return format!("{}…", &line[..line.floor_char_boundary(REASON_MAX_BYTES)]);
        }
        line.push(' ');
    }
    line.trim().into()
}

/// Whether `word` repeats a part of `secret`, ignoring case. Escaping for URLs, JSON or HTML changes a
/// secret's punctuation, so its runs of letters and digits count too.
fn reveals(word: &str, secret: &str) -> bool {
    fn parts(text: &str) -> impl Iterator<Item = &str> {
        text.split(|c: char| !c.is_alphanumeric()).chain([text]).filter(|part| !part.is_empty())
    }

    let word = word.to_lowercase();
    let secret = secret.to_lowercase();
    parts(&secret).any(|part| {
        let chars: Vec<char> = part.chars().collect();
        if chars.len() < CONTAINED_MIN_CHARS {
            return parts(&word).any(|own| own == part);
        }
        chars.windows(chars.len().min(SHARED_CHARS)).any(|shared| word.contains(&String::from_iter(shared)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(headers: &[(&'static str, &str)], body: &str) -> ErrorResponse {
        let headers =
            headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect();
        let now = httpdate::parse_http_date("Sun, 27 Dec 2026 12:00:00 GMT").unwrap();
        ErrorResponse::new(429, &headers, body.as_bytes(), &[], now)
    }

    #[test]
    fn pause_is_seconds_or_a_date_and_bounded() {
        let later = "Sun, 27 Dec 2026 12:02:00 GMT";
        let earlier = "Sun, 27 Dec 2026 11:59:00 GMT";
        let huge = "9".repeat(400);
        for (value, seconds) in
            [("120", 120), (later, 120), (earlier, 0), (&huge, 3_600), ("-5", 0), ("NaN", 0), ("soon", 0)]
        {
            assert_eq!(response(&[("retry-after", value)], "").retry_after.as_secs(), seconds, "{value}");
        }

        assert_eq!(response(&[("retry-after", later), ("date", earlier)], "").retry_after.as_secs(), 180);
        assert_eq!(response(&[], r#"{"retry_after": 1.5}"#).retry_after.as_millis(), 1_500);
        assert_eq!(response(&[], r#"{"parameters": {"retry_after": 37}}"#).retry_after.as_secs(), 37);
    }

    #[test]
    fn reason_is_one_short_printable_line() {
        assert_eq!(response(&[], "no\r\n\"tür\"\x1b[2J\u{202e}\0\n").reason, "no \"tür\"[2J");
        assert_eq!(response(&[], " <html>Bad Gateway</html>").reason, "");
        assert_eq!(response(&[], &"ü".repeat(500)).reason, "ü".repeat(REASON_MAX_BYTES / 2) + "…");
    }
}
