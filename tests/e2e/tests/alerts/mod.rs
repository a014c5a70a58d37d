//! `rusty-kv notify`: receivers get exactly the expected messages while boards and cameras fail.

mod clocks;
mod outcomes;
pub mod receivers;
mod refusals;

use std::future::ready;

use e2e::{Cluster, Discovery, Node, client_command, eventually, expect_exit};
use serde_json::Value;

use receivers::{Ntfy, SECRET, Webhook};

/// The receivers' `--after` delay. It is so long that neither an election nor a busy machine counts as an
/// outage.
const AFTER: &str = "5s";

/// Starts the cluster with slow timing, and waits until its feature level allows notifications.
async fn formed(cluster: Cluster) -> Cluster {
    let cluster = cluster.with_slow_timing().formed().await;
    let list = || ready(cluster.command(&["notify", "list"]));
    eventually(20, "notifications are enabled", list, |listed| listed.status.success()).await;
    cluster
}

/// Returns the receivers, as `notify list` prints them.
fn listed(cluster: &Cluster) -> Vec<Value> {
    let printed = cluster.cli(&["notify", "list", "-o", "json"], 0);
    printed.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Waits until no receiver has pending messages. If the leader is killed earlier, a message may be repeated.
async fn drained(cluster: &Cluster) {
    let is_drained = |all: &Vec<Value>| all.iter().all(|receiver| receiver["pending"] == 0);
    eventually(40, "the outboxes are empty", || ready(listed(cluster)), is_drained).await;
}

/// Returns `STATE ALERT SUBJECT` for each message that the webhook has accepted.
fn summaries(hook: &Webhook) -> Vec<String> {
    let summary =
        |body: &Value| ["state", "alert", "subject"].map(|field| body[field].as_str().unwrap()).join(" ");
    hook.accepted().iter().map(summary).collect()
}

/// Waits for exactly these messages, in any order, after the first `seen` ones. Advances `seen` past them.
async fn expect(hook: &Webhook, seen: &mut usize, messages: &[&str]) {
    let end = *seen + messages.len();
    let all = eventually(60, messages[0], || ready(summaries(hook)), |all| all.len() >= end).await;
    let new = &all[*seen..];
    assert!(
        all.len() == end && messages.iter().all(|one| new.contains(&one.to_string())),
        "{messages:?}: {all:?}"
    );
    *seen = end;
}

/// Returns the file in which the node records what it has sent to a receiver by itself; empty if it is missing.
fn sent_alerts(node: &Node, receiver: u64) -> String {
    std::fs::read_to_string(node.data_dir().join(format!("sent-alerts-{receiver}"))).unwrap_or_default()
}

/// Waits until the node has recorded that its own message was delivered. If it is killed earlier, the message
/// may be repeated.
async fn delivery_recorded(node: &Node, receiver: u64) {
    let record = || ready(sent_alerts(node, receiver).split(['\n', '\0']).next().unwrap().to_owned());
    eventually(20, "the delivery is recorded", record, |record| record.contains(r#""outbox":[]"#)).await;
}

fn assert_clean_logs(cluster: &Cluster) {
    cluster.assert_no_panics();
    for node in &cluster.nodes {
        assert_eq!(node.count_logged(SECRET), 0, "{}", node.log_text());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn ntfy_and_webhook_get_the_expected_messages() {
    let mut cluster = Cluster::new("alerts-messages", 3, Discovery::Peers);
    let ntfy = Ntfy::start(cluster.path()).await;
    cluster.set("SSL_CERT_FILE", &ntfy.certificate.to_string_lossy());
    let mut cluster = formed(cluster).await;

    let (hook, name, seen) = (Webhook::start(Some(200)), cluster.name().to_owned(), &mut 0);
    cluster.cli(&["notify", "add", &hook.url, "--after", AFTER], 0);
    cluster.cli(&["notify", "add", &ntfy.url, "--format", "ntfy", "--after", AFTER], 0);
    cluster.cli(&["notify", "test"], 0);
    expect(&hook, seen, &[&format!("firing test {name}")]).await;

    // The leader dies. Its successor sends the alert, and hands over to the third board before the first
    // returns.
    let first = cluster.settled().await;
    let board = cluster.nodes[first].name.clone();
    cluster.nodes[first].kill();
    expect(&hook, seen, &[&format!("firing board-down {board}")]).await;
    drained(&cluster).await;
    let second = cluster.settled().await;
    cluster.cli(&["leader", "transfer", &cluster.nodes[3 - first - second].name], 0);
    cluster.nodes[first].start();
    expect(&hook, seen, &[&format!("resolved board-down {board}")]).await;

    cluster.cli(&["camera", "add", "front", "--silent-after", "10s"], 0);
    expect(&hook, seen, &["firing camera-silent front"]).await;
    let picture = cluster.path().join("picture.jpg");
    std::fs::write(&picture, b"\xff\xd8\xff\xda\0\x02 a picture \xff\xd9").unwrap();
    let upload = || {
        cluster.cli(&["upload", "cams/front/1.jpg", &picture.to_string_lossy()], 0);
        ready(hook.attempts())
    };
    eventually(60, "the camera is back", upload, |count| count > seen).await;
    cluster.cli(&["camera", "remove", "front"], 0);
    expect(&hook, seen, &["resolved camera-silent front"]).await;
    drained(&cluster).await;

    // Without a quorum, the last board sends the alert itself, and remembers that across a power cut.
    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    expect(&hook, seen, &[&format!("firing no-quorum {name}")]).await;
    for receiver in [1, 2] {
        delivery_recorded(&cluster.nodes[0], receiver).await;
    }
    cluster.nodes[0].kill();
    cluster.start();
    expect(&hook, seen, &[&format!("resolved no-quorum {name}")]).await;

    let bodies = hook.accepted();
    assert_eq!(bodies[1]["since"], bodies[2]["since"]);
    assert!(bodies[1]["message"].as_str().unwrap().contains("Check its power"), "{}", bodies[1]);

    let messages = eventually(20, "ntfy has all", || ready(ntfy.messages()), |all| all.len() >= *seen).await;
    let titles: Vec<_> = messages.iter().map(|message| message["title"].as_str().unwrap()).collect();
    let board = format!("board-down {board}");
    let pairs = [&board, "camera-silent front", "no-quorum"]
        .map(|alert| [alert.into(), format!("resolved: {alert}")]);
    let expected =
        ["test".to_owned()].into_iter().chain(pairs.concat()).map(|title| format!("{title} ({name})"));
    assert_eq!(titles, expected.collect::<Vec<_>>());
    assert_eq!(messages[5]["priority"], 4);
    assert_eq!(hook.attempts(), *seen);
    assert_clean_logs(&cluster);
    bodies.iter().for_each(|body| println!("{body}"));

    let other_name = ntfy.url.replace("127.0.0.1", "localhost");
    cluster.cli(&["notify", "add", &other_name], 0);
    assert!(cluster.cli(&["notify", "test", &other_name], 1).contains("another host name"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn failed_deliveries_outlive_the_leader_and_write_nothing() {
    let mut cluster = formed(Cluster::new("alerts-retries", 3, Discovery::Peers)).await;
    let [failing, hanging, heartbeat] = [Some(503), None, Some(200)].map(Webhook::start);
    cluster.cli(&["notify", "add", &failing.url, "--after", AFTER], 0);
    cluster.cli(&["notify", "add", &hanging.url, "--after", AFTER], 0);
    cluster.cli(&["notify", "heartbeat", &heartbeat.url], 0);
    cluster.cli(&["camera", "add", "front", "--silent-after", "1s"], 0);

    let have_failed = |all: &Vec<Value>| all[..2].iter().all(|receiver| receiver["error"].is_string());
    eventually(60, "the failures are shown", || ready(listed(&cluster)), have_failed).await;
    let table = cluster.cli(&["notify", "list"], 0);
    assert!(table.contains("HTTP status 503") && table.contains("no response within 10 s"), "{table}");

    let (index, attempts) = (cluster.leader_status().await.last_index, failing.attempts());
    eventually(60, "a retry", || ready(failing.attempts()), |count| *count > attempts).await;
    assert_eq!(cluster.leader_status().await.last_index, index);

    let (leader, beats) = (cluster.settled().await, heartbeat.attempts());
    assert!(beats > 0 && heartbeat.accepted().iter().all(Value::is_null));

    cluster.nodes[leader].kill();
    failing.respond(200);
    hanging.respond(200);
    let down = format!("firing board-down {}", cluster.nodes[leader].name);
    for hook in [&failing, &hanging] {
        let all = eventually(60, "both arrive", || ready(summaries(hook)), |all| all.len() >= 2).await;
        assert_eq!(all, ["firing camera-silent front", &down]);
    }

    eventually(20, "the new leader beats", || ready(heartbeat.attempts()), |count| *count > beats).await;
    drained(&cluster).await;
    assert!(listed(&cluster).iter().all(|receiver| receiver["error"].is_null()));
    assert_clean_logs(&cluster);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn restore_brings_back_all_but_removed_receivers() {
    let old = formed(Cluster::new("alerts-old", 3, Discovery::Peers)).await;
    let [kept, removed] = [Some(200); 2].map(Webhook::start);
    let (dir, file) = (old.path().join("backups").to_string_lossy().into_owned(), old.path().join("url"));
    std::fs::write(&file, format!("{}\n", kept.url)).unwrap();
    let add = ["--addr", &old.addresses(), "notify", "add", "-", "--format", "ntfy", "--after", "1h"];
    expect_exit(
        &client_command(old.path(), &add).stdin(std::fs::File::open(file).unwrap()).output().unwrap(),
        0,
    );
    assert!(!old.cli(&["notify", "add", &format!("ftp://{SECRET}")], 5).contains(SECRET));

    old.cli(&["notify", "heartbeat", &removed.url], 0);
    old.cli(&["backup", &dir], 0);
    old.cli(&["notify", "remove", &removed.url], 0);
    old.cli(&["notify", "remove", "2"], 1);

    let restore = ["restore", &dir, "--number", "1", "--access-keys"];
    assert!(old.cli(&restore, 0).contains("receiver 2 of the backup was not restored"));
    old.cli(&["backup", &dir], 0);

    let new = formed(Cluster::new("alerts-new", 3, Discovery::Peers)).await;
    assert!(new.cli(&restore[..4], 0).contains("--access-keys also restores 2 notification receivers"));
    assert!(listed(&new).is_empty());
    new.cli(&restore, 0);
    assert_eq!(listed(&new), listed(&old));
    assert_eq!(listed(&new)[0]["url"], kept.url);
}
