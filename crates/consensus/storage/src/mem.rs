//! In-memory engines for simulations and tests, which can be crashed and broken at will. Log entries are
//! stored as the same bytes as on a disk.
//!
//! Clones share one "disk". So a test can keep a handle to a member's storage, crash or break it, and open
//! the same bytes again under a new member.

use std::{
    collections::{BTreeMap, btree_map::Range},
    ops::Bound,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use raft::{Batch, Entry, HardState, Index, Install, LogId, Terms};

use crate::{
    Error, Formation, JoinKeyFn, LogImage, LogStore, Pair, Scan, StateStore, Write,
    codec::{self, LogMeta},
    log_image::ImageReader,
    write_poison::WritePoison,
};

/// A log that survives [`MemLog::crash`] as a synced disk would.
#[derive(Clone, Debug)]
pub struct MemLog(Arc<Mutex<LogDisk>>);

/// A state that falls back to its last flush at [`MemState::crash`].
#[derive(Clone, Debug, Default)]
pub struct MemState(Arc<Mutex<StateDisk>>);

type Pairs = BTreeMap<Vec<u8>, Vec<u8>>;

/// The contents of a `MemLog`, all of which count as durable.
#[derive(Debug)]
struct LogDisk {
    formation: Formation,
    hard: HardState,
    generation: u64,
    terms: Terms,
    /// The encoded entries, by index.
    entries: BTreeMap<Index, Vec<u8>>,
    fault: FailableDisk,
}

/// The contents of a `MemState`, including the writes that are not flushed yet.
#[derive(Debug, Default)]
struct StateDisk {
    pairs: Pairs,
    applied: LogId,
    /// The applied position at the last flush, to which a crash falls back.
    flushed: LogId,
    /// The previous value of each key written since the last flush, oldest first, so that a crash can undo
    /// the writes.
    undo: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    was_flushed: bool,
    /// Whether this is a checkpoint, which must not be written.
    frozen: bool,
    fault: FailableDisk,
}

/// A disk that can be made to fail.
#[derive(Debug, Default)]
struct FailableDisk {
    broken: bool,
    poison: WritePoison,
}

impl FailableDisk {
    /// Simulates the outcome of a write: fails if the disk is broken, and then poisons all later writes.
    fn try_write(&self) -> Result<(), Error> {
        self.poison.run(|| {
            if self.broken {
                Err(Error::Engine { what: "cannot write", message: "simulated disk failure".into() })
            } else {
                Ok(())
            }
        })
    }
}

impl MemLog {
    /// Creates a log that holds only this formation.
    pub fn create(formation: &Formation) -> MemLog {
        MemLog(Arc::new(Mutex::new(LogDisk {
            formation: formation.clone(),
            hard: HardState::default(),
            generation: 0,
            terms: Terms::default(),
            entries: BTreeMap::new(),
            fault: FailableDisk::default(),
        })))
    }

    /// Simulates a power cut: everything persisted is still there, and a broken disk works again.
    pub fn crash(&self) {
        self.disk().fault = FailableDisk::default();
    }

    /// Makes every write fail, until the next crash.
    pub fn break_disk(&self) {
        self.disk().fault.broken = true;
    }

    fn disk(&self) -> MutexGuard<'_, LogDisk> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl LogStore for MemLog {
    fn load(&self, tail_bytes: usize) -> Result<LogImage, Error> {
        let disk = self.disk();
        let meta = LogMeta { generation: disk.generation, mark: disk.terms.mark() };
        let mut image =
            ImageReader::new(placeholder_path(), tail_bytes, disk.hard, meta, disk.formation.clone());
        for (index, bytes) in &disk.entries {
            image.push(codec::decode_entry(placeholder_path(), *index, bytes)?)?;
        }
        Ok(image.finish())
    }

    fn persist(&self, batches: &[Batch]) -> Result<(), Error> {
        let disk = &mut *self.disk();
        disk.fault.try_write()?;

        for batch in batches {
            disk.hard = batch.hard.unwrap_or(disk.hard);
            if let Some(Install { mark, generation }) = batch.install {
                let before = std::mem::replace(&mut disk.generation, generation);
                assert!(generation > before, "a snapshot of generation {generation} over {before}");
                disk.terms.install(mark);
            }
            if let Some(from) = batch.truncate {
                disk.terms.truncate(from);
            }
            for entry in &batch.entries {
                disk.terms.push(entry.id);
                disk.entries.insert(entry.id.index, codec::encode_entry(entry));
            }
            if let Some(cut) = batch.cut {
                disk.terms.cut(cut);
            }
        }

        // Cuts, truncations and snapshots have changed only `terms` so far.
        let live_indexes = disk.terms.mark().index + 1..=disk.terms.last();
        disk.entries.retain(|index, _| live_indexes.contains(index));
        Ok(())
    }

    fn entries(&self, first: Index, last: Index, max_bytes: usize) -> Result<Vec<Entry>, Error> {
        assert!(first <= last, "entries {first}..={last} asked for");
        let disk = self.disk();
        if first <= disk.terms.mark().index {
            return Err(Error::NotInLog { index: first });
        }

        let mut stored = disk.entries.range(first..);
        let mut entries: Vec<Entry> = Vec::new();
        let mut bytes = 0;
        for index in first..=last {
            let (_, encoded) = stored.next().ok_or(Error::NotInLog { index })?;
            let entry = codec::decode_entry(placeholder_path(), index, encoded)?;
            bytes += entry.size_bytes();
            if bytes > max_bytes && !entries.is_empty() {
                break;
            }
            entries.push(entry);
        }
        Ok(entries)
    }

    fn save_formation(&self, formation: &Formation) -> Result<(), Error> {
        let mut disk = self.disk();
        disk.fault.try_write()?;
        disk.formation = formation.clone();
        Ok(())
    }

    fn size_bytes(&self) -> u64 {
        self.disk().entries.values().map(|entry| entry.len() as u64).sum()
    }

    fn check(&self) -> Result<(), Error> {
        self.disk().fault.poison.check()
    }
}

impl MemState {
    /// Creates an empty state that has applied no entry.
    pub fn new() -> MemState {
        MemState::default()
    }

    /// Simulates a power cut: everything not flushed is lost, and a broken disk works again.
    pub fn crash(&self) {
        let disk = &mut *self.disk();
        for (key, before) in disk.undo.drain(..).rev() {
            match before {
                Some(value) => drop(disk.pairs.insert(key, value)),
                None => drop(disk.pairs.remove(&key)),
            }
        }

        disk.applied = disk.flushed;
        disk.fault = FailableDisk::default();
    }

    /// Returns a copy of the current state that panics when it is written or flushed.
    pub(crate) fn frozen(&self) -> MemState {
        let disk = self.disk();
        let pairs = disk.pairs.clone();
        let applied = disk.applied;
        MemState(Arc::new(Mutex::new(StateDisk {
            pairs,
            applied,
            flushed: applied,
            frozen: true,
            ..StateDisk::default()
        })))
    }

    /// Returns whether the state was ever flushed.
    pub(crate) fn was_flushed(&self) -> bool {
        self.disk().was_flushed
    }

    /// Makes every write and flush fail, until the next crash.
    pub fn break_disk(&self) {
        self.disk().fault.broken = true;
    }

    fn disk(&self) -> MutexGuard<'_, StateDisk> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl StateStore for MemState {
    fn applied(&self) -> Result<LogId, Error> {
        Ok(self.disk().applied)
    }

    fn applied_durable(&self) -> Result<LogId, Error> {
        Ok(self.disk().flushed)
    }

    fn with_value(&self, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> Result<(), Error> {
        if let Some(value) = self.disk().pairs.get(key) {
            visit(value);
        }
        Ok(())
    }

    fn scan_joined(&self, scan: &Scan, rest: &JoinKeyFn<'_>) -> Result<Vec<Pair>, Error> {
        let disk = self.disk();
        scan.collect(in_range(&disk.pairs, scan).map(|(key, value)| {
            let continuation = rest(value).and_then(|key| disk.pairs.get(&key));
            Ok((key.clone(), [&value[..], continuation.map_or(&[], Vec::as_slice)].concat()))
        }))
    }

    fn scan_reverse(&self, scan: &Scan) -> Result<Vec<Pair>, Error> {
        scan.collect(
            in_range(&self.disk().pairs, scan).rev().map(|(key, value)| Ok((key.clone(), value.clone()))),
        )
    }

    fn write(&self, writes: &[Write], applied: LogId) -> Result<(), Error> {
        let disk = &mut *self.disk();
        assert!(!disk.frozen, "a checkpoint is written to");
        disk.fault.try_write()?;

        disk.undo.extend(apply(&mut disk.pairs, writes.to_vec()));
        disk.applied = applied;
        Ok(())
    }

    fn flush(&self) -> Result<(), Error> {
        let mut disk = self.disk();
        assert!(!disk.frozen, "a checkpoint is flushed");
        disk.fault.try_write()?;

        disk.undo.clear();
        disk.flushed = disk.applied;
        disk.was_flushed = true;
        Ok(())
    }

    fn freeze(&self) -> Result<Arc<dyn StateStore>, Error> {
        Ok(Arc::new(self.frozen()))
    }

    fn fork(&self) -> Result<Arc<dyn StateStore>, Error> {
        let copy = self.frozen();
        copy.disk().frozen = false;
        Ok(Arc::new(copy))
    }

    fn check(&self) -> Result<(), Error> {
        self.disk().fault.poison.check()
    }
}

/// Returns all pairs in the key range of `scan`, ignoring its limits.
fn in_range<'a>(pairs: &'a Pairs, scan: &Scan) -> Range<'a, Vec<u8>, Vec<u8>> {
    // `range` panics if the end is before the start.
    let end = scan.end.as_ref().map_or(Bound::Unbounded, |end| Bound::Excluded(end.max(&scan.start)));
    pairs.range::<Vec<u8>, _>((Bound::Included(&scan.start), end))
}

/// Applies the writes in order. Returns each key with its previous value, or `None` if it had none.
fn apply(pairs: &mut Pairs, writes: Vec<Write>) -> Vec<(Vec<u8>, Option<Vec<u8>>)> {
    let apply_one = |write| match write {
        Write::Put(key, value) => (key.clone(), pairs.insert(key, value)),
        Write::Delete(key) => {
            let before = pairs.remove(&key);
            (key, before)
        }
    };
    writes.into_iter().map(apply_one).collect()
}

/// Returns the path that error messages show in place of a directory.
fn placeholder_path() -> &'static Path {
    Path::new("memory")
}

#[cfg(test)]
impl MemLog {
    /// Changes the stored bytes of an entry, as a faulty disk would.
    pub(crate) fn tamper(&self, index: Index, change: impl FnOnce(&mut Vec<u8>)) {
        change(self.disk().entries.get_mut(&index).unwrap());
    }

    /// Removes an entry, as a faulty disk would.
    pub(crate) fn lose(&self, index: Index) {
        self.disk().entries.remove(&index).unwrap();
    }
}
