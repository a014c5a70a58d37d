//! Sends a blob to one peer: as a stream while it arrives, or from this disk once it is complete.
//!
//! [`push_queue`](crate::blobs::local::push_queue) decides how many pushes run, and which ones wait.
//! [`push_pacing`](crate::blobs::local::push_pacing) makes the large ones that run yield to the pictures.

use std::{
    pin::pin,
    sync::{Arc, Mutex, OnceLock, Weak},
    time::Duration,
};

use bytes::Bytes;
use dial::{Meter, PROGRESS_MIN_BYTES};
use futures_util::stream::{FuturesUnordered, unfold};
use proto::{
    details,
    v1::{self as wire, Reason},
};
use raft::{Index, NodeId, Term};
use storage::BlobHash;
use tokio::{
    sync::{mpsc, watch},
    task::JoinHandle,
    time::{Instant, sleep, timeout, timeout_at},
};
use tokio_stream::{Stream, StreamExt as _};
use tonic::Status;

use crate::{
    Node,
    blobs::local::{
        progress::{BlobProgress, TransferCounter},
        push_links::PushLink,
        push_pacing::{KnownSize, PacedPush},
        push_queue::PushSlot,
        serve,
    },
    net::traffic::{Traffic, unless_stalled},
    peers::{DialError, dial_link},
};

/// How many chunks may wait for the connection.
const CHUNKS_QUEUED: usize = 4;
/// A peer that accepts no data for this long is dropped from the transfer. The upload sends it the file
/// again while a quorum is missing; otherwise the peer fetches the blob later by itself.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest time from the last byte to the peer's acknowledgement that the blob is durable there. A slow card
/// syncs a few MiB in this time.
const ACK_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a peer may take to apply the `collect` entry that an `AckRequest` names.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
const CATCH_UP_POLL_PERIOD: Duration = Duration::from_millis(50);
/// How often a transfer adds its delivered bytes to the progress of its blob.
const PROGRESS_PERIOD: Duration = Duration::from_millis(250);

/// A transfer in progress. If it is dropped without `finish`, the peer keeps nothing.
#[derive(Debug)]
pub struct Push {
    peer: NodeId,
    parts: mpsc::Sender<wire::PushBlobRequest>,
    task: JoinHandle<Result<wire::Have, PushError>>,
    /// The connection's byte counter, set once there is a connection. The task has only a weak reference, by
    /// which it notices that the `Push` was dropped.
    traffic: Arc<OnceLock<Traffic>>,
    /// The slot, which the task holds until the transfer ends.
    slot: Weak<Mutex<PushSlot>>,
    /// The bytes of all chunks that were queued so far.
    queued_bytes: u64,
    known_size: KnownSize,
}

