//! `Kv.List`: keys in byte order, one page per message.
//!
//! Each page is linearizable, but the whole listing is not a snapshot. The memory that a listing takes does
//! not grow with its length.

use bytes::Bytes;
use node::{
    Error, clock,
    net::stream::{ReaderGone, ResponseSender},
};
use proto::v1 as wire;
use store::{Handle, Head, HeadValue, keys::successor};

use crate::services::convert::api_error;

const PAGE_ITEMS: usize = 512;
/// Bytes of keys and small values per page. The record that exceeds the limit ends the page.
const PAGE_BYTES: usize = 256 << 10;

/// Sends the keys that the request asks for, as fast as the client reads them.
pub async fn list(store: Handle, request: wire::ListRequest, pages: ResponseSender<wire::ListResponse>) {
    let mut after = request.after.clone();
    let mut remaining = if request.limit == 0 { u64::MAX } else { request.limit };

    while remaining > 0 {
        let max_items = PAGE_ITEMS.min(usize::try_from(remaining).unwrap_or(usize::MAX));
        let items =
            match read_page(store.clone(), request.prefix.clone(), after, max_items, request.hashes).await {
                Ok(items) => items,
                Err(error) => {
                    let _: Result<(), ReaderGone> = pages.send(Err(error)).await;
                    return;
                }
            };

        let Some(last) = items.last() else { return };
        after = last.key.clone();
        remaining -= items.len() as u64;

        let now = Some(node::convert::time_to_wire(clock::now()));
        if pages.send(Ok(wire::ListResponse { items, now })).await.is_err() {
            return;
        }
    }
}

/// Reads the page that follows the key `after`, or the first page if `after` is empty. An empty page ends the
/// listing.
///
/// `store` must not have been used for a read, so that each page waits for a read barrier of its own.
async fn read_page(
    store: Handle,
    prefix: Bytes,
    after: Bytes,
    max_items: usize,
    with_hashes: bool,
) -> Result<Vec<wire::list_response::Item>, Error> {
    store
        .view(move |view| {
            let from = if after.is_empty() { Vec::new() } else { successor(&after) };
            let heads = view.list(&prefix, &from, max_items, PAGE_BYTES)?;
            Ok(heads.into_iter().map(|(key, head)| list_item(key, &head, with_hashes)).collect())
        })
        .await
        .map_err(api_error)
}

fn list_item(key: Vec<u8>, head: &Head, with_hash: bool) -> wire::list_response::Item {
    let hash = if with_hash {
        match &head.value {
            HeadValue::Whole(value) => Bytes::copy_from_slice(&node::convert::hash_of(value)),
            HeadValue::Hash(hash) => Bytes::copy_from_slice(hash),
        }
    } else {
        Bytes::new()
    };

    wire::list_response::Item {
        key: key.into(),
        meta: Some(node::convert::meta_to_wire(&head.meta)),
        written: head.metadata.as_ref().map(|metadata| node::convert::time_to_wire(metadata.written)),
        hash,
    }
}

#[cfg(test)]
mod tests {
    use store::{Metadata, Record, Value, WallTime};

    use super::*;

    fn head(value: Value, written: Option<WallTime>) -> Head {
        let metadata = written.map(Metadata::written);
        Record { created: 3, modified: 5, expires: None, value, metadata, ordinal: 0 }.into()
    }

    #[test]
    fn hashes_only_on_request() {
        let small = head(Value::Inline(b"v".to_vec()), None);
        assert!(list_item(b"k".to_vec(), &small, false).hash.is_empty());
        assert_eq!(list_item(b"k".to_vec(), &small, true).hash, blake3::hash(b"v").as_bytes()[..]);

        let apart = Head { value: HeadValue::Hash([9; 32]), ..small.clone() };
        assert_eq!(list_item(b"k".to_vec(), &apart, true).hash, [9; 32][..]);

        let large = head(Value::Blob { hash: [7; 32], size: 100_000 }, None);
        let listed = list_item(b"k".to_vec(), &large, true);
        assert_eq!(listed.hash, [7; 32][..]);
        assert_eq!(listed.meta.unwrap().hash, [7; 32][..]);
    }

    #[test]
    fn a_value_from_before_such_times_has_none() {
        let value = || Value::Inline(Vec::new());
        assert_eq!(list_item(b"k".to_vec(), &head(value(), None), false).written, None);
        let written = WallTime { ms: 1_798_761_599_000, is_certain: false };
        let listed = list_item(b"k".to_vec(), &head(value(), Some(written)), false).written;
        assert_eq!(listed, Some(wire::WallTime { ms: written.ms, certain: false }));
    }
}
