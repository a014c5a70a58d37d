//! Measures how fast a new node gets all pictures, compared with a file copy, and how much that slows down
//! writes.

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use client::Client;
use e2e::binary;
use tokio::time::sleep;

use super::{
    PICTURE_BYTES, ms,
    new_node::{filled_cluster, replace, timed_copy},
    percentile, refill,
};
use crate::{Scale, Table};

const PICTURES: u64 = 10_000;
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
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
