//! References to blobs. Garbage collection keeps every blob that has one.
//!
//! Keys, parts of values and trash entries each have their own *kind* of reference. Its database key is the
//! kind, the blob's hash and the referrer, and its value is the blob's size. So the references to the
//! blobs of one [`Shard`] are adjacent. `content_holders` finds the records that the references belong to.

use std::collections::VecDeque;

use storage::{Scan, StateStore};

use super::{
    end_of_prefix,
    layout::{PART_REFERENCES, REFERENCES, TRASH_REFERENCES},
};
use crate::{Error, Malformed};

/// A blob that the state refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BlobRef {
    pub hash: [u8; 32],
    pub size: u64,
}

/// A group of [`Content`](super::Content)s whose hashes begin with the same bits. With a million files, a
/// shard has about 60.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Shard(pub u16);

/// How many references are read at a time.
const PAGE_ITEMS: usize = 256;

pub(super) const KINDS: [u8; 3] = [REFERENCES, PART_REFERENCES, TRASH_REFERENCES];

impl Shard {
    pub const COUNT: u16 = 1 << Shard::BITS;
    const BITS: u32 = 14;

    pub(super) fn of(hash: &[u8]) -> Shard {
        Shard(u16::from_be_bytes([hash[0], hash[1]]) >> (u16::BITS - Shard::BITS))
    }

    /// Returns the first database key of this shard among the records with the prefix `kind`. For the shard
    /// after the last one, that is the end of those records.
    pub(super) fn start(self, kind: u8) -> Vec<u8> {
        if self.0 >= Shard::COUNT {
            return vec![kind + 1];
        }
        [&[kind][..], &(self.0 << (u16::BITS - Shard::BITS)).to_be_bytes()].concat()
    }
}

/// Whether any key, upload or entry of a trash refers to this blob.
pub fn refers_to(store: &dyn StateStore, hash: &[u8; 32]) -> Result<bool, Error> {
    for kind in KINDS {
        if !references(store, kind, hash, 1)?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the references of one kind to a blob, each as the rest of its database key after the hash.
pub(super) fn references(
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
