//! Classifies files as pictures or videos, by their media type, their name or their first bytes.

/// The extensions of pictures and videos, with their media types. The first extension of a type is its usual
/// one. The web page needs no copy of this table: it learns the kind of each file from the node.
const FORMATS: [(&str, Kind, Option<&str>); 38] = [
    ("jpg", Kind::Picture, Some("image/jpeg")),
    ("jpeg", Kind::Picture, Some("image/jpeg")),
    ("png", Kind::Picture, Some("image/png")),
    ("gif", Kind::Picture, Some("image/gif")),
    ("webp", Kind::Picture, Some("image/webp")),
    ("heic", Kind::Picture, Some("image/heic")),
    ("heif", Kind::Picture, Some("image/heif")),
    ("hif", Kind::Picture, Some("image/heif")),
    ("avif", Kind::Picture, Some("image/avif")),
    ("bmp", Kind::Picture, Some("image/bmp")),
    ("tif", Kind::Picture, Some("image/tiff")),
    ("tiff", Kind::Picture, Some("image/tiff")),
    // Raw formats, which have no registered types.
    ("arw", Kind::Picture, None),
    ("cr2", Kind::Picture, None),
    ("cr3", Kind::Picture, None),
    ("dng", Kind::Picture, None),
    ("nef", Kind::Picture, None),
    ("nrw", Kind::Picture, None),
    ("orf", Kind::Picture, None),
    ("pef", Kind::Picture, None),
    ("raf", Kind::Picture, None),
    ("rw2", Kind::Picture, None),
    ("srw", Kind::Picture, None),
    ("3gp", Kind::Video, Some("video/3gpp")),
    ("3g2", Kind::Video, Some("video/3gpp2")),
    ("mp4", Kind::Video, Some("video/mp4")),
    ("m4v", Kind::Video, Some("video/mp4")),
    ("mov", Kind::Video, Some("video/quicktime")),
    ("avi", Kind::Video, Some("video/x-msvideo")),
    ("mkv", Kind::Video, Some("video/x-matroska")),
    ("webm", Kind::Video, Some("video/webm")),
    // Raw streams of cameras. Browsers play none of them.
    ("264", Kind::Video, None),
    ("h264", Kind::Video, None),
    ("dav", Kind::Video, None),
    ("mjpeg", Kind::Video, None),
    ("ts", Kind::Video, None),
    ("mts", Kind::Video, None),
    ("m2ts", Kind::Video, None),
];

/// Folders in which other programs keep thumbnails and resource forks.
const SIDECAR_FOLDERS: [&str; 5] = [".thumbnails", ".@__thumb", ".AppleDouble", "@eaDir", "__MACOSX"];
/// Folders in which cameras keep small copies of their pictures.
const THUMBNAIL_FOLDERS: [&[u8]; 2] = [b"thumbs", b"thumbnails"];
/// Folders in which macOS, Linux desktops, Windows, Synology, QNAP, Syncthing and digiKam keep deleted files.
const TRASH_FOLDERS: [&str; 7] =
    [".Trashes", ".Trash", "$RECYCLE.BIN", "#recycle", "@Recycle", ".stversions", ".dtrash"];
/// The media type that curl gives by default to everything that it sends with `-d` or `--data-binary`.
pub const CURL_TYPE: &str = "application/x-www-form-urlencoded";
/// The type of a file about which nothing is known.
pub const UNKNOWN_TYPE: &str = "application/octet-stream";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Picture,
    Video,
}

impl Kind {
    /// Classifies a file by its media type, or else by its name; `None` if it is neither a picture nor a
    /// video. Cameras give videos all sorts of types, so for a video the name is enough.
    pub fn of(name: &str, content_type: Option<&str>) -> Option<Kind> {
        let by_name = format_of(name).map(|(_, kind, _)| kind);
        match known_type(content_type) {
            Some(given) => Kind::of_type(given).or(by_name.filter(|kind| *kind == Kind::Video)),
            None => by_name,
        }
    }

    /// Classifies a media type by its top-level type, ignoring case (RFC 9110, section 8.3.1).
    pub fn of_type(content_type: &str) -> Option<Kind> {
        let (top, _) = content_type.split_once('/')?;
        let kinds = [("image", Kind::Picture), ("video", Kind::Video)];
        kinds.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(top)).map(|(_, kind)| kind)
    }
}

pub fn is_picture(name: &str, content_type: Option<&str>) -> bool {
    Kind::of(name, content_type) == Some(Kind::Picture)
}

