//! Lists keys in byte order, page by page, and continues after a broken connection.
//!
//! Each page is linearizable, but the whole listing is not a snapshot: a key written or deleted meanwhile may
//! or may not appear. An interrupted listing continues after the last key received, at any node, so no key
//! appears twice.

use bytes::Bytes;
use proto::v1;
use tonic::Streaming;

use crate::client::Client;
use crate::connection::attempt::BRIEF;
use crate::connection::node::{InFlight, WINDOW_BYTES};
use crate::error::Error;
use crate::fault::{Effect, Fault};
use crate::meta::{Meta, WallTime, hash_from_wire};

/// A key and its metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    pub key: Bytes,
    pub meta: Meta,
    /// When the value was written; `None` if that is not known.
    pub written: Option<WallTime>,
    /// BLAKE3 of the value. Small values have it only after [`Listing::with_hashes`], and only from nodes
    /// that are new enough.
    pub hash: Option<[u8; 32]>,
}

/// An open listing.
pub struct Listing {
    client: Client,
    prefix: Bytes,
    /// The key after which the listing continues. It advances with each key received.
    after: Bytes,
    /// How many more keys may be listed; `None` if there is no limit.
    remaining: Option<u64>,
    wants_hashes: bool,
    now: Option<WallTime>,
    /// The node sends further pages between two calls, and other requests may wait behind them.
    stream: Option<(InFlight, Streaming<v1::ListResponse>)>,
    has_ended: bool,
}

impl Client {
    /// Lists at most `limit` keys that begin with `prefix` and come after `after` (empty: from the first
    /// key). Nothing is sent yet.
    pub fn list(&self, prefix: &[u8], after: &[u8], limit: Option<u64>) -> Listing {
        Listing {
            client: self.clone(),
            prefix: Bytes::copy_from_slice(prefix),
            after: Bytes::copy_from_slice(after),
            remaining: limit,
            wants_hashes: false,
            now: None,
            stream: None,
            has_ended: limit == Some(0),
        }
    }
}

impl Listing {
    /// Also asks for the hashes of small values. Must be called before the first page.
    pub fn with_hashes(self) -> Listing {
        Listing { wants_hashes: true, ..self }
    }

    /// Returns the time by the clock of the node that sent the last page, for computing the age of its
    /// values. `None` before the first page, or if the node sent no time.
    pub fn now(&self) -> Option<WallTime> {
        self.now
    }

    /// Returns the next page, which has at least one key, or `None` at the end. Fails if no byte of it
    /// moves within the client's timeout.
    pub async fn next_page(&mut self) -> Result<Option<Vec<Item>>, Error> {
        let mut retry = self.client.retry().until_stalled();
        while !self.has_ended {
            let (pages, mut stream) = match self.stream.take() {
                Some(open) => open,
                None => {
                    let node = retry.next_node().await?;
                    let call = async { node.kv().list(self.request()).await };
                    let answer = retry.attempt(&node, BRIEF, 0).call(Effect::None, call).await;
                    match answer {
                        Ok(stream) => (InFlight::new(node, WINDOW_BYTES), stream),
                        Err(fault) => {
                            retry.record_failure(&node, fault).await?;
                            continue;
                        }
                    }
                }
            };

            let page = retry.attempt(&pages.node, BRIEF, 0).next_message(&mut stream).await;
            match page.and_then(|page| page.map(|page| self.accept(page)).transpose()) {
                Ok(None) => self.has_ended = true,
                Ok(Some(items)) => {
                    self.stream = Some((pages, stream));
                    if !items.is_empty() {
                        return Ok(Some(items));
                    }
                }
                Err(fault) => retry.record_failure(&pages.node, fault).await?,
            }
        }
        Ok(None)
    }

    fn request(&self) -> v1::ListRequest {
        v1::ListRequest {
            prefix: self.prefix.clone(),
            after: self.after.clone(),
            limit: self.remaining.unwrap_or(0),
            hashes: self.wants_hashes,
        }
    }

    /// Validates a page, converts its items, and advances the listing past them.
    fn accept(&mut self, page: v1::ListResponse) -> Result<Vec<Item>, Fault> {
        let mut items = Vec::with_capacity(page.items.len());
        for item in page.items {
            // If the keys did not increase, the listing might never end.
            let is_in_order = item.key > self.after && item.key.starts_with(&self.prefix);
            let meta = match item.meta {
                Some(meta) if is_in_order => meta,
                _ => return Err(Fault::not_understood("keys out of order")),
            };

            self.after = item.key.clone();
            let meta = Meta::from_wire(meta)?;
            let hash = if item.hash.is_empty() { meta.hash } else { Some(hash_from_wire(&item.hash)?) };
            items.push(Item { key: item.key, meta, written: item.written.map(WallTime::from_wire), hash });
        }

        self.now = page.now.map(WallTime::from_wire);
        if let Some(remaining) = &mut self.remaining {
            *remaining = remaining.saturating_sub(items.len() as u64);
            self.has_ended = *remaining == 0;
        }
        Ok(items)
    }
}
