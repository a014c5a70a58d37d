//! Decides whether a file is a picture or a video, which album it is in, and what its time is.
//!
//! The node that receives a file decides once, from that file alone, and the result travels in the command.
//! Apply never calls this, so these rules may change without a feature level.

pub mod picture_index;
mod times;
mod values;

use replica::{
    Metadata,
    state::{CAMERA_BUCKET, Media},
};
pub use rules::media_container::{Read, reader};
use rules::{
    media::{Kind, is_ambiguous, is_in_thumbnail_folder, is_sidecar, known_type, sniff},
    name_time::starts_with_date_folder,
};

pub use self::{
    times::{
        EDIT_TIME, RECORDING_TIME, VIDEO_TIME, credible_mtime_ms, fresh_arrival_ms, is_plausible, keep_time,
        mtime_ns, time_of, with_mtime,
    },
    values::{StoredValue, of_operation, of_stored, unread},
};

/// The header that marks a picture whose name and type do not say so. It is never served.
pub const SIGNATURE: &str = "picture-signature";
/// The header that marks a copy of a camera's clip, whose extension other files use too. It is never served.
const CAMERA_CLIP: &str = "camera-clip";
/// The folder with the kept copies of the cameras' files.
const KEPT_CAMERAS: &str = "kept/cams/";
/// How many bytes from the start of a file are enough to recognize its format.
pub const SIGNATURE_BYTES: usize = 12;

/// Classifies a value as a picture or a video, and determines its album and time. Returns `None` for any
/// other value. `read` fetches bytes of the value, and is called only for what the headers lack.
pub fn decide(key: &[u8], metadata: &Metadata, read: Read<'_>) -> Option<Media> {
    let key = str::from_utf8(key).ok()?;
    let kind = kind_of(key, metadata, read)?;
    let (time, is_dated) = time_of(key, metadata, Some(kind), read);
    let is_video = kind == Kind::Video;
    let album_bytes = album_of(key).len() as u16;
    Some(Media { is_video, album_bytes, time, is_dated, taken: times::taken(key, metadata) })
}

/// Returns `metadata` with the header that lets a camera's `.ts` clip stay a video when it is copied to
/// `key`. `from` is the source's key and metadata.
pub fn keep_kind((old_key, old): (&str, &Metadata), key: &str, mut metadata: Metadata) -> Metadata {
    let needs_mark = is_ambiguous(key) && is_from_camera(old_key, old) && !is_camera_file(key);
    metadata.set_header(CAMERA_CLIP, needs_mark.then(|| "1".to_owned()));
    metadata
}

/// Returns whether a file is a camera's, a kept copy of one, or marked by [`keep_kind`].
fn is_from_camera(key: &str, metadata: &Metadata) -> bool {
    is_camera_file(key) || key.starts_with(KEPT_CAMERAS) || metadata.header(CAMERA_CLIP).is_some()
}

/// Tells pictures from videos by name, content type or first bytes. Returns `None` for other files, for other
/// programs' thumbnails, and for keys without a folder.
fn kind_of(key: &str, metadata: &Metadata, read: Read<'_>) -> Option<Kind> {
    let (_, name) = key.rsplit_once('/').filter(|(_, name)| !name.is_empty())?;
    let content_type = known_type(metadata.header("content-type"));

    let kind = match Kind::of(name, content_type) {
        Some(_) if is_ambiguous(name) && content_type.is_none() && !is_from_camera(key, metadata) => None,
        // `rusty-kv upload holiday/beach beach.jpg` leaves nothing but the bytes to go by.
        None if content_type.is_none() && !name.contains('.') => {
            let is_picture =
                metadata.header(SIGNATURE).is_some() || sniff(&read(0, SIGNATURE_BYTES)).is_some();
            is_picture.then_some(Kind::Picture)
        }
        kind => kind,
    };

    let kind = kind?;
    if is_sidecar(key) || is_camera_thumbnail(key) { None } else { Some(kind) }
}

/// Returns whether the key is a camera's own thumbnail. Allsky keeps a small copy of each picture in
/// `DAY/thumbnails/`.
fn is_camera_thumbnail(key: &str) -> bool {
    is_camera_file(key) && from_date_folder(key).is_some_and(|path| is_in_thumbnail_folder(path.as_bytes()))
}

/// Returns the rest of a key, starting at the first folders that are exactly a date, such as `2026/12/20/`.
fn from_date_folder(key: &str) -> Option<&str> {
    key.match_indices('/').map(|(slash, _)| &key[slash + 1..]).find(|path| starts_with_date_folder(path))
}

