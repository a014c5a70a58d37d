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
    APPLIED_KEY, DATA_PREFIX, Database, DatabaseSizes, KeyHash, RocksTuning,
    cursor::{Cursor, Direction},
    damaged_values::{SharedFallback, SnapshotView, is_value_damage, narrow_to_value},
    dead_bytes::{DeadBytes, StoredTotals},
    key_filter::KeyFilter,
    separate::{self, SEPARATE_MIN_BYTES, ValueFile},
    sparse_files,
    tombstone_ranges::TombstoneRanges,
};

const DEAD_BYTES_KEY: &[u8] = b"b";
/// Sorts after every data key.
const DATA_END: &[u8] = b"e";

/// What a batch needs besides the keys and values: at most so much for each write, and for the keys `a` and `b`.
const WRITE_EXTRA_BYTES: usize = 12;
const OWN_KEYS_BYTES: usize = 96;
/// Steps of `sparse_files` in one call, which a stop of the node waits for.
const MOVE_STEPS_MAX: usize = 8;

/// `state.<g>/`: see [`StateStore`].
pub struct RocksState {
    /// Not for a frozen copy. It goes before the database, which it uses.
    key_filter: Option<KeyFilter>,
    database: Arc<Database>,
    dead_bytes: DeadBytes,
    tombstone_ranges: TombstoneRanges,
    /// The value of `b`. It is locked while a batch is written, so that an older value never replaces a newer one.
    stored_totals: Mutex<StoredTotals>,
    /// The value files from which everything readable was moved. Only a damaged value keeps such a file.
    emptied_files: Mutex<BTreeSet<u64>>,
    /// False if the tables are known to be damaged.
    may_compact: bool,
    write_buffer_bytes: u64,
    compaction_max_bytes: u64,
    pub(super) fallback: SharedFallback,
}

impl RocksState {
    /// Opens the database in `dir` and creates it if missing: the log is then applied from its beginning.
    pub fn open(dir: &Path, tuning: &RocksTuning) -> Result<RocksState, Error> {
        RocksState::open_with(dir, tuning, true)
    }

    /// A compaction that meets a damaged table fails the whole database. Without any, the other tables stay usable.
    pub(super) fn open_with(
        dir: &Path,
        tuning: &RocksTuning,
        may_compact: bool,
    ) -> Result<RocksState, Error> {
        engine::create_dirs(dir)?;
        let mut options = tuning.options()?;
        options.set_disable_auto_compactions(!may_compact);
        options.create_if_missing(true);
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

    fn view(&self) -> SnapshotView<'_> {
        let db = &self.database.db;
        SnapshotView { snapshot: db.snapshot(), path: db.path(), fallback: &self.fallback }
    }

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
        if let Some(gap) = cursor.new_gap.take() {
            self.tombstone_ranges.add(gap, |gap| {
                let is_unchanged = self.database.db.latest_sequence_number() == sequence;
                Ok(is_unchanged || !self.view().has_key(&gap.start, &gap.end)?)
            });
        }
        pairs
    }

    /// The value files to empty next.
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

    /// Writes the values that are left in these files again. The compaction then drops the last references to the files.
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

    /// Writes a key's current value again, which no reader can notice. Returns false if it has none in a value file,
    /// or a damaged one.
    fn move_value(&self, key: &[u8]) -> Result<bool, Error> {
        // This read waits for the disk, and for the fallback, which then has a damaged value repaired.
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

    /// Writes the batch, and with it how much space deleted values take if that has changed.
    fn write_with_totals(&self, mut batch: WriteBatch) -> Result<(), Error> {
        let mut stored_totals = self.stored_totals.lock().unwrap_or_else(PoisonError::into_inner);
        let totals = self.dead_bytes.totals();
        if std::mem::replace(&mut *stored_totals, totals) != totals {
            batch.put(DEAD_BYTES_KEY, totals.encode());
        }
        self.database.write(batch, &without_wal())
    }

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
        let filters = self.key_filter.as_ref().map(KeyFilter::filters);
        let deleted_sizes = self.dead_bytes.take_expected();
        let mut prefixed = vec![DATA_PREFIX];
        let mut puts = 0;
        let gaps_guard = self.tombstone_ranges.begin_write();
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
                    if let Some(size) = deleted_sizes.get(&hash.0) {
                        self.dead_bytes.record_read(hash, *size);
                    }
                    self.dead_bytes.record_write(&prefixed, hash, 0);
                    batch.delete(&prefixed);
                }
            }
        }
        self.write_with_totals(batch)?;
        drop((gaps_guard, filters));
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
            // The totals on the disk still ask for this compaction, so a start after a power cut would repeat it.
            self.write_with_totals(WriteBatch::default())?;
            self.database.flush()?;
        }
        // Only a compaction shows which values are garbage.
        let disk = SpaceMonitor::new(self.database.db.path(), Some(space.low_mark_bytes));
        for _ in 0..MOVE_STEPS_MAX {
            // A checkpoint keeps the emptied files, so a step may also take space.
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

/// The writes that count, in the order of their keys. A busy client's session is written many times in a batch, and
/// RocksDB inserts keys faster in order.
fn last_of_each_key(writes: &[Write]) -> Vec<(&[u8], &Write)> {
    let mut keyed: Vec<(&[u8], &Write)> = writes
        .iter()
        .rev()
        .map(|write @ (Write::Put(key, _) | Write::Delete(key))| (&key[..], write))
        .collect();
    keyed.sort_by_key(|(key, _)| *key);
    keyed.dedup_by_key(|(key, _)| *key);
    keyed
}

fn data_key(key: &[u8]) -> Vec<u8> {
    let mut prefixed = Vec::with_capacity(1 + key.len());
    prefixed.push(DATA_PREFIX);
    prefixed.extend(key);
    prefixed
}
