//! Measures how the costs of a cluster scale with its data. None may grow faster than linearly.
//!
//! In `--only bulk`, three nodes hold 100,000 values of 1 KiB and 20,000 pictures of 50 KiB, and then ten
//! times as many. For both amounts, it measures the memory, a listing, a restart after SIGKILL, a new node,
//! and the deletion of all pictures.

use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use e2e::{Cluster, Memory, Noise, disk::written_bytes_at_rest, eventually};
use proto::v1::StatusResponse;
use rustix::process::Signal;
use tokio::task::JoinSet;

use super::{Api, Connections, Corpus, Kind, RustyKv, Until, closed_loop};

/// The size of a small camera picture.
const IMAGE_BYTES: u64 = 50 << 10;
const IMAGE_PREFIX: &str = "image/";
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
const WRITERS: usize = 256;
const UPLOADERS: u64 = 32;
const PAGE_KEYS: u64 = 100;
const PAGES: u64 = 200;
/// The time within which a node notices that the deletions have ended.
const COMPACTION_DELAY: Duration = Duration::from_secs(6);
const READY_LIMIT_S: u64 = 1_200;

/// The amount of data with which a cluster is filled.
#[derive(Clone, Copy, Debug)]
pub struct Amount {
    /// The number of keys with values of 1 KiB.
    pub keys: u64,
    pub images: u64,
}

/// The share of the full amounts with which to run, for a trial.
#[derive(Clone, Copy, Debug)]
pub struct Scale {
    pub percent: u64,
}

impl Scale {
    /// Scales a full amount. The result is at least 1.
    pub fn of(self, full: u64) -> u64 {
        (full * self.percent / 100).max(1)
    }
}

/// The results for one amount of data.
#[derive(Clone, Copy, Debug)]
pub struct Grown {
    /// The time from the start of a killed node until it has caught up.
    pub start: Duration,
    /// The largest resident memory of any idle node, in bytes.
    pub rss: u64,
    /// The median time to list a page of keys.
    pub page: Duration,
    /// The time until a replacement node has all data.
    pub new_board: Duration,
    /// The time to delete all images by their prefix.
    pub deletion: Duration,
    /// The bytes that a node writes for the deletion, on average, including the compactions that follow.
    pub deletion_bytes: u64,
}

/// Fills a new cluster and measures it.
pub async fn size(amount: Amount) -> Grown {
    let mut cluster = Cluster::new("bench-size", 3, e2e::Discovery::Peers).with_usual_marks().formed().await;
    let corpus = Arc::new(Corpus::default());
    let store = RustyKv::new(&cluster, Api::Library).await;
    closed_loop(&store, &corpus, Kind::Writes, WRITERS, Connections::Shared(8), Until::Count(amount.keys))
        .await;
    put_images(&cluster, amount.images).await;

    let pids: Vec<u32> = cluster.nodes.iter().map(|node| node.pid()).collect();
    // The result is not needed: this waits until the nodes are idle.
    written_bytes_at_rest(&pids).await;
    let rss = pids.iter().map(|pid| Memory::of(*pid).resident).max().expect("there are nodes");
    let page = page(&cluster, &corpus).await;

    let leader = cluster.settled().await;
    let follower = cluster.followers(leader)[0];
    cluster.nodes[follower].kill();
    let started_at = Instant::now();
    cluster.nodes[follower].start();
    wait_caught_up(&cluster, follower).await;
    let start = started_at.elapsed();

    // A wiped follower comes back as a new node, like a new board.
    let old = cluster.kv(follower).status().await.expect("it runs").node_id;
    cluster.nodes[follower].stop(Signal::TERM);
    fs::remove_dir_all(cluster.nodes[follower].data_dir()).expect("it has stopped");
    cluster.nodes[follower].start();
    let new = cluster.wait_pending(follower).await;
    let started_at = Instant::now();
    cluster
        .cli(&["member", "replace", &format!("{old:016x}"), &format!("{new:016x}"), "--timeout", "20m"], 0);
    wait_caught_up(&cluster, follower).await;
    let new_board = started_at.elapsed();

    let pids: Vec<u32> = cluster.nodes.iter().map(|node| node.pid()).collect();
    let written_before = written_bytes_at_rest(&pids).await;
    let started_at = Instant::now();
    cluster.cli(&["delete", "--prefix", IMAGE_PREFIX, "--yes", "--timeout", "20m"], 0);
    let deletion = started_at.elapsed();
    tokio::time::sleep(COMPACTION_DELAY).await;
    let deletion_bytes = (written_bytes_at_rest(&pids).await - written_before) / pids.len() as u64;

    Grown { start, rss, page, new_board, deletion, deletion_bytes }
}

async fn put_images(cluster: &Cluster, images: u64) {
    let next = Arc::new(AtomicU64::new(0));
    let mut uploaders = JoinSet::new();
    for _ in 0..UPLOADERS {
        let (client, next) = (cluster.client(CALL_TIMEOUT).await, next.clone());
        uploaders.spawn(async move {
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= images {
                    return;
                }

                let image: Bytes =
                    Noise::new(number, IMAGE_BYTES).chunk(usize::MAX).expect("it is shorter than a chunk");
                let written = client.set(format!("{IMAGE_PREFIX}{number:012}").as_bytes(), image, None).await;
                written.unwrap_or_else(|error| panic!("image {number}: {error}"));
            }
        });
    }

    while let Some(result) = uploaders.join_next().await {
        result.expect("an upload does not panic");
    }
}

/// Returns the median time to list a page that starts at a random key.
async fn page(cluster: &Cluster, corpus: &Corpus) -> Duration {
    let client = cluster.client(CALL_TIMEOUT).await;
    let mut times = Vec::new();
    for draw in 0..PAGES {
        let started_at = Instant::now();
        client.list(b"", &corpus.old(draw), Some(PAGE_KEYS)).next_page().await.expect("the cluster answers");
        times.push(started_at.elapsed());
    }
    times.sort_unstable();
    times[times.len() / 2]
}

/// Returns whether a node has applied the entry at `index`, and has checked that it lacks no blob up to
/// there.
pub(super) fn is_complete_through(status: &StatusResponse, index: u64) -> bool {
    let own = status.members.iter().find(|member| member.node_id == status.node_id);
    status.applied_index >= index && own.is_some_and(|own| own.whole_index >= Some(index))
}

/// Waits until a node is a member that has all entries and all blobs.
async fn wait_caught_up(cluster: &Cluster, node: usize) {
    let is_complete = |statuses: &Vec<Option<StatusResponse>>| {
        let Some(status) = &statuses[node] else { return false };
        let newest = statuses.iter().flatten().map(|status| status.last_index).max();
        newest.is_some_and(|newest| is_complete_through(status, newest))
    };
    eventually(READY_LIMIT_S, "the node has everything", || cluster.statuses(), is_complete).await;
}
