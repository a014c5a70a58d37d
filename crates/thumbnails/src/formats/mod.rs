//! The formats, each with its limit on pixels.

mod gif;
mod jpeg;
mod png;
mod webp;

use crate::{Error, canvas::Bitmap, size::Size};

pub struct DecodedPicture {
    /// The thumbnail, not turned yet.
    pub small: Bitmap,
    /// Empty if the picture has none.
    pub exif: Vec<u8>,
    /// The ICC profile; empty if the picture has none.
    pub profile: Vec<u8>,
}

type DrawResult = Result<DecodedPicture, Error>;

/// The decoder for a picture that begins with these bytes.
pub fn decoder(beginning: &[u8]) -> Option<fn(&[u8], Size) -> DrawResult> {
    match rules::media::sniff(beginning)? {
        "jpg" => Some(jpeg::draw),
        "png" => Some(png::draw),
        "webp" => Some(webp::draw),
        "gif" => Some(gif::draw),
        _ => None,
    }
}
