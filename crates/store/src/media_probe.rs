//! What a node reads from a file that arrives: its own time, and whether it is a picture. That is kept among its
//! headers, which no client sees, for [`node::media`] to decide by.

use std::sync::Arc;

pub use node::media::{is_plausible, mtime_ns, with_mtime};
use node::{
    Node,
    media::{RECORDING_TIME, SIGNATURE, SIGNATURE_BYTES, StoredValue, VIDEO_TIME},
    requests::blocking,
};
pub(crate) use replica::state::EXIF_TIME;
use replica::{Key, Metadata, Value, levels};
use rules::{media, video};
use thumbnails::exif;
use time::{PrimitiveDateTime, format_description::BorrowedFormatItem, macros::format_description};

use crate::error::Result;

/// The format of [`EXIF_TIME`]: when a photograph was taken, by its camera's clock. That header is never served.
/// The index of pictures reads it too, so this format is fixed.
const EXIF_FORMAT: &[BorrowedFormatItem<'_>] =
    format_description!("[year]-[month]-[day]T[hour]:[minute]:[second]");
/// They follow from the bytes, so they stay when a client replaces the headers.
pub(crate) const CONTENT_HEADERS: [&str; 4] = [EXIF_TIME, RECORDING_TIME, VIDEO_TIME, SIGNATURE];

/// The value of [`EXIF_TIME`] for a picture that was taken at this time, if the cluster stores such times.
pub(crate) fn exif_header(node: &Node, taken: Option<PrimitiveDateTime>) -> Option<String> {
    let taken = taken?;
    if node.features().level() < levels::PICTURES {
        return None;
    }
    taken.format(EXIF_FORMAT).ok()
}

/// `metadata` with the EXIF time of a value that is in memory.
pub(crate) fn with_exif_time(node: &Node, mut metadata: Metadata, value: &[u8]) -> Metadata {
    metadata.set_header(EXIF_TIME, exif_header(node, exif::taken(value)));
    metadata
}

/// The first bytes of a value that is arriving, at most [`exif::BEGINNING_BYTES`]. They spare most pictures a read from
/// the disk.
#[derive(Default)]
pub(crate) struct ValuePrefix(Vec<u8>);

/// What a value says about itself.
#[derive(Default)]
pub(crate) struct ProbedMedia {
    pub exif_time: Option<PrimitiveDateTime>,
    recording_time: Option<String>,
    video_time_ms: Option<i64>,
    signature: Option<&'static str>,
}

impl ValuePrefix {
    pub fn write(&mut self, mut bytes: &[u8]) {
        for limit in [SIGNATURE_BYTES, exif::BEGINNING_BYTES] {
            if limit == SIGNATURE_BYTES || exif::is_supported(&self.0) {
                let wanted;
                (wanted, bytes) = bytes.split_at(bytes.len().min(limit.saturating_sub(self.0.len())));
                self.0.extend_from_slice(wanted);
            }
        }
    }

    /// `value`: all the bytes, which this node has just stored.
    pub async fn finish(self, node: &Arc<Node>, value: &Value) -> Result<ProbedMedia> {
        let signature = media::sniff(&self.0);
        if !exif::may_be_anywhere(&self.0) && !video::is_supported(&self.0) {
            return Ok(ProbedMedia { exif_time: exif::taken(&self.0), signature, ..ProbedMedia::default() });
        }
        let node = node.clone();
        let value = value.clone();
        let probed = blocking(move || {
            let state = node.state();
            let stored = StoredValue { state: &*state, blobs: Some(&node.blobs().files), value: &value };
            let read = |at, length| stored.read(at, length);
            Ok(ProbedMedia {
                exif_time: exif::read_taken(&read),
                recording_time: video::recording_time(&read),
                video_time_ms: video::header_time_ms(&read),
                signature,
            })
        });
        Ok(probed.await?)
    }
}

impl ProbedMedia {
    pub fn mark(&self, node: &Node, key: &Key, mut metadata: Metadata) -> Metadata {
        let is_declared_media =
            media::Kind::of(&String::from_utf8_lossy(key.as_bytes()), metadata.header("content-type"))
                .is_some();
        metadata.set_header(EXIF_TIME, exif_header(node, self.exif_time));
        metadata.set_header(RECORDING_TIME, self.recording_time.clone());
        metadata.set_header(VIDEO_TIME, self.video_time_ms.map(|ms| ms.to_string()));
        let signature = if is_declared_media { None } else { self.signature };
        metadata.set_header(SIGNATURE, signature.map(Into::into));
        metadata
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
                let mut reader = ValuePrefix::default();
                photograph("2025:07:13 10:15:42", size)
                    .chunks(chunk_bytes)
                    .for_each(|chunk| reader.write(chunk));
                assert_eq!(reader.0.len(), size.min(exif::BEGINNING_BYTES));
                assert_eq!(
                    exif::taken(&reader.0),
                    Some(datetime!(2025-07-13 10:15:42)),
                    "{size} {chunk_bytes}"
                );
            }
        }
        let mut reader = ValuePrefix::default();
        reader.write(b"other files are not buffered");
        assert_eq!(reader.0.len(), SIGNATURE_BYTES);
    }
}
