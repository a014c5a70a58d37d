//! What kind of file something is, from what its sender says about it, its name, or how it begins.

/// Extensions by media type. The first extension of a type is the one that is used.
const TYPES: [(&str, &str); 16] = [
    ("image/jpeg", "jpg"),
    ("image/jpeg", "jpeg"),
    ("image/png", "png"),
    ("image/gif", "gif"),
    ("image/webp", "webp"),
    ("image/heic", "heic"),
    ("image/avif", "avif"),
    ("image/bmp", "bmp"),
    ("image/tiff", "tif"),
    ("video/mp4", "mp4"),
    ("video/quicktime", "mov"),
    ("video/x-msvideo", "avi"),
    ("video/webm", "webm"),
    ("application/json", "json"),
    ("text/csv", "csv"),
    ("text/plain", "txt"),
];
const VIDEOS: [&str; 10] = ["264", "avi", "dav", "h264", "m4v", "mkv", "mov", "mp4", "ts", "webm"];
/// What curl says of everything that it sends with `-d` or `--data-binary`.
pub const CURL_TYPE: &str = "application/x-www-form-urlencoded";
/// Types that say nothing.
const UNKNOWN_TYPES: [&str; 2] = ["application/octet-stream", CURL_TYPE];
pub const EXTENSION_MAX_BYTES: usize = 8;

/// The type, if it says anything.
pub fn known_type(content_type: Option<&str>) -> Option<&str> {
    let says_nothing =
        |given: &str| UNKNOWN_TYPES.iter().any(|unknown| bare(given).eq_ignore_ascii_case(unknown));
    content_type.map(str::trim).filter(|given| !given.is_empty() && !says_nothing(given))
}

/// The extension for a file, from whatever is known about it: letters and digits, at most [`EXTENSION_MAX_BYTES`].
pub fn extension(content_type: Option<&str>, file_name: Option<&str>, begins: &[u8]) -> String {
    let by_type = known_type(content_type)
        .and_then(|given| TYPES.iter().find(|(known, _)| known.eq_ignore_ascii_case(bare(given))));
    by_type
        .map(|(_, extension)| (*extension).to_owned())
        .or_else(|| file_name.and_then(own_extension))
        .unwrap_or_else(|| proto::names::extension(begins).to_owned())
}

/// Whether a key is that of a picture, by the type that is stored with it or by its name.
pub fn is_picture(key: &str, content_type: Option<&str>) -> bool {
    let by_name = || {
        let extension = own_extension(key)?;
        TYPES.iter().find(|(_, known)| *known == extension).map(|(content_type, _)| *content_type)
    };
    known_type(content_type).or_else(by_name).is_some_and(is_image)
}

/// Whether a key is that of a video, including the raw streams that only cameras and their players know.
pub fn is_video(key: &str, content_type: Option<&str>) -> bool {
    content_type.is_some_and(|given| given.starts_with("video/"))
        || own_extension(key).is_some_and(|extension| VIDEOS.contains(&extension.as_str()))
}

/// Whether this is a type of pictures. Types are the same in capitals (RFC 9110, section 8.3.1).
pub fn is_image(content_type: &str) -> bool {
    content_type.get(..6).is_some_and(|start| start.eq_ignore_ascii_case("image/"))
}

fn own_extension(name: &str) -> Option<String> {
    let (_, extension) = name.rsplit_once('.')?;
    let is_extension = (1..=EXTENSION_MAX_BYTES).contains(&extension.len())
        && extension.bytes().all(|byte| byte.is_ascii_alphanumeric());
    is_extension.then(|| extension.to_ascii_lowercase())
}

/// A type without its parameters.
fn bare(content_type: &str) -> &str {
    content_type.split(';').next().unwrap_or_default().trim()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extension_from_type_name_or_bytes() {
        assert_eq!(extension(Some("image/jpeg"), Some("a.png"), b""), "jpg");
        assert_eq!(extension(Some("IMAGE/PNG; q=1"), None, b""), "png");
        assert_eq!(extension(Some("application/octet-stream"), Some("a.JPEG"), b""), "jpeg");
        assert_eq!(extension(Some("application/x-www-form-urlencoded"), None, b"\xff\xd8\xff\xe0"), "jpg");
        assert_eq!(extension(None, Some("../../etc/passwd"), b"GIF89a"), "gif");
        assert_eq!(extension(None, Some("a.b/c"), b"text"), "bin");
        assert_eq!(extension(None, None, b""), "bin");
    }

    #[test]
    fn a_picture_is_known_by_its_type_or_else_by_its_name() {
        assert!(is_picture("cams/1.JPG", None) && is_picture("cams/1", Some("image/x-raw")));
        assert!(is_picture("cams/1", Some("Image/JPEG")));
        assert!(is_picture("cams/1.jpg", Some("Application/Octet-Stream")));
        assert!(!is_picture("cams/1.jpg", Some("text/html")) && !is_picture("cams/notes.txt", None));
    }
}
