//! The web page in a real browser, at phone and desktop size, while boards die. Screenshots are saved to
//! `pictures/page` in the target directory.

mod albums;
mod boards;
mod camera_fixture;
mod changes;
mod day;
mod failover;
mod faults;
mod formats;
mod https;
mod lists;
mod logins;
mod logout;
mod moved_away;
mod open_tab;
mod origins;
mod places;
mod selection;
pub mod session;
mod sizes;
mod slow_link;
mod tiles;
mod times;
mod trash;
mod webkit;

use std::time::Duration;

use client::Source;
use e2e::browser::{DESKTOP, PHONE, keys};
use e2e::web::AccessKey;
use e2e::{Cluster, Discovery};
use serde_json::json;

use self::session::{ALL_SHOWN, COUNTS, DAYS, PageSession, fill};
use crate::pictures::png::view;

const CALL_TIMEOUT: Duration = Duration::from_secs(20);
const ABSENCE: Duration = Duration::from_secs(1);

const ALERTED: &str =
    "return !!document.querySelector(`[data-alert='${arguments[0]}']`)?.textContent.includes(arguments[1]);";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn survives_node_failures() {
    let mut cluster = Cluster::new("pictures-page", 3, Discovery::Peers).serving_http().formed().await;
    let key = prepared(&cluster).await;
    fill(&cluster.endpoints(&key)[0]).await;

    // The phone asks a node that does not lead, and the leader dies.
    let leader = cluster.settled().await;
    let asked = cluster.followers(leader)[0];
    let mut phone = PageSession::begin(&cluster, PHONE, asked, &key).await;
    phone.logs_in_by_key().await;
    phone.sees_the_cameras().await;
    cluster.nodes[leader].kill();
    phone.looks_at_a_day(DAYS[1]).await;
    phone.steps_by_keys(DAYS[1]).await;
    phone.knows("2 of 3 boards up").await;
    cluster.nodes[leader].start();
    phone.keeps_downloads_and_deletes(DAYS[1], 12).await;
    phone.knows("All 3 boards up").await;
    phone.sees_a_new_picture().await;
    phone.ends().await;

    // At the desk, another board dies: neither the leader nor the one that is asked.
    let leader = cluster.settled().await;
    let [asked, idle] = cluster.followers(leader)[..] else { panic!("there are three nodes") };
    let mut desk = PageSession::begin(&cluster, DESKTOP, asked, &key).await;
    desk.logs_in_by_link(&cluster, asked).await;
    desk.browser.darken(true).await;
    desk.sees_the_cameras().await;
    cluster.nodes[idle].kill();
    desk.looks_at_a_day(DAYS[2]).await;
    desk.steps_by_keys(DAYS[2]).await;
    desk.keeps_downloads_and_deletes(DAYS[2], 13).await;
    desk.knows("2 of 3 boards up").await;
    desk.browser
        .wait_until("the alert has its start", ALERTED, &[json!("board-down"), json!("Since ")])
        .await;
    desk.screenshot("board-down").await;
    cluster.nodes[idle].start();
    desk.ends().await;
    cluster.converged().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn reconnects_after_restart() {
    let mut cluster = Cluster::new("pictures-outage", 3, Discovery::Peers).serving_http().formed().await;
    let key = prepared(&cluster).await;
    fill(&cluster.endpoints(&key)[0]).await;
    let asked = cluster.settled().await;
    let mut session = PageSession::begin(&cluster, PHONE, asked, &key).await;
    session.logs_in_by_key().await;
    session.looks_at_a_day(DAYS[0]).await;

    cluster.nodes[asked].kill();
    session.browser.click("[data-key] a", "12:00:00").await;
    session.browser.shows("No connection since").await;
    session.screenshot("no-answer").await;

    tokio::time::sleep(ABSENCE).await;
    cluster.nodes[asked].start();
    session.browser.wait_until("the picture is shown", ALL_SHOWN, &[json!("figure img"), json!(1)]).await;
    session.knows("All 3 boards up").await;
    assert!(!session.browser.shown().await.contains("No connection since"));
    cluster.assert_no_panics();
}

/// Names of pictures, from the oldest to the newest. The last has no date and no extension, so its write time
/// and its first bytes are used.
const NAMES: [&str; 4] =
    ["20210718_120000.png", "IMG_20210719_120000.png", "2021-07-20T12-00-00.000Z.png", "beach"];
const KEYS: &str = "return [...document.querySelectorAll('[data-key]')].map(({ dataset }) => dataset.key);";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn pictures_are_sorted_by_time() {
    let cluster = Cluster::new("pictures-names", 3, Discovery::Peers).serving_http().formed().await;
    let key = prepared(&cluster).await;
    let client = cluster.client(CALL_TIMEOUT).await;
    for (hour, name) in (9..).zip(NAMES) {
        let picture = Source::Bytes(view(hour, 0).into());
        client.put(format!("cams/holiday/{name}").as_bytes(), picture, None, &mut |_, _| {}).await.unwrap();
    }

    let mut session = PageSession::begin(&cluster, PHONE, 1, &key).await;
    session.logs_in_by_key().await;
    session.browser.click("h2 a", "holiday").await;
    session
        .browser
        .wait_until("all are shown", ALL_SHOWN, &[json!("[data-key] img"), json!(NAMES.len())])
        .await;
    let newest_first: Vec<String> = NAMES.iter().rev().map(|name| format!("cams/holiday/{name}")).collect();
    assert_eq!(session.browser.run(KEYS, &[]).await, json!(newest_first));
    session.screenshot("names").await;

    session.browser.click("[data-key] a", "beach").await;
    session.browser.has("h1", "beach").await;
    session.browser.wait_until("it is shown large", ALL_SHOWN, &[json!("figure img"), json!(1)]).await;
    session.browser.press(keys::LEFT).await;
    session.browser.has("h1", "20 Jul 2021").await;
    session.browser.press(keys::ESCAPE).await;
    session.browser.has(".view:not(.viewer) h1", "holiday").await;
    session.ends().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn damaged_picture_is_no_cover() {
    let cluster = Cluster::new("pictures-cover", 3, Discovery::Peers).serving_http().formed().await;
    let key = prepared(&cluster).await;
    let client = cluster.client(CALL_TIMEOUT).await;
    // Only the decoder notices what is wrong with the second one.
    for (name, bytes) in [("cams/yard/1.png", view(9, 0)), ("cams/yard/2.png", view(10, 0)[..20].to_vec())] {
        client.put(name.as_bytes(), Source::Bytes(bytes.into()), None, &mut |_, _| {}).await.unwrap();
    }

    let mut session = PageSession::begin(&cluster, PHONE, 1, &key).await;
    session.logs_in_by_key().await;
    let cover = [json!(".newest[href*='1.png'] img"), json!(1)];
    session.browser.wait_until("the earlier picture is shown", ALL_SHOWN, &cover).await;
    cluster.assert_no_panics();
}

/// Names that misbehave if they are not escaped. An injected script would set `window.struck`.
const TRICKS: [&str; 7] = [
    "<img src=x onerror=window.struck=1>.png",
    "\" onload=\"window.struck=2\" '.png",
    "javascript:window.struck=3;.png",
    "two\nlines\tand a tab.png",
    "\u{202e}gnp.exe.png",
    "50%2e%2e%2f &amp; + #top ?a=b.png",
    "שלום <b>עולם.png",
];
const TRICKY_CAMERA: &str = "<img src=x onerror=window.struck=4>";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn escapes_names_and_honours_revocation() {
    let cluster = Cluster::new("pictures-text", 3, Discovery::Peers).serving_http().formed().await;
    let key = prepared(&cluster).await;
    let client = cluster.client(CALL_TIMEOUT).await;
    let tricky = TRICKS.map(|name| format!("cams/tricks/{name}"));
    for (hour, name) in (6..).zip(tricky.iter().cloned().chain([format!("cams/{TRICKY_CAMERA}/1.png")])) {
        let picture = Source::Bytes(view(hour, 0).into());
        client.put(name.as_bytes(), picture, None, &mut |_, _| {}).await.unwrap();
    }
    let endpoint = cluster.endpoints(&key).swap_remove(1);
    let script = "<title>calm</title><script>document.title = 'struck'</script>";
    let stored =
        endpoint.request("PUT", "cams/tricks/page.html").header("content-type", "text/html").body(script);
    endpoint.send(stored).await.unwrap().expect("200");

    let mut session = PageSession::begin(&cluster, DESKTOP, 1, &key).await;
    session.logs_in_by_key().await;
    session.names(TRICKY_CAMERA).await;
    session.screenshot("tricky-cameras").await;
    let address = format!("http://{}", endpoint.address);
    session.browser.go(&format!("{address}/?folder=cams/tricks/&order=up")).await;
    for name in TRICKS {
        session.names(name).await;
    }
    session.screenshot("tricky-names").await;

    for (key, name) in tricky.iter().zip(TRICKS) {
        let link =
            format!("[data-key={}] a", json!(key).to_string().replace("\\n", "\\a ").replace("\\t", "\\9 "));
        session.browser.click(&link, "").await;
        session
            .browser
            .wait_until(&format!("{name:?} is shown"), ALL_SHOWN, &[json!("figure img"), json!(1)])
            .await;
        session.names(name).await;
        session.assert_no_script_ran().await;
        session.browser.press(keys::ESCAPE).await;
        session.browser.wait_until("the list is back", COUNTS, &[json!("figure"), json!(0)]).await;
        session.browser.go(&format!("{address}/?folder=cams/tricks/&order=up")).await;
    }

    // A stored page is shown, and its script does not run.
    session.browser.go(&format!("{address}/cams/tricks/page.html")).await;
    assert_eq!(session.browser.run("return document.title", &[]).await, "calm");

    session.browser.go(&address).await;
    session.names(TRICKY_CAMERA).await;
    cluster.cli(&["key", "revoke", &key.id], 0);
    session.browser.has("h1", "Log in").await;
    session.screenshot("revoked").await;
    session.browser.reload().await;
    session.browser.has("h1", "Log in").await;
    assert!(!session.browser.shown().await.contains("struck"), "it shows what a key had opened");
    cluster.assert_no_panics();
}

async fn prepared(cluster: &Cluster) -> AccessKey {
    let key = cluster.access_key("phone", &[]).await;
    cluster.bucket("cams").await;
    key
}
