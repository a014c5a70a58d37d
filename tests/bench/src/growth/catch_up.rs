//! Measures how fast a new node gets all pictures, compared with a file copy, and how much that slows down
//! writes.

use std::{
    fs::File,
    path::Path,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use client::Client;
use e2e::{
    Cluster, Discovery, binary, client_command, eventually, is_changing, no_sync, run_tool, web::AccessKey,
};
use proto::v1::StatusResponse;
use rustix::{
    fs::{sync, syncfs},
    process::Signal,
};
use tokio::time::sleep;

use super::{Background, PICTURE_BYTES, cameras, ms, percentile, refill};
use crate::{Scale, Table, size::is_complete_through};

const PICTURES: u64 = 10_000;
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
const LIMIT_S: u64 = 600;
/// The pause after each small write, so that the writer does not compete with the catch-up for the
/// processors.
const WRITE_PAUSE: Duration = Duration::from_millis(10);
/// How long the latency of writes is sampled without a catch-up.
const BASELINE_TIME: Duration = Duration::from_secs(5);

/// Runs the benchmark for each build on a cluster of its own, and prints the results.
pub async fn catch_up(scale: Scale, other_build: Option<&Path>, on_cards: bool) {
    for program in other_build.into_iter().chain([binary("server").as_path()]) {
        if on_cards {
            refill::measure(program, scale).await;
        } else {
            measure(program, scale.of(PICTURES)).await;
        }
    }
}

/// Replaces a follower twice, first in a quiet cluster and then while a client writes, and prints the
/// results.
async fn measure(program: &Path, pictures: u64) {
    let (mut cluster, _) = filled_cluster(program, pictures, PICTURE_BYTES).await;
    let leader = cluster.settled().await;
    let follower = cluster.followers(leader)[0];

    // The old files and the copy stay: after thousands of files were deleted, ext4 takes longer to make new ones.
    let copy_time = timed_copy(&cluster.nodes[leader].data_dir().join("blobs"), &cluster.path().join("copy"));

    let [quiet, busy] = ["quiet", "busy"].map(|name| cluster.path().join(name));
    let client = cluster.client_at_node(leader, CALL_TIMEOUT).await;
    let took = replace(&mut cluster, follower, &quiet, pictures).await.await;
    let (mut before, ()) = write_latencies(&client, sleep(BASELINE_TIME)).await;
    let (mut during, beside_writes) =
        write_latencies(&client, replace(&mut cluster, follower, &busy, pictures).await).await;

    println!("\na new node, {pictures} pictures of {} KB: {}", PICTURE_BYTES / 1_000, program.display());
    let speed = |took: Duration| pictures as f64 * PICTURE_BYTES as f64 / 1e6 / took.as_secs_f64();
    let mut table = Table::new("new node", "cp -r, sync");
    table.add("catches up, s", took.as_secs_f64(), Some(copy_time.as_secs_f64()));
    table.add("catches up, MB/s", speed(took), Some(speed(copy_time)));
    table.add("  while a client writes, s", beside_writes.as_secs_f64(), Some(copy_time.as_secs_f64()));
    table.print();

    let mut table = Table::new("meanwhile", "before");
    for percent in [50, 99] {
        let [during, before] = [&mut during, &mut before].map(|times| ms(percentile(times, percent)));
        table.add(format!("small writes of one client, p{percent} ms"), during, Some(before));
    }
    table.print();
}

/// Copies a directory with `cp -r`, syncs the copy, and returns how long both took.
pub(super) fn timed_copy(from: &Path, to: &Path) -> Duration {
    sync();
    let started_at = Instant::now();
    run_tool(
        Command::new("cp").args(["--recursive", "--reflink=never", "--preserve=mode"]).arg(from).arg(to),
    )
    .expect("the files can be copied");
    syncfs(File::open(to).expect("the copy exists")).expect("the copy can be synced");
    started_at.elapsed()
}

/// Restarts a node with the data directory `empty`, which makes it a new, pending node.
///
/// Awaiting the returned future replaces the old member by the new node, and yields the time until that node
/// has all pictures. The two stages let callers leave the restart out of their measurements.
pub(super) async fn replace(
    cluster: &mut Cluster,
    node: usize,
    empty: &Path,
    pictures: u64,
) -> impl Future<Output = Duration> {
    let is_unchanging = |status: &StatusResponse| !is_changing(status);
    eventually(LIMIT_S, "the last change has ended", || cluster.leader_status(), is_unchanging).await;

    let old = cluster.kv(node).status().await.expect("it runs").node_id;
    cluster.nodes[node].stop(Signal::TERM);
    cluster.nodes[node].set_data_dir(empty);
    cluster.nodes[node].start();
    let new = cluster.wait_pending(node).await;
    let index = cluster.leader_status().await.last_index;

    async move {
        let (old, new) = (format!("{old:016x}"), format!("{new:016x}"));
        let replace =
            ["--addr", &cluster.addresses(), "-q", "member", "replace", &old, &new, "--timeout", "30m"];
        let started_at = Instant::now();
        let _command = Background::start(client_command(cluster.path(), &replace));
        wait_complete(cluster, node, index).await;
        let took = started_at.elapsed();
        assert!(cluster.nodes[node].blobs().len() as u64 >= pictures, "it has reported completeness");
        took
    }
}

/// Starts three nodes that each have all pictures. For speed, they skip their syncs while they are filled,
/// and are then restarted.
pub(super) async fn filled_cluster(
    program: &Path,
    pictures: u64,
    picture_bytes: usize,
) -> (Cluster, AccessKey) {
    let mut cluster = Cluster::new("bench-catch-up", 3, Discovery::Peers).with_slow_timing().serving_http();
    let preload = no_sync(cluster.path());
    for node in &mut cluster.nodes {
        node.program = program.into();
        node.env.push(preload.clone());
    }
    let mut cluster = cluster.formed().await;

    let key = cameras::add(&cluster).await;
    let leader = cluster.settled().await;
    cameras::upload_all(&cluster.endpoints(&key)[leader], 0..pictures, picture_bytes).await;
    wait_all_complete(&cluster).await;

    for node in &mut cluster.nodes {
        node.stop(Signal::TERM);
        node.env.retain(|variable| *variable != preload);
    }
    sync();

    let cluster = cluster.formed().await;
    wait_all_complete(&cluster).await;
    (cluster, key)
}

/// Waits until every node has applied the leader's present log, and has its blobs.
pub(super) async fn wait_all_complete(cluster: &Cluster) {
    let index = cluster.leader_status().await.last_index;
    for node in 0..cluster.nodes.len() {
        wait_complete(cluster, node, index).await;
    }
}

async fn wait_complete(cluster: &Cluster, node: usize, index: u64) {
    let kv = cluster.kv(node);
    let is_complete =
        |status: &Option<StatusResponse>| status.as_ref().is_some_and(|it| is_complete_through(it, index));
    eventually(LIMIT_S, "the node has all blobs", async || kv.status().await.ok(), is_complete).await;
}

/// Makes small writes while `work` runs. Returns their latencies, at least one, and the result of `work`.
async fn write_latencies<T>(client: &Client, work: impl Future<Output = T>) -> (Vec<Duration>, T) {
    let is_done = Arc::new(AtomicBool::new(false));
    let (client, stop) = (client.clone(), is_done.clone());
    let writer = tokio::spawn(async move {
        let mut latencies = Vec::new();
        while latencies.is_empty() || !stop.load(Ordering::Relaxed) {
            let started_at = Instant::now();
            client.set(b"counter", latencies.len().to_string(), None).await.expect("a quorum is up");
            latencies.push(started_at.elapsed());
            sleep(WRITE_PAUSE).await;
        }
        latencies
    });

    let result = work.await;
    is_done.store(true, Ordering::Relaxed);
    (writer.await.expect("the writes succeed"), result)
}
