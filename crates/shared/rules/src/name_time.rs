//! Parses dates and times in the names of files. Nearly every camera writes them there, each in its own form:
//! `2026-12-20T09-38-12.345Z.jpg`, `IMG_20261220_093812.jpg`, `2026/12/20/093812.jpg`.

use std::ops::RangeInclusive;

use time::{Date, Month};

/// The years that are plausible in a name. A camera whose clock has been reset writes 1970 or 2000.
pub const NAME_YEARS: RangeInclusive<i64> = 2_001..=2_099;

// The separators that are allowed at each position.
const IN_DATE: &[u8] = b"-_./";
const BEFORE_TIME: &[u8] = b"T_-. /";
const IN_TIME: &[u8] = b"-_.:/";

/// The lengths of a Unix time in seconds and in milliseconds, whose first digits look like a time of day.
const UNIX_TIME_DIGITS: [usize; 2] = [10, 13];

/// The longest word between a date and its time, with the spaces around it.
const WORD_MAX_BYTES: usize = " a la(s) ".len();

/// A time found in a name, in milliseconds since 1970. One without a time zone is converted as if it were
/// UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameTime {
    /// The midnight of a date without a time of day, in an unknown time zone.
    Day(i64),
    /// A date and time in an unknown time zone.
    Local(i64),
    /// A date and time that a `Z` follows.
    Utc(i64),
}

impl NameTime {
    /// Finds the first date within `years` in a name, with the time of day if that follows.
    pub fn find(name: &str, years: RangeInclusive<i64>) -> Option<NameTime> {
        dates(name, years).find_map(|(midnight, mut rest)| {
            match rest.time_of_day().or_else(|| rest.dahua_time()) {
                Some((ms, true)) => Some(NameTime::Utc(midnight + ms)),
                Some((ms, false)) => Some(NameTime::Local(midnight + ms)),
                // If another digit follows, this is a longer number and not a date.
                None => rest.number(1).is_none().then_some(NameTime::Day(midnight)),
            }
        })
    }

    /// Finds a date with only the hour and the minute, as in `2026-12-20_0938.jpg`. Counters look the same,
    /// so this is weaker evidence than [`NameTime::find`], and ignores the folders in `path`.
    pub fn find_minute(path: &str) -> Option<NameTime> {
        dates(path.rsplit('/').next()?, NAME_YEARS).find_map(|(midnight, mut rest)| {
            rest.separator(BEFORE_TIME);
            let hour = rest.number(2).filter(|hour| *hour < 24)?;
            rest.separator(IN_TIME);
            // The digits may be a counter, in which 0060 has to stay between 0059 and 0100.
            let ms = midnight + (hour * 60 + rest.number(2)?.min(59)) * 60_000;

            match rest.0.first() {
                Some(b'Z') => Some(NameTime::Utc(ms)),
                Some(next) if next.is_ascii_alphanumeric() => None,
                _ => Some(NameTime::Local(ms)),
            }
        })
    }
}

/// Yields the midnight of each date in a name, with a parser for the text after it.
fn dates(name: &str, years: RangeInclusive<i64>) -> impl Iterator<Item = (i64, NameParser<'_>)> {
    let name = name.as_bytes();
    let starts = (0..name.len()).filter(|at| *at == 0 || !name[at - 1].is_ascii_digit());
    starts.filter_map(move |at| {
        let mut rest = NameParser(&name[at..]);
        Some((rest.date(&years)?, rest))
    })
}

/// Whether a path begins with folders that are exactly one date, such as `2026-12-20/` or `2026/12/20/`. The
/// years include those of a clock that was reset.
pub fn starts_with_date_folder(path: &str) -> bool {
    let mut rest = NameParser(path.as_bytes());
    rest.date(&(1_969..=2_099)).is_some() && rest.0.starts_with(b"/")
}

/// A cursor over the unparsed rest of a name.
#[derive(Clone, Copy)]
struct NameParser<'a>(&'a [u8]);

