//! The age index: the values of each bucket with rules, the oldest first.
//!
//! The leader decides which values a bucket's rules delete (*retire*), and names their revisions in a
//! command. So applying needs neither a clock nor a search. For the leader, this index lists the values in
//! the order in which they were written, and counts them.
//!
//! A *revision* is the log index of a write, and an *ordinal* tells the writes of one transaction apart. An
//! *expiry time* is a reading of the expiry clock, in seconds (see `features`).
//!
//! Invariants:
//! - a value that is written while its bucket has rules is in the index until it is replaced or deleted.
//!   A move within the bucket changes its key there, and nothing else;
//! - values from before the rules are added in steps, in the order of their keys. [`AgeIndex::contains`] returns
//!   whether one is in the index already, so that each is counted once.

use raft::{
    Index,
    planted::{Bug, is_planted},
};
use serde::{Deserialize, Serialize};
use storage::{Scan, StateStore, Write};

use super::{
    ApplyBatch, BucketRules, DeleteReason, Head, KEYS, Meta, ObjectOutcome, RecordHeader, Table,
    bucket_record::{self, StoredRules},
    decode, encode, end_of_prefix, features,
    layout::{self, AGES},
    moves::InheritedAge,
    record::record_key,
};
use crate::{Error, Malformed, WallTime, levels};

/// The most values that one step of indexing older values reads, and the most bytes.
const STEP_ITEMS: usize = 1_000;
const STEP_BYTES: usize = 16 << 20;
/// A log entry stops deleting old values once it has this many writes. A value of many parts takes thousands.
pub(super) const RETIRE_WRITES_MAX: usize = 50_000;

/// Each bucket's [`Bucket::evicted_through`](super::Bucket::evicted_through), unless that is 0.
pub(super) const EVICTION_MARKS: Table<str, Index> = Table::new(layout::EVICTION_MARKS, "eviction mark");

/// A value that is in the index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgeEntry {
    /// Log index of the write. The key of a value that was moved since has a later revision.
    pub revision: Index,
    pub key: Vec<u8>,
    pub size: u64,
    /// Expiry time of the write. A value from before the rules may have a time before 0.
    pub at: i64,
}

/// The number and the total size of the values in a bucket's age index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketUsage {
    pub values: u64,
    pub bytes: u64,
    /// How many values the bucket's rules have deleted so far.
    pub retired_values: u64,
    pub retired_bytes: u64,
}

/// The rules and the usage of one bucket, including the changes of the current batch.
pub(super) struct AgeIndex {
    stored_rules: StoredRules,
    usage: BucketUsage,
}

/// Returns the values of a bucket that were written after the revision `after`, the oldest first. The result
/// exceeds `max_items` if it would otherwise split the values of one transaction.
pub fn age_entries(
    store: &dyn StateStore,
    bucket: &str,
    after: Index,
    max_items: usize,
) -> Result<Vec<AgeEntry>, Error> {
    let Some(first) = after.checked_add(1) else { return Ok(Vec::new()) };
    let end = end_of_prefix(&[&usage_key(bucket.as_bytes())[..], b"/"].concat());
    let start = age_entry_key(bucket.as_bytes(), first, 0);
    let mut entries = scan(store, Scan { start, end, max_items, max_bytes: usize::MAX })?;

    if entries.len() == max_items
        && let Some((last, AgeEntry { revision, .. })) = entries.last()
    {
        // Read the rest of the last revision, because the next page begins after it.
        let rest = Scan {
            start: [&last[..], &[0]].concat(),
            end: end_of_prefix(&age_entry_key(bucket.as_bytes(), *revision, 0)),
            max_items: usize::MAX,
            max_bytes: usize::MAX,
        };
        entries.extend(scan(store, rest)?);
    }

    Ok(entries.into_iter().map(|(_, entry)| entry).collect())
}

/// Returns the index entries in the range, each with its database key.
fn scan(store: &dyn StateStore, range: Scan) -> Result<Vec<(Vec<u8>, AgeEntry)>, Error> {
    let records = store.scan(&range)?;
    records.into_iter().map(|(key, record)| Ok((key, decode(&record, "age of a value")?))).collect()
}

