//! The parameters `ttl`, `wait` and `values` of plain requests.

use std::time::Duration;

use e2e::web::{Endpoint, Request, Response};
use e2e::{Cluster, Discovery, eventually};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::task::{JoinHandle, JoinSet};

use crate::pictures::png::view;

const INLINE_BYTES: usize = 64 << 10;
const WAITERS_MAX: usize = 512;

/// Starts nodes with the bucket `home`, and returns their endpoints with an access key for everything.
async fn start(test: &str, nodes: usize) -> (Cluster, Vec<Endpoint>) {
    let discovery = if nodes == 1 { Discovery::Alone } else { Discovery::Peers };
    let cluster = Cluster::new(test, nodes, discovery).serving_http().serving_metrics().formed().await;
    cluster.bucket("home").await;
    let endpoints = cluster.endpoints(&cluster.access_key("things", &[]).await);
    (cluster, endpoints)
}

/// Builds a request with a password. `url` may have a query, and is sent as it is.
fn plain(endpoint: &Endpoint, method: &'static str, url: &str) -> Request {
    let (path, query) = url.split_once('?').unwrap_or((url, ""));
    let pairs = query
        .split('&')
        .filter(|pair| !pair.is_empty())
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    let query = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let request = endpoint.request(method, path).with_password(&endpoint.key);
    Request { query, timeout: Duration::from_secs(120), ..request }
}

async fn send(request: Request) -> Response {
    request.send().await.unwrap()
}

/// Stores a value, and returns its ETag.
async fn put(endpoint: &Endpoint, url: &str, value: impl Into<Vec<u8>>) -> String {
    let request = plain(endpoint, "PUT", url).body(value.into());
    let stored =
        eventually(30, "the value is stored", || send(request.clone()), |response| response.status < 500);
    stored.await.expect("200").header("etag").unwrap().into()
}

/// Starts a request that waits, and returns once the node holds it.
async fn start_waiting(cluster: &Cluster, node: usize, request: Request) -> JoinHandle<Response> {
    let before = watchers(cluster, node).await;
    let waiter = tokio::spawn(send(request));
    eventually(30, "the request waits", || watchers(cluster, node), |count| *count > before).await;
    waiter
}

