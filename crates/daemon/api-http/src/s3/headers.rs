//! The headers that are kept with an object and sent with it.

use hyper::{
    HeaderMap,
    header::{CONTENT_TYPE, HeaderValue},
};
use rules::media::{self, UNKNOWN_TYPE};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};
use store::{HEADERS_MAX_BYTES, Metadata};

pub use crate::parse::headers::{KEPT, is_kept, map};

/// The share of `HEADERS_MAX_BYTES` that is reserved for the checksum, which is stored with the client's
/// headers.
const CHECKSUM_MAX_BYTES: usize = 256;
/// The prefix of the headers that carry checksums.
pub const CHECKSUM: &str = "x-amz-checksum-";
/// Content types by extension, for objects that were stored without one. `rules::media` has those of pictures
/// and videos.
const TYPES: [(&str, &str); 16] = [
    ("css", "text/css"),
    ("csv", "text/csv"),
    ("gz", "application/gzip"),
    ("htm", "text/html"),
    ("html", "text/html"),
    ("js", "text/javascript"),
    ("json", "application/json"),
    ("log", "text/plain"),
    ("md", "text/markdown"),
    ("mp3", "audio/mpeg"),
    ("pdf", "application/pdf"),
    ("svg", "image/svg+xml"),
    ("txt", "text/plain"),
    ("wav", "audio/wav"),
    ("xml", "application/xml"),
    ("zip", "application/zip"),
];

/// Returns the request's headers that are to be stored with the object. Fails if they are too large or not
/// UTF-8.
pub fn kept(headers: &HeaderMap, is_signed: bool) -> S3Result<Vec<(String, String)>> {
    let kept = crate::parse::headers::kept(headers, is_signed)
        .map_err(|error| S3Error::with_message(S3ErrorCode::InvalidArgument, error.to_string()))?;

    let bytes: usize = kept.iter().map(|(name, value)| name.len() + value.len()).sum();
    if bytes + CHECKSUM_MAX_BYTES > HEADERS_MAX_BYTES {
        return Err(s3_error!(MetadataTooLarge, "the headers of this object have {bytes} bytes, too many"));
    }
    Ok(kept)
}

/// Returns the headers to send with an object. Without a stored type, the key's extension decides. The
/// listener adds the security headers (`crate::responses::harden`).
pub fn served(metadata: Option<&Metadata>, key: &str, with_checksum: bool) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(type_of(key)));

    let stored = metadata.into_iter().flat_map(|metadata| &metadata.headers);
    // Filter again, because a backup that was tampered with may contain any header.
    let is_served = |name: &str| if name.starts_with(CHECKSUM) { with_checksum } else { is_kept(name) };
    headers.extend(map(stored.filter(|(name, _)| is_served(name))));
    headers
}

/// Returns an object's stored checksum headers.
pub fn checksum(metadata: &Metadata) -> impl Iterator<Item = &(String, String)> {
    metadata.headers.iter().filter(|(name, _)| name.starts_with(CHECKSUM))
}

fn type_of(key: &str) -> &'static str {
    let extension = key.rsplit_once('.').map_or("", |(_, extension)| extension);
    let known = TYPES.iter().find(|(known, _)| known.eq_ignore_ascii_case(extension));
    known.map(|(_, content_type)| *content_type).or_else(|| media::type_of(key)).unwrap_or(UNKNOWN_TYPE)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(headers: &[(&str, &str)]) -> Vec<(String, String)> {
        headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn too_many_headers_are_refused() {
        let long = "a".repeat(HEADERS_MAX_BYTES);
        let error = kept(&map(&pairs(&[("x-amz-meta-note", &long)])), true).unwrap_err();
        assert_eq!(error.code(), &S3ErrorCode::MetadataTooLarge);
    }

    #[test]
    fn the_type_is_the_one_stored_or_follows_from_the_name() {
        let metadata = Metadata { headers: pairs(&[("content-type", "text/x-log")]), ..Metadata::default() };
        assert_eq!(served(Some(&metadata), "a.txt", false)[CONTENT_TYPE], "text/x-log");
        assert_eq!(served(None, "front/1.JPG", false)[CONTENT_TYPE], "image/jpeg");
        assert_eq!(served(None, "front/1.m4v", false)[CONTENT_TYPE], "video/mp4");
        assert_eq!(served(None, "jpg", false)[CONTENT_TYPE], UNKNOWN_TYPE);
    }

    #[test]
    fn what_is_served_cannot_act_and_shows_its_checksum_only_if_asked() {
        let metadata =
            Metadata { headers: pairs(&[("x-amz-checksum-crc32", "AAAAAA==")]), ..Metadata::default() };
        let headers = served(Some(&metadata), "a.svg", false);
        assert!(!headers.contains_key("x-amz-checksum-crc32"));

        let forged = [("content-security-policy", "default-src *"), ("set-cookie", "a=b")];
        let forged = Metadata { headers: pairs(&forged), ..Metadata::default() };
        let forged = served(Some(&forged), "a.svg", false);
        assert!(!forged.contains_key("content-security-policy"));
        assert!(!forged.contains_key("set-cookie"));
        assert!(served(Some(&metadata), "a.svg", true).contains_key("x-amz-checksum-crc32"));
    }
}
