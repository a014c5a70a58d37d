//! Decodes a WebP picture, which is only possible as a whole. An animation yields its first frame.

use std::io::Cursor;

use image_webp::{DecodingError, WebPDecoder};

use super::{DecodedPicture, DrawResult};
use crate::{Error, canvas::Canvas, check_dimensions, size::Size};

/// Limits the memory for a still picture. A pixel takes seven bytes: four in the decoder, three in the
/// result.
const PIXELS_MAX: u64 = 13_000_000;
/// Limits the memory for an animation. A pixel takes sixteen bytes: in the frame, in the canvas that the
/// frame is drawn on, and in the result.
const ANIMATED_PIXELS_MAX: u64 = 6_000_000;

pub fn draw(picture: &[u8], size: Size) -> DrawResult {
    let mut decoder = WebPDecoder::new(Cursor::new(picture)).map_err(classify)?;
    decoder.set_memory_limit(picture.len());
    let (width, height) = decoder.dimensions();
    check_dimensions(width, height, if decoder.is_animated() { ANIMATED_PIXELS_MAX } else { PIXELS_MAX })?;

    let mut pixels = vec![0; decoder.output_buffer_size().ok_or(Error::TooLarge)?];
    decoder.read_image(&mut pixels).map_err(classify)?;
    let exif = decoder.exif_metadata().ok().flatten().unwrap_or_default();

    let mut canvas = Canvas::new(width, height, size);
    let samples = if decoder.has_alpha() { 4 } else { 3 };
    let to_rgba =
        |channels: &[u8]| [channels[0], channels[1], channels[2], channels.get(3).copied().unwrap_or(255)];
    for (y, row) in (0..).zip(pixels.chunks_exact(width as usize * samples)) {
        canvas.add(y, row.chunks_exact(samples).map(to_rgba));
    }

    // Free the pixels first, because the profile may be as large as the file.
    drop(pixels);
    let profile = decoder.icc_profile().ok().flatten().unwrap_or_default();
    Ok(DecodedPicture { small: canvas.finish(), exif, profile })
}

fn classify(error: DecodingError) -> Error {
    match error {
        DecodingError::ImageTooLarge | DecodingError::MemoryLimitExceeded => Error::TooLarge,
        _ => Error::Damaged,
    }
}
