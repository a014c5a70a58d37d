//! Ten files of a gibibyte come in at once, and the nodes need little memory for them.

use std::time::{Duration, Instant};

use bytes::Bytes;
use e2e::{Cluster, Noise, Way, eventually};
use proto::v1::StatusResponse;
use rustix::fs::statvfs;
use tokio::task::JoinSet;

const MIB: u64 = 1 << 20;
const FILES: u64 = 10;
const FILE_MAX_MIB: u64 = 1_024;
/// With less room than for this, the test would show nothing.
const FILE_MIN_MIB: u64 = 64;
const RESIDENT_MAX_BYTES: u64 = 150 * MIB;
/// A node takes eight uploads at a time, so two files wait for the others.
const PATIENCE: Duration = Duration::from_secs(1_200);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the stage `http`"]
async fn parallel_uploads_use_little_memory() {
    let cluster = Cluster::new("http-memory", 3, Way::Peers).serving_http();
    let mib = room_mib(&cluster).min(FILE_MAX_MIB);
    if mib < FILE_MIN_MIB {
        return e2e::skip("the disk has no room for ten files of 64 MiB on three nodes");
    }
    if mib < FILE_MAX_MIB {
        println!("the disk is short of room: files of {mib} MiB instead of {FILE_MAX_MIB}");
    }
    let cluster = cluster.formed().await;
    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("films").await;
    let door = cluster.doors(&key).swap_remove(0);

    // All files consist of the same piece, except for their first one.
    let piece = Noise::new(0, MIB).into_bytes();
    let body = |number: u64| -> Vec<Bytes> {
        let first = Noise::new(number, MIB).into_bytes();
        std::iter::once(first).chain((1..mib).map(|_| piece.clone())).collect()
    };
    let start = Instant::now();
    let mut uploads = JoinSet::new();
    for number in 1..=FILES {
        let door = door.clone();
        let mut request = door.request("PUT", &format!("films/{number}"));
        (request.body, request.patience) = (body(number), PATIENCE);
        uploads.spawn(async move { (number, door.ask(request).await) });
    }
    while let Some(upload) = uploads.join_next().await {
        let (number, answer) = upload.unwrap();
        answer.unwrap_or_else(|error| panic!("file {number}: {error}")).expect("200");
    }
    let seconds = start.elapsed().as_secs_f64();
    println!("{FILES} files of {mib} MiB in {seconds:.0} s, {:.0} MiB/s", (FILES * mib) as f64 / seconds);

    let held_by_all = |statuses: &Vec<Option<StatusResponse>>| {
        statuses.iter().all(|s| s.as_ref().is_some_and(|s| s.blobs_missing == 0))
    };
    eventually(300, "each node has its copies", || cluster.statuses(), held_by_all).await;
    let mut hasher = blake3::Hasher::new();
    for piece in body(FILES) {
        hasher.update(&piece);
    }
    let digest = Some((mib * MIB, *hasher.finalize().as_bytes()));
    for node in &cluster.nodes {
        let key = format!("films/{FILES}");
        assert_eq!(node.kv().digest(key.as_bytes()).await.unwrap(), digest, "{key} at {}", node.name);
        let peak = node.memory().peak;
        println!("{}: {} MiB at most", node.name, peak / MIB);
        assert!(peak < RESIDENT_MAX_BYTES, "{} took {} MiB", node.name, peak / MIB);
    }
    cluster.assert_no_panics();
}

/// The size of each file, so that all copies together take half of the free disk space.
fn room_mib(cluster: &Cluster) -> u64 {
    let disk = statvfs(cluster.path()).unwrap();
    disk.f_bavail * disk.f_frsize / 2 / (FILES * cluster.nodes.len() as u64) / MIB
}