/// Why a peer did not take a blob.
#[derive(Debug)]
struct PushError {
    reason: String,
    outcome: PushOutcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PushOutcome {
    Stored,
    /// The peer cannot confirm the blob before it has applied the `collect` entry.
    Behind,
    /// The peer does not take the bytes, for example because its disk is full.
    Refused,
    /// The peer lacks the blob, or the transfer broke.
    Failed,
}

impl PushOutcome {
    fn of_error(status: &Status) -> PushOutcome {
        match details::read(status.details()).map(|detail| detail.reason()) {
            Some(Reason::NotCaughtUp) => PushOutcome::Behind,
            None | Some(Reason::BlobMissing | Reason::Truncated | Reason::TimedOut | Reason::TooSlow) => {
                PushOutcome::Failed
            }
            Some(_) => PushOutcome::Refused,
        }
    }
}

/// Asks a peer to confirm that it holds a blob. The answer counts only for this term and `collect` entry.
#[derive(Clone, Copy, Debug)]
pub struct AckRequest {
    pub term: Term,
    /// The newest `collect` entry of the leader's log.
    pub collect: Index,
    pub hash: BlobHash,
    pub size: u64,
}

/// A blob on this disk, and what is needed to have it confirmed by peers.
#[derive(Clone)]
pub struct StoredBlob {
    pub node: Arc<Node>,
    pub cluster_id: [u8; 16],
    pub request: AckRequest,
    pub progress: BlobProgress,
    /// Closes when nobody waits for confirmations any more.
    pub is_awaited: watch::Receiver<()>,
}

impl StoredBlob {
    /// Waits for a slot to push `size` bytes to the peer. That is no stall while the peer takes other bytes.
    ///
    /// Returns `None` once nobody waits for the blob. The peer then fetches it by itself, so the queue of a slow
    /// peer is no longer than the list of running uploads.
    async fn wait_for_slot(&self, peer: NodeId, size: u64) -> Option<PushSlot> {
        let queue = self.node.blobs.pushes_to(peer);
        let mut slot = pin!(queue.wait_for_slot(size));
        let mut is_awaited = self.is_awaited.clone();
        loop {
            let delivered_bytes = queue.delivered.bytes();
            tokio::select! {
                biased;
                slot = &mut slot => return Some(slot),
                _ = is_awaited.changed() => return None,
                () = sleep(PROGRESS_PERIOD) => {}
            }
            self.progress.record_queueing(peer, queue.delivered.bytes() - delivered_bytes);
        }
    }
}

impl Push {
    /// Starts a transfer to the peer. It connects in the background, so a failure shows only in later calls.
    pub fn open(
        node: Arc<Node>,
        cluster_id: [u8; 16],
        peer: NodeId,
        slot: PushSlot,
        progress: &BlobProgress,
    ) -> Push {
        let (parts, stream) = mpsc::channel(CHUNKS_QUEUED);
        let header = wire::push_blob_request::Header {
            cluster_id: cluster_id.to_vec().into(),
            from: node.id.0,
            to: peer.0,
        };
        parts.try_send(part(wire::push_blob_request::Part::Header(header))).expect("the queue is new");

        let task_slot = Arc::new(Mutex::new(slot));
        let slot = Arc::downgrade(&task_slot);
        let traffic = Arc::new(OnceLock::new());
        let weak_traffic = Arc::downgrade(&traffic);
        let counter = progress.begin_transfer(peer);
        let known_size = KnownSize::default();
        let task_size = known_size.clone();
        let task = tokio::spawn(async move {
            let _slot = task_slot;
            let failed = |reason: String| PushError { reason, outcome: PushOutcome::Failed };

            let mut link = open_link(&node, peer).await.map_err(|error| {
                failed(error.map_or("its address is not known".into(), |error| error.to_string()))
            })?;
            if let Some(traffic) = weak_traffic.upgrade() {
                traffic.get_or_init(|| link.traffic.clone());
            }

            let queue = node.blobs.pushes_to(peer);
            let meter = link.meter.clone();
            let paced = Arc::new(queue.pacer.begin(task_size, move || meter.counts()));
            // The queued chunks of a dropped transfer would occupy a slow link for nothing.
            let stream =
                in_pieces(stream, paced.clone()).take_while(move |_| weak_traffic.strong_count() > 0);
            match count_delivered(&link.meter, counter, &queue.delivered, link.client.push_blob(stream)).await
            {
                Ok(have) => {
                    node.blobs.links.keep(link);
                    Ok(have.into_inner())
                }
                Err(status) => {
                    if details::read(status.details()).is_none() {
                        // The error did not come from a node, so the connection has failed.
                        node.blobs.links.forget(peer);
                    }
                    Err(PushError {
                        reason: status.message().to_owned(),
                        outcome: PushOutcome::of_error(&status),
                    })
                }
            }
        });

        Push { peer, parts, task, traffic, slot, queued_bytes: 0, known_size }
    }

    pub fn peer(&self) -> NodeId {
        self.peer
    }

    /// Records the size that the blob is going to have. Otherwise it counts as large only once its chunks show that.
    pub fn expect_size(&self, size: u64) {
        self.known_size.raise_to(size);
    }

    /// Queues a chunk. Returns false once the transfer has failed; the peer is then sent the whole file
    /// again, or fetches it.
    async fn write(&mut self, chunk: Bytes) -> bool {
        // The caller may cancel this and repeat it, so the chunk is added only afterwards.
        let queued_bytes = self.queued_bytes + chunk.len() as u64;
        self.known_size.raise_to(queued_bytes);
        let is_queued = self.send_part(wire::push_blob_request::Part::Chunk(chunk)).await;
        self.queued_bytes = queued_bytes;
        is_queued
    }

