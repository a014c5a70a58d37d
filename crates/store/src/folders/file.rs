//! What is shown of a file.

use replica::{About, state::Head};
use serde::Serialize;

use super::{Browser, Stamp, Time};
use crate::{
    keys::OBJECT_KEY_MAX_BYTES,
    media_type::{is_picture, known_type},
};

/// The time of the file itself, in seconds since 1970, as rclone and others keep it.
pub const MODIFIED: &str = "x-amz-meta-mtime";
/// 2025-01-01. A clock that nobody has set yet shows an earlier time.
const FIRST_LIKELY_MS: u64 = 1_735_689_600_000;
const DAY_MS: i64 = 86_400_000;
const VIDEOS: [&str; 7] = ["avi", "m4v", "mkv", "mov", "mp4", "ts", "webm"];

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct File {
    pub key: String,
    pub size: u64,
    pub revision: u64,
    /// When it was taken, if its name has a timestamp; otherwise when it was changed or stored. `None` if nobody
    /// knows.
    pub time: Option<Time>,
    /// The name includes the time of day.
    pub is_dated: bool,
    pub kind: Kind,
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
        let dated = stamps.iter().flatten().find(|stamp| stamp.has_time);
        let day = stamps.iter().flatten().next();
        Some(File {
            key: key.to_owned(),
            size: head.meta.size,
            revision: head.meta.modified,
            time: dated.map_or_else(
                || written(head.about.as_ref(), day, browser.utc_offset_s),
                |it| Some(it.time()),
            ),
            is_dated: dated.is_some(),
            kind: kind(browser, key, last_part, head),
        })
    }
}

fn kind(browser: &Browser<'_>, key: &str, last_part: &str, head: &Head) -> Kind {
    let content_type = head.about.as_ref().and_then(|about| about.header("content-type"));
    if is_picture(key, content_type) {
        return Kind::Picture;
    }
    let extension = last_part.rsplit_once('.').map(|(_, extension)| extension);
    let is_video = content_type.is_some_and(|given| given.starts_with("video/"))
        || VIDEOS
            .iter()
            .any(|known| extension.is_some_and(|extension| known.eq_ignore_ascii_case(extension)));
    if is_video {
        return Kind::Video;
    }
    // `rusty-kv upload holiday/beach beach.jpg` leaves nothing but the bytes to go by.
    let is_nameless = extension.is_none() && known_type(content_type).is_none();
    if is_nameless && browser.is_picture(key.as_bytes(), &head.value) { Kind::Picture } else { Kind::Other }
}

/// When a file was changed or stored. A day in its name is kept: a picture may be copied later.
fn written(about: Option<&About>, day: Option<&Stamp>, utc_offset_s: i64) -> Option<Time> {
    let stored = about.map(|about| about.written);
    let stored = stored.filter(|written| written.is_certain || written.ms >= FIRST_LIKELY_MS);
    let modified = about.and_then(|about| about.header(MODIFIED)?.parse::<f64>().ok());
    let ms = modified.map(|seconds| (seconds * 1_000.0) as i64);
    let ms = ms.or_else(|| stored.and_then(|written| i64::try_from(written.ms).ok()));
    let time = ms.and_then(Time::of_unix_ms);
    let Some(midnight) = day.map(Stamp::time) else { return time };
    let since_ms = |time: &Time| time.local_ms(utc_offset_s) - midnight.local_ms(utc_offset_s);
    Some(time.filter(|time| (0..DAY_MS).contains(&since_ms(time))).unwrap_or(midnight))
}

#[cfg(test)]
mod tests {
    use crate::fixture::Fixture;
    use replica::{Value, WallTime, state::Record};

    use super::*;

    fn file(key: &str, about: Option<About>) -> Option<File> {
        let value = Value::Inline(vec![0; 3]);
        of(key.as_bytes(), Record { created: 1, modified: 7, expires: None, value, about, ordinal: 0 })
    }

    /// For a viewer whose clock is an hour ahead of UTC.
    fn of(key: &[u8], record: Record) -> Option<File> {
        File::of(&Browser::new(Fixture::applying([]).view(), 3_600), key, &record.into())
    }

    fn about(ms: u64, is_certain: bool, headers: &[(&str, &str)]) -> Option<About> {
        let headers = headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let written = WallTime { ms, is_certain };
        Some(About { headers: headers.collect(), ..About::written(written) })
    }

    fn time(key: &str, about: Option<About>) -> Option<String> {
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
        assert_eq!(kind("cams/1.MKV", &[]), Kind::Video);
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
