//! The RocksDB database that holds the replicated state.
//!
//! This file has the tuning, the sizes that decide when space is reclaimed, and `Database`, a wrapper that
//! translates errors. The modules build on those:
//!
//! | module | job |
//! |---|---|
//! | `state` | implements `StateStore` on one database |
//! | `generations` | manages the directories of databases and their checkpoints |
//! | `separate` | keeps larger values in *value files*, outside the *tables* (SST files) |
//! | `damaged_values` | reads past damage in value files |
//! | `cursor`, `tombstone_ranges` | scan ranges, skipping runs of deleted keys |
//! | `key_filter` | answers lookups of absent keys from memory |
//! | `dead_bytes`, `sparse_files` | decide when to reclaim *garbage*: deleted and replaced values |
//!
//! The *low mark* and the *floor* are the amounts of free space below which a node refuses new data, or all
//! log entries.
//!
//! The configuration has these aims:
//!
//! - *The first failure is final.* By default, RocksDB resumes by itself after a full disk and accepts writes
//!   again after a failed flush. That is switched off (`max_bgerror_resume_count=0`, which can only be set
//!   through the options string). A failed write poisons the store. Failures of RocksDB's background threads
//!   are polled, because this binding offers no listener.
//! - *Nothing found at the start counts as durable until this process has synced it.* After a SIGKILL a table
//!   may exist only in the page cache, so every file and the directory are synced before `open` returns.
//! - *Little memory*, for boards with 512 MB: small write buffers, a small cache, a bounded number of open
//!   files.
//! - *An idle database writes nothing*: no statistics, and an info log of warnings only.
//! - *Small pictures are written once, and deleting them frees their space.* They are stored in value files,
//!   so that compacting tables moves only their keys.

mod cursor;
mod damaged_values;
mod dead_bytes;
mod generations;
mod key_filter;
mod separate;
mod sparse_files;
mod state;
#[cfg(test)]
mod tests;
mod tombstone_ranges;

use std::{
    fs::{self, File},
    io,
    path::Path,
};

use rocksdb::{
    BlockBasedOptions, Cache, DB, DBCompressionType, DBPinnableSlice, ErrorKind, LogLevel, LruCacheOptions,
    Options, ReadOptions, WriteBatch, WriteOptions, checkpoint::Checkpoint,
};
use storage::{
    Error, SpaceReport,
    engine::{self, WritePoison},
};
use xxhash_rust::xxh3::xxh3_64;

pub use generations::RocksGenerations;
pub use state::RocksState;

/// The marker file in the directory of a damaged database; see `generations`.
const DAMAGED: &str = "DAMAGED";
/// The key of the applied position; see `state` for the others.
const APPLIED_KEY: &[u8] = b"a";
/// The first byte of every key that holds a caller's value.
const DATA_PREFIX: u8 = b'd';
/// An upper bound on the length of the state's keys.
const KEY_MAX_BYTES: usize = 16 << 10;

/// The memory and file descriptors that a database may use.
#[derive(Clone)]
pub struct RocksTuning {
    /// Bytes collected in memory before they are written as a table. There are at most two such buffers.
    pub write_buffer_bytes: usize,
    /// Cache of recently read data.
    pub block_cache: Cache,
    block_cache_bytes: usize,
    /// Most files that may be open at a time.
    pub open_files_max: i32,
    /// Free space that compactions can count on. The more it is, the fewer compactions are needed.
    pub spare_bytes: u64,
}

