//! Determines which headers the signature of an S3 request claims to cover. `s3s` verifies the signature
//! itself.
//!
//! A signature must cover the host and every `x-amz` header, and must expire. Otherwise the holder of a presigned
//! upload URL could add `x-amz-copy-source` and copy any object.

use http::{
    HeaderMap, Uri,
    header::{AUTHORIZATION, HeaderName, HeaderValue},
};
use time::{PrimitiveDateTime, macros::format_description};

use crate::parse::percent::decoded;

/// Headers that describe how the body is sent. Clients may add them after signing.
pub const BODY_FRAMING_HEADERS: [&str; 4] =
    ["x-amz-content-sha256", "x-amz-decoded-content-length", "x-amz-trailer", "x-amz-checksum-algorithm"];
/// The parameters of a presigned URL that belong to its signature.
const SIGNATURE_PARAMETERS: [&str; 7] = [
    "x-amz-algorithm",
    "x-amz-credential",
    "x-amz-date",
    "x-amz-expires",
    "x-amz-security-token",
    "x-amz-signature",
    "x-amz-signedheaders",
];
/// The CRC32, CRC64, SHA-1 and SHA-256 of an empty body. They are ignored in a URL, because the AWS SDK for
/// JavaScript adds one when it presigns an upload without knowing the file.
const EMPTY_CHECKSUMS: [&str; 4] = [
    "AAAAAA==",
    "AAAAAAAAAAA=",
    "2jmj7l5rSw0yVb/vlWAYkK/YBwk=",
    "47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=",
];

/// Returns whether the signature expires, and covers every `x-amz-` header that affects the call.
///
/// Version 4 covers the headers that the client lists, which must include the host. Version 2 always covers
/// the `x-amz-` headers, but expires only in a URL; `aws s3 presign` still makes such URLs.
pub fn is_fully_signed(uri: &Uri, headers: &HeaderMap) -> bool {
    // This must examine the same signature as `s3s`, which decodes parameter names and chooses among several
    // signatures. No client needs either, so both are refused.
    let in_url = is_in_url(uri);
    let in_header = headers.get_all(AUTHORIZATION).iter().any(|value| value.as_bytes().starts_with(b"AWS"));
    if in_url == in_header || parameters(uri).any(|(name, _)| name.contains('%')) {
        return false;
    }

    // Only version 2 has this parameter.
    if has_parameter(uri, "Signature") {
        return has_parameter(uri, "Expires");
    }

    let Some(signed) = signed_headers(uri, headers) else { return false };
    let is_signed = |name: &str| is_among(&signed, name);
    let must_be_signed = |name: &&str| name.starts_with("x-amz-") && !BODY_FRAMING_HEADERS.contains(name);
    is_signed("host") && headers.keys().map(HeaderName::as_str).filter(must_be_signed).all(is_signed)
}

/// Returns whether the URL is presigned, with a signature of version 4 or 2.
pub fn is_in_url(uri: &Uri) -> bool {
    has_parameter(uri, "X-Amz-Signature") || has_parameter(uri, "Signature")
}

pub fn is_version_2(uri: &Uri, headers: &HeaderMap) -> bool {
    let in_header = headers.get(AUTHORIZATION).is_some_and(|value| value.as_bytes().starts_with(b"AWS "));
    in_header || has_parameter(uri, "Signature")
}

/// Returns the `x-amz` headers that a presigned URL carries as query parameters ("hoisted" in the AWS SDKs),
/// except those that are also in `sent`. Returns `None` if one is not a valid header.
pub fn hoisted_headers(uri: &Uri, sent: &HeaderMap) -> Option<HeaderMap> {
    let mut hoisted = HeaderMap::new();
    if !is_in_url(uri) {
        return Some(hoisted);
    }

    for (name, value) in parameters(uri) {
        let name = name.to_ascii_lowercase();
        let is_excluded =
            SIGNATURE_PARAMETERS.contains(&name.as_str()) || BODY_FRAMING_HEADERS.contains(&name.as_str());
        if !name.starts_with("x-amz-") || is_excluded || sent.contains_key(&name) {
            continue;
        }

        // Decode the value as `s3s` does when it verifies the signature.
        let value = decoded(&value.replace('+', " "))?;
        if !(name.starts_with("x-amz-checksum-") && EMPTY_CHECKSUMS.contains(&value.as_str())) {
            let value = HeaderValue::from_bytes(value.as_bytes()).ok()?;
            hoisted.try_append(HeaderName::try_from(name).ok()?, value).ok()?;
        }
    }

    Some(hoisted)
}

/// Returns whether `signed`, a list from `signed_headers`, contains this name. Case matters: `s3s` skips
/// names with capitals as if there were no such header, so they cover nothing.
pub fn is_among(signed: &str, name: &str) -> bool {
    signed.split(';').any(|known| known == name)
}

/// Returns the names of the headers that the client claims to have signed, separated by semicolons. They come
/// from the URL if it is presigned, or else from `Authorization`. `None` without a signature of version 4.
pub fn signed_headers(uri: &Uri, headers: &HeaderMap) -> Option<String> {
    if has_parameter(uri, "X-Amz-Signature") {
        let (_, names) = parameters(uri).find(|(name, _)| *name == "X-Amz-SignedHeaders")?;
        return Some(names.replace("%3B", ";").replace("%3b", ";"));
    }

    let authorization = headers.get(AUTHORIZATION)?.to_str().ok()?;
    // Require the exact algorithm: `s3s` accepts any word there, even one that contains `SignedHeaders=`.
    let (_, names) = authorization.strip_prefix("AWS4-HMAC-SHA256 ")?.split_once("SignedHeaders=")?;
    Some(names.split(',').next()?.to_owned())
}

