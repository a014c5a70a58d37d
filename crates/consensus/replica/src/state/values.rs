//! Writes, copies, moves and deletes the values of keys. Every command does that through `replace` and
//! `remove`, which keep the blob references and all indexes in step with the records.

use bytes::Bytes;
use raft::{
    Index,
    planted::{Bug, is_planted},
};
use storage::Write;

use super::{
    ApplyBatch, BlobRef, Change, ChangeKind, DeleteReason, ObjectOutcome, Outcome, Record, bucket_record,
    encode, expiry_time, get,
    layout::{KEYS, MOVED_ORDINAL, REFERENCES},
    moves::{InheritedAge, MoveTarget, move_key},
    pictures::IndexCandidate,
    record::{RecordHeader, record_key},
    separate_values::ValueLocation,
};
use crate::{Condition, Error, Key, Malformed, Metadata, Value, levels};

/// A value to be written, with everything that its record and the indexes need.
pub(super) struct NewValue<B> {
    /// The index of the log entry that writes the value, which becomes its revision.
    pub index: Index,
    pub value: Value<B>,
    pub expires: Option<u64>,
    pub metadata: Option<Metadata>,
    /// See [`Record::ordinal`].
    pub ordinal: u16,
    /// Whether the value comes from a backup or the trash, so that `metadata` has the time of its first
    /// write.
    pub is_restored: bool,
    /// The age that the value keeps, if it is moved from another key or restored from the trash.
    pub inherited: Option<InheritedAge>,
    /// The location of the value, if it is stored already and this record is one of its sharers (`sharing`).
    pub shared: Option<ValueLocation>,
}

impl<B> NewValue<B> {
    pub fn of(
        index: Index,
        value: Value<B>,
        expires: Option<u64>,
        metadata: Option<Metadata>,
    ) -> NewValue<B> {
        NewValue {
            index,
            value,
            expires,
            metadata,
            ordinal: 0,
            inherited: None,
            shared: None,
            is_restored: false,
        }
    }
}

impl Condition {
    /// Returns whether the condition holds for a key with this header; `None` means that the key is absent.
    pub(super) fn holds(&self, header: Option<RecordHeader>) -> bool {
        match self {
            Condition::Always => true,
            Condition::Absent => header.is_none(),
            Condition::Revision(revision) => header.is_some_and(|header| header.meta.modified == *revision),
        }
    }
}

impl<'a> ApplyBatch<'a> {
    /// Returns a key's header, including this batch's puts and deletes, or `None` if the key is absent. The
    /// value is not copied: most writes only need to know whether the key exists and since when.
    pub(super) fn header(&self, key: &[u8]) -> Result<Option<RecordHeader>, Error> {
        match self.keys.get(key) {
            Some(written) => Ok(*written),
            None => RecordHeader::read(self.store, key),
        }
    }

    /// Writes a value, if `condition` holds and the rules of the key's bucket leave room for it.
    pub(super) fn put(
        &mut self,
        key: &'a [u8],
        condition: Condition,
        new: NewValue<&'a [u8]>,
    ) -> Result<Outcome, Error> {
        let old = self.header(key)?;
        if !condition.holds(old) {
            return Ok(Outcome::ConditionFalse(old.map(|header| header.meta)));
        }
        if self.overfills_bucket(key, old, new.value.size())? {
            return Ok(Outcome::Object(ObjectOutcome::BucketFull));
        }

        let header = self.replace(key, old, new)?;
        self.keys.insert(key, Some(header));
        Ok(Outcome::Done(Some(header.meta)))
    }

    /// Deletes a key if `condition` holds. `moved_to` is as for [`ApplyBatch::remove_to`].
    pub(super) fn delete(
        &mut self,
        index: Index,
        key: &'a [u8],
        condition: Condition,
        moved_to: Option<MoveTarget<'_>>,
    ) -> Result<Outcome, Error> {
        let old = self.header(key)?;
        if !condition.holds(old) {
            return Ok(Outcome::ConditionFalse(old.map(|header| header.meta)));
        }
        let Some(header) = old else { return Ok(Outcome::Absent) };

        self.remove_to(index, key, header, DeleteReason::Asked, moved_to)?;
        self.keys.insert(key, None);
        Ok(Outcome::Done(None))
    }

    /// Deletes an existing key unconditionally. `header` must be its current header.
    pub(super) fn remove(
        &mut self,
        index: Index,
        key: &[u8],
        header: RecordHeader,
        reason: DeleteReason,
    ) -> Result<(), Error> {
        self.remove_to(index, key, header, reason, None)
    }

