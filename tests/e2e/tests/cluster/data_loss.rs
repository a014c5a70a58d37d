//! A disk has lost data. Its node gives up its id, sets its old files aside, keeps its blobs, and waits
//! outside the cluster like a new board. Under its old id it does not count for any quorum. Under its new id
//! it can replace its old self.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use e2e::{Cluster, Discovery, Load, Noise, Plan, copy_dir, eventually};
use rustix::process::Signal;
use tokio::time::timeout;

const PLAN: Plan = Plan {
    writers: 4,
    readers_per_node: 1,
    keys: 24,
    pause: Duration::from_millis(5),
    timeout: Duration::from_secs(20),
};
const BLOB_BYTES: u64 = 300_000;
const BLOBS: u64 = 3;
/// The number of writes that a stale log lacks. It exceeds the number of entries by which an anchor may lag.
const FORGOTTEN: u64 = 1_500;
const ACKNOWLEDGED: u64 = 40;
/// The time limit of a write that must not be acknowledged.
const PROBE_LIMIT: Duration = Duration::from_secs(3);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn stale_log_makes_a_new_node() {
    let mut cluster = Cluster::of_three("suspect-older").await;
    put_blobs(&cluster).await;
    cluster.converged().await;

    let leader = cluster.settled().await;
    let [victim, other] = [cluster.followers(leader)[0], cluster.followers(leader)[1]];
    assert!(cluster.nodes[victim].stop(Signal::TERM).status.success());
    let raft = cluster.nodes[victim].data_dir().join("raft");
    let older = cluster.path().join("older");
    copy_dir(&raft, &older);
    cluster.nodes[victim].start();

    let load = Load::start(&cluster, PLAN).await;
    load.wait_for_progress(FORGOTTEN).await;
    assert!(cluster.nodes[victim].stop(Signal::TERM).status.success());
    fs::remove_dir_all(&raft).unwrap();
    copy_dir(&older, &raft);

    let [old, new] = comes_back_as_a_new_node(&mut cluster, victim).await;

    // The new node and one of the three voters are not a quorum.
    cluster.nodes[other].kill();
    let kv = cluster.kv(leader);
    let written = timeout(PROBE_LIMIT, kv.set(b"probe", "x")).await;
    assert!(
        !matches!(written, Ok(Ok(()))),
        "a write was acknowledged by one voter of three and a node that is out"
    );
    eventually(
        30,
        "the cluster is unavailable",
        async || cluster.command(&["status", "--check"]).status.code(),
        |code| *code == Some(11),
    )
    .await;
    cluster.nodes[other].start();
    load.wait_for_progress(ACKNOWLEDGED).await;

    cluster.cli(&["member", "replace", &old, &new], 0);
    cluster.cli(&["wait", "--healthy"], 0);

    // Now the node counts for a quorum.
    cluster.nodes[other].kill();
    load.wait_for_progress(ACKNOWLEDGED).await;
    cluster.nodes[other].start();
    load.verify(&cluster).await;
    assert!(
        cluster.nodes[victim].data_dir().join("aside.1/raft").is_dir(),
        "the old files are kept for inspection"
    );
}

