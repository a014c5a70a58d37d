//! Finds out whether an MP4 or AVI video is shorter than it states. Accepts any bytes, in chunks of any size.
//!
//! Both formats are a sequence of *parts* (the boxes of MP4, the RIFF chunks of AVI), each with its length in
//! a header. A recorder that cannot go back to fill in a length writes 0 or 0xFFFFFFFF, which states none.

use rules::video;

/// The types of MP4's top-level boxes. Other boxes are skipped, but may be cut short: they could as well be a
/// trailer, which some cameras append to a complete video.
const MP4_BOXES: [&[u8]; 12] = [
    b"ftyp", b"moov", b"mdat", b"moof", b"mfra", b"sidx", b"styp", b"meta", b"uuid", b"free", b"skip",
    b"wide",
];
/// The boxes that describe the data in `mdat`: of a video, of a fragment, and of a HEIF picture.
const INDEX_BOXES: [&[u8]; 3] = [b"moov", b"moof", b"meta"];
/// The header of a box: its length and its type.
const BOX_HEADER_BYTES: usize = 8;
/// The header of a box whose length is 1, and is followed by a length of 64 bits.
const LARGE_BOX_HEADER_BYTES: usize = 16;
/// The header of a part of an AVI: `RIFF`, the length of all that follows this field, and the type.
const RIFF_HEADER_BYTES: usize = 12;
const RIFF_TYPE_BYTES: u64 = 4;

/// A streaming parser that follows the parts of a video while the file arrives.
#[derive(Debug, Default)]
pub struct LengthCheck {
    format: Format,
    /// The header of the next part, as far as it has arrived.
    header: Vec<u8>,
    /// How much of the current part is still to come.
    remaining_bytes: u64,
    /// Whether the current part has a type that belongs to the format.
    is_known_part: bool,
    /// Whether an `mdat` box has begun.
    has_data: bool,
    /// Whether one of the [`INDEX_BOXES`] has begun.
    has_index: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Format {
    /// The first header has not arrived yet.
    #[default]
    Undecided,
    Mp4,
    Avi,
    /// The file has another format, or states no length from here on.
    Unstated,
}

impl LengthCheck {
    /// Consumes the next chunk of the file.
    pub fn update(&mut self, mut bytes: &[u8]) {
        while let Some((first, rest)) = bytes.split_first()
            && self.format != Format::Unstated
        {
            if self.remaining_bytes > 0 {
                let skipped = self.remaining_bytes.min(bytes.len() as u64);
                self.remaining_bytes -= skipped;
                bytes = &bytes[skipped as usize..];
            } else {
                self.header.push(*first);
                self.parse_header();
                bytes = rest;
            }
        }
    }

    /// Returns whether the bytes so far end within a part whose length the video has stated, or before the index
    /// without which an MP4 does not play.
    pub fn is_short(&self) -> bool {
        match self.format {
            Format::Undecided | Format::Unstated => false,
            Format::Mp4 if self.has_data && !self.has_index => true,
            _ if self.remaining_bytes > 0 => self.is_known_part,
            Format::Mp4 => self.has_known_box_type(),
            Format::Avi => self.header.starts_with(b"RIFF"),
        }
    }

    /// Begins the next part if `header` is complete.
    fn parse_header(&mut self) {
        if self.format == Format::Undecided && self.header.len() == BOX_HEADER_BYTES {
            self.format = match &self.header {
                header if header.starts_with(b"RIFF") => Format::Avi,
                header if video::is_supported(header) => Format::Mp4,
                _ => Format::Unstated,
            };
        }

        let has_large_length = self.header.starts_with(&1_u32.to_be_bytes());
        let body_bytes = match (self.format, self.header.len()) {
            (Format::Mp4, BOX_HEADER_BYTES) if !has_large_length => box_body_bytes(&self.header),
            (Format::Mp4, LARGE_BOX_HEADER_BYTES) => box_body_bytes(&self.header),
            (Format::Avi, RIFF_HEADER_BYTES) => riff_body_bytes(&self.header),
            _ => return,
        };

        match body_bytes {
            Some(bytes) => self.remaining_bytes = bytes,
            None => self.format = Format::Unstated,
        }
        self.is_known_part = self.format == Format::Avi || self.has_known_box_type();
        let kind = &self.header[4..BOX_HEADER_BYTES];
        self.has_data |= kind == b"mdat";
        self.has_index |= INDEX_BOXES.contains(&kind);
        self.header.clear();
    }

