//! The age of moved values. In a move within a bucket (feature level 8), a value gets another key and a new
//! revision, and keeps its age. `values` applies the move itself.
//!
//! Invariants:
//! - a moved value keeps the place of its first write in the age index, even if its bucket gets rules only
//!   later;
//! - a record has the ordinal [`MOVED_ORDINAL`] if and only if the bucket's *list of moves* maps its revision
//!   to that place. So the age index and this list together name every value that got its key after a given
//!   revision.

use raft::Index;
use serde::{Deserialize, Serialize};
use storage::{Scan, StateStore, Write};

use super::{
    ApplyBatch, Meta, RecordHeader, bucket_record, decode,
    layout::{MOVED_ORDINAL, MOVES},
};
use crate::{Error, Malformed, WallTime};

/// How many moves are read at a time.
const PAGE_ITEMS: usize = 1_000;

/// The revision and the ordinal of the write with which a value arrived in its bucket.
pub(super) type Arrival = (Index, u16);

/// The age that a value keeps when it is moved, or restored from the trash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct InheritedAge {
    pub arrival: Arrival,
    /// See [`AgeEntry::at`](super::AgeEntry::at). `None` if the bucket has no rules.
    pub at: Option<i64>,
    /// See [`Picture::arrival_ms`](super::Picture::arrival_ms). `None` if the value was not in the picture
    /// index.
    pub arrival_ms: Option<u64>,
}

/// The key to which a deleted value has moved.
#[derive(Clone, Copy)]
pub(super) enum MoveTarget<'a> {
    /// The key gets the value, with its age, in the same log entry.
    InBucket(&'a [u8]),
    /// An earlier log entry has copied the value to the key, which is usually in another bucket.
    Copied(&'a [u8]),
}

/// Returns the earliest arrival among the values of `bucket` that got their keys by a move after the revision `after`.
pub fn earliest_moved_arrival(
    store: &dyn StateStore,
    bucket: &str,
    after: Index,
) -> Result<Option<Index>, Error> {
    let folder = [bucket.as_bytes(), b"/"].concat();
    let end = Some(move_key(&folder, Index::MAX)?);
    let mut last_key = move_key(&folder, after)?;
    let mut earliest = None;
    loop {
        let start = [&last_key[..], &[0]].concat();
        let page =
            store.scan(&Scan { start, end: end.clone(), max_items: PAGE_ITEMS, max_bytes: usize::MAX })?;
        let is_last = page.len() < PAGE_ITEMS;
        for (key, record) in page {
            let (revision, _): Arrival = decode(&record, "move")?;
            earliest = Some(revision.min(earliest.unwrap_or(Index::MAX)));
            last_key = key;
        }
        if is_last {
            return Ok(earliest);
        }
    }
}

impl ApplyBatch<'_> {
    /// Reads a value's age from the indexes. Call this before the value is removed from them.
    pub(super) fn age_to_inherit(
        &mut self,
        key: &[u8],
        header: RecordHeader,
        written: Option<WallTime>,
    ) -> Result<InheritedAge, Error> {
        Ok(InheritedAge {
            arrival: self.arrival(key, header.meta, header.ordinal)?,
            at: self.age_of(key, header, written)?,
            arrival_ms: self.picture_arrival_ms(key, written)?,
        })
    }

    /// Returns the write with which a value arrived in its bucket: its last write, unless it was moved.
    pub(super) fn arrival(&self, key: &[u8], meta: Meta, ordinal: u16) -> Result<Arrival, Error> {
        if ordinal != MOVED_ORDINAL {
            return Ok((meta.modified, ordinal));
        }

        // A move is the only entry of its batch, so its writes are in the store already.
        let arrival = self.store.peek(&move_key(key, meta.modified)?, |record| decode(record, "move"))?;
        Ok(arrival.ok_or(Malformed("move"))??)
    }

    /// Removes a value that is being replaced or deleted from the list of moves, if it is there.
    pub(super) fn unindex_move(&mut self, key: &[u8], header: RecordHeader) -> Result<(), Error> {
        if header.ordinal == MOVED_ORDINAL {
            self.writes.push(Write::Delete(move_key(key, header.meta.modified)?));
        }
        Ok(())
    }
}

pub(super) fn move_key(key: &[u8], revision: Index) -> Result<Vec<u8>, Malformed> {
    let bucket = bucket_record::bucket_of(key).ok_or(Malformed("move"))?;
    Ok([&[MOVES], bucket, b"/", &revision.to_be_bytes()].concat())
}
