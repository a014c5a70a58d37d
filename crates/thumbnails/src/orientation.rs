//! EXIF orientation. A camera stores its pictures as the sensor sees them, with a number from 1 to 8 that
//! says how to rotate and mirror them.

use crate::canvas::Bitmap;

/// As EXIF numbers it.
const TAG: u16 = 0x0112;
const TYPE_SHORT: u16 = 3;
const ENTRY_BYTES: usize = 12;

/// What to do to a picture, in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Orientation {
    mirror_columns: bool,
    mirror_rows: bool,
    /// Rows become columns.
    swap: bool,
}

impl Orientation {
    fn numbered(number: u16) -> Orientation {
        Orientation {
            mirror_columns: matches!(number, 2 | 3 | 7 | 8),
            mirror_rows: matches!(number, 3 | 4 | 6 | 7),
            swap: matches!(number, 5..=8),
        }
    }
}

/// The orientation in EXIF data, which begins with a TIFF header. Whatever cannot be read changes
/// nothing.
pub fn of(exif: &[u8]) -> Orientation {
    Orientation::numbered(number(exif).unwrap_or(1))
}

fn number(exif: &[u8]) -> Option<u16> {
    // WebP may have the name that JPEG puts before the data.
    let exif = exif.strip_prefix(b"Exif\0\0").unwrap_or(exif);
    let is_little = match exif.get(..4)? {
        b"II*\0" => true,
        b"MM\0*" => false,
        _ => return None,
    };
    let short = |at: usize| {
        let bytes = exif.get(at..)?.first_chunk()?;
        Some(if is_little { u16::from_le_bytes(*bytes) } else { u16::from_be_bytes(*bytes) })
    };
    let first = *exif.get(4..)?.first_chunk()?;
    let directory = if is_little { u32::from_le_bytes(first) } else { u32::from_be_bytes(first) } as usize;
    let entries = usize::from(short(directory)?);
    let entry = (0..entries)
        .map(|position| directory + 2 + position * ENTRY_BYTES)
        .take_while(|at| at + ENTRY_BYTES <= exif.len())
        .find(|at| short(*at) == Some(TAG))?;
    (short(entry + 2)? == TYPE_SHORT).then(|| short(entry + 8))?
}

/// Turns a thumbnail as its camera was held.
pub(crate) fn upright(small: Bitmap, orientation: Orientation) -> Bitmap {
    let Orientation { mirror_columns, mirror_rows, swap } = orientation;
    let (width, height) = if swap { (small.height, small.width) } else { (small.width, small.height) };
    let from = |x: usize, y: usize| {
        let (x, y) = if swap { (y, x) } else { (x, y) };
        let x = if mirror_columns { small.width - 1 - x } else { x };
        let y = if mirror_rows { small.height - 1 - y } else { y };
        small.pixels[y * small.width + x]
    };
    let pixels = (0..height).flat_map(|y| (0..width).map(move |x| (x, y))).map(|(x, y)| from(x, y)).collect();
    Bitmap { width, height, pixels }
}