async fn watchers(cluster: &Cluster, node: usize) -> usize {
    let metrics = send(Request::new(&cluster.nodes[node].metrics_address(), "GET", "metrics")).await.text();
    metrics.lines().find_map(|line| line.strip_prefix("rusty_kv_watchers ")).unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_value_with_a_ttl_keeps_its_headers_and_expires() {
    let (cluster, endpoints) = start("http-ttl", 3).await;
    let follower = &endpoints[cluster.followers(cluster.settled().await)[0]];
    let claim =
        || plain(follower, "PUT", "home/claim?ttl=1h&camera=7").header("content-type", "text/x-claim");

    let first = send(claim().header("if-none-match", "*").body("pi1")).await.expect("200");
    send(claim().header("if-none-match", "*").body("pi2")).await.expect_one_of(&["412"]);
    send(claim().header("if-match", "\"other\"").body("pi2")).await.expect_one_of(&["412"]);
    let etag = first.header("etag").unwrap();
    send(claim().header("if-match", etag).body(vec![b'1'; INLINE_BYTES])).await.expect("200");

    let read = send(plain(follower, "HEAD", "home/claim")).await.expect("200");
    assert_eq!(read.header("content-type"), Some("text/x-claim"));
    assert!((3_500..=3_600).contains(&read.header("x-ttl").unwrap().parse::<u32>().unwrap()));
    let kept = send(plain(follower, "POST", "-/keep?key=home/claim")).await.expect("400");
    assert!(kept.text().contains("expires"));

    put(follower, "home/claim", "for ever").await;
    assert_eq!(send(plain(follower, "GET", "home/claim")).await.header("x-ttl"), None);
    let etag = put(follower, "home/claim?ttl=2s", "short").await;
    send(plain(follower, "GET", "home/claim?wait=1m").header("if-none-match", &etag))
        .await
        .expect_one_of(&["404"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_restarted_follower_tells_the_time_that_is_left() {
    const AWAY_S: u64 = 4;

    let (mut cluster, endpoints) = start("http-ttl-restart", 3).await;
    let follower = cluster.followers(cluster.settled().await)[0];
    put(&endpoints[follower], "home/claim?ttl=1h", "pi1").await;
    cluster.nodes[follower].kill();
    tokio::time::sleep(Duration::from_secs(AWAY_S)).await;
    cluster.nodes[follower].start();
    let leader = cluster.settled().await;

    let left_s = async |node: usize| -> u64 {
        let read = send(plain(&endpoints[node], "HEAD", "home/claim")).await.expect("200");
        read.header("x-ttl").unwrap().parse().unwrap()
    };
    let at_leader_s = left_s(leader).await;
    let at_follower_s = left_s(follower).await;
    assert!((3_500..=at_leader_s).contains(&at_follower_s), "{at_follower_s} s, not {at_leader_s} s");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_ttl_that_cannot_apply_stores_nothing() {
    let (cluster, endpoints) = start("http-ttl-refused", 1).await;
    let things = &endpoints[0];
    let adder = &cluster.endpoints(&cluster.access_key("adder", &["--role", "add"]).await)[0];

    for (request, status, says) in [
        (plain(things, "PUT", "home/a?ttl=30").body("1"), 400, "add a unit"),
        (plain(things, "PUT", "home/a?ttl=30s").body(vec![1; INLINE_BYTES + 1]), 400, "retention rule"),
        (plain(things, "PUT", "home/a.mp4?ttl=30s").body("1"), 400, "retention rule"),
        (plain(things, "PUT", "home/now?ttl=30s").body(view(0, 0)), 400, "retention rule"),
        (plain(things, "POST", "home/?ttl=30s").body(view(0, 0)), 400, "only to a PUT"),
        (plain(things, "PUT", "home/a?ttl=30s").header("x-amz-copy-source", "home/b"), 400, "only to a PUT"),
        (
            things.request("PUT", "home/a").query("ttl", "30s").body("1").signed(&things.key),
            400,
            "with a password",
        ),
        (plain(things, "PUT", "-/upload?key=home/a&ttl=30s").body("1"), 400, "only to a PUT"),
        (plain(things, "PUT", "home/a?partNumber=1&uploadId=1&ttl=30s").body("1"), 400, "only to a PUT"),
        (plain(things, "PUT", "nowhere/a?ttl=30s").body("1"), 404, "bucket create"),
        (plain(adder, "PUT", "home/a?ttl=30s").body("1"), 403, "role add"),
    ] {
        let response = send(request.clone()).await;
        assert!(
            response.status == status && response.text().contains(says),
            "{}: {response:?}",
            request.head()
        );
    }
    assert_eq!(cluster.command(&["list"]).stdout, b"");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_wait_ends_at_a_change_also_across_an_election() {
    let (mut cluster, endpoints) = start("http-wait", 3).await;
    let leader = cluster.settled().await;
    let [asked, other] = cluster.followers(leader)[..] else { unreachable!() };
    let (lamp, switch) = (&endpoints[asked], &endpoints[other]);
    let changed = |url, etag: &str| plain(lamp, "GET", url).header("if-none-match", etag);

    send(plain(lamp, "GET", "home/lamp?wait=200ms")).await.expect_one_of(&["404"]);
    let appeared = start_waiting(&cluster, asked, plain(lamp, "GET", "home/lamp?wait=1m")).await;
    put(switch, "home/lamp2", "another key").await;
    let on = put(switch, "home/lamp", "on").await;
    assert_eq!(appeared.await.unwrap().expect("200").text(), "on");
    send(changed("home/lamp?wait=200ms", &on)).await.expect_one_of(&["304"]);

    // A picture that is large, and the first of its folder.
    let first = start_waiting(&cluster, asked, plain(lamp, "GET", "home/door/latest?wait=1m")).await;
    let etag = put(switch, "home/door/1.png", [view(0, 0), vec![0; INLINE_BYTES]].concat()).await;
    assert_eq!(first.await.unwrap().expect("200").header("etag"), Some(&*etag));

    let next = start_waiting(&cluster, asked, changed("home/door/latest?wait=1m", &etag)).await;
    let switched = start_waiting(&cluster, asked, changed("home/lamp?wait=1m", &on)).await;
    put(switch, "home/lamp", "on").await;
    put(switch, "home/door/note.txt", "no picture").await;
    cluster.nodes[leader].kill();
    let off = put(switch, "home/lamp", "off").await;
    put(switch, "home/door/2.png", view(0, 1)).await;
    assert_eq!(switched.await.unwrap().expect("200").text(), "off");
    assert_eq!(next.await.unwrap().expect("200").header("content-location"), Some("/home/door/2.png"));

    // A board that is cut off must not go on saying that nothing changes.
    let alone = start_waiting(&cluster, asked, changed("home/lamp?wait=10m", &off)).await;
    cluster.nodes[other].kill();
    alone.await.unwrap().expect("503");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn waiters_are_bounded_and_hold_up_nobody() {
    let (mut cluster, endpoints) = start("http-waiters", 1).await;
    let things = &endpoints[0];
    let guest = &cluster.endpoints(&cluster.access_key("guest", &["--role", "read"]).await)[0];
    let lamp = |endpoint| plain(endpoint, "GET", "home/lamp?wait=10m");

    let revoked = start_waiting(&cluster, 0, lamp(guest)).await;
    let mut waiters = JoinSet::new();
    while waiters.len() + 1 < WAITERS_MAX {
        // In groups that the request queue has room for.
        for _ in 0..(WAITERS_MAX - 1 - waiters.len()).min(100) {
            waiters.spawn(send(lamp(things)));
        }
        eventually(60, "all wait", || watchers(&cluster, 0), |count| *count == waiters.len() + 1).await;
    }
    assert!(send(lamp(things)).await.expect("503").text().contains("wait for changes"));

    put(things, "home/clip.bin", vec![1; 4 * INLINE_BYTES]).await;
    assert_eq!(send(plain(things, "GET", "home/clip.bin")).await.body.len(), 4 * INLINE_BYTES);

    // There are more waiters than the queue, or the permits for downloads, have room for.
    cluster.cli(&["key", "revoke", "guest"], 0);
    put(things, "home/lamp", vec![2; 2 * INLINE_BYTES]).await;
    revoked.await.unwrap().expect("401");
    for response in waiters.join_all().await {
        assert_eq!(response.expect("200").body.len(), 2 * INLINE_BYTES);
    }

    let at_the_stop = start_waiting(&cluster, 0, plain(things, "GET", "home/absent?wait=10m")).await;
    cluster.nodes[0].stop(Signal::TERM);
    at_the_stop.await.unwrap().expect("503");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn values_come_in_bounded_pages() {
    let (cluster, endpoints) = start("http-values", 1).await;
    let things = &endpoints[0];
    let pages = async |endpoint: &Endpoint, first: &str| {
        let mut pages: Vec<Vec<Value>> = Vec::new();
        let mut next = Some(first.to_owned());
        while let Some(url) = next {
            let page: Value =
                serde_json::from_slice(&send(plain(endpoint, "GET", &url[1..])).await.expect("200").body)
                    .unwrap();
            pages.push(page["items"].as_array().unwrap().clone());
            next = page["next"].as_str().map(String::from);
        }
        pages
    };

    let etag = put(things, "home/kinds/a b&ä+", "21,5 °C\n").await;
    put(things, "home/kinds/binary?ttl=1h", [0, 255]).await;
    put(things, "home/kinds/deep/large", vec![b'a'; INLINE_BYTES + 1]).await;
    put(things, "home/kinds2", "outside").await;
    let kinds = pages(things, "/home/kinds/?values&limit=1").await.concat();
    assert_eq!(kinds[0], json!({"key": "home/kinds/a b&ä+", "value": "21,5 °C\n", "size": 9, "etag": etag}));
    assert_eq!([&kinds[1]["value"], &kinds[1]["encoding"]], ["AP8=", "base64"]);
    assert!(kinds[1]["ttl"].as_u64().is_some_and(|ttl| ttl > 3_500));
    assert_eq!([&kinds[2]["value"], &kinds[2]["size"]], [&Value::Null, &json!(INLINE_BYTES + 1)]);
    assert_eq!(kinds.len(), 3);

    let client = crate::keys::ready_client(&cluster).await;
    for hundred in 0..11 {
        let keys = (0..100).map(|number| format!("home/many/{:04}", hundred * 100 + number));
        let writes = keys.fold(client::Transaction::new(), |writes, key| writes.set(key.as_bytes(), "1"));
        client.transact(&writes).await.unwrap();
    }
    for number in 0..5 {
        put(things, &format!("home/wide/{number}"), vec![b'a'; INLINE_BYTES]).await;
    }
    let sizes = async |url| Vec::from_iter(pages(things, url).await.iter().map(Vec::len));
    assert_eq!(sizes("/home/many/?values&limit=5000").await, [1_000, 100]);
    assert_eq!(sizes("/home/wide/?values").await, [4, 1]);
    assert_eq!(sizes("/home/empty/?values").await, [0]);

    let guest = &cluster.endpoints(&cluster.access_key("guest", &["--prefix", "home/kinds/"]).await)[0];
    assert_eq!(pages(guest, "/home/?values").await.concat().len(), 3);
    for (url, status) in
        [("home/many/?values", 403), ("home/kinds?values", 400), ("home/?values&limit=0", 400)]
    {
        assert_eq!(send(plain(guest, "GET", url)).await.status, status, "{url}");
    }
}
