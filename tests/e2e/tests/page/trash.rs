//! Undo and the view of the trash in a real browser.

use e2e::browser::{PHONE, keys};
use e2e::web::AccessKey;
use e2e::{Cluster, Discovery};
use serde_json::json;

use super::session::{ALL_SHOWN, COUNTS, PageSession};
use crate::pictures::png::{plain, view};

/// More trash entries than one call of the page's API reads.
const HIDDEN: usize = 501;
/// More trash entries than one call returns.
const VERSIONS: usize = 61;
const TRICKY: &str = "docs/<img src=x onerror=window.struck=1>.txt";
const KEYS: &str =
    "return [...document.querySelectorAll('[data-trashed]')].map(({ dataset }) => dataset.trashed);";
const GET: &str = "return fetch(arguments[0]).then((response) => response.json());";
const POST: &str = "return fetch(arguments[0], { method: 'POST' }).then(({ status }) => status)";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn deleted_files_come_back() {
    let cluster = Cluster::new("pictures-trash", 1, Discovery::Alone).serving_http().formed().await;
    let key = cluster.access_key("phone", &[]).await;
    cluster.bucket("cams").await;
    cluster.bucket("docs").await;
    let endpoint = cluster.endpoints(&key).remove(0);

    let put =
        async |key: &str, text: &str| drop(endpoint.put(key, text.to_owned()).await.unwrap().expect("200"));
    for version in 0..=VERSIONS {
        put("cams/yard/log.txt", &version.to_string()).await;
    }
    for key in [TRICKY, "cams/front/a.txt"] {
        put(key, "old").await;
        put(key, "new").await;
    }
    for _ in 0..=HIDDEN {
        put("cams/front/same.txt", "same").await;
    }

    let mut session = PageSession::begin(&cluster, PHONE, 0, &key).await;
    let open = |query: &str| format!("http://{}/?{query}", endpoint.address);
    session.logs_in_by_key().await;
    session.browser.go(&open("file=cams/front/same.txt")).await;
    session.browser.click(".tools button", "Delete").await;
    session.browser.has("dialog", "in the trash for up to 7 days").await;
    session.browser.click("dialog button", "Delete").await;
    session.browser.has("#undo", "same.txt is in the trash").await;
    session.screenshot("undo").await;
    endpoint.get("cams/front/same.txt").await.unwrap().expect("404 NoSuchKey");

    session.browser.click("#undo button", "Undo").await;
    session.browser.has("h1", "same.txt").await;
    assert_eq!(endpoint.get("cams/front/same.txt").await.unwrap().expect("200").body, "same");

    let first = session.browser.run(GET, &[json!("/-/trash")]).await;
    assert!(first["entries"] == json!([]) && first["next"].is_string(), "{first}");
    session.browser.press(keys::ESCAPE).await;
    session.browser.click("nav a", "Trash").await;
    session.browser.has("[data-trashed]", "by key phone").await;

    session.browser.click("[data-trashed^=cams] button", "Restore").await;
    session.browser.has("[data-trashed]", "because its name is taken").await;
    session.screenshot("trash").await;
    let name = session.browser.run("return document.querySelector('.trash li a').textContent", &[]).await;
    let restored = format!("cams/front/{}", name.as_str().expect("it is text"));
    assert_eq!(endpoint.get(&restored).await.unwrap().expect("200").body, "old");
    assert_eq!(endpoint.get("cams/front/a.txt").await.unwrap().expect("200").body, "new");

    session.browser.run("scrollTo(0, document.body.scrollHeight)", &[]).await;
    session.browser.shows("There is nothing older").await;
    let newest_first = [&["cams/front/a.txt", TRICKY][..], &["cams/yard/log.txt"; VERSIONS]].concat();
    assert_eq!(session.browser.run(KEYS, &[]).await, json!(newest_first));
    session.assert_no_script_ran().await;

    session.browser.click("nav a", "Cluster").await;
    session.browser.has("[data-bucket=docs]", "Trash: 3 bytes").await;
    session.browser.run("scrollTo(0, document.body.scrollHeight)", &[]).await;
    session.screenshot("trash-size").await;

    // The trash is turned off after the dialog has promised that the file would go there.
    put("docs/b.txt", "only").await;
    session.browser.go(&open("file=docs/b.txt")).await;
    session.browser.click(".tools button", "Delete").await;
    cluster.cli(&["bucket", "set", "docs", "--trash", "off", "--yes"], 0);
    session.browser.click("dialog button", "Delete").await;
    session.browser.shows("trash is off now").await;

    session.browser.reload().await;
    session.browser.click(".tools button", "Delete").await;
    session.browser.has("dialog", "cannot be brought back").await;
    session.browser.click("dialog button", "Delete").await;
    session.browser.wait_until("it is deleted", COUNTS, &[json!("figure"), json!(0)]).await;
    assert!(!session.browser.shown().await.contains("Undo"));
    session.ends().await;

    put("cams/front/a.txt", "newer").await;
    let reader = cluster.access_key("family", &["--role", "read", "--prefix", "cams/front/"]).await;
    let mut session = PageSession::begin(&cluster, PHONE, 0, &reader).await;
    session.logs_in_by_key().await;
    session.browser.click("nav a", "Trash").await;
    session.browser.shows("There is nothing older").await;
    assert_eq!(session.browser.run(KEYS, &[]).await, json!(["cams/front/a.txt"]));
    assert!(!session.browser.shown().await.contains("Restore"));

    let id = session.browser.run(GET, &[json!("/-/trash")]).await["entries"][0]["id"].take();
    let restore = format!("/-/restore?bucket=cams&id={}", id.as_str().expect("it is text"));
    assert_eq!(session.browser.run(POST, &[json!(restore)]).await, 403);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn pictures_are_seen_and_come_back_together() {
    /// More files than the list shows at first, and than one call restores.
    const FILES: usize = 70;

    let cluster = Cluster::new("pictures-trash-folder", 1, Discovery::Alone).serving_http().formed().await;
    let key = cluster.access_key("phone", &[]).await;
    cluster.bucket("cams").await;
    let endpoint = cluster.endpoints(&key).remove(0);
    let put = async |key: &str, bytes: Vec<u8>| drop(endpoint.put(key, bytes).await.unwrap().expect("200"));
    let delete =
        async |key: &str| drop(endpoint.send(endpoint.request("DELETE", key)).await.unwrap().expect("204"));

    for version in 0..=HIDDEN {
        put("cams/door/log.txt", version.to_string().into()).await;
    }
    put("cams/door/a.txt", "moved".into()).await;
    cluster.cli(&["mv", "cams/door/a.txt", "cams/door/z.txt"], 0);
    delete("cams/door/z.txt").await;

    let texts = (0..FILES).map(|number| (format!("cams/door/old/{number}.txt"), "text".into()));
    // Values below and above 64 KiB.
    let pictures = [plain(4, 3, [90; 3]), view(9, 0), view(12, 0)].into_iter().zip(1..);
    for (key, bytes) in
        texts.chain(pictures.map(|(bytes, number)| (format!("cams/door2/{number}.png"), bytes)))
    {
        put(&key, bytes).await;
        delete(&key).await;
    }

    let mut session = PageSession::begin(&cluster, PHONE, 0, &key).await;
    session.logs_in_by_key().await;
    session.browser.click("nav a", "Trash").await;
    session.browser.wait_until("they are shown", ALL_SHOWN, &[json!("[data-trashed] img"), json!(3)]).await;

    let id = session.browser.run(GET, &[json!("/-/trash")]).await["entries"][0]["id"].take();
    let tile = async |key: &AccessKey| {
        let request = endpoint.request("GET", "-/trash-thumbnail").query("bucket", "cams");
        request.query("id", id.as_str().unwrap()).with_password(key).send().await.unwrap().status
    };
    for (name, flags, status) in [
        ("reader", ["--role", "read"], 404),
        ("camera", ["--role", "add"], 403),
        ("neighbour", ["--prefix", "cams/door/"], 403),
    ] {
        let other = cluster.access_key(name, &flags).await;
        assert_eq!(tile(&other).await, status, "{name}");
        let restore = endpoint.request("POST", "-/restore-folder").query("in", "cams/door2/");
        assert_eq!(restore.with_password(&other).send().await.unwrap().status, 403, "{name}");
    }

    session.browser.tap("[data-trashed$='1.png'] img", "").await;
    session.browser.tap("[data-trashed$='2.png'] img", "").await;
    session.browser.has(".selection", "2 files selected").await;
    session.screenshot("trash-selection").await;
    session.browser.click(".selection button", "Restore").await;
    session.browser.has(".selection", "Restored 2 files.").await;
    session.browser.click(".selection button", "Done").await;

    // The first run takes the folder above `old/`. Only older versions of the log are left for the second.
    for (choice, result) in
        [(keys::DOWN, "Restored 72 files, 1 of them under a free name."), ("", "Restored 0 files.")]
    {
        session.browser.click("ul + .folder button", "Restore folder").await;
        session.browser.press(choice).await;
        session.browser.click("dialog button", "Restore").await;
        session.browser.has("dialog", result).await;
        session.browser.click("dialog button", "Close").await;
        session.browser.has("[data-trashed]", "log.txt").await;
    }

    let back = endpoint.list("cams", "").await.unwrap();
    let others: Vec<_> = back.iter().filter(|key| !key.starts_with("door/old/")).collect();
    assert_eq!(back.len() - others.len(), FILES);
    assert_eq!(others[1..], ["door/log.txt", "door/z.txt", "door2/1.png", "door2/2.png"]);
    let log = endpoint.get(&format!("cams/{}", others[0])).await.unwrap();
    assert_eq!(log.text(), (HIDDEN - 1).to_string());

    cluster.cli(&["trash", "empty", "--yes"], 0);
    assert_eq!(tile(&key).await, 404);
    session.ends().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn rules_that_a_deleted_bucket_does_not_get_back_are_named() {
    const COMMAND: &str = "rusty-kv bucket set cams --keep 30d --max 1B --when-full delete-oldest";
    let cluster = Cluster::new("pictures-trash-rules", 1, Discovery::Alone).serving_http().formed().await;
    let key = cluster.access_key("phone", &[]).await;
    cluster.bucket("cams").await;
    cluster.cli(&["bucket", "set", "cams", "--keep", "30d", "--when-full", "delete-oldest"], 0);
    for name in ["cams/yard/a.txt", "cams/door/a.txt"] {
        cluster.cli(&["set", name, name], 0);
        cluster.cli(&["rm", name], 0);
    }
    cluster.cli(&["bucket", "set", "cams", "--max", "1B", "--yes"], 0);
    cluster.cli(&["bucket", "delete", "cams"], 0);

    let mut session = PageSession::begin(&cluster, PHONE, 0, &key).await;
    session.logs_in_by_key().await;
    session.browser.click("nav a", "Trash").await;
    session.browser.has(".trash .warning", COMMAND).await;

    session.browser.click(".folder button", "Restore folder").await;
    session.browser.click("dialog button", "Restore").await;
    session.browser.has("dialog", "Restored 1 file.").await;
    session.browser.has("dialog", COMMAND).await;
    session.browser.press(keys::ESCAPE).await;

    let left = session.browser.run(GET, &[json!("/-/trash")]).await;
    assert_eq!(left["entries"][0].get("rules_warning"), Some(&json!(null)), "the bucket exists again");
    session.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_restricted_key_gets_no_thumbnail_of_what_others_took_away() {
    let cluster = Cluster::new("pictures-trash-moved", 1, Discovery::Alone).serving_http().formed().await;
    let owner = cluster.endpoints(&cluster.access_key("phone", &[]).await).remove(0);
    let family = cluster.access_key("family", &["--role", "read", "--prefix", "photos/family/"]).await;
    cluster.bucket("photos").await;

    // Values below and above 64 KiB.
    for bytes in [plain(4, 3, [90; 3]), view(12, 0)] {
        for (last, is_deleted) in [("private", false), ("private", true), ("family", true)] {
            let last = format!("photos/{last}/c.png");
            owner.put("photos/family/a.png", bytes.clone()).await.unwrap().expect("200");
            cluster.cli(&["mv", "photos/family/a.png", "photos/family/b.png"], 0);
            cluster.cli(&["mv", "photos/family/b.png", &last], 0);
            if is_deleted {
                cluster.cli(&["rm", &last], 0);
            }

            let list = owner.request("GET", "-/trash").with_password(&family).send().await.unwrap();
            let list: serde_json::Value = serde_json::from_slice(&list.body).unwrap();
            let entries = list["entries"].as_array().unwrap();
            assert!(!entries.is_empty());
            for entry in entries {
                for (key, status) in [(&family, 404), (&owner.key, 200)] {
                    let request = owner.request("GET", "-/trash-thumbnail").query("bucket", "photos");
                    let request = request.query("id", entry["id"].as_str().unwrap()).with_password(key);
                    assert_eq!(request.send().await.unwrap().status, status, "{last} {entry}");
                }
            }

            cluster.command(&["rm", &last]);
            cluster.cli(&["trash", "empty", "--yes"], 0);
        }
    }
}
