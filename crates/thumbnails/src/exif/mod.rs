//! Reads a picture's time and orientation from its EXIF data. No input causes a panic, and the work is linear
//! in its length.
//!
//! EXIF data has the format of TIFF: a header gives the byte order and, at offset 4, the position of the
//! first *directory*, which is a list of tagged entries.

mod location;

use rules::media_container::{Read, beginning, reader};
use time::{Date, PrimitiveDateTime, Time};

pub use self::location::TABLE_MAX_BYTES;
use crate::segments::{self, APP1, SCAN};

/// How much [`taken`] reads of a file, or of the EXIF data that it points to.
/// Cameras write the time within the first few KiB.
pub const BEGINNING_BYTES: usize = 64 << 10;

/// Precedes the TIFF header in JPEG and HEIF, and sometimes in WebP.
const EXIF_LABEL: &[u8] = b"Exif\0\0";
const ENTRY_BYTES: usize = 12;
const ORIENTATION: u16 = 0x0112;
/// The tag that points to the directory with the times.
const EXIF_DIRECTORY: u16 = 0x8769;
/// `DateTimeOriginal` and `DateTimeDigitized`. The plain `DateTime` is that of the last edit.
const TIME_TAGS: [u16; 2] = [0x9003, 0x9004];
const TYPE_ASCII: u16 = 2;
const TYPE_SHORT: u16 = 3;

/// Returns when a picture was taken, by the camera's clock and in its time zone, or `None` if no valid time
/// is found. Reads JPEG, PNG, WebP, HEIF, AVIF, CR3, RAF and TIFF, which the other raw formats are based on.
pub fn taken(file: &[u8]) -> Option<PrimitiveDateTime> {
    is_supported(file).then(|| read_taken(&reader(file)))?
}

/// Like [`taken`], for a file that is not in memory.
pub fn read_taken(read: Read<'_>) -> Option<PrimitiveDateTime> {
    let start = read(0, BEGINNING_BYTES);
    let time_at = |range| {
        let exif = beginning(read, range, BEGINNING_BYTES);
        time_in(Tiff::new(exif.strip_prefix(EXIF_LABEL).unwrap_or(&exif))?)
    };

    match Format::of(&start)? {
        Format::Jpeg => time_in(Tiff::new(of_jpeg(&start)?)?),
        Format::Png => time_in(tiff_after(&start, b"eXIf")?),
        Format::Tiff => time_in(Tiff::new(&start)?),
        // Panasonic repeats the EXIF data in a preview near the start, wherever the file's own directory is.
        Format::Rw2 => time_in(Tiff::new(&start)?).or_else(|| time_in(tiff_after(&start, EXIF_LABEL)?)),
        Format::Cr3 => {
            let exif = beginning(read, location::in_cr3(read)?, BEGINNING_BYTES);
            let tiff = Tiff::new(&exif)?;
            time_in_directory(&tiff, tiff.long(4)?)
        }
        Format::Raf => {
            let preview = beginning(read, location::preview_in_raf(read)?, BEGINNING_BYTES);
            time_in(Tiff::new(of_jpeg(&preview)?)?)
        }
        Format::Webp => time_at(location::in_webp(read)?),
        // Fall back to searching for the label: the tables may be damaged, or in a later part of an upload.
        Format::Heif => {
            location::in_heif(read).and_then(time_at).or_else(|| time_in(tiff_after(&start, EXIF_LABEL)?))
        }
    }
}

/// Returns the time in the `EXIF_DIRECTORY` that the first directory points to.
fn time_in(tiff: Tiff<'_>) -> Option<PrimitiveDateTime> {
    let directory = tiff.long(tiff.entry(tiff.long(4)?, EXIF_DIRECTORY)?.1)?;
    time_in_directory(&tiff, directory)
}

/// Returns the first valid time among the `TIME_TAGS` of the directory at this offset.
fn time_in_directory(tiff: &Tiff<'_>, directory: usize) -> Option<PrimitiveDateTime> {
    TIME_TAGS.into_iter().find_map(|tag| {
        let (_, value) = tiff.entry(directory, tag).filter(|(kind, _)| *kind == TYPE_ASCII)?;
        parse_time(tiff.data.get(tiff.long(value)?..)?)
    })
}

/// Whether [`taken`] reads files that begin with these bytes. Twelve are enough.
pub fn is_supported(beginning: &[u8]) -> bool {
    Format::of(beginning).is_some()
}

/// Whether a file that begins with these bytes may have its time beyond [`BEGINNING_BYTES`].
pub fn may_be_anywhere(beginning: &[u8]) -> bool {
    matches!(Format::of(beginning), Some(Format::Webp | Format::Heif | Format::Cr3 | Format::Raf))
}

/// Returns the value of the orientation tag, without checking its range.
pub(crate) fn orientation(exif: &[u8]) -> Option<u16> {
    let tiff = Tiff::new(exif.strip_prefix(EXIF_LABEL).unwrap_or(exif))?;
    let (_, value) = tiff.entry(tiff.long(4)?, ORIENTATION).filter(|(kind, _)| *kind == TYPE_SHORT)?;
    tiff.short(value)
}

