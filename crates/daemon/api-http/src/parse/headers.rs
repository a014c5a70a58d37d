//! Selects the request headers that are stored with a file, and encodes them for its downloads.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::{
    HeaderMap,
    header::{HeaderName, HeaderValue},
};

use rules::media::CURL_TYPE;

const USER_METADATA_PREFIX: &str = "x-amz-meta-";
const ENCODING: &str = "content-encoding";
/// The standard headers that are stored with a file. The URL of a download may override them.
pub const KEPT: [&str; 6] =
    ["cache-control", "content-disposition", ENCODING, "content-language", "content-type", "expires"];

/// A header that cannot be kept, because its value is not UTF-8.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the header {0} is not UTF-8")]
pub struct NotText(pub String);

/// Whether a header of this name, in lower case, is stored with a file.
pub fn is_kept(name: &str) -> bool {
    KEPT.contains(&name) || name.starts_with(USER_METADATA_PREFIX)
}

/// Returns the request's headers that are to be stored with its file, sorted by name.
pub fn kept(headers: &HeaderMap, is_signed: bool) -> Result<Vec<(String, String)>, NotText> {
    let mut kept = Vec::new();
    let names = headers.keys().map(HeaderName::as_str);
    for name in KEPT.into_iter().chain(names.filter(|name| name.starts_with(USER_METADATA_PREFIX))) {
        let Some(value) = headers.get(name) else { continue };
        let value = std::str::from_utf8(value.as_bytes()).map_err(|_| NotText(name.to_owned()))?;
        let value = if name == ENCODING { without_aws_chunked(value) } else { value.to_owned() };

        // Only user metadata may be empty. In an unsigned request, curl's default type says nothing about the
        // file.
        if name.starts_with(USER_METADATA_PREFIX) || !value.is_empty() && (is_signed || value != CURL_TYPE) {
            kept.push((name.to_owned(), value));
        }
    }

    kept.sort();
    Ok(kept)
}

/// Removes `aws-chunked` from a content encoding, because it describes the request and not the file.
fn without_aws_chunked(value: &str) -> String {
    let codings =
        value.split(',').map(str::trim).filter(|coding| !coding.eq_ignore_ascii_case("aws-chunked"));
    codings.collect::<Vec<_>>().join(", ")
}

/// Converts stored headers to response headers, and drops invalid ones. Text that is not ASCII is encoded as
/// S3 does it (RFC 2047), because most clients read only ASCII in headers.
pub fn map<'a>(headers: impl IntoIterator<Item = &'a (String, String)>) -> HeaderMap {
    let pair = |(name, value): &(String, String)| {
        let name = HeaderName::from_bytes(name.as_bytes()).ok()?;
        let value = if value.is_ascii() {
            HeaderValue::from_bytes(value.as_bytes())
        } else {
            HeaderValue::try_from(format!("=?UTF-8?B?{}?=", STANDARD.encode(value)))
        };
        Some((name, value.ok()?))
    };
    headers.into_iter().filter_map(pair).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(headers: &[(&str, &str)]) -> Vec<(String, String)> {
        headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn request(headers: &[(&str, &str)]) -> HeaderMap {
        map(&pairs(headers))
    }

    #[test]
    fn a_file_keeps_its_own_headers_and_not_those_of_the_request() {
        let sent = request(&[
            ("x-amz-meta-mtime", "1.5"),
            ("x-amz-acl", "private"),
            ("content-type", "image/jpeg"),
            ("content-encoding", "aws-chunked,gzip"),
            ("content-length", "7"),
        ]);
        let expected =
            [("content-encoding", "gzip"), ("content-type", "image/jpeg"), ("x-amz-meta-mtime", "1.5")];
        assert_eq!(kept(&sent, true).unwrap(), pairs(&expected));
        assert_eq!(kept(&request(&[("content-encoding", "aws-chunked")]), true).unwrap(), pairs(&[]));
    }

    #[test]
    fn metadata_may_be_empty() {
        let sent = request(&[("x-amz-meta-note", ""), ("content-type", "")]);
        assert_eq!(kept(&sent, true).unwrap(), pairs(&[("x-amz-meta-note", "")]));
    }

    #[test]
    fn the_type_that_curl_invents_is_not_believed() {
        let sent = request(&[("content-type", CURL_TYPE)]);
        assert!(kept(&sent, false).unwrap().is_empty());
        assert_eq!(kept(&sent, true).unwrap().len(), 1);
    }

    #[test]
    fn a_header_that_is_no_text_is_named() {
        let sent = HeaderMap::from_iter([(
            HeaderName::from_static("x-amz-meta-note"),
            HeaderValue::from_bytes(b"\xff").unwrap(),
        )]);
        assert_eq!(kept(&sent, true), Err(NotText("x-amz-meta-note".into())));
    }

    #[test]
    fn text_beyond_ascii_is_sent_as_s3_sends_it() {
        let sent = request(&[("x-amz-meta-greeting", "你好，世界")]);
        assert_eq!(sent["x-amz-meta-greeting"], "=?UTF-8?B?5L2g5aW977yM5LiW55WM?=");
    }
}
