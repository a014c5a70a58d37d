//! JPEG, decoded at an eighth, a quarter or half of its size, whichever is just large enough.

use std::io::{ErrorKind, Read as _};

use jpeg_decoder::{CodingProcess, Decoder, Error as JpegError, PixelFormat};

use super::Drawn;
use crate::{
    Error, admit,
    canvas::{Canvas, SIDE_MAX},
    segments::{self, HUFFMAN_TABLES, SCAN},
};

/// At an eighth of its size, a picture takes a tenth of a byte for each of its pixels.
const PIXELS_MAX: u64 = 250_000_000;
/// The decoder keeps all that it has read until it has read the last scan: three to six bytes for each pixel.
const PROGRESSIVE_PIXELS_MAX: u64 = 16_000_000;

/// Some cameras leave out the marker at the end.
const END: [u8; 2] = [0xFF, 0xD9];
/// MJPEG frames omit their Huffman tables. The decoder assumes the standard ones only after this segment, which
/// many USB cameras do not write.
const MJPEG: &[u8] = b"\xFF\xE0\0\x07AVI1\0";

pub fn draw(picture: &[u8]) -> Drawn {
    let (start, rest) = without_trailer(picture).split_at(2);
    let mut headers = segments::of(picture).take_while(|segment| segment.marker != SCAN);
    let has_tables = headers.any(|segment| segment.marker == HUFFMAN_TABLES);
    let mjpeg = if has_tables { &[] } else { MJPEG };
    let mut decoder = Decoder::new(start.chain(mjpeg).chain(rest).chain(&END[..]));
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

/// The file up to the end of its last scan. Panoramas of phones have other data in place of the end marker.
fn without_trailer(picture: &[u8]) -> &[u8] {
    // A scan header has two bytes for each component and four more. A trailer rarely gets that right.
    let is_scan_header =
        |body: &[u8]| body.first().is_some_and(|count| body.len() == 2 * usize::from(*count) + 4);
    let scans = segments::of(picture).filter(|segment| segment.marker == SCAN);
    scans.take_while(|scan| is_scan_header(scan.body)).last().map_or(picture, |scan| &picture[..scan.end])
}

fn classify(error: JpegError) -> Error {
    match error {
        JpegError::Unsupported(_) => Error::NoPicture,
        JpegError::Io(error) if error.kind() != ErrorKind::UnexpectedEof => Error::TooLarge,
        _ => Error::Damaged,
    }
}
