//! Names of pictures that come without one.

use std::time::{Duration, SystemTime};

use replica::WallTime;
use s3s::dto::{Timestamp, TimestampFormat};

/// The name of a picture that came at this time, without its ending: `2026-12-20T09-38-12.345Z`. Such names
/// sort by time, and no system of files refuses them.
pub fn stem(at: WallTime) -> String {
    let time = SystemTime::UNIX_EPOCH + Duration::from_millis(at.ms);
    let mut text = Vec::new();
    Timestamp::from(time).format(TimestampFormat::DateTime, &mut text).expect("a time of now can be written");
    String::from_utf8(text).expect("digits are text").replace(':', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_tell_the_time_and_sort_by_it() {
        let at = |ms| stem(WallTime { ms, is_certain: true });
        assert_eq!(at(1_797_759_492_345), "2026-12-20T09-38-12.345Z");
        assert_eq!(at(1_797_759_492_000), "2026-12-20T09-38-12.000Z");
        assert_eq!(at(7), "1970-01-01T00-00-00.007Z");
    }
}
