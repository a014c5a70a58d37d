//! Reads from an arriving file when it was taken, and which format it has.
//!
//! The findings are stored in internal headers, which no client sees. [`node::data::media`] classifies the file by
//! them.

use std::sync::Arc;

pub use node::data::media::{is_plausible, mtime_ns, with_mtime};
use node::{
    Node,
    data::media::{RECORDING_TIME, SIGNATURE, SIGNATURE_BYTES, StoredValue, VIDEO_TIME},
    engine::requests::blocking,
};
pub(crate) use replica::state::EXIF_TIME;
use replica::{Key, Metadata, Value};
use rules::{avi, media, video};
use thumbnails::exif;
use time::{PrimitiveDateTime, format_description::BorrowedFormatItem, macros::format_description};

use crate::error::Result;

/// The format of [`EXIF_TIME`]: when a photograph was taken, by its camera's clock. That header is never
/// served. The index of pictures reads it too, so this format is fixed.
const EXIF_FORMAT: &[BorrowedFormatItem<'_>] =
    format_description!("[year]-[month]-[day]T[hour]:[minute]:[second]");
/// The headers that derive from a value's bytes. They are kept when a client replaces the headers.
pub(crate) const CONTENT_HEADERS: [&str; 4] = [EXIF_TIME, RECORDING_TIME, VIDEO_TIME, SIGNATURE];

/// Formats `taken` as the value of [`EXIF_TIME`].
pub(crate) fn exif_header(taken: Option<PrimitiveDateTime>) -> Option<String> {
    taken?.format(EXIF_FORMAT).ok()
}

/// Sets the EXIF time in `metadata` from a value that is in memory.
pub(crate) fn with_exif_time(mut metadata: Metadata, value: &[u8]) -> Metadata {
    metadata.set_header(EXIF_TIME, exif_header(exif::taken(value)));
    metadata
}

/// The first bytes of an arriving value, at most [`exif::BEGINNING_BYTES`]. With them, most pictures need not
/// be read back from the disk.
#[derive(Default)]
pub(crate) struct ValuePrefix(Vec<u8>);

/// The times and the format that were found in a value's bytes.
#[derive(Default)]
pub(crate) struct ProbedMedia {
    pub exif_time: Option<PrimitiveDateTime>,
    recording_time: Option<String>,
    video_time_ms: Option<i64>,
    signature: Option<&'static str>,
}

impl ValuePrefix {
    /// Takes the value's next bytes. Keeps enough to recognize the format, and more only if that format can
    /// have an EXIF time.
    pub fn write(&mut self, mut bytes: &[u8]) {
        for limit in [SIGNATURE_BYTES, exif::BEGINNING_BYTES] {
            if limit == SIGNATURE_BYTES || exif::is_supported(&self.0) {
                let wanted;
                (wanted, bytes) = bytes.split_at(bytes.len().min(limit.saturating_sub(self.0.len())));
                self.0.extend_from_slice(wanted);
            }
        }
    }

    /// Probes the complete `value`, which this node has just stored. Reads it back only if its format can
    /// have the time beyond the prefix.
    pub async fn finish(self, node: &Arc<Node>, value: &Value) -> Result<ProbedMedia> {
        let signature = media::sniff(&self.0);
        if !exif::may_be_anywhere(&self.0) && !video::is_supported(&self.0) && !avi::is_avi(&self.0) {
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
    /// Records the findings in the headers of `metadata`. The signature is recorded only if neither the key
    /// nor the content type identifies the file as a picture or a video.
    pub fn mark(&self, key: &Key, mut metadata: Metadata) -> Metadata {
        let is_declared_media =
            media::Kind::of(&String::from_utf8_lossy(key.as_bytes()), metadata.header("content-type"))
                .is_some();

        metadata.set_header(EXIF_TIME, exif_header(self.exif_time));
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