/// Returns the prefix of a key that is its album, including the final slash. In `cams/` and `kept/cams/`
/// that is the camera's folder, and elsewhere the file's folder. It ends before the first folders that are a
/// complete date.
pub fn album_of(key: &str) -> &str {
    let max_depth = if is_camera_file(key) {
        2
    } else if key.starts_with(KEPT_CAMERAS) {
        3
    } else {
        usize::MAX
    };

    let mut end = 0;
    for (slash, _) in key.match_indices('/').take(max_depth) {
        end = slash + 1;
        if starts_with_date_folder(&key[end..]) {
            break;
        }
    }
    &key[..end]
}

/// Returns whether a key is below `cams/NAME/`.
pub fn is_camera_file(key: &str) -> bool {
    key.split_once('/').is_some_and(|(bucket, path)| bucket == CAMERA_BUCKET && path.contains('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_cameras_and_complete_dates_fold() {
        for (album, rest) in [
            ("cams/yard/", "4K0123/2026-12-20/001/jpg/1.jpg"),
            ("cams/yard/", "thumbs/1.jpg"),
            ("cams/", "2026/12/20/1.jpg"),
            ("kept/cams/yard/", "2026Y12M20D09H/1.mp4"),
            ("kept/cams/", "1.jpg"),
            ("kept/photos/rome/forum/", "1.jpg"),
            ("photos/2025/", "1.jpg"),
            ("photos/2025/07/", "1.jpg"),
            ("photos/2025-07-13 Wedding/", "1.jpg"),
            ("photos/2025/", "2025-07-13/1.jpg"),
            ("ftp/yard/", "20261220/images/1.jpg"),
            ("20261220/", "1.jpg"),
        ] {
            assert_eq!(album_of(&format!("{album}{rest}")), album, "{rest}");
        }
    }

    #[test]
    fn thumbnails_are_left_out_only_below_a_cameras_date() {
        for (key, is_picture) in [
            ("cams/sky/20261120/thumbnails/1.jpg", false),
            ("cams/sky/images/2026/11/20/keogram/thumbnails/1.jpg", false),
            ("cams/sky/20261120/Thumbs/1.jpg", false),
            ("cams/sky/20261120/thumbnails.jpg", true),
            ("cams/sky/thumbnails/1.jpg", true),
            ("cams/thumbnails/20261120/1.jpg", true),
            ("photos/20261120/thumbnails/1.jpg", true),
        ] {
            assert_eq!(decide(key.as_bytes(), &Metadata::default(), &unread).is_some(), is_picture, "{key}");
        }
    }

    #[test]
    fn only_a_cameras_clip_stays_a_video_wherever_it_is_moved() {
        for (first, expected) in [("cams/yard/1.ts", Some(Kind::Video)), ("code/main.ts", None)] {
            let mut metadata = Metadata::default();
            for step in [first, "photos/a/1.ts", "kept/photos/a/1.ts"].windows(2) {
                metadata = keep_kind((step[0], &metadata), step[1], Metadata::default());
                assert_eq!(kind_of(step[1], &metadata, &unread), expected, "{first} as {}", step[1]);
            }
        }
    }

    #[test]
    fn kind_follows_from_name_type_or_bytes() {
        let kind = |key, content_type: Option<&str>, bytes: &[u8]| {
            let mut metadata = Metadata::default();
            metadata.set_header("content-type", content_type.map(Into::into));
            kind_of(key, &metadata, &reader(bytes))
        };
        for key in ["a/1.HIF", "a/1.tiff", "a/1.NEF", "v1.5/beach"] {
            assert_eq!(kind(key, None, b"GIF89a"), Some(Kind::Picture), "{key}");
        }
        for key in ["a/1.3gp", "a/00001.MTS", "cams/yard/1.ts", "kept/cams/yard/1.ts"] {
            assert_eq!(kind(key, None, b""), Some(Kind::Video), "{key}");
        }
        for key in
            ["a/._1.jpg", "a/@eaDir/1.jpg/2.jpg", "a/.thumbnails/1", "a/main.ts", "a/1.txt", "1.jpg", "a/"]
        {
            assert_eq!(kind(key, None, b"GIF89a"), None, "{key}");
        }
        for key in [
            "a/.Trashes/501/1.jpg",
            "a/.Trash/1.jpg",
            "a/.Trash-1000/files/1.jpg",
            "a/$RECYCLE.BIN/1.jpg",
            "a/#recycle/trip/1.jpg",
            "a/@Recycle/1.jpg",
            "a/.stversions/1~20261220-093812.jpg",
            "a/.dtrash/files/1.jpg",
            "a/DCIM/.trashed-17-1.jpg",
        ] {
            assert_eq!(kind(key, None, b"GIF89a"), None, "{key}");
        }
        assert!(kind("a/Trash/trashed-1.jpg", None, b"GIF89a").is_some());
        assert_eq!(kind("a/1", Some("video/mp4"), b""), Some(Kind::Video));
        assert_eq!((kind("a/1", Some("text/plain"), b"GIF89a"), kind("a/1", None, b"text")), (None, None));
    }
}
