//! A directory for one test. It is removed if the test passes; if it fails, the directory is kept and its
//! path is printed.

use std::path::Path;

use tempfile::TempDir;

#[derive(Debug)]
pub struct Scratch(TempDir);

impl Scratch {
    pub fn new(test: &str) -> Scratch {
        Scratch(
            TempDir::with_prefix(format!("rusty-kv-{test}-")).expect("the temporary directory is writable"),
        )
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.disable_cleanup(true);
            eprintln!("logs and data are kept in {}", self.path().display());
        }
    }
}
