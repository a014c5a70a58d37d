//! Buckets: names under which HTTP, S3 and FTP clients see keys. A bucket consists of its own record with its
//! rules (`bucket_record`), its `age_index`, its `cors` rules and its `trash`. This module reads them as one
//! [`Bucket`], and applies the commands that change them.
//!
//! Invariants:
//! - a bucket is removed only while it has no keys;
//! - other clients need no bucket for the keys that they write. But if there is one, its rules hold for them.

use raft::Index;
use serde::{Deserialize, Serialize};
use storage::{Scan, StateStore, Write};

use super::{
    ApplyBatch, BucketUsage, CorsRule, KEYS, ObjectOutcome, PurgeCause, TRASHES_MAX, Trash, age_index,
    bucket_record::{
        BUCKET_NAME_MAX_BYTES, BUCKETS_MAX, BucketRules, StoredRules, bucket_key, bucket_of, decode,
        put_rules, read_rules,
    },
    encode, end_of_prefix, features,
    layout::BUCKETS,
    trash, trashes,
};
use crate::{Error, Malformed, WallTime};

/// A command that changes a bucket, its rules or its trash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BucketChange {
    Make {
        name: String,
        at: WallTime,
    },
    Remove {
        name: String,
    },
    /// Replaces the rules. `now` is the wall time of the node that was asked, for dating the existing values.
    SetRules {
        name: String,
        rules: BucketRules,
        now: WallTime,
    },
    /// Adds some of the values from before the rules to the age index.
    ListOlder {
        name: String,
    },
    /// Deletes the values with these ascending revisions, which the leader has chosen by the bucket's rules.
    Retire {
        name: String,
        revisions: Vec<Index>,
    },
    /// Replaces all CORS rules of the bucket.
    SetCors {
        name: String,
        rules: Vec<CorsRule>,
    },
    /// Sets how long the trash keeps its entries; 0 turns it off.
    SetTrash {
        name: String,
        keep_s: u64,
        /// If false, an existing longer time is kept.
        may_shorten: bool,
    },
    /// Deletes entries of the trash for good.
    Purge {
        name: String,
        ids: Vec<u64>,
        cause: PurgeCause,
    },
}

/// A bucket as readers see it, assembled from its records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bucket {
    pub name: String,
    /// When the bucket was created.
    pub made: WallTime,
    pub rules: BucketRules,
    /// `None` until the bucket has an age index, which its first rules or its first mirror start.
    pub usage: Option<BucketUsage>,
    /// Values from before the rules are still missing in `usage`, and in the age index.
    pub is_being_indexed: bool,
    /// How far eviction has come: the latest arrival, as a revision, among the values that the rules have deleted.
    /// Earlier values that are left were skipped, so the first value after this mark counts as the bucket's oldest.
    pub evicted_through: Index,
    pub trash: Option<Trash>,
}

/// All buckets, in order of their names.
pub fn buckets(store: &dyn StateStore) -> Result<Vec<Bucket>, Error> {
    let all = Scan {
        start: vec![BUCKETS],
        end: Some(vec![BUCKETS + 1]),
        max_items: BUCKETS_MAX,
        max_bytes: usize::MAX,
    };
    store.scan(&all)?.into_iter().map(|(key, record)| read_bucket(store, &key[1..], &record)).collect()
}

pub fn bucket(store: &dyn StateStore, name: &str) -> Result<Option<Bucket>, Error> {
    let record = store.get(&bucket_key(name.as_bytes()))?;
    record.map(|record| read_bucket(store, name.as_bytes(), &record)).transpose()
}

