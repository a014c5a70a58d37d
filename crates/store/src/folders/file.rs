//! What is shown of a file. Nothing here opens a picture to date it.

use replica::{Metadata, state::Head};
use rules::media;
use serde::Serialize;

use super::{Browser, DateTime, Stamp, Time, stamp::dahua_time};
use crate::{dates, keys::OBJECT_KEY_MAX_BYTES};

const DAY_MS: i64 = 86_400_000;
/// Time zones differ from UTC by multiples of the first, up to the second.
const ZONE_STEP_S: i64 = 900;
const ZONE_MAX_S: i64 = 14 * 3_600;
/// From taking a picture to naming it by the time of its arrival.
const NAMING_DELAY_MAX_S: i64 = 60;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct File {
    pub key: String,
    pub size: u64,
    pub revision: u64,
    /// By its EXIF data, else by its name, else when it was modified or stored. `None` if nobody knows.
    pub time: Option<Time>,
    /// The name includes the time of day.
    pub is_dated: bool,
    pub kind: Kind,
    /// The time by the name, if the EXIF time is on another day.
    #[serde(skip)]
    pub(super) named_time: Option<Time>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Picture,
    Video,
    Other,
}

impl File {
    /// `None` if no request could name the key.
    pub fn of(browser: &Browser<'_>, key: &[u8], head: &Head) -> Option<File> {
        let key = str::from_utf8(key).ok()?;
        let (_, name) = key.split_once('/')?;
        if !(1..=OBJECT_KEY_MAX_BYTES).contains(&name.len()) {
            return None;
        }
        let last_part = key.rsplit_once('/').map_or(key, |(_, name)| name);
        let stamps = [last_part, key].map(|text| Stamp::of(text.as_bytes()));
        let in_name = stamps.iter().flatten().find(|stamp| stamp.has_time).map(Stamp::time);
        let in_name = in_name.or_else(|| dahua_time(key.as_bytes()));
        let about = head.about.as_ref();
        let day_of = |time: Time| time.local_ms(browser.utc_offset_s).div_euclid(DAY_MS);
        let modified = || about.and_then(modified);
        // A day in the name counts more than the modification time: a picture may be copied later.
        let named = in_name.or_else(|| {
            let midnight = stamps.iter().flatten().next()?.time();
            Some(modified().filter(|time| day_of(*time) == day_of(midnight)).unwrap_or(midnight))
        });
        let exif = about.and_then(|about| exif_time(about, in_name));
        Some(File {
            key: key.to_owned(),
            size: head.meta.size,
            revision: head.meta.modified,
            time: exif.or(named).or_else(modified),
            is_dated: in_name.is_some(),
            kind: kind(browser, key, last_part, head),
            named_time: named.filter(|named| exif.is_some_and(|exif| day_of(exif) != day_of(*named))),
        })
    }

    /// The file with a time on the day in its name. That is where a folder that is ordered by name lists it.
    pub fn on_named_day(self) -> File {
        File { time: self.named_time.or(self.time), ..self }
    }
}

fn kind(browser: &Browser<'_>, key: &str, last_part: &str, head: &Head) -> Kind {
    let content_type = head.about.as_ref().and_then(|about| about.header("content-type"));
    // `rusty-kv upload holiday/beach beach.jpg` leaves nothing but the bytes to go by.
    let is_nameless = !last_part.contains('.') && media::known_type(content_type).is_none();
    match media::Kind::of(key, content_type) {
        Some(media::Kind::Picture) => Kind::Picture,
        Some(media::Kind::Video) => Kind::Video,
        None if is_nameless && browser.is_picture(key.as_bytes(), &head.value) => Kind::Picture,
        None => Kind::Other,
    }
}

/// The EXIF time, unless the time in the name is the same one with a time zone. A Pi camera that is set to
/// another zone than its viewer would otherwise seem hours behind.
fn exif_time(about: &Metadata, in_name: Option<Time>) -> Option<Time> {
    let datetime = DateTime::of(dates::exif_time(about)?.assume_utc())?;
    let is_same = |named: Time| {
        let apart_s = (datetime.unix() - named.datetime.unix()).abs() + NAMING_DELAY_MAX_S;
        named.is_utc && apart_s < ZONE_MAX_S + ZONE_STEP_S && apart_s % ZONE_STEP_S <= 2 * NAMING_DELAY_MAX_S
    };
    let time = Time { datetime, ms: 0, is_utc: false };
    (is_from_set_clock(&time, about) && !in_name.is_some_and(is_same)).then_some(time)
}

