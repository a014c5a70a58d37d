//! Requests that are mistyped, or come from a client with the wrong settings, fail and change nothing.

use e2e::web::{Endpoint, Request};
use e2e::{Cluster, Discovery};

const RULE: &str = "<LifecycleConfiguration><Rule><Filter/><Status>Enabled</Status>\
    <Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>";

/// With the buckets `cams` and `photos`, and the file `photos/1.jpg`.
async fn one_node(test: &str) -> (Cluster, Endpoint) {
    let cluster = Cluster::new(test, 1, Discovery::Alone).serving_http().formed().await;
    cluster.bucket("cams").await;
    cluster.bucket("photos").await;
    let endpoint = cluster.endpoints(&cluster.access_key("laptop", &[]).await).remove(0);
    endpoint.put("photos/1.jpg", "picture").await.unwrap().expect("200");
    (cluster, endpoint)
}

async fn assert_unchanged(cluster: &Cluster, endpoint: &Endpoint) {
    assert_eq!(cluster.cli(&["bucket", "list"], 0), "cams\nphotos\n");
    assert_eq!(endpoint.get("photos/1.jpg").await.unwrap().text(), "picture");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the stage `http`"]
async fn bucket_in_the_host_is_rejected() {
    let (cluster, endpoint) = one_node("http-hosts").await;
    let at = |host: &str, method, path: &str| Request {
        headers: vec![("host".into(), format!("{host}:50080"))],
        ..endpoint.request(method, path)
    };
    let mut rejected = vec![
        at("cams.example.com", "GET", "").query("list-type", "2"),
        at("cams.example.com", "PUT", "copy.jpg").header("x-amz-copy-source", "photos/1.jpg"),
    ];
    for host in ["cams.node1.lan", "cams.node1", "cams.nas.local"] {
        rejected.extend([at(host, "PUT", "photos/1.jpg").body("other"), at(host, "DELETE", "photos/1.jpg")]);
    }
    for host in ["cams.node1.lan", "mistyped.node1.lan", "cams.nas.example.com"] {
        rejected.extend([at(host, "GET", ""), at(host, "PUT", "empty.txt"), at(host, "DELETE", "cams")]);
    }
    for request in rejected {
        let response = endpoint.send(request.clone()).await.unwrap();
        assert!(response.status == 400 && response.text().contains("path-style"), "{request:?}: {response}");
    }
    assert_unchanged(&cluster, &endpoint).await;

    for host in ["node1.local", "s3.node1.lan", "cams.lan", "cams.example.com", "nas.home.lan", "10.0.0.1"] {
        for (method, path) in [("GET", ""), ("PUT", "new"), ("GET", "photos/1.jpg")] {
            endpoint.send(at(host, method, path)).await.unwrap().expect("200");
        }
        endpoint.send(at(host, "DELETE", "new")).await.unwrap().expect("204");
    }
    for host in ["files.node1.lan", "cams.home.example.com"] {
        for (method, path) in [("PUT", "cams"), ("PUT", "cams/1.jpg"), ("GET", "photos")] {
            endpoint.send(at(host, method, path)).await.unwrap().expect("200");
        }
    }
    at("cams.node1.lan", "GET", "photos/1.jpg")
        .with_password(&endpoint.key)
        .send()
        .await
        .unwrap()
        .expect("200");
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the stage `http`"]
async fn mistyped_request_changes_nothing() {
    let (cluster, endpoint) = one_node("http-typos").await;
    let lifecycle = |method| endpoint.request(method, "cams").query("lifecycle", "");
    endpoint.send(lifecycle("PUT").body(RULE.replace("30", "90"))).await.unwrap().expect("200");
    cluster.cli(&["bucket", "set", "cams", "--max", "1kb"], 0);

    let typos = [
        ("Enabled", "enabled"),
        ("30", "3O"),
        ("<Days>30</Days>", ""),
        ("<Filter/>", "<Filter>tmp/</Filter>"),
        ("<Filter/>", "<Filter><Prefx>tmp/</Prefx></Filter>"),
        ("<Filter/>", "<Prefix><![CDATA[tmp/]]></Prefix>"),
        ("<Rule>", "<Prefix>tmp/</Prefix><Rule>"),
        (RULE, ""),
    ];
    let mut mistyped = typos.map(|(right, wrong)| lifecycle("PUT").body(RULE.replace(right, wrong))).to_vec();
    mistyped.extend([
        endpoint.request("DELETE", "cams").query("lifecyle", ""),
        lifecycle("DELETE").query("id", "other"),
        endpoint.request("PUT", "photos/1.jpg").query("lifecycle", "").body(RULE),
        endpoint.request("PUT", "photos/1.jpg").query("partNumber", "2").body("part"),
        endpoint.request("DELETE", "photos/1.jpg").query("uploadid", "7"),
    ]);
    for request in mistyped {
        let response = endpoint.send(request.clone()).await.unwrap();
        assert_eq!(response.status, 400, "{request:?}: {response}");
        assert_eq!(endpoint.send(lifecycle("GET")).await.unwrap().elements("Days"), ["90"], "{request:?}");
    }
    assert_unchanged(&cluster, &endpoint).await;

    // S3 does not know the size of a bucket, so that rule stays.
    endpoint.send(lifecycle("DELETE")).await.unwrap().expect("204");
    let post = endpoint.request("POST", "cams/").body(vec![7; 2_000]).with_password(&endpoint.key);
    post.send().await.unwrap().expect("507");
    cluster.assert_no_panics();
}
