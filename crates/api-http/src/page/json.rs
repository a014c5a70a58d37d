//! JSON responses of the page's calls.

use hyper::{
    HeaderMap, Response,
    header::{CACHE_CONTROL, CONTENT_TYPE, HeaderName, HeaderValue},
};
use s3s::Body;
use serde::Serialize;

/// Builds a JSON response that is never cached, and that only the page's own origin may load.
pub fn json(response: &impl Serialize) -> Response<Body> {
    let text = serde_json::to_string(response).expect("our own answers have a form");
    let mut response = Response::new(Body::from(text));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    for_own_page(response.headers_mut());
    response
}

/// Forbids other origins to embed the response. Pages on other ports of this host could otherwise show it,
/// because browsers send the session cookie with their requests too.
pub fn for_own_page(headers: &mut HeaderMap) {
    let name = HeaderName::from_static("cross-origin-resource-policy");
    headers.insert(name, HeaderValue::from_static("same-origin"));
}