    /// Sends a chunk on each transfer, and returns those that continue. Slow ones are dropped after
    /// `straggler_timeout` if `is_quorum` holds for those that have accepted the chunk.
    pub async fn write_to_all(
        pushes: Vec<Push>,
        chunk: Bytes,
        straggler_timeout: Duration,
        is_quorum: impl Fn(&[Push]) -> bool,
    ) -> Vec<Push> {
        let deadline = Instant::now() + straggler_timeout;
        let mut accepted = Vec::new();
        let mut stalled = Vec::new();
        for mut push in pushes {
            match timeout_at(deadline, push.write(chunk.clone())).await {
                Ok(true) => accepted.push(push),
                Ok(false) => {}
                Err(_) => stalled.push(push),
            }
        }

        // The stalled transfers wait side by side, so that a dead peer does not hide a slow one.
        let chunk = &chunk;
        let write = |mut push: Push| async move { push.write(chunk.clone()).await.then_some(push) };
        let mut writes: FuturesUnordered<_> = stalled.into_iter().map(write).collect();
        while !writes.is_empty() && !is_quorum(&accepted) {
            accepted.extend(writes.next().await.flatten());
        }
        accepted
    }

    /// Ends the transfer. Returns true if the peer has stored the blob durably, and has confirmed that in
    /// response to this `AckRequest`.
    pub async fn finish(self, me: NodeId, cluster_id: [u8; 16], request: AckRequest) -> bool {
        if let Some(slot) = self.slot.upgrade() {
            slot.lock().unwrap().shrink_to(request.size);
        }
        self.request_ack(me, cluster_id, request).await == PushOutcome::Stored
    }

    /// Ends the stream with the request, and waits for the peer's answer.
    async fn request_ack(mut self, me: NodeId, cluster_id: [u8; 16], request: AckRequest) -> PushOutcome {
        let end = wire::HaveQuestion {
            cluster_id: cluster_id.to_vec().into(),
            from: me.0,
            term: request.term.0,
            collect: request.collect,
            hash: request.hash.0.to_vec().into(),
            size: request.size,
        };
        if !self.send_part(wire::push_blob_request::Part::End(end)).await {
            return PushOutcome::Failed;
        }
        drop(self.parts);

        let bytes = || self.traffic.get().map_or(0, Traffic::bytes);
        match unless_stalled(ACK_TIMEOUT, bytes, &mut self.task).await {
            Ok(Ok(Ok(have))) => {
                let is_same_request = have.term == request.term.0 && have.collect == request.collect;
                let is_stored =
                    have.node_id == self.peer.0 && is_same_request && have.hash[..] == request.hash.0[..];
                if is_stored { PushOutcome::Stored } else { PushOutcome::Failed }
            }
            Ok(Ok(Err(refusal))) => {
                log::debug!(peer:% = self.peer, reason = refusal.reason.as_str(); "a peer did not take a blob");
                refusal.outcome
            }
            _ => {
                self.task.abort();
                PushOutcome::Failed
            }
        }
    }

    /// Asks whether the peer holds a blob that is on this disk, and sends it if not. Returns whether the peer
    /// has confirmed the blob.
    pub async fn ensure_stored(blob: &StoredBlob, peer: NodeId) -> bool {
        let StoredBlob { node, cluster_id, request, .. } = blob;
        let uncounted = BlobProgress::default();
        let deadline = Instant::now() + CATCH_UP_TIMEOUT;
        loop {
            // A transfer without chunks only asks.
            let Some(slot) = blob.wait_for_slot(peer, 0).await else { return false };
            let question = Push::open(node.clone(), *cluster_id, peer, slot, &uncounted);
            match question.request_ack(node.id, *cluster_id, *request).await {
                PushOutcome::Stored => return true,
                // Sending the bytes again would not help, and would wear out its card.
                PushOutcome::Behind if Instant::now() >= deadline => return false,
                PushOutcome::Behind => sleep(CATCH_UP_POLL_PERIOD).await,
                PushOutcome::Failed => return Push::send_file(blob, peer).await,
                PushOutcome::Refused => return false,
            }
        }
    }

    /// Sends a blob that is already on this disk. Returns whether the peer has confirmed it.
    pub async fn send_file(blob: &StoredBlob, peer: NodeId) -> bool {
        let StoredBlob { node, cluster_id, request, progress, .. } = blob;
        let Some(slot) = blob.wait_for_slot(peer, request.size).await else { return false };

        let mut push = Push::open(node.clone(), *cluster_id, peer, slot, progress);
        push.expect_size(request.size);
        let mut chunks = serve(node.blobs.clone(), request.hash, 0..request.size, !node.disk.is_full());
        while let Some(chunk) = chunks.recv().await {
            let Ok(chunk) = chunk else { return false };
            if !push.write(chunk).await {
                return false;
            }
        }
        push.finish(node.id, *cluster_id, *request).await
    }

