//! The page's cluster view in a real browser, while boards die.

use std::time::Duration;

use client::Source;
use e2e::browser::{Browser, DESKTOP, PHONE, keys};
use e2e::{Cluster, Discovery, SmallDisk, eventually};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::session::{COUNTS, logged_in, screenshots};

const CALL_TIMEOUT: Duration = Duration::from_secs(20);
const STATUS_OF: &str = "return fetch(arguments[0]).then((response) => response.status);";
const STATE: &str = "return fetch('/-/state').then((response) => response.text());";
const BANNER_HEIGHT: &str = "return document.querySelector('#trouble').offsetHeight;";
const FOCUS: &str = "return document.activeElement.closest('[data-board]')?.dataset.board ?? null;";

async fn three_nodes(test: &str) -> Cluster {
    let cluster = Cluster::new(test, 3, Discovery::Peers).with_slow_timing().serving_http().formed().await;
    cluster.bucket("cams").await;
    cluster.bucket("docs").await;
    cluster.cli(&["bucket", "set", "cams", "--keep", "30d", "--when-full", "delete-oldest"], 0);
    let client = cluster.client(CALL_TIMEOUT).await;
    for key in ["cams/front/1.txt", "docs/a.txt", "docs/b.txt"] {
        client.put(key.as_bytes(), Source::Bytes(vec![7; 1_500].into()), None, &mut |_, _| {}).await.unwrap();
    }
    cluster
}

/// The selector of a node's card.
fn card(cluster: &Cluster, node: usize) -> String {
    format!("[data-board='{}']", cluster.nodes[node].name)
}

