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
    /// The first node that has answered for the cluster, which proves it.
    node: Option<Arc<Node>>,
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
        self.clusters
            .insert(id, Probe { cluster, login_applies, dials, failures: BTreeMap::new(), node: None });
    }

    /// Waits until each cluster is proven or has only overdue dials, but at most until `deadline`.
    pub async fn settle(&mut self, deadline: Instant) {
        let is_open = |probe: &Probe| {
            probe.node.is_none() && probe.dials.values().any(|dial| !dial.is_overdue(DIAL_PATIENCE))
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

    /// Returns the proven clusters, each with the address that answered first in front.
    pub fn proven(&self) -> Vec<KnownCluster> {
        let proven = |probe: &Probe| {
            let node = probe.node.as_ref()?;
            let mut cluster = probe.cluster.clone();
            cluster.peers.sort_by_key(|peer| *peer != node.peer);
            Some(cluster)
        };
        self.clusters.values().filter_map(proven).collect()
    }

    /// Returns the connection that has proven this cluster.
    pub fn connection(&self, id: ClusterId) -> Option<Arc<Node>> {
        self.clusters.get(&id)?.node.clone()
    }

    /// Returns the failures at the addresses of the clusters that are not proven.
    pub fn failures(&self) -> BTreeMap<Peer, NodeError> {
        let unproven = self.clusters.values().filter(|probe| probe.node.is_none() && probe.login_applies);
        unproven.flat_map(|probe| probe.failures.clone()).collect()
    }

    async fn record_next(&mut self) {
        let Some(joined) = self.results.join_next().await else { return };
        let (id, peer, result) = joined.expect("asking a node does not panic");
        let probe = self.clusters.get_mut(&id).expect("each dial belongs to a probe");

        probe.dials.remove(&peer);
        match result {
            Ok(node) if node.cluster().is_some() && probe.node.is_none() => probe.node = Some(node),
            Ok(_) => {}
            Err(failure) => drop(probe.failures.insert(peer, failure)),
        }
    }
}
