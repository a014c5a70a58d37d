//! The page tells a slow link from a dead one. A *poll* is its periodic request for the cluster's state.

use e2e::browser::{Browser, PHONE};
use e2e::photos::{numbered, photo};
use e2e::{Cluster, Discovery, SlowLink, on_lan};
use serde_json::json;

use super::session::{ALL_SHOWN, logged_in};

/// Counts the polls that fail, and notes whether the page ever says "No connection". While `holdsPolls` is
/// set, a poll waits until the page gives it up.
const OBSERVE: &str = "
    Object.assign(window, { failedPolls: 0, holdsPolls: false, hasComplained: false });
    const send = window.fetch;
    window.fetch = (url, options) => {
        if (!url.includes('/-/state')) return send(url, options);
        const poll = holdsPolls ? new Promise((_, fail) => { options.signal.onabort = fail; }) : send(url, options);
        poll.catch(() => failedPolls++);
        return poll;
    };
    const line = document.querySelector('#cluster');
    new MutationObserver(() => { hasComplained ||= line.textContent === 'No connection'; })
        .observe(line, { childList: true });
";
const SCROLL_DOWN: &str = "setInterval(() => scrollBy(0, 700), 300);";
/// Puts 200 URLs of the first thumbnail into the browser's cache, and sets `cachedUrls` to them.
const FILL_CACHE: &str = "
    const { src } = document.querySelector('[data-key] img');
    window.newUrl = () => `${src}&unused=${Math.random()}`;
    window.cachedUrls = Array.from({ length: 200 }, newUrl);
    return Promise.all(cachedUrls.map(async (url) => { await (await fetch(url)).blob(); }));
";
/// Loads two pictures a second: from the browser's cache if `usesCache` is set, and otherwise from the node.
const KEEP_LOADING: &str =
    "setInterval(() => { new Image().src = window.usesCache ? cachedUrls.pop() : newUrl(); }, 500);";

/// Stores an album, and returns a browser that is logged in, and the album's URL.
async fn prepare_album(cluster: &Cluster, pictures: usize) -> (Browser, String) {
    let key = cluster.access_key("phone", &["--allow-http"]).await;
    let endpoint = cluster.endpoints(&key).swap_remove(0);
    cluster.bucket("photos").await;
    let jpeg = photo(320, 240);
    for number in 0..pictures {
        let path = format!("photos/rome/IMG_{number:04}.jpg");
        endpoint.put(&path, numbered(&jpeg, number)).await.unwrap().expect("200");
    }

    let browser = Browser::open(cluster.path(), PHONE).await;
    logged_in(&browser, &endpoint).await;
    (browser, format!("http://{}/?folder=photos/rome/", endpoint.address))
}

#[test]
#[ignore = "end-to-end"]
fn polls_overtake_thumbnails() {
    const PICTURES: usize = 150;

    on_lan(1, async |lan| {
        let mut cluster = Cluster::on_lan("page-slow", &lan.boards);
        cluster.close(1).await;
        let (browser, album) = prepare_album(&cluster, PICTURES).await;

        lan.slow_down(SlowLink::new(700_000));
        browser.go(&album).await;
        browser.run(OBSERVE, &[]).await;
        browser.run(SCROLL_DOWN, &[]).await;
        browser.wait_until("all are shown", ALL_SHOWN, &[json!("[data-key] img"), json!(PICTURES)]).await;
        let outcome = browser.run("return { failedPolls, hasComplained }", &[]).await;
        assert_eq!(outcome, json!({ "failedPolls": 0, "hasComplained": false }));

        lan.client.conditions().unplugged = true;
        browser.shows("No connection since").await;
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn pictures_count_as_contact_unless_cached() {
    let cluster = Cluster::new("page-contact", 1, Discovery::Alone).serving_http().formed().await;
    let (browser, album) = prepare_album(&cluster, 1).await;
    browser.go(&album).await;
    browser.shows("The board is up").await;
    browser.has("[data-key] img", "").await;
    for script in [FILL_CACHE, OBSERVE, KEEP_LOADING, "holdsPolls = true"] {
        browser.run(script, &[]).await;
    }

    browser.wait_until("a poll times out", "return failedPolls > 0", &[]).await;
    assert_eq!(browser.run("return hasComplained", &[]).await, false);

    browser.run("window.usesCache = true", &[]).await;
    browser.shows("No connection since").await;

    browser.run("window.usesCache = false", &[]).await;
    browser.shows("The board is up").await;
    assert_eq!(browser.errors().await, [""; 0]);
}
