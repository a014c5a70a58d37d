//! The web page in a real browser: no list leaves out pictures without saying so.

use e2e::browser::{Browser, DESKTOP};
use e2e::web::Endpoint;
use e2e::{Cluster, Discovery};
use serde_json::{Value, json};

use super::session::{COUNTS, fill, logged_in};
use crate::pictures::png::plain;

/// Enough albums for many calls, because the node lists 50 in each.
const ALBUMS: usize = 520;
/// Replaces fields in the node's responses to one call, for states that need an upgrade or a wrong clock.
pub const OVERRIDE: &str = "
    const [path, fields] = arguments;
    window.realFetch ??= fetch;
    window.fetch = async (url, options) => {
        const response = await realFetch.call(window, url, options);
        return url.split('?')[0] === path ? Response.json({ ...(await response.json()), ...fields }) : response;
    };
";
const HAS_DAYS: &str = "
    const days = [...document.querySelectorAll('.days a')].map(({ search }) => new URLSearchParams(search).get('day'));
    return days.join(' ') === arguments[0];
";

async fn one_node(test: &str) -> (Cluster, Endpoint) {
    let cluster = Cluster::new(test, 1, Discovery::Alone).serving_http().formed().await;
    cluster.bucket("cams").await;
    let endpoint = cluster.endpoints(&cluster.access_key("desk", &[]).await).remove(0);
    fill(&endpoint).await;
    (cluster, endpoint)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn every_album_is_listed() {
    let (cluster, endpoint) = one_node("pictures-many-albums").await;
    cluster.bucket("albums").await;
    for album in 0..ALBUMS {
        endpoint.put(&format!("albums/{album}/1.png"), plain(4, 3, [9; 3])).await.unwrap().expect("200");
    }

    let browser = Browser::open(cluster.path(), DESKTOP).await;
    logged_in(&browser, &endpoint).await;
    browser.wait_until("all are listed", COUNTS, &[json!("ul[aria-label=Albums] li"), json!(ALBUMS)]).await;
    browser.has("ul[aria-label=Cameras] h2", "yard").await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn unknown_dates_and_an_unfinished_index_are_named() {
    let (cluster, endpoint) = one_node("pictures-notices").await;
    let browser = Browser::open(cluster.path(), DESKTOP).await;
    logged_in(&browser, &endpoint).await;
    let open_camera = async |path: &str, fields: Value| {
        browser.run(OVERRIDE, &[json!(path), fields]).await;
        browser.click("nav a", "Kept").await;
        browser.click("nav a", "Pictures").await;
        browser.click("h2 a", "front").await;
    };

    let file = |time: Option<&str>| json!({ "key": "cams/front/a.mp4", "size": 1, "revision": 1, "time": time, "is_dated": false, "kind": "video" });
    let days = [Some("2026-12-19T12:00:00"), None]
        .map(|time| json!({ "first": file(time), "noon": file(time), "last": file(time) }));
    open_camera("/-/days", json!({ "days": days, "has_more_folders": true })).await;
    browser.wait_until("all days are listed", HAS_DAYS, &[json!("2026-12-19 1970-01-01")]).await;
    browser.shows("There are more folders").await;

    browser.run(OVERRIDE, &[json!("/-/day"), json!({ "entries": [file(None)] })]).await;
    browser.click(".days a", "Unknown date").await;
    browser.has("h1", "Unknown date").await;
    browser.has("[data-key] a", "a.mp4").await;
    assert_eq!(
        browser.run(COUNTS, &[json!("[data-key] small"), json!(0)]).await,
        json!(true),
        "it has a clock time"
    );

    open_camera("/-/days", json!({ "is_indexing": true, "days": [] })).await;
    browser.has(".notice", "being indexed").await;
    browser.has("[data-key]:first-child", "2026-12-19T18").await;

    browser.run(OVERRIDE, &[json!("/-/cameras"), json!({ "is_indexing": true, "cameras": [] })]).await;
    browser.click("nav a", "Pictures").await;
    browser.has(".notice a", "folders").await;
    assert!(!browser.shown().await.contains("no pictures"));
    browser.click(".notice a", "folders").await;
    browser.has(".grid a", "cams").await;
    assert_eq!(browser.errors().await, [""; 0]);
    cluster.assert_no_panics();
}