const WRITE_BUFFER_BYTES: usize = 16 << 20;
const BLOCK_CACHE_BYTES: usize = 16 << 20;
/// Splits the block cache into four shards. The cache never keeps a block that is larger than a shard, and
/// the default of 512 KiB is less than the index or the filter of a table that an earlier version wrote.
const BLOCK_CACHE_SHARD_BITS: i32 = 2;
/// Target size of a compacted table. A read needs the table's whole index and filter, which must stay far
/// below a shard of the cache. Partitioning those instead would slow down every read of a small value by a
/// fifth or more.
const TABLE_BYTES: u64 = 16 << 20;
/// RocksDB pins a quarter of `max_open_files`; that must exceed the number of L0 files.
const OPEN_FILES_MAX: i32 = 512;
/// One flush and one compaction at a time, on threads shared by all databases of the process.
const BACKGROUND_JOBS: i32 = 2;
const BLOCK_BYTES: usize = 16 << 10;
/// Tables are written to the disk in steps of this size, so that a compaction does not pile up unwritten data
/// that a sync of the log would have to wait for. Each step waits for the one before
/// (`strict_bytes_per_sync`).
const TABLE_SYNC_STEP_BYTES: u64 = 256 << 10;
const FILTER_BITS_PER_KEY: f64 = 12.0;
/// Share of a write buffer used for a filter that rules out keys which the buffer lacks.
const MEMTABLE_FILTER_RATIO: f64 = 0.02;
/// Bounds on the number of L0 tables that trigger a compaction. They are high because each compaction
/// rewrites all of those tables, which wears out SD cards. Reads stay fast because each table has a filter.
///
/// A compaction needs free space for the L0 tables and the first level together, so the number grows with
/// `spare_bytes`.
const L0_TABLES_MIN: u64 = 16;
const L0_TABLES_MAX: u64 = 96;
const INFO_LOG_BYTES: usize = 1 << 20;
const INFO_LOG_FILES: usize = 2;

/// Options for which the binding has no setter.
///
/// `table_cache_numshardbits` is lowered because the default divides the limit on open files among 64 shards.
/// Each would get so few that tables are reopened all the time.
const OPTIONS_BY_NAME: &str = "max_bgerror_resume_count=0;avoid_flush_during_recovery=false;reuse_manifest_on_open=false;\
     manifest_preallocation_size=65536;max_manifest_file_size=4194304;table_cache_numshardbits=1;\
     strict_bytes_per_sync=true";

impl Default for RocksTuning {
    fn default() -> RocksTuning {
        RocksTuning {
            write_buffer_bytes: WRITE_BUFFER_BYTES,
            block_cache: block_cache(BLOCK_CACHE_BYTES),
            block_cache_bytes: BLOCK_CACHE_BYTES,
            open_files_max: OPEN_FILES_MAX,
            spare_bytes: 0,
        }
    }
}

impl RocksTuning {
    /// The default tuning with these sizes.
    pub fn new(write_buffer_bytes: usize, block_cache_bytes: usize, spare_bytes: u64) -> RocksTuning {
        RocksTuning {
            write_buffer_bytes,
            block_cache: block_cache(block_cache_bytes),
            block_cache_bytes,
            spare_bytes,
            ..RocksTuning::default()
        }
    }

    /// Evicts all blocks that are not in use.
    fn empty_block_cache(&self) {
        let mut cache = self.block_cache.clone();
        cache.set_capacity(0);
        cache.set_capacity(self.block_cache_bytes);
    }

    /// Returns the number of L0 tables per compaction, and the size of the level that they are compacted
    /// into.
    fn compaction_sizes(&self) -> (i32, u64) {
        let table_bytes = self.write_buffer_bytes as u64;
        // Half of the space is for the L0 tables and half for the level. A larger level would be rewritten
        // more often.
        let l0_tables = (self.spare_bytes / (2 * table_bytes)).clamp(L0_TABLES_MIN, L0_TABLES_MAX);
        let level_bytes = self
            .spare_bytes
            .saturating_sub(l0_tables * table_bytes)
            .clamp(l0_tables * table_bytes, 2 * l0_tables * table_bytes);
        (l0_tables as i32, level_bytes)
    }

    /// Returns the most bytes that a compaction writes before it deletes its input.
    fn compaction_max_bytes(&self) -> u64 {
        let (l0_tables, level_bytes) = self.compaction_sizes();
        l0_tables as u64 * self.write_buffer_bytes as u64 + level_bytes
    }

