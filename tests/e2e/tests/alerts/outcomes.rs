//! The owner is alerted when nothing can be stored, even by a board that cannot write, and again when that
//! ends.

use std::{future::ready, time::Duration};

use e2e::{Cluster, Discovery, SmallDisk, eventually, web::Request};

use super::{
    AFTER, delivery_recorded, drained, expect, formed,
    receivers::{Webhook, is_unrecorded},
    sent_alerts, summaries,
};

/// Starts a cluster of one board on a small disk, which reports to the webhook.
async fn single_board(test: &str, hook: &Webhook) -> (Cluster, SmallDisk) {
    let mut cluster = Cluster::new(test, 1, Discovery::Alone).serving_http();
    let disk = SmallDisk::mount(cluster.path(), "disk", 320 << 20);
    cluster.nodes[0].set_data_dir(&disk.path().join("data"));
    let cluster = formed(cluster).await;
    cluster.cli(&["notify", "add", &hook.url, "--after", AFTER], 0);
    (cluster, disk)
}

async fn wait_for(hook: &Webhook, message: &str) {
    let has_come = |all: &Vec<String>| all.iter().any(|one| one.starts_with(message));
    eventually(90, message, || ready(summaries(hook)), has_come).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn failing_uploads_stop_the_heartbeat_until_one_is_stored() {
    let [hook, heartbeat] = [Some(200); 2].map(Webhook::start);
    let (cluster, disk) = single_board("alerts-uploads", &hook).await;
    cluster.bucket("cams").await;
    let key = cluster.access_key("camera", &["--role", "add"]).await;
    let post = async || {
        let request = Request::new(&cluster.nodes[0].http_address(), "POST", "cams/front/");
        request.body(vec![7; 100_000]).with_password(&key).send().await.map(|response| response.verdict())
    };
    assert_eq!(post().await.unwrap(), "201");

    disk.fill_but(cluster.leader_status().await.low_mark_bytes / 2);
    let camera = async {
        loop {
            let _ = post().await;
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    };
    let owner = async {
        wait_for(&hook, "firing uploads-failing").await;
        cluster.cli(&["notify", "heartbeat", &heartbeat.url], 0);
        let status = cluster.cli(&["status", "--check"], 10);
        assert!(
            status.lines().any(|line| line.contains("keep failing") && line.contains("disk space")),
            "{status}"
        );

        // Wait for several of the notifier's rounds. In a healthy cluster, any of them would call the new
        // URL.
        tokio::time::sleep(Duration::from_secs(8)).await;
        assert_eq!(heartbeat.attempts(), 0);

        disk.free_up();
        wait_for(&hook, "resolved uploads-failing").await;
        eventually(20, "the heartbeat", || ready(heartbeat.attempts()), |count| *count > 0).await;
        cluster.cli(&["status", "--check"], 0);
    };
    tokio::select! {
        () = camera => {}
        () = owner => {}
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn board_whose_disk_hangs_sends_that_alert() {
    let hook = Webhook::start(Some(200));
    let (cluster, disk) = single_board("alerts-hung", &hook).await;
    cluster.cli(&["camera", "add", "front", "--silent-after", "1s"], 0);
    // This shows that the notifier has begun.
    wait_for(&hook, "firing camera-silent").await;

    let frozen = disk.freeze();
    cluster.cli(&["--timeout", "2s", "set", "key", "x"], 4);
    wait_for(&hook, "firing disk-slow").await;
    let bodies = hook.accepted();
    assert!(!is_unrecorded(&bodies[0]), "{bodies:?}");
    assert!(bodies.iter().any(|body| body["alert"] == "disk-slow" && is_unrecorded(body)), "{bodies:?}");

    drop(frozen);
    wait_for(&hook, "resolved disk-slow").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn lost_quorum_is_resolved_although_its_sender_has_died() {
    let mut cluster = formed(Cluster::new("alerts-orphan", 3, Discovery::Peers)).await;
    let (hook, name, seen) = (Webhook::start(Some(200)), cluster.name().to_owned(), &mut 0);
    cluster.cli(&["notify", "add", &hook.url, "--after", AFTER], 0);
    cluster.cli(&["notify", "test"], 0);
    expect(&hook, seen, &[&format!("firing test {name}")]).await;

    cluster.converged().await;
    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    expect(&hook, seen, &[&format!("firing no-quorum {name}")]).await;

    cluster.nodes[0].kill();
    cluster.nodes[1].start();
    cluster.nodes[2].start();
    let down = format!("firing board-down {}", cluster.nodes[0].name);
    expect(&hook, seen, &[&format!("resolved no-quorum {name}"), &down]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn lost_quorum_that_was_sent_from_a_full_disk_is_resolved_after_a_restart() {
    let mut cluster = Cluster::new("alerts-full", 3, Discovery::Peers);
    let disk = SmallDisk::mount(cluster.path(), "disk", 320 << 20);
    cluster.nodes[0].set_data_dir(&disk.path().join("data"));
    let mut cluster = formed(cluster).await;
    let hook = Webhook::start(Some(200));
    cluster.cli(&["notify", "add", &hook.url, "--after", AFTER], 0);
    let file_bytes = || ready(sent_alerts(&cluster.nodes[0], 1).len());
    eventually(60, "the record is allocated", file_bytes, |bytes| *bytes == 128 << 10).await;

    cluster.converged().await;
    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    // Keep filling, because the node releases its reserve.
    let other_program = async {
        loop {
            disk.fill_but(1 << 20);
            disk.fill();
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let alarm = async {
        wait_for(&hook, "firing no-quorum").await;
        delivery_recorded(&cluster.nodes[0], 1).await;
    };
    tokio::select! {
        () = other_program => {}
        () = alarm => {}
    }
    assert_eq!(cluster.nodes[0].count_logged("cannot record the notifications"), 0);

    cluster.nodes[0].kill();
    disk.free_up();
    cluster.start();
    wait_for(&hook, "resolved no-quorum").await;
}

#[test]
#[ignore = "end-to-end"]
fn address_that_nobody_holds_is_reported() {
    e2e::in_sandbox(async || {
        // The address has to be in a subnet of the board.
        let mut ip = std::process::Command::new("ip");
        assert!(ip.args(["address", "add", "192.0.2.1/24", "dev", "lo"]).status().unwrap().success());

        let mut cluster = Cluster::new("alerts-address", 1, Discovery::Alone);
        // Nothing assigns this address to an interface, or connects to it.
        cluster.set("RUSTY_KV_NETWORK_SHARED_ADDRESS", "192.0.2.50");
        let (cluster, hook) = (formed(cluster).await, Webhook::start(Some(200)));
        cluster.cli(&["notify", "add", &hook.url, "--after", AFTER], 0);

        let unable = format!("firing cannot-take-over {}", cluster.nodes[0].name);
        expect(&hook, &mut 0, &[&format!("firing address-unheld {}", cluster.name()), &unable]).await;
        assert!(cluster.cli(&["status", "--check"], 10).contains("no board holds the shared address"));
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn removal_of_a_dead_board_resolves_no_quorum_only_for_webhooks() {
    let mut cluster = formed(Cluster::new("alerts-removed", 3, Discovery::Peers)).await;
    let [hook, chat] = [Some(200); 2].map(Webhook::start);
    cluster.cli(&["notify", "add", &hook.url, "--after", AFTER], 0);
    cluster.cli(&["notify", "add", &chat.url, "--format", "slack", "--after", AFTER], 0);
    let dead = (cluster.settled().await + 1) % 3;
    let texts = || ready(serde_json::Value::from(chat.accepted()).to_string());

    cluster.nodes[dead].kill();
    wait_for(&hook, "firing board-down").await;
    eventually(60, "the alert", texts, |texts| texts.contains("board-down")).await;

    cluster.cli(&["member", "remove", "--yes", &cluster.nodes[dead].name], 0);
    wait_for(&hook, "resolved no-quorum").await;
    eventually(60, "its end", texts, |texts| texts.contains("resolved: board-down")).await;
    drained(&cluster).await;
    assert!(!texts().await.contains("no-quorum"), "{:?}", chat.accepted());
}