fn has_parameter(uri: &Uri, wanted: &str) -> bool {
    parameters(uri).any(|(name, _)| name == wanted)
}

/// Returns the names and values in the query, still percent-encoded. A missing value is empty.
pub fn parameters(uri: &Uri) -> impl Iterator<Item = (&str, &str)> {
    uri.query().unwrap_or_default().split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")))
}

/// Returns how far the sender's clock is behind `now_ms`, going by the date of its signature. Returns 0 if it is
/// not behind, or if the headers have no such date.
pub fn sender_lag_ms(headers: &HeaderMap, now_ms: u64) -> u64 {
    let format = format_description!("[year][month][day]T[hour][minute][second]Z");
    let text = headers.get("x-amz-date").and_then(|date| date.to_str().ok());
    let Some(Ok(signed_at)) = text.map(|text| PrimitiveDateTime::parse(text, format)) else { return 0 };
    now_ms.saturating_add_signed(-signed_at.assume_utc().unix_timestamp().max(0) * 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_covered(uri: &str, headers: &[(&'static str, &str)]) -> bool {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.insert(*name, value.parse().unwrap());
        }
        is_fully_signed(&uri.parse().unwrap(), &map)
    }

    #[test]
    fn presigned_url_carries_headers() {
        let hoisted =
            |query: &str| hoisted_headers(&format!("/cams/1?{query}").parse().unwrap(), &HeaderMap::new());
        let signed =
            |query: &str| hoisted(&format!("X-Amz-Date=1&X-Amz-Signature=00&x-id=PutObject&{query}"));

        let found = signed("X-Amz-Meta-Owner=ann+b%2B&x-amz-checksum-crc32=AAAAAA%3D%3D").unwrap();
        assert_eq!((found.len(), found["x-amz-meta-owner"].to_str().unwrap()), (1, "ann b+"));
        assert_eq!(signed("x-amz-checksum-crc32=DUoRhQ%3D%3D").unwrap().len(), 1);
        assert_eq!(signed("x-amz-meta-owner=a%0D%0Ab"), None);
        assert!(hoisted("x-amz-copy-source=secrets/diary").unwrap().is_empty());
    }

    #[test]
    fn presigned_upload_cannot_copy() {
        let url = "/cams/1.jpg?X-Amz-Signature=00&X-Amz-SignedHeaders=host%3Bx-amz-acl";
        assert!(is_covered(url, &[("range", "bytes=0-1"), ("x-amz-acl", "private")]));
        assert!(is_covered(url, &[("x-amz-content-sha256", "UNSIGNED-PAYLOAD")]));
        assert!(!is_covered(url, &[("x-amz-copy-source", "secrets/diary")]));
    }

    #[test]
    fn a_signed_header_must_name_all_that_matter() {
        let by =
            |names: &str| format!("AWS4-HMAC-SHA256 Credential=a/b, SignedHeaders={names}, Signature=00");
        let date = ("x-amz-date", "20261220T120000Z");
        assert!(is_covered("/cams", &[("authorization", &by("host;x-amz-date")), date]));
        assert!(!is_covered("/cams", &[("authorization", &by("host")), date]));
        assert!(!is_covered("/cams", &[("authorization", &by("x-amz-date")), date]));
    }

    #[test]
    fn an_invented_list_of_signed_headers_covers_nothing() {
        let source = ("x-amz-copy-source", "secrets/diary");
        let by = |algorithm: &str, names: &str| {
            format!("{algorithm} Credential=a/b, SignedHeaders={names}, Signature=00")
        };

        let invented = by("AWS4-HMAC-SHA256", "host;x-amz-copy-source");
        for url in [
            "/cams/1.jpg?X-Amz-Signature=00&X%2DAmz-SignedHeaders=host",
            "/cams/1.jpg?X-Amz-Signature=00&X-Amz-SignedHeaders=host",
            "/cams/1.jpg?X%2DAmz-Signature=00&X-Amz-SignedHeaders=host",
        ] {
            assert!(!is_covered(url, &[("authorization", &invented), source]), "{url}");
        }

        for authorization in [
            by("AWS4-HMAC-SHA256", "host;X-Amz-Copy-Source"),
            by("AWS4-SignedHeaders=host;x-amz-copy-source,", "host"),
        ] {
            assert!(
                !is_covered("/cams/1.jpg", &[("authorization", &authorization), source]),
                "{authorization}"
            );
        }
    }

    #[test]
    fn signatures_without_an_end_are_refused() {
        let forever = ("authorization", "AWS id:signature");
        assert!(!is_covered("/cams", &[forever]));
        assert!(!is_covered("/cams?X-Amz-SignedHeaders=host%3Bx-amz-date", &[forever, ("x-amz-date", "1")]));
        assert!(!is_covered("/cams?AWSAccessKeyId=id&Expires=1&Signature=s", &[forever]));
        assert!(!is_covered("/cams?AWSAccessKeyId=id&Signature=s&X-Amz-SignedHeaders=host", &[]));
        assert!(is_covered("/cams?AWSAccessKeyId=id&Expires=1&Signature=s", &[]));
    }

    #[test]
    fn the_date_of_a_signature_shows_a_clock_that_is_behind() {
        let noon_ms = 1_797_768_000_000;
        for (date, lag_ms) in [("20261219T120000Z", 86_400_000), ("20261220T120001Z", 0), ("yesterday", 0)] {
            let headers = HeaderMap::from_iter([(
                HeaderName::from_static("x-amz-date"),
                HeaderValue::from_static(date),
            )]);
            assert_eq!(sender_lag_ms(&headers, noon_ms), lag_ms, "{date}");
        }
        assert_eq!(sender_lag_ms(&HeaderMap::new(), noon_ms), 0);
    }
}
