//! Fetches blobs that this disk lacks from the other members.
//!
//! Invariants:
//! - A blob counts as stored here only once it is durable and its content matches its hash.
//! - An interrupted transfer to this disk resumes where it stopped.
//! - Nothing is stored that would leave the disk below its low mark.
//! - A blob is reported as lost only if every voter has responded that it lacks the blob, and an up-to-date state
//!   still refers to it.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use proto::{
    details,
    v1::{self as wire, Reason},
};
use raft::NodeId;
use replica::state::{self, BlobRef};
use storage::{BlobHash, SpaceMonitor, StagedBlob};
use tokio::{
    task::{JoinError, spawn_blocking},
    time::{Instant, timeout},
};
use tonic::Status;

use crate::{
    Member, Node,
    blobs::local::{is_stored, push_links::PushLink},
    engine::requests::read_barrier,
    net::traffic::Incoming,
    peers::dial_links,
};

/// A transfer is abandoned if the member sends nothing for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// Retry interval for a blob that no voter has, or that a worn card fails to read.
const LOST_PAUSE: Duration = Duration::from_secs(20);
/// While more blobs are missing, fetches are logged only at debug level, or a new board would fill its
/// journal.
const LOGGED_MAX_BLOBS: u64 = 100;

pub(super) type Chunks = Incoming<wire::PullBlobResponse>;

/// Why a blob could not be fetched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotFound {
    /// A retry may succeed: at least one voter was unreachable, or this node knows no voters yet.
    NotYet,
    /// Every voter has answered that it does not have the blob.
    Lost,
}

/// Whether another member has the blob, as far as it knows without reading it.
pub async fn is_at_peer(node: &Node, member: &Member, hash: BlobHash) -> bool {
    // A range beyond the end costs the peer no read.
    open_stream(node, member, hash, (u64::MAX, 0), |_| true).await.is_ok()
}

/// Whether this disk lacks the blob, and every other voter responds that it does too. A blob that is absent
/// here is also reported to the fetcher.
pub async fn is_missing_everywhere(node: &Arc<Node>, blob: BlobRef) -> bool {
    let Some(member) = node.member() else { return false };
    if is_here(node, blob).await {
        return false;
    }
    node.blobs.inventory.absent(blob);
    matches!(
        open_stream(node, member, BlobHash(blob.hash), (u64::MAX, 0), |_| true).await,
        Err(NotFound::Lost)
    )
}

/// Opens a stream of the blob's chunks from the first peer that has it, among those for which `is_source` holds.
/// A `length` of 0 means the rest. Also returns the connection, which can be used again after the last chunk.
pub(super) async fn open_stream(
    node: &Node,
    member: &Member,
    hash: BlobHash,
    (offset, length): (u64, u64),
    is_source: impl Fn(NodeId) -> bool,
) -> Result<(Chunks, PushLink), NotFound> {
    let membership = member.engine.status().membership.clone();
    let peers = membership.members().filter(|id| *id != node.id && is_source(*id));
    let peers = node.blobs.sources.lock().unwrap().order(peers, Instant::now());

    let mut lacking = BTreeSet::from([node.id]);
    for peer in peers {
        let request = wire::PullBlobRequest {
            cluster_id: member.cluster_id.to_vec().into(),
            from: node.id.0,
            hash: hash.0.to_vec().into(),
            offset,
            length,
        };
        match request_from_peer(node, peer, &request).await {
            Ok(stream_and_link) => return Ok(stream_and_link),
            Err(NotFound::Lost) => drop(lacking.insert(peer)),
            Err(NotFound::NotYet) => {}
        }
        // A peer that lacks this blob is probably catching up too.
        node.blobs.sources.lock().unwrap().failed(peer, Instant::now());
    }

    let all_voters_lack = membership.voters.iter().chain(&membership.outgoing).all(|id| lacking.contains(id));
    // A new node knows of no voters until it has received the entry that adds it.
    Err(if all_voters_lack && !membership.voters.is_empty() { NotFound::Lost } else { NotFound::NotYet })
}