impl NameParser<'_> {
    /// Consumes a date, and returns its midnight in milliseconds since 1970. The two separators must match,
    /// unless the second is a slash: `2026-12/20` and `202612/20` are dates, but `2026-12_20` is not.
    fn date(&mut self, years: &RangeInclusive<i64>) -> Option<i64> {
        let year = self.number(4).filter(|year| years.contains(year))?;
        let first = self.separator(IN_DATE);
        let month = Month::try_from(self.number(2)? as u8).ok()?;
        let second = self.separator(IN_DATE);
        if first != second && second != Some(b'/') {
            return None;
        }

        let date = Date::from_calendar_date(year as i32, month, self.number(2)? as u8).ok()?;
        Some(date.midnight().assume_utc().unix_timestamp() * 1_000)
    }

    /// Parses the time of day after a date. Returns the milliseconds since midnight, and whether a `Z`
    /// follows.
    fn time_of_day(mut self) -> Option<(i64, bool)> {
        if let Some(ms) = self.time_after_word() {
            return Some((ms, false));
        }

        let begins_number = self.separator(BEFORE_TIME).is_some();
        let digits = self.0.iter().take_while(|byte| byte.is_ascii_digit()).count();
        if begins_number && UNIX_TIME_DIGITS.contains(&digits) {
            return None;
        }

        let hour = self.number(2).filter(|hour| *hour < 24)?;
        let mut next = || {
            self.separator(IN_TIME);
            self.number(2)
        };
        let (minute, second) = (next()?, next()?);
        // The digits may be a counter, in which 000060 has to stay between 000059 and 000100.
        let seconds = hour * 3_600 + (minute * 60 + second.min(59)).min(3_599);

        let mut fraction = self;
        fraction.separator(b".,");
        let (ms, rest) = fraction.number(3).map_or((0, self), |ms| (ms, fraction));
        Some((seconds * 1_000 + ms, rest.0.starts_with(b"Z")))
    }

    /// Parses the time that WhatsApp and macOS write after a date: ` at 2.00.00 PM`, or ` um 14.00.00` in another
    /// language. Returns the milliseconds since midnight.
    fn time_after_word(mut self) -> Option<i64> {
        let word_bytes = self.0.iter().take(WORD_MAX_BYTES + 1).position(u8::is_ascii_digit)?;
        let (word, rest) = self.0.split_at(word_bytes);
        if !matches!(word, [b' ', _, .., b' ']) || word.contains(&b'/') {
            return None;
        }

        self.0 = rest;
        let hour = self.number(2).or_else(|| self.number(1)).filter(|hour| *hour < 24)?;
        let mut next = || {
            self.separator(b".:")?;
            self.number(2).filter(|number| *number < 60)
        };
        let (minute, second) = (next()?, next()?);

        // macOS writes a narrow no-break space.
        let rest = self.0.strip_prefix("\u{202f}".as_bytes()).unwrap_or(self.0.trim_ascii_start());
        let hour = match rest.get(..2).map(<[u8]>::to_ascii_uppercase).as_deref() {
            Some(b"AM" | b"A.") => hour % 12,
            Some(b"PM" | b"P.") => hour % 12 + 12,
            _ => hour,
        };
        Some((hour * 3_600 + minute * 60 + second) * 1_000)
    }

    /// Parses the time of day in the path of a Dahua camera, and returns it like `time_of_day`.
    ///
    /// Dahua has more folders after the day, and flags after the time: `/001/jpg/21/21/26[M][0@0][0].jpg`. A
    /// video's name has its start and its end: `21.21.26-21.22.00[M]`.
    fn dahua_time(self) -> Option<(i64, bool)> {
        if !self.0.starts_with(b"/") {
            return None;
        }

        let flags = self.0.iter().position(|byte| *byte == b'[')?;
        let file = self.0[..flags].iter().rposition(|byte| *byte == b'/')? + 1;
        let start = file.min(flags.checked_sub("21/21/26".len())?);
        if !self.0[..start].ends_with(b"/") {
            return None;
        }
        NameParser(&self.0[start..flags]).time_of_day()
    }

    /// Consumes a number of exactly `digits` digits. Consumes nothing if there are fewer.
    fn number(&mut self, digits: usize) -> Option<i64> {
        let (digits, rest) = self.0.split_at_checked(digits)?;
        if !digits.iter().all(u8::is_ascii_digit) {
            return None;
        }
        self.0 = rest;
        Some(digits.iter().fold(0, |number, digit| number * 10 + i64::from(digit - b'0')))
    }

    /// Consumes and returns the next byte if it is one of `known`.
    fn separator(&mut self, known: &[u8]) -> Option<u8> {
        let (first, rest) = self.0.split_first().filter(|(first, _)| known.contains(first))?;
        self.0 = rest;
        Some(*first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-12-20T09:38:12Z
    const MS: i64 = 1_797_759_492_000;

    fn find(name: &str) -> Option<NameTime> {
        NameTime::find(name, NAME_YEARS)
    }

    #[test]
    fn names_of_cameras_are_parsed() {
        for name in [
            "IMG_20261220_093812.jpg",
            "Front_00_20261220093812.jpg",
            "2026-12-20 09.38.12.png",
            "2026_12_20-09_38_12",
            "2026/12/20/093812.jpg",
            "2026-12-20/09-38-12.jpg",
            "2026-12-20T09:38:12+01:00.jpg",
            "2026-12-20/001/jpg/09/38/12[M][0@0][0].jpg",
            "2026-12-20/001/jpg/09/38.12[R][0@0][0].jpg",
            "2026-12-20/pic_001/09.38.12[M][0@0][0].jpg",
            "2026-12-20/001/dav/09/09.38.12-09.39.00[M][0@0][0].mp4",
        ] {
            assert_eq!(find(name), Some(NameTime::Local(MS)), "{name}");
        }
        assert_eq!(find("2026-12-20T09-38-12.345Z.jpg"), Some(NameTime::Utc(MS + 345)));
        for name in
            ["IMG-20261220-WA0003.jpg", "2026/12/20/7.jpg", "2026-12-20/[1].jpg", "2026-12-20/a/25/38/12[M]"]
        {
            assert_eq!(find(name), Some(NameTime::Day(MS / 86_400_000 * 86_400_000)), "{name}");
        }
    }

    #[test]
    fn times_after_at_are_parsed() {
        for (time, hour) in [
            ("09.38.12.jpeg", 9),
            ("14.38.12 (1).jpeg", 14),
            ("9.38.12 AM.png", 9),
            ("3.38.12 p.m..jpeg", 15),
            ("3.38.12\u{202f}PM.png", 15),
            ("12.38.12 am.png", 0),
            ("12.38.12 PM.png", 12),
        ] {
            let expected = NameTime::Local(MS + (hour - 9) * 3_600_000);
            assert_eq!(find(&format!("Screenshot 2026-12-20 at {time}")), Some(expected), "{time}");
        }
        assert_eq!(find("Bildschirmfoto 2026-12-20 um 09.38.12.png"), Some(NameTime::Local(MS)));
        for name in ["2026-12-20 at 10 Downing Street.jpg", "2026-12-20 Marathon 3.38.12.jpg"] {
            assert!(matches!(find(name), Some(NameTime::Day(_))), "{name}");
        }
    }

    #[test]
    fn other_numbers_are_no_dates() {
        let names = [
            "",
            "IMG_0001",
            "1797759492345",
            "2026-02-30",
            "12026-12-20",
            "2026-12_20",
            "202612201",
            "20000101",
        ];
        assert_eq!(names.map(find), [None; 8]);
    }

    #[test]
    fn only_complete_dates_are_date_folders() {
        for path in ["2026/12/20/", "2026-12-20/a/", "20261220/", "2026-12/20/", "1970/01/01/"] {
            assert!(starts_with_date_folder(path), "{path}");
        }
        for path in
            ["2026/", "2026/12/", "2026-12-20 Wedding/", "2026/12/20", "2026/12/201/", "a/2026-12-20/"]
        {
            assert!(!starts_with_date_folder(path), "{path}");
        }
    }
}
