//! Chooses the extension for a file that is uploaded without a key.

use rules::media::{extension_of_type, is_type};

/// The content types that cameras send besides pictures and videos, with their extensions.
const TEXT_TYPES: [(&str, &str); 3] =
    [("application/json", "json"), ("text/csv", "csv"), ("text/plain", "txt")];
pub const EXTENSION_MAX_BYTES: usize = 8;

/// Derives an extension from the content type, else from the file's name, else from its first bytes. The
/// result has at most [`EXTENSION_MAX_BYTES`] letters and digits, and no dot.
pub fn extension(content_type: Option<&str>, file_name: Option<&str>, first_bytes: &[u8]) -> String {
    let content_type = content_type.unwrap_or_default();
    let of_text =
        || TEXT_TYPES.iter().find(|(known, _)| is_type(content_type, known)).map(|(_, extension)| *extension);
    extension_of_type(content_type)
        .or_else(of_text)
        .map(str::to_owned)
        .or_else(|| file_name.and_then(extension_of_name))
        .unwrap_or_else(|| rules::names::extension(first_bytes).to_owned())
}

/// Returns a file name's extension in lower case, if it is short and alphanumeric.
fn extension_of_name(name: &str) -> Option<String> {
    let (_, extension) = name.rsplit_once('.')?;
    let is_extension = (1..=EXTENSION_MAX_BYTES).contains(&extension.len())
        && extension.bytes().all(|byte| byte.is_ascii_alphanumeric());
    is_extension.then(|| extension.to_ascii_lowercase())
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
        assert_eq!(extension(None, None, b"RIFF\x10\0\0\0WEBPVP8 "), "webp");
        assert_eq!(extension(Some("text/plain"), None, b""), "txt");
    }
}
