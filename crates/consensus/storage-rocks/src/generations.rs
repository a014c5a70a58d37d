//! The generations of a state in RocksDB, one directory each. Installing a snapshot starts a new generation.
//!
//! | name | what |
//! |---|---|
//! | `state.<g>/` | generation `g` |
//! | `state.<g>/DAMAGED` | RocksDB has found damage in generation `g`; the text says which |
//! | `state.<g>/DISCARDED` | its other files were deleted to make space for its replacement |
//! | `state.<g>.checkpoint.<n>/` | a frozen copy or a fork of it; its tables are hard links, so it takes little space until the original changes |
//!
//! Damage is recorded in a file, because the process that finds it may exit at once, and only the next start
//! can replace the state. The marker is inside the generation's directory, so that both are deleted together.
//!
//! A database that another thread is closing still holds its files. So a generation counts as open until it
//! is completely closed, and callers that need it meanwhile wait.

use std::{
    collections::BTreeMap,
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    sync::{
        Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicU64, Ordering},
    },
};

use raft::LogId;
use storage::{
    Error, Fallback, FrozenSize, JoinKeyFn, Pair, Scan, SpaceReport, StateGenerations, StateStore, Write,
    engine::{self, STATE_PREFIX, is_state, missing_generation, state_path},
};

use crate::{DAMAGED, RocksState, RocksTuning, damaged_values::SharedFallback, database_exists};

const CHECKPOINT_INFIX: &str = ".checkpoint.";
/// The name of a marker file. RocksDB does not use it, so it leaves the file alone.
const DISCARDED: &str = "DISCARDED";

/// The [`StateGenerations`] in a node's data directory. All clones share the open generations.
#[derive(Clone)]
pub struct RocksGenerations(Arc<StateDirectory>);

/// The data directory, and everything that its generations and checkpoints share.
struct StateDirectory {
    path: PathBuf,
    tuning: RocksTuning,
    /// The open generations by number. An entry that cannot be upgraded is still being closed.
    open: Mutex<BTreeMap<u64, Weak<OpenGeneration>>>,
    /// Notified when an entry is removed from `open`.
    closed: Condvar,
    next_checkpoint: AtomicU64,
    fallback: SharedFallback,
}

/// An open generation. It forwards calls to its `RocksState`, and records any damage that they find.
struct OpenGeneration {
    directory: Arc<StateDirectory>,
    generation: u64,
    /// Whether `stage` created this handle. A flush must then also make the new directory durable.
    is_staged: bool,
    /// `None` only during `drop`.
    state: Option<RocksState>,
}

/// An open copy of a generation. Dropping it deletes its directory.
struct Checkpoint {
    directory: Arc<StateDirectory>,
    /// The generation that it was made from, with which it shares files.
    generation: u64,
    path: PathBuf,
    /// Only a fork may be written.
    is_fork: bool,
    /// `None` only during `drop`.
    state: Option<RocksState>,
}

impl RocksGenerations {
    /// Manages the states in `dir`, a node's data directory. Creates nothing yet.
    pub fn new(dir: &Path, tuning: RocksTuning) -> RocksGenerations {
        RocksGenerations(Arc::new(StateDirectory {
            path: dir.into(),
            tuning,
            open: Mutex::default(),
            closed: Condvar::new(),
            next_checkpoint: AtomicU64::new(0),
            fallback: SharedFallback::default(),
        }))
    }

    /// Returns the generation's existing handle, or opens it. Waits if it is still being closed.
    fn open_state(&self, generation: u64) -> Result<Arc<OpenGeneration>, Error> {
        let directory = &self.0;
        let mut open = directory.lock_open();
        while let Some(handle) = open.get(&generation) {
            match handle.upgrade() {
                Some(handle) => return Ok(handle),
                None => open = directory.closed.wait(open).unwrap_or_else(PoisonError::into_inner),
            }
        }

        let path = state_path(&directory.path, generation);
        if path.join(DISCARDED).exists() {
            // Finish the deletion, in case a crash interrupted `discard`.
            remove_database_files(&path)?;
            return Err(discarded_error(path));
        }
        if generation > 0 && !has_database(&path) {
            return Err(missing_generation(&directory.path, generation));
        }

        self.open_and_register(&mut open, generation, false)
    }

