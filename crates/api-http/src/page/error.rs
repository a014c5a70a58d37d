//! The error of a failed call. The page decides by `why` what to show, and shows `line`
//! to people.

use hyper::{Response, StatusCode};
use s3s::{Body, S3Error, S3ErrorCode, s3_error};
use serde::Serialize;
use store::Error;

use super::json::json;
use crate::errors::to_s3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Why {
    /// Nobody is logged in.
    Login,
    /// The session has ended, because it was long or because the access key was revoked.
    Ended,
    /// Others could read what is sent.
    Https,
    /// The access key does not allow it.
    Forbidden,
    /// The request itself is wrong.
    Wrong,
    Gone,
    /// No thumbnail can be made of this file.
    Picture,
    /// The file changed meanwhile.
    Changed,
    /// This board cannot answer now: it reaches too few others, or belongs to no cluster yet.
    Away,
    Busy,
    Full,
    /// Nobody knows whether the change took effect.
    Unknown,
}

#[derive(Debug, Serialize)]
pub struct PageError {
    pub why: Why,
    pub line: String,
}

impl PageError {
    pub fn new(why: Why, line: impl Into<String>) -> PageError {
        PageError { why, line: line.into() }
    }

    pub fn wrong() -> PageError {
        PageError::new(Why::Wrong, "this request is incomplete or unknown; reload the page")
    }

    pub fn gone() -> PageError {
        PageError::new(Why::Gone, "there is no such file or folder any more")
    }

    pub fn status(&self) -> StatusCode {
        match self.why {
            Why::Login | Why::Ended => StatusCode::UNAUTHORIZED,
            Why::Https | Why::Forbidden => StatusCode::FORBIDDEN,
            Why::Wrong => StatusCode::BAD_REQUEST,
            Why::Gone => StatusCode::NOT_FOUND,
            Why::Picture => StatusCode::UNPROCESSABLE_ENTITY,
            Why::Changed => StatusCode::CONFLICT,
            Why::Away | Why::Busy => StatusCode::SERVICE_UNAVAILABLE,
            Why::Full => StatusCode::INSUFFICIENT_STORAGE,
            Why::Unknown => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }

    /// Without the header that makes a browser ask for a password by itself.
    pub fn answer(&self) -> Response<Body> {
        let mut answer = json(self);
        *answer.status_mut() = self.status();
        answer
    }
}

impl From<S3Error> for PageError {
    fn from(error: S3Error) -> PageError {
        let why = match (error.code(), error.status_code()) {
            (S3ErrorCode::SlowDown, _) => Why::Busy,
            (_, Some(StatusCode::UNAUTHORIZED)) => Why::Login,
            (_, Some(StatusCode::FORBIDDEN)) => Why::Forbidden,
            (_, Some(StatusCode::NOT_FOUND)) => Why::Gone,
            (_, Some(StatusCode::CONFLICT | StatusCode::PRECONDITION_FAILED)) => Why::Changed,
            (_, Some(StatusCode::SERVICE_UNAVAILABLE)) => Why::Away,
            (_, Some(StatusCode::INSUFFICIENT_STORAGE)) => Why::Full,
            (_, Some(status)) if status.is_client_error() => Why::Wrong,
            _ => Why::Unknown,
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
        assert_eq!(why(busy()), Why::Busy);
        assert_eq!(why(s3_error!(AccessDenied, "no")), Why::Forbidden);
        assert_eq!(why(s3_error!(NoSuchBucket, "no")), Why::Gone);
        assert_eq!(PageError::from(not_executed(Reason::NoLeader, "")).why, Why::Away);
        assert_eq!(PageError::from(not_executed(Reason::NoRoom, "")).why, Why::Full);
        assert_eq!(PageError::from(unknown(Reason::TimedOut, "")).why, Why::Unknown);
    }

    #[test]
    fn a_refusal_makes_no_browser_ask_for_a_password() {
        let answer = PageError::new(Why::Login, "a \"line\"\n").answer();
        assert_eq!(answer.status(), StatusCode::UNAUTHORIZED);
        assert!(!answer.headers().contains_key("www-authenticate"));
        let text = answer.into_body().bytes().unwrap();
        assert_eq!(text, r#"{"why":"login","line":"a \"line\"\n"}"#);
    }
}
