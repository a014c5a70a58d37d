//! The web page in a real browser: pictures and videos that the node or the browser cannot decode.

use std::fs;
use std::process::Command;

use e2e::browser::{Browser, PHONE};
use e2e::{Cluster, Discovery, required};
use serde_json::json;

use super::session::{ALL_SHOWN, COUNTS, logged_in, screenshots};
use crate::pictures::png::view;

/// Only the beginning of such a file. Chromium cannot show a whole one either.
const HEIC: &[u8] = b"\0\0\0\x18ftypheic\0\0\0\0mif1heic";
const HAS_FRAME: &str = "return document.querySelector('figure video')?.readyState >= 2;";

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
