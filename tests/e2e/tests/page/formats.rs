//! The web page in a real browser: text values, and pictures and videos that the node or the browser cannot decode.

use std::fs;
use std::process::Command;

use e2e::browser::{Browser, PHONE};
use e2e::{Cluster, Discovery, required};
use serde_json::json;

use super::session::{ALL_SHOWN, COUNTS, logged_in, screenshots};
use crate::pictures::png::view;

/// The beginning of a HEIC file. Chromium cannot show a whole one either.
const HEIC: &[u8] = b"\0\0\0\x18ftypheic\0\0\0\0mif1heic";
const HAS_FRAME: &str = "return document.querySelector('figure video')?.readyState >= 2;";
/// The size of the largest text that the page shows, as in text.js.
const TEXT_MAX_BYTES: usize = 64 << 10;
const SHOWS_ONLY_TEXT: &str = "const block = document.querySelector('figure pre');
    return block?.textContent === arguments[0] && block.childElementCount === 0
        && block.scrollWidth <= innerWidth && !document.querySelector('.player').checkVisibility();";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn says_what_cannot_be_shown() {
    let ffmpeg = required("ffmpeg");
    let cluster = Cluster::new("pictures-formats", 1, Discovery::Alone).serving_http().formed().await;
    cluster.bucket("cams").await;
    let endpoint = cluster.endpoints(&cluster.access_key("phone", &[]).await).remove(0);

    let generated = |name: &str, options: &str| {
        let path = cluster.path().join(name);
        let arguments = format!("-v error -nostdin -f lavfi -i testsrc=d=1:r=2:{options}");
        assert!(Command::new(&ffmpeg).args(arguments.split(' ')).arg(&path).status().unwrap().success());
        (name.to_owned(), fs::read(path).unwrap())
    };
    let files = [
        ("phone.heic".to_owned(), HEIC.to_vec()),
        ("cut.png".to_owned(), view(10, 0)[..20].to_vec()),
        // The node makes no thumbnails of these, but browsers show them. The second has 6 MB.
        generated("small.bmp", "s=64x64 -frames:v 1"),
        generated("large.bmp", "s=2000x1000 -frames:v 1"),
        generated("old.avi", "s=64x64 -c:v mjpeg"),
        generated("new.webm", "s=64x64 -c:v libvpx"),
    ];
    for (name, bytes) in files {
        endpoint.put(&format!("cams/door/{name}"), bytes).await.unwrap().expect("200");
    }

    let browser = Browser::open(cluster.path(), PHONE).await;
    logged_in(&browser, &endpoint).await;
    browser.click("h2 a", "door").await;
    for (name, reason) in [("phone.heic", "HEIC"), ("cut.png", "Damaged"), ("large.bmp", "BMP")] {
        browser.has(&format!("[data-key$='{name}'] .reason"), reason).await;
    }
    let tile = [json!("[data-key$='small.bmp'] img"), json!(1)];
    browser.wait_until("the picture is its own tile", ALL_SHOWN, &tile).await;
    browser.screenshot(&screenshots().join("formats.png")).await;

    let open =
        async |name: &str| browser.go(&format!("http://{}/?file=cams/door/{name}", endpoint.address)).await;
    for (name, text) in [
        ("phone.heic", "This browser cannot show this HEIC picture."),
        ("cut.png", "This picture is damaged."),
        ("old.avi", "This browser cannot play this AVI video."),
    ] {
        open(name).await;
        browser.has("figure p", text).await;
        browser.has(&format!("figure a[download='{name}']"), "Download").await;
        assert_eq!(browser.shown().await.contains("damaged"), name == "cut.png");
    }

    open("large.bmp").await;
    browser.wait_until("it is shown large", ALL_SHOWN, &[json!("figure img"), json!(1)]).await;
    open("new.webm").await;
    browser.wait_until("it can be played", HAS_FRAME, &[]).await;
    assert_eq!(browser.run(COUNTS, &[json!("figure p"), json!(0)]).await, json!(true));
    assert_eq!(browser.errors().await, [""; 0]);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn small_text_is_shown_as_text() {
    let cluster = Cluster::new("page-text", 1, Discovery::Alone).serving_http().formed().await;
    cluster.bucket("home").await;
    let endpoint = cluster.endpoints(&cluster.access_key("phone", &[]).await).remove(0);
    let browser = Browser::open(cluster.path(), PHONE).await;
    logged_in(&browser, &endpoint).await;
    let open = async |key: &str| browser.go(&format!("http://{}/?file={key}", endpoint.address)).await;

    let longest = "x".repeat(TEXT_MAX_BYTES);
    for (key, text) in [
        ("home/temperature", "21.5"),
        ("home/temperature", "22.0 °C"),
        ("home/state.json", "{\n  \"id\": 12345678901234567890, \"level\": 1.0\n}"),
        ("home/page.html", "<b>bold</b> &amp; <script>document.title = 'struck'</script>"),
        ("home/longest", longest.as_str()),
    ] {
        cluster.cli(&["set", key, text], 0);
        open(key).await;
        browser.wait_until(&format!("{key} is shown as text"), SHOWS_ONLY_TEXT, &[json!(text)]).await;
    }

    // The node takes this one for a picture.
    cluster.cli(&["set", "home/note", "GIF89a is a format"], 0);
    open("home/note").await;
    browser.has("figure pre", "GIF89a is a format").await;

    let too_long = vec![b'x'; TEXT_MAX_BYTES + 1];
    for (key, bytes, notice) in [
        ("home/empty", Vec::new(), "This file is empty."),
        ("home/too-long", too_long.clone(), "no preview"),
        ("home/counter", vec![0, 0, 0, 7], "no preview"),
        ("home/not-utf-8", vec![0xff, 0xfe], "no preview"),
    ] {
        endpoint.put(key, bytes).await.unwrap().expect("200");
        open(key).await;
        browser.has("figure p", notice).await;
    }
    let large_url = format!("http://{}/home/too-long", endpoint.address);
    assert!(!browser.asked().await.contains(&large_url), "a large file is not fetched");

    // The limit also holds for a value that is small only until the browser decompresses it.
    let path = cluster.path().join("too-long");
    fs::write(&path, too_long).unwrap();
    let compressed = Command::new("gzip").arg("--stdout").arg(path).output().unwrap().stdout;
    let upload = endpoint.request("PUT", "home/log").header("content-encoding", "gzip").body(compressed);
    endpoint.send(upload).await.unwrap().expect("200");
    open("home/log").await;
    browser.has("figure p", "no preview").await;

    assert_eq!(browser.errors().await, [""; 0]);
    cluster.assert_no_panics();
}
