//! Moves within a bucket (feature level 8): a value gets another key and a new revision, and keeps its age.
//!
//! Invariants:
//! - a moved value keeps the place of its first write in the age index, even if its bucket gets rules only
//!   later;
//! - a record has the ordinal [`MOVED_ORDINAL`] if and only if the bucket's *list of moves* maps its revision
//!   to that place. So the age index and this list together name every value that got its key after a given
//!   revision.

use raft::Index;
use serde::{Deserialize, Serialize};
use storage::Write;

use super::{
    ApplyBatch, DeleteReason, Meta, NewValue, ObjectOutcome, Outcome, RecordHeader, buckets, decode, encode,
    get,
    layout::{MOVED_ORDINAL, MOVES},
    trash::MoveTarget,
};
use crate::{Condition, Error, Key, Malformed, Metadata, WallTime};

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

/// Returns whether two keys begin with the same bucket name.
pub fn is_same_bucket(one: &[u8], other: &[u8]) -> bool {
    buckets::bucket_of(one).is_some_and(|name| buckets::bucket_of(other) == Some(name))
}

impl<'a> ApplyBatch<'a> {
    /// Moves the value of `from` to `key` in the same bucket, if `from` still has `revision` and `condition`
    /// holds for `key`.
    pub(super) fn move_value(
        &mut self,
        index: Index,
        (from, revision): (Key<&'a [u8]>, Index),
        key: &[u8],
        condition: Condition,
        metadata: Metadata,
    ) -> Result<Outcome, Error> {
        let header = self.header(from.as_bytes())?;
        let Some(header) = header.filter(|header| header.meta.modified == revision && from.as_bytes() != key)
        else {
            return Ok(Outcome::Object(ObjectOutcome::SourceChanged));
        };
        if !is_same_bucket(from.as_bytes(), key) || !buckets::has_bucket(self.store, key)? {
            return Ok(Outcome::Object(ObjectOutcome::NoBucket));
        }
        let old = self.header(key)?;
        if !condition.holds(old) {
            return Ok(Outcome::ConditionFalse(old.map(|header| header.meta)));
        }

        // The value may be damaged, so it is read before anything changes.
        let source = get(self.store, &from.owned())?.ok_or(Malformed("record"))?;
        let from = from.borrowed();
        let header = self.separate_moved(from, &source, header)?;
        let shared = self.share_value(from, header, key, index)?;
        let written = source.metadata.map(|metadata| metadata.written);
        let inherited = self.age_to_inherit(from, header, written)?;
        let value = self.with_own_parts(source.value, index, key)?;

        self.remove_to(index, from, header, DeleteReason::Asked, Some(MoveTarget::InBucket(key)))?;
        let new = NewValue { shared, ..NewValue::of(index, value, source.expires, Some(metadata)) };
        let new = self.inherit_age(key, inherited, new)?;
        Ok(Outcome::Done(Some(self.replace(key, old, new)?.meta)))
    }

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

    /// Gives a new value the age of a removed one, and adds it to the list of moves. That list is keyed by
    /// revision, so the log entry must write no other value.
    pub(super) fn inherit_age<B>(
        &mut self,
        key: &[u8],
        inherited: InheritedAge,
        new: NewValue<B>,
    ) -> Result<NewValue<B>, Error> {
        self.writes.push(Write::Put(move_key(key, new.index)?, encode(&inherited.arrival)));
        Ok(NewValue { ordinal: MOVED_ORDINAL, inherited: Some(inherited), ..new })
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
    let bucket = buckets::bucket_of(key).ok_or(Malformed("move"))?;
    Ok([&[MOVES], bucket, b"/", &revision.to_be_bytes()].concat())
}