enum Format {
    Jpeg,
    Png,
    Tiff,
    Webp,
    Heif,
    /// Canon's raw format, which consists of boxes like HEIF.
    Cr3,
    /// Fujifilm's raw format.
    Raf,
    /// Panasonic's raw format, a variant of TIFF.
    Rw2,
}

impl Format {
    fn of(beginning: &[u8]) -> Option<Format> {
        const HEIF_BRANDS: [&[u8]; 4] = [b"heic", b"heix", b"mif1", b"avif"];
        match beginning {
            [0xFF, 0xD8, 0xFF, ..] => Some(Format::Jpeg),
            [0x89, b'P', b'N', b'G', ..] => Some(Format::Png),
            [b'I', b'I', b'U', 0, ..] => Some(Format::Rw2),
            [b'I', b'I', ..] | [b'M', b'M', ..] => Tiff::new(beginning).map(|_| Format::Tiff),
            [b'F', b'U', b'J', b'I', b'F', b'I', b'L', b'M', ..] => Some(Format::Raf),
            [_, _, _, _, b'f', b't', b'y', b'p', b'c', b'r', b'x', b' ', ..] => Some(Format::Cr3),
            [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => Some(Format::Webp),
            [_, _, _, _, b'f', b't', b'y', b'p', brand @ ..] if HEIF_BRANDS.contains(&brand.get(..4)?) => {
                Some(Format::Heif)
            }
            _ => None,
        }
    }
}

/// The EXIF data of a JPEG, from its TIFF header on.
pub(crate) fn of_jpeg(file: &[u8]) -> Option<&[u8]> {
    let headers = segments::of(file).take_while(|segment| segment.marker != SCAN);
    let mut candidates = headers.filter(|segment| segment.marker == APP1);
    candidates
        .find_map(|segment| segment.body.strip_prefix(EXIF_LABEL).filter(|data| Tiff::new(data).is_some()))
}

/// Searches the file for the first TIFF header that directly follows `label`.
fn tiff_after<'a>(file: &'a [u8], label: &[u8]) -> Option<Tiff<'a>> {
    (0..file.len()).find_map(|at| Tiff::new(file[at..].strip_prefix(label)?))
}

/// Parses a time such as `2026:12:20 09:38:12`. Ignores the separators, because some cameras use others.
fn parse_time(text: &[u8]) -> Option<PrimitiveDateTime> {
    let two_digits = |at: usize| str::from_utf8(text.get(at..at + 2)?).ok()?.parse::<u8>().ok();
    let year = i32::from(two_digits(0)?) * 100 + i32::from(two_digits(2)?);
    let date = Date::from_calendar_date(year, two_digits(5)?.try_into().ok()?, two_digits(8)?).ok()?;
    Some(date.with_time(Time::from_hms(two_digits(11)?, two_digits(14)?, two_digits(17)?).ok()?))
}

/// TIFF data, from its header on. Offsets count from that header, and a read beyond the end returns `None`.
struct Tiff<'a> {
    data: &'a [u8],
    is_little_endian: bool,
}

impl Tiff<'_> {
    fn new(data: &[u8]) -> Option<Tiff<'_>> {
        // After the byte order, Olympus (ORF) and Panasonic (RW2) have their own marks in place of TIFF's `*`.
        let is_little_endian = match data.get(..4)? {
            b"II*\0" | b"IIRO" | b"IIRS" | b"IIU\0" => true,
            b"MM\0*" | b"MMOR" => false,
            _ => return None,
        };
        Some(Tiff { data, is_little_endian })
    }

    /// Reads a 16-bit number, TIFF's SHORT.
    fn short(&self, at: usize) -> Option<u16> {
        let bytes = *self.data.get(at..)?.first_chunk()?;
        Some(if self.is_little_endian { u16::from_le_bytes(bytes) } else { u16::from_be_bytes(bytes) })
    }

    /// Reads a 32-bit number, TIFF's LONG.
    fn long(&self, at: usize) -> Option<usize> {
        let bytes = *self.data.get(at..)?.first_chunk()?;
        Some(if self.is_little_endian { u32::from_le_bytes(bytes) } else { u32::from_be_bytes(bytes) }
            as usize)
    }

    /// Finds `tag` in the directory at this offset. Returns the entry's type, and the offset of its value
    /// field.
    fn entry(&self, directory: usize, tag: u16) -> Option<(u16, usize)> {
        let entry = (0..usize::from(self.short(directory)?))
            .map(|position| directory + 2 + position * ENTRY_BYTES)
            .take_while(|at| at + ENTRY_BYTES <= self.data.len())
            .find(|at| self.short(*at) == Some(tag))?;
        Some((self.short(entry + 2)?, entry + 8))
    }
}