/// False for a time from a device whose clock was never set, or is more than a day ahead.
fn is_from_set_clock(time: &Time, about: &Metadata) -> bool {
    let DateTime { year, month, day, .. } = time.datetime;
    let is_default = year == 1970 || matches!((year, month, day), (1980 | 2000, 1, 1));
    let latest_ms = i64::try_from(about.written.ms).unwrap_or(i64::MAX).saturating_add(DAY_MS);
    let is_ahead = about.written.is_certain && time.local_ms(0) > latest_ms;
    !is_default && !is_ahead
}

/// When a file was modified, or else stored.
fn modified(about: &Metadata) -> Option<Time> {
    let mtime = dates::mtime_ns(about).and_then(|ns| Time::of_unix_ms(ns.div_euclid(1_000_000)));
    mtime.filter(|time| is_from_set_clock(time, about)).or_else(|| {
        let written = Some(about.written).filter(|written| dates::is_plausible(*written))?;
        Time::of_unix_ms(written.ms.try_into().ok()?)
    })
}

#[cfg(test)]
mod tests {
    use crate::fixture::Fixture;
    use replica::{Value, WallTime, state::Record};

    use super::*;
    use crate::dates::EXIF_TIME;

    const MODIFIED: &str = "x-amz-meta-mtime";
    /// 2026-12-20T09:38:12Z.
    const WRITTEN_MS: u64 = 1_797_759_492_345;

    fn file(key: &str, about: Option<Metadata>) -> Option<File> {
        let value = Value::Inline(vec![0; 3]);
        of(key.as_bytes(), Record { created: 1, modified: 7, expires: None, value, about, ordinal: 0 })
    }

    /// For a viewer whose clock is an hour ahead of UTC.
    fn of(key: &[u8], record: Record) -> Option<File> {
        File::of(&Browser::new(Fixture::applying([]).view(), 3_600), key, &record.into())
    }

    fn about(ms: u64, is_certain: bool, headers: &[(&str, &str)]) -> Option<Metadata> {
        let headers = headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let written = WallTime { ms, is_certain };
        Some(Metadata { headers: headers.collect(), ..Metadata::written(written) })
    }

    fn time(key: &str, about: Option<Metadata>) -> Option<String> {
        file(key, about).unwrap().time.map(|time| time.to_string())
    }

    #[test]
    fn the_time_is_that_of_the_picture_and_not_of_its_copy() {
        let written = || about(1_797_759_492_345, true, &[(MODIFIED, "1797759400.75")]);
        assert_eq!(time("cams/20261220_101112.jpg", written()).as_deref(), Some("2026-12-20T10:11:12"));
        assert_eq!(time("cams/2026/12/20/101112.jpg", None).as_deref(), Some("2026-12-20T10:11:12"));
        assert_eq!(time("cams/1.jpg", written()).as_deref(), Some("2026-12-20T09:36:40Z"));
        assert_eq!(time("cams/1.jpg", None), None);
        assert!(file("cams/20261220_101112.jpg", None).unwrap().is_dated);
        assert!(!file("cams/2026-12-20.jpg", None).unwrap().is_dated);
    }

    #[test]
    fn a_day_in_a_name_counts_more_than_the_time_of_writing() {
        let written = |ms| about(ms, true, &[]);
        let [same_day, late, day_after] = [1_797_759_492_345, 1_797_808_000_000, 1_797_850_000_000];
        let parsed = |ms| time("cams/IMG-20261220-WA0003.jpg", written(ms));
        assert_eq!(parsed(same_day).as_deref(), Some("2026-12-20T09:38:12Z"));
        assert_eq!(
            parsed(late).as_deref(),
            Some("2026-12-20T00:00:00"),
            "by the viewer's clock, it is the 21st"
        );
        assert_eq!(parsed(day_after).as_deref(), Some("2026-12-20T00:00:00"));
        assert_eq!(time("cams/2026-12-20.jpg", None).as_deref(), Some("2026-12-20T00:00:00"));
    }

    #[test]
    fn exif_comes_before_name_and_mtime() {
        let photo =
            || about(WRITTEN_MS, true, &[(EXIF_TIME, "1998-07-13T10:15:42"), (MODIFIED, "1797759400")]);
        for key in ["cams/IMG_1.jpg", "cams/20261220_101112.jpg", "cams/2026-12-20/1.jpg"] {
            assert_eq!(time(key, photo()).as_deref(), Some("1998-07-13T10:15:42"), "{key}");
        }
    }

    #[test]
    fn folders_ordered_by_name_keep_the_named_day() {
        let listed = |exif| {
            let file = file("cams/2026-12-19/1.jpg", about(WRITTEN_MS, true, &[(EXIF_TIME, exif)])).unwrap();
            file.on_named_day().time.unwrap().to_string()
        };
        assert_eq!(listed("2026-12-19T10:15:42"), "2026-12-19T10:15:42");
        assert_eq!(listed("2026-12-18T10:15:42"), "2026-12-19T00:00:00");
    }

