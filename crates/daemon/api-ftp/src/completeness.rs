//! Decides whether an uploaded file is complete.
//!
//! FTP marks the end of a file by closing the data connection, and a camera that gives up closes it in the
//! same way. Three other signs help: whether the client still waits for the reply, whether a JPEG has its end
//! marker, and whether a video has the length that it states.

use crate::stated_length::LengthCheck;

// JPEG markers. In a file, each follows a byte 0xff.
const START_OF_IMAGE: u8 = 0xd8;
const START_OF_SCAN: u8 = 0xda;
const END_OF_IMAGE: u8 = 0xd9;

/// How many leading bytes distinguish the start of a JPEG from the start of its embedded thumbnail.
const FIRST_BYTES: usize = 4;
/// How many leading bytes [`begins_media`] needs.
pub const SIGNATURE_BYTES: usize = 8;

/// Returns whether these bytes begin a picture or a video: JPEG, PNG, AVI, Matroska, FLV, Dahua's DAV, or
/// MP4.
pub fn begins_media(bytes: &[u8]) -> bool {
    let signatures: [&[u8]; 6] =
        [b"\xff\xd8\xff", b"\x89PNG", b"RIFF", b"\x1a\x45\xdf\xa3", b"FLV\x01", b"DHAV"];
    signatures.iter().any(|signature| bytes.starts_with(signature))
        || bytes.get(4..SIGNATURE_BYTES) == Some(b"ftyp")
}

/// What is known about the end of an uploaded file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Complete,
    /// A JPEG without its end marker.
    TruncatedPicture,
    /// An MP4 or AVI that is shorter than it states, and whose client is still connected.
    ShortVideo,
    /// Another file, whose client has left without waiting for the reply. ffmpeg ends every file like that,
    /// but so does a client that is killed.
    Unconfirmed,
}

/// A streaming parser that looks for the end marker of a JPEG while the file arrives.
///
/// Up to its first scan, a JPEG is a sequence of segments, each with a marker and a length. Their bodies are
/// skipped, because they may contain a thumbnail with its own end marker. From the first scan on, the bytes
/// of the end marker are unambiguous. Anything may follow that marker.
#[derive(Debug, Default)]
pub struct CompletenessCheck {
    section: JpegSection,
    /// The start of the file, up to [`FIRST_BYTES`]. It serves to recognize a client that starts over.
    pub first_bytes: Vec<u8>,
    /// The start of the file, up to [`SIGNATURE_BYTES`].
    signature: Vec<u8>,
    /// The marker and length of the next segment, as far as they have arrived.
    segment_header: Vec<u8>,
    /// How much of the current segment's body is still to come.
    bytes_to_skip: usize,
    video_length: LengthCheck,
}

/// The parser's position in the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum JpegSection {
    /// Before the end of the start marker.
    #[default]
    Beginning,
    /// Between the start marker and the first scan.
    Segments,
    /// In or after the first scan. True if the last byte was 0xff, and so may begin a marker.
    Scans(bool),
    /// After the end marker.
    CompletePicture,
    /// The file is not a JPEG, or its segments are malformed.
    Other,
}

impl CompletenessCheck {
    /// Consumes the next chunk of the file.
    pub fn update(&mut self, mut bytes: &[u8]) {
        self.first_bytes.extend(bytes.iter().take(FIRST_BYTES - self.first_bytes.len()));
        self.signature.extend(bytes.iter().take(SIGNATURE_BYTES - self.signature.len()));
        self.video_length.update(bytes);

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

    /// Advances the parser if `segment_header` is complete or invalid. Otherwise keeps it for the next byte.
    fn parse_segment_header(&mut self) {
        self.section = match (self.section, &self.segment_header[..]) {
            (_, [0xff]) => return,
            (JpegSection::Beginning, [0xff, START_OF_IMAGE]) => JpegSection::Segments,
            (JpegSection::Beginning, _) => JpegSection::Other,
            (_, [0xff, START_OF_SCAN]) => JpegSection::Scans(false),
            (_, [0xff, END_OF_IMAGE]) => JpegSection::CompletePicture,
            // Any number of 0xff fill bytes may precede a marker.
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

    fn is_truncated_picture(&self) -> bool {
        matches!(self.section, JpegSection::Segments | JpegSection::Scans(_))
    }

    /// Judges the file once it has ended. `is_client_here` means that the client waits for the reply or has
    /// sent QUIT.
    pub fn verdict(&self, is_client_here: bool) -> Verdict {
        if self.is_truncated_picture() {
            Verdict::TruncatedPicture
        } else if !self.is_complete_picture() && !is_client_here {
            Verdict::Unconfirmed
        } else if self.video_length.is_short() {
            Verdict::ShortVideo
        } else {
            Verdict::Complete
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A JPEG with an embedded thumbnail, which has an end marker of its own.
    const PICTURE: &[u8] =
        b"\xff\xd8\xff\xe1\0\x08\xff\xd8\xff\xd9..\xff\xff\xdb\0\x03.\xff\xda\0\x02.\xff\0..\xff\xd9";

    /// Returns whether a file counts as complete when it arrives in pieces of `chunks` bytes.
    fn passes(file: &[u8], chunks: usize, is_client_here: bool) -> bool {
        let mut completeness = CompletenessCheck::default();
        file.chunks(chunks).for_each(|chunk| completeness.update(chunk));
        assert_eq!(completeness.first_bytes, file[..file.len().min(FIRST_BYTES)]);
        completeness.verdict(is_client_here) == Verdict::Complete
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
    fn only_a_picture_is_complete_without_its_client() {
        for (file, is_whole) in [(PICTURE, true), (b"\xff\xfb sound", false), (b"text", false), (b"", false)]
        {
            assert_eq!(passes(file, 9, false), is_whole, "{file:?}");
        }
        assert!(passes(b"\xff\xfb sound", 1, true));
    }
}
