//! JPEG, decoded at an eighth, a quarter or half of its size, whichever is just large enough.

use std::io::{ErrorKind, Read as _};

use jpeg_decoder::{CodingProcess, Decoder, Error as JpegError, PixelFormat};

use super::Drawn;
use crate::{
    Error, admit,
    canvas::{Canvas, SIDE_MAX},
};

/// At an eighth of its size, a picture takes a tenth of a byte for each of its pixels.
const PIXELS_MAX: u64 = 250_000_000;
/// The decoder keeps all that it has read until it has read the last scan: three to six bytes for each pixel.
const PROGRESSIVE_PIXELS_MAX: u64 = 16_000_000;

/// Some cameras leave out the marker at the end.
const END: [u8; 2] = [0xFF, 0xD9];

pub fn draw(picture: &[u8]) -> Drawn {
    let mut decoder = Decoder::new(picture.chain(&END[..]));
    decoder.read_info().map_err(classify)?;
    let info = decoder.info().ok_or(Error::Damaged)?;
    let is_progressive = info.coding_process == CodingProcess::DctProgressive;
    let pixels_max = if is_progressive { PROGRESSIVE_PIXELS_MAX } else { PIXELS_MAX };
    admit(info.width.into(), info.height.into(), pixels_max)?;
    let (width, height) = decoder.scale(SIDE_MAX as u16, SIDE_MAX as u16).map_err(classify)?;
    let pixels = decoder.decode().map_err(classify)?;
    let exif = decoder.exif_data().unwrap_or_default().to_vec();
    let mut canvas = Canvas::new(width.into(), height.into());
    let samples = info.pixel_format.pixel_bytes();
    let pixel = |dots: &[u8]| match (info.pixel_format, dots) {
        (PixelFormat::RGB24, &[red, green, blue]) => [red, green, blue, 255],
        // CMYK: black darkens the other channels.
        (PixelFormat::CMYK32, &[cyan, magenta, yellow, black]) => {
            let light = |ink: u8| (u16::from(255 - ink) * u16::from(255 - black) / 255) as u8;
            [light(cyan), light(magenta), light(yellow), 255]
        }
        // Of two bytes, the first counts.
        (_, grey) => [grey[0], grey[0], grey[0], 255],
    };
    for (y, row) in (0..).zip(pixels.chunks_exact(usize::from(width) * samples)) {
        canvas.add(y, row.chunks_exact(samples).map(pixel));
    }
    Ok((canvas.finish(), exif))
}

fn classify(error: JpegError) -> Error {
    match error {
        JpegError::Unsupported(_) => Error::NoPicture,
        JpegError::Io(error) if error.kind() != ErrorKind::UnexpectedEof => Error::TooLarge,
        _ => Error::Damaged,
    }
}
