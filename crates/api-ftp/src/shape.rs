//! Whether a file is complete.
//!
//! In FTP, the end of a file is the end of its connection, and a camera that gives up closes that in the
//! same way. There are two more signs: whether the client is still there to hear that its file was stored, and
//! whether a JPEG has its end. Half of one is not stored, so that it neither replaces a complete one nor is in
//! its way when the camera tries again.

use store::Condition;

use crate::error::FtpError;

const BEGINNING: u8 = 0xd8;
const SCAN: u8 = 0xda;
const END: u8 = 0xd9;

/// What has come of a file. A JPEG is a row of segments, each with a marker and its length, up to the first
/// scan. In the bytes after that, the marker of the end stands for nothing else.
#[derive(Debug, Default)]
pub struct Shape {
    part: Part,
    /// The beginning of a segment, up to its length.
    segment: Vec<u8>,
    /// Bytes of the segment that are still to come.
    skipped: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Part {
    #[default]
    Beginning,
    Segments,
    /// Whether the last byte may begin a marker.
    Scans(bool),
    CompletePicture,
    Other,
}

impl Shape {
    pub fn note(&mut self, mut bytes: &[u8]) {
        while let Some((first, rest)) = bytes.split_first() {
            match self.part {
                Part::CompletePicture | Part::Other => return,
                Part::Scans(begins_marker) => {
                    let has_end = begins_marker && *first == END
                        || bytes.windows(2).any(|marker| marker == [0xff, END]);
                    let goes_on = Part::Scans(bytes.ends_with(&[0xff]));
                    self.part = if has_end { Part::CompletePicture } else { goes_on };
                    return;
                }
                _ if self.skipped > 0 => {
                    let skipped = self.skipped.min(bytes.len());
                    self.skipped -= skipped;
                    bytes = &bytes[skipped..];
                }
                _ => {
                    self.segment.push(*first);
                    self.read_segment();
                    bytes = rest;
                }
            }
        }
    }

    fn read_segment(&mut self) {
        self.part = match (self.part, &self.segment[..]) {
            (_, [0xff]) => return,
            (Part::Beginning, [0xff, BEGINNING]) => Part::Segments,
            (Part::Beginning, _) => Part::Other,
            (_, [0xff, SCAN]) => Part::Scans(false),
            (_, [0xff, END]) => Part::CompletePicture,
            // A marker may have more than one such byte before it.
            (_, [0xff, 0xff]) => return self.segment.truncate(1),
            (_, [0xff, _] | [0xff, _, _]) => return,
            (part, [0xff, _, high, low]) => {
                // The length includes its own two bytes.
                self.skipped = usize::from(u16::from_be_bytes([*high, *low])).saturating_sub(2);
                part
            }
            _ => Part::Other,
        };
        self.segment.clear();
    }

    pub fn is_complete_picture(&self) -> bool {
        self.part == Part::CompletePicture
    }

    /// The condition under which the file is stored, if it would be stored under `wanted`. `is_client_here`:
    /// the client waits for the answer, or has said goodbye.
    pub fn judge(&self, wanted: Condition, is_client_here: bool) -> Result<Condition, FtpError> {
        let is_empty = self.part == Part::Beginning && self.segment.is_empty();
        let broken_off = |why: &'static str| Err(FtpError::new(426, why));
        match self.part {
            Part::CompletePicture => Ok(wanted),
            Part::Segments | Part::Scans(_) => {
                broken_off("the picture is truncated (no end marker); nothing was stored")
            }
            _ if !is_client_here => broken_off(
                "the client disconnected before the end of the transfer; the file may be incomplete, and \
                 was not stored",
            ),
            _ if is_empty && wanted == Condition::Always => Ok(Condition::Absent),
            _ if is_empty => broken_off("the file is empty; nothing was stored"),
            _ => Ok(wanted),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With a thumbnail, which is a JPEG in a segment.
    const PICTURE: &[u8] =
        b"\xff\xd8\xff\xe1\0\x08\xff\xd8\xff\xd9..\xff\xff\xdb\0\x03.\xff\xda\0\x02.\xff\0..\xff\xd9";

    /// What becomes of a file that comes in chunks of this length.
    fn judged(file: &[u8], chunks: usize, wanted: Condition, is_client_here: bool) -> Option<Condition> {
        let mut shape = Shape::default();
        file.chunks(chunks).for_each(|chunk| shape.note(chunk));
        shape.judge(wanted, is_client_here).ok()
    }

    #[test]
    fn half_a_picture_is_not_stored() {
        for chunks in 1..=PICTURE.len() {
            for length in 2..PICTURE.len() {
                let half = judged(&PICTURE[..length], chunks, Condition::Always, true);
                assert_eq!(half, None, "{length} bytes by {chunks}");
            }
            assert_eq!(judged(PICTURE, chunks, Condition::Always, true), Some(Condition::Always));
            let followed = [PICTURE, b"\0\0 a motion photo's video"].concat();
            assert_eq!(judged(&followed, chunks, Condition::Absent, true), Some(Condition::Absent));
        }
    }

    #[test]
    fn departed_client_stores_only_complete_pictures() {
        for (file, is_stored) in [(PICTURE, true), (b"\xff\xfb sound", false), (b"text", false), (b"", false)]
        {
            assert_eq!(judged(file, 9, Condition::Always, false).is_some(), is_stored, "{file:?}");
        }
        assert_eq!(judged(b"\xff\xfb sound", 1, Condition::Always, true), Some(Condition::Always));
    }

    #[test]
    fn an_empty_file_replaces_nothing() {
        assert_eq!(judged(b"", 1, Condition::Always, true), Some(Condition::Absent));
        assert_eq!(judged(b"", 1, Condition::Revision(7), true), None);
        assert_eq!(
            judged(b"", 1, Condition::Absent, true),
            None,
            "the file would be in the way of a complete one"
        );
    }
}
