//! Nodes are killed with SIGKILL while clients write and read. No acknowledged write is lost, and everything
//! that clients saw is linearizable.

use std::time::{Duration, Instant};

use e2e::{Cluster, Load, Plan};

const WRITES: u64 = 1_000;
const KILL_PERIOD: Duration = Duration::from_secs(1);
/// The minimum number of kills, however fast the writes are.
const KILLS: usize = 15;
const TIME_LIMIT: Duration = Duration::from_secs(540);

fn plan() -> Plan {
    Plan {
        writers: 4,
        readers_per_node: 1,
        keys: 16,
        pause: Duration::from_millis(5),
        timeout: Duration::from_secs(15),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn random_node_kills() {
    let mut cluster = Cluster::of_three("kills-one").await;
    let load = Load::start(&cluster, plan()).await;

    let start = Instant::now();
    let mut kills = 0;
    let mut victim = 0;
    while kills < KILLS || load.acknowledged() < WRITES {
        assert!(
            start.elapsed() < TIME_LIMIT,
            "{kills} kills, {} writes in {:?}",
            load.acknowledged(),
            start.elapsed()
        );

        tokio::time::sleep(KILL_PERIOD).await;
        // A sequence of victims that does not repeat after three steps, so that leaders and followers are
        // killed equally often.
        victim = (victim + 1 + (kills * kills + kills / 3) % 2) % cluster.nodes.len();
        cluster.nodes[victim].kill();
        cluster.nodes[victim].start();
        kills += 1;
    }

    load.verify(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn all_nodes_killed_at_once() {
    let mut cluster = Cluster::of_three("kills-all").await;
    let load = Load::start(&cluster, plan()).await;

    for _ in 0..4 {
        // Without new writes, nothing could be lost.
        load.wait_for_progress(1).await;
        tokio::time::sleep(KILL_PERIOD).await;
        for node in &mut cluster.nodes {
            node.kill();
        }
        cluster.start();
        cluster.settled().await;
    }

    load.verify(&cluster).await;
}
