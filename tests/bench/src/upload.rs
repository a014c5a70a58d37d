//! Measures the upload throughput and the write amplification of large values.

use std::time::{Duration, Instant};

use bytes::Bytes;
use client::{Client, Source};
use e2e::{Cluster, Noise, disk::written_bytes_at_rest};
use tokio::task::JoinSet;

pub const IMAGE_BYTES: u64 = 8 << 20;

const CALL_TIMEOUT: Duration = Duration::from_secs(60);
pub(super) const REPLICATION_LIMIT_S: u64 = 120;

/// The result of a run.
#[derive(Clone, Copy, Debug)]
pub struct Uploads {
    /// The rate at which payload was acknowledged.
    pub bytes_per_second: f64,
    /// The bytes written to disk per payload byte and node, once every node has its copy.
    pub written_per_byte: f64,
}

/// Uploads `images` different images, `together` at a time. Runs on one cluster need seeds that are far
/// apart, because nodes do not write a blob that they already have.
pub async fn uploads(cluster: &Cluster, images: u64, together: u64, seed: u64) -> Uploads {
    let pids: Vec<u32> = cluster.nodes.iter().map(|node| node.pid()).collect();
    let contents: Vec<Bytes> =
        (0..images).map(|number| Noise::new(seed + number, IMAGE_BYTES).into_bytes()).collect();
    let before = written_bytes_at_rest(&pids).await;

    let started_at = Instant::now();
    let mut lanes = JoinSet::new();
    for lane in 0..together {
        let client = cluster.client(CALL_TIMEOUT).await;
        let lane_images: Vec<(u64, Bytes)> = (0..images)
            .zip(&contents)
            .skip(lane as usize)
            .step_by(together as usize)
            .map(|(n, c)| (n, c.clone()))
            .collect();
        lanes.spawn(put_all(client, seed, lane_images));
    }
    while let Some(lane) = lanes.join_next().await {
        lane.expect("an upload does not panic");
    }
    let seconds = started_at.elapsed().as_secs_f64();

    cluster.blobs_replicated(REPLICATION_LIMIT_S).await;
    let written = written_bytes_at_rest(&pids).await - before;
    let payload = (images * IMAGE_BYTES) as f64;
    Uploads {
        bytes_per_second: payload / seconds,
        written_per_byte: written as f64 / payload / pids.len() as f64,
    }
}

async fn put_all(client: Client, seed: u64, images: Vec<(u64, Bytes)>) {
    for (number, image) in images {
        let key = format!("image/{seed}/{number}");
        let written = client.put(key.as_bytes(), Source::Bytes(image), None, &mut |_, _| {}).await;
        written.unwrap_or_else(|error| panic!("{key}: {error}"));
    }
}
