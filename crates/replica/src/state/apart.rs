//! Values that lie apart from the records of their keys.
//!
//! Most who look at a key only ask whether it exists, how large its value is, or when it was written. So from
//! feature level 4 on, a larger value has a record of its own, which lists, deletes and replacements do not read.
//! The key's record begins with an [`Apart`] instead, and has an empty value.
//!
//! Invariants:
//! - a value is stored under the revision and the ordinal of its write. It never changes, and it goes in the entry
//!   that replaces or deletes it;
//! - a value that was written before level 4 stays with its key.

use raft::Index;

use super::{Held, MOVED_ORDINAL, Record, layout::VALUES};
use crate::Malformed;

/// The first byte of a record whose value lies apart.
const FORMAT: u8 = 4;
const HASH_BYTES: usize = 32;

/// What the record of a key holds about a value that lies apart.
#[derive(Clone, Copy)]
pub(super) struct Apart {
    /// The BLAKE3 hash, which listings show.
    pub hash: [u8; HASH_BYTES],
    pub size: u32,
}

impl Apart {
    pub fn of(value: &[u8]) -> Apart {
        let size = u32::try_from(value.len()).expect("larger values are blobs");
        Apart { hash: *blake3::hash(value).as_bytes(), size }
    }

    /// `record`: the rest of the key's record.
    pub fn before(&self, record: &[u8]) -> Vec<u8> {
        [&[FORMAT], &self.hash[..], &self.size.to_be_bytes(), record].concat()
    }

    /// Splits a stored record, if its value lies apart.
    pub fn split(bytes: &[u8]) -> Result<(Option<Apart>, &[u8]), Malformed> {
        let Some(bytes) = bytes.strip_prefix(&[FORMAT]) else { return Ok((None, bytes)) };
        let parts = bytes.split_first_chunk().and_then(|(hash, rest)| {
            let (size, record) = rest.split_first_chunk()?;
            Some((Apart { hash: *hash, size: u32::from_be_bytes(*size) }, record))
        });
        let (apart, record) = parts.ok_or(Malformed("record"))?;
        Ok((Some(apart), record))
    }
}

/// The key of the value that belongs to a stored record, if it lies apart. Whoever reads the record meets what is
/// wrong with it.
pub(super) fn rest(record: &[u8]) -> Option<Vec<u8>> {
    // Every read asks this, and few records have to be looked into for it.
    if !record.starts_with(&[FORMAT]) {
        return None;
    }
    Record::held(record).ok()?.apart().map(|(key, _)| key)
}

/// `ordinal`: see [`Record::ordinal`].
pub(super) fn value_key(revision: Index, ordinal: u16) -> Vec<u8> {
    // A move stores its value where a copy does, which is where a repair looks for it.
    let ordinal = if ordinal == MOVED_ORDINAL { 0 } else { ordinal };
    [&[VALUES], &revision.to_be_bytes()[..], &ordinal.to_be_bytes()].concat()
}

impl Held {
    /// The key and the size of the value, if it lies apart.
    pub(super) fn apart(&self) -> Option<(Vec<u8>, u64)> {
        self.is_apart.then(|| (value_key(self.meta.modified, self.ordinal), self.meta.size))
    }
}
