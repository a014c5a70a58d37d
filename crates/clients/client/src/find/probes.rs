//! Dials the remembered addresses of clusters, all in parallel, to see which of the clusters still answer.
//!
//! The dials go on until the probes are dropped, so a caller can browse meanwhile, and a slow link loses no time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use discovery::Peer;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use crate::address_cache::KnownCluster;
use crate::cluster_id::ClusterId;
use crate::connection::dialing::{DIAL_PATIENCE, Dial, DialResult};
use crate::connection::node::Node;
use crate::connection::pool::Pool;
use crate::fault::NodeError;
use crate::login::file::Login;

/// How often `settle` checks whether the remaining dials are overdue.
const CHECK_PERIOD: Duration = Duration::from_millis(25);

#[derive(Default)]
pub struct Probes {
    clusters: BTreeMap<ClusterId, Probe>,
    results: JoinSet<(ClusterId, Peer, DialResult)>,
}

/// The probe of one cluster.
struct Probe {
    cluster: KnownCluster,
    /// False if the login is for another cluster, so that a refusal says nothing.
    login_applies: bool,
    /// The dials whose results are not recorded yet.
    dials: BTreeMap<Peer, Dial>,
    failures: BTreeMap<Peer, NodeError>,
    /// The nodes that have answered for the cluster, which proves it.
    nodes: Vec<Arc<Node>>,
}

impl Probes {
    pub fn start(&mut self, cluster: KnownCluster, login: Option<Login>) {
        let id = cluster.id;
        let login_applies = login.as_ref().is_none_or(|login| login.cluster_id == id);
        let pool = Arc::new(Pool::new(Vec::new(), None, Some(id), None, 1).with_login(login));

        let dials: BTreeMap<_, _> =
            cluster.peers.iter().map(|peer| (peer.clone(), pool.dial(peer, 0))).collect();
        for (peer, dial) in dials.clone() {
            let pool = pool.clone();
            self.results.spawn(async move {
                let result = dial.result().await;
                // A dial ends with its pool.
                drop(pool);
                (id, peer, result)
            });
        }
        self.clusters.insert(
            id,
            Probe { cluster, login_applies, dials, failures: BTreeMap::new(), nodes: Vec::new() },
        );
    }

    /// Waits until each cluster is proven or has only overdue dials, but at most until `deadline`.
    pub async fn settle(&mut self, deadline: Instant) {
        let is_open = |probe: &Probe| {
            probe.nodes.is_empty() && probe.dials.values().any(|dial| !dial.is_overdue(DIAL_PATIENCE))
        };
        while self.clusters.values().any(is_open) {
            let check_at = deadline.min(Instant::now() + CHECK_PERIOD);
            if timeout_at(check_at, self.record_next()).await.is_err() && check_at == deadline {
                return;
            }
        }
    }

    /// Waits until any cluster is proven. Returns false if all dials have failed instead.
    pub async fn await_proof(&mut self) -> bool {
        while self.proven().is_empty() && self.is_dialling() {
            self.record_next().await;
        }
        !self.proven().is_empty()
    }

    pub fn is_dialling(&self) -> bool {
        !self.results.is_empty()
    }

    /// Whether an unfinished dial has reached a machine, and is still getting on.
    fn is_connecting(&self) -> bool {
        self.clusters
            .values()
            .flat_map(|probe| probe.dials.values())
            .any(|dial| dial.is_connected() && !dial.is_overdue(DIAL_PATIENCE))
    }

    /// Returns the proven clusters, each with the address that answered first in front.
    pub fn proven(&self) -> Vec<KnownCluster> {
        let proven = |probe: &Probe| {
            let node = probe.nodes.first()?;
            let mut cluster = probe.cluster.clone();
            cluster.peers.sort_by_key(|peer| *peer != node.peer);
            Some(cluster)
        };
        self.clusters.values().filter_map(proven).collect()
    }

    /// Returns the connections to this cluster's nodes. On a slow link, it waits a moment for the dials that are
    /// nearly done, because one of them may lead to the leader.
    pub async fn connections(mut self, id: ClusterId) -> Vec<Arc<Node>> {
        let Some(first) = self.clusters.get(&id).and_then(|probe| probe.nodes.first()) else {
            return Vec::new();
        };
        let deadline = Instant::now() + first.round_trip() / 2;
        while self.is_connecting() && timeout_at(deadline, self.record_next()).await.is_ok() {}
        self.clusters[&id].nodes.clone()
    }

    /// Returns the failures at the addresses of the clusters that are not proven. An unfinished dial counts
    /// as no answer.
    pub fn failures(&self) -> BTreeMap<Peer, NodeError> {
        let unproven = self.clusters.values().filter(|probe| probe.nodes.is_empty() && probe.login_applies);
        let mut failures = BTreeMap::new();
        for probe in unproven {
            failures.extend(probe.dials.iter().map(|(peer, dial)| (peer.clone(), dial.no_answer())));
            failures.extend(probe.failures.clone());
        }
        failures
    }

    async fn record_next(&mut self) {
        let Some(joined) = self.results.join_next().await else { return };
        let (id, peer, result) = joined.expect("asking a node does not panic");
        let probe = self.clusters.get_mut(&id).expect("each dial belongs to a probe");

        probe.dials.remove(&peer);
        match result {
            Ok(node) if node.cluster().is_some() => probe.nodes.push(node),
            Ok(_) => {}
            Err(failure) => drop(probe.failures.insert(peer, failure)),
        }
    }
}
