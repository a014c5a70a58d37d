//! Transactions: if all conditions hold, all writes take effect, in one entry; otherwise none does.

use std::collections::BTreeMap;

use raft::{
    Index,
    planted::{Bug, is_planted},
};
use serde::{Deserialize, Serialize};

use super::{
    ApplyBatch, DeleteReason, HeadValue, NewValue, ObjectOutcome, Outcome, bucket_record::bucket_of, head,
};
use crate::{Error, INLINE_VALUE_MAX_BYTES, Key, Metadata, Value};

/// How many conditions a transaction can have, and how many writes.
pub const TRANSACTION_KEYS_MAX: usize = 128;
/// The size limit of a transaction's keys and values together. The headers count once for each write.
pub const TRANSACTION_MAX_BYTES: usize = 1 << 20;

/// A valid transaction. Deserializing checks the same limits as `Transaction::new`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "UncheckedTransaction")]
pub struct Transaction {
    conditions: Vec<(Key, Check)>,
    writes: Vec<(Key, TransactionWrite)>,
    /// The metadata that every written value gets.
    metadata: Metadata,
}

/// A condition on one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Check {
    Absent,
    Present,
    /// The key has this modify revision.
    Revision(u64),
    /// The key has exactly this value. A value that is stored as a blob never matches.
    Value(Vec<u8>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransactionWrite {
    Put {
        value: Vec<u8>,
        /// The expiry time at which the key is deleted.
        expires: Option<u64>,
    },
    /// Has no effect on a key that does not exist.
    Delete,
}

/// Why a transaction is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTransaction {
    #[error("the transaction writes nothing, but must write at least one key")]
    Empty,
    #[error(
        "the transaction is too long: it must have at most {TRANSACTION_KEYS_MAX} conditions \
         and as many writes"
    )]
    TooMany,
    #[error("the transaction is too large: its keys and values must have at most {} MiB together",
            TRANSACTION_MAX_BYTES >> 20)]
    TooLarge,
    #[error("a value is too large: in a transaction, it must have at most {} KiB", INLINE_VALUE_MAX_BYTES >> 10)]
    ValueTooLarge,
    #[error("a key is written twice, but a transaction must write each key once")]
    KeyTwice,
}

/// The fields of a transaction that nobody has checked yet.
#[derive(Deserialize)]
struct UncheckedTransaction {
    conditions: Vec<(Key, Check)>,
    writes: Vec<(Key, TransactionWrite)>,
    metadata: Metadata,
}

impl TryFrom<UncheckedTransaction> for Transaction {
    type Error = InvalidTransaction;

    fn try_from(unchecked: UncheckedTransaction) -> Result<Transaction, InvalidTransaction> {
        Transaction::new(unchecked.conditions, unchecked.writes, unchecked.metadata)
    }
}

impl Transaction {
    pub fn new(
        conditions: Vec<(Key, Check)>,
        writes: Vec<(Key, TransactionWrite)>,
        metadata: Metadata,
    ) -> Result<Transaction, InvalidTransaction> {
        if writes.is_empty() {
            return Err(InvalidTransaction::Empty);
        }
        if conditions.len().max(writes.len()) > TRANSACTION_KEYS_MAX {
            return Err(InvalidTransaction::TooMany);
        }

        let mut keys: Vec<&Key> = writes.iter().map(|(key, _)| key).collect();
        keys.sort_unstable();
        if keys.windows(2).any(|pair| pair[0] == pair[1]) {
            return Err(InvalidTransaction::KeyTwice);
        }

        let transaction = Transaction { conditions, writes, metadata };
        if transaction.values().any(|value| value.len() > INLINE_VALUE_MAX_BYTES) {
            return Err(InvalidTransaction::ValueTooLarge);
        }
        let headers = transaction.metadata.headers_bytes().saturating_mul(transaction.writes.len());
        if transaction.bytes().saturating_add(headers) > TRANSACTION_MAX_BYTES {
            return Err(InvalidTransaction::TooLarge);
        }
        Ok(transaction)
    }

    pub fn writes(&self) -> &[(Key, TransactionWrite)] {
        &self.writes
    }

    /// The expiry times of the values that have one.
    pub fn expiries_mut(&mut self) -> impl Iterator<Item = &mut u64> {
        self.writes.iter_mut().filter_map(|(_, write)| match write {
            TransactionWrite::Put { expires, .. } => expires.as_mut(),
            TransactionWrite::Delete => None,
        })
    }

