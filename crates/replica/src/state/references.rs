//! References to blobs. A collection spares every blob that has one.
//!
//! Keys and parts of values refer to blobs by records of two kinds, so that the first release finds those that
//! it knows.

use storage::{Scan, StateStore};

use super::{BlobRef, PART_REFERENCES, REFERENCES, Upload, end_of_prefix, upload, uploads};
use crate::{Error, Malformed};

/// References to one blob among which open uploads are looked for.
const PARTS_LOOKED_AT_MAX: usize = 1_000;

/// Whether any key or upload refers to this blob.
pub fn refers_to(store: &dyn StateStore, hash: &[u8; 32]) -> Result<bool, Error> {
    for kind in [REFERENCES, PART_REFERENCES] {
        if !references(store, kind, hash, 1)?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Keys that refer to this blob, in byte order; after them those of which it is a part.
pub fn keys_of_blob(
    store: &dyn StateStore,
    hash: &[u8; 32],
    max_items: usize,
) -> Result<Vec<Vec<u8>>, Error> {
    let mut keys = references(store, REFERENCES, hash, max_items)?;
    for part in references(store, PART_REFERENCES, hash, max_items - keys.len())? {
        let list = list_of(&part)?;
        // The key of an open upload may have another value, which has nothing to do with this blob.
        let owner = if upload(store, list)?.is_some() { None } else { uploads::owner(store, list)? };
        keys.extend(owner.filter(|owner| !keys.contains(owner)));
    }
    Ok(keys)
}

/// Open uploads that have this blob as a part, the oldest first.
pub fn uploads_of_blob(
    store: &dyn StateStore,
    hash: &[u8; 32],
    max_items: usize,
) -> Result<Vec<Upload>, Error> {
    let mut lists: Vec<u64> = Vec::new();
    for part in references(store, PART_REFERENCES, hash, PARTS_LOOKED_AT_MAX)? {
        lists.push(list_of(&part)?);
    }
    lists.dedup();
    let uploads = lists.into_iter().filter_map(|list| upload(store, list).transpose());
    uploads.take(max_items).collect()
}

/// The list of parts that a reference belongs to.
fn list_of(part: &[u8]) -> Result<u64, Malformed> {
    Ok(u64::from_be_bytes(*part.first_chunk().ok_or(Malformed("blob reference"))?))
}

/// What refers to a blob, without its hash.
fn references(
    store: &dyn StateStore,
    kind: u8,
    hash: &[u8; 32],
    max_items: usize,
) -> Result<Vec<Vec<u8>>, Error> {
    let start = [&[kind], &hash[..]].concat();
    let end = end_of_prefix(&start);
    let found = store.scan(&Scan { start, end, max_items, max_bytes: usize::MAX })?;
    Ok(found.into_iter().map(|(key, _)| key[1 + hash.len()..].to_vec()).collect())
}

/// The blobs that the state refers to, each once, in order of hash, beginning after `after`.
pub fn blobs(
    store: &dyn StateStore,
    after: Option<[u8; 32]>,
    max_items: usize,
) -> Result<Vec<BlobRef>, Error> {
    let mut found = Vec::new();
    let mut next = [REFERENCES, PART_REFERENCES].map(|kind| Next::after(kind, after));
    while found.len() < max_items {
        for next in &mut next {
            next.look(store)?;
        }
        let Some(blob) = next.iter().filter_map(|next| next.blob).min() else { break };
        found.push(blob);
        for next in &mut next {
            next.blob = next.blob.filter(|other| other.hash != blob.hash);
        }
    }
    Ok(found)
}

/// The next blob to which references of one kind exist.
struct Next {
    kind: u8,
    /// Where to look for the one after it; `None` if there are no more.
    start: Option<Vec<u8>>,
    blob: Option<BlobRef>,
}

impl Next {
    fn after(kind: u8, after: Option<[u8; 32]>) -> Next {
        let start = after.map_or(Some(vec![kind]), |hash| end_of_prefix(&[&[kind], &hash[..]].concat()));
        Next { kind, start, blob: None }
    }

    fn look(&mut self, store: &dyn StateStore) -> Result<(), Error> {
        if self.blob.is_some() {
            return Ok(());
        }
        let Some(start) = self.start.take() else { return Ok(()) };
        let one = Scan { start, end: Some(vec![self.kind + 1]), max_items: 1, max_bytes: usize::MAX };
        let Some((key, size)) = store.scan(&one)?.pop() else { return Ok(()) };
        let hash = *key[1..].first_chunk().ok_or(Malformed("blob reference"))?;
        let size = u64::from_be_bytes(size.try_into().map_err(|_| Malformed("blob reference"))?);
        *self = Next { blob: Some(BlobRef { hash, size }), ..Next::after(self.kind, Some(hash)) };
        Ok(())
    }
}
