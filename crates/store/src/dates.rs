//! What a node reads from a file while it arrives: its own time, and whether it is a picture. That is kept among its
//! headers, which no client sees, for [`node::media`] to decide by.

pub use node::media::{is_plausible, mtime_ns, with_mtime};
use node::{
    Node,
    media::{SIGNATURE, SIGNATURE_BYTES, VIDEO_TIME},
};
pub(crate) use replica::state::EXIF_TIME;
use replica::{Key, Metadata, levels};
use rules::{media, video::CreationTime};
use thumbnails::exif;
use time::{PrimitiveDateTime, format_description::BorrowedFormatItem, macros::format_description};

/// The format of [`EXIF_TIME`]: when a photograph was taken, by its camera's clock. That header is never served.
/// The index of pictures reads it too, so this format is fixed.
const EXIF_FORMAT: &[BorrowedFormatItem<'_>] =
    format_description!("[year]-[month]-[day]T[hour]:[minute]:[second]");
/// They follow from the bytes, so they stay when a client replaces the headers.
pub(crate) const CONTENT_HEADERS: [&str; 3] = [EXIF_TIME, VIDEO_TIME, SIGNATURE];

/// The value of [`EXIF_TIME`] for a picture that was taken at this time, if the cluster stores such times.
pub(crate) fn exif_header(node: &Node, taken: Option<PrimitiveDateTime>) -> Option<String> {
    taken.filter(|_| node.features().level() >= levels::PICTURES)?.format(EXIF_FORMAT).ok()
}

/// `about` with the EXIF time of a value that is in memory.
pub(crate) fn with_exif_time(node: &Node, mut about: Metadata, value: &[u8]) -> Metadata {
    about.set_header(EXIF_TIME, exif_header(node, exif::taken(value)));
    about
}

/// Reads a value as it arrives. It buffers at most [`exif::BEGINNING_BYTES`].
#[derive(Default)]
pub(crate) struct Contents {
    size: u64,
    beginning: Vec<u8>,
    video: CreationTime,
}

impl Contents {
    pub fn write(&mut self, mut bytes: &[u8]) {
        self.video.write(self.size, bytes);
        self.size += bytes.len() as u64;
        for limit in [SIGNATURE_BYTES, exif::BEGINNING_BYTES] {
            if limit == SIGNATURE_BYTES || exif::is_supported(&self.beginning) {
                let wanted;
                (wanted, bytes) = bytes.split_at(bytes.len().min(limit.saturating_sub(self.beginning.len())));
                self.beginning.extend_from_slice(wanted);
            }
        }
    }

    pub fn exif_time(&self) -> Option<PrimitiveDateTime> {
        exif::taken(&self.beginning)
    }

    pub fn mark(&self, node: &Node, key: &Key, mut about: Metadata) -> Metadata {
        let is_named =
            media::Kind::of(&String::from_utf8_lossy(key.as_bytes()), about.header("content-type")).is_some();
        about.set_header(EXIF_TIME, exif_header(node, self.exif_time()));
        about.set_header(VIDEO_TIME, self.video.found_ms().map(|ms| ms.to_string()));
        about.set_header(SIGNATURE, media::sniff(&self.beginning).filter(|_| !is_named).map(Into::into));
        about
    }
}

#[cfg(test)]
mod tests {
    use time::macros::datetime;

    use super::*;
    use crate::fixture::photograph;

    #[test]
    fn exif_time_is_found_in_chunks_of_any_size() {
        for size in [200, 300_000] {
            for chunk_bytes in [1, 7, 12, 4_096, 1 << 20] {
                let mut reader = Contents::default();
                photograph("2025:07:13 10:15:42", size)
                    .chunks(chunk_bytes)
                    .for_each(|chunk| reader.write(chunk));
                assert_eq!(reader.beginning.len(), size.min(exif::BEGINNING_BYTES));
                assert_eq!(reader.exif_time(), Some(datetime!(2025-07-13 10:15:42)), "{size} {chunk_bytes}");
            }
        }
        let mut reader = Contents::default();
        reader.write(b"other files are not buffered");
        assert_eq!(reader.beginning.len(), SIGNATURE_BYTES);
    }
}