    /// As [`ApplyBatch::remove`]. In a move, `moved_to` is the key that gets the value, which the trash
    /// records.
    pub(super) fn remove_to(
        &mut self,
        index: Index,
        key: &[u8],
        header: RecordHeader,
        reason: DeleteReason,
        moved_to: Option<MoveTarget<'_>>,
    ) -> Result<(), Error> {
        self.unlink_value(index, key, header, reason, moved_to)?;
        self.writes.push(Write::Delete(record_key(key)));
        let key = self.slice_or_copy(key, key.len());
        self.changes.keys.push(Change { revision: index, key, kind: ChangeKind::Deleted(reason) });
        Ok(())
    }

    /// Copies the value of `from` to `key`, if `from` still has `revision` and `condition` holds for `key`.
    /// The bytes are shared where possible.
    pub(super) fn copy(
        &mut self,
        index: Index,
        from: Key<&[u8]>,
        revision: u64,
        key: &'a [u8],
        condition: Condition,
        metadata: Metadata,
    ) -> Result<Outcome, Error> {
        let source = get(self.store, &from.owned())?.filter(|source| source.modified == revision);
        let Some(source) = source else { return Ok(Outcome::Object(ObjectOutcome::SourceChanged)) };
        if !bucket_record::has_bucket(self.store, key)? {
            return Ok(Outcome::Object(ObjectOutcome::NoBucket));
        }
        let old = self.header(key)?;
        if !condition.holds(old) {
            return Ok(Outcome::ConditionFalse(old.map(|header| header.meta)));
        }
        if self.overfills_bucket(key, old, source.value.size())? {
            return Ok(Outcome::Object(ObjectOutcome::BucketFull));
        }

        let value = self.with_own_parts(source.value, index, key)?;
        let header = self.header(from.as_bytes())?.ok_or(Malformed("record"))?;
        let shared = self.share_value(from.as_bytes(), header, key, index)?;
        let new = NewValue { shared, ..NewValue::of(index, value, source.expires, Some(metadata)) };
        let meta = self.replace(key, old, new)?.meta;

        if is_planted(Bug::CopyWithoutReference) {
            self.writes.retain(|write| !matches!(write, Write::Put(key, _) if key[0] == REFERENCES));
        }
        Ok(Outcome::Done(Some(meta)))
    }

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
        if !bucket_record::is_same_bucket(from.as_bytes(), key)
            || !bucket_record::has_bucket(self.store, key)?
        {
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

    /// Gives a key a new value unconditionally, and returns its new header. `old` is the current header, if
    /// the key exists. If the value consists of parts, the caller must have written their list.
    pub(super) fn replace<B: AsRef<[u8]>>(
        &mut self,
        key: &[u8],
        old: Option<RecordHeader>,
        new: NewValue<B>,
    ) -> Result<RecordHeader, Error> {
        let NewValue { index, value, expires, metadata, ordinal, inherited, shared, is_restored } = new;
        if let Some(header) = old {
            self.unlink_value(index, key, header, DeleteReason::Asked, None)?;
        }

        if let Value::Blob { hash, size } = value {
            self.writes.push(Write::Put(reference_key(&hash, key), size.to_be_bytes().to_vec()));
            self.blobs.push(BlobRef { hash, size });
        }
        let created = old.map_or(index, |header| header.meta.created);
        let record = Record { created, modified: index, expires, value, metadata, ordinal };
        let location = self.store_record(key, &record, shared)?;
        let header = record.to_header(location);

        self.index_by_age(key, header.meta, ordinal, inherited)?;
        self.index_by_expiry(key, expires)?;
        let bytes = if let Value::Inline(value) = &record.value { Some(value.as_ref()) } else { None };
        let size = header.meta.size;
        let metadata = record.metadata.as_ref();
        self.index_picture(&IndexCandidate {
            key,
            revision: index,
            ordinal,
            size,
            bytes,
            metadata,
            is_plain: header.is_plain,
            is_old: is_restored,
            arrival_ms: inherited.and_then(|inherited| inherited.arrival_ms),
        })?;

        // Report the change to watchers.
        let kept_bytes = key.len() + bytes.map_or(0, <[u8]>::len);
        let kind = ChangeKind::written(&record, |value| self.slice_or_copy(value, kept_bytes));
        self.changes.keys.push(Change { revision: index, key: self.slice_or_copy(key, kept_bytes), kind });
        Ok(header)
    }

    /// Writes a key's record, and its separate value unless that is `shared`. Returns the value's location,
    /// or `None` if the value is not separate.
    fn store_record<B: AsRef<[u8]>>(
        &mut self,
        key: &[u8],
        record: &Record<B>,
        shared: Option<ValueLocation>,
    ) -> Result<Option<ValueLocation>, Error> {
        if let Value::Inline(value) = &record.value
            && let value = value.as_ref()
            && (shared.is_some() || self.is_stored_separately(key, value.len())?)
        {
            self.writes.push(Write::Put(record_key(key), record.encode_separate(value, shared)));
            if shared.is_none() {
                self.writes.push(Write::Put(record.own_location().key(), value.to_vec()));
            }
            return Ok(Some(shared.unwrap_or(record.own_location())));
        }

        self.writes.push(Write::Put(self.buffers.concat(KEYS, key), record.encode_into(self.buffers.take())));
        Ok(None)
    }

    /// Returns whether a value of this size gets a record of its own. A bucket with rules or a trash also
    /// stores smaller values separately, so that no delete or move writes them again.
    fn is_stored_separately(&mut self, key: &[u8], size: usize) -> Result<bool, Error> {
        if size >= self.rules.separate_min_bytes {
            return Ok(self.level()? >= levels::SEPARATE_VALUES);
        }
        Ok(self.is_worth_sharing(size)? && (self.age_index_of(key)?.is_some() || self.has_trash(key)?))
    }

    /// Returns a key or value for a `Change`: as a slice of the log entry if both together (`kept_bytes`)
    /// make up most of the entry, and otherwise as a copy.
    ///
    /// The newest changes stay in memory, and a slice keeps the whole entry alive, including long headers
    /// that nobody accounts for.
    fn slice_or_copy(&self, bytes: &[u8], kept_bytes: usize) -> Bytes {
        let entry = self.entry.as_ptr_range();
        let part = bytes.as_ptr_range();
        let is_part = entry.start <= part.start && part.end <= entry.end;
        if is_part && 2 * kept_bytes > self.entry.len() {
            self.entry.slice_ref(bytes)
        } else {
            Bytes::copy_from_slice(bytes)
        }
    }

    /// Removes the index entries and the blob reference of a value that is being deleted or replaced. Also
    /// frees its bytes, unless the trash keeps the value.
    fn unlink_value(
        &mut self,
        index: Index,
        key: &[u8],
        header: RecordHeader,
        reason: DeleteReason,
        moved_to: Option<MoveTarget<'_>>,
    ) -> Result<(), Error> {
        // The trash comes first, because it reads the value's age from the indexes.
        let is_trashed = self.offer_to_trash(index, key, header, reason, moved_to)?;

        self.unindex_age(key, header)?;
        self.unindex_move(key, header)?;
        self.unindex_picture(key, header)?;
        self.unindex_expiry(key, header.expires)?;
        match header.own_blob() {
            Some(_) if is_planted(Bug::ReferenceStays) => return Ok(()),
            Some(hash) => self.writes.push(Write::Delete(reference_key(&hash, key))),
            None => {}
        }

        // The bytes of a trashed value stay, but their change of holder must be reported.
        if is_trashed { self.touch(header) } else { self.free_bytes(key, header) }
    }

    /// Releases the separate value, the blob or the parts of a record that is dropped for good. If the value
    /// is a single blob, the caller deletes the reference to it.
    pub(super) fn free_bytes(&mut self, key: &[u8], header: RecordHeader) -> Result<(), Error> {
        self.release_value(header)?;
        self.released.extend(header.own_blob());
        header.list.map_or(Ok(()), |list| self.remove_part_list(list, key))
    }

    /// Reads the database record `record_key`, including this batch's pending writes. The record must be one
    /// that is written together with the value of `key`, because those writes are searched only if `key` has
    /// changed.
    pub(super) fn record_beside(&self, key: &[u8], record_key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let pending = if self.keys.contains_key(key) { &self.writes[..] } else { &[] };
        let written = pending.iter().rev().find_map(|write| match write {
            Write::Put(key, record) => (key == record_key).then(|| Some(record.clone())),
            Write::Delete(key) => (key == record_key).then_some(None),
        });
        written.map_or_else(|| Ok(self.store.get(record_key)?), Ok)
    }

    /// Returns the time on the expiry clock. It is cached, because no entry changes it for others in its
    /// batch.
    pub(super) fn now(&mut self) -> Result<u64, Error> {
        match self.expiry_time {
            Some(now) => Ok(now),
            None => Ok(*self.expiry_time.insert(expiry_time(self.store)?)),
        }
    }
}

fn reference_key(hash: &[u8; 32], key: &[u8]) -> Vec<u8> {
    [&[REFERENCES], &hash[..], key].concat()
}
