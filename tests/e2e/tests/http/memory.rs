//! Ten concurrent uploads of 1 GiB need little memory.

use std::time::{Duration, Instant};

use bytes::Bytes;
use e2e::{Cluster, Discovery, Noise};
use rustix::fs::statvfs;
use tokio::task::JoinSet;

const MIB: u64 = 1 << 20;
const FILES: u64 = 10;
const FILE_MAX_MIB: u64 = 1_024;
/// With smaller files, the test would prove nothing.
const FILE_MIN_MIB: u64 = 64;
const TIMEOUT: Duration = Duration::from_secs(1_200);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn parallel_uploads_use_little_memory() {
    let cluster = Cluster::new("http-memory", 3, Discovery::Peers).serving_http();
    let mib = affordable_mib(&cluster).min(FILE_MAX_MIB);
    assert!(mib >= FILE_MIN_MIB, "too little free space for ten files of 64 MiB on three nodes");
    if mib < FILE_MAX_MIB {
        println!("little free space: files of {mib} MiB instead of {FILE_MAX_MIB}");
    }

    let cluster = cluster.formed().await;
    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("films").await;
    let endpoint = cluster.endpoints(&key).swap_remove(0);

    // Each file has its own first chunk. All other chunks are the same.
    let chunk = Noise::new(0, MIB).into_bytes();
    let body = |number: u64| -> Vec<Bytes> {
        let first = Noise::new(number, MIB).into_bytes();
        std::iter::once(first).chain((1..mib).map(|_| chunk.clone())).collect()
    };

    let start = Instant::now();
    let mut uploads = JoinSet::new();
    for number in 1..=FILES {
        let endpoint = endpoint.clone();
        let mut request = endpoint.request("PUT", &format!("films/{number}"));
        (request.body, request.timeout) = (body(number), TIMEOUT);
        uploads.spawn(async move { (number, endpoint.send(request).await) });
    }
    while let Some(upload) = uploads.join_next().await {
        let (number, response) = upload.unwrap();
        response.unwrap_or_else(|error| panic!("file {number}: {error}")).expect("200");
    }
    let seconds = start.elapsed().as_secs_f64();
    println!("{FILES} files of {mib} MiB in {seconds:.0} s, {:.0} MiB/s", (FILES * mib) as f64 / seconds);

    cluster.blobs_replicated(300).await;
    let mut hasher = blake3::Hasher::new();
    for chunk in body(FILES) {
        hasher.update(&chunk);
    }
    let digest = Some((mib * MIB, *hasher.finalize().as_bytes()));
    for node in &cluster.nodes {
        let key = format!("films/{FILES}");
        assert_eq!(node.kv().digest(key.as_bytes()).await.unwrap(), digest, "{key} at {}", node.name);
        node.assert_little_memory();
    }
    cluster.assert_no_panics();
}

/// The size of each file, so that all copies together take half of the free disk space.
fn affordable_mib(cluster: &Cluster) -> u64 {
    let disk = statvfs(cluster.path()).unwrap();
    disk.f_bavail * disk.f_frsize / 2 / (FILES * cluster.nodes.len() as u64) / MIB
}
