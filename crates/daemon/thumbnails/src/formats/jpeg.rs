//! Decodes JPEGs with libjpeg-turbo, which can scale them to a number of eighths while it decodes.

use std::{
    io::{self, Read as _},
    panic::catch_unwind,
};

use mozjpeg::{ColorSpace, Decompress};

use super::{DecodedPicture, DrawResult};
use crate::{
    Error,
    canvas::{Bitmap, Canvas},
    check_dimensions, exif, profile,
    segments::{self, SCAN},
    size::Size,
};

/// Limits the time for decoding a file with one scan. Memory is no concern, because only a few rows are held.
const PIXELS_MAX: u64 = 250_000_000;
/// Limits the memory for a file with several scans, where the decoder keeps two bytes for each sample until
/// the last scan. A pixel has 1.5 samples with the usual subsampling, and three or four without.
const PROGRESSIVE_SAMPLES_MAX: u64 = 48_000_000;

/// The end marker. It is appended to the decoder's input, because some cameras omit it.
const END_OF_IMAGE: [u8; 2] = [0xFF, 0xD9];

pub fn draw(picture: &[u8], size: Size) -> DrawResult {
    let eighths = eighths_for(check_headers(picture)?, size);
    // The library reports errors by unwinding.
    let decoded = catch_unwind(|| decode(without_trailer(picture), eighths, size));
    let (small, is_cmyk) = decoded.ok().and_then(Result::ok).ok_or(Error::Damaged)?;

    let exif = exif::of_jpeg(picture).unwrap_or_default().to_vec();
    let profile = if is_cmyk { Vec::new() } else { profile::of_jpeg(picture) };
    Ok(DecodedPicture { small, exif, profile })
}

/// Checks that the JPEG is of a supported kind and not too large. Returns its longer side in pixels.
fn check_headers(picture: &[u8]) -> Result<u32, Error> {
    let is_frame = |marker| matches!(marker, 0xC0..=0xCF) && !matches!(marker, 0xC4 | 0xC8 | 0xCC);
    let mut segments = segments::of(picture);
    let frame = segments.find(|segment| is_frame(segment.marker)).ok_or(Error::Damaged)?;
    let &[bits, height_high, height_low, width_high, width_low, components, ref details @ ..] = frame.body
    else {
        return Err(Error::Damaged);
    };

    let scan_components = segments.find(|segment| segment.marker == SCAN).and_then(|scan| scan.body.first());
    let has_one_scan = *scan_components.ok_or(Error::Damaged)? == components;
    let pixels_max = match (frame.marker, bits) {
        // The markers 0xC0, 0xC1 and 0xC2 begin baseline, extended and progressive frames.
        (0xC0 | 0xC1, 8) if has_one_scan => PIXELS_MAX,
        (0xC0..=0xC2, 8) => progressive_pixels_max(details).ok_or(Error::Damaged)?,
        // Lossless, arithmetic coding or 12 bits, which browsers do not show either.
        _ => return Err(Error::NoPicture),
    };

    let width = u16::from_be_bytes([width_high, width_low]).into();
    let height = u16::from_be_bytes([height_high, height_low]).into();
    check_dimensions(width, height, pixels_max)?;
    Ok(width.max(height))
}

/// Returns how many pixels fit into `PROGRESSIVE_SAMPLES_MAX`, or `None` if the components have no samples.
/// Each component has three bytes: an id, its horizontal and vertical sampling factors, and a table.
fn progressive_pixels_max(components: &[u8]) -> Option<u64> {
    let samples =
        components.as_chunks().0.iter().map(|[_, factors, _]| u64::from((factors >> 4) * (factors & 15)));
    (PROGRESSIVE_SAMPLES_MAX * samples.clone().max()?).checked_div(samples.sum())
}

/// Returns the scale, in eighths, at which to decode a picture with this longer side. Except for a tile, the
/// thumbnail may be a fifth smaller than `size`, which saves resampling it.
fn eighths_for(side: u32, size: Size) -> u8 {
    let side_min = if size == Size::Tile { size.side() } else { size.side() * 4 / 5 };
    let scaled = |eighths: &u8| (side * u32::from(*eighths)).div_ceil(8);

    // Prefer the largest scale that needs no resampling, and else take the smallest that is large enough.
    let direct = (1..=8).rfind(|eighths| (side_min..=size.side()).contains(&scaled(eighths)));
    direct.or_else(|| (1..8).find(|eighths| scaled(eighths) >= side_min)).unwrap_or(8)
}

/// Decodes the picture and scales it down to `size`. Also returns whether the pixels were converted from
/// CMYK.
fn decode(picture: &[u8], eighths: u8, size: Size) -> io::Result<(Bitmap, bool)> {
    let mut decoder = Decompress::new_reader(picture.chain(&END_OF_IMAGE[..]))?;
    decoder.scale(eighths);
    let is_cmyk = matches!(decoder.color_space(), ColorSpace::JCS_CMYK | ColorSpace::JCS_YCCK);
    let mut rows = decoder.to_colorspace(if is_cmyk { ColorSpace::JCS_CMYK } else { ColorSpace::JCS_RGB })?;

    let (width, height) = (rows.width(), rows.height());
    if !is_cmyk && width.max(height) <= size.side() as usize {
        return Ok((Bitmap { width, height, pixels: rows.read_scanlines()? }, false));
    }

    let mut canvas = Canvas::new(width as u32, height as u32, size);
    let mut row = vec![0; width * if is_cmyk { 4 } else { 3 }];
    for y in 0..height as u32 {
        rows.read_scanlines_into(&mut row)?;
        if is_cmyk {
            canvas.add(y, row.as_chunks().0.iter().map(cmyk_to_rgba));
        } else {
            canvas.add(y, row.as_chunks().0.iter().map(|&[red, green, blue]| [red, green, blue, 255]));
        }
    }
    Ok((canvas.finish(), is_cmyk))
}

/// Converts a CMYK pixel as JPEG files store it, with the inks inverted. Black darkens the other channels.
fn cmyk_to_rgba(&[cyan, magenta, yellow, black]: &[u8; 4]) -> [u8; 4] {
    let light = |ink: u8| (u16::from(ink) * u16::from(black) / 255) as u8;
    [light(cyan), light(magenta), light(yellow), 255]
}

/// Returns the file up to the end of its last scan. Panoramas from phones have other data in place of the end
/// marker.
fn without_trailer(picture: &[u8]) -> &[u8] {
    // A scan header has two bytes for each component and four more. A trailer rarely gets that right.
    let is_scan_header =
        |body: &[u8]| body.first().is_some_and(|count| body.len() == 2 * usize::from(*count) + 4);
    let scans = segments::of(picture).filter(|segment| segment.marker == SCAN);
    scans.take_while(|scan| is_scan_header(scan.body)).last().map_or(picture, |scan| &picture[..scan.end])
}
