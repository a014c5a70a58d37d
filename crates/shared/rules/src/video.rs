//! Reads the creation times of an MP4, QuickTime or 3GP video. They may be at the end of the file, and are
//! found with a bounded number of small reads.

use std::ops::Range;

use crate::media_container::{BOXES_MAX, Fields, Read, WHOLE_FILE, beginning, boxes, find, skip};

/// The box types with which a supported file may begin.
const FIRST_BOXES: [&[u8]; 6] = [b"ftyp", b"moov", b"mdat", b"wide", b"free", b"skip"];
/// The seconds from the epoch of movie headers to the Unix epoch.
const FROM_1904_TO_1970_S: u64 = 2_082_844_800;
const APPLE_KEY: &[u8] = b"com.apple.quicktime.creationdate";
/// How much of a key or a date is read.
const TEXT_MAX_BYTES: usize = 40;

/// Whether a file that begins with these bytes may be a video of these formats. Eight bytes are enough.
pub fn is_supported(beginning: &[u8]) -> bool {
    beginning.get(4..8).is_some_and(|kind| FIRST_BOXES.contains(&kind))
}

/// Returns the creation time in the movie header, in milliseconds since 1970; `None` if it is missing or
/// earlier. It should be in UTC, but many cameras write their local time, and an export overwrites it.
pub fn header_time_ms(read: Read<'_>) -> Option<i64> {
    let header = beginning(read, find(read, find_movie(read)?, b"mvhd")?, 12);
    let mut fields = Fields(&header);
    let time_bytes = if fields.version()? == 1 { 8 } else { 4 };
    let seconds = fields.number(time_bytes)?.checked_sub(FROM_1904_TO_1970_S)?;
    i64::try_from(seconds).ok()?.checked_mul(1_000)
}

/// Returns the local time of the recording: Apple's creation date, such as `2025-07-13T12:15:00+0200`, or the time
/// in an AVI.
pub fn recording_time(read: Read<'_>) -> Option<String> {
    let Some(movie) = find_movie(read) else { return crate::avi::recording_time(read) };
    // FFmpeg moves the metadata into the user data.
    apple_date(read, movie.clone()).or_else(|| apple_date(read, find(read, movie, b"udta")?))
}

/// Finds the contents of the `moov` box, which holds the video's metadata.
fn find_movie(read: Read<'_>) -> Option<Range<u64>> {
    if !is_supported(&read(0, 8)) {
        return None;
    }
    find(read, WHOLE_FILE, b"moov")
}

