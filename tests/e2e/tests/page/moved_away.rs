//! Files that have left their place: the trash after a move to another bucket, the trash as a restricted key
//! sees it, and shared links that lead nowhere.

use e2e::browser::{Browser, DESKTOP, PHONE};
use e2e::web::{Endpoint, Response};
use e2e::{Cluster, Discovery};
use serde_json::{Value, json};

use super::logout::reaches_level_12;
use super::session::{logged_in, screenshots};

/// One size that is stored in the database, and one that is stored as a blob.
const SIZES_BYTES: [usize; 2] = [100, 100_000];

/// Starts one node with the buckets `cams` and `photos`, and returns it with an access key for everything.
async fn start(name: &str) -> (Cluster, Endpoint) {
    let cluster = Cluster::new(name, 1, Discovery::Alone).serving_http().formed().await;
    let key = cluster.access_key("phone", &[]).await;
    cluster.bucket("cams").await;
    cluster.bucket("photos").await;
    let endpoint = cluster.endpoints(&key).remove(0);
    (cluster, endpoint)
}

/// Stores `cams/trip/1.bin` to `4.bin`, with different contents and both sizes.
async fn store_trip(endpoint: &Endpoint) {
    for (number, size) in (1..=4).zip(SIZES_BYTES.into_iter().cycle()) {
        endpoint.put(&format!("cams/trip/{number}.bin"), vec![number; size]).await.unwrap().expect("200");
    }
}

/// Makes a call of the page with the password of the endpoint's access key.
async fn call(endpoint: &Endpoint, method: &'static str, path: &str, query: &[(&str, &str)]) -> Response {
    let request = endpoint.request(method, path).with_password(&endpoint.key);
    query.iter().fold(request, |request, (name, value)| request.query(name, value)).send().await.unwrap()
}

fn json_of(response: Response) -> Value {
    serde_json::from_slice(&response.expect("200").body).unwrap()
}

