//! `GET /BUCKET/KEY?wait=60s`: a read that is delayed until it has something new to say.
//!
//! With `If-None-Match` it waits while the key has that ETag, and without it while the key is absent. The
//! condition is on the key's state and not on an event, so a client misses nothing between two requests, at
//! whichever nodes. After the wait, the request is answered like any other.

use std::time::Duration;

use hyper::{Method, Request, Uri};
use s3s::{S3ErrorCode, S3Result, dto::ETagCondition, s3_error};
use store::{Handle, Key, WatchedKeys, optional};

use super::{latest, parameters, paths};
use crate::{
    errors::to_s3,
    s3::{etag, etags, matches_any},
};

/// The longest wait. A client that has gone away keeps its place for that long, because a closed connection
/// looks like one whose client only sends no more.
const WAIT_MAX: Duration = Duration::from_secs(600);

/// What a read waits for.
pub struct Wait {
    pub timeout: Duration,
    uri: Uri,
    /// The URL's path as a key.
    key: String,
    /// The versions that the client has; empty if it waits for the key to appear.
    known: Vec<ETagCondition>,
}

impl Wait {
    /// Returns whether a request asks to wait, validly or not.
    pub fn is_requested<B>(request: &Request<B>) -> bool {
        matches!(*request.method(), Method::GET | Method::HEAD)
            && parameters::find(request.uri(), "wait").is_some()
    }

    /// Parses the wait of a request; `None` if it asks for none.
    pub fn of<B>(request: &Request<B>) -> S3Result<Option<Wait>> {
        if !Wait::is_requested(request) {
            return Ok(None);
        }

        let uri = request.uri().clone();
        let timeout = parameters::duration(&uri, "wait")?.filter(|timeout| *timeout <= WAIT_MAX);
        let timeout = timeout.ok_or_else(|| {
            s3_error!(
                InvalidArgument,
                "wait must be at most {}m; ask again after that",
                WAIT_MAX.as_secs() / 60
            )
        })?;
        let key = paths::path(&uri).filter(|path| path.contains('/') && !path.ends_with('/'));
        let key =
            key.ok_or_else(|| s3_error!(InvalidArgument, "wait needs one key, or a folder's latest"))?;

        // `curl --etag-compare` sends an empty ETag until it has saved one.
        let mut known = etags(request.headers(), "if-none-match")?.unwrap_or_default();
        known.retain(|item| item.as_etag().is_none_or(|etag| !etag.value().is_empty()));
        Ok(Some(Wait { timeout, uri, key, known }))
    }

    /// The keys whose changes can end the wait.
    pub fn watched_keys(&self) -> WatchedKeys {
        match latest::folder_of(&self.key) {
            Some(folder) => WatchedKeys::Folder(folder.to_owned()),
            None => WatchedKeys::Key(self.key.clone()),
        }
    }

    /// Returns whether the key differs from what the client knows.
    pub async fn is_over(&self, store: &Handle) -> S3Result<bool> {
        let key = match latest::find(store, &self.uri).await {
            Err(error) if *error.code() == S3ErrorCode::NoSuchKey => return Ok(!self.known.is_empty()),
            picture => picture?.unwrap_or_else(|| self.key.clone()),
        };
        let key = Key::new(key).map_err(|_| s3_error!(KeyTooLongError, "the key is too long"))?;

        Ok(match optional(store.find(&key).await).map_err(to_s3)? {
            Some(object) => !matches_any(&self.known, &etag(&object.record)),
            None => !self.known.is_empty(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait_of(method: Method, url: &str, known: &str) -> S3Result<Option<Wait>> {
        let request = Request::builder().method(method).uri(url).header("if-none-match", known);
        Wait::of(&request.body(()).unwrap())
    }

    #[test]
    fn a_wait_is_bounded_and_names_one_key() {
        let read = |url| wait_of(Method::GET, url, "*");
        assert_eq!(read("/a/b?wait=10m").unwrap().unwrap().timeout, WAIT_MAX);
        for wrong in ["/a/b?wait=601s", "/a/b?wait=60", "/a/b?wait", "/a/b/?values&wait=1s", "/a?wait=1s"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }

        assert!(wait_of(Method::PUT, "/a/b?wait=true", "*").unwrap().is_none());
    }

    #[test]
    fn an_empty_etag_is_none() {
        let known = |header| wait_of(Method::GET, "/a/b?wait=1s", header).unwrap().unwrap().known.len();
        assert_eq!(["", "\"\"", "\"abc\"", "*"].map(known), [0, 0, 1, 1]);
    }
}
