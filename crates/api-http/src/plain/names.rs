//! Names of pictures that come without one.

use std::time::Duration;

use store::WallTime;
use time::{OffsetDateTime, macros::format_description};

/// The name of a picture that came at this time, without its extension: `2026-12-20T09-38-12.345Z`. Such names
/// sort by time, and no system of files refuses them.
pub fn stem(at: WallTime) -> String {
    let time = OffsetDateTime::UNIX_EPOCH + Duration::from_millis(at.ms);
    let format = format_description!("[year]-[month]-[day]T[hour]-[minute]-[second].[subsecond digits:3]Z");
    time.format(format).expect("the date is complete")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_timestamps() {
        let at = |ms| stem(WallTime { ms, is_certain: true });
        assert_eq!(at(1_797_759_492_345), "2026-12-20T09-38-12.345Z");
        assert_eq!(at(1_797_759_492_000), "2026-12-20T09-38-12.000Z");
        assert_eq!(at(7), "1970-01-01T00-00-00.007Z");
    }
}