    fn options(&self) -> Result<Options, Error> {
        // This call must come first, because it returns new options.
        let mut options = Options::default().get_options_from_string(OPTIONS_BY_NAME).map_err(|error| {
            Error::Engine { what: "RocksDB knows an option no more", message: error.into_string() }
        })?;

        let mut table = BlockBasedOptions::default();
        table.set_block_cache(&self.block_cache);
        table.set_cache_index_and_filter_blocks(true);
        table.set_block_size(BLOCK_BYTES);
        // Every write first checks whether its key exists, and usually it does not.
        table.set_bloom_filter(FILTER_BITS_PER_KEY, false);
        table.set_pin_l0_filter_and_index_blocks_in_cache(true);
        options.set_block_based_table_factory(&table);
        options.set_paranoid_checks(true);

        // Write buffers.
        options.set_write_buffer_size(self.write_buffer_bytes);
        options.set_max_write_buffer_number(2);
        options.set_memtable_whole_key_filtering(true);
        options.set_memtable_prefix_bloom_ratio(MEMTABLE_FILTER_RATIO);

        // Shape of the levels.
        let (l0_tables, level_bytes) = self.compaction_sizes();
        options.set_level_zero_file_num_compaction_trigger(l0_tables);
        options.set_level_zero_slowdown_writes_trigger(2 * l0_tables);
        options.set_level_zero_stop_writes_trigger(3 * l0_tables);
        options.set_target_file_size_base(TABLE_BYTES);
        options.set_max_bytes_for_level_base(level_bytes);
        options.set_max_compaction_bytes(self.compaction_max_bytes());

        // Disk I/O.
        options.set_max_open_files(self.open_files_max);
        options.set_max_background_jobs(BACKGROUND_JOBS);
        options.set_bytes_per_sync(TABLE_SYNC_STEP_BYTES);
        options.set_writable_file_max_buffer_size(TABLE_SYNC_STEP_BYTES);

        // Bandwidth and wear of the SD card cost more than processor time. RocksDB stores blocks uncompressed
        // if they do not shrink.
        options.set_compression_type(DBCompressionType::Lz4);
        separate::configure(&mut options, self.write_buffer_bytes as u64);

        // An idle database must write nothing.
        options.set_log_level(LogLevel::Warn);
        options.set_max_log_file_size(INFO_LOG_BYTES);
        options.set_keep_log_file_num(INFO_LOG_FILES);
        options.set_stats_dump_period_sec(0);
        options.set_stats_persist_period_sec(0);
        Ok(options)
    }
}

fn block_cache(bytes: usize) -> Cache {
    let mut options = LruCacheOptions::default();
    options.set_capacity(bytes);
    options.set_num_shard_bits(BLOCK_CACHE_SHARD_BITS);
    Cache::new_lru_cache_opts(&options)
}

/// A disk is short of space if less than this multiple of its low mark is free.
const SHORT_LOW_MARKS: u64 = 2;

/// Returns whether the disk is so full that less garbage than usual justifies a compaction.
fn is_short_of_space(space: &SpaceReport) -> bool {
    space.free_bytes < SHORT_LOW_MARKS * space.low_mark_bytes
}

/// The sizes that decide whether reclaiming space is worth the writes.
#[derive(Clone, Copy, Debug)]
struct DatabaseSizes {
    table_bytes: u64,
    /// Total size of the value files.
    value_bytes: u64,
    /// The part of `value_bytes` that compactions have found deleted or replaced.
    garbage_bytes: u64,
    /// Bytes in the write buffers, which are not flushed yet.
    buffered_bytes: u64,
    /// Capacity of one write buffer.
    write_buffer_bytes: u64,
    /// The most that one compaction may write before it deletes its input.
    compaction_max_bytes: u64,
}

/// On a disk that is short of space, garbage must still reach this fraction of the tables to be reclaimed.
const SHORT_TABLES_DIVISOR: u64 = 16;
/// Caps a threshold given in write buffers at this fraction of the low mark, because write buffers can be
/// large for a small disk.
const SHORT_LOW_MARK_DIVISOR: u64 = 4;

impl DatabaseSizes {
    /// Returns how much garbage justifies a compaction on a disk that is short of space. That is usually the
    /// size of `buffers` write buffers.
    fn short_threshold_bytes(&self, buffers: u64, space: &SpaceReport) -> u64 {
        let bytes = (buffers * self.write_buffer_bytes).min(space.low_mark_bytes / SHORT_LOW_MARK_DIVISOR);
        bytes.max(self.table_bytes / SHORT_TABLES_DIVISOR).max(1)
    }

