//! Small values that several records share (feature level 9).
//!
//! A move, a copy or a restore does not write a separate value (`separate_values`) again. The new record
//! names the value's location, and a list beside the value names its *sharers*: all records that use it.
//!
//! Invariants:
//! - a value without such a list belongs to the one record that wrote it;
//! - a value with a list stays until its last sharer is deleted. A record that enters a trash remains a
//!   sharer.
//!
//! In a bucket with rules or a trash, a value is separate from `SHARED_MIN_BYTES` on, so that deleting it does
//! not rewrite it.

use std::collections::BTreeMap;

use raft::Index;
use serde::{Deserialize, Serialize};
use storage::{StateStore, Write};

use super::{
    ApplyBatch, Record, RecordHeader, TrashEntry, bucket_of, decode, encode, has_bucket, is_same_bucket,
    layout::SHARERS, level, record::record_key, references::Shard, separate_values::ValueLocation,
    trash::trash,
};
use crate::{Error, Malformed, Value, levels};

/// The smallest value that is worth sharing. For a smaller one, the list takes about as much space as it
/// saves.
pub const SHARED_MIN_BYTES: usize = 512;
/// How many records can share one value. The next one gets a copy.
pub const SHARERS_MAX: usize = 64;

/// The lists that a batch has written; `None` for those that it has deleted.
pub(super) type PendingSharers = BTreeMap<ValueLocation, Option<Sharers>>;

/// The list of the records that use one separate value.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Sharers {
    pub location: ValueLocation,
    pub size: u64,
    /// The key and the revision of each record.
    pub records: Vec<(Vec<u8>, Index)>,
}

