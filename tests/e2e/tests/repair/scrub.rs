//! Blobs that a disk has damaged: `scrub` finds and replaces them while clients read. A blob that no board
//! has any more is named, and what is left of it stays.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use e2e::{Cluster, Noise, eventually};

const BLOBS: u64 = 8;
const BLOB_BYTES: u64 = 700_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn repairs_damaged_blobs() {
    let cluster = Cluster::of_three("scrub").await;
    put_blobs(&cluster).await;

    // Readers would find the damage as well, so they ask the board whose card is good.
    let (stops, reader) = (Arc::new(AtomicBool::new(false)), cluster.kv(2));
    let reading = {
        let stops = stops.clone();
        tokio::spawn(async move {
            let mut read = 0;
            while !stops.load(Ordering::Relaxed) {
                let number = read % BLOBS;
                let found = reader.digest(key(number).as_bytes()).await.expect("it serves");
                assert_eq!(found, Some((BLOB_BYTES, blob(number).hash())));
                read += 1;
            }
            read
        })
    };

    flip(&cluster, 0, 0);
    shorten(&cluster, 0, 1);
    flip(&cluster, 1, 2);
    let printed = cluster.cli(&["scrub"], 0);
    println!("{printed}");
    for (node, found) in [(0, "2 damaged and repaired"), (1, "1 damaged and repaired"), (2, "all intact")] {
        let line = format!("{}: {BLOBS} files read", cluster.nodes[node].name);
        let line = printed.lines().find(|printed| printed.starts_with(&line)).expect("each board reports");
        assert!(line.ends_with(found), "{line}");
    }

    for (node, number) in [(0, 0), (0, 1), (1, 2)] {
        assert_eq!(blake3::hash(&fs::read(file(&cluster, node, number)).unwrap()), blob(number).hash());
    }
    assert_eq!(cluster.nodes[0].count_logged("the copy of a blob on this disk is damaged"), 2);
    assert_eq!(cluster.cli(&["scrub"], 0).matches("all intact").count(), 3);

    stops.store(true, Ordering::Relaxed);
    println!("{} files read meanwhile", reading.await.expect("the reader saw what was stored"));
    cluster.converged().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn reports_and_keeps_lost_blob() {
    let mut cluster = Cluster::of_three("scrub-lost").await;
    put_blobs(&cluster).await;

    (0..3).for_each(|node| flip(&cluster, node, 3));
    let printed = cluster.cli(&["scrub"], 6);
    assert!(printed.contains(&key(3)) && !printed.contains(&key(4)), "{printed}");
    let damaged = || (0..3).map(|node| fs::read(file(&cluster, node, 3)).unwrap()).collect::<Vec<_>>();
    assert!(damaged().iter().all(|bytes| bytes.len() as u64 == BLOB_BYTES), "the copies stay");

    // The node still counts the blob as missing after a restart.
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    cluster.settled().await;
    let lacks = async || cluster.kv(0).status().await.map_or(0, |status| status.blobs_missing);
    eventually(30, "it knows of the damage without reading", lacks, |missing| *missing == 1).await;

    put_blob(&cluster, 3).await;
    assert_eq!(cluster.cli(&["scrub"], 0).matches("all intact").count(), 3);
    cluster.converged().await;
    cluster.assert_no_panics();
}

async fn put_blobs(cluster: &Cluster) {
    for number in 0..BLOBS {
        put_blob(cluster, number).await;
    }
    for node in &cluster.nodes {
        let has_all = |blobs: &std::collections::BTreeMap<String, u64>| blobs.len() as u64 == BLOBS;
        eventually(20, "it has its copies", async || node.blobs(), has_all).await;
    }
}

async fn put_blob(cluster: &Cluster, number: u64) {
    let client = cluster.client(Duration::from_secs(30)).await;
    blob(number).store(&client, &key(number)).await;
}

fn key(number: u64) -> String {
    format!("image/{number}.jpg")
}

fn blob(number: u64) -> Noise {
    Noise::new(number, BLOB_BYTES)
}

/// The file of a blob on the disk of a node.
fn file(cluster: &Cluster, node: usize, number: u64) -> PathBuf {
    cluster.nodes[node].blob_file(&blob(number).hash())
}

/// Changes one byte in the middle of a blob, on each node another one.
fn flip(cluster: &Cluster, node: usize, number: u64) {
    let (file, at) = (file(cluster, node, number), BLOB_BYTES / 2 + node as u64);
    let file = File::options().read(true).write(true).open(file).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[!byte[0]], at).unwrap();
}

fn shorten(cluster: &Cluster, node: usize, number: u64) {
    let file = File::options().write(true).open(file(cluster, node, number)).unwrap();
    file.set_len(BLOB_BYTES / 3).unwrap();
}