impl ApplyBatch<'_> {
    pub(super) fn change_buckets(
        &mut self,
        index: Index,
        change: BucketChange,
    ) -> Result<ObjectOutcome, Error> {
        match change {
            BucketChange::Make { name, at } => self.make_bucket(&name, at),
            BucketChange::Remove { name } => self.remove_bucket(&name),
            BucketChange::SetRules { name, rules, now } => self.set_rules(index, &name, rules, now),
            BucketChange::ListOlder { name } => self.index_older_values(&name),
            BucketChange::Retire { name, revisions } => self.retire(index, &name, &revisions),
            BucketChange::SetCors { name, rules } => match bucket(self.store, &name)? {
                Some(_) => self.replace_cors(&name, rules),
                None => Ok(ObjectOutcome::NoBucket),
            },
            BucketChange::SetTrash { name, keep_s, may_shorten } => self.set_trash(name, keep_s, may_shorten),
            BucketChange::Purge { name, ids, cause } => self.purge_trash(&name, &ids, cause),
        }
    }

    fn make_bucket(&mut self, name: &str, at: WallTime) -> Result<ObjectOutcome, Error> {
        if bucket(self.store, name)?.is_some() {
            return Ok(ObjectOutcome::Unchanged);
        }
        if name.len() > BUCKET_NAME_MAX_BYTES || buckets(self.store)?.len() >= BUCKETS_MAX {
            return Ok(ObjectOutcome::TooMany);
        }

        self.change_trash(name, |trash| trash.admin_rules = None)?;
        self.writes.push(Write::Put(bucket_key(name.as_bytes()), encode(&at)));
        Ok(ObjectOutcome::Changed)
    }

    /// Creates the bucket if it is missing. A new bucket gets the rules only if no keys exist under its name,
    /// because the rules might delete them.
    pub(super) fn make_bucket_with_rules_if_empty(
        &mut self,
        index: Index,
        name: &str,
        at: WallTime,
        rules: BucketRules,
    ) -> Result<ObjectOutcome, Error> {
        let outcome = self.make_bucket(name, at)?;
        if outcome == ObjectOutcome::Changed && !has_keys(self.store, name)? {
            let stored_rules =
                StoredRules { indexed_through: None, ..self.first_rules(index, at, rules, at)? };
            *self.writes.last_mut().expect("the bucket was just written") =
                put_rules(name.as_bytes(), &stored_rules);
        }
        Ok(outcome)
    }

    fn remove_bucket(&mut self, name: &str) -> Result<ObjectOutcome, Error> {
        let Some(bucket) = bucket(self.store, name)? else { return Ok(ObjectOutcome::NoBucket) };
        if has_keys(self.store, name)? {
            return Ok(ObjectOutcome::BucketNotEmpty);
        }

        self.writes.push(Write::Delete(bucket_key(name.as_bytes())));
        self.replace_cors(name, Vec::new())?;
        self.change_trash(name, |trash| trash.record_bucket_deletion(bucket.rules))?;
        if bucket.usage.is_some() {
            self.writes.push(Write::Delete(age_index::usage_key(name.as_bytes())));
        }
        if bucket.evicted_through > 0 {
            self.writes.push(age_index::EVICTION_MARKS.delete(name));
        }
        Ok(ObjectOutcome::Changed)
    }

    fn set_rules(
        &mut self,
        index: Index,
        name: &str,
        rules: BucketRules,
        now: WallTime,
    ) -> Result<ObjectOutcome, Error> {
        let Some(existing) = bucket(self.store, name)? else { return Ok(ObjectOutcome::NoBucket) };
        if existing.rules == rules {
            return Ok(ObjectOutcome::Unchanged);
        }

        let stored_rules = match read_rules(self.store, name.as_bytes())? {
            Some(stored_rules) => StoredRules { rules, ..stored_rules },
            None => self.first_rules(index, existing.made, rules, now)?,
        };
        self.writes.push(put_rules(name.as_bytes(), &stored_rules));

        let is_admin = self.origin.is_admin;
        self.change_trash(name, |trash| trash.update_admin_rules(existing.rules, rules, is_admin))?;
        Ok(ObjectOutcome::Changed)
    }

    /// Sets how long a bucket's trash keeps its entries, and creates the trash if needed; 0 turns it off.
    /// Without `may_shorten`, a longer time stays.
    fn set_trash(&mut self, name: String, keep_s: u64, may_shorten: bool) -> Result<ObjectOutcome, Error> {
        let mut trash = match self.trash_of(&name)? {
            Some(trash) => trash,
            None if bucket(self.store, &name)?.is_none() => return Ok(ObjectOutcome::NoBucket),
            None if keep_s == 0 => return Ok(ObjectOutcome::Unchanged),
            None if !self.free_trash_slot()? => return Ok(ObjectOutcome::TooMany),
            None => Trash { name, ..Trash::default() },
        };

        let before_s = trash.keep_s;
        if may_shorten {
            trash.keep_s = keep_s;
            trash.purged = None;
        } else {
            trash.keep_s = keep_s.max(before_s);
        }

        let outcome =
            if trash.keep_s == before_s { ObjectOutcome::Unchanged } else { ObjectOutcome::Changed };
        self.save_trash(trash)?;
        Ok(outcome)
    }

    /// Applies `change` to a bucket's trash and saves it. Does nothing if the bucket has no trash.
    fn change_trash(&mut self, name: &str, change: impl FnOnce(&mut Trash)) -> Result<(), Error> {
        if let Some(mut trash) = self.trash_of(name)? {
            change(&mut trash);
            self.save_trash(trash)?;
        }
        Ok(())
    }

    /// Makes room for another trash, if necessary by dropping an empty one of a deleted bucket. Returns false
    /// if there is no room.
    fn free_trash_slot(&mut self) -> Result<bool, Error> {
        let all = trashes(self.store)?;
        if all.len() < TRASHES_MAX {
            return Ok(true);
        }

        for trash in all {
            if trash.entries == 0 && bucket(self.store, &trash.name)?.is_none() {
                self.save_trash(Trash { keep_s: 0, ..trash })?;
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Purges entries of a bucket's trash. The outcome is `Unchanged` if there is no such trash.
    fn purge_trash(&mut self, name: &str, ids: &[u64], cause: PurgeCause) -> Result<ObjectOutcome, Error> {
        let Some(trash) = self.trash_of(name)? else { return Ok(ObjectOutcome::Unchanged) };
        let rules = bucket(self.store, name)?.map(|bucket| bucket.rules);
        self.purge(name, trash, rules, ids, cause)
    }

    /// Starts the age index of this key's bucket, as rules would. Returns false if there is no such bucket.
    pub(super) fn start_age_index(&mut self, index: Index, key: &[u8], now: WallTime) -> Result<bool, Error> {
        let name = bucket_of(key).and_then(|name| str::from_utf8(name).ok());
        let Some(existing) = name.map(|name| bucket(self.store, name)).transpose()?.flatten() else {
            return Ok(false);
        };

        if existing.usage.is_none() {
            let stored_rules = self.first_rules(index, existing.made, existing.rules, now)?;
            self.writes.push(put_rules(existing.name.as_bytes(), &stored_rules));
        }
        Ok(true)
    }

    /// Builds the record of a bucket that gets its first rules at `index`. None of its values is indexed yet.
    fn first_rules(
        &self,
        index: Index,
        made: WallTime,
        rules: BucketRules,
        now: WallTime,
    ) -> Result<StoredRules, Error> {
        Ok(StoredRules {
            made,
            rules,
            since: index,
            indexed_through: Some(Vec::new()),
            clock: now,
            expiry_time: i64::try_from(features::expiry_time(self.store)?).unwrap_or(i64::MAX),
            dates_since: self.oldest_bucket_time()?,
        })
    }

    /// Returns the earliest reliable creation time of any bucket, or the default if there is none. It dates
    /// the values without a time, because buckets and write times came with the same feature level.
    fn oldest_bucket_time(&self) -> Result<WallTime, Error> {
        let creation_times = buckets(self.store)?.into_iter().map(|bucket| bucket.made);
        Ok(creation_times.filter(|time| time.is_certain).min().unwrap_or_default())
    }
}

fn has_keys(store: &dyn StateStore, name: &str) -> Result<bool, Error> {
    let start = [&[KEYS], name.as_bytes(), b"/"].concat();
    let end = end_of_prefix(&start);
    Ok(!store.scan(&Scan { start, end, max_items: 1, max_bytes: usize::MAX })?.is_empty())
}

fn read_bucket(store: &dyn StateStore, name: &[u8], record: &[u8]) -> Result<Bucket, Error> {
    let text = String::from_utf8(name.to_vec()).map_err(|_| Malformed("bucket name"))?;
    let trash = trash(store, &text)?;

    Ok(match decode(record)? {
        Ok(stored_rules) => Bucket {
            evicted_through: age_index::EVICTION_MARKS.get(store, &text)?.unwrap_or(0),
            name: text,
            made: stored_rules.made,
            rules: stored_rules.rules,
            usage: Some(age_index::usage(store, name)?),
            is_being_indexed: stored_rules.indexed_through.is_some(),
            trash,
        },
        Err(made) => {
            let rules = BucketRules::default();
            Bucket {
                name: text,
                made,
                rules,
                usage: None,
                is_being_indexed: false,
                evicted_through: 0,
                trash,
            }
        }
    })
}
