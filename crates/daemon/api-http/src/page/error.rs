//! The errors of the page's calls, and their mapping from the errors of the store and of S3.

use hyper::{Response, StatusCode};
use s3s::{Body, S3Error, S3ErrorCode, s3_error};
use serde::Serialize;
use store::Error;

use super::json::json;
use crate::errors::to_s3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ErrorCode {
    /// Nobody is logged in.
    Login,
    /// The session or the link has expired, or its access key was revoked or rotated.
    Ended,
    /// The connection is not private, so the viewer must use https.
    Https,
    /// The access key does not allow the call, or another origin has made it.
    Forbidden,
    /// The request is invalid, or exceeds a limit.
    Wrong,
    /// The file, folder or bucket does not exist.
    Gone,
    /// No thumbnail can be made of this file.
    Picture,
    /// The file changed meanwhile.
    Changed,
    /// This board cannot answer now: it reaches too few others, or belongs to no cluster yet.
    Away,
    /// The board is overloaded, or an upload broke off. A retry may succeed.
    Busy,
    /// A disk or a bucket is full, or there are too many buckets or kept copies.
    Full,
    /// Nobody knows whether the change took effect.
    Unknown,
}

/// The JSON body of a failed call.
#[derive(Debug, Serialize)]
pub struct PageError {
    /// The code by which the page decides what to show.
    pub why: ErrorCode,
    /// The message for the viewer.
    pub line: String,
}

impl PageError {
    pub fn new(why: ErrorCode, line: impl Into<String>) -> PageError {
        PageError { why, line: line.into() }
    }

    /// The error for an unknown call, or for a missing or malformed parameter.
    pub fn wrong() -> PageError {
        PageError::new(ErrorCode::Wrong, "this request is incomplete or unknown; reload the page")
    }

    pub fn gone() -> PageError {
        PageError::new(ErrorCode::Gone, "there is no such file or folder any more")
    }

    pub fn status(&self) -> StatusCode {
        match self.why {
            ErrorCode::Login | ErrorCode::Ended => StatusCode::UNAUTHORIZED,
            ErrorCode::Https | ErrorCode::Forbidden => StatusCode::FORBIDDEN,
            ErrorCode::Wrong => StatusCode::BAD_REQUEST,
            ErrorCode::Gone => StatusCode::NOT_FOUND,
            ErrorCode::Picture => StatusCode::UNPROCESSABLE_ENTITY,
            ErrorCode::Changed => StatusCode::CONFLICT,
            ErrorCode::Away | ErrorCode::Busy => StatusCode::SERVICE_UNAVAILABLE,
            ErrorCode::Full => StatusCode::INSUFFICIENT_STORAGE,
            ErrorCode::Unknown => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }

    /// Builds the JSON response. A 401 has no `WWW-Authenticate`, which would open the browser's own password
    /// dialog.
    pub fn respond(&self) -> Response<Body> {
        let mut response = json(self);
        *response.status_mut() = self.status();
        response
    }
}

impl From<S3Error> for PageError {
    fn from(error: S3Error) -> PageError {
        let why = match (error.code(), error.status_code()) {
            (S3ErrorCode::SlowDown, _) => ErrorCode::Busy,
            (_, Some(StatusCode::UNAUTHORIZED)) => ErrorCode::Login,
            (_, Some(StatusCode::FORBIDDEN)) => ErrorCode::Forbidden,
            (_, Some(StatusCode::NOT_FOUND)) => ErrorCode::Gone,
            (_, Some(StatusCode::CONFLICT | StatusCode::PRECONDITION_FAILED)) => ErrorCode::Changed,
            (_, Some(StatusCode::SERVICE_UNAVAILABLE)) => ErrorCode::Away,
            (_, Some(StatusCode::INSUFFICIENT_STORAGE)) => ErrorCode::Full,
            (_, Some(status)) if status.is_client_error() => ErrorCode::Wrong,
            _ => ErrorCode::Unknown,
        };
        PageError::new(why, error.message().unwrap_or("something went wrong"))
    }
}

impl From<Error> for PageError {
    fn from(error: Error) -> PageError {
        match error {
            Error::NotFound | Error::NoBucket(_) => PageError::gone(),
            other => to_s3(other).into(),
        }
    }
}

impl From<node::Error> for PageError {
    fn from(error: node::Error) -> PageError {
        Error::from(error).into()
    }
}

pub fn busy() -> S3Error {
    s3_error!(SlowDown, "this board is overloaded; try again")
}

#[cfg(test)]
mod tests {
    use node::error::{not_executed, unknown};
    use proto::v1::Reason;

    use super::*;

    #[test]
    fn the_page_learns_what_to_do_and_people_read_a_line() {
        let why = |error: S3Error| PageError::from(error).why;
        assert_eq!(why(busy()), ErrorCode::Busy);
        assert_eq!(why(s3_error!(AccessDenied, "no")), ErrorCode::Forbidden);
        assert_eq!(why(s3_error!(NoSuchBucket, "no")), ErrorCode::Gone);
        assert_eq!(PageError::from(not_executed(Reason::NoLeader, "")).why, ErrorCode::Away);
        assert_eq!(PageError::from(not_executed(Reason::NoRoom, "")).why, ErrorCode::Full);
        assert_eq!(PageError::from(unknown(Reason::TimedOut, "")).why, ErrorCode::Unknown);
    }

    #[test]
    fn a_refusal_makes_no_browser_ask_for_a_password() {
        let response = PageError::new(ErrorCode::Login, "a \"line\"\n").respond();
        assert_eq!(response.status(), StatusCode::UNAUTHORIZED);
        assert!(!response.headers().contains_key("www-authenticate"));
        let text = response.into_body().bytes().unwrap();
        assert_eq!(text, r#"{"why":"login","line":"a \"line\"\n"}"#);
    }
}
