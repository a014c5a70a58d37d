//! Accepts headers that HTTP allows and `s3s` refuses: lists of ETags, obsolete or unreadable dates, several
//! ranges, and ranges in other units than bytes.
//!
//! They are hidden from `s3s` and restored for the handlers, which parse them on their own. A signed header
//! has to stay, so that `s3s` can verify the signature. Programs that sign these headers send one ETag and
//! one range.

use crate::parse::signature::{is_among, signed_headers};
use hyper::{HeaderMap, header::Entry};
use s3s::{HttpRequest, S3Request};

const LENIENT_HEADERS: [&str; 5] =
    ["if-match", "if-modified-since", "if-none-match", "if-unmodified-since", "range"];

#[derive(Clone)]
struct HiddenHeaders(HeaderMap);

/// Moves those of `LENIENT_HEADERS` that are not signed into the request's extensions.
pub fn hide(request: &mut HttpRequest) {
    let signed = signed_headers(request.uri(), request.headers()).unwrap_or_default();
    let mut hidden = HeaderMap::new();
    for name in LENIENT_HEADERS.into_iter().filter(|name| !is_among(&signed, name)) {
        if let Entry::Occupied(entry) = request.headers_mut().entry(name) {
            let (name, values) = entry.remove_entry_mult();
            hidden.extend(values.map(|value| (name.clone(), value)));
        }
    }
    request.extensions_mut().insert(HiddenHeaders(hidden));
}

/// Puts back the headers that `hide` has removed.
pub fn restore<T>(request: &mut S3Request<T>) {
    if let Some(HiddenHeaders(headers)) = request.extensions.remove() {
        request.headers.extend(headers);
    }
}

#[cfg(test)]
mod tests {
    use hyper::Request;
    use s3s::Body;

    use super::*;

    /// Returns the names of the lenient headers that `s3s` sees, and of those that the handler sees.
    fn visible_headers(uri: &str, authorization: &str) -> (Vec<String>, Vec<String>) {
        let mut request = Request::get(uri)
            .header("authorization", authorization)
            .header("if-none-match", "\"a\", \"b\"")
            .header("if-none-match", "\"c\"")
            .header("range", "bytes=0-1,5-6")
            .body(Body::empty())
            .unwrap();
        let names = |headers: &HeaderMap| {
            let ours = headers.iter().filter(|(name, _)| LENIENT_HEADERS.contains(&name.as_str()));
            let mut names: Vec<String> = ours.map(|(name, _)| name.to_string()).collect();
            names.sort();
            names
        };

        hide(&mut request);
        let (head, _) = request.into_parts();
        let by_parser = names(&head.headers);

        let mut request = S3Request {
            input: (),
            method: head.method,
            uri: head.uri,
            headers: head.headers,
            extensions: head.extensions,
            credentials: None,
            region: None,
            service: None,
            trailing_headers: None,
        };
        restore(&mut request);
        (by_parser, names(&request.headers))
    }

    #[test]
    fn only_the_calls_see_what_is_not_signed() {
        let all = ["if-none-match", "if-none-match", "range"];
        let signed = "AWS4-HMAC-SHA256 Credential=a/b, SignedHeaders=host;range, Signature=00";
        let none: &[&str] = &[];

        for (uri, authorization, by_parser) in [
            ("/cams/1.jpg", "", none),
            ("/cams/1.jpg?X-Amz-Signature=00&X-Amz-SignedHeaders=host", "", none),
            ("/cams/1.jpg", signed, &["range"][..]),
        ] {
            let (parser, call) = visible_headers(uri, authorization);
            assert_eq!(parser, by_parser);
            assert_eq!(call, all);
        }
    }
}
