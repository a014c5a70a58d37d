//! ICC colour profiles. A thumbnail carries the profile of its picture unchanged, and the browser applies it.
//!
//! A profile is kept only if it is complete and describes the thumbnail's pixels, which are never CMYK.

use crate::{segments, size::Size};

const APP2: u8 = 0xE2;
/// The label at the start of each segment of a profile. The segment's number, counted from 1, and the number
/// of segments follow.
const SEGMENT_NAME: &[u8] = b"ICC_PROFILE\0";
const SEGMENT_PAYLOAD_MAX_BYTES: usize = 65_519;
const HEADER_BYTES: usize = 128;

/// A profile that is suitable for embedding in a thumbnail.
#[derive(Clone, Copy)]
pub struct Profile<'a> {
    bytes: &'a [u8],
    /// Whether this is a greyscale profile, which browsers apply only to a JPEG with one channel.
    pub is_grey: bool,
}

impl<'a> Profile<'a> {
    /// Checks a profile for a thumbnail with these pixels. Returns `None` if it is incomplete, has another
    /// colour space, or would take more than half of `size.max_bytes()`.
    pub fn fitting(bytes: &'a [u8], pixels: &[[u8; 3]], size: Size) -> Option<Profile<'a>> {
        let length = u32::from_be_bytes(*bytes.first_chunk()?) as usize;
        let bytes = bytes.get(..length)?;
        if !(HEADER_BYTES..=size.max_bytes() / 2).contains(&length) {
            return None;
        }

        let colour_space = &bytes[16..20];
        let is_grey =
            colour_space == b"GRAY" && pixels.iter().all(|[red, green, blue]| red == green && green == blue);
        (is_grey || colour_space == b"RGB ").then_some(Profile { bytes, is_grey })
    }

    /// Splits the profile into the bodies of APP2 segments. The crate `mozjpeg` would number them from 0,
    /// which decoders reject.
    pub fn segments(self) -> impl Iterator<Item = Vec<u8>> {
        let pieces = self.bytes.chunks(SEGMENT_PAYLOAD_MAX_BYTES);
        let count = pieces.len() as u8;
        pieces.zip(1..=count).map(move |(piece, number)| [SEGMENT_NAME, &[number, count], piece].concat())
    }
}

/// Reassembles the profile of a JPEG. The result is empty if there is none, or if a segment is missing.
pub fn of_jpeg(file: &[u8]) -> Vec<u8> {
    let mut pieces: Vec<(&[u8; 2], &[u8])> = segments::of(file)
        .take_while(|segment| segment.marker != segments::SCAN)
        .filter(|segment| segment.marker == APP2)
        .filter_map(|segment| segment.body.strip_prefix(SEGMENT_NAME)?.split_first_chunk())
        .take(u8::MAX.into())
        .collect();

    pieces.sort_by_key(|(numbers, _)| numbers[0]);
    let count = pieces.len() as u8;
    if !pieces.iter().zip(1..=count).all(|((numbers, _), number)| **numbers == [number, count]) {
        return Vec::new();
    }

    pieces.into_iter().flat_map(|(_, piece)| piece).copied().collect()
}
