//! JSON responses of the page's calls.

use hyper::{
    HeaderMap, Response,
    header::{CACHE_CONTROL, CONTENT_TYPE, HeaderName, HeaderValue},
};
use s3s::Body;
use serde::Serialize;

pub fn json(answer: &impl Serialize) -> Response<Body> {
    let text = serde_json::to_string(answer).expect("our own answers have a form");
    let mut answer = Response::new(Body::from(text));
    answer.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    answer.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    for_own_page(answer.headers_mut());
    answer
}

/// Other pages on the same host can send the cookies of this one along. They must not show what they get.
pub fn for_own_page(headers: &mut HeaderMap) {
    let name = HeaderName::from_static("cross-origin-resource-policy");
    headers.insert(name, HeaderValue::from_static("same-origin"));
}
