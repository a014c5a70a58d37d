//! Storage of the state machine's data: ordered, atomic, and rebuilt from the log when lost.

use std::sync::Arc;

use raft::{Index, LogId};

use crate::{Error, SpaceReport};

/// A value below this size counts as reclaimable space only if [`StateStore::expect_delete`] announces its deletion.
pub const COUNTED_MIN_BYTES: u64 = 1 << 10;

/// An ordered map from bytes to bytes with atomic, unsynced batches.
///
/// Invariants that every engine keeps:
/// - a batch is visible completely or not at all, even after a crash;
/// - after a crash the state is that of an earlier batch: the last flushed one or a later one;
/// - `applied` is written with each batch and therefore always matches the data.
pub trait StateStore: Send + Sync + 'static {
    /// Returns the log position that the visible state corresponds to.
    fn applied(&self) -> Result<LogId, Error>;

    /// Returns the log position that would survive a power cut right now.
    fn applied_durable(&self) -> Result<LogId, Error>;

    /// Passes the key's value, if there is one, to `visit` without copying it.
    fn with_value(&self, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> Result<(), Error>;

    /// Returns a copy of the key's value, or `None` if there is no such key.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let mut copy = None;
        self.with_value(key, &mut |value| copy = Some(value.to_vec()))?;
        Ok(copy)
    }

    /// Like [`with_value`](StateStore::with_value), but only if memory has the answer: it reads no disk, asks no
    /// peer and records no damage. Returns false, without calling `visit`, if the answer is unknown.
    fn with_cached_value(&self, _key: &[u8], _visit: &mut dyn FnMut(&[u8])) -> bool {
        false
    }

    /// Like [`get`](StateStore::get), but a damaged value is an error even if the
    /// [`Fallback`](crate::Fallback) has a copy.
    fn get_local(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.get(key)
    }

    /// Returns the pairs in the key range of `scan`, in byte order, until one of its limits is reached. The
    /// pairs come from one consistent view of the state.
    fn scan(&self, scan: &Scan) -> Result<Vec<Pair>, Error> {
        self.scan_joined(scan, &|_| None)
    }

    /// Like [`scan`](StateStore::scan), but joins values that are stored in two records. If `rest` returns a
    /// key for a value, that key's value is read from the same view and appended.
    fn scan_joined(&self, scan: &Scan, rest: &JoinKeyFn<'_>) -> Result<Vec<Pair>, Error>;

    /// Like [`scan`](StateStore::scan), in descending order: from the last key before `end` down to `start`.
    fn scan_reverse(&self, scan: &Scan) -> Result<Vec<Pair>, Error>;

    /// Applies all writes and sets `applied`, as one atomic batch.
    fn write(&self, writes: &[Write], applied: LogId) -> Result<(), Error>;

    /// Announces the size of a value that is about to be deleted without being read, for the estimate of
    /// reclaimable space. It counts whatever its size.
    fn expect_delete(&self, _key: &[u8], _size: u64) {}

    /// Makes everything written so far durable.
    fn flush(&self) -> Result<(), Error>;

    /// Flushes unless the state is already durable up to `index`, and returns the durable position. A
    /// needless flush would add a small table for the last few entries.
    fn flush_up_to(&self, index: Index) -> Result<LogId, Error> {
        let durable = self.applied_durable()?;
        if durable.index >= index {
            return Ok(durable);
        }

        self.flush()?;
        self.applied_durable()
    }

    /// Returns a read-only copy of this state, like
    /// [`StateGenerations::checkpoint`](crate::StateGenerations::checkpoint). A state on a disk panics unless
    /// it was opened as a generation.
    fn freeze(&self) -> Result<Arc<dyn StateStore>, Error> {
        panic!("a state without a home is copied");
    }

    /// Like [`freeze`](StateStore::freeze), but the copy can be written, without changing this state.
    fn fork(&self) -> Result<Arc<dyn StateStore>, Error> {
        panic!("a state without a home is copied");
    }

    /// Returns an error once the engine has failed in the background. Cheap, as it is called every second.
    fn check(&self) -> Result<(), Error>;

    /// Describes the damage that this process or an earlier one has found in the files of this state. `None`
    /// if no damage is known. Cheap.
    fn damage(&self) -> Option<String> {
        None
    }

    /// Marks the whole state as damaged, so that the next start replaces it.
    fn mark_damaged(&self, _detail: &str) {}

    /// Returns the file numbers of the value files that are missing or truncated. Only reading all records
    /// shows which values are affected.
    fn lost_files(&self) -> Vec<u64> {
        Vec::new()
    }

    /// Makes the following reads come from the disk instead of a cache.
    fn drop_caches(&self) {}

    /// Returns whether deleted and replaced values take so much of the disk that
    /// [`reclaim_space`](StateStore::reclaim_space) is worth its writes. Cheap, as it is called every second.
    fn has_reclaimable_space(&self, _space: &SpaceReport) -> bool {
        false
    }

    /// Returns the disk space that the copies from [`freeze`](StateStore::freeze) take. Cheap while there is
    /// no copy.
    fn frozen_size(&self) -> crate::FrozenSize {
        crate::FrozenSize::default()
    }

    /// Estimates how many bytes [`reclaim_space`](StateStore::reclaim_space) will free; 0 unless it is
    /// running or worth running. Cheap, as it is called every second.
    fn reclaimable_bytes(&self, _space: &SpaceReport) -> u64 {
        0
    }

    /// Returns how many deleted bytes can wait to be reclaimed: those that exceed the bytes written since.
    /// `None` if the disk is too full to wait. Cheap, as it is called every second.
    fn deferrable_bytes(&self, _space: &SpaceReport) -> Option<u64> {
        None
    }

    /// Frees the space of deleted values. It may take minutes; the state stays usable meanwhile.
    fn reclaim_space(&self, _space: &SpaceReport) -> Result<(), Error> {
        Ok(())
    }
}

