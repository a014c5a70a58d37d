//! ICC colour profiles. A thumbnail carries the profile of its picture unchanged, and the browser applies it.
//!
//! A profile is kept only if it is complete and describes the thumbnail's pixels, which are never CMYK.

use crate::{segments, size::Size};

const APP2: u8 = 0xE2;
/// Begins each segment. Its number, counted from 1, and the number of segments follow.
const SEGMENT_NAME: &[u8] = b"ICC_PROFILE\0";
const SEGMENT_PAYLOAD_MAX_BYTES: usize = 65_519;
const HEADER_BYTES: usize = 128;

#[derive(Clone, Copy)]
pub struct Profile<'a> {
    bytes: &'a [u8],
    /// Browsers apply it only to a JPEG with one channel.
    pub is_grey: bool,
}

impl<'a> Profile<'a> {
    /// `None` if a thumbnail of these pixels should not have it. It may take half of the file.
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

    /// The bodies of its APP2 segments. The crate `mozjpeg` would number them from 0, which decoders reject.
    pub fn segments(self) -> impl Iterator<Item = Vec<u8>> {
        let pieces = self.bytes.chunks(SEGMENT_PAYLOAD_MAX_BYTES);
        let count = pieces.len() as u8;
        pieces.zip(1..=count).map(move |(piece, number)| [SEGMENT_NAME, &[number, count], piece].concat())
    }
}

/// The profile of a JPEG; empty if it has none, or if a segment is missing.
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
