//! JSON responses of the page's calls.

use hyper::{
    HeaderMap, Response,
    header::{CACHE_CONTROL, CONTENT_TYPE, HeaderName, HeaderValue},
};
use s3s::Body;
use serde::Serialize;

pub fn json(response: &impl Serialize) -> Response<Body> {
    let text = serde_json::to_string(response).expect("our own answers have a form");
    let mut response = Response::new(Body::from(text));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    for_own_page(response.headers_mut());
    response
}

/// Other pages on the same host can send the cookies of this one along. They must not show what they get.
pub fn for_own_page(headers: &mut HeaderMap) {
    let name = HeaderName::from_static("cross-origin-resource-policy");
    headers.insert(name, HeaderValue::from_static("same-origin"));
}
