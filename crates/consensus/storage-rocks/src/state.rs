//! The state in RocksDB, without a write-ahead log: a crash falls back to the last flush, and the Raft log
//! supplies the rest.
//!
//! Everything is in ONE column family, so that a flush is atomic and the applied position always matches the
//! data. Keys from callers get the prefix `d`, which keeps them apart from the keys used here:
//!
//! | key | value |
//! |---|---|
//! | `a` | applied position |
//! | `b` | how much space deleted values still take; may be absent |
//! | `d` + key | the caller's value |

use std::{
    collections::BTreeSet,
    fs,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
};

use raft::LogId;
use rocksdb::{
    ReadOptions, ReadTier, WriteBatch, WriteOptions,
    properties::{CUR_SIZE_ALL_MEM_TABLES, TOTAL_SST_FILES_SIZE},
};
use storage::{Error, JoinKeyFn, Pair, Scan, SpaceMonitor, SpaceReport, StateStore, Write, engine};

use crate::{
    APPLIED_KEY, DAMAGED, DATA_PREFIX, Database, DatabaseSizes, KeyHash, RocksTuning,
    cursor::{Cursor, Direction},
    damaged_values::{NoCopies, SharedFallback, SnapshotView, is_value_damage, narrow_to_value},
    database_exists,
    dead_bytes::{DeadBytes, StoredTotals},
    key_filter::KeyFilter,
    separate::{self, SEPARATE_MIN_BYTES, ValueFile},
    sparse_files,
    tombstone_ranges::TombstoneRanges,
};

const DEAD_BYTES_KEY: &[u8] = b"b";
/// Sorts after every data key.
const DATA_END: &[u8] = b"e";

/// The most that a write adds to a batch besides its key and value.
const WRITE_EXTRA_BYTES: usize = 12;
/// Capacity that a batch reserves for the keys `a` and `b` and their values.
const OWN_KEYS_BYTES: usize = 96;
/// The most rounds of emptying value files in one call of `reclaim_space`. A stopping node waits for that
/// call.
const MOVE_STEPS_MAX: usize = 8;

/// A [`StateStore`] in one RocksDB directory, such as `state.<g>/`.
pub struct RocksState {
    /// A Bloom filter of all keys; `None` in a read-only checkpoint. It is declared before `database` so that
    /// it is dropped first, because its thread reads the database.
    key_filter: Option<KeyFilter>,
    database: Arc<Database>,
    dead_bytes: DeadBytes,
    tombstone_ranges: TombstoneRanges,
    /// The value of the key `b`. The lock is held while a batch is written, so that an older value never
    /// replaces a newer one. `move_value` takes it to keep out other writes.
    stored_totals: Mutex<StoredTotals>,
    /// The numbers of the value files that `empty_files` has handled. A damaged value can keep such a file
    /// alive, and the file must not be chosen again.
    emptied_files: Mutex<BTreeSet<u64>>,
    /// False if the tables are known to be damaged, and in checkpoints and forks.
    may_compact: bool,
    write_buffer_bytes: u64,
    compaction_max_bytes: u64,
    pub(super) fallback: SharedFallback,
}

impl RocksState {
    /// Opens the database in `dir` or, if there are no tables, creates one: the log is then applied from its start.
    pub fn open(dir: &Path, tuning: &RocksTuning) -> Result<RocksState, Error> {
        RocksState::open_with(dir, tuning, true)
    }

    /// Like `open`, but can switch off compactions. A compaction that meets a damaged table fails the whole
    /// database; without compactions, the other tables stay usable.
    pub(super) fn open_with(
        dir: &Path,
        tuning: &RocksTuning,
        may_compact: bool,
    ) -> Result<RocksState, Error> {
        engine::create_dirs(dir)?;
        let mut options = tuning.options()?;
        options.set_disable_auto_compactions(!may_compact);
        options.create_if_missing(!database_exists(dir)?);
        let database = Arc::new(Database::open(&options, dir)?);
        let key_filter = Some(KeyFilter::start(database.clone()));

        let totals = database.get(DEAD_BYTES_KEY, &ReadOptions::default())?;
        let totals = totals.map_or_else(StoredTotals::default, |bytes| StoredTotals::decode(&bytes));
        let state = RocksState {
            key_filter,
            may_compact,
            stored_totals: Mutex::new(totals),
            ..RocksState::new(database, tuning)
        };
        state.dead_bytes.resume(totals, &[DATA_PREFIX], DATA_END);
        Ok(state)
    }

