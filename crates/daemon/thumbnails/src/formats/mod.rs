//! One decoder for each format. Its function `draw` checks the format's limit on pixels, decodes the picture,
//! and scales it down.

mod gif;
mod jpeg;
mod png;
mod webp;

use crate::{Error, canvas::Bitmap, size::Size};

pub struct DecodedPicture {
    /// The thumbnail, before the EXIF orientation is applied.
    pub small: Bitmap,
    /// The EXIF data; empty if the picture has none.
    pub exif: Vec<u8>,
    /// The ICC profile; empty if the picture has none.
    pub profile: Vec<u8>,
}

type DrawResult = Result<DecodedPicture, Error>;

/// Returns the decoder for a file that begins with these bytes, or `None` if its format is not supported.
pub fn decoder(beginning: &[u8]) -> Option<fn(&[u8], Size) -> DrawResult> {
    match rules::media::sniff(beginning)? {
        "jpg" => Some(jpeg::draw),
        "png" => Some(png::draw),
        "webp" => Some(webp::draw),
        "gif" => Some(gif::draw),
        _ => None,
    }
}
