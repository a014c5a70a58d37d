//! The leader dies while a program is at work, and comes back.

use std::time::Duration;

use e2e::Cluster;
use e2e::web::{Finished, Running};

/// Long enough for the others to elect a leader, and for it to do some of the work.
const ABSENCE: Duration = Duration::from_secs(1);

/// Waits until the program has ended, which it must do as if nothing had happened.
pub async fn survives_leader_kill(cluster: &mut Cluster, leader: usize, mut program: Running) -> Finished {
    assert!(!program.is_over(), "it ended before the leader could die: {:?}", program.end());
    cluster.nodes[leader].kill();
    tokio::time::sleep(ABSENCE).await;
    cluster.nodes[leader].start();
    program.end().assert_success()
}

/// Where a node serves HTTP that does not lead. So the loss of the leader is the cluster's affair, and not
/// that of a program which knows only one address.
pub fn beside(cluster: &Cluster, leader: usize) -> String {
    cluster.nodes[cluster.followers(leader)[0]].http_address()
}
