//! One set of boards never forms two clusters, and no node accepts messages from another cluster.

use raft::NodeId;
use replica::Sighting;
use storage::Formation;

use super::{Property, Verdict};
use crate::formation::Ledger;

#[derive(Debug, Default)]
pub struct OneCluster {
    ledger: Ledger,
    /// The first cluster id that any node reported.
    id: Option<[u8; 16]>,
}

impl OneCluster {
    /// Checks a formation record that has reached a disk.
    pub fn stored(&mut self, record: &Formation) -> Verdict {
        self.ledger.stored(record).map_err(|what| Property::OneCluster.broken(what))?;
        record.started.as_ref().map_or(Ok(()), |started| self.belongs(record.node, started.cluster_id))
    }

    /// Checks that a node's answer about its identity matches its disk.
    pub fn check_sighting(&self, sighting: &Sighting, disk: &Formation) -> Verdict {
        self.ledger.check_sighting(sighting, disk).map_err(|what| Property::OneCluster.broken(what))
    }

    /// Checks that a node reports the same cluster id as all nodes before it.
    pub fn belongs(&mut self, node: NodeId, cluster: [u8; 16]) -> Verdict {
        let first = *self.id.get_or_insert(cluster);
        Property::OneCluster
            .holds(first == cluster, || format!("{node:?} belongs to {cluster:?}, others to {first:?}"))
    }
}