/// Reads the usage of a bucket, which is all zeros if it has never had rules.
pub(super) fn usage(store: &dyn StateStore, bucket: &[u8]) -> Result<BucketUsage, Error> {
    let stored_usage = store.peek(&usage_key(bucket), |record| decode(record, "size of a bucket"))?;
    Ok(stored_usage.transpose()?.unwrap_or_default())
}

impl AgeIndex {
    /// Whether the value that `key` got at `revision` is in the index already.
    fn contains(&self, key: &[u8], revision: Index) -> bool {
        revision > self.stored_rules.since
            || self.stored_rules.indexed_through.as_ref().is_none_or(|last| key <= &last[..])
    }
}

impl ApplyBatch<'_> {
    /// Whether the rules of the key's bucket forbid a value of this size.
    pub(super) fn overfills_bucket(
        &mut self,
        key: &[u8],
        old: Option<RecordHeader>,
        size: u64,
    ) -> Result<bool, Error> {
        Ok(self.grows_beyond(key, old, size, BucketRules::refuses_above)? || self.never_fits(key, size)?)
    }

    /// Whether replacing `old` by a value of `size` bytes would make the key's bucket grow, and leave it
    /// above the size that `limit` selects from its rules.
    pub(super) fn grows_beyond(
        &mut self,
        key: &[u8],
        old: Option<RecordHeader>,
        size: u64,
        limit: fn(&BucketRules) -> Option<u64>,
    ) -> Result<bool, Error> {
        let Some(age_index) = self.age_index_of(key)? else { return Ok(false) };
        let replaced_bytes =
            old.filter(|old| age_index.contains(key, old.meta.modified)).map_or(0, |old| old.meta.size);
        let bytes_after = age_index.usage.bytes.saturating_sub(replaced_bytes).saturating_add(size);
        Ok(size > replaced_bytes
            && limit(&age_index.stored_rules.rules).is_some_and(|max_bytes| bytes_after > max_bytes))
    }

    /// Whether `size` bytes alone exceed the size of a bucket that deletes its oldest values, so that storing
    /// them would empty it. Always false below feature level 5, where not all members would refuse them.
    pub(super) fn never_fits(&mut self, key: &[u8], size: u64) -> Result<bool, Error> {
        let max_bytes =
            self.age_index_of(key)?.and_then(|age_index| age_index.stored_rules.rules.deletes_above());
        let exceeds =
            max_bytes.is_some_and(|max_bytes| size > max_bytes) && !is_planted(Bug::OversizedValueStored);
        Ok(exceeds && features::level(self.store)? >= levels::OVERSIZED_VALUES)
    }

    /// Whether the current log entry has grown a bucket beyond the size above which it refuses values. The
    /// entry must be the only one of its batch.
    pub(super) fn has_overfilled_a_bucket(&self) -> Result<bool, Error> {
        for (name, age_index) in &self.age_indexes {
            let Some(AgeIndex { stored_rules, usage: new_usage }) = age_index else { continue };
            let grows = new_usage.bytes > usage(self.store, name)?.bytes;
            if grows
                && stored_rules.rules.refuses_above().is_some_and(|max_bytes| new_usage.bytes > max_bytes)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Adds a value that is being written or moved to the index, if its bucket has rules. With `inherited`,
    /// the value keeps its earlier age and position.
    pub(super) fn index_by_age(
        &mut self,
        key: &[u8],
        meta: Meta,
        ordinal: u16,
        inherited: Option<InheritedAge>,
    ) -> Result<(), Error> {
        if self.age_index_of(key)?.is_none() {
            return Ok(());
        }

        let now = self.now()?;
        let at =
            inherited.and_then(|inherited| inherited.at).unwrap_or(i64::try_from(now).unwrap_or(i64::MAX));
        let (revision, ordinal) = inherited.map_or((meta.modified, ordinal), |inherited| inherited.arrival);
        self.add_age_entry(AgeEntry { revision, key: key.to_vec(), size: meta.size, at }, ordinal)
    }

    /// Returns the [`AgeEntry::at`] that a value has in the index, or will get there; `None` if its bucket
    /// has no rules.
    pub(super) fn age_of(
        &mut self,
        key: &[u8],
        header: RecordHeader,
        written: Option<WallTime>,
    ) -> Result<Option<i64>, Error> {
        let Some(age_index) = self.age_index_of(key)? else { return Ok(None) };
        if !age_index.contains(key, header.meta.modified) {
            return Ok(Some(age_index.stored_rules.expiry_time_of(written)));
        }

        let bucket = bucket_record::bucket_of(key).expect("it has a list");
        let (revision, ordinal) = self.arrival(key, header.meta, header.ordinal)?;
        let entry = self.record_beside(key, &age_entry_key(bucket, revision, ordinal))?;
        Ok(Some(decode::<AgeEntry>(&entry.ok_or(Malformed("age of a value"))?, "age of a value")?.at))
    }

    /// Removes a value that is being replaced or deleted from the index, and from its bucket's usage.
    pub(super) fn unindex_age(&mut self, key: &[u8], header: RecordHeader) -> Result<(), Error> {
        let RecordHeader { meta, ordinal, .. } = header;
        let Some(age_index) =
            self.age_index_of(key)?.filter(|age_index| age_index.contains(key, meta.modified))
        else {
            return Ok(());
        };
        if is_planted(Bug::ReplacedStaysListed) {
            return Ok(());
        }

        age_index.usage.shrink(meta.size)?;
        let usage = encode(&age_index.usage);
        let bucket = bucket_record::bucket_of(key).expect("it has a list");
        let (revision, ordinal) = self.arrival(key, meta, ordinal)?;
        self.writes.push(Write::Delete(age_entry_key(bucket, revision, ordinal)));
        self.writes.push(Write::Put(usage_key(bucket), usage));
        Ok(())
    }

    /// Indexes the next page of the values from before the rules. The outcome is `Unchanged` if the index was
    /// complete already.
    pub(super) fn index_older_values(&mut self, name: &str) -> Result<ObjectOutcome, Error> {
        let Some(mut stored_rules) = bucket_record::read_rules(self.store, name.as_bytes())? else {
            return Ok(ObjectOutcome::NoBucket);
        };
        let Some(last) = stored_rules.indexed_through.take() else { return Ok(ObjectOutcome::Unchanged) };

        let prefix = [&[KEYS], name.as_bytes(), b"/"].concat();
        let start = if last.is_empty() { prefix.clone() } else { [&record_key(&last)[..], &[0]].concat() };
        let end = end_of_prefix(&prefix);
        let page = self.store.scan(&Scan { start, end, max_items: STEP_ITEMS, max_bytes: STEP_BYTES })?;

        for (key, record) in &page {
            let key = &key[1..];
            let Head { meta, metadata, ordinal, .. } = Head::decode(record)?;
            if meta.modified <= stored_rules.since {
                let at = stored_rules.expiry_time_of(metadata.map(|metadata| metadata.written));
                let (revision, ordinal) = self.arrival(key, meta, ordinal)?;
                self.add_age_entry(AgeEntry { revision, key: key.to_vec(), size: meta.size, at }, ordinal)?;
            }
        }

        // An empty page gives `None`, which marks the index as complete.
        stored_rules.indexed_through = page.last().map(|(key, _)| key[1..].to_vec());
        self.writes.push(bucket_record::put_rules(name.as_bytes(), &stored_rules));
        Ok(ObjectOutcome::Changed)
    }

    /// Deletes the values with these ascending revisions, skipping those that are gone already. Stops early
    /// after `RETIRE_WRITES_MAX` writes.
    pub(super) fn retire(
        &mut self,
        index: Index,
        name: &str,
        revisions: &[Index],
    ) -> Result<ObjectOutcome, Error> {
        let mut last = 0;
        let mut retired = Vec::new();
        let mut retired_through = 0;
        for revision in revisions.iter().copied() {
            if self.writes.len() >= RETIRE_WRITES_MAX {
                break;
            }
            if revision <= last {
                return Err(Malformed("list of revisions").into());
            }
            last = revision;

            for entry in self.entries_of_revision(name, revision)? {
                let header = self.header(&entry.key)?.ok_or(Malformed("age of a value"))?;
                if self.arrival(&entry.key, header.meta, header.ordinal)?.0 != revision {
                    return Err(Malformed("age of a value").into());
                }

                if let Some(age_index) = self.age_index_of(&entry.key)? {
                    age_index.usage.retired_values = age_index.usage.retired_values.saturating_add(1);
                    age_index.usage.retired_bytes =
                        age_index.usage.retired_bytes.saturating_add(header.meta.size);
                }
                self.remove(index, &entry.key, header, DeleteReason::Rule)?;
                retired.push((entry.key, header.meta.modified));
                retired_through = revision;
            }
        }

        if self.level()? >= levels::EVICTION_MARKS
            && retired_through > EVICTION_MARKS.get(self.store, name)?.unwrap_or(0)
        {
            self.writes.push(EVICTION_MARKS.put(name, &retired_through));
        }
        self.count_missed(&retired)?;
        Ok(if retired.is_empty() { ObjectOutcome::Unchanged } else { ObjectOutcome::Changed })
    }

    /// Returns the bucket's index entries with this revision: that of a single write, or those of a
    /// transaction.
    fn entries_of_revision(&self, name: &str, revision: Index) -> Result<Vec<AgeEntry>, Error> {
        let start = age_entry_key(name.as_bytes(), revision, 0);
        if let Some(one) = self.store.peek(&start, |record| decode(record, "age of a value"))? {
            return Ok(vec![one?]);
        }

        let end = end_of_prefix(&start);
        let entries = scan(self.store, Scan { start, end, max_items: usize::MAX, max_bytes: usize::MAX })?;
        Ok(entries.into_iter().map(|(_, entry)| entry).collect())
    }

    /// Writes the index entry, and adds its value to the bucket's usage.
    fn add_age_entry(&mut self, entry: AgeEntry, ordinal: u16) -> Result<(), Error> {
        let Some(age_index) = self.age_index_of(&entry.key)? else { return Ok(()) };
        age_index.usage.grow(entry.size)?;
        let usage = encode(&age_index.usage);
        let bucket = bucket_record::bucket_of(&entry.key).expect("it has a list");
        self.writes.push(Write::Put(age_entry_key(bucket, entry.revision, ordinal), encode(&entry)));
        self.writes.push(Write::Put(usage_key(bucket), usage));
        Ok(())
    }

    /// Returns the rules and the usage of the key's bucket, cached for this batch; `None` if the key is in no
    /// bucket with rules.
    pub(super) fn age_index_of(&mut self, key: &[u8]) -> Result<Option<&mut AgeIndex>, Error> {
        let Some(name) = bucket_record::bucket_of(key) else { return Ok(None) };
        if !self.age_indexes.contains_key(name) {
            let age_index = match bucket_record::read_rules(self.store, name)? {
                Some(stored_rules) => Some(AgeIndex { stored_rules, usage: usage(self.store, name)? }),
                None => None,
            };
            self.age_indexes.insert(name.to_vec(), age_index);
        }
        Ok(self.age_indexes.get_mut(name).and_then(Option::as_mut))
    }
}

impl BucketUsage {
    fn grow(&mut self, size: u64) -> Result<(), Malformed> {
        self.set_counts(self.values.checked_add(1), self.bytes.checked_add(size))
    }

    fn shrink(&mut self, size: u64) -> Result<(), Malformed> {
        self.set_counts(self.values.checked_sub(1), self.bytes.checked_sub(size))
    }

    /// Sets both counts. `None` stands for an overflow or underflow, which means that the state is damaged.
    fn set_counts(&mut self, values: Option<u64>, bytes: Option<u64>) -> Result<(), Malformed> {
        let (Some(values), Some(bytes)) = (values, bytes) else { return Err(Malformed("size of a bucket")) };
        self.values = values;
        self.bytes = bytes;
        Ok(())
    }
}

pub(super) fn usage_key(bucket: &[u8]) -> Vec<u8> {
    [&[AGES], bucket].concat()
}

/// Returns the database key of an index entry. `ordinal` is 0 outside a transaction; see `Record::ordinal`.
pub(super) fn age_entry_key(bucket: &[u8], revision: Index, ordinal: u16) -> Vec<u8> {
    let revision_key = [&usage_key(bucket)[..], b"/", &revision.to_be_bytes()].concat();
    if ordinal == 0 { revision_key } else { [&revision_key[..], &ordinal.to_be_bytes()].concat() }
}
