//! Libraries that are preloaded into a node to make its disk slow, fast or faulty.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::output::run_tool;

/// A disk whose syncs can be made slow while nodes run on it.
#[derive(Debug)]
pub struct SlowSync {
    library: PathBuf,
    when: PathBuf,
    delay_ms: u64,
}

impl SlowSync {
    /// Compiles the library into `dir`.
    pub fn new(dir: &Path, delay_ms: u64) -> SlowSync {
        SlowSync { library: compile("slow_sync", dir), when: dir.join("syncs_are_slow"), delay_ms }
    }

    /// The environment variables that a node needs for this.
    pub fn env(&self) -> Vec<(String, String)> {
        vec![
            ("LD_PRELOAD".into(), text(&self.library)),
            ("SLOW_SYNC_WHEN".into(), text(&self.when)),
            ("SLOW_SYNC_MS".into(), self.delay_ms.to_string()),
        ]
    }

    /// Makes syncs slow from now on.
    pub fn begin(&self) {
        std::fs::write(&self.when, "").expect("the scratch directory is writable");
    }
}

/// The environment of a node that cannot read the tables below `state`. Compiles the library into `dir`.
pub fn failing_reads(state: &Path, dir: &Path) -> [(String, String); 2] {
    [("LD_PRELOAD".into(), text(&compile("failing_reads", dir))), ("FAILING_READS".into(), text(state))]
}

/// The environment variable of a node that never waits for its disk. Compiles the library into `dir`.
pub fn no_sync(dir: &Path) -> (String, String) {
    // Benchmarks are not run by cargo, so they do not know where the sources are.
    let source = dir.join("no_sync.c");
    std::fs::write(&source, include_str!("../shim/no_sync.c")).expect("the scratch directory is writable");
    ("LD_PRELOAD".into(), text(&compile_file(&source, dir.join("no_sync.so"))))
}

fn compile(name: &str, dir: &Path) -> PathBuf {
    let package = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests");
    let source = Path::new(&package).join(format!("shim/{name}.c"));
    compile_file(&source, dir.join(format!("{name}.so")))
}

fn compile_file(source: &Path, library: PathBuf) -> PathBuf {
    let mut cc = Command::new("cc");
    cc.args(["-shared", "-fPIC", "-O1", "-Wall", "-Werror", "-o"]).arg(&library).arg(source).arg("-ldl");
    run_tool(&mut cc).expect("the shim compiles");
    library
}

fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}