    pub fn conditions(&self) -> &[(Key, Check)] {
        &self.conditions
    }

    pub fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    pub(crate) fn adds_data(&self) -> bool {
        self.writes.iter().any(|(_, write)| matches!(write, TransactionWrite::Put { .. }))
    }

    /// Returns all values that the transaction compares or writes.
    fn values(&self) -> impl Iterator<Item = &[u8]> {
        let compared = self.conditions.iter().filter_map(|(_, check)| match check {
            Check::Value(value) => Some(&value[..]),
            _ => None,
        });
        let written = self.writes.iter().filter_map(|(_, write)| match write {
            TransactionWrite::Put { value, .. } => Some(&value[..]),
            TransactionWrite::Delete => None,
        });
        compared.chain(written)
    }

    /// Returns the total size of the keys and values in the conditions and writes.
    fn bytes(&self) -> usize {
        let compared = self.conditions.iter().map(|(key, _)| key);
        let keys = compared.chain(self.writes.iter().map(|(key, _)| key));
        keys.map(|key| key.as_bytes().len()).sum::<usize>() + self.values().map(<[u8]>::len).sum::<usize>()
    }
}

impl ApplyBatch<'_> {
    pub(super) fn transact(&mut self, index: Index, transaction: Transaction) -> Result<Outcome, Error> {
        for (condition, (key, check)) in (0..).zip(&transaction.conditions) {
            if !self.check_holds(key, check)? {
                return Ok(Outcome::ConditionFailed { condition });
            }
        }

        // A bucket's rules delete the values of one revision together, so they must fit together.
        let mut bytes_per_bucket: BTreeMap<Option<&[u8]>, u64> = BTreeMap::new();
        for (key, write) in &transaction.writes {
            if let TransactionWrite::Put { value, .. } = write {
                let bytes = bytes_per_bucket.entry(bucket_of(key.as_bytes())).or_default();
                *bytes += value.len() as u64;
                if self.never_fits(key.as_bytes(), *bytes)? {
                    return Ok(Outcome::Object(ObjectOutcome::BucketFull));
                }
            }
        }

        let lengths_before = (self.writes.len(), self.changes.keys.len(), self.released.len());
        self.trash.is_bypassed = is_planted(Bug::TransactionBypassesTrash);
        for (ordinal, (key, write)) in (1..).zip(transaction.writes) {
            let old = self.header(key.as_bytes())?;
            match write {
                TransactionWrite::Put { value, expires } => {
                    let value = Value::Inline(value);
                    let metadata = Some(transaction.metadata.clone());
                    self.replace(
                        key.as_bytes(),
                        old,
                        NewValue { ordinal, ..NewValue::of(index, value, expires, metadata) },
                    )?;
                }
                TransactionWrite::Delete => {
                    if let Some(header) = old {
                        self.remove(index, key.as_bytes(), header, DeleteReason::Asked)?;
                    }
                }
            }
            if is_planted(Bug::HalfTransaction) {
                break;
            }
        }

        // Only the total counts: one write may free the space that another one needs.
        if self.has_overfilled_a_bucket()? {
            if !is_planted(Bug::RefusedTransactionStays) {
                self.undo(lengths_before);
            }
            return Ok(Outcome::Object(ObjectOutcome::BucketFull));
        }
        Ok(Outcome::Committed { revision: index })
    }

    fn check_holds(&self, key: &Key, check: &Check) -> Result<bool, Error> {
        let header = self.header(key.as_bytes())?;
        Ok(match check {
            Check::Absent => header.is_none(),
            Check::Present => header.is_some(),
            Check::Revision(revision) => header.is_some_and(|header| header.meta.modified == *revision),
            Check::Value(value) => match head(self.store, key.as_bytes())?.map(|head| head.value) {
                Some(HeadValue::Whole(Value::Inline(stored))) => stored == *value,
                // Applying must not depend on a value that every disk may have damaged.
                Some(HeadValue::Hash(stored)) => blake3::hash(value) == stored,
                _ => false,
            },
        })
    }

    /// Rolls the transaction back, by truncating the batch's lists to their earlier lengths. The caches can
    /// simply be cleared, because a transaction is the only entry of its batch.
    fn undo(&mut self, (writes, changes, released): (usize, usize, usize)) {
        self.writes.truncate(writes);
        self.changes.keys.truncate(changes);
        self.released.truncate(released);
        self.age_indexes.clear();
        self.pictures.clear();
        self.sharers.clear();
        self.trash = Default::default();
    }
}
