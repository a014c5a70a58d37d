//! The owner hears of a camera whose clock has reset, and the page learns where its pictures are.

use std::{
    future::ready,
    time::{Duration, SystemTime},
};

use e2e::{Cluster, Discovery, eventually, web::utc};
use serde_json::Value;

use super::{AFTER, formed, receivers::Webhook, refusals::add_camera, summaries};
use crate::ftp::picture;

const MONTH: Duration = Duration::from_secs(30 * 86_400);

/// Waits until the webhook has a `camera-clock-wrong` message about the camera `porch`, in this state.
async fn wait_for(hook: &Webhook, state: &str) {
    let message = format!("{state} camera-clock-wrong porch");
    eventually(180, &message, || ready(summaries(hook)), |all| all.contains(&message)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn reset_clock_gets_a_warning_and_a_backlog_does_not() {
    let cluster = formed(Cluster::new("alerts-clock", 3, Discovery::Peers).serving_http()).await;
    let hook = Webhook::start(Some(200));
    cluster.cli(&["notify", "add", &hook.url, "--after", AFTER], 0);
    add_camera(&cluster, "porch");
    add_camera(&cluster, "spool");
    let key = cluster.access_key("owner", &[]).await;
    let endpoint = &cluster.endpoints(&key)[1];

    let send = async |camera: &str, behind: Duration| {
        let name = format!("cams/{camera}/{}.jpg", utc(SystemTime::now() - behind));
        endpoint.put(&name, picture(1, 50)).await.unwrap().expect("200");
    };
    let page = async |path: &str, folder: &str| -> Value {
        let request = endpoint.request("GET", path).query("in", folder).with_password(&key);
        serde_json::from_slice(&request.send().await.unwrap().expect("200").body).unwrap()
    };

    // Only `porch` starts with a current picture. All those of `spool` are old, as in a backlog.
    send("porch", Duration::ZERO).await;
    let cameras = async {
        loop {
            send("spool", MONTH).await;
            send("porch", MONTH).await;
            tokio::time::sleep(Duration::from_secs(3)).await;
        }
    };
    tokio::select! {
        () = cameras => unreachable!("the cameras go on"),
        () = wait_for(&hook, "firing") => {}
    }

    let listed = cluster.cli(&["camera", "list"], 0);
    let marked: Vec<&str> = listed.lines().filter(|line| line.contains("(wrong clock)")).collect();
    assert!(matches!(marked[..], [line] if line.starts_with("porch")), "{listed}");
    let tiles = &page("-/cameras", "cams/").await["cameras"];
    assert!(tiles[0]["wrong_clock"]["time"].as_str().unwrap() < tiles[0]["newest"]["time"].as_str().unwrap());
    assert_eq!(tiles[1].get("wrong_clock"), None);
    assert!(page("-/days", "cams/porch/").await["wrong_clock"]["time"].is_string());

    send("porch", Duration::ZERO).await;
    wait_for(&hook, "resolved").await;
    assert!(!summaries(&hook).iter().any(|summary| summary.ends_with("spool")));
    cluster.assert_no_panics();
}