    /// Returns whether the free space suffices for a compaction and for `more_bytes`. This must be checked
    /// first, because a database that runs into a full disk ends the process.
    fn compaction_fits(&self, more_bytes: u64, space: &SpaceReport) -> bool {
        let bytes = self.table_bytes.min(self.compaction_max_bytes) + more_bytes;
        // New data stops at the floor, so a small job may use part of the space below it. Otherwise deleting
        // would free nothing on a disk that has reached its floor.
        bytes + space.floor_bytes <= space.free_bytes
            || bytes + self.buffered_bytes <= space.free_bytes.min(space.floor_bytes) / 2
    }
}

/// A 64-bit hash of a key, for the Bloom filter and the estimate of dead bytes. Both tolerate collisions.
#[derive(Clone, Copy)]
struct KeyHash(u64);

impl KeyHash {
    fn of(key: &[u8]) -> KeyHash {
        KeyHash(xxh3_64(key))
    }
}

/// A RocksDB database with one column family. After one write has failed, it refuses all further writes.
struct Database {
    db: DB,
    poison: WritePoison,
}

impl Database {
    /// Opens the database in `dir` and syncs all files found there.
    fn open(options: &Options, dir: &Path) -> Result<Database, Error> {
        let db = DB::open(options, dir).map_err(engine_error("cannot open", dir))?;
        sync_contents(dir)?;
        Ok(Database { db, poison: WritePoison::default() })
    }

    /// Opens a complete database that is never written again.
    fn open_to_read(options: &Options, dir: &Path) -> Result<Database, Error> {
        let db = DB::open_for_read_only(options, dir, false).map_err(engine_error("cannot open", dir))?;
        Ok(Database { db, poison: WritePoison::default() })
    }

    /// Makes a copy of the visible data in `dir`, which must not exist. Data in memory is flushed first.
    fn checkpoint(&self, dir: &Path) -> Result<(), Error> {
        self.poison.run(|| {
            self.fill_in_missing_files()?;
            let checkpoint =
                Checkpoint::new(&self.db).and_then(|checkpoint| checkpoint.create_checkpoint(dir));
            checkpoint.map_err(engine_error("cannot copy", self.db.path()))?;
            self.check_background()
        })
    }

    fn get(&self, key: &[u8], options: &ReadOptions) -> Result<Option<DBPinnableSlice<'_>>, Error> {
        self.db.get_pinned_opt(key, options).map_err(engine_error("cannot read", self.db.path()))
    }

    /// Returns an error if a write or a background thread has ever failed.
    fn check(&self) -> Result<(), Error> {
        self.poison.run(|| self.check_background())
    }

    fn write(&self, batch: WriteBatch, options: &WriteOptions) -> Result<(), Error> {
        self.poison.run(|| {
            self.db.write_opt(batch, options).map_err(engine_error("cannot write", self.db.path()))?;
            self.check_background()
        })
    }

    fn flush(&self) -> Result<(), Error> {
        self.poison.run(|| {
            self.db.flush().map_err(engine_error("cannot flush", self.db.path()))?;
            self.check_background()
        })
    }

    /// Compacts the tables that have keys from `first` to `last`, which drops their deleted and replaced
    /// values.
    fn compact(&self, first: &[u8], last: &[u8]) -> Result<(), Error> {
        self.poison.run(|| {
            self.db.compact_range(Some(first), Some(last));
            self.check_background()
        })
    }

    /// Reads a RocksDB property that counts bytes. Returns 0 if it is not available.
    fn bytes_of(&self, property: impl rocksdb::CStrLike) -> u64 {
        self.db.property_int_value(property).ok().flatten().unwrap_or(0)
    }

    /// Flushes the database, and also makes the names of its files and of its directory durable.
    fn flush_with_names(&self) -> Result<(), Error> {
        self.flush()?;
        self.poison.run(|| {
            let dir = self.db.path();
            sync_contents(dir)?;
            engine::sync_dir(dir.parent().unwrap_or(dir))
        })
    }

    /// Returns an error if a flush or a compaction has failed in the background: `DamagedTables` if the cause
    /// was damage.
    fn check_background(&self) -> Result<(), Error> {
        let errors = self.db.property_int_value(rocksdb::properties::BACKGROUND_ERRORS);
        match errors.map_err(engine_error("cannot ask", self.db.path()))? {
            None | Some(0) => Ok(()),
            Some(count) => {
                // The database now refuses all writes with the cause as their error, so a harmless empty
                // batch reveals the cause.
                let mut options = WriteOptions::default();
                options.disable_wal(true);
                let probe = self.db.write_opt(WriteBatch::default(), &options);
                if let Err(cause) = probe.map_err(engine_error("cannot compact", self.db.path()))
                    && matches!(cause, Error::DamagedTables { .. })
                {
                    return Err(cause);
                }

                let message = format!(
                    "{count} failed flushes or compactions in {}; its LOG file says why",
                    self.db.path().display()
                );
                Err(Error::Engine { what: "the database failed in the background", message })
            }
        }
    }
}

