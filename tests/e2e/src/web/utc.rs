//! Times as text, in UTC.

use std::time::SystemTime;

use time::OffsetDateTime;
use time::macros::format_description;

/// Formats a time like `2026-12-20T09:38:12`. Such strings sort chronologically.
pub fn utc(at: SystemTime) -> String {
    let format = format_description!("[year]-[month]-[day]T[hour]:[minute]:[second]");
    OffsetDateTime::from(at).format(format).expect("it has a date and a time")
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn formats_timestamps() {
        for (seconds, text) in [
            (0, "1970-01-01T00:00:00"),
            (951_782_400, "2000-02-29T00:00:00"),
            (1_797_759_492, "2026-12-20T09:38:12"),
            (4_107_542_399, "2100-02-28T23:59:59"),
            (4_107_542_400, "2100-03-01T00:00:00"),
        ] {
            assert_eq!(utc(UNIX_EPOCH + Duration::from_secs(seconds)), text);
        }
    }
}
