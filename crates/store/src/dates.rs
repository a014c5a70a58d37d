//! The times of a file besides that of its write. They are kept among its headers, so copies and backups have them.
//! No retention rule and no condition reads them.

use node::Node;
pub(crate) use replica::state::EXIF_TIME;
use replica::{Metadata, WallTime, levels};
use thumbnails::exif;
use time::{PrimitiveDateTime, format_description::BorrowedFormatItem, macros::format_description};

/// The modification time, as rclone stores it: seconds since 1970, with up to nine decimals.
const MTIME: &str = "x-amz-meta-mtime";
/// The format of [`EXIF_TIME`]: when a photograph was taken, by its camera's clock. That header is never served.
/// The index of pictures reads it too, so this format is fixed.
const EXIF_FORMAT: &[BorrowedFormatItem<'_>] =
    format_description!("[year]-[month]-[day]T[hour]:[minute]:[second]");
/// Enough to recognize a format.
const SIGNATURE_BYTES: usize = 12;
const SECOND_NS: u64 = 1_000_000_000;

/// Whether a time is good enough to show and to compare. Only deletion needs a certain one.
pub fn is_plausible(time: WallTime) -> bool {
    time.is_certain || time.ms >= rules::board::CLOCK_SET_FROM_MS
}

/// The modification time in nanoseconds since 1970.
pub fn mtime_ns(about: &Metadata) -> Option<i64> {
    let text = about.header(MTIME)?;
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    let is_number = text.bytes().any(|byte| byte.is_ascii_digit());
    is_number.then(|| format!("{seconds}{fraction:0<9.9}").parse().ok())?
}

pub fn with_mtime(mut about: Metadata, mtime_ns: Option<i64>) -> Metadata {
    if let Some(ns) = mtime_ns {
        let (sign, ns) = (if ns < 0 { "-" } else { "" }, ns.unsigned_abs());
        let text = format!("{sign}{}.{:09}", ns / SECOND_NS, ns % SECOND_NS);
        about.set_header(MTIME, Some(text.trim_end_matches('0').trim_end_matches('.').to_owned()));
    }
    about
}

pub(crate) fn exif_time(about: &Metadata) -> Option<PrimitiveDateTime> {
    PrimitiveDateTime::parse(about.header(EXIF_TIME)?, EXIF_FORMAT).ok()
}

/// The value of [`EXIF_TIME`] for a picture that was taken at this time, if the cluster stores such times.
pub(crate) fn exif_header(node: &Node, taken: Option<PrimitiveDateTime>) -> Option<String> {
    taken.filter(|_| node.features().level() >= levels::PICTURES)?.format(EXIF_FORMAT).ok()
}

/// `about` with the EXIF time of a value that is in memory.
pub(crate) fn with_exif_time(node: &Node, mut about: Metadata, value: &[u8]) -> Metadata {
    about.set_header(EXIF_TIME, exif_header(node, exif::taken(value)));
    about
}

/// Finds the EXIF time while a value arrives, so that listings need not open files. It buffers at most
/// [`exif::BEGINNING_BYTES`].
pub(crate) enum ExifReader {
    Reading(Vec<u8>),
    Done(Option<PrimitiveDateTime>),
}

impl ExifReader {
    pub fn new() -> ExifReader {
        ExifReader::Reading(Vec::new())
    }

    pub fn write(&mut self, mut bytes: &[u8]) {
        for limit in [SIGNATURE_BYTES, exif::BEGINNING_BYTES] {
            let ExifReader::Reading(beginning) = self else { return };
            let wanted;
            (wanted, bytes) = bytes.split_at(bytes.len().min(limit.saturating_sub(beginning.len())));
            beginning.extend_from_slice(wanted);
            let is_other = beginning.len() >= SIGNATURE_BYTES && !exif::is_supported(beginning);
            if is_other || beginning.len() == exif::BEGINNING_BYTES {
                *self = ExifReader::Done(exif::taken(beginning));
            }
        }
    }

    pub fn finish(self) -> Option<PrimitiveDateTime> {
        match self {
            ExifReader::Reading(beginning) => exif::taken(&beginning),
            ExifReader::Done(taken) => taken,
        }
    }
}

#[cfg(test)]
mod tests {
    use time::macros::datetime;

    use super::*;
    use crate::fixture::photograph;

    #[test]
    fn mtime_has_the_format_of_rclone() {
        for (ns, text) in [
            (1_752_401_700_123_456_789, "1752401700.123456789"),
            (1_752_401_700_000_000_000, "1752401700"),
            (1_050_000_000, "1.05"),
            (0, "0"),
            (-500_000_000, "-0.5"),
            (i64::MIN, "-9223372036.854775808"),
        ] {
            let about = with_mtime(Metadata::default(), Some(ns));
            assert_eq!((about.header(MTIME), mtime_ns(&about)), (Some(text), Some(ns)));
        }
        assert_eq!(with_mtime(Metadata::default(), None), Metadata::default());
    }

    #[test]
    fn unreadable_mtime_is_ignored() {
        let read = |text: &str| {
            mtime_ns(&Metadata { headers: vec![(MTIME.into(), text.into())], ..Metadata::default() })
        };
        assert_eq!(read("1.0000000019"), Some(1_000_000_001));
        for wrong in
            ["", "-", ".", "NaN", "1e9", "1.2.3", "1.-5", "1.ä", "99999999999", "2025-07-13T10:15:00Z"]
        {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn exif_time_is_found_in_chunks_of_any_size() {
        for size in [200, 300_000] {
            for chunk_bytes in [1, 7, 12, 4_096, 1 << 20] {
                let mut reader = ExifReader::new();
                photograph("2025:07:13 10:15:42", size)
                    .chunks(chunk_bytes)
                    .for_each(|chunk| reader.write(chunk));
                assert_eq!(matches!(reader, ExifReader::Done(_)), size > exif::BEGINNING_BYTES);
                assert_eq!(reader.finish(), Some(datetime!(2025-07-13 10:15:42)), "{size} {chunk_bytes}");
            }
        }
        let mut reader = ExifReader::new();
        reader.write(b"other files are not buffered");
        assert!(matches!(reader, ExifReader::Done(None)));
    }
}
