//! Temporary directories and simulated kills, for the tests of this crate and of other engines.

use std::{
    fs,
    ops::Deref,
    path::{Path, PathBuf},
};

use tempfile::TempDir;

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
    lives: u32,
    pub engine: T,
    open: fn(&Path) -> T,
}

impl<T> Killable<T> {
    pub fn new(create: fn(&Path) -> T, open: fn(&Path) -> T) -> Killable<T> {
        let scratch = Scratch::create();
        Killable { engine: create(&scratch.join("0")), scratch, lives: 0, open }
    }

    pub fn dir(&self) -> PathBuf {
        self.scratch.join(self.lives.to_string())
    }

    pub fn crash(&mut self) {
        let before = self.dir();
        self.lives += 1;
        copy_as_killed(&before, &self.dir());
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
        match from.is_dir() {
            true => copy_as_killed(&from, &to),
            // The owner may remove a file during the copy.
            false => drop(fs::copy(&from, &to)),
        }
    }
}
