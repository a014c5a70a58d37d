//! Decodes a PNG, row by row. An animation yields its default image, as in viewers that do not animate.

use std::io::Cursor;

use png::{ColorType, Decoder, DecodingError, Limits, Transformations};

use super::{DecodedPicture, DrawResult};
use crate::{
    Error,
    canvas::{Canvas, Pixel},
    check_dimensions,
    size::Size,
};

/// Limits the time for decoding. Memory is no concern, because only one row is held.
const PIXELS_MAX: u64 = 50_000_000;
/// The memory that the decoder may use for rows, and for metadata such as the colour profile.
const DECODER_MAX_BYTES: usize = 16 << 20;

/// The passes of an interlaced picture (Adam7), each as (first column, first row, column step, row step).
const PASSES: [(usize, u32, usize, u32); 7] =
    [(0, 0, 8, 8), (4, 0, 8, 8), (0, 4, 4, 8), (2, 0, 4, 4), (0, 2, 2, 4), (1, 0, 2, 2), (0, 1, 1, 2)];

pub fn draw(picture: &[u8], size: Size) -> DrawResult {
    let mut decoder = Decoder::new_with_limits(Cursor::new(picture), Limits { bytes: DECODER_MAX_BYTES });
    decoder.set_transformations(Transformations::normalize_to_color8());
    decoder.set_ignore_text_chunk(true);
    let (width, height) = decoder.read_header_info().map_err(classify)?.size();
    check_dimensions(width, height, PIXELS_MAX)?;

    let mut reader = decoder.read_info().map_err(classify)?;
    let to_rgba = match reader.output_color_type().0 {
        ColorType::Grayscale => |bytes: &[u8]| [bytes[0], bytes[0], bytes[0], 255],
        ColorType::GrayscaleAlpha => |bytes: &[u8]| [bytes[0], bytes[0], bytes[0], bytes[1]],
        ColorType::Rgb => |bytes: &[u8]| [bytes[0], bytes[1], bytes[2], 255],
        ColorType::Rgba => |bytes: &[u8]| -> Pixel { [bytes[0], bytes[1], bytes[2], bytes[3]] },
        ColorType::Indexed => unreachable!("the decoder looks up the colours"),
    };
    let samples = reader.output_color_type().0.samples();

    let mut canvas = Canvas::new(width, height, size);
    let passes = if reader.info().interlaced { &PASSES[..] } else { &[(0, 0, 1, 1)] };
    let rows = passes.iter().filter(|(column, ..)| *column < width as usize).flat_map(
        |&(column, row, step, rows)| (row..height).step_by(rows as usize).map(move |y| (y, column, step)),
    );
    for (rows_drawn, (y, column, step)) in rows.enumerate() {
        match reader.next_row() {
            Ok(Some(row)) => canvas.add_part(y, column, step, row.data().chunks_exact(samples).map(to_rgba)),
            Ok(None) => break,
            Err(error) if rows_drawn == 0 => return Err(classify(error)),
            Err(_) => break,
        }
    }

    let exif = reader.info().exif_metadata.as_deref().unwrap_or_default().to_vec();
    let profile = reader.info().icc_profile.as_deref().unwrap_or_default().to_vec();
    Ok(DecodedPicture { small: canvas.finish(), exif, profile })
}

fn classify(error: DecodingError) -> Error {
    match error {
        DecodingError::LimitsExceeded => Error::TooLarge,
        _ => Error::Damaged,
    }
}
