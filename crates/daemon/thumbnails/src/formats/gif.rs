//! Decodes the first frame of a GIF, row by row.

use gif::{ColorOutput, DecodeOptions};

use super::{DecodedPicture, DrawResult};
use crate::{Error, canvas::Canvas, check_dimensions, size::Size};

/// Limits the time for decoding. Memory is no concern, because only one row is held.
const PIXELS_MAX: u64 = 50_000_000;

/// The passes of an interlaced frame, each as (first row, row step).
const PASSES: [(u32, usize); 4] = [(0, 8), (4, 8), (2, 4), (1, 2)];

pub fn draw(picture: &[u8], size: Size) -> DrawResult {
    let damaged = |_| Error::Damaged;
    let mut options = DecodeOptions::new();
    options.set_color_output(ColorOutput::RGBA);
    let mut decoder = options.read_info(picture).map_err(damaged)?;

    let frame = decoder.next_frame_info().map_err(damaged)?.ok_or(Error::Damaged)?;
    let left = usize::from(frame.left);
    let top = u32::from(frame.top);
    let frame_width = u32::from(frame.width);
    let frame_height = u32::from(frame.height);
    let passes = if frame.interlaced { &PASSES[..] } else { &[(0, 1)] };

    // Some programs write a frame that is larger than the picture, or a picture without a size.
    let width = u32::from(decoder.width()).max(left as u32 + frame_width);
    let height = u32::from(decoder.height()).max(top + frame_height);
    check_dimensions(frame_width, frame_height, PIXELS_MAX)?;
    check_dimensions(width, height, PIXELS_MAX)?;

    let mut canvas = Canvas::new(width, height, size);
    let mut row = vec![0; decoder.line_length()];
    let rows = passes.iter().flat_map(|&(first, step)| (first..frame_height).step_by(step));
    for (rows_drawn, y) in rows.enumerate() {
        match decoder.fill_buffer(&mut row) {
            Ok(true) => canvas.add_part(top + y, left, 1, row.as_chunks().0.iter().copied()),
            _ if rows_drawn == 0 => return Err(Error::Damaged),
            _ => break,
        }
    }

    Ok(DecodedPicture { small: canvas.finish(), exif: Vec::new(), profile: Vec::new() })
}