async fn revision(endpoint: &Endpoint, key: &str) -> String {
    let file = json_of(call(endpoint, "GET", "-/file", &[("key", key), ("ahead", "0")]).await);
    file["file"]["revision"].to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn restore_folder_skips_files_that_are_in_another_album() {
    let (cluster, endpoint) = start("moved-page").await;
    reaches_level_12(&cluster).await;
    store_trip(&endpoint).await;
    for number in 1..=4 {
        let key = format!("cams/trip/{number}.bin");
        let revision = revision(&endpoint, &key).await;
        let query = [("key", &key[..]), ("revision", &revision), ("to", "photos/best/")];
        call(&endpoint, "POST", "-/move", &query).await.expect("200");
    }
    cluster.cli(&["rm", "photos/best/3.bin"], 0);
    cluster.cli(&["set", "photos/best/4.bin", "other bytes"], 0);

    let browser = Browser::open(cluster.path(), PHONE).await;
    logged_in(&browser, &endpoint).await;
    browser.go(&format!("http://{}/?trash=cams", endpoint.address)).await;
    browser.click("button", "Restore folder").await;
    browser.click("dialog button", "Restore").await;
    browser.has("dialog", "Restored 2 files.").await;
    assert_eq!(endpoint.list("cams", "").await.unwrap(), ["trip/3.bin", "trip/4.bin"]);
    browser.has("dialog", "2 files were moved to another album").await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn command_line_restores_a_moved_file_only_on_request() {
    let (cluster, endpoint) = start("moved-cli").await;
    reaches_level_12(&cluster).await;
    let files = async || endpoint.list("cams", "").await.unwrap();
    store_trip(&endpoint).await;
    cluster.cli(&["mv", "cams/trip/1.bin", "cams/trip/renamed.bin"], 0);
    cluster.cli(&["mv", "-r", "cams/trip/", "photos/best/"], 0);
    cluster.cli(&["mv", "-r", "photos/best/", "photos/trip/"], 0);
    cluster.cli(&["rm", "photos/trip/4.bin"], 0);

    let said = cluster.cli(&["trash", "restore", "cams/trip/"], 0);
    assert!(said.contains("restored 1 file; skipped 3 files that moved to another bucket"), "{said}");
    assert_eq!(files().await, ["trip/4.bin"]);

    cluster.cli(&["trash", "restore", "cams/trip/2.bin"], 0);
    assert_eq!(files().await, ["trip/2.bin", "trip/4.bin"]);
    cluster.cli(&["trash", "restore", "cams/trip/", "--since", "1h", "--overwrite"], 0);
    assert!(files().await.contains(&"trip/3.bin".into()));
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn restricted_key_is_not_told_that_a_trash_is_off() {
    let (cluster, endpoint) = start("moved-restricted").await;
    cluster.cli(&["set", "cams/back/a.txt", "private"], 0);
    cluster.cli(&["rm", "cams/back/a.txt"], 0);
    let key = cluster.access_key("front", &["--prefix", "cams/front/"]).await;
    let endpoint = Endpoint { key, ..endpoint };

    let trashes = json_of(call(&endpoint, "GET", "-/trashes", &[]).await);
    assert_eq!(trashes, json!([{ "name": "cams", "keep_s": 7 * 86_400, "files": 0, "bytes": 0 }]));

    let browser = Browser::open(cluster.path(), PHONE).await;
    logged_in(&browser, &endpoint).await;
    for (query, text) in [("trash", "The trash is empty"), ("trash=photos", "only opens what begins with")] {
        browser.go(&format!("http://{}/?{query}", endpoint.address)).await;
        browser.shows(text).await;
        assert!(!browser.shown().await.contains("is off"), "{query}");
    }
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn dead_link_is_a_readable_page() {
    const WIDTH: &str = "return document.documentElement.scrollWidth;";
    const BACKGROUND: &str = "return getComputedStyle(document.documentElement).backgroundColor;";

    let (cluster, endpoint) = start("moved-link").await;
    cluster.cli(&["set", "cams/a.txt", "shared"], 0);
    let revision = revision(&endpoint, "cams/a.txt").await;
    let query = [("key", "cams/a.txt"), ("revision", &revision), ("seconds", "3600")];
    let token = json_of(call(&endpoint, "POST", "-/share", &query).await)["token"].take();
    let deleted = format!("-/shared/{}/cams/a.txt", token.as_str().unwrap());
    cluster.cli(&["rm", "cams/a.txt"], 0);

    let links =
        [(&deleted[..], "404", "deleted, moved or replaced"), ("-/shared/x/a.txt", "403", "has expired")];
    for (path, status, reason) in links {
        let line = endpoint.request("GET", path).send().await.unwrap().expect(status).text();
        assert!(line.contains(reason) && line.lines().count() == 1, "{line}");
        endpoint.request("GET", path).header("accept", "text/html").send().await.unwrap().expect(status);
    }

    for screen in [PHONE, DESKTOP] {
        let browser = Browser::open(cluster.path(), screen).await;
        let mut backgrounds = Vec::new();
        for ((path, _, reason), is_dark) in links.into_iter().zip([false, true]) {
            browser.darken(is_dark).await;
            browser.go(&format!("http://{}/{path}", endpoint.address)).await;
            browser.has("h1", "This link no longer works").await;
            browser.shows(reason).await;
            assert!(browser.run(WIDTH, &[]).await.as_u64().unwrap() <= u64::from(screen.width));
            backgrounds.push(browser.run(BACKGROUND, &[]).await);
            let scheme = if is_dark { "dark" } else { "light" };
            browser.screenshot(&screenshots().join(format!("{}-dead-link-{scheme}.png", screen.name))).await;
        }
        assert_ne!(backgrounds[0], backgrounds[1]);
    }
    cluster.assert_no_panics();
}
