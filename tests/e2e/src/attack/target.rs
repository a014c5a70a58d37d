//! A closed cluster with an honest client, under attack.
//!
//! During each attack, the leader and its term must stay the same, no node may end, and the honest client may
//! hardly become slower. At the end, everything that the client saw must be linearizable, so no acknowledged
//! write may be lost.

use std::net::Ipv4Addr;
use std::time::Duration;

use proto::v1::StatusResponse;
use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;
use crate::load::{Load, Plan};

/// The honest client: a few operations at a time over established connections.
const PLAN: Plan = Plan {
    writers: 3,
    readers_per_node: 1,
    keys: 64,
    pause: Duration::from_millis(4),
    timeout: Duration::from_secs(20),
};
/// How long the latency is measured before an attack: enough for several hundred operations.
const BASELINE_TIME: Duration = Duration::from_millis(800);
/// The latency under attack is measured for at least this long, even if the attack ends sooner.
const ATTACK_TIME_MIN: Duration = Duration::from_millis(800);
/// The factor by which an honest client may become slower.
const SLOWDOWN_MAX: u32 = 3;
/// A latency up to this value is accepted, whatever the baseline. Three nodes, the network, the client and
/// the attacker share this machine's processors, so a few milliseconds can become some tens of milliseconds
/// only because no processor is free. On a board the node has its own processors. Also, two slow syncs are
/// enough to affect a hundredth of the operations.
const LATENCY_FLOOR: Duration = Duration::from_millis(400);

/// The cluster under attack, and its honest client.
pub struct Target {
    pub cluster: Cluster,
    /// The leader's index in `cluster.nodes`.
    pub leader: usize,
    load: Load,
    initial_statuses: Vec<StatusResponse>,
}

impl Target {
    /// Waits for a leader, and starts the honest client. `cluster` must be closed, and all its nodes must be
    /// running.
    pub async fn begin(cluster: Cluster) -> Target {
        let leader = cluster.settled().await;
        let load = Load::start(&cluster, PLAN).await;
        load.wait_for_progress(200).await;
        let initial_statuses =
            cluster.statuses().await.into_iter().map(|status| status.expect("it answers")).collect();
        Target { cluster, leader, load, initial_statuses }
    }

    /// The status that a node reported before all attacks.
    pub fn status(&self, node: usize) -> &StatusResponse {
        &self.initial_statuses[node]
    }

    /// Runs the attack `work`, and returns its result. Panics if the honest client's p99 latency grows too
    /// much, or if the leader or term changes. `attack` names the attack in messages.
    #[track_caller]
    pub fn withstands<T>(&self, attack: &str, work: impl Future<Output = T>) -> impl Future<Output = T> {
        let caller = std::panic::Location::caller();
        self.measure(format!("{caller}: {attack}"), work)
    }

    async fn measure<T>(&self, attack: String, work: impl Future<Output = T>) -> T {
        // Each call of `p99` begins a new measurement, so this one discards the earlier latencies.
        self.load.p99();
        sleep(BASELINE_TIME).await;
        let (quiet, _) = self.load.p99();

        let start = Instant::now();
        let result = work.await;
        tokio::time::sleep_until(start + ATTACK_TIME_MIN).await;
        let (busy, operations) = self.load.p99();

        let name = attack.rsplit("rs:").next().unwrap_or(&attack);
        println!(
            "{name}: {:.1?}, p99 of {operations} operations {busy:.1?} (before {quiet:.1?})",
            start.elapsed()
        );
        assert!(
            busy <= LATENCY_FLOOR.max(SLOWDOWN_MAX * quiet),
            "{attack}: an honest client waits {busy:?} where it waited {quiet:?} before"
        );
        self.assert_same_leader(&attack).await;
        result
    }

    /// Asserts that every node answers, with the same leader and term as before the attacks.
    async fn assert_same_leader(&self, attack: &str) {
        let leader = &self.initial_statuses[self.leader];
        for (node, status) in self.cluster.nodes.iter().zip(self.cluster.statuses().await) {
            let status =
                status.unwrap_or_else(|| panic!("{attack}: {} does not answer an administrator", node.name));
            assert_eq!(
                (status.term, status.leader_id),
                (leader.term, leader.node_id),
                "{attack}: {} has another leader",
                node.name
            );
        }
    }

    /// The number of callers that all nodes together have refused.
    pub async fn refused(&self) -> u64 {
        self.cluster.statuses().await.iter().flatten().map(|status| status.refused).sum()
    }

    /// Asserts that each node has logged at most one refusal per address, however many there were.
    pub fn assert_logged_once(&self, addresses: &[Ipv4Addr]) {
        for node in &self.cluster.nodes {
            let log = node.log_text();
            let refused: Vec<&str> = log.lines().filter(|line| line.contains("refused a caller")).collect();
            for address in addresses {
                // The field as it appears in the structured part of a log line.
                let field = format!("address={address} ");
                let count = refused.iter().filter(|line| line.contains(&field)).count();
                assert!(count <= 1, "{} has logged refusals of {address} {count} times", node.name);
            }
        }
    }

    /// Stops the load and checks what the client saw.
    pub async fn end(self) {
        self.load.verify(&self.cluster).await;
    }
}
