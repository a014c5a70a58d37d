//! Reads a range of a blob from a peer's disk, for a client of this node. A range that ends without an error was
//! verified by that peer.
//!
//! Peers of version 0.4.0 and older verify only whole blobs. So they send the whole blob, the range is cut from it, and
//! its last chunk is held back until their stream has ended without an error.

use std::{ops::Range, time::Duration};

use bytes::Bytes;
use replica::levels;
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
    /// The position of the peer's next chunk in the blob.
    position: u64,
    range: Range<u64>,
}

impl RemoteRange {
    /// Requests the range, which must not be empty, from the first peer that has the blob.
    pub async fn open(
        node: &Node,
        member: &Member,
        hash: BlobHash,
        range: Range<u64>,
    ) -> Result<RemoteRange, Unavailable> {
        let mut position = 0;
        let offset_and_length = |peer| {
            let verifies_ranges = node.book.level_of(peer) >= Some(levels::VERIFIED_RANGES);
            let (offset, length) =
                if verifies_ranges { (range.start, range.end - range.start) } else { (0, 0) };
            position = offset;
            (offset, length)
        };

        let (chunks, _) =
            open_stream(node, member, hash, offset_and_length).await.map_err(|_| Unavailable)?;
        Ok(RemoteRange { chunks, position, range })
    }

    /// The next chunk; `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Unavailable> {
        while self.position < self.range.end {
            let chunk = self.receive().await?.ok_or(Unavailable)?;
            let from = self.range.start.saturating_sub(self.position);
            let to = (self.range.end - self.position).min(chunk.len() as u64);
            self.position += chunk.len() as u64;

            // Hold the last chunk back until the stream has ended, which shows that the peer verified it.
            if self.position >= self.range.end {
                while self.receive().await?.is_some() {}
            }
            if from < to {
                return Ok(Some(chunk.slice(from as usize..to as usize)));
            }
        }
        Ok(None)
    }

    async fn receive(&mut self) -> Result<Option<Bytes>, Unavailable> {
        match self.chunks.next(PEER_TIMEOUT).await {
            Ok(Ok(message)) => Ok(message.map(|message| message.chunk)),
            _ => Err(Unavailable),
        }
    }
}
