//! Counts a node's allocations for each small write, a cost that does not depend on the machine's speed.
//!
//! One client writes to a cluster of one node, so each write is a batch of its own, whatever the timing.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::Duration,
};

use e2e::{Cluster, Discovery};

use super::{Api, Connections, Kind, RustyKv, Table, Until, closed_loop};

const WARM_UP_WRITES: u64 = 500;
/// The number of measured writes. They fit into one memtable, so that no flush is counted.
const WRITES: u64 = 2_000;
/// The time that a new cluster gets to raise its feature level and to build its indexes.
const SETTLE: Duration = Duration::from_secs(3);

/// Adds the figures of this build to the table, beside those of the other one.
pub async fn allocations(table: &mut Table, other_build: Option<&Path>) {
    let ours = per_write(None).await;
    let theirs = match other_build {
        Some(program) => Some(per_write(Some(program)).await),
        None => None,
    };
    for (index, what) in ["allocations per write, one node", "  bytes allocated"].into_iter().enumerate() {
        table.add(what, ours[index], theirs.map(|theirs| theirs[index]));
    }
}

/// Returns the allocations and the allocated bytes per write of `program`, or of this build if it is `None`.
async fn per_write(program: Option<&Path>) -> [f64; 2] {
    let mut cluster = Cluster::new("bench-allocations", 1, Discovery::Alone).with_usual_marks();
    if let Some(program) = program {
        cluster.nodes[0].program = program.into();
    }

    let counters = cluster.path().join("counters");
    fs::write(&counters, [0; 16]).expect("the scratch directory is writable");
    cluster.set("ALLOCATIONS_FILE", &counters.to_string_lossy());
    cluster.set("LD_PRELOAD", &compile_counter(cluster.path()).to_string_lossy());

    let cluster = cluster.formed().await;
    tokio::time::sleep(SETTLE).await;

    let store = RustyKv::new(&cluster, Api::Library).await;
    let corpus = Arc::default();
    let write =
        |count| closed_loop(&store, &corpus, Kind::Writes, 1, Connections::OneEach, Until::Count(count));
    write(WARM_UP_WRITES).await;

    let before = read_counters(&counters);
    write(WRITES).await;
    let after = read_counters(&counters);
    assert!(after[0] > before[0], "the program does not use the C library's allocator");
    [0, 1].map(|index| (after[index] - before[index]) as f64 / WRITES as f64)
}

/// Compiles the `LD_PRELOAD` library that counts allocations into `dir`, and returns its path.
fn compile_counter(dir: &Path) -> PathBuf {
    let source = dir.join("allocations.c");
    let library = dir.join("allocations.so");
    fs::write(&source, include_str!("allocations.c")).expect("the scratch directory is writable");
    let mut compiler = Command::new("cc");
    compiler.args(["-O2", "-Wall", "-Werror", "-shared", "-fPIC", "-o"]).arg(&library).arg(&source);
    assert!(compiler.status().expect("cc is installed").success(), "allocations.c does not compile");
    library
}

/// Returns the number of allocations so far, and their total bytes.
fn read_counters(counters: &Path) -> [u64; 2] {
    let bytes = fs::read(counters).expect("the file exists");
    [0, 8].map(|at| u64::from_ne_bytes(bytes[at..at + 8].try_into().expect("eight bytes")))
}
