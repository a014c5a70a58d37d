//! Generates names for pictures that arrive without one. Nodes and the command line give the same names.

use std::time::Duration;

use time::{UtcDateTime, macros::format_description};

/// The extension of a file of an unknown kind.
pub const UNKNOWN_EXTENSION: &str = "bin";

/// The name of a picture of this time, without its extension: `2026-12-20T09-38-12.345Z`. Such names sort by
/// time, and no file system refuses them. Saturates at the year 9999.
pub fn stem(ms_since_1970: u64) -> String {
    let since = Duration::from_millis(ms_since_1970).try_into().unwrap_or(time::Duration::MAX);
    let format = format_description!("[year]-[month]-[day]T[hour]-[minute]-[second].[subsecond digits:3]Z");
    UtcDateTime::UNIX_EPOCH.saturating_add(since).format(format).expect("the date is complete")
}

/// Returns the file name of the `number`th picture with this stem: `stem.jpg` for 1, `stem-2.jpg` for 2.
pub fn numbered(stem: &str, number: usize, extension: &str) -> String {
    if number == 1 { format!("{stem}.{extension}") } else { format!("{stem}-{number}.{extension}") }
}

/// Returns the extension for a file that begins with these bytes, or else `UNKNOWN_EXTENSION`.
pub fn extension(beginning: &[u8]) -> &'static str {
    crate::media::sniff(beginning).unwrap_or(UNKNOWN_EXTENSION)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_timestamps() {
        assert_eq!(stem(1_797_759_492_345), "2026-12-20T09-38-12.345Z");
        assert_eq!(stem(1_797_759_492_000), "2026-12-20T09-38-12.000Z");
        assert_eq!(stem(7), "1970-01-01T00-00-00.007Z");
        assert_eq!(stem(u64::MAX), "9999-12-31T23-59-59.999Z");
    }
}
