//! Selecting pictures in a real browser, moving them, and links to single files.

use e2e::browser::{PHONE, keys};
use e2e::web::{Endpoint, Request, Response};
use e2e::{Cluster, Discovery, eventually};
use serde_json::{Value, json};

use super::session::{COUNTS, DAYS, PageSession, fill};
use crate::pictures::archives::{entries, names, require_readers};
use crate::pictures::png::{plain, view};

const LINK: &str = "return document.querySelector('dialog[open] input[readonly]').value";
const JPEG_START: &[u8] = b"\xff\xd8";

fn parsed(response: Response) -> Value {
    serde_json::from_slice(&response.expect("200").body).unwrap()
}

/// Builds a POST to the page's API at `path`, for the current revision of the file `key` as `owner` sees it.
async fn about(owner: &Endpoint, path: &str, key: &str) -> Request {
    let file = owner.request("GET", "-/file").query("key", key).with_password(&owner.key);
    let revision = parsed(file.send().await.unwrap())["file"]["revision"].to_string();
    owner.request("POST", path).query("key", key).query("revision", &revision)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn pictures_are_selected_and_taken_out() {
    require_readers();
    let cluster = Cluster::new("pictures-selection", 1, Discovery::Alone).serving_http().formed().await;
    let key = cluster.access_key("phone", &[]).await;
    cluster.bucket("cams").await;
    let endpoint = cluster.endpoints(&key).remove(0);
    fill(&endpoint).await;
    let mut session = PageSession::begin(&cluster, PHONE, 0, &key).await;
    let name = |hour: u32| format!("{}T{hour:02}-00-00.000Z.png", DAYS[1]);
    let tile = |hour| format!("[data-key$='{}'] a", name(hour));
    let tiles = |count: usize| [json!("[data-key]"), json!(count)];

    session.logs_in_by_key().await;
    session.browser.go(&format!("http://{}/?folder=cams/front/&day={}", endpoint.address, DAYS[1])).await;
    session.knows("The board is up").await;
    let downloaded = async |session: &PageSession, file: &str| {
        let find = async || session.browser.downloaded().into_iter().find(|path| path.ends_with(file));
        entries(&eventually(20, file, find, Option::is_some).await.unwrap())
    };

    session.browser.click(".list-tools button", "Download").await;
    let day = downloaded(&session, &format!("front {}.zip", DAYS[1])).await;
    assert_eq!(names(&day), (5..=18).map(name).collect::<Vec<_>>());

    // The first picture has the focus.
    session.browser.wait_until("the day is shown", COUNTS, &tiles(14)).await;
    session.browser.click(".list-tools button", "Select").await;
    session.browser.press(&format!(" {} ", keys::TAB)).await;
    session.browser.click(&tile(15), "").await;
    session.browser.has(".selection", "3 files selected").await;
    session.screenshot("selection").await;
    session.browser.click(".selection button", "Download").await;
    assert_eq!(names(&downloaded(&session, "front.zip").await), [18, 17, 15].map(name));
    session.browser.click(".selection button", "Keep").await;
    session.browser.has(".selection", "Kept 3 files.").await;
    assert_eq!(endpoint.list("kept", "").await.unwrap().len(), 3);

    session.browser.click(".selection button", "Move").await;
    session.browser.fill("dialog[open] input", "Best").await;
    session.screenshot("move").await;
    session.browser.press(keys::ENTER).await;
    session.browser.has(".selection", "Moved 3 files.").await;
    assert_eq!(
        endpoint.list("photos", "").await.unwrap(),
        [15, 17, 18].map(|hour| format!("Best/{}", name(hour)))
    );
    session.browser.wait_until("they have left the day", COUNTS, &tiles(11)).await;

    session.browser.click(".selection button", "All shown").await;
    session.browser.click(&tile(16), "").await;
    session.browser.click(".selection button", "Delete").await;
    session.browser.has("dialog", "Delete 10 files?").await;
    session.browser.click("dialog button", "Delete").await;
    session.browser.has(".selection", "Deleted 10 files.").await;
    let prefix = format!("front/{}", DAYS[1]);
    assert_eq!(endpoint.list("cams", &prefix).await.unwrap(), [format!("front/{}", name(16))]);

    session.screenshot("selection-undo").await;
    session.browser.click(".selection button", "Undo").await;
    session.browser.wait_until("they are back", COUNTS, &tiles(11)).await;
    assert_eq!(endpoint.list("cams", &prefix).await.unwrap().len(), 11);

    session.browser.click(&tile(16), "").await;
    session.browser.click(".tools button", "Share").await;
    for is_original in [false, true] {
        session.browser.has("dialog", "It works until").await;
        let link = session.browser.run(LINK, &[]).await;
        let path = link.as_str().unwrap().strip_prefix(&format!("http://{}/", endpoint.address)).unwrap();
        let body = endpoint.request("GET", path).send().await.unwrap().expect("200").body;
        assert_eq!((body == view(16, 0), body.starts_with(JPEG_START)), (is_original, !is_original));
        session.browser.click("dialog label", "Share the original").await;
    }
    session.screenshot("share").await;
    session.browser.click("dialog button", "Close").await;

    endpoint.put("cams/notes.txt", "text").await.unwrap().expect("200");
    session.browser.go(&format!("http://{}/?file=cams/notes.txt", endpoint.address)).await;
    session.browser.click(".tools button", "Share").await;
    session.browser.has("dialog", "only be shared as the original").await;
    assert_eq!(session.browser.run(LINK, &[]).await, "");
    session.browser.click("dialog label", "Share the original").await;
    session.browser.has("dialog", "It works until").await;
    session.browser.click("dialog button", "Close").await;
    session.ends().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_move_replaces_nothing() {
    let cluster = Cluster::new("pictures-move", 1, Discovery::Alone).serving_http().formed().await;
    let owner = cluster.endpoints(&cluster.access_key("phone", &[]).await).remove(0);
    cluster.bucket("cams").await;
    cluster.bucket("photos").await;
    let text = async |key: &str| owner.get(key).await.unwrap().expect("200").text();

    owner.put("photos/best/1.jpg", "first").await.unwrap().expect("200");
    for (source, contents) in
        [("photos/a/1.jpg", "same bucket"), ("cams/a/1.jpg", "other bucket"), ("cams/b/1.jpg", "first")]
    {
        owner.put(source, contents).await.unwrap().expect("200");
        let request = about(&owner, "-/move", source).await.query("to", "photos/best/");
        let moved = parsed(request.with_password(&owner.key).send().await.unwrap());
        assert_eq!(text(moved["key"].as_str().unwrap()).await, contents);
        owner.get(source).await.unwrap().expect("404 NoSuchKey");
    }

    let to = async |album| about(&owner, "-/move", "photos/best/1.jpg").await.query("to", album);
    to("photos/best/").await.with_password(&owner.key).send().await.unwrap().expect("200");
    assert_eq!(text("photos/best/1.jpg").await, "first");

    // A moved picture keeps its date, even if only its old folder's name had it.
    let dated = "cams/front/2025/03/02/101112.jpg";
    owner.put(dated, "dated").await.unwrap().expect("200");
    let request = about(&owner, "-/move", dated).await.query("to", "photos/dated/");
    request.with_password(&owner.key).send().await.unwrap().expect("200");
    let file =
        owner.request("GET", "-/file").query("key", "photos/dated/101112.jpg").with_password(&owner.key);
    assert_eq!(parsed(file.send().await.unwrap())["file"]["time"], "2025-03-02T10:11:12");

    let reader = cluster.access_key("reader", &["--role", "read"]).await;
    let limited = cluster.access_key("limited", &["--prefix", "photos/best/"]).await;
    for key in [reader, limited] {
        assert_eq!(to("photos/b/").await.with_password(&key).send().await.unwrap().status, 403);
    }

    let stale = to("photos/b/").await.with_password(&owner.key);
    owner.put("photos/best/1.jpg", "replaced").await.unwrap().expect("200");
    assert_eq!(stale.send().await.unwrap().status, 409);
    assert_eq!(owner.list("photos", "best/").await.unwrap().len(), 3);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_link_gives_one_file_until_it_ends() {
    const FILE: &str = "photos/R\u{f6}me & 1%.jpg";
    const WEEK_S: u64 = 7 * 86_400;

    let cluster = Cluster::new("pictures-share", 1, Discovery::Alone).serving_http().formed().await;
    let owner = cluster.endpoints(&cluster.access_key("phone", &[]).await).remove(0);
    cluster.bucket("photos").await;
    for key in [FILE, "photos/other.jpg"] {
        owner.put(key, "picture").await.unwrap().expect("200");
    }

    let share = async |key, seconds: u64| {
        let request = about(&owner, "-/share", FILE).await.query("seconds", &seconds.to_string());
        request.query("original", "true").with_password(key).send().await.unwrap()
    };
    let token = async |key, seconds| parsed(share(key, seconds).await)["token"].as_str().unwrap().to_owned();
    let link = |method, token: &str, file: &str| owner.request(method, &format!("-/shared/{token}/{file}"));
    let status = async |token: &str| link("GET", token, FILE).send().await.unwrap().status;

    let week = token(&owner.key, WEEK_S).await;
    assert_eq!(link("GET", &week, FILE).send().await.unwrap().expect("200").body, "picture");
    assert_eq!(link("GET", &week, FILE).header("range", "bytes=3-").send().await.unwrap().body, "ture");
    assert_eq!(link("GET", &week, "photos/other.jpg").send().await.unwrap().status, 403);
    assert_eq!(link("DELETE", &week, FILE).send().await.unwrap().status, 401);

    let mut parts: Vec<_> = week.split('.').map(str::to_owned).collect();
    parts[1].push('0');
    assert_eq!(status(&parts.join(".")).await, 403, "a later end");
    assert_eq!(share(&owner.key, WEEK_S + 1).await.status, 400);
    let outsider = cluster.access_key("outsider", &["--prefix", "photos/other"]).await;
    assert_eq!(share(&outsider, 60).await.status, 403);

    let brief = token(&owner.key, 1).await;
    eventually(20, "the link expires", async || status(&brief).await, |status| *status == 403).await;

    let keys = [cluster.access_key("a", &["--role", "read"]).await, cluster.access_key("b", &[]).await];
    for (key, command) in keys.iter().zip(["revoke", "rotate"]) {
        let token = token(key, WEEK_S).await;
        assert_eq!(status(&token).await, 200);
        cluster.cli(&["key", command, &key.id], 0);
        assert_eq!(status(&token).await, 403, "{command}");
    }

    owner.put(FILE, "private").await.unwrap().expect("200");
    assert_eq!(status(&week).await, 404);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_link_to_a_picture_gives_no_metadata() {
    const FILE: &str = "photos/room.png";
    const PLACE: &[u8] = b"48,8.2447N";

    let cluster = Cluster::new("pictures-rendition", 1, Discovery::Alone).serving_http().formed().await;
    let owner = cluster.endpoints(&cluster.access_key("phone", &[]).await).remove(0);
    cluster.bucket("photos").await;
    let share = async || {
        let request = about(&owner, "-/share", FILE).await.query("seconds", "600");
        request.with_password(&owner.key).send().await.unwrap()
    };

    // Values below and above 64 KiB.
    for picture in [plain(4, 3, [90; 3]), view(12, 0)] {
        owner.put(FILE, [&picture, PLACE].concat()).await.unwrap().expect("200");
        let token = parsed(share().await)["token"].take();
        let link = || owner.request("GET", &format!("-/shared/{}/{FILE}", token.as_str().unwrap()));
        for request in [link(), link().query("original", "true"), link().header("range", "bytes=1-")] {
            let body = request.send().await.unwrap().expect("200").body;
            assert!(body.starts_with(JPEG_START) && !body.windows(PLACE.len()).any(|bytes| bytes == PLACE));
        }

        owner.put(FILE, plain(4, 3, [10; 3])).await.unwrap().expect("200");
        assert_eq!(link().send().await.unwrap().status, 404);
    }

    owner.put(FILE, PLACE).await.unwrap().expect("200");
    let refusal = share().await;
    assert!(refusal.status != 200 && refusal.text().contains("only the original"), "{}", refusal.text());
    cluster.assert_no_panics();
}
