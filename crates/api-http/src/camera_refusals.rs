//! Counts refused uploads for the alert about cameras. Each kind of request is authenticated in another place, and only
//! the listener sees every response, so the request carries an [`Uploader`] from the one to the other.

use std::sync::{Arc, OnceLock};

use hyper::{Response, StatusCode};
use s3s::Body;
use store::{AccessKey, Principal, Store};

/// Who sends a request, once that is proven.
#[derive(Clone, Default)]
pub struct Uploader(Arc<OnceLock<Principal>>);

impl Uploader {
    pub fn identify(&self, key: &AccessKey) {
        self.0.get_or_init(|| Principal::Key(key.clone()));
    }

    pub fn record_if_refused(&self, store: &Store, path: &str, response: &Response<Body>) {
        let status = response.status();
        // A client that sends a condition expects that it may be false.
        let is_refusal = status >= StatusCode::BAD_REQUEST && status != StatusCode::PRECONDITION_FAILED;
        if !is_refusal {
            return;
        }
        let Some(principal) = self.0.get() else { return };
        let body = response.body().bytes().unwrap_or_default();
        let cause = format!("HTTP {}: {}", status.as_u16(), error_message(&String::from_utf8_lossy(&body)));
        store::record_refusal(store.node(), principal, path.trim_start_matches('/').as_bytes(), &cause);
    }
}

/// The message of an error in S3's XML or in plain text.
fn error_message(body: &str) -> &str {
    let in_xml = body.split_once("<Message>").and_then(|(_, rest)| rest.split_once("</Message>"));
    in_xml.map_or(body, |(message, _)| message)
}
