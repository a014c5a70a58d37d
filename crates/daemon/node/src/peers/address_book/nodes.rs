//! The facts about other nodes that hold at all of their addresses: names, boards, and the last contact.

use std::{
    collections::BTreeMap,
    sync::Mutex,
    time::{Duration, Instant},
};

use raft::NodeId;

use super::Address;
use crate::convert::Identity;

/// The most nodes whose answers are recorded; further ones are ignored. An address that keeps answering with new
/// ids must not fill the memory.
const NODES_MAX: usize = 256;
/// Callers remembered for display. Beyond this number, the least recently seen is evicted.
const CALLERS_MAX: usize = 32;

#[derive(Debug, Default)]
pub struct KnownNodes(Mutex<Facts>);

#[derive(Debug, Default)]
struct Facts {
    names: BTreeMap<NodeId, String>,
    /// The board that each node said it runs on, also from earlier runs of this node.
    boards: BTreeMap<NodeId, u64>,
    /// The boot nonce of the process at the other end of the latest stream to each node.
    boots: BTreeMap<NodeId, u64>,
    /// The time of the last contact with each node.
    contacts: BTreeMap<NodeId, Instant>,
    /// When the last Raft message of each node arrived.
    messages: BTreeMap<NodeId, Instant>,
    /// Nodes that asked for this node's identity. What they say about themselves is unproven and only ever
    /// shown.
    callers: BTreeMap<NodeId, (Address, Identity, Instant)>,
}

impl KnownNodes {
    /// Adds what an earlier run of this node knew about `id`.
    pub(super) fn restore(&self, id: NodeId, name: String, board: Option<u64>) {
        let mut facts = self.0.lock().unwrap();
        facts.names.insert(id, name);
        if let Some(board) = board {
            facts.boards.insert(id, board);
        }
    }

    /// Records the identity with which a node has answered just now.
    pub(super) fn record_answer(&self, identity: &Identity) {
        let mut facts = self.0.lock().unwrap();
        if facts.names.len() >= NODES_MAX && !facts.names.contains_key(&identity.id) {
            return;
        }

        facts.names.insert(identity.id, identity.name.clone());
        if let Some(board) = identity.board {
            facts.boards.insert(identity.id, board);
        }
        facts.contacts.insert(identity.id, Instant::now());
    }

    pub(super) fn record_boot(&self, id: NodeId, boot: u64) {
        self.0.lock().unwrap().boots.insert(id, boot);
    }

    /// Records contact with a member, by any means.
    pub fn record_contact(&self, id: NodeId) {
        self.0.lock().unwrap().contacts.insert(id, Instant::now());
    }

    /// Records that Raft messages of a member have arrived, which is contact too.
    pub fn record_messages(&self, id: NodeId) {
        let now = Instant::now();
        let mut facts = self.0.lock().unwrap();
        facts.contacts.insert(id, now);
        facts.messages.insert(id, now);
    }

    /// The time since the last Raft message of a node; `None` if there was none in this run.
    pub fn since_message(&self, id: NodeId) -> Option<Duration> {
        self.0.lock().unwrap().messages.get(&id).map(Instant::elapsed)
    }

    pub(super) fn record_caller(&self, address: Address, identity: Identity) {
        let callers = &mut self.0.lock().unwrap().callers;
        callers.insert(identity.id, (address, identity, Instant::now()));
        if callers.len() > CALLERS_MAX
            && let Some(quietest) = callers.iter().min_by_key(|(_, (.., at))| *at).map(|(id, _)| *id)
        {
            callers.remove(&quietest);
        }
    }

    /// Nodes that called within `freshness`.
    pub fn callers(&self, freshness: Duration) -> Vec<(Address, Identity)> {
        let facts = self.0.lock().unwrap();
        let fresh = facts.callers.values().filter(|(.., at)| at.elapsed() <= freshness);
        fresh.map(|(address, identity, _)| (address.clone(), identity.clone())).collect()
    }

    /// The name in the node's last answer; if it never answered, the name that it gave when it called.
    pub fn name_of(&self, id: NodeId) -> Option<String> {
        let facts = self.0.lock().unwrap();
        let name = facts.names.get(&id).filter(|name| !name.is_empty());
        name.or_else(|| facts.callers.get(&id).map(|(_, identity, _)| &identity.name)).cloned()
    }

    /// Joins the nodes' names with commas, for a message. A node whose name is unknown appears with its id.
    pub fn names(&self, ids: impl IntoIterator<Item = NodeId>) -> String {
        let name = |id| self.name_of(id).unwrap_or_else(|| id.to_string());
        ids.into_iter().map(name).collect::<Vec<_>>().join(", ")
    }

    /// The hash that identifies the node's board, if the node has reported one.
    pub fn board_of(&self, id: NodeId) -> Option<u64> {
        self.0.lock().unwrap().boards.get(&id).copied()
    }

    /// The boot nonce of the process at the other end of the latest stream to a node; `None` without a stream
    /// in this run.
    pub(super) fn boot_of(&self, id: NodeId) -> Option<u64> {
        self.0.lock().unwrap().boots.get(&id).copied()
    }

    /// The time since the last contact with a node; `None` if there was none in this run.
    pub fn since_contact(&self, id: NodeId) -> Option<Duration> {
        self.0.lock().unwrap().contacts.get(&id).map(Instant::elapsed)
    }
}