/// Asks one peer for a blob, on an idle connection and then at each of its addresses. Here `NotFound::Lost`
/// means only that this peer lacks the blob.
async fn request_from_peer(
    node: &Node,
    peer: NodeId,
    request: &wire::PullBlobRequest,
) -> Result<(Chunks, PushLink), NotFound> {
    let mut idle = node.blobs.links.take(peer);
    let mut new_links = dial_links(node, peer);
    let mut not_found = NotFound::NotYet;
    loop {
        let mut link = match idle.take() {
            Some(link) => link,
            None => match new_links.next().await.ok_or(not_found)? {
                Ok(link) => link,
                Err(_) => continue,
            },
        };

        // A member whose disk hangs does not answer, and another one may have the blob.
        match timeout(STALL_TIMEOUT, link.client.pull_blob(request.clone())).await {
            Ok(Ok(chunks)) => {
                let chunks = Incoming { messages: chunks.into_inner(), traffic: link.traffic.clone() };
                return Ok((chunks, link));
            }
            Ok(Err(status)) if is_blob_missing(&status) => not_found = NotFound::Lost,
            Ok(Err(_)) => node.blobs.links.forget(peer),
            Err(_) => return Err(not_found),
        }
    }
}

/// Like `is_stored`, but runs on a blocking thread.
pub async fn is_here(node: &Arc<Node>, blob: BlobRef) -> bool {
    let blobs = node.blobs.files.clone();
    spawn_blocking(move || is_stored(&blobs, &blob)).await.unwrap_or(false)
}

/// Whether the state no longer refers to the blob; false if the state cannot be read.
pub async fn is_unreferenced(node: &Node, blob: BlobRef) -> bool {
    let state = node.state.get();
    matches!(spawn_blocking(move || state::refers_to(&*state, &blob.hash)).await, Ok(Ok(false)))
}

/// Fetches the blob for [`commit`]. Returns `None` if it is durable here already, or nothing refers to it any more.
/// The error is the pause before the next attempt.
pub async fn fetch_staged(node: &Arc<Node>, blob: BlobRef) -> Result<Option<StagedBlob>, Duration> {
    let hash = BlobHash(blob.hash);
    if is_here(node, blob).await || is_unreferenced(node, blob).await {
        // A partly fetched file may be left.
        let blobs = node.blobs.files.clone();
        if let Ok(Err(error)) = spawn_blocking(move || blobs.forget_pull(&hash)).await {
            log::warn!(error:%; "a partially fetched blob could not be removed");
        }
        node.blobs.set_lost(hash, false);
        return Ok(None);
    }

    match pull(node, blob).await {
        Ok(staged) => {
            node.blobs.set_lost(hash, false);
            Ok(staged)
        }
        Err(reason) => {
            log::debug!(blob:% = hash, reason = reason.as_str(); "a missing blob could not be fetched yet");
            // The card may have failed only once, and perhaps no other node can provide the blob.
            Err(match reverify(node, blob).await {
                Ok(Ok(true)) => Duration::ZERO,
                Ok(Err(_)) => LOST_PAUSE,
                _ if node.blobs.lost().contains(&hash) => LOST_PAUSE,
                _ => RETRY_PAUSE,
            })
        }
    }
}

/// Makes fetched blobs durable together. The error is the pause before they are fetched again.
pub async fn commit(node: &Arc<Node>, blobs: Vec<BlobRef>, files: Vec<StagedBlob>) -> Result<(), Duration> {
    let task_node = node.clone();
    let committed = run_blocking(node, move || {
        let committed = task_node.blobs.files.commit(files);
        let state = task_node.state.get();
        for blob in blobs {
            // Its last key may have been deleted and collected meanwhile. A failed batch may leave files too.
            if matches!(state::refers_to(&*state, &blob.hash), Ok(false)) {
                task_node.blobs.inventory.arrived(BlobHash(blob.hash));
            }
            if committed.is_ok() {
                record_repair(&task_node, blob);
            }
        }
        committed
    });

    committed.await.map_err(|reason| {
        log::debug!(reason = reason.as_str(); "fetched blobs could not be stored yet");
        RETRY_PAUSE
    })
}

fn record_repair(node: &Node, blob: BlobRef) {
    node.counts.blobs_repaired.add_one();
    log::log!(
        if node.blobs.missing() <= LOGGED_MAX_BLOBS { log::Level::Info } else { log::Level::Debug },
        blob:% = BlobHash(blob.hash), bytes = blob.size;
        "fetched a blob that was missing here"
    );
}

