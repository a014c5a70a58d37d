//! Determines the time of a file. The first of these that exists counts: its *own time*, which comes from its
//! contents or its name; its *former time*, which it had before a move or copy; the time of its last edit, from
//! EXIF; its modification time; the time of its write.
//!
//! The sources besides the name are kept among the headers, so copies and backups have them. No retention
//! rule and no condition reads them.

use replica::{
    Metadata, WallTime,
    state::{CaptureTime, EXIF_TIME, FileTime, camera_of},
};
use rules::{
    board::CLOCK_SET_FROM_MS,
    media::{Kind, type_of},
    mtime::{self, HEADER as MTIME},
    name_time::{NAME_YEARS, NameTime},
    video,
};
use thumbnails::exif;

use super::{Read, from_date_folder, is_camera_file, kind_of};

/// The header with the local time of a video's recording: Apple's creation date, or the time in an AVI. It is never served.
pub const RECORDING_TIME: &str = "recording-time";
/// The header with EXIF's plain `DateTime`, for a photograph without another EXIF time. It is never served.
pub const EDIT_TIME: &str = "exif-edit-time";
/// The header with the time from a video's movie header, in milliseconds since 1970. It is never served.
pub const VIDEO_TIME: &str = "video-time";
/// The header with the time that a file had under its former name: milliseconds, followed by `Z` if in UTC.
/// It is never served.
const FORMER_TIME: &str = "former-time";
/// Repeats [`FORMER_TIME`] if that came from a name or the contents. It counts only while both are equal,
/// because a node of version 0.4.0 updates only the other one. It is never served.
const FORMER_OWN_TIME: &str = "former-own-time";
/// The header with the time at which a camera's file was first written, in milliseconds since 1970. A copy
/// has it if [`fresh_arrival_ms`] needs it. It is never served.
const FIRST_WRITE: &str = "first-write";
/// Google's phones begin the names of their files with this, and follow it with a time in UTC.
const UTC_NAME_PREFIX: &str = "PXL_";
/// The types whose EXIF time may be missing from the headers: version 0.4.0 did not find it, and it may be in
/// any part of an upload.
const LATE_EXIF_TYPES: [&str; 4] = ["image/heic", "image/heif", "image/avif", "image/webp"];

const SECOND_NS: u64 = 1_000_000_000;
const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const DAY_MS: i64 = 24 * HOUR_MS;
/// Time zones differ from UTC by multiples of this, and by at most `AHEAD_MAX_MS` or `BEHIND_MAX_MS`.
const ZONE_STEP_MS: i64 = 15 * MINUTE_MS;
const AHEAD_MAX_MS: i64 = 14 * HOUR_MS;
const BEHIND_MAX_MS: i64 = 12 * HOUR_MS;
/// The times that can be shown: the years 1000 to 9999.
const SHOWN_MS: std::ops::Range<i64> = -30_610_224_000_000..253_402_300_800_000;
/// The days since 1970 that a device shows if its clock was never set: all of 1970, and 1 January of 1980 and
/// 2000.
const UNSET_DAYS: [std::ops::Range<i64>; 3] = [0..365, 3_652..3_653, 10_957..10_958];

/// Returns the time of a file, and whether its path has a time of day.
pub fn time_of(key: &str, metadata: &Metadata, kind: Option<Kind>, read: Read<'_>) -> (FileTime, bool) {
    let time = own_time(key, metadata, kind, read).unwrap_or_else(|| fallback_time(metadata));
    (time, time_in_path(key, metadata).is_some_and(|time| !is_day(&time)))
}

/// Returns when a file arrived, if `local_ms`, its time without a zone, is that moment in some zone.
pub fn fresh_arrival_ms(local_ms: i64, metadata: &Metadata) -> Option<i64> {
    let first_write_ms = metadata.header(FIRST_WRITE).and_then(|text| text.parse().ok());
    let arrival_ms =
        first_write_ms.or_else(|| is_plausible(metadata.written).then(|| written_ms(metadata)))?;
    is_same_in_some_zone(local_ms, arrival_ms).then_some(arrival_ms)
}

