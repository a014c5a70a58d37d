//! Access keys and buckets, created with the command line, and the nodes' HTTP endpoints.

use std::io;
use std::process::Output;
use std::time::{Duration, Instant};

use bytes::Bytes;
use serde_json::Value;

use super::{AccessKey, Request, Response};
use crate::cluster::Cluster;
use crate::deadline::eventually;
use crate::node::Node;

/// How long a command is retried. Access keys and buckets are available only after a new cluster has raised
/// its feature level.
const READY_LIMIT_S: u64 = 20;
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The HTTP endpoint of one node, with an access key that signs all requests.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// `host:port` for HTTP.
    pub address: String,
    pub key: AccessKey,
}

impl Cluster {
    /// Creates an access key. `extra_args` are further arguments of `key new`, such as the role.
    pub async fn access_key(&self, name: &str, extra_args: &[&str]) -> AccessKey {
        let args = [&["key", "new", name, "-o", "json"], extra_args].concat();
        let output = self.run_until_success(&args).await;
        let json: Value = serde_json::from_slice(&output.stdout)
            .unwrap_or_else(|error| panic!("{args:?} gives no JSON: {error}: {output:?}"));

        // With an empty key, some S3 clients would look for credentials on the network.
        let text = |field: &str| {
            let text = json[field].as_str().filter(|text| !text.is_empty());
            text.unwrap_or_else(|| panic!("{args:?} does not print the {field}")).to_owned()
        };
        AccessKey { id: text("id"), secret: text("secret") }
    }

    /// Creates a bucket.
    pub async fn bucket(&self, name: &str) {
        self.run_until_success(&["bucket", "create", name]).await;
    }

    async fn run_until_success(&self, args: &[&str]) -> Output {
        eventually(
            READY_LIMIT_S,
            &format!("{args:?}"),
            async || self.command(args),
            |output| output.status.success(),
        )
        .await
    }

    /// The endpoint of each node.
    pub fn endpoints(&self, key: &AccessKey) -> Vec<Endpoint> {
        let endpoint = |node: &Node| Endpoint { address: node.http_address(), key: key.clone() };
        self.nodes.iter().map(endpoint).collect()
    }
}

impl Endpoint {
    /// Creates an unsigned request. `path` is a bucket or `BUCKET/KEY`, not percent-encoded.
    pub fn request(&self, method: &'static str, path: &str) -> Request {
        Request::new(&self.address, method, path)
    }

    /// Signs the request and sends it. Like other clients, sends it again when the node says 503, which means
    /// that nothing was done.
    pub async fn send(&self, request: Request) -> io::Result<Response> {
        let deadline = Instant::now() + request.timeout;
        loop {
            let response = request.clone().signed(&self.key).send().await?;
            if response.status != 503 || Instant::now() >= deadline {
                return Ok(response);
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    pub async fn put(&self, path: &str, value: impl Into<Bytes>) -> io::Result<Response> {
        self.send(self.request("PUT", path).body(value)).await
    }

    pub async fn get(&self, path: &str) -> io::Result<Response> {
        self.send(self.request("GET", path)).await
    }

    /// The keys in a bucket that begin with a prefix, without the bucket's name. At most a thousand.
    pub async fn list(&self, bucket: &str, prefix: &str) -> io::Result<Vec<String>> {
        let request = self.request("GET", bucket).query("list-type", "2").query("prefix", prefix);
        let response = self.send(request).await?;
        assert_eq!(response.status, 200, "{response}");
        Ok(response.elements("Key"))
    }
}
