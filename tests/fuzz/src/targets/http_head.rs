//! Fuzzes the code that interprets the head of an HTTP request: its URL and headers.

use api_http::parse::{
    auth_header::{ClaimedAuth, is_from_foreign_page},
    headers, percent,
    signature::{is_among, is_fully_signed, signed_headers},
};
use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use http::{
    HeaderMap, HeaderName, HeaderValue, Uri,
    header::{AUTHORIZATION, HOST, ORIGIN},
};

/// Runs all checks of this module on one request. The input's first line is the URL, and each further one a
/// header.
pub fn http_head(bytes: &[u8]) {
    let mut lines = bytes.split(|byte| *byte == b'\n');
    let first = lines.next().unwrap_or_default();
    check_path(first);

    let Ok(uri) = Uri::try_from(first) else { return };
    let mut map = HeaderMap::new();
    for line in lines {
        let Some(colon) = line.iter().position(|byte| *byte == b':') else { continue };
        let name = HeaderName::from_bytes(&line[..colon]);
        let value = line[colon + 1..].trim_ascii();
        if let (Ok(name), Ok(value)) = (name, HeaderValue::from_bytes(value)) {
            map.append(name, value);
        }
    }

    check_password(&uri, &map);
    check_signature(&uri, map.clone());
    check_origin(&map);
    check_stored_headers(&map);
}

/// Checks that any decoded text can be percent-encoded as a plain path, which decodes to the same text.
fn check_path(bytes: &[u8]) {
    let Some(text) = str::from_utf8(bytes).ok().and_then(percent::decoded) else { return };
    let encoded = format!("/{}", percent::encoded(&text));
    assert_eq!(percent::decoded(&encoded[1..]), Some(text), "it stands for another text");
    let uri = Uri::try_from(encoded.as_str()).expect("an encoded path is an address");
    assert_eq!((uri.path(), uri.query(), uri.host()), (encoded.as_str(), None, None));
}

/// Checks that a parsed id and password are exactly those in the `Authorization` header.
fn check_password(uri: &Uri, headers: &HeaderMap) {
    if let ClaimedAuth::Password { id, secret } = ClaimedAuth::of(uri, headers) {
        let sent = headers[AUTHORIZATION].to_str().expect("it was read");
        let encoded = BASE64.encode(format!("{id}:{secret}"));
        assert!(sent.ends_with(&encoded) && !id.contains(':'), "another password");
    }
}

/// Checks that a fully signed request is classified as signed, and no longer counts as fully signed once an
/// `x-amz-` header is added that the signature does not cover.
fn check_signature(uri: &Uri, mut headers: HeaderMap) {
    if !is_fully_signed(uri, &headers) {
        return;
    }
    assert!(ClaimedAuth::of(uri, &headers) == ClaimedAuth::Signed, "a signed request of somebody else");

    const ADDED: &str = "x-amz-copy-source";
    // Signatures of version 2 cover such headers without a list.
    let Some(signed) = signed_headers(uri, &headers).filter(|signed| !is_among(signed, ADDED)) else {
        return;
    };
    headers.insert(ADDED, HeaderValue::from_static("secrets/diary"));
    assert!(!is_fully_signed(uri, &headers), "a header was added to what {signed} covers");
}

/// Checks the protection against cross-site requests: without `Sec-Fetch-Site`, an `Origin` is accepted only
/// if it matches `Host`.
fn check_origin(headers: &HeaderMap) {
    let text = |name: HeaderName| headers.get(name).map(|text| text.as_bytes().to_ascii_lowercase());
    if !is_from_foreign_page(headers)
        && headers.get("sec-fetch-site").is_none_or(|site| site.to_str().is_err())
        && let Some(origin) = text(ORIGIN)
    {
        let host = text(HOST).expect("a page of an unknown host");
        assert!(origin.ends_with(&[b"://", &host[..]].concat()), "a page of another host");
    }
}

/// Checks that the headers stored with a file can be sent with it, and that ASCII ones are the same when the
/// file is stored again.
fn check_stored_headers(headers: &HeaderMap) {
    for is_signed in [false, true] {
        let Ok(kept) = headers::kept(headers, is_signed) else { continue };
        let sent = headers::map(&kept);
        assert_eq!(sent.len(), kept.len(), "some cannot be sent: {kept:?}");
        if kept.iter().all(|(_, value)| value.is_ascii()) {
            assert_eq!(headers::kept(&sent, is_signed), Ok(kept), "they change");
        }
    }
}
