//! Builds the responses that do not come from an S3 handler, and adds security headers and request ids.
//! Errors are one line of plain text for people and cameras, and XML for S3 clients.
//!
//! The messages name no nodes, files or addresses, because the client may not be authenticated yet.

use std::net::IpAddr;

use hyper::{
    HeaderMap, Response, StatusCode,
    header::{
        CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderValue, WWW_AUTHENTICATE,
        X_CONTENT_TYPE_OPTIONS,
    },
};
use s3s::{Body, S3Error};
use serde::Serialize;

/// The `Content-Security-Policy` for video and audio, which do not play in a full sandbox.
///
/// The browser's player requests the file again. From the opaque origin of a full sandbox, that request is
/// cross-origin, and fails. WebKit's player is itself a script, which the sandbox has to allow. `script-src`
/// does not apply to the player, and forbids all other scripts.
const MEDIA_POLICY: &str = "sandbox allow-same-origin allow-scripts; script-src 'none'";

pub fn text_response(status: StatusCode, line: &str) -> Response<Body> {
    let mut response = Response::new(Body::from(format!("{line}\n")));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}

/// Builds a JSON response that is never cached.
pub fn json_response(value: &impl Serialize) -> Response<Body> {
    let text = serde_json::to_string(value).expect("our own types are JSON");
    let mut response = Response::new(Body::from(text));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Turns an error into a response: XML for a client that signs its requests, or else a line of text.
pub fn refusal(error: S3Error, is_signed: bool) -> Response<Body> {
    let status = error.status_code().unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let line = error.message().unwrap_or_default().to_owned();
    let xml_response = if is_signed { error.to_http_response().ok() } else { None };
    let mut response = xml_response.unwrap_or_else(|| text_response(status, &line));

    // The challenge makes browsers ask for a password.
    if status == StatusCode::UNAUTHORIZED {
        response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"rusty-kv\""));
    }
    response
}

/// Adds headers that forbid browsers to guess the type or run scripts, unless the response has its own. A
/// stored page or SVG must not act with its viewer's login.
///
/// Call this on the finished response, because a URL parameter can replace the type.
pub fn harden(response: &mut Response<Body>) {
    // The headers of a 304 would replace those of the cached response, which has the right policy for its
    // type.
    if response.status() == StatusCode::NOT_MODIFIED {
        return;
    }

    let headers = response.headers_mut();
    let policy = if is_playable(headers) { MEDIA_POLICY } else { "sandbox" };
    headers.entry(X_CONTENT_TYPE_OPTIONS).or_insert(HeaderValue::from_static("nosniff"));
    headers.entry(CONTENT_SECURITY_POLICY).or_insert(HeaderValue::from_static(policy));
}

/// Returns whether the `Content-Type` is video or audio, and nothing else. Browsers use the last type of a
/// list, and render any type that ends with `+xml` as a document.
fn is_playable(headers: &HeaderMap) -> bool {
    let is_media = |value: &HeaderValue| {
        let text = value.to_str().unwrap_or_default().to_ascii_lowercase();
        (text.starts_with("video/") || text.starts_with("audio/")) && !text.contains([',', '+'])
    };
    headers.contains_key(CONTENT_TYPE) && headers.get_all(CONTENT_TYPE).iter().all(is_media)
}

/// Gives a response the request id that S3 clients show with errors, and logs it.
pub fn identify(response: &mut Response<Body>, from: IpAddr) {
    let id = format!("{:016X}", getrandom::u64().unwrap_or_default());
    log::debug!(id = id.as_str(), from:%, status = response.status().as_u16(); "answered an S3 request");
    response.headers_mut().insert("x-amz-request-id", HeaderValue::try_from(id).expect("digits are ASCII"));
}

#[cfg(test)]
mod tests {
    use s3s::s3_error;

    use super::*;

    fn line(response: Response<Body>) -> String {
        String::from_utf8(response.into_body().bytes().unwrap().to_vec()).unwrap()
    }

    #[test]
    fn only_media_keeps_its_origin() {
        let policy = |status, content_type: &str| {
            let response = Response::builder().status(status).header(CONTENT_TYPE, content_type);
            let mut response = response.body(Body::empty()).unwrap();
            harden(&mut response);
            response.headers_mut().remove(CONTENT_SECURITY_POLICY)
        };

        for media in ["video/mp4", "Audio/Ogg; codecs=opus"] {
            assert_eq!(policy(StatusCode::OK, media).unwrap(), MEDIA_POLICY);
        }
        for other in ["text/html", "image/svg+xml", "video/mp4, text/html", "video/a+xml", ""] {
            assert_eq!(policy(StatusCode::OK, other).unwrap(), "sandbox", "{other}");
        }
        assert_eq!(policy(StatusCode::NOT_MODIFIED, ""), None);
    }

    #[test]
    fn people_read_a_line_and_programs_xml() {
        let error = || s3_error!(AccessDenied, "use https");
        let plain = refusal(error(), false);
        let signed = refusal(error(), true);
        assert_eq!((plain.status(), signed.status()), (StatusCode::FORBIDDEN, StatusCode::FORBIDDEN));
        assert_eq!(line(plain), "use https\n");
        assert!(line(signed).contains("<Code>AccessDenied</Code><Message>use https</Message>"));
    }
}
