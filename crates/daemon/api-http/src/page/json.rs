//! JSON responses of the page's calls.

use hyper::{
    HeaderMap, Response,
    header::{HeaderName, HeaderValue},
};
use s3s::Body;
use serde::Serialize;

use crate::responses::json_response;

/// Builds a JSON response that is never cached, and that only the page's own origin may load.
pub fn json(response: &impl Serialize) -> Response<Body> {
    let mut response = json_response(response);
    for_own_page(response.headers_mut());
    response
}

/// Forbids other origins to embed the response. Pages on other ports of this host could otherwise show it,
/// because browsers send the session cookie with their requests too.
pub fn for_own_page(headers: &mut HeaderMap) {
    let name = HeaderName::from_static("cross-origin-resource-policy");
    headers.insert(name, HeaderValue::from_static("same-origin"));
}
