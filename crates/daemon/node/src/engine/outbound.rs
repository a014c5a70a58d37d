//! The engine's outgoing messages: one bounded queue for each peer, created when the first message is sent to it.
//!
//! Members get a stream at once. Other nodes that send messages to this node get one for the responses: a node
//! that was off while members were replaced contacts those that it remembers. The number of such streams is
//! bounded, and they end after some time without messages.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use raft::{Envelope, NodeId};
use tokio::sync::mpsc;

/// Messages to one peer that may wait for its stream. Further ones are dropped, which Raft treats as loss on
/// the network.
const OUTBOUND_MAX: usize = 1_024;
/// Limit on the streams to nodes that are not members.
const NON_MEMBERS_MAX: usize = 16;
/// How long a stream to a non-member is kept without messages.
const NON_MEMBER_IDLE: Duration = Duration::from_secs(30);

/// A new peer and the queue of what is sent to it; the stream ends when the queue is closed.
pub type NewPeer = (NodeId, mpsc::Receiver<Envelope>);

#[derive(Debug)]
pub struct OutboundQueues {
    queues: BTreeMap<NodeId, Queue>,
    new_peers: mpsc::UnboundedSender<NewPeer>,
}

#[derive(Debug)]
struct Queue {
    messages: mpsc::Sender<Envelope>,
    is_member: bool,
    /// When the queue was created, or was last sent to while its peer was not a member.
    last_used: Instant,
}

impl OutboundQueues {
    /// Returns an empty set of queues, and a channel that yields each peer that needs a stream. The channel
    /// can be unbounded because the number of queues is bounded.
    pub fn new() -> (OutboundQueues, mpsc::UnboundedReceiver<NewPeer>) {
        let (new_peers, peers) = mpsc::unbounded_channel();
        (OutboundQueues { queues: BTreeMap::new(), new_peers }, peers)
    }

    /// Keeps the streams to exactly these members, and to other nodes with which messages are still
    /// exchanged.
    pub fn retain(&mut self, members: impl Iterator<Item = NodeId>) {
        for queue in self.queues.values_mut() {
            queue.is_member = false;
        }
        for id in members {
            self.queue(id).is_member = true;
        }
        self.queues.retain(|_, queue| queue.is_member || queue.last_used.elapsed() < NON_MEMBER_IDLE);
    }

    /// Queues messages without blocking. A message is dropped if its peer's queue is full, or if it needs a
    /// new queue while `NON_MEMBERS_MAX` is reached.
    pub fn send(&mut self, envelopes: Vec<Envelope>) {
        for envelope in envelopes {
            let non_members = self.queues.values().filter(|queue| !queue.is_member).count();
            if non_members >= NON_MEMBERS_MAX && !self.queues.contains_key(&envelope.to) {
                continue;
            }

            let queue = self.queue(envelope.to);
            if !queue.is_member {
                queue.last_used = Instant::now();
            }
            let _ = queue.messages.try_send(envelope);
        }
    }

    /// Returns the queue for `id`. If there is none, creates it and announces it on `new_peers`.
    fn queue(&mut self, id: NodeId) -> &mut Queue {
        let new_peers = &self.new_peers;
        self.queues.entry(id).or_insert_with(|| {
            let (messages, receiver) = mpsc::channel(OUTBOUND_MAX);
            let _ = new_peers.send((id, receiver));
            Queue { messages, is_member: false, last_used: Instant::now() }
        })
    }
}
