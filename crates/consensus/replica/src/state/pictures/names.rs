//! Derives a picture's camera from its key, and also its capture time if the command does not carry one.
//! Apply depends on these rules, so they are frozen at feature level 6, unlike `rules::name_time`.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::HOUR_MS;
use crate::{Metadata, WallTime};

const DAY_MS: u64 = 24 * HOUR_MS;
/// The years that are believed in a name. A camera whose clock has been reset uses 1970 or 2000.
const PLAUSIBLE_YEARS: RangeInclusive<u64> = 2_001..=2_099;
/// The offsets of the time zones that are farthest ahead of UTC and behind it.
const AHEAD_MAX_MS: u64 = 14 * HOUR_MS;
const BEHIND_MAX_MS: u64 = 12 * HOUR_MS;
/// How far a camera's clock may be ahead of a board's.
const SKEW_MAX_MS: u64 = 60_000;
/// 2025-01-01. A board whose clock nobody has set shows an earlier time. Apply depends on this limit, so it
/// is frozen, even if `rules::board::CLOCK_SET_FROM_MS` moves.
const FIRST_LIKELY_MS: u64 = 1_735_689_600_000;
/// The header in which the node that received a picture has noted its EXIF time.
pub const EXIF_TIME: &str = "exif-time";

const DATE_SEPARATORS: &[u8] = b"-_./";
const DATE_TIME_SEPARATORS: &[u8] = b"T_-. /";
const TIME_SEPARATORS: &[u8] = b"-_.:/";

/// When a picture was taken according to its name or EXIF data, in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CaptureTime {
    /// The picture has no time, or an implausible one.
    Unknown,
    /// Only the day is known. This is its start, in an unknown time zone.
    Day(u64),
    /// A time in an unknown time zone.
    Local(u64),
    Utc(u64),
}

impl CaptureTime {
    /// Returns the first plausible one of: the time in the name, the EXIF time, the day in the name. `name`
    /// is the part of the key after its camera.
    pub(super) fn of(name: &[u8], metadata: Option<&Metadata>) -> CaptureTime {
        let file_name = name.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
        let exif = metadata.and_then(|metadata| metadata.header(EXIF_TIME)).unwrap_or_default();
        let written = metadata.map(|metadata| metadata.written).unwrap_or_default();

        let candidates = [file_name, name, exif.as_bytes()].into_iter().filter_map(first_date);
        let plausible = candidates.filter(|taken| !taken.is_after(written));
        plausible.min_by_key(|taken| matches!(taken, CaptureTime::Day(_))).unwrap_or(CaptureTime::Unknown)
    }

    /// Returns the least time that can have passed between capture and write, in any time zone; 0 if unknown.
    pub(super) fn min_delay_ms(self, written: WallTime) -> u64 {
        let latest_ms = match self {
            CaptureTime::Unknown => return 0,
            CaptureTime::Day(ms) => ms.saturating_add(DAY_MS + BEHIND_MAX_MS),
            CaptureTime::Local(ms) => ms.saturating_add(BEHIND_MAX_MS),
            CaptureTime::Utc(ms) => ms,
        };
        written.ms.saturating_sub(latest_ms)
    }

    /// Returns whether this time is after the write in every time zone. A board's uncertain clock is believed
    /// unless it was never set: if it lags, pictures merely count in the order of their writes.
    fn is_after(self, written: WallTime) -> bool {
        let earliest_ms = match self {
            CaptureTime::Unknown => 0,
            CaptureTime::Day(ms) | CaptureTime::Local(ms) => ms - AHEAD_MAX_MS,
            CaptureTime::Utc(ms) => ms,
        };
        written.ms >= FIRST_LIKELY_MS && earliest_ms > written.ms.saturating_add(SKEW_MAX_MS)
    }
}

/// Returns the folder of the camera that a key or folder belongs to: the one above the first folder that is
/// named after a year, month or day, or else the innermost one. It ends with a slash, or is empty.
pub fn camera_of(key: &[u8]) -> &[u8] {
    let mut end = 0;
    for part in key.split_inclusive(|byte| *byte == b'/') {
        match part.strip_suffix(b"/") {
            // The first folder always counts, because a bucket may be named like a date.
            Some(folder) if end == 0 || !is_date_folder(folder) => end += part.len(),
            _ => break,
        }
    }
    &key[..end]
}