    #[test]
    fn utc_name_gives_exif_its_time_zone() {
        let time =
            |exif| time("cams/2026-12-20T09-38-12.345Z.jpg", about(WRITTEN_MS, true, &[(EXIF_TIME, exif)]));
        for same in ["2026-12-20T09:38:10", "2026-12-20T15:23:09", "2026-12-20T01:38:01"] {
            assert_eq!(time(same).as_deref(), Some("2026-12-20T09:38:12Z"), "{same}");
        }
        for earlier in ["2026-12-20T09:30:00", "2026-12-19T09:38:12"] {
            assert_eq!(time(earlier).as_deref(), Some(earlier));
        }
    }

    #[test]
    fn times_of_wrong_device_clocks_are_ignored() {
        let time = |is_certain, header| time("cams/1.jpg", about(WRITTEN_MS, is_certain, &[header])).unwrap();
        let next_week = (EXIF_TIME, "2026-12-27T00:00:00");
        let unset = [(EXIF_TIME, "2000-01-01T00:03:00"), (MODIFIED, "0"), (MODIFIED, "315532800")];
        for header in unset.into_iter().chain([next_week, (MODIFIED, "1897759400"), (EXIF_TIME, "soon")]) {
            assert_eq!(time(true, header), "2026-12-20T09:38:12Z", "{header:?}");
        }
        assert_eq!(time(false, next_week), next_week.1, "the board's clock may be the wrong one");
    }

    #[test]
    fn dahua_pictures_have_their_time() {
        let file = file("cams/yard/2026-12-25/001/jpg/21/21/26[M][0@0][0].jpg", None).unwrap();
        assert_eq!((&*file.time.unwrap().to_string(), file.is_dated), ("2026-12-25T21:21:26", true));
    }

    #[test]
    fn unset_clock_gives_no_time() {
        let time = |ms, is_certain| time("cams/1.jpg", about(ms, is_certain, &[]));
        assert_eq!(time(60_000, false), None);
        assert_eq!(time(1_797_759_492_345, false).as_deref(), Some("2026-12-20T09:38:12Z"));
        assert_eq!(time(60_000, true).as_deref(), Some("1970-01-01T00:01:00Z"));
    }

    #[test]
    fn a_file_is_a_picture_a_video_or_something_else() {
        let kind = |key, content_type: &[(&str, &str)]| file(key, about(1, true, content_type)).unwrap().kind;
        assert_eq!(kind("cams/1.JPG", &[]), Kind::Picture);
        assert_eq!(kind("cams/1.tiff", &[]), Kind::Picture);
        assert_eq!(kind("cams/1.MKV", &[]), Kind::Video);
        assert_eq!(kind("cams/1.dav", &[]), Kind::Video);
        assert_eq!(kind("cams/1", &[("content-type", "video/mp4")]), Kind::Video);
        assert_eq!(kind("cams/mp4", &[]), Kind::Other);
    }

    #[test]
    fn file_without_extension_is_sniffed() {
        let kind = |key: &str, content_type: &[(&str, &str)]| {
            let value = Value::Inline(b"\xff\xd8\xff\xe0\0\x10JFIF\0\x01".to_vec());
            let about = about(1, true, content_type);
            of(key.as_bytes(), Record { value, about, ..record() }).unwrap().kind
        };
        assert_eq!(kind("holiday/beach", &[]), Kind::Picture);
        assert_eq!(kind("v1.5/beach", &[("content-type", "application/octet-stream")]), Kind::Picture);
        assert_eq!(kind("holiday/beach", &[("content-type", "text/plain")]), Kind::Other);
        assert_eq!(kind("holiday/beach.txt", &[]), Kind::Other);
    }

    #[test]
    fn names_are_passed_on_as_they_are() {
        for name in ["<script>alert(1)</script>.jpg", "\"a\"\n'b'.jpg", "\u{202e}gpj.exe", "a\u{2028}b\0"] {
            let file = file(&format!("cams/{name}"), None).unwrap();
            let sent = serde_json::to_string(&file).unwrap();
            let read: serde_json::Value = serde_json::from_str(&sent).unwrap();
            assert_eq!(read["key"], format!("cams/{name}"));
            assert!(!sent.contains(char::is_control), "{sent:?}");
        }
        assert_eq!(of(b"cams/\xff.jpg", record()), None);
        assert_eq!(of(b"cams/", record()), None);
    }

    fn record() -> Record {
        Record {
            created: 1,
            modified: 1,
            expires: None,
            value: Value::Inline(Vec::new()),
            about: None,
            ordinal: 0,
        }
    }
}
