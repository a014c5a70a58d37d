//! Reads a range of a blob from a peer's disk, for a client of this node. A range that ends without an error was
//! verified by that peer.

use std::{ops::Range, time::Duration};

use bytes::Bytes;
use replica::FLOOR;
use storage::BlobHash;

use super::fetch::{Chunks, open_stream};
use crate::{Member, Node};

/// How long to wait for each chunk.
const PEER_TIMEOUT: Duration = Duration::from_secs(30);

/// No peer that answers has an intact copy, or the transfer broke off.
pub struct Unavailable;

/// A range of a blob that is being streamed from a peer.
pub struct RemoteRange {
    chunks: Chunks,
    /// How many bytes of the range have yet to arrive.
    left_bytes: u64,
}

impl RemoteRange {
    /// Requests the range, which must not be empty, from the first peer that has the blob.
    pub async fn open(
        node: &Node,
        member: &Member,
        hash: BlobHash,
        range: Range<u64>,
    ) -> Result<RemoteRange, Unavailable> {
        // A node below the floor may send a range without verifying it.
        let is_source = |peer| node.book.level_of(peer) >= Some(FLOOR);
        let length = range.end - range.start;

        let (chunks, _) = open_stream(node, member, hash, (range.start, length), is_source)
            .await
            .map_err(|_| Unavailable)?;
        Ok(RemoteRange { chunks, left_bytes: length })
    }

    /// The next chunk; `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Unavailable> {
        if self.left_bytes == 0 {
            return Ok(None);
        }
        let chunk = self.receive().await?.ok_or(Unavailable)?;
        self.left_bytes = self.left_bytes.checked_sub(chunk.len() as u64).ok_or(Unavailable)?;

        // Hold the last chunk back until the stream has ended, which shows that the peer verified it.
        if self.left_bytes == 0 {
            while self.receive().await?.is_some() {}
        }
        Ok(Some(chunk))
    }

    async fn receive(&mut self) -> Result<Option<Bytes>, Unavailable> {
        match self.chunks.next(PEER_TIMEOUT).await {
            Ok(Ok(message)) => Ok(message.map(|message| message.chunk)),
            _ => Err(Unavailable),
        }
    }
}