/// Returns whether a folder is named after a year, month or day, such as `2026`, `2026-12` or `20261220`.
fn is_date_folder(folder: &[u8]) -> bool {
    let mut rest = NameParser(folder);
    // West of Greenwich, a clock that is reset to 1970 or 2000 shows the last day of the year before.
    let is_year = match rest.number(4) {
        Some(1_969 | 1_999) => !rest.0.is_empty() || folder == b"1969",
        year => matches!(year, Some(1_970 | 2_000..=2_099)),
    };

    let mut is_within = |highest: u64| {
        rest.0.is_empty() || {
            rest.separator(DATE_SEPARATORS);
            rest.number(2).is_some_and(|number| (1..=highest).contains(&number))
        }
    };
    is_year && is_within(12) && is_within(31) && rest.0.is_empty()
}

fn first_date(name: &[u8]) -> Option<CaptureTime> {
    let begins_number = |at: &usize| *at == 0 || !name[at - 1].is_ascii_digit();
    (0..name.len()).filter(begins_number).find_map(|at| NameParser(&name[at..]).capture_time())
}

/// The part of a name that is still to be read.
#[derive(Clone, Copy)]
struct NameParser<'a>(&'a [u8]);

impl NameParser<'_> {
    /// Parses a date, and the time of day if one follows.
    fn capture_time(mut self) -> Option<CaptureTime> {
        let year = self.number(4).filter(|year| PLAUSIBLE_YEARS.contains(year))?;
        let separator = self.separator(DATE_SEPARATORS);
        let month = self.number(2).filter(|month| (1..=12).contains(month))?;
        if self.separator(DATE_SEPARATORS) != separator {
            return None;
        }
        let day = self.number(2).filter(|day| (1..=31).contains(day))?;

        let midnight_ms = days_since_1970(year, month, day) * DAY_MS;
        match self.time_of_day().or_else(|| self.dahua_time()) {
            Some((ms, true)) => Some(CaptureTime::Utc(midnight_ms + ms)),
            Some((ms, false)) => Some(CaptureTime::Local(midnight_ms + ms)),
            // If more digits follow, this was the start of a longer number, not a date.
            None => {
                (!self.0.first().is_some_and(u8::is_ascii_digit)).then_some(CaptureTime::Day(midnight_ms))
            }
        }
    }

    /// Parses a time of day. Returns the milliseconds since midnight, and whether a `Z` marks them as UTC.
    fn time_of_day(mut self) -> Option<(u64, bool)> {
        self.separator(DATE_TIME_SEPARATORS);
        let hour = self.number(2).filter(|hour| *hour < 24)?;
        self.separator(TIME_SEPARATORS);
        let minute = self.number(2)?;
        self.separator(TIME_SEPARATORS);
        let second = self.number(2)?;
        // The digits may be a counter, in which 000060 has to stay between 000059 and 000100.
        let seconds = if minute < 60 { minute * 60 + second.min(59) } else { 3_599 };

        let mut fraction = self;
        fraction.separator(b".,");
        let (ms, rest) = fraction.number(3).map_or((0, self), |ms| (ms, fraction));
        Some((hour * HOUR_MS + seconds * 1_000 + ms, rest.0.first() == Some(&b'Z')))
    }

    /// Parses the time of day in the path of a Dahua camera, which has more folders after the day, and flags
    /// after the time: `/001/jpg/21/21/26[M][0@0][0].jpg`.
    fn dahua_time(self) -> Option<(u64, bool)> {
        if !self.0.starts_with(b"/") {
            return None;
        }
        let flags = self.0.iter().position(|byte| *byte == b'[')?;
        NameParser(&self.0[flags.checked_sub("21/21/26".len())?..flags]).time_of_day()
    }

    /// Consumes a number of `digits` digits. Consumes nothing if there are fewer.
    fn number(&mut self, digits: usize) -> Option<u64> {
        let (digits, rest) = self.0.split_at_checked(digits)?;
        let add =
            |number: u64, byte: &u8| byte.is_ascii_digit().then(|| number * 10 + u64::from(byte - b'0'));
        let number = digits.iter().try_fold(0, add)?;
        self.0 = rest;
        Some(number)
    }

    /// Consumes the next byte if it is one of `known`.
    fn separator(&mut self, known: &[u8]) -> Option<u8> {
        let (first, rest) = self.0.split_first().filter(|(first, _)| known.contains(first))?;
        self.0 = rest;
        Some(*first)
    }
}

