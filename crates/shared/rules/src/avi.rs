//! Reads when an AVI video was recorded, with a bounded number of small reads. Such a file consists of nested
//! *chunks*, each with a type and a size, and the chunk `IDIT` has the camera's local time as text.

use std::{iter, ops::Range};

use crate::media_container::{BOXES_MAX, Read, WHOLE_FILE, beginning, skip};

/// How much of the time is read.
const TEXT_MAX_BYTES: usize = 40;
const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

/// Whether a file that begins with these bytes is an AVI. Twelve are enough.
pub fn is_avi(beginning: &[u8]) -> bool {
    beginning.starts_with(b"RIFF") && beginning.get(8..12) == Some(b"AVI ")
}

/// Returns the local time of the recording, such as `2025-07-13T10:15:42`. It may be no valid date.
pub fn recording_time(read: Read<'_>) -> Option<String> {
    if !is_avi(&read(0, 12)) {
        return None;
    }

    let time_in = |(kind, contents): (Vec<u8>, Range<u64>)| (kind == b"IDIT").then_some(contents);
    let time = chunks(read, skip(WHOLE_FILE, 12)).find_map(|(kind, contents)| {
        // A list begins with its own type. `movi` has the frames.
        if kind == b"LIST" && read(contents.start, 4) != b"movi" {
            chunks(read, skip(contents, 4)).find_map(time_in)
        } else {
            time_in((kind, contents))
        }
    })?;
    parse_time(&String::from_utf8_lossy(&beginning(read, time, TEXT_MAX_BYTES)))
}

/// Iterates over the first `BOXES_MAX` chunks in a range. Yields each one's type and the range of its contents.
fn chunks(read: Read<'_>, mut rest: Range<u64>) -> impl Iterator<Item = (Vec<u8>, Range<u64>)> {
    let all = iter::from_fn(move || {
        let header = beginning(read, rest.clone(), 8);
        let size = u64::from(u32::from_le_bytes(header.get(4..8)?.try_into().ok()?));
        let contents = rest.start + 8..rest.start + 8 + size;
        rest.start = contents.end.next_multiple_of(2);
        Some((header[..4].to_vec(), contents))
    });
    all.take(BOXES_MAX)
}

/// Converts `Sun Jul 13 10:15:42 2025`, which most cameras write, or numbers as in `2025/ 7/13 10:15`.
fn parse_time(text: &str) -> Option<String> {
    let text = text.split('\0').next()?;
    let words: Vec<&str> =
        text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let [year, month, day, hour, minute, second] = match words[..] {
        [_weekday, month, day, hour, minute, second, year] => [year, month, day, hour, minute, second],
        [year, month, day, hour, minute] => [year, month, day, hour, minute, "0"],
        _ => words.try_into().ok()?,
    };

    let by_name = MONTHS.iter().position(|name| name.eq_ignore_ascii_case(month));
    let month = by_name.map_or(month.to_owned(), |index| (index + 1).to_string());
    Some(format!("{year}-{month:0>2}-{day:0>2}T{hour:0>2}:{minute:0>2}:{second:0>2}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::media_container::reader;

    fn chunk(kind: &[u8], body: &[u8]) -> Vec<u8> {
        [kind, &(body.len() as u32).to_le_bytes(), body, &vec![0; body.len() % 2]].concat()
    }

    /// Builds a file in whose header `others` chunks of odd size precede the time.
    fn avi(others: usize, time: &str) -> Vec<u8> {
        let header =
            [b"hdrl".to_vec(), chunk(b"JUNK", b"odd").repeat(others), chunk(b"IDIT", time.as_bytes())];
        chunk(
            b"RIFF",
            &[b"AVI ".to_vec(), chunk(b"LIST", &header.concat()), chunk(b"LIST", b"movi")].concat(),
        )
    }

    #[test]
    fn times_of_cameras_are_read() {
        let time = |others, text| recording_time(&reader(&avi(others, text)));
        for text in [
            "Thu Jul  3 10:15:00 2025\n\0",
            "THU JUL 03 10:15:00 2025\0x",
            "2025:07:03 10:15:00",
            "2025/ 7/ 3  10:15",
        ] {
            assert_eq!(time(BOXES_MAX - 1, text).as_deref(), Some("2025-07-03T10:15:00"), "{text}");
        }
        assert_eq!(time(BOXES_MAX, "2025:07:03 10:15:00"), None);
        assert_eq!(time(0, "soon"), None);
    }

    #[test]
    fn damaged_file_causes_only_small_reads() {
        let file = avi(2, "Thu Jul  3 10:15:00 2025");
        for at in 0..file.len() {
            let damaged = [&file[..at], &[0xFF; 4], file.get(at + 4..).unwrap_or_default()].concat();
            for bytes in [&file[..at], &damaged] {
                recording_time(&|at, length| {
                    assert!(length <= TEXT_MAX_BYTES);
                    reader(bytes)(at, length)
                });
            }
        }
    }
}