/// Returns whether `dir` holds a database. Tables without the file `CURRENT` are damage: RocksDB would create an
/// empty database there, and then delete them as leftovers.
fn database_exists(dir: &Path) -> Result<bool, Error> {
    let items = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        result => result.map_err(Error::io("cannot read", dir))?,
    };

    let mut has_tables = false;
    for item in items {
        let path = item.map_err(Error::io("cannot read", dir))?.path();
        if path.ends_with("CURRENT") {
            return Ok(true);
        }
        has_tables |= path.extension().is_some_and(|kind| kind == "sst" || kind == "blob");
    }

    if has_tables {
        return Err(Error::DamagedTables { path: dir.into(), detail: "its file CURRENT is missing".into() });
    }
    Ok(false)
}

/// Syncs every file in `dir` and then `dir` itself, because a killed process may have left data only in the
/// page cache.
fn sync_contents(dir: &Path) -> Result<(), Error> {
    for item in fs::read_dir(dir).map_err(Error::io("cannot read", dir))? {
        let path = item.map_err(Error::io("cannot read", dir))?.path();
        match File::open(&path).and_then(|file| file.sync_data()) {
            // RocksDB may delete obsolete files at any time.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            result => result.map_err(Error::io("cannot sync", &path))?,
        }
    }
    engine::sync_dir(dir)
}

/// Returns a function for `map_err` that classifies a RocksDB error as damage, a full disk, or another
/// failure, which `what` then describes.
fn engine_error(what: &'static str, path: &Path) -> impl FnOnce(rocksdb::Error) -> Error {
    move |error| match error.kind() {
        ErrorKind::Corruption => Error::DamagedTables { path: path.into(), detail: error.into_string() },
        ErrorKind::IOError if is_unreadable(error.as_ref()) => {
            Error::DamagedTables { path: path.into(), detail: error.into_string() }
        }
        ErrorKind::IOError if error.as_ref().contains("No space left on device") => {
            Error::NoSpace { what: "the database", path: path.into() }
        }
        _ => Error::Engine { what, message: format!("{}: {error}", path.display()) },
    }
}

/// Returns whether an I/O error means that the disk could not return stored data, as is common with worn-out
/// cards. A failed write or sync does not count.
///
/// RocksDB reports the operation and the system's error only as text. The errors that count are `EIO`,
/// `EBADMSG`, `EUCLEAN`, and a missing file that the database refers to.
fn is_unreadable(message: &str) -> bool {
    const READS: [&str; 5] = [
        "While pread",
        "While reading file",
        "While open a file for random read",
        "While opening",
        "while stat a file for size",
    ];
    const OS_ERRORS: [&str; 4] =
        ["Input/output error", "Bad message", "Structure needs cleaning", "No such file or directory"];

    READS.iter().any(|read| message.contains(read))
        && OS_ERRORS.iter().any(|os_error| message.contains(os_error))
}
