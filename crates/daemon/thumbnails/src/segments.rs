//! Splits a JPEG file into its segments, without decoding them. Any bytes are accepted.
//!
//! A segment consists of a marker (0xFF and a code), a length and a body. A *scan* is a segment that is
//! followed by compressed pixels, the *entropy-coded data*.

pub const SCAN: u8 = 0xDA;
pub const APP1: u8 = 0xE1;
const FIRST_RESTART: u8 = 0xD0;

pub struct Segment<'a> {
    pub marker: u8,
    /// The bytes after the length; fewer than declared if the file ends early. For a scan, only its header.
    pub body: &'a [u8],
    /// The entropy-coded data of a scan; empty for other segments.
    pub coded: &'a [u8],
    /// The offset after the segment; for a scan, after its entropy-coded data.
    pub end: usize,
}

/// Iterates over the segments after the start marker. Stops at the first marker that has no length, such as
/// the end marker.
pub fn of(file: &[u8]) -> impl Iterator<Item = Segment<'_>> {
    let mut at = 2;
    std::iter::from_fn(move || {
        // As decoders do, this skips stray bytes between segments.
        let is_marker = |pair: &[u8]| pair[0] == 0xFF && !matches!(pair[1], 0x00 | 0xFF);
        at += file.get(at..)?.windows(2).position(is_marker)?;

        let &[_, marker, high, low] = file[at..].first_chunk()?;
        let length = usize::from(u16::from_be_bytes([high, low]));
        if matches!(marker, 0x00..=0xBF | 0xD0..=0xD9) || length < 2 {
            return None;
        }

        let end = file.len().min(at + 2 + length);
        let body = &file[at + 4..end];
        at = if marker == SCAN { end + coded_bytes(&file[end..]) } else { end };
        Some(Segment { marker, body, coded: &file[end..at], end: at })
    })
}

/// Returns the length of the entropy-coded data at the start of `rest`. That includes restart markers, as
/// long as they are numbered in sequence.
fn coded_bytes(rest: &[u8]) -> usize {
    let mut at = 0;
    let mut restarts = 0;
    while let Some(before) = memchr::memchr(0xFF, &rest[at..]) {
        at += before;
        let fill = rest[at..].iter().take_while(|byte| **byte == 0xFF).count();
        match rest.get(at + fill) {
            // A stuffed zero: the 0xFF is data.
            Some(0x00) if fill == 1 => {}
            Some(marker) if *marker == FIRST_RESTART + restarts => restarts = (restarts + 1) % 8,
            _ => return at,
        }
        at += fill + 1;
    }
    rest.len()
}
