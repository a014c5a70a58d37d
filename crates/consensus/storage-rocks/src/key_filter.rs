//! Quickly rules out keys that a database lacks.
//!
//! Every write must know whether its key exists, and usually it does not. RocksDB looks in each L0 table, and
//! there may be a hundred of them. A Bloom filter of all keys in memory answers at once.
//!
//! Invariants:
//! - a filter answers only once it has all keys of the database. A background thread reads them, and until
//!   then RocksDB answers;
//! - the thread first waits until one key has been written for every `BYTES_PER_WRITE` bytes of tables. So
//!   starting a node costs the same however much is stored;
//! - a key is added to the filters before it is written, and no build of a filter begins in between.

use std::{
    sync::{
        Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use rocksdb::{ReadOptions, properties::TOTAL_SST_FILES_SIZE};
use storage::Error;

use crate::{Database, KeyHash, engine_error, separate};

/// Words per block. All bits of a key are in one block, so that checking them takes one memory access.
const BLOCK_WORDS: usize = 8;
/// The number of hash bits that select a bit within a block.
const BIT_INDEX_BITS: u32 = (BLOCK_WORDS as u32 * u64::BITS).trailing_zeros();
const BITS_PER_KEY: u32 = 5;
/// The number of hash bits that select a block. This makes a filter 2 MiB large.
const BLOCK_INDEX_BITS: u32 = 15;
/// The capacity of a filter. With this many keys, about one lookup in fifty is a false positive.
const KEYS_MAX: u64 = 2 << 20;

/// No filter is built for a database larger than this. Reading it would take minutes after each start.
const READ_MAX_BYTES: u64 = 2 << 30;
/// The first build waits for one written key per this many bytes of tables.
const BYTES_PER_WRITE: u64 = 1 << 10;
/// The tables are read in steps with a pause after each, at 20 MB/s at most: a starting node has better uses
/// for its disk.
const STEP_BYTES: usize = 1 << 20;
const STEP_PAUSE: Duration = Duration::from_millis(50);

/// A Bloom filter of a writable database's keys, and the thread that builds it. Dropping it stops the thread.
pub(super) struct KeyFilter {
    state: Arc<FilterState>,
    reader: Option<JoinHandle<()>>,
}

/// The state that a `KeyFilter` shares with its thread.
#[derive(Default)]
struct FilterState {
    filters: RwLock<Filters>,
    is_stopping: AtomicBool,
    /// Keys that have to be written before the first filter is made.
    writes_left: AtomicU64,
}

/// The filter in use and its successor. Writers add their keys to both.
#[derive(Default)]
pub(super) struct Filters {
    /// The filter that has all keys, and answers lookups; `None` until the first build has finished.
    complete: Option<BloomFilter>,
    /// The filter that the thread is filling, if any.
    building: Option<BloomFilter>,
}

/// A blocked Bloom filter to which several threads can add at once. Keys cannot be removed.
struct BloomFilter {
    blocks: Box<[Block]>,
    /// The approximate number of distinct keys added so far.
    keys: AtomicU64,
    /// The value of `keys` when the build finished.
    initial_keys: u64,
}

/// One line of the processor's cache.
#[derive(Default)]
#[repr(align(64))]
struct Block([AtomicU64; BLOCK_WORDS]);

impl KeyFilter {
    /// Starts the thread that builds the filter. No key is ruled out until it has finished a build.
    pub fn start(database: Arc<Database>) -> KeyFilter {
        let writes_left = AtomicU64::new(database.bytes_of(TOTAL_SST_FILES_SIZE) / BYTES_PER_WRITE);
        let state = Arc::new(FilterState { writes_left, ..FilterState::default() });

        let work = {
            let state = state.clone();
            move || state.maintain(&database)
        };
        let reader = thread::Builder::new().name("known keys".into()).spawn(work);
        KeyFilter { state, reader: Some(reader.expect("the system has threads left")) }
    }

    /// Returns the filters, for adding keys. The caller must hold the guard until those keys are in the
    /// database, or a new filter could miss them.
    pub fn filters(&self) -> RwLockReadGuard<'_, Filters> {
        self.state.filters()
    }

    /// Returns true if the database certainly lacks this key. Returns false rather than wait for the lock,
    /// which a slow write can hold up.
    pub fn rules_out(&self, key: KeyHash) -> bool {
        self.state.filters.try_read().is_ok_and(|filters| filters.rules_out(key))
    }

    /// Counts keys that were written. Wakes the thread if the first filter is due, or if the current one is
    /// saturated.
    pub fn count_writes(&self, keys: u64) {
        let count_down = |left: u64| (left > 0).then(|| left.saturating_sub(keys));
        let is_due =
            self.state.writes_left.try_update(Relaxed, Relaxed, count_down).is_ok_and(|left| left <= keys);
        if let Some(reader) = &self.reader
            && (is_due || self.filters().need_rebuild())
        {
            reader.thread().unpark();
        }
    }
}

impl Drop for KeyFilter {
    fn drop(&mut self) {
        self.state.is_stopping.store(true, Relaxed);
        if let Some(reader) = self.reader.take() {
            reader.thread().unpark();
            // A panic there has no consequence but a slower database, and this one is about to be closed.
            let _ = reader.join();
        }
    }
}

impl Filters {
    pub fn add(&self, key: KeyHash) {
        for filter in self.complete.iter().chain(&self.building) {
            filter.add(key);
        }
    }

    fn rules_out(&self, key: KeyHash) -> bool {
        self.complete.as_ref().is_some_and(|filter| !filter.may_have(key))
    }

    fn need_rebuild(&self) -> bool {
        self.building.is_none() && self.complete.as_ref().is_some_and(BloomFilter::is_saturated)
    }
}

impl FilterState {
    fn filters(&self) -> RwLockReadGuard<'_, Filters> {
        self.filters.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn filters_mut(&self) -> RwLockWriteGuard<'_, Filters> {
        self.filters.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// The thread's main loop: builds the first filter when it is due, and another whenever the current one
    /// is saturated. The thread ends for good if a build fails or is not worth the reading.
    fn maintain(&self, database: &Database) {
        while !self.is_stopping.load(Relaxed) && self.writes_left.load(Relaxed) > 0 {
            thread::park();
        }

        while !self.is_stopping.load(Relaxed) {
            self.filters_mut().building = Some(BloomFilter::new());
            let read = self.read_all(database);

            let mut filters = self.filters_mut();
            match (read, filters.building.take()) {
                (Ok(true), Some(mut filter)) => {
                    filter.initial_keys = filter.keys.load(Relaxed);
                    filters.complete = Some(filter);
                }
                // The error can be dropped: any read that needs a damaged table reports the damage.
                _ => return,
            }
            drop(filters);

            while !self.is_stopping.load(Relaxed) && !self.filters().need_rebuild() {
                thread::park();
            }
        }
    }

    /// Adds all keys of the database to the filters. Returns false if it gave up, because the database is not
    /// worth reading or the thread has to stop.
    fn read_all(&self, database: &Database) -> Result<bool, Error> {
        let mut next = Some(Vec::new());
        while let Some(from) = next {
            if self.is_stopping.load(Relaxed) || !is_worth_reading(database) {
                return Ok(false);
            }
            next = self.read_step(database, &from)?;
            if next.is_some() {
                thread::park_timeout(STEP_PAUSE);
            }
        }
        Ok(true)
    }

    /// Adds the keys of about `STEP_BYTES` of data, starting at `from`. Returns the key at which to continue,
    /// or `None` at the end.
    fn read_step(&self, database: &Database, from: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        // Each step has its own iterator, because an iterator pins all tables and buffers that it began with.
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        let mut pairs = database.db.raw_iterator_opt(options);
        pairs.seek(from);

        let filters = self.filters();
        let mut bytes = 0;
        while let Some((key, value)) = pairs.item() {
            if bytes > STEP_BYTES {
                return Ok(Some(key.to_vec()));
            }
            filters.add(KeyHash::of(key));
            bytes += key.len() + value.len();
            pairs.next();
        }

        pairs.status().map_err(engine_error("cannot read", database.db.path()))?;
        Ok(None)
    }
}

/// Returns whether a filter is worth a scan of the database, which reads all values too. If most data is in
/// value files, there are few tables, and RocksDB answers fast enough.
fn is_worth_reading(database: &Database) -> bool {
    let table_bytes = database.bytes_of(TOTAL_SST_FILES_SIZE);
    let value_bytes = database.bytes_of(separate::FILE_BYTES);
    value_bytes <= table_bytes && table_bytes + value_bytes <= READ_MAX_BYTES
}

impl BloomFilter {
    fn new() -> BloomFilter {
        let blocks = (0..1 << BLOCK_INDEX_BITS).map(|_| Default::default()).collect();
        BloomFilter { blocks, keys: AtomicU64::new(0), initial_keys: 0 }
    }

    fn add(&self, key: KeyHash) {
        let mut is_new = false;
        for (word, bit) in self.bits(key) {
            // Test before setting: a full filter has most bits already, and a read does not take the cache
            // line away from other cores.
            if word.load(Relaxed) & bit == 0 {
                word.fetch_or(bit, Relaxed);
                is_new = true;
            }
        }

        if is_new {
            self.keys.fetch_add(1, Relaxed);
        }
    }

    fn may_have(&self, key: KeyHash) -> bool {
        self.bits(key).all(|(word, bit)| word.load(Relaxed) & bit != 0)
    }

    /// Returns each of the key's bits as a word and a mask.
    fn bits(&self, KeyHash(hash): KeyHash) -> impl Iterator<Item = (&AtomicU64, u64)> {
        let Block(block) = &self.blocks[(hash >> (u64::BITS - BLOCK_INDEX_BITS)) as usize];
        (0..BITS_PER_KEY).map(move |number| {
            let slot = (hash >> (number * BIT_INDEX_BITS)) as usize % (BLOCK_WORDS * u64::BITS as usize);
            (&block[slot / u64::BITS as usize], 1 << (slot % u64::BITS as usize))
        })
    }

    /// Returns whether the filter should be rebuilt to shed deleted keys: it is over capacity, and its keys
    /// have more than doubled since it was built. Without the second condition, a database with too many keys
    /// would rebuild its filter endlessly.
    fn is_saturated(&self) -> bool {
        self.keys.load(Relaxed) > KEYS_MAX.max(2 * self.initial_keys)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use rocksdb::{WriteBatch, WriteOptions};
    use storage::testing::Scratch;

    use super::*;
    use crate::RocksTuning;

    const TIMEOUT: Duration = Duration::from_secs(60);

    fn database(scratch: &Scratch) -> Arc<Database> {
        let mut options = RocksTuning::default().options().unwrap();
        options.create_if_missing(true);
        Arc::new(Database::open(&options, scratch).unwrap())
    }

    /// Writes keys in the way of `RocksState::write`: adds them to the filters, stores them, and counts them.
    fn write(key_filter: &KeyFilter, database: &Database, keys: impl Iterator<Item = u32>) {
        let mut batch = WriteBatch::default();
        let filters = key_filter.filters();
        for key in keys {
            filters.add(KeyHash::of(&key.to_be_bytes()));
            batch.put(key.to_be_bytes(), [7; 1 << 10]);
        }

        let keys = batch.len() as u64;
        database.write(batch, &WriteOptions::default()).unwrap();
        drop(filters);
        key_filter.count_writes(keys);
    }

    fn wait_until(done: impl Fn() -> bool) {
        let started_at = Instant::now();
        while !done() {
            assert!(started_at.elapsed() < TIMEOUT, "the keys are not read");
            thread::sleep(Duration::from_millis(1));
        }
    }

    /// Reading all keys takes several steps here, and a writer goes on meanwhile.
    #[test]
    fn no_key_is_ever_missed() {
        let scratch = Scratch::create();
        let database = database(&scratch);
        write(&KeyFilter::start(database.clone()), &database, 0..5_000);
        database.flush().unwrap();

        let key_filter = KeyFilter::start(database.clone());
        let lacks = |key: u32| key_filter.filters().rules_out(KeyHash::of(&key.to_be_bytes()));
        let scattered = |key: u32| key.wrapping_mul(0x9E37_79B1) | 1 << 31;
        let mut end: u32 = 5_000;
        let is_complete = || key_filter.filters().complete.is_some();
        assert!(!is_complete(), "this must take a while");
        while !is_complete() {
            // Before, after and at the position that is being read.
            write(&key_filter, &database, (end..end + 10).map(scattered));
            write(&key_filter, &database, end..end + 10);
            end += 10;
            thread::sleep(Duration::from_millis(1));
        }

        assert!((0..end).all(|key| !lacks(key)));
        assert!((5_000..end).all(|key| !lacks(scattered(key))));
        let taken = (end..end + 10_000).filter(|key| !lacks(*key)).count();
        assert!(taken < 10, "{taken} of 10,000 keys were taken for others");
    }

    #[test]
    fn tables_are_read_only_after_enough_writes() {
        let scratch = Scratch::create();
        let database = database(&scratch);
        write(&KeyFilter::start(database.clone()), &database, 0..500);
        database.flush().unwrap();

        let key_filter = KeyFilter::start(database.clone());
        key_filter.count_writes(database.bytes_of(TOTAL_SST_FILES_SIZE) / BYTES_PER_WRITE - 1);
        thread::sleep(Duration::from_millis(100));
        assert!(key_filter.filters().complete.is_none());
        assert!(key_filter.filters().building.is_none());

        key_filter.count_writes(1);
        wait_until(|| key_filter.filters().complete.is_some());
    }

    #[test]
    fn pictures_are_not_read_for_their_keys() {
        let scratch = Scratch::create();
        let database = database(&scratch);
        let mut batch = WriteBatch::default();
        (0..100_u32).for_each(|key| batch.put(key.to_be_bytes(), [7; 20 << 10]));
        database.write(batch, &WriteOptions::default()).unwrap();
        database.flush().unwrap();

        let key_filter = KeyFilter::start(database);
        key_filter.count_writes(u64::MAX);
        wait_until(|| key_filter.reader.as_ref().is_some_and(JoinHandle::is_finished));
        assert!(key_filter.filters().complete.is_none() && key_filter.filters().building.is_none());
    }

    /// A camera writes and deletes for months.
    #[test]
    fn saturated_filter_is_rebuilt() {
        let scratch = Scratch::create();
        let database = database(&scratch);
        let key_filter = KeyFilter::start(database.clone());
        write(&key_filter, &database, 0..10);
        wait_until(|| key_filter.filters().complete.is_some());

        // They are in no database, as if they had been deleted.
        let gone = |number: u64| KeyHash(number.wrapping_mul(0x9E37_79B9_7F4A_7C15));
        (0..KEYS_MAX).for_each(|number| key_filter.filters().add(gone(number)));
        key_filter.count_writes(0);
        assert!(!key_filter.filters().rules_out(gone(1)));

        (KEYS_MAX..KEYS_MAX * 5 / 4).for_each(|number| key_filter.filters().add(gone(number)));
        key_filter.count_writes(0);
        wait_until(|| key_filter.filters().rules_out(gone(1)));
        assert!((0..10u32).all(|key| !key_filter.filters().rules_out(KeyHash::of(&key.to_be_bytes()))));
    }
}
