//! Buckets: names under which HTTP, S3 and FTP clients see keys. The bucket `cams` has the keys that begin
//! with `cams/`. A bucket's *rules* limit the age and the total size of its values, using the `age_index`.
//!
//! Invariants:
//! - a bucket is removed only while it has no keys;
//! - other clients need no bucket for the keys that they write. But if there is one, its rules hold for them.

use raft::Index;
use serde::{Deserialize, Serialize};
use storage::{Scan, StateStore, Write};

use super::{
    ApplyBatch, CorsRule, KEYS, ObjectOutcome, PurgeCause, Trash, age_index, encode, end_of_prefix, features,
    layout::BUCKETS, trash,
};
use crate::{Error, Malformed, WallTime};

/// How many buckets a cluster can have.
pub const BUCKETS_MAX: usize = 1_000;
/// The maximum length of a bucket's name, as in S3.
pub const BUCKET_NAME_MAX_BYTES: usize = 63;

/// The format of a bucket without rules, whose record is only its creation time.
const FORMAT: u8 = 1;
/// The format of a bucket with rules, whose record is `StoredRules` (level 2).
const RULES_FORMAT: u8 = 2;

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
    pub trash: Option<Trash>,
}

/// How long a bucket keeps its values, and how large it may grow. `None` means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketRules {
    /// Values that were written longer ago are deleted.
    pub keep_s: Option<u64>,
    pub max_bytes: Option<u64>,
    pub when_full: WhenFull,
}

/// What happens when a bucket has reached its size, or the disks of the cluster are full.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum WhenFull {
    /// New values are refused.
    #[default]
    Refuse,
    DeleteOldest,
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

/// The rules of a bucket as stored, and what is needed to date values from before them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoredRules {
    pub made: WallTime,
    pub rules: BucketRules,
    /// The entry that gave the bucket its first rules. Later values are listed by age when they are written.
    pub since: Index,
    /// The key up to which older values are in the age index: empty at first, and `None` once all are.
    pub indexed_through: Option<Vec<u8>>,
    /// The wall time at which the bucket got its first rules.
    pub clock: WallTime,
    /// The expiry time at the same moment. The pair converts wall times into expiry times.
    pub expiry_time: i64,
    /// The write time that is assumed for values without a reliable one.
    pub dates_since: WallTime,
}

impl BucketRules {
    /// The size above which the bucket refuses values.
    pub fn refuses_above(&self) -> Option<u64> {
        if self.when_full == WhenFull::Refuse { self.max_bytes } else { None }
    }

    /// The size above which the bucket deletes its oldest values.
    pub fn deletes_above(&self) -> Option<u64> {
        if self.when_full == WhenFull::DeleteOldest { self.max_bytes } else { None }
    }

    /// Whether these rules can delete any value.
    pub fn deletes(&self) -> bool {
        self.keep_s.is_some() || self.when_full == WhenFull::DeleteOldest
    }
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

/// Returns the part of the key before its first slash, without checking that such a bucket exists. `None` if
/// there is no slash, or if that part is too long for a name or not UTF-8, which saves many keys a lookup.
pub fn bucket_of(key: &[u8]) -> Option<&[u8]> {
    let start = &key[..key.len().min(BUCKET_NAME_MAX_BYTES + 1)];
    let name = &key[..memchr::memchr(b'/', start)?];
    std::str::from_utf8(name).is_ok().then_some(name)
}

/// The rules that hold for a key; the default ones if it is in no bucket.
pub fn rules_of(store: &dyn StateStore, key: &[u8]) -> Result<BucketRules, Error> {
    let Some(name) = bucket_of(key) else { return Ok(BucketRules::default()) };
    Ok(read_rules(store, name)?.map(|stored_rules| stored_rules.rules).unwrap_or_default())
}

/// Whether the key is in an existing bucket.
pub fn has_bucket(store: &dyn StateStore, key: &[u8]) -> Result<bool, Error> {
    let Some(name) = bucket_of(key) else { return Ok(false) };
    Ok(store.peek(&bucket_key(name), |_| ())?.is_some())
}

/// The rules of a bucket, if it has any.
pub(super) fn read_rules(store: &dyn StateStore, name: &[u8]) -> Result<Option<StoredRules>, Error> {
    Ok(store.peek(&bucket_key(name), |record| decode(record).map(Result::ok))?.transpose()?.flatten())
}

pub(super) fn put_rules(name: &[u8], stored_rules: &StoredRules) -> Write {
    Write::Put(bucket_key(name), super::formats::encode_as(RULES_FORMAT, stored_rules))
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
            BucketChange::Purge { name, ids, cause } => self.purge(&name, &ids, cause),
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

fn bucket_key(name: &[u8]) -> Vec<u8> {
    [&[BUCKETS], name].concat()
}

fn read_bucket(store: &dyn StateStore, name: &[u8], record: &[u8]) -> Result<Bucket, Error> {
    let text = String::from_utf8(name.to_vec()).map_err(|_| Malformed("bucket name"))?;
    let trash = trash(store, &text)?;

    Ok(match decode(record)? {
        Ok(stored_rules) => Bucket {
            name: text,
            made: stored_rules.made,
            rules: stored_rules.rules,
            usage: Some(age_index::usage(store, name)?),
            is_being_indexed: stored_rules.indexed_through.is_some(),
            trash,
        },
        Err(made) => {
            let rules = BucketRules::default();
            Bucket { name: text, made, rules, usage: None, is_being_indexed: false, trash }
        }
    })
}

/// Decodes a bucket's record. The inner `Err` is no failure: it is the creation time of a bucket without
/// rules.
fn decode(record: &[u8]) -> Result<Result<StoredRules, WallTime>, Malformed> {
    let decoded = match record.split_first() {
        Some((&FORMAT, body)) => postcard::take_from_bytes(body).map(|(made, rest)| (Err(made), rest)),
        Some((&RULES_FORMAT, body)) => {
            postcard::take_from_bytes(body).map(|(stored_rules, rest)| (Ok(stored_rules), rest))
        }
        _ => return Err(Malformed("bucket of an unknown format")),
    };

    match decoded {
        Ok((bucket, [])) => Ok(bucket),
        _ => Err(Malformed("bucket")),
    }
}
