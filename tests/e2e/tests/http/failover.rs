//! Kills and restarts the leader while a program runs.

use std::time::Duration;

use e2e::Cluster;
use e2e::web::{Finished, Running};

/// How long the leader stays down: enough for a new leader to be elected and do some of the work.
const ABSENCE: Duration = Duration::from_secs(1);

/// Kills and restarts the leader, then waits for `program`, which must succeed.
pub async fn survives_leader_kill(cluster: &mut Cluster, leader: usize, mut program: Running) -> Finished {
    assert!(!program.is_over(), "it ended before the leader could die: {:?}", program.end());
    cluster.nodes[leader].kill();
    tokio::time::sleep(ABSENCE).await;
    cluster.nodes[leader].start();
    program.end().assert_success()
}

/// The HTTP address of a follower, so that a program that knows only one address can survive the leader's
/// death.
pub fn beside(cluster: &Cluster, leader: usize) -> String {
    cluster.nodes[cluster.followers(leader)[0]].http_address()
}
