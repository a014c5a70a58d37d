//! Makes JPEG thumbnails of pictures. The result depends only on the arguments: no files, clocks or settings.
//!
//! - The format of a picture is detected from its first bytes, not from a name.
//! - Its dimensions are checked before memory is allocated. No format needs more than [`memory_max_bytes`].
//! - A truncated JPEG, PNG or GIF shows the part that is there, if that is at least a row.
//! - The colour profile is the only metadata that a thumbnail keeps.
//!
//! JPEGs are decoded by libjpeg-turbo, which is written in C, and the other formats by decoders of image-rs,
//! which may panic. So call [`thumbnail`] only in a sandbox, with limits on memory and time. [`exif`] and
//! [`coverage`] use none of these decoders.

mod blocks;
mod canvas;
mod encoder;
pub mod exif;
mod formats;
pub mod orientation;
mod profile;
mod segments;
mod size;

use thiserror::Error;

pub use blocks::{Coverage, coverage};
pub use encoder::encode;
pub use size::Size;

/// The size of the largest file that `thumbnail` accepts.
pub const FILE_MAX_BYTES: usize = 32 << 20;
/// The memory that the most demanding decoder needs for its largest picture.
const DECODER_MAX_BYTES: usize = 96 << 20;
/// The longest side of a picture, of any format.
const PICTURE_SIDE_MAX: u32 = 65_535;

/// The reason why a file has no thumbnail.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Error {
    #[error("not a JPEG, PNG, WebP or GIF image")]
    NoPicture,
    #[error("the picture is damaged")]
    Damaged,
    #[error("the picture is too large for a thumbnail")]
    TooLarge,
}

/// Whether a file that begins with these bytes has a supported image format. Twelve bytes are enough.
pub fn is_picture(beginning: &[u8]) -> bool {
    formats::decoder(beginning).is_some()
}

/// Returns the most memory that [`thumbnail`] needs, not counting the input file.
pub const fn memory_max_bytes(size: Size) -> usize {
    DECODER_MAX_BYTES + size.side().pow(2) as usize * canvas::PIXEL_BYTES
}

/// Scales a picture down to an upright JPEG whose longer side has at most [`Size::side`] pixels. Smaller
/// pictures keep their size.
pub fn thumbnail(picture: &[u8], size: Size) -> Result<Vec<u8>, Error> {
    if picture.len() > FILE_MAX_BYTES {
        return Err(Error::TooLarge);
    }

    let draw = formats::decoder(picture).ok_or(Error::NoPicture)?;
    let formats::DecodedPicture { small, exif, profile } = draw(picture, size)?;

    let small = orientation::upright(small, orientation::of(&exif));
    let profile = profile::Profile::fitting(&profile, &small.pixels, size);
    Ok(encoder::encode_within(small.width, &small.pixels, profile, size.max_bytes()))
}

/// Rejects a picture that is empty or too large. Call this before allocating memory for its pixels.
fn check_dimensions(width: u32, height: u32, pixels_max: u64) -> Result<(), Error> {
    if width == 0 || height == 0 {
        return Err(Error::Damaged);
    }
    if width.max(height) > PICTURE_SIDE_MAX || u64::from(width) * u64::from(height) > pixels_max {
        return Err(Error::TooLarge);
    }
    Ok(())
}
