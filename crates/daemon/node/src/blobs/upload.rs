//! The upload of a large value: from the client to this node's disk and to every peer's at the same time.
//!
//! An upload goes on whichever node leads. This node keeps the blob, and has it confirmed again when the leader
//! changes ([`confirm`]).
//!
//! The *manifest* is the log entry that assigns the blob to a key. A *`collect` entry* lets nodes delete
//! unreferenced blobs, so it invalidates the confirmations that were given before it.
//!
//! Invariants:
//! - A manifest is proposed only after this node and enough peers for a quorum have stored the blob durably, and
//!   have confirmed that in this term.
//! - A peer gets no stream if it has too many already. It is dropped from the transfer if it is gone, or if it
//!   is slow and the others are a quorum. [`Upload::finish`] sends it the file from this disk while a quorum is
//!   missing; otherwise it fetches the blob later by itself.
//! - If anything fails before the proposal, the key is unchanged.

use std::{collections::BTreeSet, mem, sync::Arc, time::Duration};

use bytes::Bytes;
use proto::v1::Reason;
use raft::NodeId;
use replica::BlobAcks;
use storage::BlobHash;
use tokio::task::spawn_blocking;

use super::{
    BlobProgress,
    push::{AckRequest, Push},
    quorum::{Confirmations, PeerAnswer, QUORUM_TIMEOUT},
};
use crate::{
    Error, Member, Node,
    blobs::local::{BlobWriteError, BlobWriter, push_queue::PushSlot},
    engine::{EngineStatus, requests::not_leader},
    error::{not_executed, rejected},
    peers::is_in_contact,
};

const PUSH_RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Up to this size, an upload soon leaves a stalled peer behind if the others are a quorum. The buffers to a peer
/// that has just lost power are full before that, and its connection takes longer to fail than a camera waits.
/// A later stall is more likely a pause of its card, and sending all those bytes again would cost more.
const EARLY_BYTES: u64 = 4 << 20;
/// How long a chunk waits for a peer that the quorum does not need: up to `EARLY_BYTES`, and beyond.
const EARLY_STRAGGLER_TIMEOUT: Duration = Duration::from_millis(500);
const LATE_STRAGGLER_TIMEOUT: Duration = Duration::from_secs(10);

/// An upload in progress: `open` it, `write` its chunks, and `finish` it.
pub struct Upload {
    node: Arc<Node>,
    cluster_id: [u8; 16],
    local: BlobWriter,
    streams: Vec<Push>,
    /// The peers that are up, but had no slot for a stream.
    queued_peers: Vec<NodeId>,
    progress: BlobProgress,
    /// `None` if the client sends the hash at the end. Each node that stores the blob then verifies it.
    hasher: Option<blake3::Hasher>,
    size: u64,
}

/// Why an upload failed; the key is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum UploadError {
    #[error(transparent)]
    Disk(#[from] BlobWriteError),
    #[error("the bytes received do not have the hash {promised}, which the client sent")]
    HashMismatch { promised: BlobHash },
    #[error("this node is short of disk space")]
    NoSpace,
    #[error("the quorum needs a board whose disk is full; `rusty-kv alerts` names it, and the ways out")]
    QuorumNeedsUnfitDisk,
    #[error("no quorum of nodes has stored the value, and none of it has moved for {} s", QUORUM_TIMEOUT.as_secs())]
    NoQuorum,
    #[error("the leader has changed")]
    LeaderChanged,
}

/// The slots for the streams of one upload. A peer that has been silent for an election timeout is left out, so
/// that no chunk waits for it. It is sent the file afterwards, or fetches it.
pub struct StreamSlots {
    slots: Vec<(NodeId, PushSlot)>,
    /// The peers that are up, but had no slot.
    queued_peers: Vec<NodeId>,
}

impl StreamSlots {
    /// Takes the slots that are free now.
    pub fn take(node: &Node, status: &EngineStatus) -> StreamSlots {
        let mut taken = StreamSlots { slots: Vec::new(), queued_peers: Vec::new() };
        for peer in status.membership.members().filter(|id| *id != node.id && is_in_contact(node, *id)) {
            match node.blobs.pushes_to(peer).try_stream() {
                Some(slot) => taken.slots.push((peer, slot)),
                None => taken.queued_peers.push(peer),
            }
        }
        taken
    }

