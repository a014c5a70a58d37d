//! The owner hears of a camera that logs in but stores nothing, whatever its protocol and its board.

use std::{future::ready, time::Duration};

use e2e::{
    Cluster, Discovery, eventually,
    web::{AccessKey, Request},
};
use serde_json::Value;

use super::{AFTER, formed, receivers::Webhook, summaries};
use crate::ftp::{picture, protocol::Ftp};

/// The cameras that store nothing, each with a part of its alert.
const REFUSED: [(&str, &str); 6] = [
    ("ftp", "FTP 426: the picture is truncated"),
    ("ftp-delete", "FTP 550"),
    ("grpc-large", "bucket"),
    ("grpc-small", "bucket"),
    ("http", "HTTP 403: this access key"),
    ("s3", "HTTP 403: this access key"),
];

pub(super) fn add_camera(cluster: &Cluster, name: &str) -> AccessKey {
    let added: Value =
        serde_json::from_slice(&cluster.command(&["camera", "add", name, "-o", "json"]).stdout).unwrap();
    let [id, secret] = ["id", "secret"].map(|field| added[field].as_str().unwrap().to_owned());
    AccessKey { id, secret }
}

/// Waits until exactly the refused cameras have had a message with this state.
async fn wait_for_all(hook: &Webhook, state: &str) {
    let prefix = format!("{state} camera-refused ");
    let cameras = || {
        let all = summaries(hook);
        ready(all.iter().filter_map(|summary| summary.strip_prefix(&prefix)).map(str::to_owned).collect())
    };
    let mut names =
        eventually(240, &prefix, cameras, |names: &Vec<String>| names.len() >= REFUSED.len()).await;
    names.sort();
    assert_eq!(names, REFUSED.map(|(name, _)| name));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn refused_camera_gets_a_warning_until_it_stores_a_picture() {
    let cluster =
        formed(Cluster::new("alerts-refused", 3, Discovery::Peers).serving_http().serving_ftp()).await;
    let [hook, heartbeat] = [Some(200); 2].map(Webhook::start);
    cluster.cli(&["notify", "add", &hook.url, "--after", AFTER], 0);

    let keys = REFUSED.map(|(name, _)| add_camera(&cluster, name));
    let [ftp, deleting, _, _, http, s3] = &keys;
    let working = add_camera(&cluster, "working");
    let guessed = AccessKey { secret: "wrong".into(), ..add_camera(&cluster, "guessed") };
    cluster.cli(&["bucket", "set", "cams", "--max", "32KiB", "--yes"], 0);

    let put = |board: usize, path: &str| {
        Request::new(&cluster.nodes[board].http_address(), "PUT", path).body(picture(1, 50))
    };
    let send = async |request: Request, status| assert_eq!(request.send().await.unwrap().status, status);
    let file = cluster.path().join("picture.jpg");

    let cameras = async {
        for round in 0..usize::MAX {
            // `working` and `guessed` must raise no alert. They send first, so that a false alert would
            // arrive before the expected ones.
            send(put(1, "cams/elsewhere/1.jpg").with_password(&working), 403).await;
            send(put(2, &format!("cams/working/{round}.jpg")).with_password(&working), 200).await;
            send(put(1, "cams/guessed/1.jpg").signed(&guessed), 403).await;

            // The failed rename must not hide the cause.
            let mut truncating = Ftp::login(&cluster, ftp);
            truncating.upload_ending("STOR 1.tmp", &picture(1, 50)[..20], 426);
            truncating.command("RNFR 1.tmp", 550);
            truncating.command("RNTO 1.jpg", 503);
            Ftp::login(&cluster, deleting).command("DELE upload.tmp", 550);
            send(put(1, "cams/elsewhere/1.jpg").with_password(http), 403).await;
            send(put(round % 3, "cams/elsewhere/1.jpg").signed(s3), 403).await;
            for (key, bytes) in [("cams/grpc-small/1.jpg", 50_000), ("cams/grpc-large/1.jpg", 100_000)] {
                std::fs::write(&file, picture(1, bytes)).unwrap();
                cluster.cli(&["upload", key, &file.to_string_lossy()], 5);
            }
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
    };
    tokio::select! {
        () = cameras => unreachable!("the cameras go on"),
        () = wait_for_all(&hook, "firing") => {}
    }

    for (name, cause) in REFUSED {
        let body = hook.accepted().into_iter().find(|body| body["subject"] == name).unwrap();
        println!("{body}");
        assert!(body["severity"] == "warning" && body["message"].as_str().unwrap().contains(cause));
    }

    cluster.cli(&["notify", "heartbeat", &heartbeat.url], 0);
    eventually(30, "the heartbeat", || ready(heartbeat.attempts()), |count| *count > 0).await;

    for ((name, _), key) in REFUSED.iter().zip(&keys) {
        send(put(2, &format!("cams/{name}/1.jpg")).with_password(key), 200).await;
    }
    wait_for_all(&hook, "resolved").await;
    cluster.assert_no_panics();
}