/// Whether the blob fits and leaves the disk above its low mark. If not, its partly fetched file is removed,
/// as that may be what fills the disk.
async fn has_space_for(node: &Arc<Node>, blob: BlobRef) -> bool {
    // The node's own reading is up to a second old, and fetches can fill a small disk in that time.
    let monitor = SpaceMonitor::new(&node.config().data_dir, node.config().storage.low_mark_bytes);
    let blobs = node.blobs.files.clone();
    let hash = BlobHash(blob.hash);
    let fits = move || {
        let space = monitor.read()?;
        if space.free_bytes + blobs.pulled_bytes(&hash)? >= space.low_mark_bytes + blob.size {
            return Ok(true);
        }
        blobs.forget_pull(&hash)?;
        Ok::<_, storage::Error>(false)
    };
    matches!(spawn_blocking(fits).await, Ok(Ok(true)))
}

/// Reads the local copy of a blob again, in case it is intact after all. The inner result is true if so,
/// false if there is no file, and an error if the file is still unreadable or damaged.
async fn reverify(node: &Arc<Node>, blob: BlobRef) -> Result<Result<bool, storage::Error>, JoinError> {
    let blobs = node.blobs.files.clone();
    spawn_blocking(move || blobs.recheck_damaged(&BlobHash(blob.hash))).await
}

/// Downloads the blob from a peer and stages it, resuming a partial file. Returns `None` if no voter has the
/// blob, but the copy on this disk is intact after all.
async fn pull(node: &Arc<Node>, blob: BlobRef) -> Result<Option<StagedBlob>, String> {
    let member = node.member().ok_or("this node is not a member")?;
    if !has_space_for(node, blob).await {
        return Err("this disk is low on space".into());
    }

    let hash = BlobHash(blob.hash);
    let blobs = node.blobs.files.clone();
    let writer = run_blocking(node, move || {
        // Discard a small file that looks complete. A power cut can leave a whole batch with the right
        // lengths and wrong bytes, and that many failures in a row would pause all fetches.
        if blobs.pulled_bytes(&hash)? >= blob.size && blob.size < storage::SYNC_STEP_BYTES {
            blobs.forget_pull(&hash)?;
        }
        blobs.pull(&hash)
    });
    let mut writer = writer.await?.ok_or("it is being fetched already")?;

    if writer.len() < blob.size {
        let membership_before = member.engine.status().membership.clone();
        let (mut stream, link) = match open_stream(node, member, hash, (writer.len(), 0), |_| true).await {
            Ok(stream_and_link) => stream_and_link,
            Err(not_found) => {
                if not_found == NotFound::Lost && matches!(reverify(node, blob).await, Ok(Ok(true))) {
                    record_repair(node, blob);
                    return Ok(None);
                }

                // Other nodes remove a blob that no key refers to any more, and this node may not have
                // applied that yet, nor know today's voters. So the blob counts as lost only if this state is current.
                let is_current = not_found == NotFound::Lost
                    && read_barrier(node).await.is_ok()
                    && member.engine.status().membership == membership_before;
                let state = node.state.get();
                let is_referenced =
                    matches!(spawn_blocking(move || state::refers_to(&*state, &hash.0)).await, Ok(Ok(true)));
                node.blobs.set_lost(hash, is_current && is_referenced);
                return Err("no member that answers has it".into());
            }
        };

        loop {
            let wait_start = Instant::now();
            let next = stream.next(STALL_TIMEOUT).await.map_err(|_| "the peer went silent")?;
            let Some(part) = next.transpose() else { break };
            node.blobs.downlink.record_wait(wait_start.elapsed());
            let part = part.map_err(|status| status.message().to_owned())?;

            if node.disk.is_full() {
                return Err("this disk is low on space".into());
            }
            let chunk: Bytes = part.chunk;
            writer = run_blocking(node, move || writer.write(&chunk).map(|()| writer)).await?;
        }
        node.blobs.links.keep(link);
    }

    run_blocking(node, move || writer.stage_as(&hash)).await.map(Some)
}

/// Runs a file operation on a blocking thread, and also reports its error to `node.fatal`.
async fn run_blocking<T: Send + 'static>(
    node: &Node,
    work: impl FnOnce() -> Result<T, storage::Error> + Send + 'static,
) -> Result<T, String> {
    let fatal = node.fatal.clone();
    spawn_blocking(move || work().inspect_err(|error| fatal.report_blob_error(error)))
        .await
        .map_err(|error| error.to_string())?
        .map_err(|error| error.to_string())
}

/// Whether a peer reported that it does not have a blob, and not just that it could not answer.
pub fn is_blob_missing(status: &Status) -> bool {
    details::read(status.details()).is_some_and(|detail| detail.reason() == Reason::BlobMissing)
}
