//! Values that are stored separately from the records of their keys.
//!
//! Most readers of a key only need to know whether it exists, how large its value is, or when it was written.
//! So from feature level 4 on, a larger value has a record of its own, which listings, deletes and
//! replacements do not read. The key's record begins with a [`SeparateValue`] instead, and has an empty
//! value.
//!
//! Invariants:
//! - a value is stored under the revision and the ordinal of its first write. It never changes, and is
//!   deleted with the last record that uses it (`sharing`);
//! - a value that was written before level 4 stays in its record until it is moved, or restored from a trash.

use raft::Index;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::layout::{MOVED_ORDINAL, VALUES};
use crate::Malformed;

/// The first byte of a record whose value is stored separately.
pub(super) const FORMAT: u8 = 4;
/// As format 4, with the location of a value that another write has stored.
pub(super) const SHARED_FORMAT: u8 = 5;
const HASH_BYTES: usize = 32;

/// The description of a separate value, at the start of its key's record.
#[derive(Clone, Copy)]
pub(super) struct SeparateValue {
    /// The BLAKE3 hash, which listings show.
    pub hash: [u8; HASH_BYTES],
    pub size: u32,
    /// The location of the value if an earlier write stored it; `None` if this record's own write did.
    pub shared: Option<ValueLocation>,
}

/// The write under which a value is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct ValueLocation {
    revision: Index,
    ordinal: u16,
}

impl SeparateValue {
    pub fn of(value: &[u8], shared: Option<ValueLocation>) -> SeparateValue {
        let size = u32::try_from(value.len()).expect("larger values are blobs");
        SeparateValue { hash: *blake3::hash(value).as_bytes(), size, shared }
    }

    /// Encodes this description, followed by `record`, the rest of the key's record.
    pub fn prepend_to(&self, record: &[u8]) -> Vec<u8> {
        let format = if self.shared.is_some() { SHARED_FORMAT } else { FORMAT };
        let location = self.shared.map(ValueLocation::encode).unwrap_or_default();
        [&[format], &self.hash[..], &self.size.to_be_bytes(), &location, record].concat()
    }

    /// Splits a stored record into this description and the rest. If the value is not separate, returns
    /// `None` and the whole record.
    pub fn split(bytes: &[u8]) -> Result<(Option<SeparateValue>, &[u8]), Malformed> {
        let [format @ (FORMAT | SHARED_FORMAT), bytes @ ..] = bytes else { return Ok((None, bytes)) };

        let parts = bytes.split_first_chunk().and_then(|(hash, rest)| {
            let (size, rest) = rest.split_first_chunk()?;
            let separate = SeparateValue { hash: *hash, size: u32::from_be_bytes(*size), shared: None };
            if *format == FORMAT {
                return Some((separate, rest));
            }
            let (location, record) = ValueLocation::split(rest)?;
            Some((SeparateValue { shared: Some(location), ..separate }, record))
        });
        let (separate, record) = parts.ok_or(Malformed("record"))?;
        Ok((Some(separate), record))
    }
}

impl ValueLocation {
    /// Returns the location for the write with this revision and [`Record::ordinal`](super::Record::ordinal).
    pub fn of(revision: Index, ordinal: u16) -> ValueLocation {
        // A move stores its value where a copy does, which is where a repair looks for it.
        ValueLocation { revision, ordinal: if ordinal == MOVED_ORDINAL { 0 } else { ordinal } }
    }

    /// The key of the value in the state store.
    pub fn key(self) -> Vec<u8> {
        [&[VALUES], &self.encode()[..]].concat()
    }

    pub fn encode(self) -> Vec<u8> {
        [&self.revision.to_be_bytes()[..], &self.ordinal.to_be_bytes()].concat()
    }

    /// Returns a short hash of the location. It spreads values over the shards of `content_holders`, as their
    /// hashes spread the blobs.
    pub fn digest(self) -> [u8; 2] {
        (xxh3_64(&self.encode()) as u16).to_be_bytes()
    }

    fn split(bytes: &[u8]) -> Option<(ValueLocation, &[u8])> {
        let (revision, rest) = bytes.split_first_chunk()?;
        let (ordinal, rest) = rest.split_first_chunk()?;
        Some((ValueLocation::of(u64::from_be_bytes(*revision), u16::from_be_bytes(*ordinal)), rest))
    }
}
