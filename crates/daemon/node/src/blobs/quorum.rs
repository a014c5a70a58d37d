//! Gathers the peers' confirmations that they hold one blob.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use raft::NodeId;
use replica::BlobAcks;
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{
    BlobProgress,
    push::{AckRequest, Push, StoredBlob},
    sleep_until_postponed,
};
use crate::Node;

/// The wait for a quorum fails once the blob has made no [progress](BlobProgress) for this long.
pub const QUORUM_TIMEOUT: Duration = Duration::from_secs(30);

/// The pushes of one blob, and the confirmations so far. Dropping this ends the pushes.
pub struct Confirmations {
    blob: StoredBlob,
    /// Each peer has a task of its own, which returns whether the peer has confirmed the blob.
    pushes: JoinSet<(NodeId, bool)>,
    /// The nodes that have confirmed the blob.
    pub nodes: BTreeSet<NodeId>,
    waiting_since: Instant,
    /// Keeps [`StoredBlob::is_awaited`] open.
    _is_awaited: watch::Sender<()>,
}

/// The end of a wait for the next peer.
pub enum PeerAnswer {
    Confirmed,
    Failed(NodeId),
    /// Nothing has moved for [`QUORUM_TIMEOUT`].
    Stalled,
}

impl Confirmations {
    pub fn new(node: &Arc<Node>, cluster_id: [u8; 16], request: AckRequest, progress: &BlobProgress) -> Self {
        let (_is_awaited, is_awaited) = watch::channel(());
        Confirmations {
            blob: StoredBlob {
                node: node.clone(),
                cluster_id,
                request,
                progress: progress.clone(),
                is_awaited,
            },
            pushes: JoinSet::new(),
            nodes: BTreeSet::new(),
            waiting_since: Instant::now(),
            _is_awaited,
        }
    }

    /// Ends a stream that has carried all bytes, and asks its peer to confirm them.
    pub fn finish_stream(&mut self, push: Push) {
        let StoredBlob { cluster_id, request, .. } = self.blob;
        let me = self.blob.node.id;
        self.pushes.spawn(async move { (push.peer(), push.finish(me, cluster_id, request).await) });
    }

    /// Asks a peer after `pause`, and sends it the blob if it lacks it. The blob must be durable on this disk.
    pub fn ask(&mut self, peer: NodeId, pause: Duration) {
        let blob = self.blob.clone();
        self.pushes.spawn(async move {
            if !pause.is_zero() {
                sleep(pause).await;
            }
            (peer, Push::ensure_stored(&blob, peer).await)
        });
    }

    /// Sends the blob to a peer that has had no stream. The blob must be durable on this disk.
    ///
    /// Asking first would cost a round trip.
    pub fn send(&mut self, peer: NodeId) {
        let blob = self.blob.clone();
        self.pushes.spawn(async move { (peer, Push::send_file(&blob, peer).await) });
    }

    pub fn has_pushes(&self) -> bool {
        !self.pushes.is_empty()
    }

    /// Waits until a push ends or the blob stalls.
    pub async fn next(&mut self) -> PeerAnswer {
        let stalls_at = || self.blob.progress.stalls_at(self.waiting_since, QUORUM_TIMEOUT);
        tokio::select! {
            Some(Ok((peer, is_confirmed))) = self.pushes.join_next() => {
                if !is_confirmed {
                    return PeerAnswer::Failed(peer);
                }
                self.nodes.insert(peer);
                PeerAnswer::Confirmed
            }
            () = sleep_until_postponed(stalls_at) => PeerAnswer::Stalled,
        }
    }

    /// Returns the confirmations. Running pushes continue, so that peers slower than the quorum get the blob
    /// after the client has its response.
    pub fn into_acks(mut self) -> BlobAcks {
        self.pushes.detach_all();
        BlobAcks { term: self.blob.request.term, collect: self.blob.request.collect, nodes: self.nodes }
    }
}
