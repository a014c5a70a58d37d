//! Reads from an arriving file when it was taken, and which format it has.
//!
//! The findings are stored in internal headers, which no client sees. [`node::data::media`] classifies the file by
//! them.

use std::sync::Arc;

pub use node::data::media::{is_plausible, mtime_ns, with_mtime};
use node::{
    Node,
    data::media::{
        EDIT_TIME, RECORDING_TIME, Read, SIGNATURE, SIGNATURE_BYTES, StoredValue, VIDEO_TIME, reader,
    },
    engine::requests::blocking,
};
use replica::state::EXIF_TIME;
use replica::{
    Key, Metadata, Value,
    state::{self, CAMERA_BUCKET},
};
use rules::{avi, media, video};
use thumbnails::exif;
use time::{PrimitiveDateTime, format_description::BorrowedFormatItem, macros::format_description};

use crate::error::Result;

/// The format of [`EXIF_TIME`]: when a photograph was taken, by its camera's clock. That header is never
/// served. The index of pictures reads it too, so this format is fixed.
const EXIF_FORMAT: &[BorrowedFormatItem<'_>] =
    format_description!("[year]-[month]-[day]T[hour]:[minute]:[second]");
/// The headers that derive from a value's bytes. They are kept when a client replaces the headers.
pub(crate) const CONTENT_HEADERS: [&str; 5] = [EXIF_TIME, EDIT_TIME, RECORDING_TIME, VIDEO_TIME, SIGNATURE];

/// The times in a picture's EXIF data.
#[derive(Clone, Copy, Default)]
pub(crate) struct ExifTimes {
    taken: Option<PrimitiveDateTime>,
    /// Read only if there is no `taken`.
    edited: Option<PrimitiveDateTime>,
}

impl ExifTimes {
    /// Reads the times of a value that is in memory.
    pub fn of(value: &[u8]) -> ExifTimes {
        if exif::is_supported(value) { ExifTimes::read(&reader(value)) } else { ExifTimes::default() }
    }

    fn read(read: Read<'_>) -> ExifTimes {
        let taken = exif::read_taken(read);
        ExifTimes { taken, edited: if taken.is_none() { exif::read_edited(read) } else { None } }
    }

    /// Returns the headers with these times, for a file at `key`.
    ///
    /// In a camera's folder, the time of an edit is left out. Such a picture arrives when it is taken, and the
    /// board's clock is the better one.
    pub fn headers(self, node: &Node, key: &Key) -> [(&'static str, Option<String>); 2] {
        let edited = self.edited.filter(|_| !is_in_folder_of_camera(node, key));
        [(EXIF_TIME, self.taken), (EDIT_TIME, edited)]
            .map(|(name, time)| (name, time.and_then(|time| time.format(EXIF_FORMAT).ok())))
    }

    /// Sets the `headers` in `metadata`.
    pub fn mark(self, node: &Node, key: &Key, mut metadata: Metadata) -> Metadata {
        for (name, value) in self.headers(node, key) {
            metadata.set_header(name, value);
        }
        metadata
    }
}

/// Returns whether the key is in the folder of a camera of `camera add`, as far as this node knows.
fn is_in_folder_of_camera(node: &Node, key: &Key) -> bool {
    let path = str::from_utf8(key.as_bytes()).ok().and_then(|key| key.strip_prefix(CAMERA_BUCKET));
    let folder = path.and_then(|path| path.trim_start_matches('/').split_once('/'));
    folder.is_some_and(|(name, _)| matches!(state::camera(&*node.state(), name), Ok(Some(_))))
}

/// The first bytes of an arriving value, at most [`exif::BEGINNING_BYTES`]. With them, most pictures need not
/// be read back from the disk.
#[derive(Default)]
pub(crate) struct ValuePrefix(Vec<u8>);

/// The times and the format that were found in a value's bytes.
#[derive(Default)]
pub(crate) struct ProbedMedia {
    pub exif_times: ExifTimes,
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
            return Ok(ProbedMedia {
                exif_times: ExifTimes::of(&self.0),
                signature,
                ..ProbedMedia::default()
            });
        }

        let node = node.clone();
        let value = value.clone();
        let probed = blocking(move || {
            let state = node.state();
            let stored = StoredValue { state: &*state, blobs: Some(&node.blobs().files), value: &value };
            let read = |at, length| stored.read(at, length);
            Ok(ProbedMedia {
                exif_times: ExifTimes::read(&read),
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
    pub fn mark(&self, node: &Node, key: &Key, metadata: Metadata) -> Metadata {
        let is_declared_media =
            media::Kind::of(&String::from_utf8_lossy(key.as_bytes()), metadata.header("content-type"))
                .is_some();

        let mut metadata = self.exif_times.mark(node, key, metadata);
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
