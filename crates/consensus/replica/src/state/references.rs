//! References to blobs. Garbage collection keeps every blob that has one.
//!
//! Keys, parts of values and trash entries each have their own *kind* of reference. Its database key is the
//! kind, the blob's hash and the referrer, and its value is the blob's size.

use std::collections::VecDeque;

use storage::{Scan, StateStore};

use super::{
    Upload, end_of_prefix,
    layout::{PART_REFERENCES, REFERENCES, TRASH_REFERENCES},
    upload, uploads,
};
use crate::{Error, Malformed};

/// A blob that the state refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BlobRef {
    pub hash: [u8; 32],
    pub size: u64,
}

/// How many references to one blob are searched for open uploads.
const PARTS_SCANNED_MAX: usize = 1_000;
/// How many references are read at a time.
const PAGE_ITEMS: usize = 256;

pub(super) const KINDS: [u8; 3] = [REFERENCES, PART_REFERENCES, TRASH_REFERENCES];

/// Whether any key, upload or entry of a trash refers to this blob.
pub fn refers_to(store: &dyn StateStore, hash: &[u8; 32]) -> Result<bool, Error> {
    for kind in KINDS {
        if !references(store, kind, hash, 1)?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the keys that need this blob: first those whose value it is, in byte order, then those of whose
/// value it is a part, then those in a trash.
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

    for entry in references(store, TRASH_REFERENCES, hash, max_items - keys.len())? {
        let key = entry.get(size_of::<u64>()..).ok_or(Malformed("blob reference"))?.to_vec();
        if !keys.contains(&key) {
            keys.push(key);
        }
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
    for part in references(store, PART_REFERENCES, hash, PARTS_SCANNED_MAX)? {
        lists.push(list_of(&part)?);
    }
    lists.dedup();
    let uploads = lists.into_iter().filter_map(|list| upload(store, list).transpose());
    uploads.take(max_items).collect()
}

/// Returns the id of the part list in a part's reference, as `references` returns it.
fn list_of(part: &[u8]) -> Result<u64, Malformed> {
    Ok(u64::from_be_bytes(*part.first_chunk().ok_or(Malformed("blob reference"))?))
}

/// Returns the references of one kind to a blob, each as the rest of its database key after the hash.
fn references(
    store: &dyn StateStore,
    kind: u8,
    hash: &[u8; 32],
    max_items: usize,
) -> Result<Vec<Vec<u8>>, Error> {
    let start = [&[kind], &hash[..]].concat();
    let end = end_of_prefix(&start);
    let page = store.scan(&Scan { start, end, max_items, max_bytes: usize::MAX })?;
    Ok(page.into_iter().map(|(key, _)| key[1 + hash.len()..].to_vec()).collect())
}

/// The blobs that the state refers to, each once, in order of hash, beginning after `after`.
pub fn blobs(
    store: &dyn StateStore,
    after: Option<[u8; 32]>,
    max_items: usize,
) -> Result<Vec<BlobRef>, Error> {
    let cursor_of = |kind| {
        let start = after.map_or(Some(vec![kind]), |hash| end_of_blob(kind, &hash));
        ReferenceCursor::new(kind, start, vec![kind + 1])
    };
    merge(store, cursor_of, max_items)
}

/// Like [`blobs`], for all blobs whose hashes begin with the byte `folder`.
pub fn blobs_in(store: &dyn StateStore, folder: u8) -> Result<Vec<BlobRef>, Error> {
    let cursor_of = |kind| {
        let end = end_of_prefix(&[kind, folder]).expect("a kind is a letter");
        ReferenceCursor::new(kind, Some(vec![kind, folder]), end)
    };
    merge(store, cursor_of, usize::MAX)
}

/// Merges the references of all kinds into one list of distinct blobs, in order of hash.
fn merge(
    store: &dyn StateStore,
    cursor_of: impl Fn(u8) -> ReferenceCursor,
    max_items: usize,
) -> Result<Vec<BlobRef>, Error> {
    let mut blobs = Vec::new();
    let mut cursors = KINDS.map(cursor_of);
    while blobs.len() < max_items {
        for cursor in &mut cursors {
            cursor.fill(store, max_items - blobs.len())?;
        }

        let Some(&blob) = cursors.iter().filter_map(|cursor| cursor.buffered.front()).min() else { break };
        blobs.push(blob);
        for cursor in &mut cursors {
            while cursor.buffered.pop_front_if(|other| other.hash == blob.hash).is_some() {}
        }
    }
    Ok(blobs)
}

/// Reads the references of one kind, a page at a time.
struct ReferenceCursor {
    kind: u8,
    /// Where the next page begins; `None` if there is none.
    start: Option<Vec<u8>>,
    end: Vec<u8>,
    buffered: VecDeque<BlobRef>,
}

impl ReferenceCursor {
    fn new(kind: u8, start: Option<Vec<u8>>, end: Vec<u8>) -> ReferenceCursor {
        ReferenceCursor { kind, start, end, buffered: VecDeque::new() }
    }

    /// Reads the next page, of up to `wanted` references, if the buffer is empty.
    fn fill(&mut self, store: &dyn StateStore, wanted: usize) -> Result<(), Error> {
        if !self.buffered.is_empty() {
            return Ok(());
        }
        let Some(start) = self.start.take() else { return Ok(()) };

        let max_items = wanted.min(PAGE_ITEMS);
        for (key, size) in
            store.scan(&Scan { start, end: Some(self.end.clone()), max_items, max_bytes: usize::MAX })?
        {
            let hash = *key[1..].first_chunk().ok_or(Malformed("blob reference"))?;
            let size = u64::from_be_bytes(size.try_into().map_err(|_| Malformed("blob reference"))?);
            self.buffered.push_back(BlobRef { hash, size });
        }

        // Only a full page has a successor, which skips further references to the last blob. There may be
        // many: a covered camera stores the same picture again and again.
        let last = if self.buffered.len() == max_items { self.buffered.back() } else { None };
        self.start =
            last.and_then(|blob| end_of_blob(self.kind, &blob.hash)).filter(|start| *start < self.end);
        Ok(())
    }
}

fn end_of_blob(kind: u8, hash: &[u8; 32]) -> Option<Vec<u8>> {
    end_of_prefix(&[&[kind], &hash[..]].concat())
}
