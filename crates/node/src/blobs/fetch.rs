//! Fetches blobs that this disk lacks from the other members.
//!
//! Invariants:
//! - A blob counts as stored here only once it is durable and its content matches its hash. Only [`fetch`] passes
//!   bytes on as the peer sends them, unverified.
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
use replica::state::{self, BlobRef};
use storage::{BlobHash, Blobs, SpaceState};
use tokio::{
    task::{JoinError, spawn_blocking},
    time::timeout,
};
use tonic::Status;

use crate::{Member, Node, peers::dial_for_blobs, requests::read_barrier};

/// A transfer is abandoned if the member sends nothing for this long.
const CHUNK_TIMEOUT_MS: u64 = 10_000;

/// Why a blob could not be fetched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotFound {
    /// At least one voter was unreachable.
    NotYet,
    /// Every voter has answered that it does not have the blob.
    Lost,
}

/// Reads bytes of a blob that this disk lacks from the first member that has it.
pub async fn fetch(
    node: &Node,
    member: &Member,
    hash: BlobHash,
    offset: u64,
    length: u64,
) -> Result<tonic::Streaming<wire::PullBlobResponse>, NotFound> {
    let members = member.engine.status().membership.clone();
    let mut without = BTreeSet::from([node.id]);
    for peer in members.members().filter(|id| *id != node.id) {
        for address in node.book.addresses_of(peer) {
            let Ok(mut client) = dial_for_blobs(&node.tls, &address, peer).await else { continue };
            let request = wire::PullBlobRequest {
                cluster_id: member.cluster_id.to_vec().into(),
                from: node.id.0,
                hash: hash.0.to_vec().into(),
                offset,
                length,
            };
            // A member whose disk hangs does not answer, and another one may have the blob.
            match timeout(Duration::from_millis(CHUNK_TIMEOUT_MS), client.pull_blob(request)).await {
                Ok(Ok(stream)) => return Ok(stream.into_inner()),
                Ok(Err(status)) if is_blob_missing(&status) => drop(without.insert(peer)),
                _ => {}
            }
        }
    }
    let all = members.voters.iter().chain(&members.outgoing).all(|id| without.contains(id));
    Err(if all { NotFound::Lost } else { NotFound::NotYet })
}

pub async fn is_here(node: &Arc<Node>, blob: BlobRef) -> bool {
    let blobs = node.blobs.files.clone();
    spawn_blocking(move || is_held(&blobs, &blob)).await.unwrap_or(false)
}

/// Whether the state no longer refers to the blob.
pub async fn is_unwanted(node: &Node, blob: BlobRef) -> bool {
    let state = node.state.get();
    matches!(spawn_blocking(move || state::refers_to(&*state, &blob.hash)).await, Ok(Ok(false)))
}

/// Whether the blob is durable on this disk, as far as is known without reading it.
pub fn is_held(blobs: &Blobs, blob: &BlobRef) -> bool {
    matches!(blobs.has(&BlobHash(blob.hash)), Ok(Some(size)) if size == blob.size)
}

/// Stores the blob on this disk, if a member has it and there is space. Returns whether it is here now.
pub async fn pull_from_any(node: &Arc<Node>, blob: BlobRef) -> bool {
    let Some(member) = node.member() else { return false };
    if !has_space_for(node, blob).await {
        return false;
    }
    match pull(node, member, blob).await {
        Ok(()) => {
            node.counts.blobs_repaired.add_one();
            log::info!(
                blob:% = BlobHash(blob.hash), bytes = blob.size;
                "fetched a blob that was missing here"
            );
            true
        }
        Err(reason) => {
            log::debug!(
                blob:% = BlobHash(blob.hash), reason = reason.as_str();
                "a missing blob could not be fetched yet"
            );
            false
        }
    }
}

/// Whether the blob fits and leaves the disk above its low mark. If not, its partly fetched file is removed,
/// as that may be what fills the disk.
async fn has_space_for(node: &Arc<Node>, blob: BlobRef) -> bool {
    let (space, blobs, hash) = (*node.disk.space.borrow(), node.blobs.files.clone(), BlobHash(blob.hash));
    let fits = move || {
        if space.free_bytes + blobs.pulled_bytes(&hash)? >= space.low_mark_bytes + blob.size {
            return Ok(true);
        }
        blobs.forget_pull(&hash)?;
        Ok::<_, storage::Error>(false)
    };
    matches!(spawn_blocking(fits).await, Ok(Ok(true)))
}

/// Whether a blob that could not be read, or did not match its hash, is intact after all.
pub async fn reads_again(node: &Arc<Node>, blob: BlobRef) -> Result<Result<bool, storage::Error>, JoinError> {
    let blobs = node.blobs.files.clone();
    spawn_blocking(move || blobs.reconsider(&BlobHash(blob.hash))).await
}

async fn pull(node: &Arc<Node>, member: &Member, blob: BlobRef) -> Result<(), String> {
    let hash = BlobHash(blob.hash);
    let blobs = node.blobs.files.clone();
    let mut writer = on_disk(node, move || blobs.pull(&hash)).await?.ok_or("it is being fetched already")?;
    if writer.len() < blob.size {
        let mut stream = match fetch(node, member, hash, writer.len(), 0).await {
            Ok(stream) => stream,
            Err(why) => {
                if why == NotFound::Lost && matches!(reads_again(node, blob).await, Ok(Ok(true))) {
                    return Ok(());
                }
                // Other nodes remove a blob that no key refers to any more, and this node may not have
                // applied that yet. So the blob counts as lost only if this state is current.
                let is_current = why == NotFound::Lost && read_barrier(node).await.is_ok();
                let state = node.state.get();
                let wanted =
                    matches!(spawn_blocking(move || state::refers_to(&*state, &hash.0)).await, Ok(Ok(true)));
                node.blobs.note_lost(hash, is_current && wanted);
                return Err("no member that answers has it".into());
            }
        };
        loop {
            let next = timeout(Duration::from_millis(CHUNK_TIMEOUT_MS), stream.message())
                .await
                .map_err(|_| "the peer went silent")?;
            let Some(part) = next.map_err(|status| status.message().to_owned())? else { break };
            if node.disk.space.borrow().state != SpaceState::Enough {
                return Err("this disk is low on space".into());
            }
            let chunk: Bytes = part.chunk;
            writer = on_disk(node, move || writer.write(&chunk).map(|()| writer)).await?;
        }
    }
    on_disk(node, move || writer.finish_as(&hash)).await?;
    node.blobs.note_lost(hash, false);
    Ok(())
}

async fn on_disk<T: Send + 'static>(
    node: &Node,
    work: impl FnOnce() -> Result<T, storage::Error> + Send + 'static,
) -> Result<T, String> {
    let fatal = node.fatal.clone();
    spawn_blocking(move || work().inspect_err(|error| fatal.judge_blob(error)))
        .await
        .map_err(|error| error.to_string())?
        .map_err(|error| error.to_string())
}

/// Whether a peer reported that it does not have a blob, and not just that it could not answer.
pub fn is_blob_missing(status: &Status) -> bool {
    details::read(status.details()).is_some_and(|detail| detail.reason() == Reason::BlobMissing)
}
