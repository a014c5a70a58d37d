//! Measures the failover time: from the leader's SIGKILL to the next acknowledged write.

use std::time::{Duration, Instant};

use e2e::Cluster;

const CALL_TIMEOUT: Duration = Duration::from_secs(20);

/// Kills the leader `times` times, and returns the failover times in ascending order. After each kill, a
/// client that knows all nodes writes at once.
pub async fn failovers(cluster: &mut Cluster, times: u64) -> Vec<Duration> {
    let mut gaps = Vec::new();
    for number in 0..times {
        let leader = cluster.settled().await;
        let client = cluster.client(CALL_TIMEOUT).await;
        client.set(b"failover/warm", "x", None).await.expect("the cluster serves");

        cluster.nodes[leader].kill();
        let killed_at = Instant::now();
        // A write that was in flight to the dead leader has an unknown outcome, so it is retried.
        while client.set(format!("failover/{number}").as_bytes(), "x", None).await.is_err() {
            assert!(killed_at.elapsed() < CALL_TIMEOUT, "two of three nodes elect a leader");
        }
        gaps.push(killed_at.elapsed());

        cluster.nodes[leader].start();
        cluster.converged().await;
    }

    gaps.sort_unstable();
    gaps
}