/// Returns whether a time without a zone is near enough to one in UTC that a zone can explain the difference.
fn is_same_in_some_zone(local_ms: i64, utc_ms: i64) -> bool {
    local_ms.abs_diff(utc_ms) <= AHEAD_MAX_MS.cast_unsigned()
}

/// Returns `metadata` with the headers that preserve a file's time when it is copied to `key`. `from` is the
/// source's key and metadata.
///
/// The copy keeps its own time, unless the new path states another one. Any other time also gives way to a
/// date in the new folders, but only while the file is in them. A new modification time under the same name
/// replaces the kept time.
pub fn keep_time(from: (&str, &Metadata), key: &str, mut metadata: Metadata, read: Read<'_>) -> Metadata {
    let (old_key, old) = from;
    let kind = kind_of(key, &metadata, read);
    let is_modified = mtime_ns(&metadata).is_some() && mtime_ns(&metadata) != mtime_ns(old) && old_key == key;

    metadata.set_header(FORMER_TIME, None);
    metadata.set_header(FORMER_OWN_TIME, None);
    metadata.set_header(FIRST_WRITE, None);
    if kind.is_none() || is_modified || adds_time_of_day(from, key) {
        return metadata;
    }

    // A former time that is no own time is from before the file came into its folders, so they do not count.
    let was_undated = former_time(old).is_some() && former_own_time(old).is_none();
    let old_own = own_time(if was_undated { file_name(old_key) } else { old_key }, old, kind, read);
    let newly_stated = stated_time(key, &metadata).filter(|time| Some(*time) != stated_time(old_key, old));
    let stays_undated = old_own.is_none() && file_name(key) == file_name(old_key);
    let own = if stays_undated { None } else { newly_stated.or(old_own) };
    let time = own.unwrap_or_else(|| fallback_time(old));

    // A picture that is moved to another bucket and back must not seem to be a new one on its camera's tile.
    if let FileTime::Local(ms) = time
        && (is_camera_file(old_key) || old.header(FIRST_WRITE).is_some())
    {
        let arrival_ms = fresh_arrival_ms(ms, old).filter(|ms| *ms != written_ms(&metadata));
        metadata.set_header(FIRST_WRITE, arrival_ms.map(|ms| ms.to_string()));
    }

    // The headers are needed only if the copy would not get that time without them.
    let is_lost = match own {
        Some(_) => own_time(key, &metadata, kind, read) != own,
        None => time != FileTime::Unknown && time_of(key, &metadata, kind, read).0 != time,
    };
    if is_lost {
        let text = format!("{}{}", time.ms(), if time.is_utc() { "Z" } else { "" });
        metadata.set_header(FORMER_TIME, Some(text.clone()));
        metadata.set_header(FORMER_OWN_TIME, own.map(|_| text));
    }
    metadata
}

/// Whether a file had only a day, and its new path has a time on that day. Uploads under a temporary name end
/// that way.
fn adds_time_of_day((old_key, old): (&str, &Metadata), key: &str) -> bool {
    let Some(NameTime::Day(midnight)) = time_in_path(old_key, old) else { return false };
    let new_time = time_in_path(key, old).and_then(with_time_of_day);
    former_time(old).is_none()
        && new_time.is_some_and(|time| (midnight..midnight + DAY_MS).contains(&time.ms()))
}

/// Returns the time from a file's contents, or else from its present or a former name.
fn own_time(key: &str, metadata: &Metadata, kind: Option<Kind>, read: Read<'_>) -> Option<FileTime> {
    let path_time = time_in_path(key, metadata);
    let is_dated = path_time.is_some_and(|time| !is_day(&time));
    let by_name = match (former_own_time(metadata), path_time) {
        (Some(former), _) => stated_time(key, metadata).or(Some(former)),
        (None, Some(NameTime::Day(midnight))) => {
            minute_in_name(key, metadata).or(Some(on_day(midnight, metadata)))
        }
        (None, Some(path_time)) => with_time_of_day(path_time),
        (None, None) => minute_in_name(key, metadata),
    };

    let by_contents = if kind == Some(Kind::Video) {
        // Many cameras write local time into the movie header. A former time has won over it before.
        let is_overruled = is_dated && is_camera_file(key) || former_time(metadata).is_some();
        let by_header =
            || video_time(metadata, read).map(|time| local_time_of_video(key, time).unwrap_or(time));
        recording_time(metadata, read).or_else(|| if is_overruled { None } else { by_header() })
    } else {
        // Reading the pictures of cameras would take days on a card, and their names are as good.
        let is_worth_reading =
            !is_dated || type_of(key).is_some_and(|known| LATE_EXIF_TYPES.contains(&known));
        let exact = if is_dated || former_own_time(metadata).is_some() { by_name } else { None };
        exif_time(metadata, (kind.is_some() && is_worth_reading).then_some(read), exact)
    };

    by_contents.or(by_name)
}

