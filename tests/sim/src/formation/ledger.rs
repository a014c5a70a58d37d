//! Everything that was ever durable on any board, including boards that were wiped since, and the invariants
//! for it.
//!
//! Invariants that are checked at each write:
//! - A node promises only once.
//! - A node starts only with the list that it has promised. The members are exactly that list, and each of
//!   them has durably promised it.
//! - If there are two clusters with the same name, no node is in both lists.
//! - Everything that a node says about itself is on its disk.

use std::collections::{BTreeMap, BTreeSet};

use raft::{Membership, NodeId};
use replica::Sighting;
use storage::Formation as Record;

#[derive(Clone, Debug, Default)]
pub struct Ledger {
    /// The cluster name and the list that each node has promised.
    promises: BTreeMap<NodeId, (String, Vec<NodeId>)>,
    /// The name and the members of each started cluster, by cluster id.
    clusters: BTreeMap<[u8; 16], (String, Vec<NodeId>)>,
    /// The id of the cluster that each node has started.
    started: BTreeMap<NodeId, [u8; 16]>,
}

impl Ledger {
    /// The number of clusters with this name that at least one node has started.
    pub fn clusters(&self, name: &str) -> usize {
        self.clusters.values().filter(|(cluster_name, _)| cluster_name == name).count()
    }

    pub fn has_promised(&self, id: NodeId, list: &[NodeId]) -> bool {
        self.promises.get(&id).is_some_and(|(_, promised)| promised == list)
    }

    pub fn has_started(&self, id: NodeId) -> bool {
        self.started.contains_key(&id)
    }

    /// Remembers a record that has reached its node's disk, and checks the invariants.
    pub fn stored(&mut self, record: &Record) -> Result<(), String> {
        let id = record.node;
        let name = &record.cluster_name;

        let Some(list) = &record.promised else {
            return Err(format!("{id:?} wrote a record without a promise"));
        };
        let before = self.promises.entry(id).or_insert_with(|| (name.clone(), list.clone()));
        if *before != (name.clone(), list.clone()) {
            return Err(format!("{id:?} has promised {before:?} and now {list:?}"));
        }

        let Some(started) = &record.started else {
            return match self.started.get(&id) {
                Some(_) => Err(format!("{id:?} has forgotten that it started")),
                None => Ok(()),
            };
        };
        if started.membership != Membership::of_voters(list.iter().copied()) {
            return Err(format!("{id:?} started with {:?}, having promised {list:?}", started.membership));
        }
        if let Some(missing) =
            list.iter().find(|member| self.promises.get(member) != Some(&(name.clone(), list.clone())))
        {
            return Err(format!("{id:?} started {list:?} without the promise of {missing:?}"));
        }
        if self.started.insert(id, started.cluster_id).is_some_and(|before| before != started.cluster_id) {
            return Err(format!("{id:?} started twice"));
        }

        let cluster = (name.clone(), list.clone());
        if *self.clusters.entry(started.cluster_id).or_insert_with(|| cluster.clone()) != cluster {
            return Err(format!("two lists share one cluster id: {list:?}"));
        }
        self.check_disjoint(name)
    }

    /// Checks a node's answer about its identity. `disk` is what would remain after a power cut.
    pub fn check_sighting(&self, sighting: &Sighting, disk: &Record) -> Result<(), String> {
        let durable = (&disk.promised, disk.started.as_ref().map(|started| started.cluster_id));
        if (&sighting.promised, sighting.cluster_id) == durable {
            Ok(())
        } else {
            Err(format!("{:?} reported what is not on its disk: {sighting:?}", sighting.id))
        }
    }

    /// Checks that no node is a member of two clusters with this name.
    fn check_disjoint(&self, name: &str) -> Result<(), String> {
        let mut members = BTreeSet::new();
        for (_, list) in self.clusters.values().filter(|(cluster_name, _)| cluster_name == name) {
            if let Some(shared) = list.iter().find(|id| !members.insert(**id)) {
                return Err(format!(
                    "two clusters of the name \"{name}\" share {shared:?}: {:?}",
                    self.clusters
                ));
            }
        }
        Ok(())
    }
}
