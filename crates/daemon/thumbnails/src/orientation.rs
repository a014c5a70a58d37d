//! EXIF orientation. A camera stores its pictures as the sensor sees them, with a number from 1 to 8 that
//! says how to rotate and mirror them.

use crate::canvas::Bitmap;

/// The steps that turn a picture upright, in the order of the fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Orientation {
    mirror_columns: bool,
    mirror_rows: bool,
    /// Whether to transpose the picture, so that rows become columns.
    swap: bool,
}

impl Orientation {
    fn from_exif_value(number: u16) -> Orientation {
        Orientation {
            mirror_columns: matches!(number, 2 | 3 | 7 | 8),
            mirror_rows: matches!(number, 3 | 4 | 6 | 7),
            swap: matches!(number, 5..=8),
        }
    }
}

/// Reads the orientation from EXIF data, which begins with a TIFF header. If the tag is missing or invalid,
/// the result leaves the picture as it is.
pub fn of(exif: &[u8]) -> Orientation {
    Orientation::from_exif_value(crate::exif::orientation(exif).unwrap_or(1))
}

/// Rotates and mirrors a thumbnail so that it is upright.
pub(crate) fn upright(small: Bitmap, orientation: Orientation) -> Bitmap {
    if orientation == Orientation::default() {
        return small;
    }

    let Orientation { mirror_columns, mirror_rows, swap } = orientation;
    let (width, height) = if swap { (small.height, small.width) } else { (small.width, small.height) };
    let source_pixel = |x: usize, y: usize| {
        let (x, y) = if swap { (y, x) } else { (x, y) };
        let x = if mirror_columns { small.width - 1 - x } else { x };
        let y = if mirror_rows { small.height - 1 - y } else { y };
        small.pixels[y * small.width + x]
    };

    let pixels =
        (0..height).flat_map(|y| (0..width).map(move |x| (x, y))).map(|(x, y)| source_pixel(x, y)).collect();
    Bitmap { width, height, pixels }
}
