//! A folder in memory for targets that read files, because a target is called ten thousand times a second.

use std::{
    fs,
    io::Write as _,
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    process,
};

use tempfile::TempDir;

const MEMORY: &str = "/dev/shm";

/// A separate folder that is removed when this is dropped.
pub struct Scratch(TempDir);

impl Scratch {
    pub fn new() -> Scratch {
        let memory = Path::new(MEMORY);
        let home = if memory.is_dir() { memory.to_owned() } else { std::env::temp_dir() };
        // libFuzzer exits without dropping anything; the script `run` finds the leftovers by this prefix.
        let prefix = format!("rusty-kv-fuzz-{}-", process::id());
        Scratch(TempDir::with_prefix_in(prefix, home).expect("memory has space for a folder"))
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// Creates or overwrites a file in the folder, and returns its path.
    pub fn put(&self, name: &str, bytes: &[u8]) -> PathBuf {
        let path = self.path().join(name);
        // Files with keys are accepted only if nobody else can read them.
        let file = fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&path);
        file.and_then(|mut file| file.write_all(bytes)).expect("memory has space for a file");
        path
    }
}
