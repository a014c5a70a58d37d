//! Days and times of day, as calendars and names have them.

use std::fmt::{Display, Formatter, Result};

use replica::state::FileTime;
use serde::{Serialize, Serializer};
use time::{Date, Month, OffsetDateTime, macros::format_description};

/// A date and a time of day, without a time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DateTime {
    pub year: u16,
    pub month: u8,
    pub day: u8,
    pub hour: u8,
    pub minute: u8,
    pub second: u8,
}

/// One instant in the viewer's local time and in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ZonedTime {
    pub local: DateTime,
    pub in_utc: DateTime,
}

/// When a file was taken or written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Time {
    pub datetime: DateTime,
    pub ms: u16,
    /// Otherwise it is taken as the viewer's local time.
    pub is_utc: bool,
}

impl DateTime {
    /// `None` for a year that does not have four digits.
    pub fn of_unix(seconds: i64) -> Option<DateTime> {
        DateTime::of(OffsetDateTime::from_unix_timestamp(seconds).ok()?)
    }

    fn of(time: OffsetDateTime) -> Option<DateTime> {
        let year = u16::try_from(time.year()).ok().filter(|year| (1_000..10_000).contains(year))?;
        let (hour, minute, second) = time.to_hms();
        Some(DateTime { year, month: time.month().into(), day: time.day(), hour, minute, second })
    }

    /// A day beyond the end of its month counts into the next one.
    pub fn unix(&self) -> i64 {
        let first = Month::try_from(self.month)
            .and_then(|month| Date::from_calendar_date(self.year.into(), month, 1));
        let [day, hour, minute, second] = [self.day, self.hour, self.minute, self.second].map(i64::from);
        let first = first.expect("the date is possible").midnight().assume_utc().unix_timestamp();
        first + (day - 1) * 86_400 + hour * 3_600 + minute * 60 + second
    }

    /// `2026-12-20T09:38:12`, which browsers take for a time by their own clock if nothing follows.
    pub fn text(&self) -> String {
        let DateTime { year, month, day, hour, minute, second } = self;
        format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}")
    }
}

impl ZonedTime {
    /// Reads `2026-12-20T00:00:00+01:00` (RFC 3339).
    pub fn read(text: &str) -> Option<ZonedTime> {
        let format = format_description!(
            "[year]-[month]-[day]T[hour]:[minute]:[second][offset_hour sign:mandatory]:[offset_minute]"
        );
        let time = OffsetDateTime::parse(text, format).ok()?;
        Some(ZonedTime { local: DateTime::of(time)?, in_utc: DateTime::of_unix(time.unix_timestamp())? })
    }

    /// How far local time is ahead of UTC.
    pub fn utc_offset_s(&self) -> i64 {
        self.local.unix() - self.in_utc.unix()
    }
}

impl Time {
    pub(super) fn of(time: FileTime) -> Option<Time> {
        let known = Time::of_unix_ms(time.ms()).filter(|_| time != FileTime::Unknown)?;
        Some(Time { is_utc: time.is_utc(), ..known })
    }

    /// `ms`: since 1970.
    pub fn of_unix_ms(ms: i64) -> Option<Time> {
        let datetime = DateTime::of_unix(ms.div_euclid(1_000))?;
        Some(Time { datetime, ms: ms.rem_euclid(1_000) as u16, is_utc: true })
    }

    /// Milliseconds since 1970 in the local time with this offset.
    pub fn local_ms(&self, utc_offset_s: i64) -> i64 {
        let utc_offset_s = if self.is_utc { utc_offset_s } else { 0 };
        (self.datetime.unix() + utc_offset_s) * 1_000 + i64::from(self.ms)
    }
}

/// As browsers read it: with a `Z` if it is in UTC.
impl Display for Time {
    fn fmt(&self, to: &mut Formatter<'_>) -> Result {
        to.write_str(&self.datetime.text())?;
        to.write_str(if self.is_utc { "Z" } else { "" })
    }
}

impl Serialize for Time {
    fn serialize<S: Serializer>(&self, to: S) -> std::result::Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_S: i64 = 86_400;
    const DAYS_IN_400_YEARS: i64 = 146_097;

    #[test]
    fn every_day_of_four_centuries_is_the_one_after_the_day_before() {
        let first = DateTime { year: 1970, month: 1, day: 1, hour: 0, minute: 0, second: 0 };
        assert_eq!((first.unix(), DateTime::of_unix(0)), (0, Some(first)));
        let mut before = first;
        for day in 1..=DAYS_IN_400_YEARS {
            let next = DateTime::of_unix(day * DAY_S).unwrap();
            let follows = (next.day == before.day + 1 && next.month == before.month)
                || (next.day == 1 && next.month == before.month % 12 + 1 && before.day >= 28);
            assert!(follows, "{before:?} {next:?}");
            assert_eq!(next.unix(), day * DAY_S);
            before = next;
        }
        assert_eq!((before.year, before.month, before.day), (2370, 1, 1));
    }

    #[test]
    fn a_time_is_written_as_browsers_read_it() {
        assert_eq!(DateTime::of_unix(1_797_759_492).unwrap().text(), "2026-12-20T09:38:12");
        assert_eq!(DateTime::of_unix(951_782_400).unwrap().text(), "2000-02-29T00:00:00");
        assert_eq!(DateTime::of_unix(i64::MAX / 2), None);
    }

    #[test]
    fn times_in_utc_and_on_the_wall_are_compared_by_the_viewers_clock() {
        let utc = Time::of_unix_ms(1_797_759_492_345).unwrap();
        let wall = Time { is_utc: false, ..utc };
        assert_eq!((&*utc.to_string(), &*wall.to_string()), ("2026-12-20T09:38:12Z", "2026-12-20T09:38:12"));
        assert_eq!(utc.local_ms(3_600) - wall.local_ms(3_600), 3_600_000);
    }

    #[test]
    fn zoned_time_is_parsed() {
        let seen = |text| ZonedTime::read(text).map(|seen| (seen.local.text(), seen.in_utc.text()));
        let expected = ("2026-12-20T00:00:00".to_owned(), "2026-12-19T23:00:00".to_owned());
        assert_eq!(seen("2026-12-20T00:00:00+01:00"), Some(expected));
        assert_eq!(seen("2026-12-31T20:30:00-03:30").unwrap().1, "2027-01-01T00:00:00");
        assert_eq!(ZonedTime::read("2026-12-31T20:30:00-03:30").unwrap().utc_offset_s(), -12_600);
        for wrong in [
            "",
            "2026-12-20",
            "2026-12-20T00:00:00Z",
            "2026-13-20T00:00:00+01:00",
            "2026-12-20T00:00:00 01:00",
            "2026-12-20T0a:00:00+01:00",
            "ä026-12-20T00:00:00+01:0",
        ] {
            assert_eq!(seen(wrong), None, "{wrong}");
        }
    }
}
