//! The record with the state hash and the counters, and the computation of that hash.
//!
//! The state hash chains the writes of all applied entries, so it is equal on all members at the same index.

use raft::{Index, LogId};
use serde::{Deserialize, Serialize};
use storage::{StateStore, Write};
use xxhash_rust::xxh3::xxh3_128;

use super::layout::COUNTERS;
use crate::{Error, Malformed};

const FORMAT: u8 = 1;
/// The format from feature level 1 on. It keeps the first release from starting, which knows no references to
/// the parts of large values, and would delete them as garbage.
const OBJECTS_FORMAT: u8 = 2;

/// The state hash and the counters stored with the state, as one record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Counters {
    pub hash: [u8; 32],
    /// An unknown session that was opened before this index counts as expired, not as new.
    pub floor: Index,
    /// The number of stored sessions.
    pub sessions: u64,
    /// The newest `collect` entry applied, 0 if none.
    pub collect: Index,
    /// Whether the feature level is 1 or above. Stored as the record's format.
    #[serde(skip)]
    pub has_objects: bool,
}

/// The state hash at the applied position.
pub fn state_hash(store: &dyn StateStore) -> Result<[u8; 32], Error> {
    Ok(Counters::of(store)?.hash)
}

/// The newest `collect` entry applied, 0 if none.
pub fn collect(store: &dyn StateStore) -> Result<Index, Error> {
    Ok(Counters::of(store)?.collect)
}

impl Counters {
    /// Reads the counters, which are all zero in a new state.
    pub fn of(store: &dyn StateStore) -> Result<Counters, Error> {
        Ok(store.peek(COUNTERS, Counters::decode)?.transpose()?.unwrap_or_default())
    }

    pub fn encode(&self) -> Vec<u8> {
        let format = if self.has_objects { OBJECTS_FORMAT } else { FORMAT };
        super::formats::encode_as(format, self)
    }

    fn decode(bytes: &[u8]) -> Result<Counters, Malformed> {
        let (has_objects, body) = match bytes.split_first() {
            Some((&FORMAT, body)) => (false, body),
            Some((&OBJECTS_FORMAT, body)) => (true, body),
            _ => return Err(Malformed("tally of an unknown format")),
        };
        let counters: Counters = postcard::from_bytes(body).map_err(|_| Malformed("tally"))?;
        Ok(Counters { has_objects, ..counters })
    }
}

/// Returns the state hash after an entry, from the previous hash and the entry's index and writes.
///
/// Keys and values enter the hash as fast digests. The chain must detect states that differ although they
/// should be equal. It need not withstand crafted values, because every member applies the same ones.
pub(super) fn chain(previous: &[u8; 32], id: LogId, writes: &[Write]) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    hasher.update(previous);
    hasher.update(&id.index.to_be_bytes());

    for write in writes {
        let (Write::Put(key, _) | Write::Delete(key)) = write;
        hasher.update(&xxh3_128(key).to_be_bytes());
        match write {
            Write::Delete(_) => hasher.update(&[0]),
            Write::Put(_, value) => hasher.update(&[1]).update(&xxh3_128(value).to_be_bytes()),
        };
    }

    hasher.finalize().into()
}

/// The part of a state hash that members exchange.
pub(super) fn digest(hash: &[u8; 32]) -> u64 {
    let mut first = [0; 8];
    first.copy_from_slice(&hash[..8]);
    u64::from_be_bytes(first)
}