/// Whether the name has a video extension that other files use too: most `.ts` files are source code. The
/// check is case-sensitive, because camcorders write `.MTS`.
pub fn is_ambiguous(name: &str) -> bool {
    name.ends_with(".ts") || name.ends_with(".mts")
}

/// Whether the file is another program's thumbnail or resource fork, or is in another system's trash. Such a
/// file counts as neither a picture nor a video.
pub fn is_sidecar(path: &str) -> bool {
    let mut parts = path.rsplit('/');
    parts.next().is_some_and(|name| name.starts_with("._") || name.starts_with(".trashed-"))
        || parts.any(|part| SIDECAR_FOLDERS.contains(&part) || is_trash_folder(part))
}

/// Whether a path has a folder with the name that cameras give to their thumbnails, in any case. People use
/// these names too, so such a file is no sidecar.
pub fn is_in_thumbnail_folder(path: &[u8]) -> bool {
    let mut folders = path.rsplit(|byte| *byte == b'/').skip(1);
    folders.any(|folder| THUMBNAIL_FOLDERS.iter().any(|known| known.eq_ignore_ascii_case(folder)))
}

fn is_trash_folder(name: &str) -> bool {
    let is_for_one_user = name.strip_prefix(".Trash-").is_some_and(|uid| uid.parse::<u32>().is_ok());
    is_for_one_user || TRASH_FOLDERS.iter().any(|folder| folder.eq_ignore_ascii_case(name))
}

/// Returns the trimmed media type, or `None` if it is empty or a default that says nothing about the file.
pub fn known_type(content_type: Option<&str>) -> Option<&str> {
    let says_nothing =
        |given: &str| ["", UNKNOWN_TYPE, CURL_TYPE].iter().any(|unknown| is_type(given, unknown));
    content_type.map(str::trim).filter(|given| !says_nothing(given))
}

/// Whether a `Content-Type` names this type, with any parameters.
pub fn is_type(content_type: &str, wanted: &str) -> bool {
    content_type.split(';').next().unwrap_or_default().trim().eq_ignore_ascii_case(wanted)
}

/// Returns the media type of a picture or a video by its extension; `None` if no type is known for it.
pub fn type_of(name: &str) -> Option<&'static str> {
    format_of(name)?.2
}

/// The usual extension of a picture or a video of this type.
pub fn extension_of_type(content_type: &str) -> Option<&'static str> {
    let row = FORMATS.iter().find(|(.., known)| known.is_some_and(|known| is_type(content_type, known)));
    row.map(|(extension, ..)| *extension)
}

/// Recognizes a JPEG, PNG, GIF or WebP by its first bytes, and returns its extension. Twelve bytes are
/// enough.
pub fn sniff(beginning: &[u8]) -> Option<&'static str> {
    match beginning {
        [0xff, 0xd8, 0xff, ..] => Some("jpg"),
        [0x89, b'P', b'N', b'G', ..] => Some("png"),
        [b'G', b'I', b'F', b'8', ..] => Some("gif"),
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => Some("webp"),
        _ => None,
    }
}

/// Returns the row of `FORMATS` for the name's extension, ignoring case.
fn format_of(name: &str) -> Option<(&'static str, Kind, Option<&'static str>)> {
    let (_, extension) = name.rsplit_once('.')?;
    FORMATS.into_iter().find(|(known, ..)| known.eq_ignore_ascii_case(extension))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_and_type_agree_for_every_format() {
        for (extension, kind, content_type) in FORMATS {
            let name = format!("cams/1.{}", extension.to_uppercase());
            assert_eq!(Kind::of(&name, None), Some(kind), "{name}");
            assert_eq!(Kind::of(&name, Some("Application/Octet-Stream; q=1")), Some(kind), "{name}");
            let Some(content_type) = content_type else { continue };
            assert_eq!(Kind::of("cams/1", Some(&content_type.to_uppercase())), Some(kind), "{name}");
            let usual = format!("1.{}", extension_of_type(content_type).unwrap());
            assert_eq!(type_of(&usual), Some(content_type));
        }
    }

    #[test]
    fn another_type_overrules_only_the_name_of_a_picture() {
        assert_eq!(Kind::of("cams/1.jpg", Some("text/html")), None);
        assert_eq!(Kind::of("cams/1.dav", Some("application/x-dav")), Some(Kind::Video));
        for name in ["cams/notes.txt", "cams/mp4", "cams.jpg/1"] {
            assert_eq!(Kind::of(name, None), None, "{name}");
        }
    }
}