    /// Opens or creates the generation's database, and adds it to `open`.
    fn open_and_register(
        &self,
        open: &mut BTreeMap<u64, Weak<OpenGeneration>>,
        generation: u64,
        is_staged: bool,
    ) -> Result<Arc<OpenGeneration>, Error> {
        let directory = &self.0;
        let path = state_path(&directory.path, generation);

        // Compactions stay off if a table is corrupt: one that reads that table would fail the whole
        // database.
        let damage = fs::read_to_string(path.join(DAMAGED)).unwrap_or_default();
        let has_corrupt_table = damage.starts_with("Corruption") && damage.contains(".sst");
        let mut state = RocksState::open_with(&path, &directory.tuning, !has_corrupt_table)?;
        state.fallback = directory.fallback.clone();

        let handle = Arc::new(OpenGeneration {
            directory: directory.clone(),
            generation,
            is_staged,
            state: Some(state),
        });
        open.insert(generation, Arc::downgrade(&handle));
        Ok(handle)
    }
}

impl StateDirectory {
    fn lock_open(&self) -> MutexGuard<'_, BTreeMap<u64, Weak<OpenGeneration>>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `result` unchanged. If it reports damaged tables, marks the generation as damaged first.
    fn record_damage<T>(&self, generation: u64, result: Result<T, Error>) -> Result<T, Error> {
        if let Err(Error::DamagedTables { detail, .. }) = &result {
            self.mark_damaged(generation, detail);
        }
        result
    }

    /// Writes the `DAMAGED` marker, unless it exists already. A failure is only logged.
    fn mark_damaged(&self, generation: u64, detail: &str) {
        let state = state_path(&self.path, generation);
        let mark = state.join(DAMAGED);
        // A checkpoint may outlast the state that it was made from.
        if state.is_dir()
            && !mark.exists()
            && let Err(error) = engine::replace_file(&mark, detail.as_bytes())
        {
            log::error!(error:%; "could not write down that the state is damaged");
        }
    }

    /// Waits until a generation is closed, and returns the lock that keeps it from being reopened. Panics if
    /// the generation is still in use.
    fn wait_until_closed(&self, generation: u64) -> MutexGuard<'_, BTreeMap<u64, Weak<OpenGeneration>>> {
        let mut open = self.lock_open();
        while let Some(handle) = open.get(&generation) {
            assert_eq!(handle.strong_count(), 0, "generation {generation} goes while somebody has it open");
            open = self.closed.wait(open).unwrap_or_else(PoisonError::into_inner);
        }
        open
    }
}

impl StateGenerations for RocksGenerations {
    fn open(&self, generation: u64) -> Result<Arc<dyn StateStore>, Error> {
        Ok(self.open_state(generation)?)
    }

    fn open_to_read(&self, generation: u64) -> Result<Option<Arc<dyn StateStore>>, Error> {
        let path = state_path(&self.0.path, generation);
        if path.join(DISCARDED).exists() {
            return Err(discarded_error(path));
        }
        if !database_exists(&path)? {
            return Ok(None);
        }
        Ok(Some(Arc::new(RocksState::open_to_read(&path, &self.0.tuning)?)))
    }

    fn checkpoint(&self, generation: u64) -> Result<Arc<dyn StateStore>, Error> {
        self.open_state(generation)?.freeze()
    }

    fn stage(&self, generation: u64) -> Result<Arc<dyn StateStore>, Error> {
        let mut open = self.0.wait_until_closed(generation);
        remove_dir(&state_path(&self.0.path, generation))?;
        Ok(self.open_and_register(&mut open, generation, true)?)
    }

    fn remove(&self, generation: u64) -> Result<(), Error> {
        let _open = self.0.wait_until_closed(generation);
        remove_dir(&state_path(&self.0.path, generation))?;
        engine::sync_dir(&self.0.path)
    }

    fn keep_only(&self, generation: u64) -> Result<(), Error> {
        let dir = &self.0.path;
        let kept = state_path(dir, generation);
        // If this generation is lost, the others are the last remains of the state, so they are kept.
        if generation > 0 && !has_database(&kept) {
            return Err(missing_generation(dir, generation));
        }

        let mut removed_any = false;
        for item in fs::read_dir(dir).map_err(Error::io("cannot read", dir))? {
            let path = item.map_err(Error::io("cannot read", dir))?.path();
            let is_state = path.file_name().is_some_and(is_state);
            if is_state && path != kept {
                remove_dir(&path)?;
                removed_any = true;
            }
        }

        if removed_any { engine::sync_dir(dir) } else { Ok(()) }
    }

