//! Days and times of day, as calendars and names have them.

use std::fmt::{Display, Formatter, Result};

use serde::{Serialize, Serializer};

/// A date and a time of day, without a time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    pub year: u16,
    pub month: u8,
    pub day: u8,
    pub hour: u8,
    pub minute: u8,
    pub second: u8,
}

/// The same moment by the clock on a viewer's wall, and in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    pub on_wall: Moment,
    pub in_utc: Moment,
}

/// When a file was taken or written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Time {
    pub moment: Moment,
    pub ms: u16,
    /// Otherwise it is taken for the time on the viewer's wall.
    pub is_utc: bool,
}

const DAY_S: i64 = 86_400;
/// Days before 1970 in a calendar that begins on 1 March of the year 0.
const DAYS_BEFORE_1970: i64 = 719_468;
const DAYS_IN_400_YEARS: i64 = 146_097;

impl Moment {
    /// `None` for a year that does not have four digits.
    pub fn of_unix(seconds: i64) -> Option<Moment> {
        let (days, second) = (seconds.div_euclid(DAY_S) + DAYS_BEFORE_1970, seconds.rem_euclid(DAY_S));
        let (era, day) = (days.div_euclid(DAYS_IN_400_YEARS), days.rem_euclid(DAYS_IN_400_YEARS));
        let year = (day - day / 1_460 + day / 36_524 - day / 146_096) / 365;
        let day = day - (365 * year + year / 4 - year / 100);
        // Months are counted from March.
        let month = (5 * day + 2) / 153;
        let day = day - (153 * month + 2) / 5 + 1;
        let year = era * 400 + year + i64::from(month >= 10);
        let year = u16::try_from(year).ok().filter(|year| (1_000..10_000).contains(year))?;
        let month = if month < 10 { month + 3 } else { month - 9 };
        Some(Moment {
            year,
            month: month as u8,
            day: day as u8,
            hour: (second / 3_600) as u8,
            minute: (second / 60 % 60) as u8,
            second: (second % 60) as u8,
        })
    }

    pub fn unix(&self) -> i64 {
        let (month, year) = (i64::from(self.month), i64::from(self.year) - i64::from(self.month <= 2));
        let day = (153 * ((month + 9) % 12) + 2) / 5 + i64::from(self.day) - 1;
        let days = 365 * year + year / 4 - year / 100 + year / 400 + day - DAYS_BEFORE_1970;
        let [hour, minute, second] = [self.hour, self.minute, self.second].map(i64::from);
        days * DAY_S + hour * 3_600 + minute * 60 + second
    }

    /// `2026-12-20T09:38:12`, which browsers take for a time by their own clock if nothing follows.
    pub fn text(&self) -> String {
        let Moment { year, month, day, hour, minute, second } = self;
        format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}")
    }

    /// Whether it can be read on a clock and in a calendar; the 31st of every month counts.
    pub fn is_possible(&self) -> bool {
        (1..=12).contains(&self.month)
            && (1..=31).contains(&self.day)
            && self.hour < 24
            && self.minute < 60
            // Some minutes have 61 seconds.
            && self.second <= 60
    }
}

impl Seen {
    /// Reads `2026-12-20T00:00:00+01:00` (RFC 3339).
    pub fn read(text: &str) -> Option<Seen> {
        let bytes = text.as_bytes();
        let marks = [(4, b'-'), (7, b'-'), (10, b'T'), (13, b':'), (16, b':'), (22, b':')];
        if bytes.len() != 25 || marks.iter().any(|(at, mark)| bytes[*at] != *mark) {
            return None;
        }
        let number = |from: usize| Some(number(bytes.get(from..from + 2)?)? as u8);
        let on_wall = Moment {
            year: self::number(&bytes[..4])?,
            month: number(5)?,
            day: number(8)?,
            hour: number(11)?,
            minute: number(14)?,
            second: number(17)?,
        };
        let ahead = i64::from(number(20)?) * 3_600 + i64::from(number(23)?) * 60;
        let ahead = match bytes[19] {
            b'+' => ahead,
            b'-' => -ahead,
            _ => return None,
        };
        on_wall.is_possible().then_some(())?;
        Some(Seen { on_wall, in_utc: Moment::of_unix(on_wall.unix() - ahead)? })
    }