    /// Queues one message of the stream. Returns false if the transfer has ended or stalled.
    async fn send_part(&mut self, body: wire::push_blob_request::Part) -> bool {
        let bytes = || self.traffic.get().map_or(0, Traffic::bytes);
        matches!(unless_stalled(STALL_TIMEOUT, bytes, self.parts.send(part(body))).await, Ok(Ok(())))
    }
}

/// Returns the queued messages of a transfer, with each chunk in the pieces that `paced` allows.
fn in_pieces(
    parts: mpsc::Receiver<wire::PushBlobRequest>,
    paced: Arc<PacedPush>,
) -> impl Stream<Item = wire::PushBlobRequest> {
    use wire::push_blob_request::Part;

    unfold((parts, paced, Bytes::new()), |(mut parts, paced, mut chunk)| async move {
        if chunk.is_empty() {
            match parts.recv().await? {
                wire::PushBlobRequest { part: Some(Part::Chunk(next)) } => chunk = next,
                message => return Some((message, (parts, paced, chunk))),
            }
        }
        let piece = paced.next_piece(&mut chunk).await;
        Some((part(Part::Chunk(piece)), (parts, paced, chunk)))
    })
}

/// Waits for the call of a transfer, and counts the bytes that its connection delivers meanwhile: in
/// `counter` for its blob, and in `delivered` for its peer.
async fn count_delivered<T>(
    meter: &Meter,
    mut counter: TransferCounter,
    delivered: &Traffic,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let mut call = pin!(call);
    let mut position = meter.counts().unwrap_or_default().written;
    loop {
        let result = timeout(PROGRESS_PERIOD, &mut call).await;
        let bytes = meter.counts().unwrap_or_default().acknowledged.saturating_sub(position);
        position += bytes;
        if bytes >= PROGRESS_MIN_BYTES {
            delivered.add(bytes);
        }

        match result {
            Err(_) => counter.record(bytes),
            Ok(Err(status)) if PushOutcome::of_error(&status) == PushOutcome::Refused => {
                counter.record_refusal(bytes);
                return Err(status);
            }
            Ok(result) => {
                counter.record(bytes);
                return result;
            }
        }
    }
}

fn part(part: wire::push_blob_request::Part) -> wire::PushBlobRequest {
    wire::PushBlobRequest { part: Some(part) }
}

/// Takes an idle connection to the peer, or opens one. The error is `None` if no address is known.
async fn open_link(node: &Node, peer: NodeId) -> Result<PushLink, Option<DialError>> {
    match node.blobs.links.take(peer) {
        Some(link) => Ok(link),
        None => dial_link(node, peer).await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STRAGGLER_TIMEOUT: Duration = Duration::from_millis(500);

    /// A transfer with a full queue, whose peer begins to read after `pause`.
    fn paused(peer: u64, pause: Duration) -> Push {
        let (parts, mut stream) = mpsc::channel(1);
        parts.try_send(wire::PushBlobRequest::default()).unwrap();
        let task = tokio::spawn(async move {
            sleep(pause).await;
            while stream.recv().await.is_some() {}
            Ok(wire::Have::default())
        });
        Push {
            peer: NodeId(peer),
            parts,
            task,
            traffic: Arc::default(),
            slot: Weak::new(),
            queued_bytes: 0,
            known_size: KnownSize::default(),
        }
    }

    #[tokio::test]
    async fn stalled_peer_is_awaited_only_if_needed() {
        let continuing = async |needed: usize| -> Vec<u64> {
            let pushes = vec![paused(1, 4 * STRAGGLER_TIMEOUT), paused(2, Duration::ZERO)];
            let pushes = Push::write_to_all(pushes, Bytes::new(), STRAGGLER_TIMEOUT, |accepted| {
                accepted.len() >= needed
            })
            .await;
            pushes.iter().map(|push| push.peer().0).collect()
        };
        assert_eq!(tokio::join!(continuing(1), continuing(2)), (vec![2], vec![2, 1]));
    }

    #[tokio::test]
    async fn a_silent_peer_does_not_hide_a_slow_one() {
        let pushes = vec![paused(1, STALL_TIMEOUT * 9 / 10), paused(2, STRAGGLER_TIMEOUT)];
        let pushes =
            Push::write_to_all(pushes, Bytes::new(), Duration::ZERO, |accepted| !accepted.is_empty()).await;
        assert_eq!(pushes[0].peer(), NodeId(2));
    }
}