    fn size_bytes(&self, generation: u64) -> u64 {
        let files = fs::read_dir(state_path(&self.0.path, generation)).into_iter().flatten().flatten();
        files.filter_map(|file| file.metadata().ok()).map(|meta| meta.len()).sum()
    }

    fn discard(&self, generation: u64) -> Result<(), Error> {
        let _open = self.0.wait_until_closed(generation);
        let path = state_path(&self.0.path, generation);
        engine::replace_file(&path.join(DISCARDED), b"")?;
        remove_database_files(&path)
    }

    fn set_fallback(&self, fallback: Arc<dyn Fallback>) {
        assert!(self.0.fallback.set(fallback).is_ok(), "a home has one fallback");
    }
}

fn discarded_error(path: PathBuf) -> Error {
    Error::DamagedTables { path, detail: "it was deleted to make space for a new copy".into() }
}

/// Returns whether `path` holds a database, or the marker of a discarded one. Trying to open it would not
/// tell, because that creates a missing database.
fn has_database(path: &Path) -> bool {
    path.join("CURRENT").is_file() || path.join(DISCARDED).is_file()
}

/// Durably deletes all files in `dir` except the markers.
fn remove_database_files(dir: &Path) -> Result<(), Error> {
    for item in fs::read_dir(dir).map_err(Error::io("cannot read", dir))? {
        let path = item.map_err(Error::io("cannot read", dir))?.path();
        if !path.ends_with(DAMAGED) && !path.ends_with(DISCARDED) {
            fs::remove_file(&path).map_err(Error::io("cannot remove", &path))?;
        }
    }
    engine::sync_dir(dir)
}

/// Deletes a directory tree if it exists. The removal is not synced: a directory that reappears after a power
/// cut is removed again.
fn remove_dir(path: &Path) -> Result<(), Error> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.map_err(Error::io("cannot remove", path)),
    }
}

impl OpenGeneration {
    fn state(&self) -> &RocksState {
        self.state.as_ref().expect("only dropping takes it")
    }

    /// Makes a checkpoint of this generation, which is writable if `is_fork` is set.
    fn copy(&self, is_fork: bool) -> Result<Arc<dyn StateStore>, Error> {
        let directory = &self.directory;
        let generation = self.generation;
        let number = directory.next_checkpoint.fetch_add(1, Ordering::Relaxed);
        let path = directory.path.join(format!("{STATE_PREFIX}{generation}{CHECKPOINT_INFIX}{number}"));
        remove_dir(&path)?;

        let copy = if is_fork { RocksState::fork_to } else { RocksState::checkpoint };
        match copy(self.state(), &path, &directory.tuning) {
            Ok(state) => Ok(Arc::new(Checkpoint {
                directory: directory.clone(),
                generation,
                path,
                is_fork,
                state: Some(state),
            })),
            Err(error) => {
                let _ = remove_dir(&path);
                directory.record_damage(generation, Err(error))
            }
        }
    }
}

impl Drop for OpenGeneration {
    fn drop(&mut self) {
        // Close the database before the waiting threads are notified, so that they do not find its files in
        // use.
        self.state = None;
        self.directory.lock_open().remove(&self.generation);
        self.directory.closed.notify_all();
    }
}

impl StateStore for OpenGeneration {
    fn applied(&self) -> Result<LogId, Error> {
        self.directory.record_damage(self.generation, self.state().applied())
    }

    fn applied_durable(&self) -> Result<LogId, Error> {
        self.directory.record_damage(self.generation, self.state().applied_durable())
    }

