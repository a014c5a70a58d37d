//! The modification time of a file, which is stored among its headers.

/// As rclone stores it: seconds since 1970, with up to nine decimals.
pub const HEADER: &str = "x-amz-meta-mtime";

/// The value of that header in nanoseconds since 1970.
pub fn parse_ns(text: &str) -> Option<i64> {
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    if !text.bytes().any(|byte| byte.is_ascii_digit()) {
        return None;
    }
    format!("{seconds}{fraction:0<9.9}").parse().ok()
}
