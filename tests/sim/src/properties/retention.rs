//! A model of the bucket's rules: which writes they refuse, and which values they may delete. It computes
//! each answer from all keys, whereas the state machine keeps lists and counts.

use std::collections::BTreeMap;

use replica::state::{BucketChange, BucketRules, ObjectOutcome, Record, WhenFull};

/// The rules of the only bucket that has keys.
#[derive(Clone, Debug)]
pub struct Retention {
    rules: BucketRules,
    /// The entry that gave the bucket its first rules.
    since: u64,
    /// The last key that `ListOlder` has reached. Values from before the rules count only up to this key.
    /// `None` once the listing is finished and all of them count.
    counted_through: Option<Vec<u8>>,
}

type Keys = BTreeMap<Vec<u8>, Record>;

pub fn is_in_bucket(key: &[u8]) -> bool {
    key.starts_with(b"a/")
}

impl Retention {
    /// Applies `SetRules` or `ListOlder`, and returns the expected outcome. The first rules create
    /// `retention`.
    pub fn change(
        retention: &mut Option<Retention>,
        index: u64,
        change: &BucketChange,
        keys: &Keys,
    ) -> ObjectOutcome {
        match (change, retention) {
            (BucketChange::SetRules { rules, .. }, known) => {
                if known.as_ref().map_or(BucketRules::default(), |known| known.rules) == *rules {
                    return ObjectOutcome::Unchanged;
                }
                let new = Retention { rules: *rules, since: index, counted_through: Some(Vec::new()) };
                known.get_or_insert(new).rules = *rules;
                ObjectOutcome::Changed
            }
            (BucketChange::ListOlder { .. }, None) => ObjectOutcome::NoBucket,
            (BucketChange::ListOlder { .. }, Some(known)) => match known.counted_through.take() {
                None => ObjectOutcome::Unchanged,
                Some(last) => {
                    // One step is enough for all keys of a run. The next one finds that there are no more.
                    let last_key = keys.keys().rfind(|key| is_in_bucket(key) && **key > last);
                    known.counted_through = last_key.cloned();
                    ObjectOutcome::Changed
                }
            },
            (other, _) => unreachable!("no client asks for {other:?}"),
        }
    }

    /// Whether a value counts towards the bucket's size, and may be deleted by its rules.
    pub fn counts(&self, key: &[u8], record: &Record) -> bool {
        let is_counted = self.counted_through.as_ref().is_none_or(|last| key <= &last[..]);
        is_in_bucket(key) && (record.modified > self.since || is_counted)
    }

    /// Whether the bucket refuses a transaction, because it would grow and end up above its limit.
    pub fn refuses_change(&self, before: &Keys, after: &Keys) -> bool {
        let size = |keys: &Keys| {
            let counted = keys.iter().filter(|(key, record)| self.counts(key, record));
            counted.map(|(_, record)| record.value.size()).sum::<u64>()
        };
        self.rules.refuses_above().is_some_and(|limit| size(after) > size(before).max(limit))
    }

    /// Whether one entry's `bytes` exceed the whole limit of a bucket that deletes its oldest values. Such an
    /// entry is refused from feature level 5 on.
    pub fn never_fits(&self, level: u32, bytes: u64) -> bool {
        let BucketRules { max_bytes, when_full, .. } = self.rules;
        level >= 5 && when_full == WhenFull::DeleteOldest && max_bytes.is_some_and(|limit| bytes > limit)
    }

    /// Whether the bucket refuses a value of this size, because it would grow and end up above its limit. A
    /// restore from the trash (`is_undelete`) is refused even by a bucket that deletes its oldest values.
    pub fn refuses(&self, keys: &Keys, key: &[u8], size: u64, is_undelete: bool) -> bool {
        let limit = if is_undelete { self.rules.max_bytes } else { self.rules.refuses_above() };
        let Some(limit) = limit else { return false };
        if !is_in_bucket(key) {
            return false;
        }

        let counted = keys.iter().filter(|(key, record)| self.counts(key, record));
        let (mut other_bytes, mut replaced_bytes) = (0, 0);
        for (other, record) in counted {
            if other == key {
                replaced_bytes += record.value.size();
            } else {
                other_bytes += record.value.size();
            }
        }
        size > replaced_bytes && other_bytes + size > limit
    }
}