/// An old copy of a whole data directory is consistent in itself. Without a history of starts, only the leader,
/// which has received later messages from this node, can detect that it is old.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn leader_detects_stale_directory() {
    let mut cluster = Cluster::of_three("suspect-copy").await;
    put_blobs(&cluster).await;
    cluster.converged().await;

    let leader = cluster.settled().await;
    let victim = cluster.followers(leader)[0];
    assert!(cluster.nodes[victim].stop(Signal::TERM).status.success());
    let data = cluster.nodes[victim].data_dir().to_owned();
    let older = cluster.path().join("older");
    copy_dir(&data, &older);
    fs::remove_file(older.join("starts")).unwrap();
    cluster.nodes[victim].start();

    let load = Load::start(&cluster, PLAN).await;
    load.wait_for_progress(FORGOTTEN / 10).await;
    assert!(cluster.nodes[victim].stop(Signal::TERM).status.success());
    fs::remove_dir_all(&data).unwrap();
    copy_dir(&older, &data);

    cluster.nodes[victim].start();
    let status = cluster.nodes[victim].wait_for_end(20);
    assert_eq!(status.code(), Some(1), "it ends, so that nothing counts on it: {status}");

    let [old, new] = comes_back_as_a_new_node(&mut cluster, victim).await;
    cluster.cli(&["member", "replace", &old, &new], 0);
    cluster.cli(&["wait", "--healthy"], 0);
    load.wait_for_progress(ACKNOWLEDGED).await;
    load.verify(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn lost_tail_or_anchor_makes_a_new_node() {
    let mut cluster = Cluster::of_three("suspect-tail").await;
    put_blobs(&cluster).await;
    cluster.converged().await;
    let load = Load::start(&cluster, PLAN).await;

    type Harm = fn(&Path);
    let harm: [(&str, Harm); 2] = [
        ("half of the newest segment is gone", |data| {
            let newest = newest_segment(&data.join("raft"));
            let file = File::options().write(true).open(&newest).unwrap();
            // The written data is followed by space that is reserved for later entries.
            let written = fs::read(&newest).unwrap().iter().rposition(|byte| *byte != 0).unwrap() as u64;
            file.set_len(written / 2).unwrap();
        }),
        ("the anchor is gone", |data| fs::remove_file(data.join("anchor")).unwrap()),
    ];

    for (what, harm) in harm {
        let leader = cluster.settled().await;
        let victim = cluster.followers(leader)[0];
        load.wait_for_progress(FORGOTTEN / 3).await;
        assert!(cluster.nodes[victim].stop(Signal::TERM).status.success());
        harm(cluster.nodes[victim].data_dir());
        println!("{}: {what}", cluster.nodes[victim].name);
        let [old, new] = comes_back_as_a_new_node(&mut cluster, victim).await;
        cluster.cli(&["member", "replace", &old, &new], 0);
    }
    load.verify(&cluster).await;
}

/// No member is left that could add the board. An empty cluster in place of the old one would look healthy
/// and would delete the blobs.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn total_loss_forms_no_empty_cluster() {
    let mut cluster = Cluster::new("suspect-all", 1, Discovery::Alone);
    cluster.start();
    cluster.settled().await;
    put_blobs(&cluster).await;
    cluster.kv(0).set(b"key", "x").await.unwrap();

    assert!(cluster.nodes[0].stop(Signal::TERM).status.success());
    let data = cluster.nodes[0].data_dir().to_owned();
    let blobs = cluster.nodes[0].blobs();
    fs::remove_file(data.join("anchor")).unwrap();

    cluster.nodes[0].start();
    let kv = cluster.kv(0);
    let says_why = |status: &Result<proto::v1::StatusResponse, tonic::Status>| {
        status.as_ref().is_ok_and(|status| {
            status.waits_for.contains("has lost what a node held here") && status.cluster_id.is_empty()
        })
    };
    eventually(30, "it waits, and says why", || kv.status(), says_why).await.unwrap();
    tokio::time::sleep(PROBE_LIMIT).await;
    assert!(says_why(&kv.status().await));
    assert_eq!(cluster.nodes[0].blobs(), blobs, "what is left stays");

    // The recovery takes the old files back.
    assert!(cluster.nodes[0].stop(Signal::TERM).status.success());
    let data = data.to_str().unwrap();
    cluster.cli(
        &[
            "--timeout",
            "2s",
            "cluster",
            "recover",
            "--accept-loss",
            "--yes",
            cluster.name(),
            "--data-dir",
            data,
        ],
        0,
    );

    cluster.nodes[0].start();
    eventually(
        30,
        "it serves",
        async || cluster.kv(0).get(b"key").await.ok().flatten(),
        |value| value.as_deref() == Some(b"x"),
    )
    .await;
    for number in 0..BLOBS {
        cluster.kv(0).digest(format!("image/{number}").as_bytes()).await.expect("the blob is intact");
    }
    cluster.assert_no_panics();
}

/// Starts the node and checks that it returns under a new id, with the blobs of the old one. Returns the old
/// and the new id.
async fn comes_back_as_a_new_node(cluster: &mut Cluster, victim: usize) -> [String; 2] {
    let (blobs, asides, log) = {
        let node = &cluster.nodes[victim];
        (node.blobs(), node.set_aside(), node.count_logged("the disk has lost data"))
    };
    assert_eq!(blobs.len() as u64, BLOBS, "there are images to keep");
    let before = cluster.leader_status().await;
    let name = cluster.nodes[victim].name.clone();
    let is_victim = |member: &&proto::v1::Member| member.name == name;
    let old = before.members.iter().find(is_victim).expect("it is a member").node_id;

    cluster.nodes[victim].start();
    let new = cluster.wait_pending(victim).await;
    let node = &cluster.nodes[victim];
    assert_eq!(
        (node.set_aside(), node.count_logged("the disk has lost data")),
        (asides + 1, log + 1),
        "{name}"
    );
    assert_eq!(node.blobs(), blobs, "images do not lie; they stay");
    assert_ne!(old, new);

    let after = cluster.leader_status().await;
    let voters = |status: &proto::v1::StatusResponse| -> BTreeMap<u64, bool> {
        status.members.iter().map(|member| (member.node_id, member.voter)).collect()
    };
    assert_eq!(voters(&after), voters(&before), "no node is added without a request");
    let of_old = after.members.iter().find(|member| member.node_id == old).expect("it is a member still");
    let silent = of_old.last_contact_ms.is_none_or(|ms| ms > 0)
        && of_old.durable_index.is_none_or(|index| index < after.last_index);
    assert!(silent, "the old id is still in contact: {of_old:?}");
    node.kv().set(b"key", "x").await.expect_err("it belongs to no cluster");
    [format!("{old:016x}"), format!("{new:016x}")]
}

async fn put_blobs(cluster: &Cluster) {
    let client = cluster.client(Duration::from_secs(30)).await;
    for number in 0..BLOBS {
        Noise::new(number, BLOB_BYTES).store(&client, &format!("image/{number}")).await;
    }
    for node in &cluster.nodes {
        eventually(20, "it has its copies", async || node.blobs(), |blobs| blobs.len() as u64 == BLOBS).await;
    }
}

fn newest_segment(raft: &Path) -> PathBuf {
    let files = fs::read_dir(raft).unwrap().flatten().map(|entry| entry.path());
    let mut segments: Vec<PathBuf> = files
        .filter(|path| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("log.")))
        .collect();
    segments.sort();
    segments.pop().expect("a log has a segment")
}
