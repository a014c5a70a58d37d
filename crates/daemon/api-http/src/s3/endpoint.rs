//! Builds the URLs of objects from the scheme and host by which the client has reached this node.

use hyper::{HeaderMap, header::HOST};

use crate::parse::percent::encoded;

/// The scheme and host of a request. Empty if it names no host, so that URLs are relative.
#[derive(Clone, Debug, Default)]
pub struct Endpoint(String);

impl Endpoint {
    pub fn of(is_encrypted: bool, headers: &HeaderMap) -> Endpoint {
        let scheme = if is_encrypted { "https" } else { "http" };
        let host = headers.get(HOST).and_then(|host| host.to_str().ok());
        Endpoint(host.map(|host| format!("{scheme}://{host}")).unwrap_or_default())
    }

    pub fn url(&self, bucket: &str, name: &str) -> String {
        format!("{}/{}/{}", self.0, encoded(bucket), encoded(name))
    }
}
