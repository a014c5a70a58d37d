//! The web page in a real browser: cameras and albums, uploads, and the time lapse.

use std::fs::{self, File};
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use e2e::browser::{DESKTOP, PHONE, keys};
use e2e::{Cluster, Discovery};
use serde_json::json;

use super::session::{ALL_SHOWN, COUNTS, DAYS, PageSession, fill};
use crate::pictures::png::view;

const MTIME_S: u64 = 1_752_401_700;
/// Longer than all attempts of an upload would take (`TRIES_MAX` and `RETRY_MS` in upload-queue.js).
const OUTAGE: Duration = Duration::from_secs(12);
const DROP: &str = "
    const dataTransfer = new DataTransfer();
    dataTransfer.items.add(new File([arguments[1]], arguments[0], { type: 'video/mp4' }));
    document.body.dispatchEvent(new DragEvent('drop', { dataTransfer, bubbles: true, cancelable: true }));
";
const POST: &str =
    "return fetch(arguments[0], { method: 'POST', body: 'text' }).then(({ status }) => status)";
const IS_UNCROPPED: &str = "
    const images = [...document.querySelectorAll('.thumbnail img')];
    return images.length > 0 && images.every((image) => getComputedStyle(image).objectFit === 'contain');
";
/// Counts the distinct thumbnail URLs that the page has requested, of any size.
const REQUESTED: &str = "
    const names = performance.getEntriesByType('resource').map(({ name }) => name);
    return new Set(names.filter((name) => name.includes('/-/thumbnail'))).size;
";