/// A way to give a stored value to another key.
#[derive(Clone, Copy, Debug)]
pub enum Transfer<'a> {
    /// A copy from this key into a bucket.
    Copy(&'a [u8]),
    /// A move. Unless both keys are in one bucket, it is executed as a copy and a delete.
    Move {
        from: &'a [u8],
        to: &'a [u8],
    },
    Restore(&'a TrashEntry),
}

/// Returns the size of the value if the transfer would leave it stored twice. Returns 0 otherwise, and for a
/// value below `SHARED_MIN_BYTES`.
pub fn second_copy_bytes(store: &dyn StateStore, transfer: Transfer<'_>) -> Result<u64, Error> {
    let header = match transfer {
        Transfer::Move { from, .. } if !has_trash(store, from)? => None,
        Transfer::Copy(from) | Transfer::Move { from, .. } => RecordHeader::read(store, from)?,
        Transfer::Restore(entry) => Some(entry.header()?),
    };
    let Some(header) = header.filter(|header| header.meta.blob.is_none()) else { return Ok(0) };

    let is_shareable = match (transfer, header.location) {
        (Transfer::Move { to, .. }, _) if !has_bucket(store, to)? => false,
        (_, Some(location)) => Sharers::read(store, location)?.is_none_or(|sharers| !sharers.is_full()),
        // A value is taken out of its record only if that record is not live afterwards.
        (Transfer::Copy(_), None) => false,
        (Transfer::Move { from, to }, None) => is_same_bucket(from, to),
        (Transfer::Restore(_), None) => true,
    };
    let is_shared = is_shareable && level(store)? >= levels::SHARED_VALUES;
    Ok(if is_shared || header.meta.size < SHARED_MIN_BYTES as u64 { 0 } else { header.meta.size })
}

/// Returns whether the key's bucket has a trash that is turned on.
fn has_trash(store: &dyn StateStore, key: &[u8]) -> Result<bool, Error> {
    let Some(name) = bucket_of(key).and_then(|name| str::from_utf8(name).ok()) else { return Ok(false) };
    Ok(trash(store, name)?.is_some_and(|trash| trash.keep_s > 0))
}

impl Sharers {
    pub fn read(store: &dyn StateStore, location: ValueLocation) -> Result<Option<Sharers>, Error> {
        Ok(store.peek(&sharers_key(location), Sharers::decode)?.transpose()?)
    }

    pub fn decode(bytes: &[u8]) -> Result<Sharers, Malformed> {
        decode(bytes, "records of a shared value")
    }

    fn is_full(&self) -> bool {
        self.records.len() >= SHARERS_MAX
    }
}

impl<'a> ApplyBatch<'a> {
    /// Whether a value of this size is large enough to be shared at the active level.
    pub(super) fn is_worth_sharing(&mut self, size: usize) -> Result<bool, Error> {
        let min_bytes = SHARED_MIN_BYTES.min(self.rules.separate_min_bytes);
        Ok(size >= min_bytes && self.level()? >= levels::SHARED_VALUES)
    }

    /// Takes a value out of its record, so that it can be shared. Returns the encoded record that must
    /// replace `source`, or `None` if the value is not in the record or not worth sharing.
    pub(super) fn separate(
        &mut self,
        source: &Record,
        header: RecordHeader,
    ) -> Result<Option<Vec<u8>>, Error> {
        let (Value::Inline(value), None) = (&source.value, header.location) else { return Ok(None) };
        if !self.is_worth_sharing(value.len())? {
            return Ok(None);
        }

        self.writes.push(Write::Put(source.own_location().key(), value.clone()));
        Ok(Some(source.encode_separate(value, None)))
    }

    /// As [`ApplyBatch::separate`], for a key that this entry deletes: rewrites its record, and returns the
    /// new header. The record of a key that stays must not change, because a repair assumes that equal
    /// revisions mean equal records.
    pub(super) fn separate_moved(
        &mut self,
        key: &'a [u8],
        source: &Record,
        header: RecordHeader,
    ) -> Result<RecordHeader, Error> {
        let Some(record) = self.separate(source, header)? else { return Ok(header) };
        let header = Record::decode_header(&record)?;
        self.writes.push(Write::Put(record_key(key), record));
        self.keys.insert(key, Some(header));
        Ok(header)
    }

    /// Adds the record that `key` gets at `index` to the sharers of the source's value, and returns the
    /// value's location. Returns `None` if the value is not separate, or cannot be shared.
    pub(super) fn share_value(
        &mut self,
        source_key: &[u8],
        source: RecordHeader,
        key: &[u8],
        index: Index,
    ) -> Result<Option<ValueLocation>, Error> {
        let Some(location) = source.location else { return Ok(None) };
        let mut sharers = self.sharers(location)?.unwrap_or_else(|| Sharers {
            location,
            size: source.meta.size,
            records: vec![(source_key.to_vec(), source.meta.modified)],
        });
        if sharers.is_full() || self.level()? < levels::SHARED_VALUES {
            return Ok(None);
        }

        sharers.records.push((key.to_vec(), index));
        self.save_sharers(location, Some(sharers));
        Ok(Some(location))
    }

    /// Whether the value has a list of the records that share it.
    pub(super) fn is_shared(&self, header: RecordHeader) -> Result<bool, Error> {
        header.location.map_or(Ok(false), |location| Ok(self.sharers(location)?.is_some()))
    }

    /// Deletes the separate value of a record that is being dropped, unless other records share it.
    pub(super) fn release_value(&mut self, header: RecordHeader) -> Result<(), Error> {
        let Some(location) = header.location else { return Ok(()) };

        if let Some(mut sharers) = self.sharers(location)? {
            sharers.records.retain(|(_, revision)| *revision != header.meta.modified);
            if !sharers.records.is_empty() {
                self.save_sharers(location, Some(sharers));
                return Ok(());
            }
            self.save_sharers(location, None);
        }

        if header.meta.size >= storage::COUNTED_MIN_BYTES {
            self.store.expect_delete(&location.key(), header.meta.size);
        }
        self.writes.push(Write::Delete(location.key()));
        Ok(())
    }

    fn sharers(&self, location: ValueLocation) -> Result<Option<Sharers>, Error> {
        match self.sharers.get(&location) {
            Some(pending) => Ok(pending.clone()),
            None => Sharers::read(self.store, location),
        }
    }

    /// Writes a value's list of sharers, or deletes the list if `sharers` is `None`.
    fn save_sharers(&mut self, location: ValueLocation, sharers: Option<Sharers>) {
        self.writes.push(match &sharers {
            Some(sharers) => Write::Put(sharers_key(location), encode(sharers)),
            None => Write::Delete(sharers_key(location)),
        });
        self.sharers.insert(location, sharers);
        self.touched.push(Shard::of(&location.digest()));
    }
}

fn sharers_key(location: ValueLocation) -> Vec<u8> {
    [&[SHARERS], &location.digest()[..], &location.encode()].concat()
}