    /// By how much the clock on the wall is ahead of UTC.
    pub fn ahead_s(&self) -> i64 {
        self.on_wall.unix() - self.in_utc.unix()
    }
}

impl Time {
    /// `ms`: since 1970.
    pub fn of_unix_ms(ms: i64) -> Option<Time> {
        let moment = Moment::of_unix(ms.div_euclid(1_000))?;
        Some(Time { moment, ms: ms.rem_euclid(1_000) as u16, is_utc: true })
    }

    /// Milliseconds since 1970 by the clock on a wall that is so far ahead of UTC.
    pub fn on_wall_ms(&self, ahead_s: i64) -> i64 {
        let ahead_s = if self.is_utc { ahead_s } else { 0 };
        (self.moment.unix() + ahead_s) * 1_000 + i64::from(self.ms)
    }

    pub fn is_before(&self, at: &Seen) -> bool {
        self.moment < if self.is_utc { at.in_utc } else { at.on_wall }
    }
}

/// As browsers read it: with a `Z` if it is in UTC.
impl Display for Time {
    fn fmt(&self, to: &mut Formatter<'_>) -> Result {
        to.write_str(&self.moment.text())?;
        to.write_str(if self.is_utc { "Z" } else { "" })
    }
}

impl Serialize for Time {
    fn serialize<S: Serializer>(&self, to: S) -> std::result::Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

/// The number that these digits are, at most four of them.
pub fn number(digits: &[u8]) -> Option<u16> {
    let digit = |byte: &u8| byte.is_ascii_digit().then(|| u16::from(byte - b'0'));
    digits.iter().try_fold(0, |number, byte| Some(number * 10 + digit(byte)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_day_of_four_centuries_is_the_one_after_the_day_before() {
        let first = Moment { year: 1970, month: 1, day: 1, hour: 0, minute: 0, second: 0 };
        assert_eq!((first.unix(), Moment::of_unix(0)), (0, Some(first)));
        let mut before = first;
        for day in 1..=DAYS_IN_400_YEARS {
            let next = Moment::of_unix(day * DAY_S).unwrap();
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
        assert_eq!(Moment::of_unix(1_797_759_492).unwrap().text(), "2026-12-20T09:38:12");
        assert_eq!(Moment::of_unix(951_782_400).unwrap().text(), "2000-02-29T00:00:00");
        assert_eq!(Moment::of_unix(i64::MAX / 2), None);
    }

    #[test]
    fn times_in_utc_and_on_the_wall_are_compared_by_the_viewers_clock() {
        let utc = Time::of_unix_ms(1_797_759_492_345).unwrap();
        let wall = Time { is_utc: false, ..utc };
        assert_eq!((&*utc.to_string(), &*wall.to_string()), ("2026-12-20T09:38:12Z", "2026-12-20T09:38:12"));
        assert_eq!(utc.on_wall_ms(3_600) - wall.on_wall_ms(3_600), 3_600_000);
        let ten = Seen::read("2026-12-20T10:00:00+01:00").unwrap();
        assert!(wall.is_before(&ten) && !utc.is_before(&ten));
    }

    #[test]
    fn a_moment_is_seen_on_the_wall_and_in_utc() {
        let seen = |text| Seen::read(text).map(|seen| (seen.on_wall.text(), seen.in_utc.text()));
        let expected = ("2026-12-20T00:00:00".to_owned(), "2026-12-19T23:00:00".to_owned());
        assert_eq!(seen("2026-12-20T00:00:00+01:00"), Some(expected));
        assert_eq!(seen("2026-12-31T20:30:00-03:30").unwrap().1, "2027-01-01T00:00:00");
        assert_eq!(Seen::read("2026-12-31T20:30:00-03:30").unwrap().ahead_s(), -12_600);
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
