//! An access key grants only what its role and prefix allow, however the path is encoded.

use e2e::web::{AccessKey, Endpoint};
use e2e::{Cluster, Discovery};

const DENIED: &str = "403 AccessDenied";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn role_and_prefix_are_enforced() {
    let cluster = Cluster::new("http-roles", 3, Discovery::Peers).serving_http().formed().await;
    let owner = cluster.access_key("owner", &[]).await;
    let viewer = cluster.access_key("viewer", &["--role", "read", "--prefix", "cams/front/"]).await;
    let camera = cluster.access_key("camera", &["--role", "add", "--prefix", "cams/front/"]).await;
    cluster.bucket("cams").await;
    cluster.bucket("diary").await;
    let endpoints = cluster.endpoints(&owner);
    for path in ["cams/front/1.jpg", "cams/back/1.jpg", "diary/today"] {
        endpoints[0].put(path, path.to_owned()).await.unwrap().expect("200");
    }

    for (number, owner) in endpoints.iter().enumerate() {
        let by = |key: &AccessKey| Endpoint { key: key.clone(), ..owner.clone() };
        read_only(&by(&viewer)).await;
        store_only(&by(&camera), &format!("cams/front/by-{number}.jpg")).await;
    }

    // Each camera's picture, and whatever the traversal attempts stored inside the camera's folder.
    let everything = endpoints[0].list("cams", "").await.unwrap();
    for number in 0..endpoints.len() {
        assert!(everything.contains(&format!("front/by-{number}.jpg")), "{everything:?}");
    }
    let elsewhere: Vec<_> = everything.iter().filter(|name| !name.starts_with("front/")).collect();
    assert_eq!(elsewhere, ["back/1.jpg"], "a camera wrote outside of its folder");
    assert_eq!(endpoints[0].list("diary", "").await.unwrap(), ["today"]);
    for path in ["cams/front/1.jpg", "cams/back/1.jpg", "diary/today"] {
        assert_eq!(endpoints[1].get(path).await.unwrap().expect("200").text(), path);
    }
    cluster.assert_no_panics();
}

async fn read_only(endpoint: &Endpoint) {
    endpoint.get("cams/front/1.jpg").await.unwrap().expect("200");
    // The responses do not reveal which keys exist outside the prefix.
    for path in ["cams/back/1.jpg", "cams/back/none.jpg", "diary/today", "diary/none", "none/none"] {
        endpoint.get(path).await.unwrap().expect(DENIED);
    }
    endpoint.put("cams/front/2.jpg", "x").await.unwrap().expect(DENIED);
    endpoint.put("cams/front/1.jpg", "x").await.unwrap().expect(DENIED);
    endpoint.send(endpoint.request("DELETE", "cams/front/1.jpg")).await.unwrap().expect(DENIED);
    endpoint
        .send(endpoint.request("POST", "cams/front/3.jpg").query("uploads", ""))
        .await
        .unwrap()
        .expect(DENIED);

    let listed = endpoint.list("cams", "").await.unwrap();
    assert!(listed.iter().all(|name| name.starts_with("front/")), "{listed:?}");
    let other = endpoint.request("GET", "diary").query("list-type", "2");
    endpoint.send(other).await.unwrap().expect_one_of(&[DENIED, "404 NoSuchBucket"]);
    let buckets = endpoint.get("").await.unwrap().expect("200");
    assert_eq!(buckets.elements("Name"), ["cams"], "{buckets}");
}

async fn store_only(endpoint: &Endpoint, path: &str) {
    endpoint.put(path, "new").await.unwrap().expect("200");
    endpoint.put(path, "newer").await.unwrap().expect_one_of(&[DENIED, "412 PreconditionFailed"]);
    endpoint.get(path).await.unwrap().expect(DENIED);
    endpoint.send(endpoint.request("DELETE", path)).await.unwrap().expect(DENIED);
    endpoint.send(endpoint.request("GET", "cams").query("list-type", "2")).await.unwrap().expect(DENIED);
    endpoint.put("cams/back/2.jpg", "x").await.unwrap().expect(DENIED);
    endpoint.put("diary/tomorrow", "x").await.unwrap().expect(DENIED);
    let copy = endpoint.request("PUT", "cams/front/copy").header("x-amz-copy-source", "/diary/today");
    endpoint.send(copy).await.unwrap().expect(DENIED);

    // A path may look as if it led out of the folder. It may be refused, or be the name of a key in the
    // folder.
    for path in [
        "/cams/front/../back/2.jpg",
        "/cams/front/%2e%2e/back/2.jpg",
        "/cams/front%2F..%2Fback%2F2.jpg",
        "/cams/front/..%2f..%2Fdiary/tomorrow",
        "//cams/back/2.jpg",
        "/cams//back/2.jpg",
        "/cams%2Fback/2.jpg",
        "/./cams/back/2.jpg",
    ] {
        let mut request = endpoint.request("PUT", "").body("sneaked");
        request.path = path.into();
        for request in [request.clone().with_password(&endpoint.key), request.signed(&endpoint.key)] {
            let response = request.send().await.unwrap_or_else(|error| panic!("{path}: {error}"));
            println!("{path}: {}", response.verdict());
            assert!(response.status < 500, "{path}: {response}");
        }
    }
}
