//! The formats, each with its limit on pixels.

mod gif;
mod jpeg;
mod png;
mod webp;

use crate::{Error, canvas::Bitmap};

/// The thumbnail of a picture, not turned yet, and the picture's EXIF data; empty if there is none.
type Drawn = Result<(Bitmap, Vec<u8>), Error>;

/// The decoder for a picture that begins with these bytes.
pub fn decoder(beginning: &[u8]) -> Option<fn(&[u8]) -> Drawn> {
    match beginning {
        [0xFF, 0xD8, 0xFF, ..] => Some(jpeg::draw),
        [0x89, b'P', b'N', b'G', ..] => Some(png::draw),
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => Some(webp::draw),
        [b'G', b'I', b'F', b'8', ..] => Some(gif::draw),
        _ => None,
    }
}