    /// Opens the database in `dir` without changing any of its files.
    pub(super) fn open_to_read(dir: &Path, tuning: &RocksTuning) -> Result<RocksState, Error> {
        let state = RocksState::new(Arc::new(Database::open_to_read(&tuning.options()?, dir)?), tuning);
        state.fallback.get_or_init(|| Arc::new(NoCopies));
        Ok(state)
    }

    /// Wraps a database with the settings of a read-only checkpoint: no key filter and no compactions.
    fn new(database: Arc<Database>, tuning: &RocksTuning) -> RocksState {
        RocksState {
            key_filter: None,
            database,
            dead_bytes: DeadBytes::new(),
            tombstone_ranges: TombstoneRanges::default(),
            stored_totals: Mutex::default(),
            emptied_files: Mutex::default(),
            may_compact: false,
            write_buffer_bytes: tuning.write_buffer_bytes as u64,
            compaction_max_bytes: tuning.compaction_max_bytes(),
            fallback: SharedFallback::default(),
        }
    }

    /// Makes a frozen copy in `path` and opens it for reading.
    pub(super) fn checkpoint(&self, path: &Path, tuning: &RocksTuning) -> Result<RocksState, Error> {
        self.database.checkpoint(path)?;
        let copy = RocksState::new(Arc::new(Database::open_to_read(&tuning.options()?, path)?), tuning);
        Ok(RocksState { fallback: self.fallback.clone(), ..copy })
    }

    /// Makes a copy in `path` and opens it for writing. It does not live long enough to need compactions.
    pub(super) fn fork_to(&self, path: &Path, tuning: &RocksTuning) -> Result<RocksState, Error> {
        self.database.checkpoint(path)?;
        Ok(RocksState { fallback: self.fallback.clone(), ..RocksState::open_with(path, tuning, false)? })
    }

