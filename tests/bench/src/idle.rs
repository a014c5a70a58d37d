//! Measures the cost of an idle cluster, and of the commands that run beside it for months.

use std::{fs, path::Path, time::Duration};

use e2e::{
    Cluster, Discovery, Memory,
    disk::written_bytes_at_rest,
    long_running::{start_all, wakeups},
    web::Program,
};

use super::{Table, cpu::CpuClock, failovers};

/// The number of keys that are written first, so that the cluster is not empty.
const WRITES: u32 = 1_000;
/// The wait after the writes. Threads that the writes have started exit after 10 s without work, and their
/// wakeups would vanish from the count with them.
const SETTLE: Duration = Duration::from_secs(12);

/// Named figures of one build.
type Figures = Vec<(&'static str, f64)>;

/// Prints the resources that a cluster uses in `seconds` without a request, and how long it takes to fail
/// over. Compares with the other build if there is one, and otherwise also measures the long-running
/// commands.
pub async fn idle(seconds: u64, kills: u64, other_build: Option<&Path>) {
    println!(
        "idle for {seconds} s after {WRITES} writes; a closed cluster with a camera and the packaged timing"
    );
    let ours = measure(None, seconds, kills).await;
    let theirs = match other_build {
        Some(program) => Some(measure(Some(program), seconds, kills).await),
        None => None,
    };

    let mut table = Table::new("this build", "other");
    for (index, (what, figure)) in ours.into_iter().enumerate() {
        table.add(what, figure, theirs.as_ref().map(|theirs| theirs[index].1));
    }
    table.print();

    if other_build.is_none() {
        idle_commands(&Cluster::of_three("bench-idle").await, seconds).await;
    }
}

async fn measure(program: Option<&Path>, seconds: u64, kills: u64) -> Figures {
    let mut cluster = start(program).await;
    let mut figures = idle_nodes(&cluster, seconds).await;
    let gaps = failovers(&mut cluster, kills).await;
    if let Some(worst) = gaps.last() {
        figures.push(("failover, median, ms", gaps[gaps.len() / 2].as_secs_f64() * 1e3));
        figures.push(("failover, worst, ms", worst.as_secs_f64() * 1e3));
    }
    figures
}

/// Starts a closed cluster with some data, and lets it settle. If `program` is `None`, it runs this build.
async fn start(program: Option<&Path>) -> Cluster {
    let mut cluster = Cluster::new("bench-idle", 3, Discovery::Mdns).with_slow_timing().serving_http();
    if let Some(program) = program {
        cluster.nodes.iter_mut().for_each(|node| node.program = program.into());
    }
    let cluster = cluster.closed().await;

    // With a camera's bucket, the nodes also exchange reports of their free space.
    cluster.cli(&["camera", "add", "door"], 0);
    let client = cluster.client(Duration::from_secs(20)).await;
    for number in 0..WRITES {
        client
            .set(format!("key/{number}").as_bytes(), vec![7; 1_024], None)
            .await
            .expect("the cluster serves");
    }

    drop(client);
    tokio::time::sleep(SETTLE).await;
    cluster
}

/// Watches the nodes for `seconds`, and prints how much each writes and logs. Returns the rates of wakeups,
/// CPU time and packets.
async fn idle_nodes(cluster: &Cluster, seconds: u64) -> Figures {
    let pids: Vec<u32> = cluster.nodes.iter().map(|node| node.pid()).collect();
    let written_before: Vec<u64> = {
        let mut counts = Vec::new();
        for pid in &pids {
            counts.push(written_bytes_at_rest(&[*pid]).await);
        }
        counts
    };
    let files_before: Vec<Files> = cluster.nodes.iter().map(|node| Files::below(node.data_dir())).collect();
    let lines_before: Vec<usize> = cluster.nodes.iter().map(|node| node.log_text().lines().count()).collect();
    let mut clocks: Vec<CpuClock> = pids.iter().copied().map(CpuClock::of).collect();
    let readings: Vec<_> = clocks.iter_mut().map(CpuClock::read).collect();
    let all_wakeups = || pids.iter().copied().map(wakeups).sum::<u64>();
    let wakeups_before = all_wakeups();
    let packets_before = loopback_packets();

    tokio::time::sleep(Duration::from_secs(seconds)).await;

    let new_wakeups = all_wakeups().saturating_sub(wakeups_before);
    let packets = loopback_packets() - packets_before;
    let cpu: Duration =
        clocks.iter_mut().zip(readings).map(|(clock, before)| clock.read().since(before, 0.0)).sum();

    for (index, node) in cluster.nodes.iter().enumerate() {
        let pid = pids[index];
        let bytes = e2e::disk::written_bytes(&[pid]) - written_before[index];
        let now = Files::below(node.data_dir());
        let new_lines = node.log_text().lines().count() - lines_before[index];
        println!(
            "{}: {bytes} bytes written; {}; {new_lines} log lines; {:.1} MB RSS",
            node.name,
            now.describe_change_since(&files_before[index]),
            Memory::of(pid).resident as f64 / 1e6,
        );
    }

    let minutes = seconds as f64 / 60.0;
    let node_minutes = minutes * pids.len() as f64;
    vec![
        ("wakeups per node and minute", new_wakeups as f64 / node_minutes),
        ("CPU time per node and minute, ms", cpu.as_secs_f64() * 1e3 / node_minutes),
        ("packets of the cluster per minute", packets as f64 / minutes),
    ]
}

/// Returns the packet count of the loopback interface, which covers all programs in this network namespace.
fn loopback_packets() -> u64 {
    let interfaces = fs::read_to_string("/proc/net/dev").expect("/proc is mounted");
    let counters = interfaces.lines().find_map(|line| line.trim_start().strip_prefix("lo:"));
    let packets = counters.and_then(|counters| counters.split_whitespace().nth(1)?.parse().ok());
    packets.expect("the second counter is that of packets")
}

/// Prints the CPU time and the wakeups of each long-running command, without its child processes.
async fn idle_commands(cluster: &Cluster, seconds: u64) {
    let cli = Program::cli(cluster, cluster.path());
    let mut measured = Vec::new();
    for command in start_all(cluster.path(), &cli, || cli.clone()).await {
        let mut clock = CpuClock::of(command.process.pid());
        measured.push((clock.read(), command.wakeups(), clock, command));
    }

    tokio::time::sleep(Duration::from_secs(seconds)).await;

    println!("commands without work for {seconds} s; capture stores a picture every 10 s");
    for (cpu_before, wakeups_before, clock, command) in &mut measured {
        let cpu = clock.read().since(*cpu_before, 0.0);
        println!(
            "{}: {} ms of CPU time; {:.2} % of a core; {:.1} wakeups a second",
            command.spec.name,
            cpu.as_millis(),
            cpu.as_secs_f64() / seconds as f64 * 100.0,
            command.wakeups().saturating_sub(*wakeups_before) as f64 / seconds as f64,
        );
    }
}

/// The number, total size and latest modification time of the files in a directory.
#[derive(PartialEq)]
struct Files {
    count: u64,
    bytes: u64,
    changed: std::time::SystemTime,
}

impl Files {
    fn below(dir: &Path) -> Files {
        let mut files = Files { count: 0, bytes: 0, changed: std::time::SystemTime::UNIX_EPOCH };
        let mut dirs = vec![dir.to_path_buf()];
        while let Some(dir) = dirs.pop() {
            for entry in fs::read_dir(&dir).into_iter().flatten().flatten() {
                let Ok(meta) = entry.metadata() else { continue };
                if meta.is_dir() {
                    dirs.push(entry.path());
                } else {
                    files.count += 1;
                    files.bytes += meta.len();
                }
                files.changed = files.changed.max(meta.modified().unwrap_or(files.changed));
            }
        }
        files
    }

    fn describe_change_since(&self, before: &Files) -> String {
        if self == before {
            format!("{} files of {:.1} MB untouched", self.count, self.bytes as f64 / 1e6)
        } else {
            format!(
                "files were written ({} of {} bytes, before {} of {} bytes)",
                self.count, self.bytes, before.count, before.bytes
            )
        }
    }
}
