//! Requests that are mistyped, or come from a client with the wrong settings, fail and change nothing.
//! Ordinary requests that resemble them succeed.

use e2e::web::{Endpoint, Request};
use e2e::{Cluster, Discovery};

const RULE: &str = "<LifecycleConfiguration><Rule><Filter/><Status>Enabled</Status>\
    <Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>";

/// Starts a node with the buckets `cams` and `photos`, and the file `photos/1.jpg`.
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
#[ignore = "end-to-end"]
async fn bucket_in_the_host_is_rejected() {
    let (cluster, endpoint) = one_node("http-hosts").await;
    let at = |host: &str, method, path: &str| Request {
        headers: vec![("host".into(), format!("{host}:50080"))],
        ..endpoint.request(method, path)
    };

    // Groups of calls, from those that the most host names reject to those that the fewest do.
    let calls = |host| {
        let root = |name, value| at(host, "GET", "").query(name, value);
        [
            vec![root("list-type", "2"), root("delimiter", "/"), root("encoding-type", "url")],
            vec![
                root("prefix", "a"),
                root("max-keys", "1000"),
                at(host, "PUT", "new"),
                at(host, "DELETE", "new"),
            ],
            vec![at(host, "GET", ""), root("max-keys", "1"), root("x-id", "ListBuckets")],
            vec![
                at(host, "PUT", "cams"),
                at(host, "PUT", "cams/1.jpg").body("picture"),
                at(host, "GET", "cams/1.jpg"),
                at(host, "GET", "cams").query("list-type", "2"),
                at(host, "DELETE", "cams/1.jpg"),
            ],
        ]
    };

    // Each kind of host, with the number of these groups that it rejects.
    for (hosts, rejected) in [
        (&["10.0.0.1", "[::1]", "localhost", "node1", "node1.local", "node1.example.com", "nas"][..], 0),
        (&["nas.home.lan", "s3.node1.lan", "mistyped.example.com"], 1),
        (&["cams.home.lan", "cams.nas.local", "cams.lan", "cams.example.com", "cams.nas.example.com"], 2),
        (&["mistyped.node1.lan"], 3),
        (&["cams.node1.lan", "cams.node1", "cams.localhost", "cams.10.0.0.1"], 4),
    ] {
        for (group, requests) in hosts.iter().flat_map(|host| calls(host).into_iter().enumerate()) {
            for request in requests {
                let response = endpoint.send(request.clone()).await.unwrap();
                let is_rejected = response.status == 400 && response.text().contains("path-style");
                let is_right = if group < rejected { is_rejected } else { response.status < 300 };
                assert!(is_right, "{request:?}: {response}");
            }
        }
        assert_unchanged(&cluster, &endpoint).await;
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
#[ignore = "end-to-end"]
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
        endpoint.request("PUT", "photos/1.jpg").query("taging", "").body("<Tagging/>"),
        endpoint.request("PUT", "photos/1.jpg").query("partNumber", "2").body("part"),
        endpoint.request("DELETE", "photos/1.jpg").query("uploadid", "7"),
    ]);

    for request in mistyped {
        let response = endpoint.send(request.clone()).await.unwrap();
        assert_eq!(response.status, 400, "{request:?}: {response}");
        assert_eq!(endpoint.send(lifecycle("GET")).await.unwrap().elements("Days"), ["90"], "{request:?}");
    }
    assert_unchanged(&cluster, &endpoint).await;

    // S3's lifecycle rules cannot express a bucket's size limit, so deleting them keeps that limit.
    endpoint.send(lifecycle("DELETE")).await.unwrap().expect("204");
    let post = endpoint.request("POST", "cams/").body(vec![7; 2_000]).with_password(&endpoint.key);
    post.send().await.unwrap().expect("507");
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn own_parameters_are_ignored() {
    let (cluster, endpoint) = one_node("http-parameters").await;
    for (name, value) in [("event", ""), ("camera", "front"), ("_", "1797759492"), ("location", "")] {
        for authorize in [Request::signed, Request::with_password] {
            let request = |method| endpoint.request(method, "cams/1.jpg").query(name, value);
            authorize(request("PUT").body("picture"), &endpoint.key).send().await.unwrap().expect("200");
            assert_eq!(endpoint.get("cams/1.jpg").await.unwrap().text(), "picture");
            authorize(request("DELETE"), &endpoint.key).send().await.unwrap().expect("204");
        }
    }

    // Names that S3 has taken up lately stay a camera's own, and the old ones still leave the file alone.
    let put = |name, body| {
        endpoint.request("PUT", "cams/1.jpg").query(name, "").body(body).with_password(&endpoint.key)
    };
    for name in ["annotation", "encryption"] {
        put(name, name).send().await.unwrap().expect("200");
        assert!(put("tagging", "<Tagging/>").send().await.unwrap().status >= 400);
        assert_eq!(endpoint.get("cams/1.jpg").await.unwrap().text(), name);
    }
    cluster.assert_no_panics();
}
