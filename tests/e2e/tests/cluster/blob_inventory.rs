//! A node does not list its blobs for a collection or after a clean stop. It still finds what a crash, or somebody
//! with access to its disk, has left behind or taken away.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use e2e::{Cluster, Discovery, Node, Noise, eventually};
use rustix::process::Signal;

const BLOB_BYTES: u64 = 100_000;
const TIMEOUT: Duration = Duration::from_secs(30);
const CHECKED: &str = "checked which blobs are on this disk";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn only_a_crash_or_the_scrub_makes_a_node_look_for_orphans() {
    let mut cluster = Cluster::new("orphans", 1, Discovery::Alone);
    cluster.set("RUSTY_KV_LIMITS_COLLECT_MINUTES", "0");
    let mut cluster = cluster.formed().await;
    let files = store(&cluster, 0..2).await;
    assert_eq!(checked_folders(&cluster.nodes[0], 1).await, 256);

    let orphan = leave_orphan(&cluster.nodes[0]);
    cluster.cli(&["delete", "image/0"], 0);
    wait_until_gone(&files[0]).await;
    assert!(orphan.exists(), "the collection has listed the disk");
    cluster.cli(&["scrub"], 0);
    wait_until_gone(&orphan).await;

    leave_orphan(&cluster.nodes[0]);
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    assert_eq!(checked_folders(&cluster.nodes[0], 2).await, 256);
    wait_until_gone(&orphan).await;
    assert!(files[1].exists());
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_clean_stop_remembers_the_deleted_blobs() {
    let mut cluster = Cluster::new("released", 1, Discovery::Alone).formed().await;
    let files = store(&cluster, 0..2).await;
    checked_folders(&cluster.nodes[0], 1).await;

    delete_between_collections(&cluster, "image/0").await;
    // A node that stops before it has checked an upload lists that folder at its next start.
    wait_until_complete(&cluster, 0, 3).await;
    cluster.nodes[0].stop(Signal::TERM);
    assert!(files[0].exists());

    cluster.set("RUSTY_KV_LIMITS_COLLECT_MINUTES", "0");
    cluster.start();
    assert_eq!(checked_folders(&cluster.nodes[0], 2).await, 0);
    wait_until_gone(&files[0]).await;
    assert!(files[1].exists());
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_clean_stop_hides_neither_a_removed_folder_nor_a_damaged_list() {
    let mut cluster = Cluster::new("inventory", 1, Discovery::Alone).formed().await;
    let files = store(&cluster, 0..2).await;
    checked_folders(&cluster.nodes[0], 1).await;

    fs::remove_dir_all(files[1].parent().unwrap()).unwrap();
    cluster.nodes[0].stop(Signal::TERM);
    cluster.start();
    assert_eq!(checked_folders(&cluster.nodes[0], 2).await, 1);

    delete_between_collections(&cluster, "image/0").await;
    cluster.nodes[0].stop(Signal::TERM);
    assert!(files[0].exists());
    fs::write(cluster.nodes[0].data_dir().join("blobs/released"), "damaged").unwrap();
    cluster.set("RUSTY_KV_LIMITS_COLLECT_MINUTES", "0");
    cluster.start();
    wait_until_gone(&files[0]).await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_returning_node_fetches_from_all_peers_what_it_missed_or_lost() {
    const MISSED: u64 = 100;
    let mut cluster = Cluster::of_three("returning").await;
    let leader = cluster.settled().await;
    let absent = cluster.followers(leader)[0];
    store(&cluster, 0..1).await;
    wait_until_complete(&cluster, absent, 1).await;

    cluster.nodes[absent].stop(Signal::TERM);
    store(&cluster, 1..1 + MISSED).await;
    fs::remove_file(cluster.nodes[absent].blob_file(&Noise::new(0, BLOB_BYTES).hash())).unwrap();

    let peers = cluster.followers(absent);
    let before: Vec<u64> = peers.iter().map(|peer| read_bytes(&cluster.nodes[*peer])).collect();
    cluster.nodes[absent].start();
    assert_eq!(checked_folders(&cluster.nodes[absent], 2).await, 1, "only the folder that was changed");
    wait_until_complete(&cluster, absent, 1 + MISSED).await;

    for (peer, before) in peers.into_iter().zip(before) {
        let blobs = (read_bytes(&cluster.nodes[peer]) - before) / BLOB_BYTES;
        assert!(blobs >= MISSED / 4, "{} has sent only {blobs} blobs", cluster.nodes[peer].name);
    }
    cluster.assert_no_panics();
}

/// Stores a blob as `image/N` for each number, and returns the paths of their files on the first node.
async fn store(cluster: &Cluster, numbers: std::ops::Range<u64>) -> Vec<PathBuf> {
    let client = cluster.client(TIMEOUT).await;
    let mut files = Vec::new();
    for number in numbers {
        Noise::new(number, BLOB_BYTES).store(&client, &format!("image/{number}")).await;
        files.push(cluster.nodes[0].blob_file(&Noise::new(number, BLOB_BYTES).hash()));
    }
    files
}

/// Deletes `key` so that its blob stays on disk. A node's first collection comes at once, and the next one
/// ten minutes later, so this uses up the first on `image/9`. It also stores `image/10`.
async fn delete_between_collections(cluster: &Cluster, key: &str) {
    let first = store(cluster, 9..10).await;
    cluster.cli(&["delete", "image/9"], 0);
    wait_until_gone(&first[0]).await;
    cluster.cli(&["delete", key], 0);
    store(cluster, 10..11).await;
}

/// Writes a blob file that the node knows nothing about, and returns its path.
fn leave_orphan(node: &Node) -> PathBuf {
    let file = node.blob_file(blake3::hash(b"orphan").as_bytes());
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(&file, "orphan").unwrap();
    file
}

async fn wait_until_gone(file: &Path) {
    eventually(60, &format!("{} is collected", file.display()), async || file.exists(), |exists| !exists)
        .await;
}

/// Waits until a node reports that it has every referenced blob, and checks their number on its disk.
async fn wait_until_complete(cluster: &Cluster, node: usize, blobs: u64) {
    let last = cluster.statuses().await.iter().flatten().map(|status| status.last_index).max();
    let complete = async || {
        let status = cluster.kv(node).status().await.ok()?;
        status.members.iter().find(|member| member.node_id == status.node_id)?.whole_index
    };
    eventually(60, "the node is complete", complete, |complete| *complete >= last).await;
    assert_eq!(cluster.nodes[node].blobs().len() as u64, blobs);
}

/// How many folders a node has checked after its `start`th start.
async fn checked_folders(node: &Node, start: usize) -> u64 {
    let line = async || {
        node.log_text().lines().filter(|line| line.contains(CHECKED)).nth(start - 1).map(str::to_owned)
    };
    let line = eventually(60, CHECKED, line, Option::is_some).await.unwrap();
    line.split_whitespace().find_map(|word| word.strip_prefix("folders=")?.parse().ok()).expect(&line)
}

/// Returns how many bytes the node's process has read, as a measure of the blobs that it has sent.
fn read_bytes(node: &Node) -> u64 {
    let io = fs::read_to_string(format!("/proc/{}/io", node.pid())).unwrap();
    io.lines().find_map(|line| line.strip_prefix("rchar: ")?.parse().ok()).unwrap()
}
