//! Answers that are made before or beside the calls of S3: one line of plain text for people and cameras, and
//! what S3 clients understand for them.
//!
//! The lines name no nodes, files or addresses, because nobody may have proven anything yet.

use hyper::{
    HeaderMap, Response, StatusCode,
    header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderValue, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS},
};
use s3s::{Body, S3Error};

pub fn text_response(status: StatusCode, line: &str) -> Response<Body> {
    let mut response = Response::new(Body::from(format!("{line}\n")));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}

/// Clients that sign their requests read errors as XML. Status 401 makes browsers ask for a password.
pub fn refusal(error: S3Error, is_signed: bool) -> Response<Body> {
    let status = error.status_code().unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let line = error.message().unwrap_or_default().to_owned();
    let in_xml = is_signed.then(|| error.to_http_response().ok()).flatten();
    let mut refused = in_xml.unwrap_or_else(|| text_response(status, &line));
    if status == StatusCode::UNAUTHORIZED {
        refused.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"rusty-kv\""));
    }
    refused
}

/// A stored page or SVG must not act with the login of whoever looks at it. So browsers are instructed to trust
/// the type that is sent, and to run nothing.
pub fn harden(headers: &mut HeaderMap) {
    headers.entry(X_CONTENT_TYPE_OPTIONS).or_insert(HeaderValue::from_static("nosniff"));
    headers.entry(CONTENT_SECURITY_POLICY).or_insert(HeaderValue::from_static("sandbox"));
}

#[cfg(test)]
mod tests {
    use s3s::s3_error;

    use super::*;

    fn line(response: Response<Body>) -> String {
        String::from_utf8(response.into_body().bytes().unwrap().to_vec()).unwrap()
    }

    #[test]
    fn people_read_a_line_and_programs_xml() {
        let error = || s3_error!(AccessDenied, "use https");
        let (plain, signed) = (refusal(error(), false), refusal(error(), true));
        assert_eq!((plain.status(), signed.status()), (StatusCode::FORBIDDEN, StatusCode::FORBIDDEN));
        assert_eq!(line(plain), "use https\n");
        assert!(line(signed).contains("<Code>AccessDenied</Code><Message>use https</Message>"));
    }
}
