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

/// How much [`taken`] reads of a file, or of the EXIF data or the directory that the file points to.
/// Cameras write the time within the first few KiB.
pub const BEGINNING_BYTES: usize = 64 << 10;

/// Precedes the TIFF header in JPEG and HEIF, and sometimes in WebP.
const EXIF_LABEL: &[u8] = b"Exif\0\0";
const ENTRY_BYTES: usize = 12;
const TIME_BYTES: usize = "2026:12:20 09:38:12".len();
const ORIENTATION: u16 = 0x0112;
/// The tag that points to the directory with the times.
const EXIF_DIRECTORY: u16 = 0x8769;
/// `DateTimeOriginal` and `DateTimeDigitized`.
const TAKEN_TAGS: &[u16] = &[0x9003, 0x9004];
/// The plain `DateTime`.
const EDITED_TAGS: &[u16] = &[0x0132];
const TYPE_ASCII: u16 = 2;
const TYPE_SHORT: u16 = 3;

/// Returns when a picture was taken, by the camera's clock and in its time zone, or `None` if no valid time
/// is found. Reads JPEG, PNG, WebP, HEIF, AVIF, CR3, RAF and TIFF, which the other raw formats are based on.
pub fn taken(file: &[u8]) -> Option<PrimitiveDateTime> {
    is_supported(file).then(|| read_taken(&reader(file)))?
}

/// Like [`taken`], for a file that is not in memory.
pub fn read_taken(read: Read<'_>) -> Option<PrimitiveDateTime> {
    read_time(read, TAKEN_TAGS)
}

/// Returns when a picture was last edited. Simple cameras and scanners write no other time.
pub fn read_edited(read: Read<'_>) -> Option<PrimitiveDateTime> {
    read_time(read, EDITED_TAGS)
}

/// Returns the first valid time among these tags.
fn read_time(read: Read<'_>, tags: &[u16]) -> Option<PrimitiveDateTime> {
    let start = read(0, BEGINNING_BYTES);
    let time_in = |exif: &[u8]| time_in_tiff(&reader(exif), tags);
    let time_at = |range| {
        let exif = beginning(read, range, BEGINNING_BYTES);
        time_in(exif.strip_prefix(EXIF_LABEL).unwrap_or(&exif))
    };

    match Format::of(&start)? {
        Format::Jpeg => time_in(of_jpeg(&start)?),
        Format::Png => time_in(tiff_after(&start, b"eXIf")?),
        Format::Tiff => time_in_tiff(read, tags),
        // Panasonic repeats the EXIF data in a preview near the start, wherever the file's own directory is.
        Format::Rw2 => time_in(&start).or_else(|| time_in(tiff_after(&start, EXIF_LABEL)?)),
        Format::Cr3 => time_at(location::in_cr3(read)?),
        Format::Raf => {
            let preview = beginning(read, location::preview_in_raf(read)?, BEGINNING_BYTES);
            time_in(of_jpeg(&preview)?)
        }
        Format::Webp => time_at(location::in_webp(read)?),
        // Fall back to searching for the label: the tables may be damaged, or in a later part of an upload.
        Format::Heif => {
            location::in_heif(read).and_then(time_at).or_else(|| time_in(tiff_after(&start, EXIF_LABEL)?))
        }
    }
}

/// Returns the time in TIFF data, whose directories may lie anywhere. It is usually in the `EXIF_DIRECTORY`
/// that the first directory points to. CR3 files and Android's DNG files have it in the first one.
fn time_in_tiff(read: Read<'_>, tags: &[u16]) -> Option<PrimitiveDateTime> {
    let first = Directory::first(read)?;
    let exif = first.entry(EXIF_DIRECTORY).and_then(|entry| Directory::read(read, first.order, entry.long));
    exif.and_then(|exif| exif.time(read, tags)).or_else(|| first.time(read, tags))
}

/// Whether [`taken`] reads files that begin with these bytes. Twelve are enough.
pub fn is_supported(beginning: &[u8]) -> bool {
    Format::of(beginning).is_some()
}

/// Whether a file that begins with these bytes may have its time beyond [`BEGINNING_BYTES`].
pub fn may_be_anywhere(beginning: &[u8]) -> bool {
    matches!(
        Format::of(beginning),
        Some(Format::Tiff | Format::Webp | Format::Heif | Format::Cr3 | Format::Raf)
    )
}

/// Returns the value of the orientation tag, without checking its range.
pub(crate) fn orientation(exif: &[u8]) -> Option<u16> {
    let first = Directory::first(&reader(exif.strip_prefix(EXIF_LABEL).unwrap_or(exif)))?;
    first.entry(ORIENTATION).filter(|entry| entry.kind == TYPE_SHORT).map(|entry| entry.short)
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
            [b'I', b'I', ..] | [b'M', b'M', ..] => ByteOrder::of(beginning).map(|_| Format::Tiff),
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
    candidates.find_map(|segment| tiff_at(segment.body, EXIF_LABEL))
}