/// Returns the time of a file without an own time: its former time, or else that of its last edit,
/// modification or write.
fn fallback_time(metadata: &Metadata) -> FileTime {
    former_time(metadata)
        .or_else(|| edit_time(metadata))
        .or_else(|| modification_time(metadata))
        .unwrap_or_else(|| write_time(metadata))
}

/// Returns the time in a file's name or folders, unless it is in the future. A time of day wins over a mere
/// date.
fn time_in_path(key: &str, metadata: &Metadata) -> Option<NameTime> {
    times_in_path(key).filter(|time| !is_ahead(name_ms(*time), metadata)).min_by_key(is_day)
}

/// Returns the time for a name with only hours and minutes, such as `2026-12-20_1930.jpg`.
///
/// Four digits after a date may be a counter, so a modification time on that day wins. The time of the write
/// does not: a webcam's pictures may all be uploaded in the evening.
fn minute_in_name(key: &str, metadata: &Metadata) -> Option<FileTime> {
    let minute =
        with_time_of_day(NameTime::find_minute(key)?).filter(|time| !is_ahead(time.ms(), metadata))?;
    let midnight = minute.ms() - minute.ms() % DAY_MS;
    Some(modification_time(metadata).filter(|time| is_on_day(*time, midnight)).unwrap_or(minute))
}

/// Finds a date and a time of day that belong together: in one name, or from a date folder on. In
/// `Burglary 2026-11-21/23-30-05.jpg` they meet by chance.
fn stated_time(key: &str, metadata: &Metadata) -> Option<FileTime> {
    let texts = key.rsplit('/').chain(from_date_folder(key));
    let mut times = texts.filter_map(|text| with_time_of_day(NameTime::find(text, NAME_YEARS)?));
    times.find(|time| !is_ahead(time.ms(), metadata))
}

/// Converts a time from a name; `None` if it is only a date.
fn with_time_of_day(time: NameTime) -> Option<FileTime> {
    match time {
        NameTime::Day(_) => None,
        NameTime::Local(ms) => Some(FileTime::Local(ms)),
        NameTime::Utc(ms) => Some(FileTime::Utc(ms)),
    }
}

/// Returns the time by which `latest` orders pictures: the time in the name, or else the EXIF time, or else
/// the day in the name.
///
/// Times after the write are ignored. For that, even an uncertain clock of a board is believed, unless it was
/// never set: if it lags, pictures merely count in the order of their writes.
pub(super) fn taken(key: &str, metadata: &Metadata) -> CaptureTime {
    let exif = metadata.header(EXIF_TIME).and_then(|text| NameTime::find(text, NAME_YEARS));
    let is_possible = |time: &NameTime| {
        let earliest_ms = name_ms(*time) - if matches!(time, NameTime::Utc(_)) { 0 } else { AHEAD_MAX_MS };
        metadata.written.ms < CLOCK_SET_FROM_MS
            || earliest_ms <= written_ms(metadata).saturating_add(MINUTE_MS)
    };

    let candidates = times_in_path(&key[camera_of(key.as_bytes()).len()..]).chain(exif).filter(is_possible);
    match candidates.min_by_key(is_day) {
        Some(NameTime::Day(ms)) => CaptureTime::Day(ms.cast_unsigned()),
        Some(NameTime::Local(ms)) => CaptureTime::Local(ms.cast_unsigned()),
        Some(NameTime::Utc(ms)) => CaptureTime::Utc(ms.cast_unsigned()),
        None => CaptureTime::Unknown,
    }
}

