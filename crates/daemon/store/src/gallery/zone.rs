//! The viewer's time zone, which relates times in UTC to times without a zone. The browser sends it, because
//! only the browser knows when its clocks change.
//!
//! A timeline is sorted by the viewer's clock. When clocks go back, an hour passes twice. The sort keys of
//! its *second pass* all have the hour's last millisecond, so that they follow the first pass. Their names
//! begin with `SECOND_PASS` and the time in UTC, which keeps them in order.

use replica::state::SortKey;
use time::{OffsetDateTime, PrimitiveDateTime, macros::format_description};

use super::datetime::{DisplayTime, of_unix, without_offset};

const MINUTE_MS: i64 = 60_000;
/// No zone is further from UTC than this.
const OFFSET_MAX_MS: i64 = 24 * 60 * MINUTE_MS;
/// This byte does not occur in UTF-8, so it sorts after every name.
const SECOND_PASS: u8 = 0xFF;

/// How far a viewer's clock is ahead of UTC, at any time. The default is UTC.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Zone {
    /// The earliest first.
    changes: Vec<ClockChange>,
    /// The offset after the last change.
    last_offset_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ClockChange {
    utc_ms: i64,
    offset_before_ms: i64,
}

/// One instant in the viewer's local time and in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ZonedTime {
    pub local: PrimitiveDateTime,
    pub in_utc: PrimitiveDateTime,
}

impl ClockChange {
    /// The time that the clocks have reached when they are changed.
    fn local_ms(&self) -> i64 {
        self.utc_ms + self.offset_before_ms
    }
}

impl Zone {
    /// Returns a zone whose clocks never change.
    pub fn fixed(offset_s: i64) -> Zone {
        Zone { changes: Vec::new(), last_offset_ms: offset_s * 1_000 }
    }

    /// Parses the offset after the last change, and changes such as `29579100_60.29881500_120`. Each has its
    /// time since 1970 and the offset before it. All numbers are minutes.
    ///
    /// Returns `None` unless each change is over two days after the one before. That keeps them in order on
    /// the viewer's clock too.
    pub fn read(last_offset: &str, changes: &str) -> Option<Zone> {
        let read_offset = |minutes: &str| {
            Some(i64::from(minutes.parse::<i16>().ok()?) * MINUTE_MS).filter(|ms| ms.abs() <= OFFSET_MAX_MS)
        };
        let read_change = |text: &str| {
            let (minute, offset) = text.split_once('_')?;
            let utc_ms = i64::from(minute.parse::<u32>().ok()?) * MINUTE_MS;
            Some(ClockChange { utc_ms, offset_before_ms: read_offset(offset)? })
        };

        let changes = changes.split_terminator('.').map(read_change).collect::<Option<Vec<_>>>()?;
        let is_in_order = changes.is_sorted_by(|a, b| b.utc_ms - a.utc_ms > 2 * OFFSET_MAX_MS);
        is_in_order.then_some(Zone { changes, last_offset_ms: read_offset(last_offset)? })
    }

    /// Returns the milliseconds since 1970 that the viewer's clock shows for `time`.
    pub fn local_ms(&self, time: DisplayTime) -> i64 {
        let ms = time.as_utc_ms();
        if time.is_utc { ms + self.period(|change| change.utc_ms <= ms).1 } else { ms }
    }

    /// Converts a sort key in UTC to one on the viewer's clock. The conversion keeps the order.
    pub(super) fn to_local(&self, (utc_ms, name): SortKey) -> SortKey {
        let (change, offset_ms) = self.period(|change| change.utc_ms <= utc_ms);
        match change {
            Some(change) if utc_ms + offset_ms < change.local_ms() => {
                (change.local_ms() - 1, [&[SECOND_PASS][..], &utc_ms.to_be_bytes(), &name].concat())
            }
            _ => (utc_ms + offset_ms, name),
        }
    }

    /// The inverse of [`Zone::to_local`]. A time that the clocks have skipped becomes that of their change.
    pub(super) fn to_utc(&self, (local_ms, name): &SortKey) -> SortKey {
        if let Some((utc_ms, name)) = name.strip_prefix(&[SECOND_PASS]).and_then(<[u8]>::split_first_chunk) {
            return (i64::from_be_bytes(*utc_ms), name.to_vec());
        }

        let (change, offset_ms) = self.period(|change| change.local_ms() <= *local_ms);
        match change {
            Some(change) if local_ms - offset_ms < change.utc_ms => (change.utc_ms, Vec::new()),
            _ => (local_ms - offset_ms, name.clone()),
        }
    }

