//! Detects pictures that `curl -d` has damaged by stripping all line ends and zero bytes from the file.
//!
//! `curl --data-binary` sends the file intact but with the same `Content-Type`, so only the bytes tell the
//! two apart. JPEG, PNG and GIF have some of the stripped bytes near their beginning, and cannot be read
//! without them.

use hyper::{HeaderMap, Request, header::CONTENT_TYPE};
use rules::media::{CURL_TYPE, sniff};
use s3s::{S3Error, s3_error};

use crate::body::RequestBody;

/// How many bytes of a picture are examined. The name of a JPEG's first segment ends with a zero byte, after
/// at most 35 bytes.
const BEGINNING_BYTES: usize = 64;
const STRIPPED_BYTES: [u8; 3] = *b"\0\r\n";
/// The fourth byte of a JPEG that begins with a comment, which need not contain any of `STRIPPED_BYTES`.
const JPEG_COMMENT_MARKER: u8 = 0xfe;

/// Fails if the body is a picture that curl has damaged. Peeks at the body without consuming it.
pub async fn refuse(request: &mut Request<RequestBody>) -> Result<(), S3Error> {
    if !is_from_curl(request.headers()) || !is_damaged(&request.body_mut().peek(BEGINNING_BYTES).await) {
        return Ok(());
    }
    Err(s3_error!(
        InvalidRequest,
        "`curl -d` has damaged this picture: it leaves out some bytes of a file. Nothing was stored. Send it \
         with -T FILE, or with --data-binary @FILE"
    ))
}

/// Returns whether the request has the `Content-Type` that curl's `--data` options send by default.
fn is_from_curl(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|given| given.as_bytes().eq_ignore_ascii_case(CURL_TYPE.as_bytes()))
}

fn is_damaged(beginning: &[u8]) -> bool {
    // An intact WebP need not have any of these bytes.
    sniff(beginning).is_some_and(|extension| extension != "webp")
        && beginning.len() == BEGINNING_BYTES
        && beginning[3] != JPEG_COMMENT_MARKER
        && !beginning.iter().any(|byte| STRIPPED_BYTES.contains(byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the beginnings of intact pictures, padded so that `BEGINNING_BYTES` remain after stripping.
    fn pictures() -> Vec<Vec<u8>> {
        let beginnings: [&[u8]; 5] = [
            b"\xff\xd8\xff\xe0\x00\x10JFIF\x00\x01\x01",
            b"\xff\xd8\xff\xe1\x12\x34Exif\x00\x00MM\x00*",
            b"\xff\xd8\xff\xe1\x12\x34http://ns.adobe.com/xap/1.0/\x00<?xpacket",
            b"\x89PNG\r\n\x1a\n\x00\x00\x00\rIHDR",
            b"GIF89a\x40\x01\xf0\x00\xf7\x00\x00",
        ];
        beginnings.map(|beginning| [beginning, &[0x77; 2 * BEGINNING_BYTES]].concat()).to_vec()
    }

    #[test]
    fn a_picture_is_damaged_once_curl_has_taken_bytes_out() {
        for intact in pictures() {
            let left: Vec<u8> =
                intact.iter().copied().filter(|byte| !STRIPPED_BYTES.contains(byte)).collect();
            assert!(!is_damaged(&intact[..BEGINNING_BYTES]), "{intact:x?}");
            assert!(is_damaged(&left[..BEGINNING_BYTES]), "{left:x?}");
        }
    }

    #[test]
    fn what_is_no_picture_is_not_judged() {
        let text = [b't'; BEGINNING_BYTES];
        let with_comment = [&b"\xff\xd8\xff\xfe\x01\x23"[..], &text].concat();
        assert!(!is_damaged(&text) && !is_damaged(&with_comment[..BEGINNING_BYTES]));
        assert!(!is_damaged(b"") && !is_damaged(b"\xff\xd8\xff"));
    }
}