/// Converts a date within `PLAUSIBLE_YEARS`, where every fourth year is a leap year.
fn days_since_1970(year: u64, month: u64, day: u64) -> u64 {
    const DAYS_BEFORE: [u64; 12] = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334];
    let leap_days = (year - 1_969 + u64::from(month > 2)) / 4;
    (year - 1_970) * 365 + leap_days + DAYS_BEFORE[month as usize - 1] + day - 1
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-12-20T09:38:12Z
    const NOW_MS: u64 = 1_797_759_492_000;
    const MIDNIGHT_MS: u64 = NOW_MS / DAY_MS * DAY_MS;

    fn taken_at(name: &str, ms: u64, exif: Option<&str>) -> CaptureTime {
        let headers = exif.iter().map(|time| (EXIF_TIME.to_owned(), (*time).to_owned())).collect();
        CaptureTime::of(
            name.as_bytes(),
            Some(&Metadata { headers, ..Metadata::written(WallTime { ms, is_certain: false }) }),
        )
    }

    fn taken(name: &str) -> CaptureTime {
        taken_at(name, NOW_MS, None)
    }

    /// Members of different versions must agree on all of these.
    #[test]
    fn names_are_dated() {
        for name in [
            "IMG_20261220_093812.jpg",
            "131-20261220093812-01.jpg",
            "2026-12-20 09.38.12.png",
            "2026/12/20/093812.jpg",
            "2026/12/20/09/38/12.jpg",
            "2026/12/19/Door_00_20261220093812.jpg",
            "2026-12-20/09-38-12.jpg",
            "2026-12-20/001/jpg/09/38/12[M][0@0][0].jpg",
            "2026-12-20/pic_001/09.38.12[R][0@0][0].jpg",
        ] {
            assert_eq!(taken(name), CaptureTime::Local(NOW_MS), "{name}");
        }

        assert_eq!(taken("192.168.1.64_01_20261220093812345_MOTION.jpg"), CaptureTime::Local(NOW_MS + 345));
        assert_eq!(taken("2026-12-20T09-38-12.345Z.jpg"), CaptureTime::Utc(NOW_MS + 345));
        assert_eq!(taken("2024-02-29T00-00-00Z.jpg"), CaptureTime::Utc(1_709_164_800_000));
        assert_eq!(taken("2024-03-01T00-00-00Z.jpg"), CaptureTime::Utc(1_709_251_200_000));

        for name in ["IMG-20261220-WA0003.jpg", "2026/12/20/7.jpg", "2026-12-20/[1].jpg"] {
            assert_eq!(taken(name), CaptureTime::Day(MIDNIGHT_MS), "{name}");
        }

        for name in
            ["", "IMG_0001.jpg", "1797759492.jpg", "2026-13-01.jpg", "12026-12-20.jpg", "202612201.jpg"]
        {
            assert_eq!(taken(name), CaptureTime::Unknown, "{name}");
        }
    }

    #[test]
    fn implausible_times_are_ignored() {
        for name in
            ["19700101_000007", "20000101_000007", "20361220_093812", "20261221_000000", "20261220T094000Z"]
        {
            assert_eq!(taken(name), CaptureTime::Unknown, "{name}");
        }

        assert_eq!(taken("20261220_233812"), CaptureTime::Local(NOW_MS + AHEAD_MAX_MS));
        assert_eq!(
            taken_at("20261220_093812", 60_000, None),
            CaptureTime::Local(NOW_MS),
            "the board's clock is unset"
        );
    }

    #[test]
    fn exif_counts_if_the_name_has_no_time() {
        let taken = |name| taken_at(name, NOW_MS, Some("2026-12-20T09:38:12"));
        assert_eq!([taken("1.jpg"), taken("2026-12-20/1.jpg")], [CaptureTime::Local(NOW_MS); 2]);
        assert_eq!(taken("20261220_000000.jpg"), CaptureTime::Local(MIDNIGHT_MS));
    }

    #[test]
    fn counters_after_a_date_stay_in_order() {
        let ms = |count| match taken(&format!("2026-12-19/{count:06}.jpg")) {
            CaptureTime::Local(ms) => ms,
            other => panic!("{other:?}"),
        };
        assert!((0..20_000).map(ms).is_sorted());
    }

    #[test]
    fn day_folders_belong_to_their_camera() {
        for below in
            ["", "1.jpg", "2026", "2026/12/20/1.jpg", "20261220/", "1970-01-01/1.jpg", "1999-12-31/a/"]
        {
            assert_eq!(camera_of(format!("cams/yard/{below}").as_bytes()), b"cams/yard/", "{below}");
        }
        for folder in
            ["2026/", "cams/1/", "photos/1999/", "photos/2026 in Rome/", "cams/2026-99/", "cams/2026-/"]
        {
            assert_eq!(camera_of(format!("{folder}1.jpg").as_bytes()), folder.as_bytes());
        }
    }
}