    /// Returns the last change that `is_past` accepts, if any, and the offset from then on.
    fn period(&self, is_past: impl FnMut(&ClockChange) -> bool) -> (Option<&ClockChange>, i64) {
        let (past, coming) = self.changes.split_at(self.changes.partition_point(is_past));
        (past.last(), coming.first().map_or(self.last_offset_ms, |next| next.offset_before_ms))
    }
}

impl ZonedTime {
    /// Parses a time with a numeric offset, such as `2026-12-20T00:00:00+01:00` (RFC 3339).
    pub fn read(text: &str) -> Option<ZonedTime> {
        let format = format_description!(
            "[year]-[month]-[day]T[hour]:[minute]:[second][offset_hour sign:mandatory]:[offset_minute]"
        );
        let time = OffsetDateTime::parse(text, format).ok()?;
        Some(ZonedTime { local: without_offset(time)?, in_utc: of_unix(time.unix_timestamp())? })
    }

    /// Returns a zone that always has the offset of this time.
    pub fn zone(&self) -> Zone {
        Zone::fixed((self.local - self.in_utc).whole_seconds())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gallery::datetime::text;

    /// Berlin's clocks went forward on 29 March 2026, and back on 25 October, both at 01:00 UTC.
    const CHANGE_MINUTES: [i64; 2] = [29_579_100, 29_881_500];

    fn berlin() -> Zone {
        Zone::read("60", "29579100_60.29881500_120").unwrap()
    }

    #[test]
    fn only_times_in_utc_are_shifted_and_by_the_offset_of_their_season() {
        let [spring, autumn] = CHANGE_MINUTES.map(|minute| minute * MINUTE_MS);
        for (ms, minutes) in [(0, 60), (spring - 1, 60), (spring, 120), (autumn - 1, 120), (autumn, 60)] {
            let time = DisplayTime::of_unix_ms(ms).unwrap();
            assert_eq!(berlin().local_ms(time), ms + minutes * MINUTE_MS);
            assert_eq!(berlin().local_ms(DisplayTime { is_utc: false, ..time }), ms);
        }
    }

    #[test]
    fn bounds_divide_files_alike_on_both_clocks() {
        let zone = berlin();
        let minutes = CHANGE_MINUTES.into_iter().flat_map(|at| (at - 200..at + 200).step_by(20));
        let keys: Vec<SortKey> =
            minutes.flat_map(|minute| [b"a", b"b"].map(|name| (minute * MINUTE_MS, name.to_vec()))).collect();

        let converted = keys.iter().map(|key| zone.to_local(key.clone()));
        for bound in converted.chain(keys.iter().cloned()) {
            for key in &keys {
                assert_eq!(
                    zone.to_local(key.clone()) < bound,
                    *key < zone.to_utc(&bound),
                    "{key:?} {bound:?}"
                );
            }
        }
    }

    #[test]
    fn impossible_zones_are_refused() {
        assert_eq!(Zone::read("-1440", ""), Some(Zone::fixed(-86_400)));
        assert!(Zone::read("0", "0_60.2881_0").is_some());
        for (offset, changes) in
            [("", ""), ("1441", ""), ("0", "9_-1441"), ("0", "9"), ("0", "0_60.2880_0"), ("0", "9999_0.0_0")]
        {
            assert_eq!(Zone::read(offset, changes), None, "{offset} {changes}");
        }
    }

    #[test]
    fn zoned_time_is_parsed() {
        let seen = |given| ZonedTime::read(given).map(|seen| (text(seen.local), text(seen.in_utc)));
        let expected = ("2026-12-20T00:00:00".to_owned(), "2026-12-19T23:00:00".to_owned());
        assert_eq!(seen("2026-12-20T00:00:00+01:00"), Some(expected));
        assert_eq!(seen("2026-12-31T20:30:00-03:30").unwrap().1, "2027-01-01T00:00:00");
        assert_eq!(ZonedTime::read("2026-12-31T20:30:00-03:30").unwrap().zone(), Zone::fixed(-12_600));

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
