//! Truncated and endless bodies store nothing, and each invalid request gets the error code that S3 uses.

use std::time::Duration;

use bytes::Bytes;
use e2e::web::{Endpoint, Request};
use e2e::{Cluster, Discovery, Noise, within};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

const MIB: u64 = 1 << 20;
/// A node's limit on concurrent uploads.
const SILENT_CLIENTS: usize = 8;
/// A node drops a silent client after a minute. A waiting upload may time out once and be retried.
const AFTER_SILENT_CLIENTS: Duration = Duration::from_secs(150);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn truncated_or_endless_body_stores_nothing() {
    let cluster = Cluster::new("http-bodies", 3, Discovery::Peers).serving_http().formed().await;
    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("cams").await;
    let endpoints = cluster.endpoints(&key);

    let mut silent = Vec::new();
    for number in 0..SILENT_CLIENTS {
        let mut request =
            endpoints[0].request("PUT", &format!("cams/silent/{number}")).body(noise(1, 300_000));
        request.claimed = Some(MIB);
        let request = request.signed(&key);
        let mut socket = TcpStream::connect(&request.address).await.unwrap();
        socket.write_all(request.head().as_bytes()).await.unwrap();
        socket.write_all(&request.body[0]).await.unwrap();
        silent.push(socket);
    }

    for (number, bytes) in [1_000, 300_000, 3 * MIB].into_iter().enumerate() {
        for endpoint in &endpoints[1..] {
            let broken = |by: &str| {
                let path = format!("cams/broken/{number}-{by}");
                let mut request = endpoint.request("PUT", &path).body(noise(2, bytes));
                request.claimed = Some(bytes + 1);
                request
            };
            for request in [broken("signed").signed(&key), broken("password").with_password(&key)] {
                // The node may answer, or end the connection as well.
                if let Ok(response) = request.send().await {
                    assert!(response.status >= 400, "a body that broke off: {response}");
                }
            }
        }
    }

    // The node must stop reading long before the end, because an XML body has a size limit.
    let mut endless = endpoints[1].request("POST", "cams").query("delete", "");
    endless.body = vec![noise(3, MIB); 1_024];
    if let Ok(response) = endless.signed(&key).send().await {
        assert!(response.status >= 400, "an endless request: {response}");
    }
    let long = endpoints[1].request("GET", "cams/none").header("x-amz-meta-long", &"x".repeat(4 << 20));
    if let Ok(response) = long.signed(&key).send().await {
        assert!(response.status >= 400, "an endless header: {response}");
    }

    // Silent clients delay the others at their node only until they time out.
    let mut late = endpoints[0].request("PUT", "cams/late.jpg").body(noise(4, 300_000));
    late.timeout = AFTER_SILENT_CLIENTS;
    let late =
        within(AFTER_SILENT_CLIENTS.as_secs(), "an upload beside silent ones", endpoints[0].send(late)).await;
    late.unwrap().expect("200");
    drop(silent);

    for endpoint in &endpoints {
        assert_eq!(endpoint.list("cams", "").await.unwrap(), ["late.jpg"]);
    }
    for node in &cluster.nodes {
        node.assert_little_memory();
    }
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn errors_have_s3_codes() {
    let cluster = Cluster::new("http-mistakes", 3, Discovery::Peers).serving_http().formed().await;
    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("cams").await;
    let endpoints = cluster.endpoints(&key);
    endpoints[0].put("cams/a/b", "value").await.unwrap().expect("200");

    for (endpoint, number) in endpoints.iter().zip(0..) {
        for (request, expected) in mistakes(endpoint) {
            let what = format!("{} {} {:?}", request.method, request.path, request.query);
            let response = endpoint.send(request).await.unwrap_or_else(|error| panic!("{what}: {error}"));
            assert_eq!(response.verdict(), expected, "{what}: {response}");
        }

        // An encoded slash is a slash.
        let mut encoded = endpoint.request("GET", "");
        encoded.path = "/cams/a%2Fb".into();
        assert_eq!(encoded.with_password(&endpoint.key).send().await.unwrap().expect("200").text(), "value");

        // Deleting a missing key is not an error.
        endpoint.send(endpoint.request("DELETE", "cams/none")).await.unwrap().expect("204");

        // Special characters in a name are taken literally.
        let odd = format!("cams/odd/{number} ü+&%2F?#'\"<>\\..");
        endpoint.put(&odd, "odd").await.unwrap().expect("200");
        for other in &endpoints {
            assert_eq!(other.get(&odd).await.unwrap().expect("200").text(), "odd", "{odd}");
        }
    }

    assert_eq!(endpoints[1].list("cams", "a").await.unwrap(), ["a/b"]);
    assert_eq!(endpoints[1].list("cams", "").await.unwrap().len(), 1 + endpoints.len());
    cluster.assert_no_panics();
}

fn mistakes(endpoint: &Endpoint) -> Vec<(Request, &'static str)> {
    let get = |path: &str| endpoint.request("GET", path);
    let put = |path: &str| endpoint.request("PUT", path).body("value");
    let post = |path: &str, query: &str| endpoint.request("POST", path).query(query, "");
    let long = "x".repeat(1_025);
    vec![
        (get("cams/none"), "404 NoSuchKey"),
        (get("none/a"), "404 NoSuchBucket"),
        (get("none").query("list-type", "2"), "404 NoSuchBucket"),
        (endpoint.request("HEAD", "none"), "404"),
        (put("none/a"), "404 NoSuchBucket"),
        (post("none/a", "uploads"), "404 NoSuchBucket"),
        (endpoint.request("PUT", "No"), "400 InvalidBucketName"),
        (endpoint.request("DELETE", "cams"), "409 BucketNotEmpty"),
        (put(&format!("cams/{long}")), "400 KeyTooLongError"),
        (get("cams/a/b").header("range", "bytes=5-"), "416 InvalidRange"),
        (get("cams/a/b").header("if-match", "\"0\""), "412 PreconditionFailed"),
        (put("cams/a/b").header("if-none-match", "*"), "412 PreconditionFailed"),
        (put("cams/a/b").header("if-match", "\"0\""), "412 PreconditionFailed"),
        (put("cams/a/b").header("content-md5", "AAAAAAAAAAAAAAAAAAAAAA=="), "400 BadDigest"),
        (put("cams/a/b").header("x-amz-checksum-crc32", "AAAAAA=="), "400 BadDigest"),
        (put("cams/a/b").query("partNumber", "1").query("uploadId", "7"), "404 NoSuchUpload"),
        (post("cams", "delete").body("no XML"), "400 MalformedXML"),
        (get("cams").query("accelerate", ""), "501 NotImplemented"),
    ]
}

fn noise(seed: u64, bytes: u64) -> Bytes {
    Noise::new(seed, bytes).into_bytes()
}
