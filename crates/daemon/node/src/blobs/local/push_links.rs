//! Connections to peers that were used to send a blob, kept for a while to send the next one. A camera or a
//! folder of pictures brings many small blobs, and connecting takes longer than sending one.
//!
//! Each connection carries one blob at a time, so a peer that is slow to accept one does not delay others.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use dial::{Channel, Meter};
use proto::v1::raft_client::RaftClient;
use raft::NodeId;
use tokio::time::{Instant, sleep};

use crate::{net::traffic::Traffic, peers::address_book::Address};

const IDLE_MAX: Duration = Duration::from_secs(10);
/// After this time a connection is not used again, because certificates and addresses change.
const AGE_MAX: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub struct PushLinks {
    idle: Mutex<BTreeMap<NodeId, Vec<PushLink>>>,
}

/// A connection to a peer.
#[derive(Clone, Debug)]
pub struct PushLink {
    pub client: RaftClient<Channel>,
    pub traffic: Traffic,
    pub meter: Meter,
    pub address: Address,
    peer: NodeId,
    opened_at: Instant,
    idle_since: Instant,
}

impl PushLink {
    pub fn new(
        client: RaftClient<Channel>,
        traffic: Traffic,
        meter: Meter,
        peer: NodeId,
        address: Address,
    ) -> PushLink {
        PushLink {
            client,
            traffic,
            meter,
            address,
            peer,
            opened_at: Instant::now(),
            idle_since: Instant::now(),
        }
    }
}

impl PushLinks {
    /// Takes the most recently used idle connection to `peer`, if there is one.
    pub fn take(&self, peer: NodeId) -> Option<PushLink> {
        let mut idle = self.idle.lock().unwrap();
        let links = idle.get_mut(&peer)?;
        // A channel that has lost its socket would reconnect by itself, and wait long for a dead board.
        std::iter::from_fn(|| links.pop()).find(|link| link.meter.counts().is_some())
    }

    /// Keeps a connection whose last request succeeded.
    pub fn keep(self: &Arc<PushLinks>, link: PushLink) {
        if link.opened_at.elapsed() >= AGE_MAX {
            return;
        }

        let mut idle = self.idle.lock().unwrap();
        if idle.is_empty() {
            tokio::spawn(self.clone().close_idle());
        }
        idle.entry(link.peer).or_default().push(PushLink { idle_since: Instant::now(), ..link });
    }

    /// Drops the idle connections to a peer after one has failed. If the peer restarted, all are dead, and
    /// each would cost an upload one more attempt.
    pub fn forget(&self, peer: NodeId) {
        self.forget_if(peer, |_| true);
    }

    /// Drops the idle connections to a peer whose address `is_unwanted`.
    pub fn forget_if(&self, peer: NodeId, is_unwanted: impl Fn(&Address) -> bool) {
        // The entry stays: with an empty map, `keep` would spawn a second `close_idle` task.
        if let Some(links) = self.idle.lock().unwrap().get_mut(&peer) {
            links.retain(|link| !is_unwanted(&link.address));
        }
    }

    /// Closes the connections that have been idle for `IDLE_MAX`. Ends when there are no idle ones left.
    async fn close_idle(self: Arc<PushLinks>) {
        loop {
            sleep(IDLE_MAX).await;
            let mut idle = self.idle.lock().unwrap();
            idle.values_mut().for_each(|links| links.retain(|link| link.idle_since.elapsed() < IDLE_MAX));
            idle.retain(|_, links| !links.is_empty());
            if idle.is_empty() {
                return;
            }
        }
    }
}