/// Whether a board's time is good enough to show and to compare. Only deletion needs a certain one.
pub fn is_plausible(time: WallTime) -> bool {
    time.is_certain || time.ms >= CLOCK_SET_FROM_MS
}

/// The modification time in nanoseconds since 1970.
pub fn mtime_ns(metadata: &Metadata) -> Option<i64> {
    mtime::parse_ns(metadata.header(MTIME)?)
}

/// Sets the modification time, in rclone's format of decimal seconds. `None` leaves `metadata` unchanged.
pub fn with_mtime(mut metadata: Metadata, mtime_ns: Option<i64>) -> Metadata {
    if let Some(ns) = mtime_ns {
        let sign = if ns < 0 { "-" } else { "" };
        let ns = ns.unsigned_abs();
        let text = format!("{sign}{}.{:09}", ns / SECOND_NS, ns % SECOND_NS);
        metadata.set_header(MTIME, Some(text.trim_end_matches('0').trim_end_matches('.').to_owned()));
    }
    metadata
}

/// Returns the first time in the file's own name, and then the first one in its whole path.
fn times_in_path(path: &str) -> impl Iterator<Item = NameTime> {
    [file_name(path), path].into_iter().filter_map(|text| NameTime::find(text, NAME_YEARS))
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

fn is_day(time: &NameTime) -> bool {
    matches!(time, NameTime::Day(_))
}

fn name_ms((NameTime::Day(ms) | NameTime::Local(ms) | NameTime::Utc(ms)): NameTime) -> i64 {
    ms
}

/// Returns the EXIF time from the headers, or else from the file if `read` is given.
///
/// Returns `None` if `name_time` is the same moment in UTC, because EXIF has no zone here. A Pi camera that
/// is set to another zone than its viewer would otherwise seem hours behind.
fn exif_time(metadata: &Metadata, read: Option<Read<'_>>, name_time: Option<FileTime>) -> Option<FileTime> {
    let ms = match metadata.header(EXIF_TIME) {
        Some(text) => name_ms(NameTime::find(text, 1_000..=9_999)?),
        None => exif::read_taken(read?)?.assume_utc().unix_timestamp() * 1_000,
    };

    // The times count as the same if they differ by a zone's offset, give or take a minute.
    let is_same = matches!(name_time, Some(FileTime::Utc(utc_ms)) if {
        let apart = (ms - utc_ms).abs() + MINUTE_MS;
        apart < AHEAD_MAX_MS + ZONE_STEP_MS && apart % ZONE_STEP_MS <= 2 * MINUTE_MS
    });
    (is_from_set_clock(ms, metadata) && !is_same).then_some(FileTime::Local(ms))
}

/// Returns the time that a video has in [`RECORDING_TIME`]. It stays in the local time of the recording, like EXIF, so that
/// a journey's videos stay among its photographs.
fn recording_time(metadata: &Metadata, read: Read<'_>) -> Option<FileTime> {
    let text = metadata.header(RECORDING_TIME).map(String::from).or_else(|| video::recording_time(read))?;
    with_time_of_day(NameTime::find(&text, 1_000..=9_999)?)
        .filter(|time| is_from_set_clock(time.ms(), metadata))
}

/// Returns the UTC time in a video's movie header. Some cameras write their local time there, so a time well
/// after the write is ignored.
fn video_time(metadata: &Metadata, read: Read<'_>) -> Option<FileTime> {
    let ms =
        metadata.header(VIDEO_TIME).map_or_else(|| video::header_time_ms(read), |text| text.parse().ok())?;
    let is_after_write =
        metadata.written.is_certain && ms > written_ms(metadata).saturating_add(ZONE_STEP_MS);
    (is_from_set_clock(ms, metadata) && !is_after_write).then_some(FileTime::Utc(ms))
}

/// Returns the time in a video's name, if that can be the local time of the moment in its movie header. Like
/// Apple's creation date, it keeps a journey's videos among its photographs.
///
/// The difference need not be exactly a zone's offset, because Android names a video at its start, and writes
/// the header at its end.
fn local_time_of_video(key: &str, header_time: FileTime) -> Option<FileTime> {
    let name = file_name(key);
    let NameTime::Local(ms) = NameTime::find(name, NAME_YEARS)? else { return None };
    let is_local = !name.starts_with(UTC_NAME_PREFIX) && is_same_in_some_zone(ms, header_time.ms());
    is_local.then_some(FileTime::Local(ms))
}

/// Returns the time for a path with only a date: the fallback time if that is on this day, or else
/// `midnight`.
///
/// A camera writes on the day in its names, in whatever time zone that is. A copy that was made the morning
/// after cannot be told from that.
fn on_day(midnight: i64, metadata: &Metadata) -> FileTime {
    let time = fallback_time(metadata);
    if is_on_day(time, midnight) { time } else { FileTime::Local(midnight) }
}

/// Returns whether `time` is on the day that begins at `midnight`. For a time in UTC, any zone will do.
fn is_on_day(time: FileTime, midnight: i64) -> bool {
    let any_zone = midnight - AHEAD_MAX_MS..midnight + DAY_MS + BEHIND_MAX_MS;
    let day = if time.is_utc() { any_zone } else { midnight..midnight + DAY_MS };
    day.contains(&time.ms())
}

fn former_time(metadata: &Metadata) -> Option<FileTime> {
    let text = metadata.header(FORMER_TIME)?;
    let ms = text.trim_end_matches('Z').parse().ok().filter(|ms| SHOWN_MS.contains(ms))?;
    Some(if text.ends_with('Z') { FileTime::Utc(ms) } else { FileTime::Local(ms) })
}

/// Returns the former time if it came from a name or the contents. Version 0.4.0 did not mark such times, but
/// only names and contents give a local time of day.
fn former_own_time(metadata: &Metadata) -> Option<FileTime> {
    let is_marked = metadata.header(FORMER_OWN_TIME) == metadata.header(FORMER_TIME);
    former_time(metadata).filter(|time| is_marked || matches!(time, FileTime::Local(ms) if ms % DAY_MS != 0))
}

/// Returns the modification time if it is credible. It is in whole seconds, so that files that were copied
/// together are in the order of their names.
pub fn credible_mtime_ms(metadata: &Metadata) -> Option<i64> {
    let ms = mtime_ns(metadata)?.div_euclid(SECOND_NS.cast_signed()) * 1_000;
    is_from_set_clock(ms, metadata).then_some(ms)
}

fn edit_time(metadata: &Metadata) -> Option<FileTime> {
    let ms = name_ms(NameTime::find(metadata.header(EDIT_TIME)?, 1_000..=9_999)?);
    is_from_set_clock(ms, metadata).then_some(FileTime::Local(ms))
}

fn modification_time(metadata: &Metadata) -> Option<FileTime> {
    credible_mtime_ms(metadata).map(FileTime::Utc)
}

fn write_time(metadata: &Metadata) -> FileTime {
    let is_known = is_plausible(metadata.written) && SHOWN_MS.contains(&written_ms(metadata));
    if is_known { FileTime::Utc(written_ms(metadata)) } else { FileTime::Unknown }
}

fn written_ms(metadata: &Metadata) -> i64 {
    metadata.written.ms.try_into().unwrap_or(i64::MAX)
}

/// Returns whether `ms` is more than a day after the write, by a clock that was certain.
fn is_ahead(ms: i64, metadata: &Metadata) -> bool {
    metadata.written.is_certain && ms > written_ms(metadata).saturating_add(DAY_MS)
}

/// Returns whether a device's time is credible: it can be shown, is no default date, and is not in the
/// future.
fn is_from_set_clock(ms: i64, metadata: &Metadata) -> bool {
    let is_unset = UNSET_DAYS.iter().any(|days| days.contains(&ms.div_euclid(DAY_MS)));
    SHOWN_MS.contains(&ms) && !is_unset && !is_ahead(ms, metadata)
}

#[cfg(test)]
mod tests;
