//! State that a node needs only until it belongs to a cluster.

use std::sync::Mutex;

use raft::NodeId;
use storage::Started;

use crate::monitoring::events;

#[derive(Default)]
pub struct FormationState {
    promised: Mutex<Option<Vec<NodeId>>>,
    /// The last member of a formed cluster that contacted this node.
    hello: Mutex<Option<Hello>>,
    /// The cluster that an operator asked this node to create or join.
    start: Mutex<Option<Started>>,
    waits_for: Mutex<String>,
    /// Interfaces that the configuration names and on which mDNS does not work.
    tunnels: Mutex<String>,
}

/// The greeting of a formed cluster's member that has addressed this node by its id. Either this node has
/// promised to form that cluster, or it is to be added to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    pub from: NodeId,
    pub cluster_id: [u8; 16],
    pub cluster_name: String,
}

impl FormationState {
    /// Publishes this node's promise to form a cluster with `ids`. The promise must be durable already.
    pub fn record_promise(&self, ids: Vec<NodeId>) {
        *self.promised.lock().unwrap() = Some(ids);
    }

    /// The nodes with which this one has promised to form a cluster.
    pub fn promised(&self) -> Option<Vec<NodeId>> {
        self.promised.lock().unwrap().clone()
    }

    pub fn has_promised(&self) -> bool {
        self.promised.lock().unwrap().is_some()
    }

    pub fn record_hello(&self, hello: Hello) {
        *self.hello.lock().unwrap() = Some(hello);
    }

    pub fn take_hello(&self) -> Option<Hello> {
        self.hello.lock().unwrap().take()
    }

    /// Makes this node create or join a cluster, as an operator asked. The credentials must be on the disk.
    pub fn start_as(&self, started: Started) {
        *self.start.lock().unwrap() = Some(started);
    }

    pub fn take_start(&self) -> Option<Started> {
        self.start.lock().unwrap().take()
    }

    /// Sets the text that shows the operator what the node waits for. It is logged when it changes.
    pub fn wait_for(&self, what: String) {
        let mut waits_for = self.waits_for.lock().unwrap();
        if *waits_for != what {
            if !what.is_empty() {
                log::info!(message_id = events::WAITING, reason = what.as_str(); "waiting");
            }
            *waits_for = what;
        }
    }

    pub fn waits_for(&self) -> String {
        self.waits_for.lock().unwrap().clone()
    }

    /// Records the interfaces on which mDNS does not work. Returns whether they have changed.
    pub fn set_tunnels(&self, names: &str) -> bool {
        let mut tunnels = self.tunnels.lock().unwrap();
        let has_changed = *tunnels != names;
        names.clone_into(&mut tunnels);
        has_changed
    }

    pub fn tunnels(&self) -> String {
        self.tunnels.lock().unwrap().clone()
    }
}
