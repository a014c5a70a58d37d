//! Decides whether a value is a picture or a video, if its command does not say. Apply depends on these
//! rules, so they are frozen at feature level 6, unlike `rules::media`.

use super::IndexCandidate;
use crate::state::record::has_picture_signature;

const PICTURES: [&str; 9] = ["jpg", "jpeg", "png", "gif", "webp", "heic", "avif", "bmp", "tif"];
const VIDEOS: [&str; 10] = ["mp4", "m4v", "mov", "avi", "mkv", "webm", "dav", "264", "h264", "mjpeg"];
/// Content types that say nothing about the value. curl sends the last one by default.
const UNKNOWN_TYPES: [&str; 3] = ["", "application/octet-stream", "application/x-www-form-urlencoded"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MediaKind {
    /// A picture, or a large value with neither a type nor an extension. Readers check the first bytes of
    /// such a value.
    Picture,
    Video,
}

impl MediaKind {
    /// Classifies a value by its content type, its extension or its first bytes. Returns `None` if it is
    /// neither a picture nor a video, is empty, or is in no folder.
    pub fn of(file: &IndexCandidate<'_>) -> Option<MediaKind> {
        // Some cameras create an empty file before they send the picture.
        if file.size == 0 {
            return None;
        }
        let name = file_name(file.key)?;

        let content_type =
            file.metadata.and_then(|metadata| metadata.header("content-type")).unwrap_or_default();
        let content_type = content_type.split(';').next().unwrap_or_default().trim_ascii();
        let is_typed = !is_among(content_type.as_bytes(), &UNKNOWN_TYPES);
        let has_type =
            |wanted: &str| content_type.get(..6).is_some_and(|start| start.eq_ignore_ascii_case(wanted));

        if has_type("image/") {
            return Some(MediaKind::Picture);
        }
        if has_type("video/") || extension(name).is_some_and(|extension| is_among(extension, &VIDEOS)) {
            return Some(MediaKind::Video);
        }
        if is_typed {
            return None;
        }

        let is_picture = match extension(name) {
            Some(extension) => is_among(extension, &PICTURES),
            None => file.bytes.is_none_or(has_picture_signature),
        };
        is_picture.then_some(MediaKind::Picture)
    }
}

/// Returns whether a value can be in the index at all, without a read. If this is false, [`MediaKind::of`]
/// returns `None`, and no command can add the value either. For `is_plain`, see `RecordHeader`.
pub(super) fn may_be_indexed(key: &[u8], is_plain: bool) -> bool {
    file_name(key).is_some_and(|name| !is_plain || extension(name).is_some())
}

/// Returns the part of a key after its last slash; `None` if it has no slash, or ends with one.
fn file_name(key: &[u8]) -> Option<&[u8]> {
    after_last(b'/', key).filter(|name| !name.is_empty())
}

fn extension(name: &[u8]) -> Option<&[u8]> {
    after_last(b'.', name)
}

fn after_last(separator: u8, text: &[u8]) -> Option<&[u8]> {
    Some(&text[memchr::memrchr(separator, text)? + 1..])
}

fn is_among(text: &[u8], known: &[&str]) -> bool {
    known.iter().any(|known| known.as_bytes().eq_ignore_ascii_case(text))
}