async fn screenshot(browser: &Browser, name: &str) {
    browser.screenshot(&screenshots().join(format!("cluster-{name}.png"))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn one_board_dies_then_two() {
    let mut cluster = three_nodes("pictures-view").await;
    let key = cluster.access_key("desk", &[]).await;
    let leader = cluster.settled().await;
    let [asked, other] = cluster.followers(leader)[..] else { panic!("there are three nodes") };
    let browser = Browser::open(cluster.path(), DESKTOP).await;
    logged_in(&browser, &cluster.endpoints(&key)[asked]).await;

    browser.click("nav a", "Cluster").await;
    browser.has(".verdict", "All 3 boards are up").await;
    for text in ["Leader", "Up since", env!("CARGO_PKG_VERSION"), " used"] {
        browser.has(&card(&cluster, leader), text).await;
    }
    browser.has("[data-bucket=cams]", "30 days").await;
    browser.has("[data-bucket=cams]", "1.5 KiB").await;
    browser.has("[data-bucket=docs]", "2.9 KiB").await;

    browser.has(".backup", "No backup").await;
    let backup = cluster.path().join("backup");
    cluster.cli(&["backup", backup.to_str().unwrap()], 0);
    browser.has(".backup", "just now").await;
    screenshot(&browser, "healthy").await;

    // The focus stays on a link while the view changes around it.
    let focused = json!(cluster.nodes[other].name);
    for _ in 0..cluster.nodes.len() {
        if browser.run(FOCUS, &[]).await != focused {
            browser.press(keys::TAB).await;
        }
    }

    cluster.nodes[leader].kill();
    browser.has(&card(&cluster, leader), "Down since").await;
    browser.has("[data-state=up]", "Leader").await;
    browser.has(".overview [data-alert=board-down]", "member replace").await;
    assert_eq!(browser.run(FOCUS, &[]).await, focused);
    browser.darken(true).await;
    screenshot(&browser, "one-down").await;

    cluster.nodes[other].kill();
    browser.has(".verdict", "No quorum").await;
    browser.reload().await;
    for missing in [leader, other] {
        browser.has(".verdict", &cluster.nodes[missing].name).await;
        browser.has(&card(&cluster, missing), "Down since").await;
    }
    assert!(!browser.shown().await.contains("Leader"));
    assert_eq!(browser.run(STATUS_OF, &[json!("/-/buckets")]).await, 503, "stored data needs a quorum");
    screenshot(&browser, "no-quorum").await;

    cluster.nodes[leader].start();
    cluster.nodes[other].start();
    browser.has(".verdict", "All 3 boards are up").await;
    browser.has("[data-bucket=docs]", "2.9 KiB").await;

    cluster.cli(&["key", "revoke", &key.id], 0);
    assert_eq!(browser.run(STATUS_OF, &[json!("/-/state")]).await, 401);
    browser.has("h1", "Log in").await;
    assert_eq!(browser.errors().await, [""; 0]);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn own_board_dies_with_the_quorum() {
    let mut cluster = three_nodes("pictures-view-own").await;
    let key = cluster.access_key("phone", &[]).await;
    let browser = Browser::open(cluster.path(), PHONE).await;
    logged_in(&browser, &cluster.endpoints(&key)[0]).await;
    browser.click("nav a", "Cluster").await;
    browser.has(".verdict", "All 3 boards are up").await;
    screenshot(&browser, "phone").await;

    // Like a board without power, a stopped process does not even refuse connections.
    cluster.nodes[0].signal(Signal::STOP);
    cluster.nodes[1].kill();
    browser.has(".verdict", "No connection since").await;
    screenshot(&browser, "phone-no-answer").await;

    // On loopback all nodes share the cookie. On real boards only the pass in the link logs the user in.
    browser.delete_cookies().await;
    browser.click(".verdict a", &cluster.nodes[2].name).await;
    browser.has(".verdict", "No quorum").await;
    assert_eq!(browser.address().await, format!("http://{}/?cluster", cluster.nodes[2].http_address()));
    screenshot(&browser, "phone-no-quorum").await;

    cluster.nodes[0].kill();
    assert_eq!(browser.errors().await, [""; 0]);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn key_for_one_folder_sees_only_who_is_up() {
    let mut cluster = three_nodes("pictures-view-folder").await;
    let key = cluster.access_key("family", &["--role", "read", "--prefix", "cams/front/"]).await;
    let id = cluster.statuses().await[2].as_ref().expect("it is up").node_id;
    let browser = Browser::open(cluster.path(), PHONE).await;
    logged_in(&browser, &cluster.endpoints(&key)[0]).await;
    browser.click("nav a", "Cluster").await;

    cluster.nodes[2].kill();
    browser.has(&card(&cluster, 2), "Down since").await;
    browser.wait_until("two are up", COUNTS, &[json!("[data-state=up]"), json!(2)]).await;
    screenshot(&browser, "one-folder").await;

    let state = browser.run(STATE, &[]).await;
    let state = state.as_str().expect("it is text");
    for secret in [&format!("{id:016x}"), "rusty-kv ", "docs", "leader", "version"] {
        assert!(!state.contains(secret), "{secret}: {state}");
    }
    let state: Value = serde_json::from_str(state).expect("it is JSON");
    assert_eq!(state["alerts"][0]["advice"], "Check its power and its network.");
    for call in ["/-/buckets", "/-/bucket-size?bucket=cams&from="] {
        assert_eq!(browser.run(STATUS_OF, &[json!(call)]).await, 403, "{call}");
    }
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn headline_says_that_nothing_is_stored() {
    let mut cluster = Cluster::new("pictures-failing", 1, Discovery::Alone).serving_http();
    let disk = SmallDisk::mount(cluster.path(), "disk", 320 << 20);
    cluster.nodes[0].set_data_dir(&disk.path().join("data"));
    let cluster = cluster.formed().await;
    cluster.bucket("cams").await;
    let endpoint = cluster.endpoints(&cluster.access_key("desk", &[]).await).remove(0);

    let browser = Browser::open(cluster.path(), DESKTOP).await;
    logged_in(&browser, &endpoint).await;
    browser.click("nav a", "Cluster").await;
    browser.has(".verdict", "The board is up").await;

    disk.fill_but(cluster.leader_status().await.low_mark_bytes / 2);
    let upload = async || {
        let _ = endpoint.put("cams/front/1.jpg", vec![7; 100_000]).await;
        cluster.command(&["alerts"]).stdout
    };
    eventually(60, "the alert", upload, |alerts| String::from_utf8_lossy(alerts).contains("uploads-failing"))
        .await;
    browser.has(".verdict", "Pictures are not being stored").await;
    screenshot(&browser, "failing").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn alerts_fold_away_and_lists_name_the_outage() {
    let mut cluster = three_nodes("pictures-banner").await;
    let key = cluster.access_key("phone", &[]).await;
    let leader = cluster.settled().await;
    let [asked, other] = cluster.followers(leader)[..] else { panic!("there are three nodes") };
    let browser = Browser::open(cluster.path(), PHONE).await;
    logged_in(&browser, &cluster.endpoints(&key)[asked]).await;

    cluster.nodes[other].kill();
    browser.has("[data-alert=board-down]", "member replace").await;
    let height = async || browser.run(BANNER_HEIGHT, &[]).await.as_u64().expect("it is a number");
    let unfolded = height().await;
    browser.click("#trouble button", "Hide").await;
    browser.reload().await;
    browser.has("#trouble button", "Show").await;
    assert!(height().await < unfolded / 2);
    screenshot(&browser, "folded").await;

    // A new alert unfolds the banner.
    cluster.nodes[leader].kill();
    browser.has("[data-alert=no-quorum]", "").await;
    browser.has("#trouble button", "Hide").await;

    let address = cluster.nodes[asked].http_address();
    for view in ["?folder=docs/", "?file=docs/a.txt", ""] {
        browser.go(&format!("http://{address}/{view}")).await;
        browser.has("main .notice", "without a quorum").await;
    }
    assert!(!browser.shown().await.contains("Looking for pictures"));
    screenshot(&browser, "start-no-quorum").await;

    cluster.nodes[leader].start();
    browser.has("h2", "There are no pictures to show yet").await;
    assert_eq!(browser.errors().await, [""; 0]);
    cluster.assert_no_panics();
}

/// One file is on no board, so the refill never finishes, and its progress stays on the page.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_refill_shows_how_far_it_is() {
    let mut cluster = three_nodes("pictures-refill").await;
    let key = cluster.access_key("desk", &[]).await;

    cluster.nodes[2].stop(Signal::TERM);
    let client = cluster.client(CALL_TIMEOUT).await;
    let content = |number: u8| vec![number; 70_000];
    for number in 0..4 {
        let source = Source::Bytes(content(number).into());
        client.put(format!("docs/{number}").as_bytes(), source, None, &mut |_, _| {}).await.unwrap();
    }

    for node in &mut cluster.nodes[..2] {
        node.stop(Signal::TERM);
        std::fs::remove_file(node.blob_file(blake3::hash(&content(0)).as_bytes())).unwrap();
    }

    let cluster = cluster.formed().await;
    let browser = Browser::open(cluster.path(), DESKTOP).await;
    logged_in(&browser, &cluster.endpoints(&key)[0]).await;
    browser.click("nav a", "Cluster").await;
    browser.has(&card(&cluster, 2), "3 of 4 files").await;
    screenshot(&browser, "refill").await;
    assert_eq!(browser.errors().await, [""; 0]);
}
