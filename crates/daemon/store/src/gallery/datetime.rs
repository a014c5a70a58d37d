//! Converts and formats the times that the web page shows.

use std::{
    fmt::{Display, Formatter, Result},
    ops::RangeInclusive,
};

use replica::state::FileTime;
use serde::{Serialize, Serializer};
use time::{OffsetDateTime, PrimitiveDateTime, macros::format_description};

/// The supported years. Browsers read only years of four digits in the usual format.
const YEARS: RangeInclusive<i32> = 1_000..=9_999;

/// When a file was taken or written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DisplayTime {
    pub datetime: PrimitiveDateTime,
    /// The milliseconds within the second.
    pub ms: u16,
    /// Whether `datetime` is in UTC. If not, it is taken as the viewer's local time.
    pub is_utc: bool,
}

/// Converts seconds since 1970 to a date and time in UTC. Returns `None` unless the year has four digits.
pub(super) fn of_unix(seconds: i64) -> Option<PrimitiveDateTime> {
    without_offset(OffsetDateTime::from_unix_timestamp(seconds).ok()?)
}

/// Drops a time's offset. Returns `None` unless the year has four digits.
pub(super) fn without_offset(time: OffsetDateTime) -> Option<PrimitiveDateTime> {
    YEARS.contains(&time.year()).then(|| PrimitiveDateTime::new(time.date(), time.time()))
}

/// Formats a time as `2026-12-20T09:38:12`. Without a suffix, browsers read that as their local time.
pub(super) fn text(time: PrimitiveDateTime) -> String {
    let format = format_description!("[year]-[month]-[day]T[hour]:[minute]:[second]");
    time.format(format).expect("it has a date and a time")
}

impl DisplayTime {
    /// Converts a file's time. Returns `None` if it is unknown, or if its year does not have four digits.
    pub(super) fn of(time: FileTime) -> Option<DisplayTime> {
        if time == FileTime::Unknown {
            return None;
        }
        let in_utc = DisplayTime::of_unix_ms(time.ms())?;
        Some(DisplayTime { is_utc: time.is_utc(), ..in_utc })
    }

    /// Converts milliseconds since 1970 to a time in UTC. Returns `None` unless the year has four digits.
    pub fn of_unix_ms(ms: i64) -> Option<DisplayTime> {
        let datetime = of_unix(ms.div_euclid(1_000))?;
        Some(DisplayTime { datetime, ms: ms.rem_euclid(1_000) as u16, is_utc: true })
    }

    /// Returns the milliseconds since 1970. A time without a zone is read as if it were in UTC.
    pub fn as_utc_ms(&self) -> i64 {
        self.datetime.as_utc().unix_timestamp() * 1_000 + i64::from(self.ms)
    }
}

/// Formats the time for browsers, with a `Z` if it is in UTC.
impl Display for DisplayTime {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> Result {
        formatter.write_str(&text(self.datetime))?;
        formatter.write_str(if self.is_utc { "Z" } else { "" })
    }
}

impl Serialize for DisplayTime {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use time::macros::datetime;

    use super::*;

    #[test]
    fn years_have_four_digits() {
        let first = datetime!(1000-01-01 00:00:00);
        let last = datetime!(9999-12-31 23:59:59);
        for (time, outward_s) in [(first, -1), (last, 1)] {
            let seconds = time.as_utc().unix_timestamp();
            assert_eq!(of_unix(seconds), Some(time));
            assert_eq!(of_unix(seconds + outward_s), None);
        }
    }

    #[test]
    fn a_time_is_written_as_browsers_read_it() {
        assert_eq!(text(of_unix(1_797_759_492).unwrap()), "2026-12-20T09:38:12");
        assert_eq!(text(of_unix(951_782_400).unwrap()), "2000-02-29T00:00:00");
        assert_eq!(of_unix(i64::MAX / 2), None);
    }

    #[test]
    fn only_times_in_utc_have_a_suffix() {
        let utc = DisplayTime::of_unix_ms(1_797_759_492_345).unwrap();
        let wall = DisplayTime { is_utc: false, ..utc };
        assert_eq!((&*utc.to_string(), &*wall.to_string()), ("2026-12-20T09:38:12Z", "2026-12-20T09:38:12"));
    }
}
