//! Detects JPEGs that lack their end marker. Any bytes are accepted, in chunks of any size, and none are
//! buffered.
//!
//! A file without the marker was probably truncated. That is no proof, because some cameras never write it.
//! Data after the marker is ignored, and so is the marker of a thumbnail inside a segment.

// The markers SOI, EOI and SOS. In a file, each follows a byte 0xFF.
const START: u8 = 0xD8;
const END: u8 = 0xD9;
const SCAN: u8 = 0xDA;
const SIGNATURE: [u8; 3] = [0xFF, START, 0xFF];

/// Whether `file` is a JPEG without its end marker.
pub fn lacks_end(file: &[u8]) -> bool {
    let mut finder = EndFinder::default();
    finder.write(file);
    finder.lacks_end()
}

/// A streaming parser that follows the segments of a JPEG to find its end marker.
#[derive(Default)]
pub struct EndFinder {
    state: ParserState,
    /// Whether the image data has begun. An end marker counts only after that.
    has_scan: bool,
}

#[derive(Clone, Copy)]
enum ParserState {
    /// In the signature, with the number of bytes that have matched.
    Signature(usize),
    /// In entropy-coded data, or between segments.
    Data,
    /// After a byte 0xFF: the next byte is the marker's code.
    Marker,
    /// Before the two bytes of a segment's length, which includes these bytes.
    LengthHigh,
    /// Before the low byte of the length, with its high byte.
    LengthLow(u8),
    /// In a segment, with the number of bytes left to skip.
    Segment(usize),
    Done {
        lacks_end: bool,
    },
}

impl Default for ParserState {
    fn default() -> ParserState {
        ParserState::Signature(0)
    }
}

impl EndFinder {
    /// Parses the next chunk of the file.
    pub fn write(&mut self, mut bytes: &[u8]) {
        while let Some(&byte) = bytes.first() {
            let used;
            (self.state, used) = match self.state {
                ParserState::Done { .. } => return,
                ParserState::Signature(at) if byte != SIGNATURE[at] => {
                    (ParserState::Done { lacks_end: false }, 1)
                }
                ParserState::Signature(at) if at + 1 < SIGNATURE.len() => (ParserState::Signature(at + 1), 1),
                ParserState::Signature(_) => (ParserState::Marker, 1),
                ParserState::Data => match bytes.iter().position(|byte| *byte == 0xFF) {
                    Some(at) => (ParserState::Marker, at + 1),
                    None => return,
                },
                ParserState::Marker => (self.after_marker(byte), 1),
                ParserState::LengthHigh => (ParserState::LengthLow(byte), 1),
                ParserState::LengthLow(high) => {
                    (ParserState::Segment(usize::from(u16::from_be_bytes([high, byte])).saturating_sub(2)), 1)
                }
                ParserState::Segment(left) if left > bytes.len() => {
                    (ParserState::Segment(left - bytes.len()), bytes.len())
                }
                ParserState::Segment(left) => (ParserState::Data, left),
            };

            bytes = &bytes[used..];
        }
    }

    fn after_marker(&mut self, marker: u8) -> ParserState {
        self.has_scan |= marker == SCAN;
        match marker {
            0xFF => ParserState::Marker,
            END if self.has_scan => ParserState::Done { lacks_end: false },
            // The next frame of a stream has begun.
            START if self.has_scan => ParserState::Done { lacks_end: true },
            // An escaped byte, or a marker without a length.
            0x00..=0xBF | 0xD0..=END => ParserState::Data,
            _ => ParserState::LengthHigh,
        }
    }

    /// Whether the bytes so far are a JPEG without its end marker. False for any other format.
    pub fn lacks_end(&self) -> bool {
        !matches!(self.state, ParserState::Signature(0 | 1) | ParserState::Done { lacks_end: false })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With a thumbnail, an empty segment, two scans, escaped bytes, a restart marker and fill bytes.
    const JPEG: &[u8] = b"\xff\xd8\xff\xe1\0\x0a\xff\xd8\xff\xda\0\x02\xff\xd9\xff\xfe\0\x02\
        \xff\xda\0\x03\x01ab\xff\0\xd9\xff\xd0cd\xff\xc4\0\x04\xff\xd9\xff\xda\0\x03\x01ef\xff\xff\xd9";

    #[test]
    fn every_truncation_is_found_in_chunks_of_any_size() {
        let file = [JPEG, b"\0\0\xff\xd8\xff\xe0 a trailer"].concat();
        for length in 0..=file.len() {
            for chunk in 1..=file.len() {
                let mut finder = EndFinder::default();
                file[..length].chunks(chunk).for_each(|bytes| finder.write(bytes));
                let expected = (2..JPEG.len()).contains(&length);
                assert_eq!(finder.lacks_end(), expected, "{length} bytes in chunks of {chunk}");
            }
        }
    }

    #[test]
    fn end_of_the_next_frame_does_not_count() {
        assert!(lacks_end(&[&JPEG[..JPEG.len() - 4], JPEG].concat()));
    }

    #[test]
    fn other_formats_are_not_judged() {
        assert!(!lacks_end(b"GIF89a\xff\xd8\xff") && !lacks_end(b"\xff\xd8 text"));
    }
}