impl dyn StateStore + '_ {
    /// Calls `visit` on the key's value without copying it, and returns the result. `None` if there is no
    /// such key.
    pub fn peek<T>(&self, key: &[u8], visit: impl FnOnce(&[u8]) -> T) -> Result<Option<T>, Error> {
        let mut visit = Some(visit);
        let mut result = None;
        self.with_value(key, &mut |value| result = visit.take().map(|visit| visit(value)))?;
        Ok(result)
    }
}

/// Given a value, returns the key under which its rest is stored, or `None` if there is nothing to append.
pub type JoinKeyFn<'a> = dyn Fn(&[u8]) -> Option<Vec<u8>> + 'a;

/// A key and its value.
pub type Pair = (Vec<u8>, Vec<u8>);

/// One change of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    Put(Vec<u8>, Vec<u8>),
    Delete(Vec<u8>),
}

/// A bounded range read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scan {
    /// First key, included.
    pub start: Vec<u8>,
    /// First key after the range; `None` to read to the last key.
    pub end: Option<Vec<u8>>,
    pub max_items: usize,
    /// Stop once keys and values together exceed this; the item that crosses it is included.
    pub max_bytes: usize,
}

impl Scan {
    /// Collects `pairs` until `max_items` or `max_bytes` is reached, and reads none beyond that. The caller
    /// restricts `pairs` to the key range.
    pub fn collect(&self, mut pairs: impl Iterator<Item = Result<Pair, Error>>) -> Result<Vec<Pair>, Error> {
        let mut page = Vec::new();
        let mut bytes = 0;
        while page.len() < self.max_items
            && bytes <= self.max_bytes
            && let Some((key, value)) = pairs.next().transpose()?
        {
            bytes += key.len() + value.len();
            page.push((key, value));
        }
        Ok(page)
    }
}
