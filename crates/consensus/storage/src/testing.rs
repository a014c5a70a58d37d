//! Temporary directories, simulated kills and a state that counts its calls, for the tests of this crate and
//! of others.

use std::{
    fs,
    ops::Deref,
    path::{Path, PathBuf},
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
};

use raft::LogId;
use tempfile::TempDir;

use crate::{Error, JoinKeyFn, MemState, Pair, Scan, StateStore, Write};

/// Reports that a test cannot run on this machine, for `cargo xtask test` to count.
pub fn report_skipped(reason: &str) {
    // The test runner would hide the output of `eprintln!`.
    let line = format!("SKIPPED: {reason}\n");
    std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes()).unwrap();
}

/// A [`TempDir`] that dereferences to its path.
pub struct Scratch(TempDir);

impl Scratch {
    pub fn create() -> Scratch {
        Scratch(TempDir::with_prefix("rusty-kv-test-").unwrap())
    }
}

impl Deref for Scratch {
    type Target = Path;

    fn deref(&self) -> &Path {
        self.0.path()
    }
}

/// An engine in a directory whose process can be "killed". A crash copies the files while the engine is open
/// and does not close it first, because a flush on close would hide what a kill loses.
pub struct Killable<T> {
    scratch: Scratch,
    /// The number of crashes so far, which is also the name of the engine's current directory.
    crashes: u32,
    pub engine: T,
    open: fn(&Path) -> T,
}

impl<T> Killable<T> {
    /// Creates an engine in a temporary directory with `create`. `open` reopens it after each crash.
    pub fn new(create: fn(&Path) -> T, open: fn(&Path) -> T) -> Killable<T> {
        let scratch = Scratch::create();
        Killable { engine: create(&scratch.join("0")), scratch, crashes: 0, open }
    }

    /// Returns the engine's current directory, which changes with every crash.
    pub fn dir(&self) -> PathBuf {
        self.scratch.join(self.crashes.to_string())
    }

    /// Simulates a kill and a restart: copies the files to a new directory, and opens the engine there.
    pub fn crash(&mut self) {
        let old_dir = self.dir();
        self.crashes += 1;
        copy_as_killed(&old_dir, &self.dir());
        self.engine = (self.open)(&self.dir());
    }

    /// Removes the directory: open files stay writable, but no new file can be created.
    pub fn break_disk(&mut self) {
        fs::remove_dir_all(self.dir()).unwrap();
    }
}

/// Copies a directory as a SIGKILL of its owner would leave it, without anything the owner has not written
/// yet.
pub fn copy_as_killed(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for item in fs::read_dir(from).unwrap() {
        let from = item.unwrap().path();
        let to = to.join(from.file_name().unwrap());
        if from.is_dir() {
            copy_as_killed(&from, &to);
        } else {
            // The owner may remove a file during the copy.
            drop(fs::copy(&from, &to));
        }
    }
}

/// A state that counts its lookups, its scans and the records written to it.
pub struct CountingState {
    pub state: MemState,
    pub reads: AtomicUsize,
    pub scans: AtomicUsize,
    pub writes: AtomicUsize,
}

impl CountingState {
    pub fn new(state: MemState) -> CountingState {
        CountingState { state, reads: 0.into(), scans: 0.into(), writes: 0.into() }
    }
}

impl StateStore for CountingState {
    fn applied(&self) -> Result<LogId, Error> {
        self.state.applied()
    }

    fn applied_durable(&self) -> Result<LogId, Error> {
        self.state.applied_durable()
    }

    fn with_value(&self, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> Result<(), Error> {
        self.reads.fetch_add(1, Relaxed);
        self.state.with_value(key, visit)
    }

    fn scan_joined(&self, scan: &Scan, rest: &JoinKeyFn<'_>) -> Result<Vec<Pair>, Error> {
        self.scans.fetch_add(1, Relaxed);
        self.state.scan_joined(scan, rest)
    }

    fn scan_reverse(&self, scan: &Scan) -> Result<Vec<Pair>, Error> {
        self.scans.fetch_add(1, Relaxed);
        self.state.scan_reverse(scan)
    }

    fn write(&self, writes: &[Write], applied: LogId) -> Result<(), Error> {
        self.writes.fetch_add(writes.len(), Relaxed);
        self.state.write(writes, applied)
    }

    fn flush(&self) -> Result<(), Error> {
        self.state.flush()
    }

    fn check(&self) -> Result<(), Error> {
        self.state.check()
    }
}