    /// Like `take`, but an upload that is known to be large first waits a while for the slots of a quorum.
    pub async fn wait(node: &Node, status: &EngineStatus, size: u64) -> StreamSlots {
        let try_quorum = || {
            let taken = StreamSlots::take(node, status);
            let has_stream = |id| id == node.id || taken.slots.iter().any(|(peer, _)| *peer == id);
            (taken.queued_peers.is_empty() || status.membership.has_quorum(has_stream)).then_some(taken)
        };
        let taken = node.blobs.stream_queue.wait(size, try_quorum, || node.blobs.files.is_saturated()).await;
        taken.unwrap_or_else(|| StreamSlots::take(node, status))
    }
}

impl Upload {
    /// Starts the transfer to this disk, and to each peer that has a slot.
    ///
    /// Unless the upload `computes_hash`, its client has to send the hash at the end.
    pub fn open(
        node: Arc<Node>,
        cluster_id: [u8; 16],
        StreamSlots { slots, queued_peers }: StreamSlots,
        computes_hash: bool,
        progress: BlobProgress,
    ) -> Upload {
        let open = |(peer, slot)| Push::open(node.clone(), cluster_id, peer, slot, &progress);
        let streams = slots.into_iter().map(open).collect();
        let local = BlobWriter::open(&node.blobs, &node.fatal);
        let hasher = computes_hash.then(blake3::Hasher::new);
        Upload { node, cluster_id, local, streams, queued_peers, progress, hasher, size: 0 }
    }

    /// Tells the transfers which size to expect, so that a large blob yields to pictures from its first byte.
    pub fn expect_size(&self, size: u64) {
        self.streams.iter().for_each(|push| push.expect_size(size));
    }

    pub fn size(&self) -> u64 {
        self.size
    }

    /// Returns the hash of the bytes written so far. Panics unless the upload computes it.
    pub fn hash(&self) -> BlobHash {
        let hasher = self.hasher.as_ref().expect("the other uploads get the hash from their client");
        BlobHash(hasher.finalize().into())
    }

    /// Passes a chunk to this disk and to the peers. A failed peer is dropped, and causes no error.
    pub async fn write(&mut self, chunk: Bytes) -> Result<(), UploadError> {
        // Checked at each chunk, because a long upload could fill the disk until not even deletes
        // are accepted.
        if !self.node.disk.accepts_data(self.size, &self.node.blobs.files).await {
            return Err(UploadError::NoSpace);
        }
        if quorum_needs_unfit_disk(&self.node) {
            return Err(UploadError::QuorumNeedsUnfitDisk);
        }

        if let Some(hasher) = &mut self.hasher {
            hasher.update(&chunk);
        }
        self.size += chunk.len() as u64;
        self.local.write(chunk.clone()).await?;

        let node = &self.node;
        let straggler_timeout =
            if self.size <= EARLY_BYTES { EARLY_STRAGGLER_TIMEOUT } else { LATE_STRAGGLER_TIMEOUT };
        // A queued peer can get the blob later, so no chunk has to wait for a stalled one in its place.
        let is_quorum = |streams: &[Push]| {
            let will_have_chunk = |id| {
                id == node.id
                    || self.queued_peers.contains(&id)
                    || streams.iter().any(|push| push.peer() == id)
            };
            node.member().is_some_and(|member| member.engine.status().membership.has_quorum(will_have_chunk))
        };
        self.progress.set_waiting_for_peers(true);
        self.streams =
            Push::write_to_all(mem::take(&mut self.streams), chunk, straggler_timeout, is_quorum).await;
        self.progress.set_waiting_for_peers(false);
        Ok(())
    }

