//! Writes baseline JPEGs with 4:2:0 chroma subsampling, as libjpeg-turbo does by default.

use mozjpeg::{ColorSpace, Compress, Marker};

use crate::profile::Profile;

const QUALITY: f32 = 75.0;
/// The qualities that are tried in turn if the file is too large at [`QUALITY`].
const LOWER_QUALITIES: [f32; 3] = [55.0, 35.0, 20.0];

/// Encodes RGB pixels, given row by row, as a JPEG. Each side may have at most 65,500 pixels.
pub fn encode(width: usize, pixels: &[[u8; 3]]) -> Vec<u8> {
    encode_within(width, pixels, None, usize::MAX)
}

/// Like `encode`, but embeds `profile`, and lowers the quality until the file has at most `max_bytes`. Pure
/// noise can exceed that limit even at the lowest quality.
pub fn encode_within(
    width: usize,
    pixels: &[[u8; 3]],
    profile: Option<Profile<'_>>,
    max_bytes: usize,
) -> Vec<u8> {
    let height = pixels.len() / width;
    assert!(height > 0 && width * height == pixels.len(), "rows are complete");

    let write = |quality| {
        let mut encoder = Compress::new(ColorSpace::JCS_RGB);
        encoder.set_fastest_defaults();
        if profile.is_some_and(|profile| profile.is_grey) {
            encoder.set_color_space(ColorSpace::JCS_GRAYSCALE);
        }
        encoder.set_size(width, height);
        encoder.set_quality(quality);

        let mut encoder = encoder.start_compress(Vec::new())?;
        for segment in profile.into_iter().flat_map(Profile::segments) {
            encoder.write_marker(Marker::APP(2), &segment);
        }
        encoder.write_scanlines(pixels.as_flattened())?;
        encoder.finish()
    };
    let write = |quality| write(quality).expect("writing to memory cannot fail");

    let lower = |file: Vec<u8>, quality| if file.len() <= max_bytes { file } else { write(quality) };
    LOWER_QUALITIES.into_iter().fold(write(QUALITY), lower)
}
