//! The head of a request: its address and headers.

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

/// The first line is a URL, and each further one a header.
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

/// Every text has an address that stands for it.
fn check_path(bytes: &[u8]) {
    let Some(text) = str::from_utf8(bytes).ok().and_then(percent::decoded) else { return };
    let encoded = format!("/{}", percent::encoded(&text));
    assert_eq!(percent::decoded(&encoded[1..]), Some(text), "it stands for another text");
    let uri = Uri::try_from(encoded.as_str()).expect("an encoded path is an address");
    assert_eq!((uri.path(), uri.query(), uri.host()), (encoded.as_str(), None, None));
}

/// A password is the one that was sent.
fn check_password(uri: &Uri, headers: &HeaderMap) {
    if let ClaimedAuth::Password { id, secret } = ClaimedAuth::of(uri, headers) {
        let sent = headers[AUTHORIZATION].to_str().expect("it was read");
        let encoded = BASE64.encode(format!("{id}:{secret}"));
        assert!(sent.ends_with(&encoded) && !id.contains(':'), "another password");
    }
}

/// A request whose signature covers all that matters is taken for signed, and nobody can add to it.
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

/// A page that may change something is one of the host that was asked.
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

/// The headers that are kept with a file can be sent with it, and are the same when it is stored again.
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
