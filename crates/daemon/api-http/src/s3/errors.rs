//! Errors that only S3 calls have. `crate::errors` has those of the store.

use hyper::StatusCode;
use s3s::{Body, HttpResponse, S3Error, S3ErrorCode, StdError, s3_error};

use crate::errors::with_status;

/// The longest error body that is examined. The XML of an error is shorter.
const ERROR_MAX_BYTES: usize = 4 << 10;
/// Messages, by error code, in place of Amazon's general ones, which `s3s` gives to an error without a message.
const DEFAULT_MESSAGES: [(&str, &str); 11] = [
    ("SignatureDoesNotMatch", "the secret is wrong, or the request was changed on its way"),
    ("InvalidRange", "the range is outside the object"),
    (
        "InvalidBucketName",
        "the bucket's name is not valid: it must have 3 to 63 characters of a-z, 0-9, . and -",
    ),
    ("InvalidURI", "the URL cannot be read"),
    ("KeyTooLongError", "the key of the object is too long"),
    ("IncompleteBody", "the body is not as long as announced"),
    ("MissingContentLength", "the request does not say how long its body is"),
    ("MalformedXML", "the body is not the XML that this call needs"),
    ("MissingRequestBodyError", "this call needs a body"),
    ("MaxMessageLengthExceeded", "the body is too long for this call"),
    ("InternalError", "the request may or may not have taken effect, and may still do so"),
];
/// The message for a wrong signature of version 2. Clients disagree about what that version covers, so the
/// secret may be right.
const VERSION_2_MISMATCH: &str =
    "the signature of version 2 does not match; set the client to version 4, and then check the secret";

/// Gives our message to an error response that has none, or only the general one of its code.
pub fn add_message(mut response: HttpResponse, is_version_2: bool) -> HttpResponse {
    let is_error = response.status().is_client_error() || response.status().is_server_error();
    if !is_error {
        return response;
    }
    let body = response.body().bytes().filter(|body| body.len() <= ERROR_MAX_BYTES);
    if let Some(xml) = body.and_then(|body| with_message(str::from_utf8(&body).ok()?, is_version_2)) {
        *response.body_mut() = Body::from(xml);
    }
    response
}

/// Puts a message into the XML of an error. Returns `None` if it has a better one already, or has no code.
fn with_message(xml: &str, is_version_2: bool) -> Option<String> {
    let (before, after) = xml.split_once("</Code>")?;
    let (_, code) = before.split_once("<Code>")?;
    let meaning = match code {
        "SignatureDoesNotMatch" if is_version_2 => Some(VERSION_2_MISMATCH),
        _ => DEFAULT_MESSAGES.iter().find(|(known, _)| *known == code).map(|(_, meaning)| *meaning),
    };

    let (meaning, after) = match after
        .strip_prefix("<Message>")
        .and_then(|rest| rest.split_once("</Message>"))
    {
        Some((message, after)) => {
            let general = S3ErrorCode::from_bytes(code.as_bytes())?.default_message()?;
            (meaning.filter(|_| message.replace("&apos;", "'").replace("&quot;", "\"") == general)?, after)
        }
        None => (meaning.unwrap_or("the request cannot be carried out"), after),
    };
    Some(format!("{before}</Code><Message>{meaning}</Message>{after}"))
}

/// Returns the error for a write that has lost a race, after which clients read the object again. For
/// example, the object's revision changed but its ETag did not, or the key was created and deleted again.
pub fn conflict() -> S3Error {
    s3_error!(ConditionalRequestConflict, "the object changed meanwhile; look at it and try again")
}

/// Returns the error for a file that would evict newer ones. Clients do not retry its status, and do not take it
/// for a wrong access key.
pub fn older_than_bucket() -> S3Error {
    with_status(
        StatusCode::CONFLICT,
        "OlderThanBucket",
        "the bucket is full, and this file is older than its oldest one, so newer files would be deleted for it; \
         send only recent files (rclone: --max-age), check the sender's clock, or make room",
    )
}

/// Converts an error from reading a request's body. The error types of `s3s` are private, so they are
/// recognized by their text.
pub fn broken_body(error: &StdError) -> S3Error {
    let text = error.to_string();
    if text.contains("Sha256Mismatch") {
        sha256_mismatch()
    } else if text.contains("SignatureMismatch") {
        s3_error!(SignatureDoesNotMatch, "the bytes received do not have the signature sent")
    } else {
        s3_error!(IncompleteBody, "the body is truncated, or its length or chunks are not as announced")
    }
}

pub fn sha256_mismatch() -> S3Error {
    with_status(
        StatusCode::BAD_REQUEST,
        "XAmzContentSHA256Mismatch",
        "the bytes received do not have the SHA-256 sent",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_without_a_message_gets_one() {
        let text = |error: S3Error| {
            let response = add_message(error.to_http_response().unwrap(), false);
            String::from_utf8(response.into_body().bytes().unwrap().to_vec()).unwrap()
        };

        for (code, meaning) in DEFAULT_MESSAGES {
            let xml = text(S3Error::new(S3ErrorCode::from_bytes(code.as_bytes()).unwrap()));
            assert!(xml.contains(meaning), "{xml}");
        }
        let wrong = text(s3_error!(SignatureDoesNotMatch));
        assert!(wrong.contains("<Code>SignatureDoesNotMatch</Code><Message>the secret is wrong"), "{wrong}");
        assert!(wrong.ends_with("</Message></Error>"), "{wrong}");
        let unknown = text(S3Error::new(S3ErrorCode::Custom("Strange".into())));
        assert!(unknown.contains("<Message>the request cannot"), "{unknown}");
        let own = text(s3_error!(InvalidRange, "the object has no part 7"));
        assert!(own.contains("<Message>the object has no part 7</Message></Error>"), "{own}");
    }
}