/// Different pictures that are all called `image.png`, as on a phone.
fn photographs(cluster: &Cluster, hours: &[u32]) -> Vec<PathBuf> {
    let write = |hour: &u32| {
        let folder = cluster.path().join(format!("phone/{hour}"));
        let path = folder.join("image.png");
        fs::create_dir_all(&folder).and_then(|()| fs::write(&path, view(*hour, 0))).unwrap();
        File::open(&path).unwrap().set_modified(UNIX_EPOCH + Duration::from_secs(MTIME_S)).unwrap();
        path
    };
    hours.iter().map(write).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn uploads_replace_nothing_and_outlast_an_outage() {
    let mut cluster = Cluster::new("pictures-upload", 3, Discovery::Peers).serving_http().formed().await;
    let key = cluster.access_key("phone", &[]).await;
    let endpoint = cluster.endpoints(&key).swap_remove(0);
    let mut session = PageSession::begin(&cluster, PHONE, 1, &key).await;
    session.logs_in_by_key().await;

    session.browser.has("button", "Upload").await;
    session.browser.choose("#files", &photographs(&cluster, &[9, 12, 18])).await;
    session.browser.fill("#album-name", "Rome <b>").await;
    session.screenshot("upload-album").await;
    session.browser.click("dialog button", "Upload").await;
    session.browser.shows("3 of 3 files stored").await;
    let cover = [json!("ul[aria-label=Albums] img"), json!(1)];
    session.browser.wait_until("the album is shown", ALL_SHOWN, &cover).await;
    session.screenshot("uploaded").await;

    session.browser.click("h2 a", "photos/Rome <b>").await;
    session.browser.wait_until("all are shown", ALL_SHOWN, &[json!("[data-key] img"), json!(3)]).await;
    let first = endpoint.get("photos/Rome <b>/image.png").await.unwrap().expect("200");
    assert_eq!(first.header("x-amz-meta-mtime"), Some(MTIME_S.to_string().as_str()));

    // One file is new. The open album is the default.
    cluster.nodes[1].kill();
    session.browser.choose("#files", &photographs(&cluster, &[9, 15])).await;
    session.browser.click("dialog button", "Upload").await;
    session.browser.has("#uploads li", "Waiting for the board").await;
    session.browser.click("#uploads button", "Cancel").await;
    session.browser.shows("2 cancelled").await;
    session.screenshot("upload-failed").await;

    session.browser.click("#uploads button", "Retry").await;
    tokio::time::sleep(OUTAGE).await;
    session.screenshot("upload-waiting").await;
    cluster.nodes[1].start();
    session.browser.shows("2 of 2 files stored").await;
    session.browser.shows("was there already").await;
    session.browser.wait_until("the new one is shown", COUNTS, &[json!("[data-key]"), json!(4)]).await;

    // The node is up, but the browser cannot read a file that was deleted after it was picked.
    let deleted = photographs(&cluster, &[16]);
    session.browser.choose("#files", &deleted).await;
    session.browser.has("dialog h2", "Upload 1 file").await;
    fs::remove_file(&deleted[0]).unwrap();
    session.browser.click("dialog button", "Upload").await;
    session.browser.has("#uploads [data-state=failed]", "the file cannot be read").await;
    session.browser.click("#uploads button", "Close").await;

    session.browser.run(DROP, &[json!("clip.mp4"), json!("frames")]).await;
    session.browser.click("dialog button", "Upload").await;
    session.browser.has("[data-key] a", "clip.mp4").await;
    assert_eq!(endpoint.list("photos", "").await.unwrap().len(), 5);
    assert!(endpoint.get("photos/Rome <b>/image.png").await.unwrap().body == first.body);

    session.ends().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn cameras_come_first_and_a_day_plays() {
    let cluster = Cluster::new("pictures-albums", 3, Discovery::Peers).serving_http().formed().await;
    let writer = cluster.access_key("laptop", &[]).await;
    let reader = cluster.access_key("family", &["--role", "read"]).await;
    cluster.cli(&["camera", "add", "front"], 0);
    cluster.cli(&["camera", "add", "shed", "--silent-after", "1s"], 0);
    fill(&cluster.endpoints(&writer)[0]).await;
    let beach = photographs(&cluster, &[12]).remove(0);
    let upload = ["upload", "beach/sea", beach.to_str().unwrap()];
    assert!(cluster.cli(&upload, 0).contains(" bucket create beach"));

    let mut session = PageSession::begin(&cluster, DESKTOP, 1, &reader).await;
    session.logs_in_by_key().await;
    session.browser.has("ul[aria-label=Albums] h2", "cams/yard").await;
    assert!(!session.browser.shown().await.contains("beach"), "it is in no bucket");

    cluster.bucket("beach").await;
    assert!(!cluster.cli(&upload, 0).contains("bucket"));
    session.browser.reload().await;
    session.browser.has("ul[aria-label=Albums] h2", "beach").await;

    session.browser.has("ul[aria-label=Cameras] li", "No pictures").await;
    session.browser.has("ul[aria-label=Cameras] .silent", "shed").await;
    assert_eq!(session.browser.run(COUNTS, &[json!(".silent"), json!(1)]).await, json!(true));
    assert_eq!(session.browser.run(IS_UNCROPPED, &[]).await, json!(true));
    session.screenshot("albums").await;
    assert!(!session.browser.shown().await.contains("Upload"), "the key only reads");
    assert_eq!(session.browser.run(POST, &[json!("/-/upload?key=beach/1.jpg")]).await, json!(403));

    session.browser.click("ul[aria-label=Cameras] h2 a", "front").await;
    session.browser.click(".days a", "18 Dec").await;
    session.browser.click("a", "Play the day").await;
    session.browser.has(".viewer h1", "18:00:00").await;
    session.browser.has(".viewer button", "Play").await;
    session.browser.press(keys::LEFT).await;
    session.browser.has(".viewer h1", "17:00:00").await;
    session.browser.wait_until("it is shown", ALL_SHOWN, &[json!(".viewer figure img"), json!(1)]).await;
    session.screenshot("lapse").await;
    session.browser.press(" ").await;
    session.browser.has(".viewer h1", "18:00:00").await;
    session.browser.press(keys::ESCAPE).await;
    session.browser.has("[data-key] a", "12:00:00").await;

    // Paused at its first picture, the time lapse fetches only a few of the day's 14.
    let day = format!("http://{}/?folder=cams/front/&day={}", cluster.endpoints(&reader)[1].address, DAYS[0]);
    session.browser.go(&format!("{day}&lapse=paused")).await;
    session.browser.has(".viewer h1", "05:00:00").await;
    assert!((1..=4).contains(&session.browser.run(REQUESTED, &[]).await.as_u64().unwrap()));

    session.ends().await;
    cluster.assert_no_panics();
}
