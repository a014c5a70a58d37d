//! Whether a file is complete.
//!
//! In FTP, the end of a file is the end of its connection, and a camera that gives up closes that in the
//! same way. There are two more signs: whether the client is still there to hear that its file was stored, and
//! whether a JPEG has its end. Half of one is not stored, so that it neither replaces a complete one nor is in
//! its way when the camera tries again.

use crate::error::FtpError;

const START_OF_IMAGE: u8 = 0xd8;
const START_OF_SCAN: u8 = 0xda;
const END_OF_IMAGE: u8 = 0xd9;
/// Enough to distinguish the beginning of a JPEG from that of the thumbnail in it.
const FIRST_BYTES: usize = 4;
/// What [`begins_media`] needs.
pub const SIGNATURE_BYTES: usize = 8;

/// Whether a picture or a video begins with these bytes: JPEG, PNG, AVI, Matroska, FLV, Dahua's DAV, or MP4.
pub fn begins_media(bytes: &[u8]) -> bool {
    let signatures: [&[u8]; 6] =
        [b"\xff\xd8\xff", b"\x89PNG", b"RIFF", b"\x1a\x45\xdf\xa3", b"FLV\x01", b"DHAV"];
    signatures.iter().any(|signature| bytes.starts_with(signature))
        || bytes.get(4..SIGNATURE_BYTES) == Some(b"ftyp")
}

/// Follows a file as it arrives. A JPEG is a row of segments, each with a marker and its length, up to the first
/// scan. In the bytes after that, the marker of the end stands for nothing else. Anything may follow it.
#[derive(Debug, Default)]
pub struct CompletenessCheck {
    section: JpegSection,
    /// Up to [`FIRST_BYTES`].
    pub first_bytes: Vec<u8>,
    /// Up to [`SIGNATURE_BYTES`].
    signature: Vec<u8>,
    /// The beginning of a segment, up to its length.
    segment_header: Vec<u8>,
    /// Bytes of the segment that are still to come.
    bytes_to_skip: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum JpegSection {
    #[default]
    Beginning,
    Segments,
    /// Whether the last byte may begin a marker.
    Scans(bool),
    CompletePicture,
    Other,
}

impl CompletenessCheck {
    pub fn update(&mut self, mut bytes: &[u8]) {
        self.first_bytes.extend(bytes.iter().take(FIRST_BYTES - self.first_bytes.len()));
        self.signature.extend(bytes.iter().take(SIGNATURE_BYTES - self.signature.len()));
        while let Some((first, rest)) = bytes.split_first() {
            match self.section {
                JpegSection::CompletePicture | JpegSection::Other => return,
                JpegSection::Scans(begins_marker) => {
                    let has_end = begins_marker && *first == END_OF_IMAGE
                        || bytes.windows(2).any(|marker| marker == [0xff, END_OF_IMAGE]);
                    let still_in_scans = JpegSection::Scans(bytes.ends_with(&[0xff]));
                    self.section = if has_end { JpegSection::CompletePicture } else { still_in_scans };
                    return;
                }
                _ if self.bytes_to_skip > 0 => {
                    let skipped = self.bytes_to_skip.min(bytes.len());
                    self.bytes_to_skip -= skipped;
                    bytes = &bytes[skipped..];
                }
                _ => {
                    self.segment_header.push(*first);
                    self.parse_segment_header();
                    bytes = rest;
                }
            }
        }
    }

    fn parse_segment_header(&mut self) {
        self.section = match (self.section, &self.segment_header[..]) {
            (_, [0xff]) => return,
            (JpegSection::Beginning, [0xff, START_OF_IMAGE]) => JpegSection::Segments,
            (JpegSection::Beginning, _) => JpegSection::Other,
            (_, [0xff, START_OF_SCAN]) => JpegSection::Scans(false),
            (_, [0xff, END_OF_IMAGE]) => JpegSection::CompletePicture,
            // A marker may have more than one such byte before it.
            (_, [0xff, 0xff]) => return self.segment_header.truncate(1),
            (_, [0xff, _] | [0xff, _, _]) => return,
            (section, [0xff, _, high, low]) => {
                // The length includes its own two bytes.
                self.bytes_to_skip = usize::from(u16::from_be_bytes([*high, *low])).saturating_sub(2);
                section
            }
            _ => JpegSection::Other,
        };
        self.segment_header.clear();
    }

    pub fn is_media(&self) -> bool {
        begins_media(&self.signature)
    }

    pub fn is_complete_picture(&self) -> bool {
        self.section == JpegSection::CompletePicture
    }

    pub fn is_truncated_picture(&self) -> bool {
        matches!(self.section, JpegSection::Segments | JpegSection::Scans(_))
    }

    /// An error if the file may be incomplete. `is_client_here`: the client waits for the reply, or has said
    /// goodbye.
    pub fn check(&self, is_client_here: bool) -> Result<(), FtpError> {
        let has_unknown_format = matches!(self.section, JpegSection::Beginning | JpegSection::Other);
        let why = if self.is_truncated_picture() {
            "the picture is truncated (no end marker); nothing was stored"
        } else if has_unknown_format && !is_client_here {
            "the client disconnected before the end of the transfer; the file may be incomplete, and was \
             not stored"
        } else {
            return Ok(());
        };
        Err(FtpError::new(426, why))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With a thumbnail, which is a JPEG in a segment.
    const PICTURE: &[u8] =
        b"\xff\xd8\xff\xe1\0\x08\xff\xd8\xff\xd9..\xff\xff\xdb\0\x03.\xff\xda\0\x02.\xff\0..\xff\xd9";

    /// Whether a file that comes in chunks of this length passes.
    fn passes(file: &[u8], chunks: usize, is_client_here: bool) -> bool {
        let mut completeness = CompletenessCheck::default();
        file.chunks(chunks).for_each(|chunk| completeness.update(chunk));
        assert_eq!(completeness.first_bytes, file[..file.len().min(FIRST_BYTES)]);
        completeness.check(is_client_here).is_ok()
    }

    #[test]
    fn half_a_picture_is_not_stored() {
        for chunks in 1..=PICTURE.len() {
            for length in 2..PICTURE.len() {
                assert!(!passes(&PICTURE[..length], chunks, true), "{length} bytes by {chunks}");
            }
            assert!(passes(PICTURE, chunks, true));
        }
    }

    #[test]
    fn trailer_may_follow_the_end_marker_but_not_replace_it() {
        for trailer in [&[0; 512][..], b"\xff\xff", b"\0\0\0\x18ftypmp42", &PICTURE[..20]] {
            for chunks in 1..=PICTURE.len() {
                assert!(passes(&[PICTURE, trailer].concat(), chunks, false), "{trailer:?} by {chunks}");
            }
        }
        assert!(!passes(&[&PICTURE[..PICTURE.len() - 2], &[0; 512]].concat(), 9, true));
    }

    #[test]
    fn departed_client_stores_only_complete_pictures() {
        for (file, is_stored) in [(PICTURE, true), (b"\xff\xfb sound", false), (b"text", false), (b"", false)]
        {
            assert_eq!(passes(file, 9, false), is_stored, "{file:?}");
        }
        assert!(passes(b"\xff\xfb sound", 1, true));
    }
}
