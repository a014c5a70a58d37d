//! Records refused uploads for the alert about cameras.
//!
//! Each kind of request is authenticated in a different place, and only the listener sees every response. So
//! a request carries an [`Uploader`], which brings the sender's identity back to the listener.

use std::sync::{Arc, OnceLock};

use hyper::{Response, StatusCode};
use s3s::Body;
use store::{AccessKey, Principal, Store};

/// The sender of a request; empty until the request is authenticated. Clones share the value.
#[derive(Clone, Default)]
pub struct Uploader(Arc<OnceLock<Principal>>);

impl Uploader {
    /// Records the access key that the request was authenticated with. Only the first call has an effect.
    pub fn identify(&self, key: &AccessKey) {
        self.0.get_or_init(|| Principal::Key(key.clone()));
    }

    /// Records a refused upload to `path`, if the response is an error and the sender is identified.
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

/// Extracts the message from an error response in S3's XML. Plain text is returned unchanged.
fn error_message(body: &str) -> &str {
    let in_xml = body.split_once("<Message>").and_then(|(_, rest)| rest.split_once("</Message>"));
    in_xml.map_or(body, |(message, _)| message)
}