    /// Takes a snapshot whose reads ask the fallback for damaged values.
    fn view(&self) -> SnapshotView<'_> {
        let db = &self.database.db;
        SnapshotView { snapshot: db.snapshot(), path: db.path(), fallback: &self.fallback }
    }

    /// Scans one snapshot in either direction. If `rest` finds another key in a value, that key's value is
    /// appended.
    fn scan_in(&self, direction: Direction, scan: &Scan, rest: &JoinKeyFn<'_>) -> Result<Vec<Pair>, Error> {
        let sequence = self.database.db.latest_sequence_number();
        let (view, tombstone_ranges) = self.tombstone_ranges.with_snapshot(|| self.view());
        let end = scan.end.as_ref().map_or(DATA_END.to_vec(), |end| data_key(end));
        let mut cursor = Cursor::new(&view, &tombstone_ranges, direction, data_key(&scan.start)..end);

        let pairs = scan.collect(cursor.by_ref().map(|pair| {
            let (mut key, mut value) = pair?;
            key.remove(0);
            if let Some(joined_key) = rest(&value) {
                value.extend(view.get(&data_key(&joined_key))?.unwrap_or_default());
            }
            Ok((key, value))
        }));

        // Let later scans skip the tombstones that this one met, unless a key was written among them
        // meanwhile.
        if let Some(gap) = cursor.new_gap.take() {
            self.tombstone_ranges.add(gap, |gap| {
                let is_unchanged = self.database.db.latest_sequence_number() == sequence;
                Ok(is_unchanged || !self.view().has_key(&gap.start, &gap.end)?)
            });
        }
        pairs
    }

    /// Returns the value files to empty next, if any are worth it.
    fn sparse_files(&self, space: &SpaceReport) -> Vec<ValueFile> {
        let sizes = self.sizes();
        if sizes.garbage_bytes < sparse_files::tolerated_bytes(&sizes, space) {
            return Vec::new();
        }

        let mut files = self.database.value_files();
        let mut emptied_files = self.emptied_files.lock().unwrap_or_else(PoisonError::into_inner);
        emptied_files.retain(|number| files.iter().any(|file| file.number == *number));
        files.retain(|file| !emptied_files.contains(&file.number));
        sparse_files::choose(files, &sizes, space)
    }

    /// Moves the remaining values out of `files`, and then compacts their keys. That drops the last
    /// references to the files, so RocksDB deletes them.
    fn empty_files(&self, files: &[ValueFile]) -> Result<(), Error> {
        // A key may have a newer value elsewhere, which is moved for nothing. That must not fill the disk.
        let mut allowed_bytes =
            files.iter().map(ValueFile::live_bytes).sum::<u64>() + self.write_buffer_bytes;
        let mut range: Option<(Vec<u8>, Vec<u8>)> = None;
        for file in files {
            let keys = self.database.keys_in(file).unwrap_or_else(|error| {
                log::warn!(file = file.number, error:%; "cannot read a file of the database to reclaim its space");
                Default::default()
            });
            for (key, bytes) in keys {
                if bytes <= allowed_bytes && self.move_value(&key)? {
                    allowed_bytes -= bytes;
                    let (first, last) = range.unwrap_or_else(|| (key.clone(), key.clone()));
                    range = Some((first.min(key.clone()), last.max(key)));
                }
            }
            self.emptied_files.lock().unwrap_or_else(PoisonError::into_inner).insert(file.number);
        }

        range.map_or(Ok(()), |(first, last)| self.database.compact(&first, &last))
    }

    /// Rewrites a key's current value, so that it ends up in a new value file. No reader can notice that.
    /// Returns false if the value is absent, too small for a value file, or damaged.
    fn move_value(&self, key: &[u8]) -> Result<bool, Error> {
        // Read without the lock first, because this may wait for the disk or the fallback. Asking the
        // fallback also reports a damaged value for repair.
        match self.view().get(key) {
            Ok(Some(value)) if value.len() as u64 >= SEPARATE_MIN_BYTES => {}
            Err(error) if !matches!(error, Error::DamagedValue { .. }) && !is_value_damage(&error) => {
                return Err(error);
            }
            _ => return Ok(false),
        }

        // No batch may change the key between the second read and the write.
        let _writing = self.stored_totals.lock().unwrap_or_else(PoisonError::into_inner);
        let value = match self.database.get(key, &ReadOptions::default()) {
            Err(error) if is_value_damage(&error) => None,
            read => read?,
        };
        let Some(value) = value else { return Ok(false) };

        let mut batch = WriteBatch::default();
        batch.put(key, value);
        self.database.write(batch, &without_wal()).map(|()| true)
    }

    /// Flushes the database and also makes the names of its files and of its directory durable.
    pub(super) fn flush_with_names(&self) -> Result<(), Error> {
        self.database.flush_with_names()
    }

    fn sizes(&self) -> DatabaseSizes {
        let database = &self.database;
        DatabaseSizes {
            table_bytes: database.bytes_of(TOTAL_SST_FILES_SIZE),
            value_bytes: database.bytes_of(separate::FILE_BYTES),
            garbage_bytes: database.bytes_of(separate::GARBAGE_BYTES),
            buffered_bytes: database.bytes_of(CUR_SIZE_ALL_MEM_TABLES),
            write_buffer_bytes: self.write_buffer_bytes,
            compaction_max_bytes: self.compaction_max_bytes,
        }
    }

    /// Writes the batch, together with the totals of dead bytes if they have changed.
    fn write_with_totals(&self, mut batch: WriteBatch) -> Result<(), Error> {
        let mut stored_totals = self.stored_totals.lock().unwrap_or_else(PoisonError::into_inner);
        let totals = self.dead_bytes.totals();
        if std::mem::replace(&mut *stored_totals, totals) != totals {
            batch.put(DEAD_BYTES_KEY, totals.encode());
        }
        self.database.write(batch, &without_wal())
    }

    /// Reads the applied position. `ReadTier::Persisted` ignores writes that are not flushed yet.
    fn applied_from(&self, tier: ReadTier) -> Result<LogId, Error> {
        let mut options = ReadOptions::default();
        options.set_read_tier(tier);
        let bytes = self.database.get(APPLIED_KEY, &options)?;
        bytes.map_or(Ok(LogId::ZERO), |bytes| engine::decode_applied(self.database.db.path(), &bytes))
    }
}