/// Searches the file for the first TIFF header that directly follows `label`.
fn tiff_after<'a>(file: &'a [u8], label: &[u8]) -> Option<&'a [u8]> {
    (0..file.len()).find_map(|at| tiff_at(&file[at..], label))
}

/// Returns the rest of `bytes` if they begin with `label` and a TIFF header.
fn tiff_at<'a>(bytes: &'a [u8], label: &[u8]) -> Option<&'a [u8]> {
    bytes.strip_prefix(label).filter(|data| ByteOrder::of(data).is_some())
}

/// Parses a time such as `2026:12:20 09:38:12`. Ignores the separators, because some cameras use others.
fn parse_time(text: &[u8]) -> Option<PrimitiveDateTime> {
    let two_digits = |at: usize| str::from_utf8(text.get(at..at + 2)?).ok()?.parse::<u8>().ok();
    let year = i32::from(two_digits(0)?) * 100 + i32::from(two_digits(2)?);
    let date = Date::from_calendar_date(year, two_digits(5)?.try_into().ok()?, two_digits(8)?).ok()?;
    Some(date.with_time(Time::from_hms(two_digits(11)?, two_digits(14)?, two_digits(17)?).ok()?))
}

#[derive(Clone, Copy)]
enum ByteOrder {
    Little,
    Big,
}

impl ByteOrder {
    /// Reads the byte order from a TIFF header; `None` if `data` begins with none.
    fn of(data: &[u8]) -> Option<ByteOrder> {
        // After the byte order, Olympus (ORF) and Panasonic (RW2) have their own marks in place of TIFF's `*`.
        match data.get(..4)? {
            b"II*\0" | b"IIRO" | b"IIRS" | b"IIU\0" => Some(ByteOrder::Little),
            b"MM\0*" | b"MMOR" => Some(ByteOrder::Big),
            _ => None,
        }
    }

    /// Reads a 16-bit number, TIFF's SHORT, from the start of `bytes`.
    fn short(self, bytes: &[u8]) -> Option<u16> {
        let bytes = *bytes.first_chunk()?;
        Some(match self {
            ByteOrder::Little => u16::from_le_bytes(bytes),
            ByteOrder::Big => u16::from_be_bytes(bytes),
        })
    }

    /// Reads a 32-bit number, TIFF's LONG, from the start of `bytes`.
    fn long(self, bytes: &[u8]) -> Option<u32> {
        let bytes = *bytes.first_chunk()?;
        Some(match self {
            ByteOrder::Little => u32::from_le_bytes(bytes),
            ByteOrder::Big => u32::from_be_bytes(bytes),
        })
    }
}

/// The entries of one directory. Its methods read TIFF data, in which offsets count from the header.
struct Directory {
    order: ByteOrder,
    entries: Vec<u8>,
}

/// An entry's type, and its value field read in both ways. The field has an offset if the value is longer.
struct Entry {
    kind: u16,
    short: u16,
    long: u32,
}

impl Directory {
    /// Reads the directory that the header points to.
    fn first(read: Read<'_>) -> Option<Directory> {
        let header = read(0, 8);
        let order = ByteOrder::of(&header)?;
        Directory::read(read, order, order.long(&header[4..])?)
    }

    /// Reads up to `BEGINNING_BYTES` of the directory at this offset.
    fn read(read: Read<'_>, order: ByteOrder, offset: u32) -> Option<Directory> {
        let count = usize::from(order.short(&read(offset.into(), 2))?);
        let entries = read(u64::from(offset) + 2, (count * ENTRY_BYTES).min(BEGINNING_BYTES));
        Some(Directory { order, entries })
    }

    fn entry(&self, tag: u16) -> Option<Entry> {
        let order = self.order;
        let (entries, _) = self.entries.as_chunks::<ENTRY_BYTES>();
        let entry = entries.iter().find(|entry| order.short(&entry[..]) == Some(tag))?;
        let value = &entry[8..];
        Some(Entry { kind: order.short(&entry[2..])?, short: order.short(value)?, long: order.long(value)? })
    }

    /// Returns the first valid time among these tags.
    fn time(&self, read: Read<'_>, tags: &[u16]) -> Option<PrimitiveDateTime> {
        tags.iter().find_map(|&tag| {
            let entry = self.entry(tag).filter(|entry| entry.kind == TYPE_ASCII)?;
            parse_time(&read(entry.long.into(), TIME_BYTES))
        })
    }
}
