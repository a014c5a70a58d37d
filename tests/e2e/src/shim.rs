//! Libraries that are preloaded into a process to make its disk slow, fast or faulty, or its time pass.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::output::run_tool;

/// A disk whose syncs can be made slow while nodes run on it.
#[derive(Debug)]
pub struct SlowSync {
    library: PathBuf,
    /// Syncs are slow once this file exists.
    flag: PathBuf,
    delay_ms: u64,
}

impl SlowSync {
    /// Compiles the library into `dir`. After `begin`, each sync takes `delay_ms` longer.
    pub fn new(dir: &Path, delay_ms: u64) -> SlowSync {
        SlowSync { library: compile("slow_sync", dir), flag: dir.join("syncs_are_slow"), delay_ms }
    }

    /// The environment variables of a node that uses this disk.
    pub fn env(&self) -> Vec<(String, String)> {
        vec![
            ("LD_PRELOAD".into(), path_text(&self.library)),
            ("SLOW_SYNC_WHEN".into(), path_text(&self.flag)),
            ("SLOW_SYNC_MS".into(), self.delay_ms.to_string()),
        ]
    }

    /// Makes syncs slow from now on.
    pub fn begin(&self) {
        std::fs::write(&self.flag, "").expect("the scratch directory is writable");
    }
}

/// A disk on which the syncs of one folder can hang, while all others work. It needs no root.
#[derive(Debug)]
pub struct HungSync {
    library: PathBuf,
    /// Syncs hang while this file exists.
    flag: PathBuf,
    folder: String,
}

impl HungSync {
    /// Compiles the library into `dir`. `folder` is the beginning of the affected folder's name.
    pub fn new(dir: &Path, folder: &str) -> HungSync {
        HungSync { library: compile("hung_sync", dir), flag: dir.join("syncs_hang"), folder: folder.into() }
    }

    /// The environment variables of a node that uses this disk.
    pub fn env(&self) -> [(String, String); 3] {
        [
            ("LD_PRELOAD".into(), path_text(&self.library)),
            ("HUNG_SYNC_WHILE".into(), path_text(&self.flag)),
            ("HUNG_SYNC_PATH".into(), format!("/{}", self.folder)),
        ]
    }

    /// Makes the folder's syncs hang from now on.
    pub fn begin(&self) {
        std::fs::write(&self.flag, "").expect("the scratch directory is writable");
    }

    /// Lets syncs work again, including those that hang at the moment.
    pub fn end(&self) {
        std::fs::remove_file(&self.flag).expect("syncs hang");
    }
}

/// A monotonic clock that a test can advance for some processes. The machine's clocks stay as they are.
#[derive(Debug)]
pub struct FakeClock {
    library: PathBuf,
    /// A file whose length is the number of seconds by which the clock is ahead.
    offset: PathBuf,
}

impl FakeClock {
    /// Creates `dir`, and compiles the library into it.
    pub fn new(dir: &Path) -> FakeClock {
        std::fs::create_dir(dir).expect("the scratch directory is writable");
        let offset = dir.join("offset");
        std::fs::write(&offset, "").expect("the scratch directory is writable");
        FakeClock { library: compile("clock_ahead", dir), offset }
    }

    /// The environment variables of a process that uses this clock.
    pub fn env(&self) -> [(String, String); 2] {
        [("LD_PRELOAD".into(), path_text(&self.library)), ("CLOCK_AHEAD".into(), path_text(&self.offset))]
    }

    pub fn advance(&self, seconds: u64) {
        let file = std::fs::File::options().write(true).open(&self.offset).expect("it was created");
        let before = file.metadata().expect("it is open").len();
        file.set_len(before + seconds).expect("a sparse file needs no space");
    }
}

/// The environment of a node that cannot read the tables below `state`. Compiles the library into `dir`.
pub fn failing_reads(state: &Path, dir: &Path) -> [(String, String); 2] {
    [
        ("LD_PRELOAD".into(), path_text(&compile("failing_reads", dir))),
        ("FAILING_READS".into(), path_text(state)),
    ]
}

/// The environment of a command for which `share` has one of the faults that `shim/faulty_share.c` lists.
/// Compiles the library into `dir`.
pub fn faulty_share(share: &Path, fault: &str, dir: &Path) -> [(String, String); 3] {
    [
        ("LD_PRELOAD".into(), path_text(&compile("faulty_share", dir))),
        ("SHARE_PATH".into(), path_text(share)),
        ("SHARE_FAULT".into(), fault.into()),
    ]
}

/// The environment variable of a node that never waits for its disk. Compiles the library into `dir`.
pub fn no_sync(dir: &Path) -> (String, String) {
    // Benchmarks are not run by cargo, so they do not know where the sources are.
    let source = dir.join("no_sync.c");
    std::fs::write(&source, include_str!("../shim/no_sync.c")).expect("the scratch directory is writable");
    ("LD_PRELOAD".into(), path_text(&compile_file(&source, dir.join("no_sync.so"))))
}

/// Compiles `shim/NAME.c` into `dir`, and returns the path of the library.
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

fn path_text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}
