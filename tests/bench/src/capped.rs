//! Measures the peak memory of a node under large transactions, and of the bulk commands with a million tiny
//! files. The kernel enforces a cap on each. Times mean little here, because nothing syncs.

use std::{
    fs::{self, File},
    path::Path,
    process::{Command, Stdio},
    time::Instant,
};

use e2e::{Cluster, Discovery, Memory, binary, is_overloaded, large_transactions, no_sync};

use super::{Scale, memory_cap::MemoryCap};

const NODE_CAP_BYTES: u64 = 512_000_000;
const COMMAND_CAP_BYTES: u64 = 100_000_000;
const TRANSACTIONS: u64 = 250;
const FILES: u64 = 1_000_000;
/// One picture a minute.
const FILES_A_DAY: u64 = 1_440;
const CONTENTS: &str = "a tiny picture";

/// The arguments of the measured commands, each with its expected exit code. They run in this order.
const COMMANDS: [(&str, i32); 14] = [
    ("sync flat cams/gate/ --dry-run", 0),
    ("sync days cams/gate/", 0),
    ("list cams/ --long", 0),
    ("backup backups", 0),
    ("download cams/gate/ fetched", 0),
    // The bucket is full, so these two find out that the files would evict newer ones.
    ("sync days cams/again/ --delete", 1),
    ("copy cams/gate/ cams/copy/", 5),
    ("delete --prefix cams/ --yes", 0),
    ("trash list cams/", 0),
    ("trash restore cams/ --dry-run", 0),
    ("trash empty cams/ --yes", 0),
    ("backup --verify backups", 0),
    ("restore backups", 0),
    ("du cams/", 0),
];

/// Runs the benchmark, and prints each peak as soon as it is known.
pub async fn capped(scale: Scale) {
    let node_cap = MemoryCap::new("node", NODE_CAP_BYTES).expect("a memory cgroup needs root");

    let count = scale.of(TRANSACTIONS) as usize;
    println!(
        "a node under a cap of {} MB, with {count} transactions of 1 MB at once",
        megabytes(NODE_CAP_BYTES)
    );
    for connections in [1, count] {
        let cluster = start_node(&node_cap).await;
        let errors = large_transactions(&cluster.nodes[0].address(), count, connections).await;
        let retries = errors.iter().filter(|error| is_overloaded(error)).count();
        let failed = errors.len() - retries;
        println!(
            "  connections: {connections:<4} {}, {retries} retries, {failed} failed",
            peak_text(&cluster)
        );
        if let Some(error) = errors.iter().find(|error| !is_overloaded(error)) {
            println!("    the first failure: {error:?}");
        }
    }

    let cluster = start_node(&node_cap).await;
    let files = scale.of(FILES);
    write_files(cluster.path(), files);
    let max = format!("{}B", files * CONTENTS.len() as u64);
    cluster.cli(
        &["bucket", "create", "cams", "--max", &max, "--when-full", "delete-oldest", "--trash", "7d"],
        0,
    );

    println!("commands on a terminal under a cap of {} MB, with {files} files", megabytes(COMMAND_CAP_BYTES));
    for (words, code) in COMMANDS {
        measure(&cluster, words, code);
        // Lets a signal end the benchmark.
        tokio::task::yield_now().await;
    }
    println!("  the node meanwhile: {}", peak_text(&cluster));
}

/// Starts a cluster of one node, which runs under `cap` and skips its syncs.
async fn start_node(cap: &MemoryCap) -> Cluster {
    let mut cluster = Cluster::new("bench-capped", 1, Discovery::Alone).with_slow_timing();
    let preload = no_sync(cluster.path());
    cluster.nodes[0].env.push(preload);
    cluster.nodes[0].launcher = ["sh", "-c", &cap.script(), "sh"].map(String::from).into();
    cluster.formed().await
}

/// Formats the node's peak memory, or returns "KILLED" if the node no longer runs.
fn peak_text(cluster: &Cluster) -> String {
    Memory::if_running(cluster.nodes[0].pid())
        .map_or("KILLED".into(), |memory| format!("{} MB", megabytes(memory.peak)))
}

/// Creates the source files in `home`: `days` gets a folder for each day, and `flat` the same files in one
/// folder. The files are hard links, which take no space.
fn write_files(home: &Path, files: u64) {
    let flat = home.join("flat");
    fs::create_dir(&flat).expect("the scratch directory is writable");

    for first in (0..files).step_by(FILES_A_DAY as usize) {
        let original = home.join(format!("original-{first}"));
        let day = home.join(format!("days/day-{:06}", first / FILES_A_DAY));
        fs::write(&original, CONTENTS).and(fs::create_dir_all(&day)).expect("the disk has space");
        for number in first..files.min(first + FILES_A_DAY) {
            for folder in [&day, &flat] {
                fs::hard_link(&original, folder.join(format!("picture-{number:012}.jpg")))
                    .expect("the disk has space");
            }
        }
    }
}

/// Runs a client command under the cap, and prints its peak memory and duration. The command gets a terminal,
/// because there it also counts its files for a progress bar.
fn measure(cluster: &Cluster, words: &str, expected_code: i32) {
    let home = cluster.path();
    let cap = MemoryCap::new("command", COMMAND_CAP_BYTES).expect("a memory cgroup needs root");
    let line = format!("/usr/bin/time -q -f %M -o peak sh -c '{}' sh \"$CLIENT\" {words}", cap.script());

    let started_at = Instant::now();
    let status = Command::new("script")
        .args(["-qec", &line, "/dev/null"])
        .current_dir(home)
        .env_clear()
        .envs(cluster.nodes[0].env.iter().filter(|(name, _)| name == "LD_PRELOAD").cloned())
        .env("CLIENT", binary("client"))
        .env("RUSTY_KV_ADDR", cluster.addresses())
        .env("HOME", home)
        .env("TERM", "xterm")
        .stdin(Stdio::null())
        .stdout(File::create(home.join("shown")).expect("the scratch directory is writable"))
        .status()
        .expect("script is installed");

    let peak = fs::read_to_string(home.join("peak")).expect("GNU time is installed");
    let peak_kib: u64 = peak.trim().parse().expect("it prints a number");
    println!("  {words:<32} {:>4} MB {:>5} s", megabytes(peak_kib << 10), started_at.elapsed().as_secs());

    if status.code() != Some(expected_code) {
        let output = fs::read_to_string(home.join("shown")).unwrap_or_default();
        let last_lines: Vec<&str> =
            output.rsplit(['\r', '\n']).filter(|line| !line.is_empty()).take(3).collect();
        println!(
            "    FAILED with {status} (137 if the cap killed it); from the last line up: {last_lines:?}"
        );
    }
}

fn megabytes(bytes: u64) -> u64 {
    bytes.div_ceil(1_000_000)
}
