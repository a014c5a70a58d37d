//! CORS rules apply only to signed requests, and are part of backups.

use e2e::web::{Endpoint, Request};
use e2e::{Cluster, Discovery};

const APP: &str = "http://app.home.arpa";
const ALLOW_ORIGIN: &str = "access-control-allow-origin";

/// Lets this origin send `GET` and `PUT` with any headers to the bucket `cams`.
pub async fn allow(endpoint: &Endpoint, origin: &str) {
    let rules = format!(
        "<CORSConfiguration><CORSRule><AllowedOrigin>{origin}</AllowedOrigin><AllowedHeader>*</AllowedHeader>\
         <AllowedMethod>GET</AllowedMethod><AllowedMethod>PUT</AllowedMethod>\
         <ExposeHeader>ETag</ExposeHeader></CORSRule></CORSConfiguration>"
    );
    endpoint.send(endpoint.request("PUT", "cams").query("cors", "").body(rules)).await.unwrap().expect("200");
}

async fn is_allowed(endpoint: &Endpoint, origin: &str) -> bool {
    let preflight = endpoint.request("OPTIONS", "cams/1").header("origin", origin);
    let response = preflight.header("access-control-request-method", "PUT").send().await.unwrap();
    response.expect_one_of(&["200", "403 AccessForbidden"]).header(ALLOW_ORIGIN) == Some(origin)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn rules_are_replicated_and_restored() {
    let cluster = Cluster::new("http-cors", 3, Discovery::Peers).serving_http().formed().await;
    let key = cluster.access_key("app", &[]).await;
    cluster.bucket("cams").await;
    let endpoints = cluster.endpoints(&key);
    let first = &endpoints[0];

    for (at, endpoint) in endpoints.iter().enumerate() {
        allow(endpoint, &format!("{APP}:{at}")).await;
        assert!(is_allowed(&endpoints[(at + 1) % 3], &format!("{APP}:{at}")).await);
    }
    allow(first, APP).await;
    assert!(!is_allowed(first, "http://other.home.arpa").await);

    let get = || -> Request { first.request("GET", "cams/1").header("origin", APP) };
    let signed = first.send(get()).await.unwrap().expect("404 NoSuchKey");
    assert_eq!(signed.header(ALLOW_ORIGIN), Some(APP), "errors are readable too");
    assert_eq!(signed.header("access-control-allow-credentials"), None);
    assert_eq!(
        get().with_password(&key).send().await.unwrap().expect("404 NoSuchKey").header(ALLOW_ORIGIN),
        None
    );

    let dir = cluster.path().join("backup");
    let dir = dir.to_str().unwrap();
    cluster.cli(&["set", "cams/1", "one"], 0);
    cluster.cli(&["backup", dir], 0);
    cluster.cli(&["delete", "cams/1"], 0);
    cluster.cli(&["bucket", "delete", "cams"], 0);
    cluster.bucket("cams").await;
    assert!(!is_allowed(first, APP).await);
    cluster.cli(&["restore", dir], 0);
    assert!(is_allowed(first, APP).await);

    allow(first, "http://newer.home.arpa").await;
    cluster.cli(&["restore", dir], 0);
    assert!(!is_allowed(first, APP).await);
    cluster.cli(&["restore", "--overwrite", "--prefix", "cams/1", dir], 0);
    assert!(!is_allowed(first, APP).await, "one file does not bring the rules of all others");
    cluster.cli(&["restore", "--overwrite", dir], 0);
    assert!(is_allowed(first, APP).await);
    cluster.assert_no_panics();
}