impl StateStore for RocksState {
    fn applied(&self) -> Result<LogId, Error> {
        self.applied_from(ReadTier::All)
    }

    fn applied_durable(&self) -> Result<LogId, Error> {
        self.applied_from(ReadTier::Persisted)
    }

    fn with_value(&self, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> Result<(), Error> {
        let key = data_key(key);
        let hash = KeyHash::of(&key);
        if self.key_filter.as_ref().is_some_and(|key_filter| key_filter.rules_out(hash)) {
            return Ok(());
        }

        let mut record_and_visit = |value: &[u8]| {
            self.dead_bytes.record_read(hash, value.len());
            visit(value);
        };
        match self.database.get(&key, &ReadOptions::default()) {
            Err(error) if is_value_damage(&error) => {
                self.view().get(&key)?.iter().for_each(|value| record_and_visit(value))
            }
            read => read?.iter().for_each(|value| record_and_visit(value)),
        }
        Ok(())
    }

    fn with_cached_value(&self, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> bool {
        let key = data_key(key);
        if self.key_filter.as_ref().is_some_and(|key_filter| key_filter.rules_out(KeyHash::of(&key))) {
            return true;
        }

        let mut options = ReadOptions::default();
        options.set_read_tier(ReadTier::BlockCache);
        match self.database.db.get_pinned_opt(&key, &options) {
            // RocksDB can report a block that is not cached as an empty value.
            Ok(Some(value)) if !value.is_empty() => {
                visit(&value);
                true
            }
            read => matches!(read, Ok(None)),
        }
    }

    fn get_local(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let read = self.database.get(&data_key(key), &ReadOptions::default());
        Ok(read.map_err(|error| narrow_to_value(key, error))?.map(|value| value.to_vec()))
    }

    fn scan_joined(&self, scan: &Scan, rest: &JoinKeyFn<'_>) -> Result<Vec<Pair>, Error> {
        self.scan_in(Direction::Forward, scan, rest)
    }

    fn scan_reverse(&self, scan: &Scan) -> Result<Vec<Pair>, Error> {
        self.scan_in(Direction::Reverse, scan, &|_| None)
    }

    fn write(&self, writes: &[Write], applied: LogId) -> Result<(), Error> {
        let write_sizes = writes.iter().map(|write| match write {
            Write::Put(key, value) => key.len() + value.len() + WRITE_EXTRA_BYTES,
            Write::Delete(key) => key.len() + WRITE_EXTRA_BYTES,
        });
        let mut batch = WriteBatch::with_capacity_bytes(write_sizes.sum::<usize>() + OWN_KEYS_BYTES);
        batch.put(APPLIED_KEY, engine::encode_applied(applied));

        // `filters` and `gaps_guard` are held until the batch is in the database. Otherwise a new filter or a
        // new gap could miss its keys.
        let filters = self.key_filter.as_ref().map(KeyFilter::filters);
        let deleted_sizes = self.dead_bytes.take_expected();
        let mut prefixed = vec![DATA_PREFIX];
        let mut puts = 0;
        let mut gaps_guard = self.tombstone_ranges.begin_write();

        for (key, write) in last_of_each_key(writes) {
            prefixed.truncate(1);
            prefixed.extend_from_slice(key);
            let hash = KeyHash::of(&prefixed);
            match write {
                Write::Put(_, value) => {
                    if let Some(filters) = &filters {
                        filters.add(hash);
                    }
                    puts += 1;
                    gaps_guard.put(&prefixed);
                    self.dead_bytes.record_write(&prefixed, hash, value.len());
                    batch.put(&prefixed, value);
                }
                Write::Delete(_) => {
                    // A value that is deleted unread had its size announced by `expect_delete`.
                    if let Some(size) = deleted_sizes.get(&hash.0) {
                        self.dead_bytes.record_size(hash, *size);
                    }
                    self.dead_bytes.record_write(&prefixed, hash, 0);
                    gaps_guard.delete(&prefixed);
                    batch.delete(&prefixed);
                }
            }
        }

        self.write_with_totals(batch)?;
        gaps_guard.finish();
        drop(filters);

        // This may start the build of a new filter.
        if let Some(key_filter) = &self.key_filter {
            key_filter.count_writes(puts);
        }
        Ok(())
    }

    fn expect_delete(&self, key: &[u8], size: u64) {
        self.dead_bytes
            .expect_delete(KeyHash::of(&data_key(key)), usize::try_from(size).unwrap_or(usize::MAX));
    }

    fn flush(&self) -> Result<(), Error> {
        self.database.flush()
    }

    fn check(&self) -> Result<(), Error> {
        self.database.check()
    }

    fn damage(&self) -> Option<String> {
        let detail = fs::read(self.database.db.path().join(DAMAGED)).ok()?;
        Some(String::from_utf8_lossy(&detail).into_owned())
    }

    fn lost_files(&self) -> Vec<u64> {
        self.database.lost_value_files().iter().map(|file| file.number).collect()
    }

    fn has_reclaimable_space(&self, space: &SpaceReport) -> bool {
        self.may_compact
            && (self.dead_bytes.is_worth_compacting(&self.sizes(), space)
                || !self.sparse_files(space).is_empty())
    }

    fn reclaimable_bytes(&self, space: &SpaceReport) -> u64 {
        if !self.may_compact {
            return 0;
        }
        let in_sparse_files: u64 = self.sparse_files(space).iter().map(|file| file.garbage_bytes).sum();
        in_sparse_files + self.dead_bytes.due_bytes(&self.sizes(), space)
    }

    fn deferrable_bytes(&self, space: &SpaceReport) -> Option<u64> {
        self.dead_bytes.deferrable_bytes(&self.sizes(), space)
    }

    fn reclaim_space(&self, space: &SpaceReport) -> Result<(), Error> {
        if let Some((first, last)) = self.dead_bytes.begin_compaction().range {
            self.database.compact(&first, &last)?;
            self.dead_bytes.end_compaction();

            // Store the new totals durably, or a start after a power cut would repeat this compaction.
            self.write_with_totals(WriteBatch::default())?;
            self.database.flush()?;
        }

        // Sparse files come second, because only a compaction shows which of their values are garbage.
        let disk = SpaceMonitor::new(self.database.db.path(), Some(space.low_mark_bytes));
        for _ in 0..MOVE_STEPS_MAX {
            // Measure again for each step: while a checkpoint keeps the emptied files, a step uses up space.
            let free_bytes = disk.read()?.free_bytes.min(space.free_bytes);
            let files = self.sparse_files(&SpaceReport { free_bytes, ..*space });
            if files.is_empty() {
                break;
            }
            self.empty_files(&files)?;
        }
        Ok(())
    }
}

fn without_wal() -> WriteOptions {
    let mut options = WriteOptions::default();
    options.disable_wal(true);
    options
}

/// Returns the last write of each key, sorted by key. A busy client's session is written many times in a
/// batch, and RocksDB inserts keys faster in order.
fn last_of_each_key(writes: &[Write]) -> Vec<(&[u8], &Write)> {
    let mut keyed: Vec<(&[u8], &Write)> = writes
        .iter()
        .rev()
        .map(|write @ (Write::Put(key, _) | Write::Delete(key))| (&key[..], write))
        .collect();

    // The sort is stable, so each key's last write still comes first, and is the one that is kept.
    keyed.sort_by_key(|(key, _)| *key);
    keyed.dedup_by_key(|(key, _)| *key);
    keyed
}

/// Returns the database key for a caller's key.
fn data_key(key: &[u8]) -> Vec<u8> {
    let mut prefixed = Vec::with_capacity(1 + key.len());
    prefixed.push(DATA_PREFIX);
    prefixed.extend(key);
    prefixed
}
