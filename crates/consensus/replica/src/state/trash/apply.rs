//! How values enter a trash and come back from it.

use std::collections::{BTreeMap, BTreeSet};

use raft::{
    Index,
    planted::{Bug, is_planted},
};
use storage::Write;

use super::{
    Departure, TRASHES, Trash, TrashEntry, TrashList, entries::entries_of, first_id_at, trash, trash_entry,
    trashed_record,
};
use crate::{
    Condition, Error, Malformed,
    state::{
        ApplyBatch, DeleteReason, Head, NewValue, ObjectOutcome, Outcome, WhenFull, bucket_of, has_bucket,
        layout::TRASH_REFERENCES,
        moves::MoveTarget,
        record::{RecordHeader, record_key},
        rules_of,
    },
};

/// The trashes as the current batch has read and changed them.
#[derive(Default)]
pub(in crate::state) struct TrashCache {
    /// The trashes by bucket name; `None` for a bucket without one.
    trashes: BTreeMap<String, Option<Trash>>,
    /// The keys that got an entry in this batch.
    keys: BTreeSet<Vec<u8>>,
    last_id: u64,
    /// Makes values skip the trash. Only a bug that is planted for tests sets this.
    pub is_bypassed: bool,
}

impl ApplyBatch<'_> {
    /// Creates an entry for a value that its key is about to lose, if the value belongs in a trash. Returns
    /// true if the trash has taken over the value's bytes.
    pub(in crate::state) fn offer_to_trash(
        &mut self,
        index: Index,
        key: &[u8],
        header: RecordHeader,
        reason: DeleteReason,
        moved_to: Option<MoveTarget<'_>>,
    ) -> Result<bool, Error> {
        if self.trash.is_bypassed {
            return Ok(false);
        }
        let Some(name) = bucket_name_of(key) else { return Ok(false) };
        let Some(mut trash) = self.trash_of(name)? else { return Ok(false) };

        if reason == DeleteReason::Rule && self.is_retired_by_admin(&trash, key, header)? {
            trash.evicted_through =
                trash.evicted_through.max(self.arrival(key, header.meta, header.ordinal)?.0);
            self.save_trash(trash)?;
            return Ok(false);
        }
        if reason == DeleteReason::Expired || trash.keep_s == 0 {
            return Ok(false);
        }

        let (departure, copied_to) = match moved_to {
            None => (None, None),
            Some(MoveTarget::InBucket(key)) => {
                (Some(Departure { key: key.to_vec(), is_restore: false }), None)
            }
            Some(MoveTarget::Copied(key)) => (None, Some(key.to_vec())),
        };
        let record = self.record_beside(key, &record_key(key))?.ok_or(Malformed("record"))?;
        let head = Head::decode(&record)?;
        self.trash.last_id = (self.trash.last_id + 1).max(first_id_at(index));
        let entry = TrashEntry {
            id: self.trash.last_id,
            key: key.to_vec(),
            at: self.origin.at,
            by: self.origin.actor.clone(),
            shares_value: departure.is_some() && self.is_shared(header)?,
            departure,
            copied_to,
            gap_until: None,
            expiry_time: self.now()?,
            inherited: self.age_to_inherit(
                key,
                header,
                head.metadata.as_ref().map(|metadata| metadata.written),
            )?,
            head,
            record,
        };

        self.save_entry(&entry)?;
        self.writes.push(Write::Put(entry.list_key(TrashList::All), key.to_vec()));
        self.writes.push(Write::Put(entry.list_key(TrashList::ByAge), Vec::new()));
        if !self.trash.keys.insert(key.to_vec()) || !entries_of(self.store, key, 0, 1)?.is_empty() {
            self.writes.push(Write::Put(entry.list_key(TrashList::Later), Vec::new()));
        }
        if let Some(hash) = header.own_blob()
            && !is_planted(Bug::TrashDropsReference)
        {
            self.writes
                .push(Write::Put(reference_key(&hash, &entry), header.meta.size.to_be_bytes().to_vec()));
        }

        trash.add(&entry);
        self.save_trash(trash)?;
        Ok(true)
    }

    /// Returns whether an admin's rules allow deleting this value, so that it skips the trash.
    ///
    /// The leader may have chosen the value by rules that were replaced since, so the current ones must allow
    /// it too. Otherwise setting a rule and taking it back at once would get around the trash.
    fn is_retired_by_admin(
        &mut self,
        trash: &Trash,
        key: &[u8],
        header: RecordHeader,
    ) -> Result<bool, Error> {
        let rules = rules_of(self.store, key)?;
        if trash.takes_retired(rules) {
            return Ok(false);
        }
        if rules.when_full == WhenFull::DeleteOldest {
            return Ok(true);
        }

        let written = self.age_of(key, header, None)?;
        let now = i128::from(self.now()?);
        Ok(written.zip(rules.keep_s).is_some_and(|(at, keep_s)| now - i128::from(at) >= keep_s.into()))
    }

    /// Restores the value of the entry `id` to `key`, with its headers, its times and, if possible, its age.
    /// The entry stays in the trash.
    pub(in crate::state) fn undelete(
        &mut self,
        index: Index,
        id: u64,
        key: &[u8],
        condition: Condition,
    ) -> Result<Outcome, Error> {
        let name = bucket_name_of(key).unwrap_or_default();
        let (Some(mut trash), Some(mut entry)) = (self.trash_of(name)?, trash_entry(self.store, name, id)?)
        else {
            return Ok(Outcome::Object(ObjectOutcome::SourceChanged));
        };
        if !has_bucket(self.store, key)? {
            return Ok(Outcome::Object(ObjectOutcome::NoBucket));
        }
        let old = self.header(key)?;
        if !condition.holds(old) {
            return Ok(Outcome::ConditionFalse(old.map(|header| header.meta)));
        }
        // The size limit holds even with `delete-oldest`, which would otherwise evict this value or others,
        // and the entries of their age.
        let size = entry.head.meta.size;
        if self.grows_beyond(key, old, size, |rules| rules.max_bytes)? || self.never_fits(key, size)? {
            return Ok(Outcome::Object(ObjectOutcome::BucketFull));
        }

        // The value may be damaged, so it is read before anything changes.
        let source = trashed_record(self.store, &entry)?;
        if let Some(record) = self.separate(&source, entry.header()?)? {
            entry.record = record;
        }
        let shared = self.share_value(&entry.key, entry.header()?, key, index)?;
        let value = self.with_own_parts(source.value, index, key)?;

        let metadata = source.metadata.unwrap_or_default();
        let mut new = NewValue {
            is_restored: true,
            shared,
            ..NewValue::of(index, value, source.expires, Some(metadata))
        };
        // The value keeps its place in the age index, unless another value has taken that place or the rules
        // have evicted past it.
        if entry.departure.is_none() && !trash.has_evicted_past(&entry) {
            new = self.inherit_age(key, entry.inherited, new)?;
        }

        // The departure changes how the entry counts in the totals.
        trash.subtract(&entry)?;
        entry.departure = Some(Departure { key: key.to_vec(), is_restore: true });
        entry.shares_value |= shared.is_some();
        trash.add(&entry);
        trash.restores = trash.restores.wrapping_add(1);
        self.save_entry(&entry)?;
        self.save_trash(trash)?;

        Ok(Outcome::Done(Some(self.replace(key, old, new)?.meta)))
    }

    pub(super) fn save_entry(&mut self, entry: &TrashEntry) -> Result<(), Error> {
        let level = self.level()?;
        self.writes.push(entry.put(level));
        Ok(())
    }

    /// Deletes an entry and frees its bytes. The caller updates the totals of the trash.
    pub(super) fn remove_entry(&mut self, entry: &TrashEntry) -> Result<(), Error> {
        let header = entry.header()?;
        let lists = [TrashList::All, TrashList::ByAge, TrashList::Later].map(|list| entry.list_key(list));
        let reference = header.own_blob().map(|hash| reference_key(&hash, entry));

        // Small records make no compaction due by themselves, but a trash may purge millions of them. Only keys,
        // ids and values count, because the rest compresses to almost nothing, and eviction relies on this space.
        let [on_all, by_age, _] = &lists;
        let own_key = entry.own_key();
        let is_inline = header.location.is_none() && header.meta.blob.is_none();
        self.store
            .expect_delete(&own_key, own_key.len() as u64 + if is_inline { header.meta.size } else { 0 });
        for list_key in [on_all, by_age] {
            self.store.expect_delete(list_key, size_of_val(&entry.id) as u64);
        }
        if let Some(location) = header.location {
            self.store.expect_delete(&location.key(), header.meta.size);
        }

        self.writes.extend(lists.into_iter().chain(reference).chain([own_key]).map(Write::Delete));
        self.free_bytes(&entry.key, header)
    }

    /// Returns whether the key's bucket has a trash, even one that is off but not yet empty.
    pub(in crate::state) fn has_trash(&mut self, key: &[u8]) -> Result<bool, Error> {
        bucket_name_of(key).map_or(Ok(false), |name| Ok(self.trash_of(name)?.is_some()))
    }

    pub(in crate::state) fn trash_of(&mut self, name: &str) -> Result<Option<Trash>, Error> {
        if !self.trash.trashes.contains_key(name) {
            self.trash.trashes.insert(name.to_owned(), trash(self.store, name)?);
        }
        Ok(self.trash.trashes[name].clone())
    }

    /// Writes a trash, or deletes its record if the trash is off and empty.
    pub(in crate::state) fn save_trash(&mut self, trash: Trash) -> Result<(), Error> {
        let level = self.level()?;
        let name = trash.name.clone();
        let is_needed = trash.keep_s > 0 || trash.entries > 0;
        self.writes.push(if is_needed {
            TRASHES.put_at(level, &name, trash.clone())
        } else {
            TRASHES.delete(&name)
        });
        self.trash.trashes.insert(name, is_needed.then_some(trash));
        Ok(())
    }
}

impl Trash {
    fn add(&mut self, entry: &TrashEntry) {
        self.entries = self.entries.saturating_add(1);
        self.files = self.files.saturating_add(entry.departure.is_none().into());
        self.bytes = self.bytes.saturating_add(entry.own_bytes());
    }

    /// Takes an entry out of the totals. An underflow of a count means that the state is damaged.
    pub(super) fn subtract(&mut self, entry: &TrashEntry) -> Result<(), Malformed> {
        let minus = |count: u64, less| count.checked_sub(less).ok_or(Malformed("size of a trash"));
        self.entries = minus(self.entries, 1)?;
        self.files = minus(self.files, entry.departure.is_none().into())?;
        self.bytes = self.bytes.saturating_sub(entry.own_bytes());
        Ok(())
    }
}

fn bucket_name_of(key: &[u8]) -> Option<&str> {
    bucket_of(key).and_then(|name| str::from_utf8(name).ok())
}

fn reference_key(hash: &[u8; 32], entry: &TrashEntry) -> Vec<u8> {
    let id = if is_planted(Bug::TrashSharesReference) { 0 } else { entry.id };
    [&[TRASH_REFERENCES], &hash[..], &id.to_be_bytes(), &entry.key].concat()
}
