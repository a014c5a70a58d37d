//! A short run in WebKit, the engine of the browsers on an iPhone.

use std::fs;
use std::process::Command;

use e2e::browser::WebKit;
use e2e::web::{Endpoint, Request};
use e2e::{Cluster, Discovery, required};
use serde_json::{Value, json};

use super::origins::{IS_SANDBOXED, SCRIPT, SCRIPTS_ARE_BLOCKED};
use super::session::{ALL_SHOWN, logged_in};
use crate::pictures::png::view;

/// Whether the video plays at full width. Without its scripts, WebKit's player stays at the first frame, and
/// is 90 pixels wide.
const PLAYS: &str = "const video = document.querySelector('video'); return video?.currentTime > 0 && video.clientWidth >= 320";

async fn board(test: &str) -> (Cluster, Endpoint) {
    let cluster = Cluster::new(test, 1, Discovery::Alone).serving_http().formed().await;
    cluster.bucket("cams").await;
    let endpoint = cluster.endpoints(&cluster.access_key("phone", &[]).await).remove(0);
    (cluster, endpoint)
}

/// Stores a file, and returns a link to it.
async fn shared(endpoint: &Endpoint, key: &str, bytes: Vec<u8>) -> String {
    endpoint.put(key, bytes).await.unwrap().expect("200");
    let call = async |request: Request| -> Value {
        let response = request.query("key", key).with_password(&endpoint.key).send().await.unwrap();
        serde_json::from_slice(&response.expect("200").body).unwrap()
    };
    let revision = call(endpoint.request("GET", "-/file")).await["file"]["revision"].to_string();
    let link =
        call(endpoint.request("POST", "-/share").query("revision", &revision).query("seconds", "600")).await;
    format!("http://{}/-/shared/{}/{key}", endpoint.address, link["token"].as_str().unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_shared_video_plays_and_documents_stay_sandboxed() {
    let ffmpeg = required("ffmpeg");
    let (cluster, endpoint) = board("pictures-webkit-share").await;
    let clip = cluster.path().join("clip.mp4");
    let arguments = "-v error -nostdin -f lavfi -i testsrc=d=3:r=5:s=320x240 -pix_fmt yuv420p";
    assert!(Command::new(ffmpeg).args(arguments.split(' ')).arg(&clip).status().unwrap().success());
    let webkit = WebKit::open(cluster.path()).await;
    let browser = &webkit.browser;

    browser.go(&shared(&endpoint, "cams/door/clip.mp4", fs::read(clip).unwrap()).await).await;
    browser.wait_until("the video plays", PLAYS, &[]).await;
    assert_eq!(browser.run(SCRIPTS_ARE_BLOCKED, &[]).await, json!(true));

    let svg = format!("<svg xmlns='http://www.w3.org/2000/svg'>{SCRIPT}</svg>");
    for (key, text) in [("cams/door/1.html", SCRIPT), ("cams/door/1.svg", &svg)] {
        browser.go(&shared(&endpoint, key, text.into()).await).await;
        assert_eq!(browser.run("return document.querySelectorAll('script').length", &[]).await, json!(1));
        assert_eq!(browser.run(IS_SANDBOXED, &[]).await, json!(true), "{key}");
    }
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_day_plays_from_the_chosen_hour() {
    let (cluster, endpoint) = board("pictures-webkit-day").await;
    for hour in 9..=15 {
        for minute in 0..5 {
            let key = format!("cams/door/2025-03-02_{hour:02}-{minute:02}-00.png");
            endpoint.put(&key, view(hour, 0)).await.unwrap().expect("200");
        }
    }

    let webkit = WebKit::open(cluster.path()).await;
    let browser = &webkit.browser;
    logged_in(browser, &endpoint).await;
    browser.go(&format!("http://{}/?folder=cams/door/&day=2025-03-02", endpoint.address)).await;

    browser.click(".hours a[href]", "15:00").await;
    browser.click("a.play", "Play from 15:00").await;
    browser.has("[data-mode=resting] h1", "15:04:00").await;
    let sharp = [json!("figure img[src*='size=']"), json!(1)];
    browser.wait_until("the last picture is sharp", ALL_SHOWN, &sharp).await;
    cluster.assert_no_panics();
}