    fn has_known_box_type(&self) -> bool {
        self.header.get(4..BOX_HEADER_BYTES).is_some_and(|kind| MP4_BOXES.contains(&kind))
    }
}

/// Returns how many bytes follow a box's header; `None` if it states no valid length.
fn box_body_bytes(header: &[u8]) -> Option<u64> {
    let length = match header[BOX_HEADER_BYTES..].first_chunk() {
        Some(large) => Some(u64::from_be_bytes(*large)).filter(|length| *length != u64::MAX)?,
        None => stated(u32::from_be_bytes(*header.first_chunk()?))?,
    };
    length.checked_sub(header.len() as u64)
}

/// Returns how many bytes follow the header of an AVI's part; `None` if it states no valid length, or belongs
/// to another format. The parts after the first have the type `AVIX`.
fn riff_body_bytes(header: &[u8]) -> Option<u64> {
    let &[b'R', b'I', b'F', b'F', ref length @ .., b'A', b'V', b'I', b' ' | b'X'] = header else {
        return None;
    };
    stated(u32::from_le_bytes(*length.first_chunk()?))?.checked_sub(RIFF_TYPE_BYTES)
}

fn stated(length: u32) -> Option<u64> {
    (length != 0 && length != u32::MAX).then_some(length.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const BODY: [u8; 20] = [7; 20];

    fn boxed(length: u32, kind: &[u8]) -> Vec<u8> {
        [&length.to_be_bytes(), kind, &BODY].concat()
    }

    fn riff(length: u32, kind: &[u8]) -> Vec<u8> {
        [&b"RIFF"[..], &length.to_le_bytes(), kind, &BODY].concat()
    }

    /// Judges a file, and asserts that the size of the chunks makes no difference.
    fn is_short(file: &[u8]) -> bool {
        let verdicts = [1, 5, 1_000].map(|chunk_bytes| {
            let mut check = LengthCheck::default();
            file.chunks(chunk_bytes).for_each(|chunk| check.update(chunk));
            assert!(check.header.len() < LARGE_BOX_HEADER_BYTES);
            check.is_short()
        });
        assert_eq!(verdicts, [verdicts[0]; 3], "{file:?}");
        verdicts[0]
    }

    #[test]
    fn a_video_that_ends_within_a_part_is_short() {
        let large = [&b"\0\0\0\x01mdat"[..], &36_u64.to_be_bytes(), &BODY].concat();
        for parts in [
            vec![boxed(28, b"ftyp"), boxed(28, b"moov"), boxed(28, b"mdat")],
            vec![boxed(28, b"ftyp"), boxed(28, b"moof"), large],
            vec![riff(24, b"AVI "), riff(24, b"AVIX")],
        ] {
            let mut file = Vec::new();
            for part in parts {
                for length in BOX_HEADER_BYTES..part.len() {
                    assert!(is_short(&[&file, &part[..length]].concat()), "{length} bytes of {part:?}");
                }
                file.extend(part);
                assert!(!is_short(&file));
            }
        }
        assert!(is_short(&[boxed(28, b"ftyp"), boxed(28, b"beam"), boxed(29, b"mdat")].concat()));
    }

    #[test]
    fn an_mp4_that_ends_before_its_index_is_short() {
        let file = [boxed(28, b"ftyp"), boxed(28, b"mdat"), boxed(28, b"moov")].concat();
        assert!((2 * 28..3 * 28).all(|length| is_short(&file[..length])) && !is_short(&file));
    }

    #[test]
    fn a_length_may_be_unstated() {
        for length in [0, u32::MAX] {
            assert!(!is_short(&[boxed(28, b"ftyp"), boxed(length, b"mdat"), boxed(99, b"moov")].concat()));
            assert!(!is_short(&riff(length, b"AVI ")));
        }
    }

    #[test]
    fn other_formats_are_never_short() {
        for file in [&riff(99, b"WAVE")[..], &boxed(99, b"text"), b"RIFF", b""] {
            assert!(!is_short(file), "{file:?}");
        }
    }

    #[test]
    fn any_trailer_may_follow_a_video() {
        let mut random = fastrand::Rng::with_seed(1);
        for length in 0..500 {
            let noise: Vec<u8> = (0..length).map(|_| random.u8(..)).collect();
            for trailer in [noise, vec![0; length], vec![0xff; length]] {
                for video in [boxed(28, b"ftyp"), riff(24, b"AVI ")] {
                    assert!(!is_short(&[&video[..], &trailer].concat()), "{trailer:?}");
                }
            }
        }
    }
}
