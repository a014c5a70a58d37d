//! Disks that hang while their nodes still answer, because a card has died or a hub has lost power. The
//! commands report the problem, the cluster does not rely on these nodes, and writes continue once the disks
//! work again.

use std::{
    fs,
    os::unix::fs::symlink,
    process::Command,
    time::{Duration, Instant},
};

use e2e::{Cluster, Discovery, Noise, SmallDisk, eventually};
use tokio::task::JoinSet;

const DISK_BYTES: u64 = 320 << 20;
/// `doctor` ends within this time, whatever the disk does.
const DOCTOR_LIMIT: Duration = Duration::from_secs(30);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn hung_disk_is_reported_and_not_counted() {
    let mut cluster = Cluster::new("hanging-disks", 3, Discovery::Peers);
    let mut disks = Vec::new();
    for index in 0..cluster.nodes.len() {
        disks.push(SmallDisk::mount(cluster.path(), &format!("disk{index}"), DISK_BYTES));
        cluster.nodes[index].set_data_dir(&disks[index].path().join("data"));
    }

    cluster.start();
    let leader = cluster.settled().await;
    cluster.cli(&["set", "before", "x"], 0);
    cluster.cli(&["wait", "--healthy"], 0);
    let [one, other] = cluster.followers(leader)[..] else { panic!("three nodes have two followers") };

    // One disk hangs. The cluster continues, but must not come to depend on that node.
    let frozen = disks[one].freeze();
    let refused = cluster.cli(&["member", "remove", &cluster.nodes[other].name, "--yes"], 5);
    assert!(refused.contains(&cluster.nodes[one].name), "{refused}");
    cluster.cli(&["set", "with one", "x"], 0);

    let status = eventually(
        30,
        "status reports the hung disk",
        || async { cluster.command(&["status", "--check"]) },
        |output| output.status.code() == Some(10),
    )
    .await;
    let status = String::from_utf8_lossy(&status.stdout).into_owned();
    assert!(
        status.contains(&format!("the disk of {} has not finished", cluster.nodes[one].name)),
        "{status}"
    );
    cluster.cli(&["can-stop", &cluster.nodes[other].name], 10);

    // On the board itself, the examination ends in time and reports the problem, too.
    let start = Instant::now();
    let examined = String::from_utf8_lossy(&cluster.nodes[one].local_cli(&["doctor"]).stdout).into_owned();
    println!("the examination of a board whose disk hangs took {:.1?}", start.elapsed());
    assert!(
        start.elapsed() < DOCTOR_LIMIT && examined.contains("a small write did not end"),
        "{:?}: {examined}",
        start.elapsed()
    );

    // Two disks hang, so nothing can be written.
    let frozen_too = disks[other].freeze();
    cluster.cli(&["--timeout", "2s", "set", "with two", "x"], 4);
    eventually(
        30,
        "status reports the hung disk",
        || async { cluster.command(&["status", "--check"]).status.code() },
        |code| *code == Some(11),
    )
    .await;

    // If the request were accepted now, it would be executed later, once the disks work again.
    let refused = cluster.cli(&["member", "remove", &cluster.nodes[other].name, "--yes"], 5);
    assert!(refused.contains("fewer than a quorum"), "{refused}");

    drop((frozen, frozen_too));
    cluster.settled().await;
    cluster.cli(&["wait", "--healthy"], 0);
    assert_eq!(
        cluster.cli(&["get", "with two"], 0),
        "x",
        "its outcome was unknown, and it stayed in the leader's log"
    );
    cluster.converged().await;
    cluster.assert_no_panics();
}

/// Whether a thread of RocksDB that flushes memtables is waiting for a disk.
fn is_flush_blocked(pid: u32) -> bool {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).unwrap().flatten();
    let mut states = threads.filter_map(|thread| fs::read_to_string(thread.path().join("stat")).ok());
    states.any(|state| state.contains("(rocksdb:high) D"))
}

/// Lookups in memory run on the runtime's workers, and must not take all of them down with the database.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn node_answers_while_a_flush_hangs_beside_readers() {
    const READERS: usize = 64;
    const VALUE_BYTES: u64 = 60_000;
    /// Enough to fill one memtable, but not two.
    const VALUES: u64 = 350;

    // Only the state is on the disk that hangs. So the log goes on, and its entries fill a memtable.
    let mut cluster = Cluster::new("hanging-flush", 3, Discovery::Peers).formed().await;
    let disk = SmallDisk::mount(cluster.path(), "disk", DISK_BYTES);
    let state = cluster.nodes[0].data_dir().join("state.0");
    cluster.nodes[0].end();
    assert!(Command::new("mv").args([&state, disk.path()]).status().unwrap().success());
    symlink(disk.path().join("state.0"), &state).unwrap();
    cluster.nodes[0].start();
    cluster.settled().await;
    cluster.cli(&["set", "key", "x"], 0);

    let mut readers = JoinSet::new();
    for _ in 0..READERS {
        let kv = cluster.kv(0);
        readers.spawn(async move {
            // A read may fail while the disk hangs, but it must not be wrong.
            loop {
                match kv.get(b"key").await {
                    Ok(value) if value.as_deref() == Some(b"end") => return,
                    Ok(value) => assert_eq!(value.as_deref(), Some(&b"x"[..])),
                    Err(_) => {}
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        });
    }

    let frozen = disk.freeze();
    let client = cluster.client(Duration::from_secs(30)).await;
    for number in 0..VALUES {
        let value = Noise::new(number, VALUE_BYTES).into_bytes();
        client.set(number.to_string().as_bytes(), value, None).await.unwrap();
    }
    let pid = cluster.nodes[0].pid();
    eventually(30, "a flush hangs", || async { is_flush_blocked(pid) }, |is_blocked| *is_blocked).await;
    for _ in 0..10 {
        cluster.kv(0).status().await.expect("a worker is free");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }

    drop(frozen);
    cluster.cli(&["set", "key", "end"], 0);
    tokio::time::timeout(Duration::from_secs(60), readers.join_all()).await.expect("reads work again");
    cluster.converged().await;
    cluster.assert_no_panics();
}