    fn with_value(&self, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> Result<(), Error> {
        self.directory.record_damage(self.generation, self.state().with_value(key, visit))
    }

    fn with_cached_value(&self, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> bool {
        self.state().with_cached_value(key, visit)
    }

    fn scan_joined(&self, scan: &Scan, rest: &JoinKeyFn<'_>) -> Result<Vec<Pair>, Error> {
        self.directory.record_damage(self.generation, self.state().scan_joined(scan, rest))
    }

    fn scan_reverse(&self, scan: &Scan) -> Result<Vec<Pair>, Error> {
        self.directory.record_damage(self.generation, self.state().scan_reverse(scan))
    }

    fn write(&self, writes: &[Write], applied: LogId) -> Result<(), Error> {
        self.directory.record_damage(self.generation, self.state().write(writes, applied))
    }

    fn get_local(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.directory.record_damage(self.generation, self.state().get_local(key))
    }

    fn expect_delete(&self, key: &[u8], size: u64) {
        self.state().expect_delete(key, size);
    }

    fn flush(&self) -> Result<(), Error> {
        let result = if self.is_staged { self.state().flush_with_names() } else { self.state().flush() };
        self.directory.record_damage(self.generation, result)
    }

    fn freeze(&self) -> Result<Arc<dyn StateStore>, Error> {
        self.copy(false)
    }

    fn fork(&self) -> Result<Arc<dyn StateStore>, Error> {
        self.copy(true)
    }

    fn check(&self) -> Result<(), Error> {
        self.directory.record_damage(self.generation, self.state().check())
    }

    fn damage(&self) -> Option<String> {
        self.state().damage()
    }

    fn mark_damaged(&self, detail: &str) {
        self.directory.mark_damaged(self.generation, detail);
    }

    fn lost_files(&self) -> Vec<u64> {
        self.state().lost_files()
    }

    fn drop_caches(&self) {
        self.directory.tuning.empty_block_cache();

        // Evict the files from the page cache too. Errors are ignored: RocksDB may delete files at any time,
        // and real faults show when the files are read.
        let files =
            fs::read_dir(state_path(&self.directory.path, self.generation)).into_iter().flatten().flatten();
        for file in files.filter_map(|item| fs::File::open(item.path()).ok()) {
            let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
        }
    }

    fn has_reclaimable_space(&self, space: &SpaceReport) -> bool {
        self.state().has_reclaimable_space(space)
    }

    /// Measures all checkpoints, counting each hard-linked file once. A file is exclusive if all of its links
    /// are in checkpoints.
    fn frozen_size(&self) -> FrozenSize {
        let entries = |dir: &Path| fs::read_dir(dir).into_iter().flatten().flatten();
        let checkpoints = entries(&self.directory.path)
            .filter(|entry| entry.file_name().to_string_lossy().contains(CHECKPOINT_INFIX));

        let mut links_by_inode: BTreeMap<u64, u64> = BTreeMap::new();
        let mut size = FrozenSize::default();
        for file in checkpoints.flat_map(|dir| entries(&dir.path())).filter_map(|file| file.metadata().ok()) {
            let links = links_by_inode.entry(file.ino()).or_default();
            *links += 1;
            if *links == 1 {
                size.total_bytes += file.len();
            }
            if *links == file.nlink() {
                size.exclusive_bytes += file.len();
            }
        }
        size
    }

    fn reclaimable_bytes(&self, space: &SpaceReport) -> u64 {
        self.state().reclaimable_bytes(space)
    }

    fn deferrable_bytes(&self, space: &SpaceReport) -> Option<u64> {
        self.state().deferrable_bytes(space)
    }

    fn reclaim_space(&self, space: &SpaceReport) -> Result<(), Error> {
        self.directory.record_damage(self.generation, self.state().reclaim_space(space))
    }
}

impl Checkpoint {
    fn state(&self) -> &RocksState {
        self.state.as_ref().expect("only dropping takes it")
    }
}

impl Drop for Checkpoint {
    fn drop(&mut self) {
        self.state = None;
        if let Err(error) = remove_dir(&self.path) {
            // It only takes up space until the next start removes it.
            log::warn!(error:%; "cannot remove a checkpoint");
        }
    }
}

impl StateStore for Checkpoint {
    fn applied(&self) -> Result<LogId, Error> {
        self.directory.record_damage(self.generation, self.state().applied())
    }

    fn applied_durable(&self) -> Result<LogId, Error> {
        self.directory.record_damage(self.generation, self.state().applied_durable())
    }

    fn with_value(&self, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> Result<(), Error> {
        self.directory.record_damage(self.generation, self.state().with_value(key, visit))
    }

    fn scan_joined(&self, scan: &Scan, rest: &JoinKeyFn<'_>) -> Result<Vec<Pair>, Error> {
        self.directory.record_damage(self.generation, self.state().scan_joined(scan, rest))
    }

    fn scan_reverse(&self, scan: &Scan) -> Result<Vec<Pair>, Error> {
        self.directory.record_damage(self.generation, self.state().scan_reverse(scan))
    }

    fn write(&self, writes: &[Write], applied: LogId) -> Result<(), Error> {
        assert!(self.is_fork, "a checkpoint is written to");
        self.state().write(writes, applied)
    }

    fn flush(&self) -> Result<(), Error> {
        panic!("a checkpoint is flushed");
    }

    fn check(&self) -> Result<(), Error> {
        self.directory.record_damage(self.generation, self.state().check())
    }
}
