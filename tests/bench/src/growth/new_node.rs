//! The steps that `catch_up` and `refill` share: filling a cluster, replacing one of its nodes by a new one,
//! and timing a file copy to compare with.

use std::{
    fs::File,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use e2e::{Cluster, Discovery, client_command, eventually, is_changing, no_sync, run_tool, web::AccessKey};
use proto::v1::StatusResponse;
use rustix::{
    fs::{sync, syncfs},
    process::Signal,
};

use super::{Background, cameras};
use crate::size::is_complete_through;

const LIMIT_S: u64 = 600;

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
