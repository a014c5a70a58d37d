//! Streams the bytes of a value, from this disk or from a peer's.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use proto::v1::Reason;
use replica::{
    Value,
    state::{self, BlobRef, PARTS_MAX},
};
use storage::{BlobHash, BlobHold};
use tokio::sync::mpsc;

use crate::{
    Error, Node,
    blobs::{RemoteRange, Unavailable, is_missing_everywhere, local::serve_if_stored},
    engine::requests::read_state,
    error::not_executed,
};

/// The source reads ahead by itself, and each further chunk costs its memory for every slow viewer.
const CHUNKS_QUEUED: usize = 1;

/// The chunks of a value, in order. An error ends the stream; without one, all bytes arrive, and are those
/// that were stored.
pub type OutgoingValue = mpsc::Receiver<Result<Bytes, Error>>;

/// A range of a blob.
struct BlobRange {
    blob: BlobRef,
    range: Range<u64>,
    /// Keeps a collection from removing the blob before it is read.
    _hold: BlobHold,
}

/// Streams the bytes `offset..offset + length` of a value. The range must lie within the value.
pub async fn outgoing(
    node: &Arc<Node>,
    value: &Value,
    offset: u64,
    length: u64,
) -> Result<OutgoingValue, Error> {
    let blobs = match *value {
        Value::Inline(ref bytes) => {
            let (chunks, queue) = mpsc::channel(CHUNKS_QUEUED);
            let range = Bytes::copy_from_slice(&bytes[offset as usize..(offset + length) as usize]);
            chunks.try_send(Ok(range)).expect("the queue is new");
            return Ok(queue);
        }
        Value::Blob { hash, size } => vec![BlobRef { hash, size }],
        Value::Parts { size, list, .. } => parts(node, list, size).await?,
    };
    Ok(outgoing_blobs(node, blobs, offset, length))
}

/// Returns whether a blob of the value is known to be on no voter's disk. A voter that does not respond may
/// have the blob, so it does not count as lost then.
pub async fn is_lost(node: &Arc<Node>, value: &Value) -> Result<bool, Error> {
    let blobs = match *value {
        Value::Inline(_) => Vec::new(),
        Value::Blob { hash, size } => vec![BlobRef { hash, size }],
        Value::Parts { size, list, .. } => parts(node, list, size).await?,
    };

    for blob in blobs {
        if blob.size > 0 && is_missing_everywhere(node, blob).await {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Streams a byte range of the concatenation of these blobs.
pub fn outgoing_blobs(node: &Arc<Node>, blobs: Vec<BlobRef>, offset: u64, length: u64) -> OutgoingValue {
    let (chunks, queue) = mpsc::channel(CHUNKS_QUEUED);
    let pieces = pieces(node, blobs, offset, length);

    let node = node.clone();
    tokio::spawn(async move {
        for piece in pieces {
            // Verifying a blob may take long, and the client may leave meanwhile.
            let is_sent = tokio::select! {
                is_sent = send(&node, &piece, &chunks) => is_sent,
                () = chunks.closed() => false,
            };
            if !is_sent {
                return;
            }
        }
    });
    queue
}

/// Reads the blobs of a multipart value from its list of parts. Fails unless they add up to `size`.
async fn parts(node: &Arc<Node>, list: u64, size: u64) -> Result<Vec<BlobRef>, Error> {
    let parts = read_state(node, move |state| state::parts(state, list, 0, PARTS_MAX.into())).await?;
    // The list of parts is deleted with the value, which may have been replaced since its record was read.
    if parts.iter().map(|part| part.size).sum::<u64>() != size {
        return Err(not_executed(Reason::Changed, "the value was replaced while it was read; read it again"));
    }
    Ok(parts.into_iter().map(|part| BlobRef { hash: part.hash, size: part.size }).collect())
}

/// Splits a range of the concatenated blobs into one piece for each blob that it overlaps.
fn pieces(node: &Node, blobs: Vec<BlobRef>, offset: u64, length: u64) -> Vec<BlobRange> {
    let end = offset + length;
    let mut start = 0;
    let mut pieces = Vec::new();
    for blob in blobs {
        let from = offset.max(start);
        let to = end.min(start + blob.size);
        if from < to {
            let _hold = node.blobs.files.hold(&BlobHash(blob.hash));
            pieces.push(BlobRange { blob, range: from - start..to - start, _hold });
        }
        start += blob.size;
    }
    pieces
}

/// Sends a piece from this disk, or else from a peer's. Returns false if the stream must end, because the
/// piece could not be read or the client has left.
async fn send(node: &Arc<Node>, piece: &BlobRange, chunks: &mpsc::Sender<Result<Bytes, Error>>) -> bool {
    let hash = BlobHash(piece.blob.hash);
    let has_space = !node.disk.is_full();
    if let Some(mut local) =
        serve_if_stored(node.blobs.clone(), piece.blob, piece.range.clone(), has_space).await
    {
        while let Some(chunk) = local.recv().await {
            let chunk = chunk.map_err(|error| {
                let message = format!("this node cannot read the value: {error}; ask another");
                not_executed(Reason::HashMismatch, message)
            });
            let is_last = chunk.is_err();
            if chunks.send(chunk).await.is_err() || is_last {
                return false;
            }
        }
        return true;
    }

    node.blobs.inventory.absent(piece.blob);
    let missing = || {
        let message = format!("no node that answers holds the bytes of this value (blob {hash})");
        Err(not_executed(Reason::BlobMissing, message))
    };

    let Some(member) = node.member() else { return false };
    let Ok(mut remote) = RemoteRange::open(node, member, hash, piece.range.clone()).await else {
        let _ = chunks.send(missing()).await;
        return false;
    };

    while let Some(chunk) = remote.next().await.transpose() {
        let is_last = chunk.is_err();
        if chunks.send(chunk.or_else(|Unavailable| missing())).await.is_err() || is_last {
            return false;
        }
    }
    true
}
