//! Watches, locks, transactions and expiry. Many tests kill a node meanwhile.

use std::path::Path;
use std::time::Duration;

use client::{Client, Transaction};
use e2e::web::Program;
use e2e::{Cluster, eventually};

mod command_line;
mod expiry;
mod locks;
mod prefix;
mod transactions;
mod watch;

/// How long a client tries, which is longer than an election takes.
pub const TIMEOUT: Duration = Duration::from_secs(60);
pub const LIMIT_S: u64 = 120;
const KILLS: usize = 6;
const KILL_PERIOD: Duration = Duration::from_millis(2_500);

/// Returns a client once the cluster's feature level allows watches and transactions.
pub async fn ready_client(cluster: &Cluster) -> Client {
    let client = cluster.client(TIMEOUT).await;
    let first = || async { client.transact(&Transaction::new().set(b"first", "1")).await };
    eventually(LIMIT_S, "all members understand it", first, Result::is_ok).await.expect("just seen");
    client
}

/// Kills the leader, and starts its node again at once.
async fn restart_leader(cluster: &mut Cluster) {
    let leader = cluster.settled().await;
    cluster.nodes[leader].kill();
    cluster.nodes[leader].start();
}

/// Restarts the current leader `KILLS` times, then waits for the cluster to settle.
async fn restart_leaders(cluster: &mut Cluster) {
    for _ in 0..KILLS {
        tokio::time::sleep(KILL_PERIOD).await;
        restart_leader(cluster).await;
    }
    cluster.settled().await;
}

/// The Python that can run the examples of the manual.
pub fn python(home: &Path) -> Program {
    let python = Program::find("python", home);
    let has_grpc = python.run(&["-c", "import grpc_reflection"]).status.success();
    assert!(has_grpc, "gRPC for Python is missing; run `cargo xtask test keys`");
    python
}
