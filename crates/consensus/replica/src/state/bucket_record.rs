//! The record of a bucket, which has its creation time and its *rules*: the limits on the age and the total
//! size of its values. The bucket `cams` has the keys that begin with `cams/`.
//!
//! `buckets` creates, changes and removes buckets, and reads them together with their usage and their trash.

use raft::Index;
use serde::{Deserialize, Serialize};
use storage::{StateStore, Write};

use super::layout::BUCKETS;
use crate::{Error, Malformed, WallTime};

/// How many buckets a cluster can have.
pub const BUCKETS_MAX: usize = 1_000;
/// The maximum length of a bucket's name, as in S3.
pub const BUCKET_NAME_MAX_BYTES: usize = 63;

/// The format of a bucket without rules, whose record is only its creation time.
const FORMAT: u8 = 1;
/// The format of a bucket with rules, whose record is `StoredRules` (level 2).
const RULES_FORMAT: u8 = 2;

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

impl StoredRules {
    /// Estimates the expiry time at which a value from before the rules was written, from its wall time.
    /// Without reliable clocks, the value counts as written when the bucket got its rules.
    pub(super) fn expiry_time_of(&self, written: Option<WallTime>) -> i64 {
        let written = written.filter(|written| written.is_certain).unwrap_or(self.dates_since);
        let age_ms = if self.clock.is_certain && written.is_certain {
            self.clock.ms.saturating_sub(written.ms)
        } else {
            0
        };
        self.expiry_time.saturating_sub_unsigned(age_ms / 1_000)
    }
}

/// Returns the part of the key before its first slash, without checking that such a bucket exists. `None` if
/// there is no slash, or if that part is too long for a name or not UTF-8, which saves many keys a lookup.
pub fn bucket_of(key: &[u8]) -> Option<&[u8]> {
    let start = &key[..key.len().min(BUCKET_NAME_MAX_BYTES + 1)];
    let name = &key[..memchr::memchr(b'/', start)?];
    std::str::from_utf8(name).is_ok().then_some(name)
}

/// Returns whether two keys begin with the same bucket name.
pub fn is_same_bucket(one: &[u8], other: &[u8]) -> bool {
    bucket_of(one).is_some_and(|name| bucket_of(other) == Some(name))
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

pub(super) fn bucket_key(name: &[u8]) -> Vec<u8> {
    [&[BUCKETS], name].concat()
}

/// Decodes a bucket's record. The inner `Err` is no failure: it is the creation time of a bucket without
/// rules.
pub(super) fn decode(record: &[u8]) -> Result<Result<StoredRules, WallTime>, Malformed> {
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
