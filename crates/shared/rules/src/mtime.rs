//! The modification time of a file, which is stored among its headers.

/// The header that holds the time, in rclone's format: seconds since 1970, with up to nine decimals.
pub const HEADER: &str = "x-amz-meta-mtime";

/// Parses a value of `HEADER` into nanoseconds since 1970; `None` if it is malformed or out of range.
pub fn parse_ns(text: &str) -> Option<i64> {
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    if !text.bytes().any(|byte| byte.is_ascii_digit()) {
        return None;
    }

    // Padding or cutting the fraction to nine digits turns the text into nanoseconds.
    format!("{seconds}{fraction:0<9.9}").parse().ok()
}