/// Reads Apple's creation date from the `meta` box in `parent`. In that box, `keys` lists the names, and
/// `ilst` has each value under the position of its name, counted from 1.
fn apple_date(read: Read<'_>, parent: Range<u64>) -> Option<String> {
    let mut meta = find(read, parent, b"meta")?;
    // This box has a version in MP4, but none in QuickTime.
    if read(meta.start, 4) == [0; 4] {
        meta = skip(meta, 4);
    }

    // A version and a count come before the names.
    let mut names = boxes(read, skip(find(read, meta.clone(), b"keys")?, 8)).take(BOXES_MAX);
    let position = names.position(|(_, name)| beginning(read, name, TEXT_MAX_BYTES) == APPLE_KEY)?;

    let item = find(read, find(read, meta, b"ilst")?, &(position as u32 + 1).to_be_bytes())?;
    // A type and a locale come before the value.
    let text = beginning(read, skip(find(read, item, b"data")?, 8), TEXT_MAX_BYTES);
    Some(text.into_iter().take_while(|byte| (b' '..=b'~').contains(byte)).map(char::from).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::media_container::reader;

    const MS: i64 = 1_752_401_700_000;
    const DATE: &str = "2025-07-13T12:15:00+0200";

    fn boxed(kind: &[u8], body: &[u8]) -> Vec<u8> {
        [&(body.len() as u32 + 8).to_be_bytes()[..], kind, body].concat()
    }

    fn movie(version: u8, seconds: u64) -> Vec<u8> {
        let time = &seconds.to_be_bytes()[if version == 1 { 0 } else { 4 }..];
        boxed(b"moov", &boxed(b"mvhd", &[&[version, 0, 0, 0], time, &[0; 90]].concat()))
    }

    /// Builds a `meta` box in which `others` keys precede that of the date.
    fn meta(version: &[u8], others: usize, date: &str) -> Vec<u8> {
        let keys = [vec![0; 8], boxed(b"mdta", b"other").repeat(others), boxed(b"mdta", APPLE_KEY)].concat();
        let item = |number: usize, text: &str| {
            boxed(&(number as u32).to_be_bytes(), &boxed(b"data", &[&[0; 8], text.as_bytes()].concat()))
        };
        let items = [item(others, "Apple"), item(others + 1, date)].concat();
        boxed(b"meta", &[version, &boxed(b"keys", &keys), &boxed(b"ilst", &items)].concat())
    }

    fn time_of(file: &[u8]) -> Option<i64> {
        header_time_ms(&reader(file))
    }

    #[test]
    fn time_is_found_before_and_after_the_frames() {
        let seconds = MS as u64 / 1_000 + FROM_1904_TO_1970_S;
        let start = [boxed(b"ftyp", b"qt  "), boxed(b"wide", b"")].concat();
        let long = [&[0, 0, 0, 1], &b"mdat"[..], &1_016_u64.to_be_bytes(), &[0; 1_000]].concat();

        for (version, frames) in [(0, boxed(b"mdat", &[0; 9_000])), (1, long)] {
            assert_eq!(time_of(&[&start[..], &frames, &movie(version, seconds)].concat()), Some(MS));
            assert_eq!(time_of(&[&start[..], &movie(version, seconds), &frames].concat()), Some(MS));
            assert_eq!(time_of(&[&start[..], &frames, &movie(version, 0)].concat()), None);
            assert_eq!(time_of(&[&start[..], &frames[..500]].concat()), None);
        }

        let after = |boxes| time_of(&[boxed(b"free", b"").repeat(boxes), movie(0, seconds)].concat());
        assert_eq!((after(BOXES_MAX - 1), after(BOXES_MAX)), (Some(MS), None));
        assert_eq!(time_of(&[boxed(b"JFIF", b""), movie(0, seconds)].concat()), None);
    }

    #[test]
    fn apples_date_is_found_by_its_key() {
        let date = |contents: Vec<u8>| recording_time(&reader(&boxed(b"moov", &contents)));
        assert_eq!(date(meta(&[], BOXES_MAX - 1, DATE)).unwrap(), DATE);
        assert_eq!(date(boxed(b"udta", &meta(&[0; 4], 2, DATE))).unwrap(), DATE);
        assert_eq!(date(meta(&[], BOXES_MAX, DATE)), None);
        assert_eq!(date(meta(&[], 1, &DATE.repeat(9))).unwrap().len(), TEXT_MAX_BYTES);
        assert_eq!(date(meta(&[], 1, "2025\r\n")).unwrap(), "2025");
    }

    #[test]
    fn damaged_video_causes_only_small_reads() {
        let file = boxed(b"moov", &[boxed(b"mvhd", &[1; 20]), meta(&[], 2, DATE)].concat());
        let long = [&[0, 0, 0, 1], &b"meta"[..], &[0xFF; 8]].concat();

        for at in 0..file.len() {
            for damage in [&[0][..], &[1], &[7], &[0xFF; 4], &long] {
                let rest = file.get(at + damage.len()..).unwrap_or_default();
                for damaged in [&file[..at], &[&file[..at], damage, rest].concat()] {
                    let read = |at, length| {
                        assert!(length <= TEXT_MAX_BYTES);
                        reader(damaged)(at, length)
                    };
                    header_time_ms(&read);
                    recording_time(&read);
                }
            }
        }
    }
}