    /// Waits until this node and a quorum have stored the blob, and returns its size and their
    /// acknowledgements. Fails if the bytes do not have the expected `hash`.
    pub async fn finish(self, hash: BlobHash) -> Result<(u64, BlobAcks), UploadError> {
        let node = self.node;
        let progress = self.progress;
        let engine = &node.member().expect("an upload runs on a member").engine;
        let status = engine.status();
        let term = status.term;
        // A new leader that does not know the last `collect` entry yet cannot ask which nodes have the blob.
        // The file must be kept, so it is finished in any case. The acknowledgements will not count.
        let collect = status.collect.unwrap_or(0);
        let request = AckRequest { term, collect, hash, size: self.size };

        // The other peers can be sent the blob only once it is durable on this disk.
        let mut unasked: BTreeSet<NodeId> = status.membership.members().filter(|id| *id != node.id).collect();
        let mut confirmations = Confirmations::new(&node, self.cluster_id, request, &progress);
        for push in self.streams {
            unasked.remove(&push.peer());
            confirmations.finish_stream(push);
        }

        let blobs = node.blobs.files.clone();
        let local = self.local.finish(hash, move || matches!(blobs.promise(&hash, collect), Ok(Some(_))));
        tokio::pin!(local);

        let mut is_stored_locally = false;
        loop {
            if is_stored_locally && status.membership.has_quorum(|id| confirmations.nodes.contains(&id)) {
                let acks = confirmations.into_acks();
                let acks = if engine.status().collect == Some(collect) {
                    acks
                } else {
                    // A new `collect` entry has invalidated the acknowledgements. That happens every few seconds
                    // while buckets evict values from full disks. The bytes need not be resent.
                    confirm(&node, hash, request.size, &progress)
                        .await
                        .map_err(|_| UploadError::LeaderChanged)?
                };
                return Ok((request.size, acks));
            }

            // A new term invalidates the acknowledgements, so the write has to ask for them again.
            if engine.status().term != term && is_stored_locally {
                return Err(UploadError::LeaderChanged);
            }

            tokio::select! {
                stored = &mut local, if !is_stored_locally => {
                    match stored {
                        Ok(is_promised) => confirmations.nodes.extend(is_promised.then_some(node.id)),
                        Err(BlobWriteError::Storage(storage::Error::Corrupt { .. })) => {
                            return Err(UploadError::HashMismatch { promised: hash });
                        }
                        Err(error) => return Err(error.into()),
                    }
                    is_stored_locally = true;
                    progress.set_waiting_for_peers(true);
                    for peer in mem::take(&mut unasked) {
                        if self.queued_peers.contains(&peer) {
                            confirmations.send(peer);
                        } else {
                            confirmations.ask(peer, Duration::ZERO);
                        }
                    }
                }
                answer = confirmations.next() => match answer {
                    PeerAnswer::Confirmed => {}
                    PeerAnswer::Failed(peer) if is_stored_locally => confirmations.ask(peer, PUSH_RETRY_PAUSE),
                    PeerAnswer::Failed(peer) => drop(unasked.insert(peer)),
                    PeerAnswer::Stalled => return Err(UploadError::NoQuorum),
                },
            }
        }
    }
}

/// Whether this leader refuses data because the quorum needs a full disk that no eviction can help. The
/// client is then told at once, before its timeout leaves the outcome unknown.
fn quorum_needs_unfit_disk(node: &Node) -> bool {
    let is_blocked = node.disk.findings.lock().unwrap().review.blocks_quorum;
    is_blocked && node.member().is_some_and(|member| member.engine.status().refusing)
}

/// Gets a quorum to confirm a blob that is durable here, sending it to the peers that lack it.
pub async fn confirm(
    node: &Arc<Node>,
    hash: BlobHash,
    size: u64,
    progress: &BlobProgress,
) -> Result<BlobAcks, UploadError> {
    let Some(Member { cluster_id, engine }) = node.member() else { return Err(UploadError::LeaderChanged) };
    let status = engine.status();
    let term = status.term;
    let collect = status.collect.ok_or(UploadError::LeaderChanged)?;
    let request = AckRequest { term, collect, hash, size };

    let mut confirmations = Confirmations::new(node, *cluster_id, request, progress);
    for peer in status.membership.members().filter(|id| *id != node.id) {
        confirmations.ask(peer, Duration::ZERO);
    }

    let blobs = node.blobs.files.clone();
    if matches!(spawn_blocking(move || blobs.promise(&hash, collect)).await, Ok(Ok(Some(_)))) {
        confirmations.nodes.insert(node.id);
    }

    while !status.membership.has_quorum(|id| confirmations.nodes.contains(&id)) {
        if !confirmations.has_pushes() || matches!(confirmations.next().await, PeerAnswer::Stalled) {
            return Err(UploadError::NoQuorum);
        }
    }
    Ok(confirmations.into_acks())
}

/// Converts the failure of an upload, whose manifest was never proposed, to the error for the client.
pub fn upload_failed(node: &Node, error: UploadError) -> Error {
    match &error {
        UploadError::HashMismatch { .. } => rejected(Reason::HashMismatch, error.to_string()),
        UploadError::NoQuorum => not_executed(Reason::TimedOut, error.to_string()),
        UploadError::LeaderChanged => {
            not_leader(node, node.member().and_then(|member| member.engine.status().leader))
        }
        UploadError::NoSpace | UploadError::QuorumNeedsUnfitDisk => {
            not_executed(Reason::NoRoom, error.to_string())
        }
        UploadError::Disk(disk) => {
            not_executed(Reason::NoRoom, format!("this node could not store the value: {disk}"))
        }
    }
}
