//! Replaces a value that the disk has damaged by a peer's copy.
//!
//! Invariants:
//! - a copy has the same key and revision as the value that it replaces;
//! - a repair is not a log entry: revisions, state hash and applied position stay as they are.

use std::collections::BTreeSet;

use raft::Index;
use storage::{Scan, StateStore, Write};

use super::{
    KEYS, Record, TrashEntry, end_of_prefix,
    layout::{TRASH_ENTRIES, VALUES},
    record::value_key,
    separate_values::{SeparateValue, ValueLocation},
};
use crate::Error;

const PAGE_ITEMS: usize = 1_024;
const PAGE_BYTES: usize = 1 << 20;

/// A record that may contain a user's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueRecord {
    /// The value alone. It can be replaced and deleted without being read.
    Separate,
    /// A key's record, which includes the value if that is small or was written before feature level 4. Every
    /// write of the key reads this record.
    WithKey,
}

/// The user's key that a value belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    pub key: Vec<u8>,
    /// The BLAKE3 hash of the value.
    pub hash: [u8; 32],
}

impl ValueRecord {
    /// Classifies a database key. Returns `None` for all other records, which are not repaired one by one.
    pub fn of(record_key: &[u8]) -> Option<ValueRecord> {
        match *record_key.first()? {
            VALUES => Some(ValueRecord::Separate),
            KEYS => Some(ValueRecord::WithKey),
            _ => None,
        }
    }
}

/// Returns this node's copy of a record for a peer that has applied the log up to `applied`. Returns `None`
/// if there is no copy that is provably the same as the peer's.
pub fn copy_for_peer(
    store: &dyn StateStore,
    record_key: &[u8],
    applied: Index,
) -> Result<Option<Vec<u8>>, Error> {
    match ValueRecord::of(record_key) {
        // A separate value is keyed by its revision, and never changes.
        Some(ValueRecord::Separate) => Ok(store.get_local(record_key)?),
        // The record has not changed from its revision until now, so the peer has the same one if its
        // position lies in between.
        Some(ValueRecord::WithKey) if store.applied()?.index >= applied => {
            let Some(record) = store.get_local(record_key)? else { return Ok(None) };
            Ok((Record::decode_header(&record)?.meta.modified <= applied).then_some(record))
        }
        _ => Ok(None),
    }
}

/// Returns the database key under which the entry at `index` stores a value, if it makes a second copy.
///
/// A peer that has applied that entry may have deleted the source since, but still have the bytes under this
/// key. Only the value's hash shows that they are the same.
pub fn copy_destination(index: Index) -> Vec<u8> {
    ValueLocation::of(index, 0).key()
}

/// Rewrites a record with the copy that the store's fallback supplies. Only the thread that applies entries
/// may call this, so that no entry changes the record between the read and the write.
pub fn repair(store: &dyn StateStore, record_key: &[u8]) -> Result<(), storage::Error> {
    let Some(record) = store.get(record_key)? else { return Ok(()) };
    store.write(&[Write::Put(record_key.to_vec(), record)], store.applied()?)
}

/// Finds an owner for each separate value whose database key is in `wanted`, and returns it with that key.
/// This may read the records of all keys, and all trashes.
pub fn owners(store: &dyn StateStore, mut wanted: BTreeSet<Vec<u8>>) -> Result<Vec<(Vec<u8>, Owner)>, Error> {
    let mut owners = Vec::new();
    for prefix in [&[KEYS], TRASH_ENTRIES] {
        let mut start = prefix.to_vec();
        while !wanted.is_empty() {
            let end = end_of_prefix(prefix);
            let page = store.scan(&Scan { start, end, max_items: PAGE_ITEMS, max_bytes: PAGE_BYTES })?;
            let Some((last, _)) = page.last() else { break };
            start = [&last[..], &[0]].concat();

            for (key, record) in page {
                let (key, record) = match key[0] {
                    KEYS => (key[1..].to_vec(), record),
                    _ => TrashEntry::decode(&key, &record).map(|entry| (entry.key, entry.record))?,
                };
                if let (Some(SeparateValue { hash, .. }), _) = SeparateValue::split(&record)?
                    && let Some(value_key) = value_key(&record)
                    && wanted.remove(&value_key)
                {
                    owners.push((value_key, Owner { key, hash }));
                }
            }
        }
    }
    Ok(owners)
}
