//! Small JPEGs of pictures: a function of their bytes, without files, clocks or settings.
//!
//! - The kind of a picture is found by its first bytes, not by a name.
//! - Its size is checked before memory is taken for it. No format needs more than [`MEMORY_MAX_BYTES`].
//! - A picture that was cut short shows what is there, if that is at least a row.
//!
//! The decoders are those of the project image-rs. They do not promise that hostile pictures never make them
//! panic, so call [`thumbnail`] where a panic does no harm, with limits on memory and time. [`exif`] uses none of them.

mod canvas;
mod encoder;
pub mod exif;
mod formats;
pub mod orientation;
mod segments;

use thiserror::Error;

pub use canvas::SIDE_MAX;
pub use encoder::encode;

/// The largest file that is looked at.
pub const FILE_MAX_BYTES: usize = 32 << 20;
/// What the largest picture of the most demanding format takes, without its file.
pub const MEMORY_MAX_BYTES: usize = 96 << 20;
/// The longest side of a picture, of any format.
const PICTURE_SIDE_MAX: u32 = 65_535;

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

/// A JPEG whose longer side has at most [`SIDE_MAX`] pixels. Smaller pictures keep their size.
pub fn thumbnail(picture: &[u8]) -> Result<Vec<u8>, Error> {
    if picture.len() > FILE_MAX_BYTES {
        return Err(Error::TooLarge);
    }
    let draw = formats::decoder(picture).ok_or(Error::NoPicture)?;
    let (small, exif) = draw(picture)?;
    let small = orientation::upright(small, orientation::of(&exif));
    Ok(encode(small.width, &small.pixels))
}

/// Refuses a picture before memory is taken for it.
fn admit(width: u32, height: u32, pixels_max: u64) -> Result<(), Error> {
    match (width, height) {
        (0, _) | (_, 0) => Err(Error::Damaged),
        _ if width.max(height) > PICTURE_SIDE_MAX => Err(Error::TooLarge),
        _ if u64::from(width) * u64::from(height) > pixels_max => Err(Error::TooLarge),
        _ => Ok(()),
    }
}
