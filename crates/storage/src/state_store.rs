//! Storage of the state machine's data: ordered, atomic, and rebuilt from the log when lost.

use std::sync::Arc;

use raft::{Index, LogId};

use crate::{Error, SpaceReport};

/// An ordered map from bytes to bytes with atomic, unsynced batches.
///
/// Invariants that every engine keeps:
/// - a batch is visible completely or not at all, even after a crash;
/// - after a crash the state is that of an earlier batch: the last flushed one or a later one;
/// - `applied` is written with each batch and therefore always matches the data.
pub trait StateStore: Send + Sync + 'static {
    /// The log position that the visible state corresponds to.
    fn applied(&self) -> Result<LogId, Error>;

    /// The log position that would survive a power cut right now.
    fn applied_durable(&self) -> Result<LogId, Error>;

    /// Passes the key's value, if there is one, to `visit` without copying it.
    fn with_value(&self, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> Result<(), Error>;

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let mut copy = None;
        self.with_value(key, &mut |value| copy = Some(value.to_vec()))?;
        Ok(copy)
    }

    /// Like [`get`](StateStore::get), but a damaged value is an error even if the [`Fallback`](crate::Fallback) has
    /// a copy.
    fn get_local(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.get(key)
    }

    /// The pairs with keys in `start..end` (without `end`: to the last key), in byte order, until a limit of
    /// `scan` is reached. They come from one consistent view of the state.
    fn scan(&self, scan: &Scan) -> Result<Vec<Pair>, Error> {
        self.scan_joined(scan, &|_| None)
    }

    /// Like [`scan`](StateStore::scan). If `rest` finds in a value the key of another one, that value is appended to
    /// it, from the same view.
    fn scan_joined(&self, scan: &Scan, rest: &JoinKeyFn<'_>) -> Result<Vec<Pair>, Error>;

    /// Like [`scan`](StateStore::scan), in descending order: from the last key before `end` down to `start`.
    fn scan_reverse(&self, scan: &Scan) -> Result<Vec<Pair>, Error>;

    /// Applies all writes and sets `applied`, as one atomic batch.
    fn write(&self, writes: &[Write], applied: LogId) -> Result<(), Error>;

    /// Announces the size of a value that is about to be deleted unread, for the estimate of reclaimable space.
    fn expect_delete(&self, _key: &[u8], _size: u64) {}

    /// Makes everything written so far durable.
    fn flush(&self) -> Result<(), Error>;

    /// Makes everything up to `index` durable at least, and returns what is durable then. A state that has written
    /// that much by itself is left alone: a flush for its last few entries would add a small table.
    fn flush_up_to(&self, index: Index) -> Result<LogId, Error> {
        let durable = self.applied_durable()?;
        if durable.index >= index {
            return Ok(durable);
        }
        self.flush()?;
        self.applied_durable()
    }

    /// A frozen copy of this state, as [`StateGenerations::checkpoint`](crate::StateGenerations::checkpoint) makes it. Only a
    /// state that was opened as a generation can be copied.
    fn freeze(&self) -> Result<Arc<dyn StateStore>, Error> {
        panic!("a state without a home is copied");
    }

    /// Like [`freeze`](StateStore::freeze), but the copy can be written. That never changes this state.
    fn fork(&self) -> Result<Arc<dyn StateStore>, Error> {
        panic!("a state without a home is copied");
    }

    /// Returns an error once the engine has failed in the background. Cheap, as it is called every second.
    fn check(&self) -> Result<(), Error>;

    /// What was found damaged in the files of this state, by this process or an earlier one. Cheap.
    fn damage(&self) -> Option<String> {
        None
    }

    /// Marks the whole state as damaged, so that the next start replaces it.
    fn mark_damaged(&self, _detail: &str) {}

    /// The numbers of the files with values that are missing or truncated. Only reading all records shows which values
    /// those are.
    fn lost_files(&self) -> Vec<u64> {
        Vec::new()
    }

    /// Makes the following reads come from the disk instead of a cache.
    fn drop_caches(&self) {}

    /// Whether deleted and replaced values still take so much of the disk that
    /// [`reclaim_space`](StateStore::reclaim_space) is worth the writing. Cheap, as it is called every second.
    fn has_reclaimable_space(&self, _space: &SpaceReport) -> bool {
        false
    }

    /// What the copies from [`freeze`](StateStore::freeze) take on the disk. Cheap while there is none.
    fn frozen_size(&self) -> crate::FrozenSize {
        crate::FrozenSize::default()
    }

    /// An estimate of what [`reclaim_space`](StateStore::reclaim_space) frees, if it is running or worth running. Cheap,
    /// as it is called every second.
    fn reclaimable_bytes(&self, _space: &SpaceReport) -> u64 {
        0
    }

    /// How many bytes were deleted beyond those that were written since. `None` if the disk is too full to put off
    /// giving them back. Cheap, as it is called every second.
    fn deferrable_bytes(&self, _space: &SpaceReport) -> Option<u64> {
        None
    }

    /// Frees the space of deleted values. It may take minutes; the state stays usable meanwhile.
    fn reclaim_space(&self, _space: &SpaceReport) -> Result<(), Error> {
        Ok(())
    }
}

impl dyn StateStore + '_ {
    /// The result of `visit` on the key's value, which is not copied. `None` if there is no such key.
    pub fn peek<T>(&self, key: &[u8], visit: impl FnOnce(&[u8]) -> T) -> Result<Option<T>, Error> {
        let mut visit = Some(visit);
        let mut result = None;
        self.with_value(key, &mut |value| result = visit.take().map(|visit| visit(value)))?;
        Ok(result)
    }
}

/// Finds in a value the key of the one that continues it.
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
    /// Takes pairs until a limit is reached, and reads none beyond that.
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
