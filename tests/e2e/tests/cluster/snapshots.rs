//! A board that was off while the logs were compacted catches up by a snapshot, under load. It keeps the
//! blobs that it has, fetches those that it lacks, and succeeds even if the leader dies while it sends the
//! snapshot.

use std::time::{Duration, Instant};

use bytes::Bytes;
use e2e::{Cluster, Discovery, Load, Noise, Plan, SmallDisk, eventually};
use rustix::process::Signal;
use tokio::task::JoinSet;

const PLAN: Plan = Plan {
    writers: 3,
    readers_per_node: 1,
    keys: 24,
    pause: Duration::from_millis(5),
    timeout: Duration::from_secs(20),
};
/// Together, these values make a state that takes some time to transfer.
const LARGE_WRITES: u64 = 1_600;
const LARGE_BYTES: usize = 60_000;
const WRITERS: u64 = 16;
/// The absent node has the first group of blobs and lacks the second.
const BLOBS_BEFORE: u64 = 3;
const BLOBS_MEANWHILE: u64 = 2;
const BLOB_BYTES: u64 = 1 << 20;
const ACKNOWLEDGED: u64 = 100;
/// A quarter of this size is too small for the state.
const DISK_BYTES: u64 = 400 << 20;
/// The index of the node on the small disk.
const SMALL: usize = 2;
/// Enough time for many attempts, if there were no pause between them.
const TRIES_END_TIME: Duration = Duration::from_secs(20);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn snapshot_survives_leader_kill() {
    let mut cluster = Cluster::new("snapshots", 3, Discovery::Peers);
    cluster.set("RUSTY_KV_STORAGE_LOG_KEEP_ENTRIES", "1000");
    cluster.set("RUSTY_KV_STORAGE_LOG_KEEP_MIB", "1");
    cluster.start();
    let leader = cluster.settled().await;

    put_blobs(&cluster, 0..BLOBS_BEFORE).await;
    cluster.converged().await;
    let absent = cluster.followers(leader)[0];
    let had = eventually(
        20,
        "it has its copies",
        async || cluster.nodes[absent].blobs(),
        |blobs| blobs.len() as u64 == BLOBS_BEFORE,
    )
    .await;

    let last = cluster.kv(absent).status().await.unwrap().last_index;
    cluster.nodes[absent].kill();
    let writing = Instant::now();
    write_large_values(&cluster).await;
    put_blobs(&cluster, BLOBS_BEFORE..BLOBS_BEFORE + BLOBS_MEANWHILE).await;
    println!("{LARGE_WRITES} values of {LARGE_BYTES} bytes written in {:.1?}", writing.elapsed());

    for present in cluster.followers(absent) {
        let kv = cluster.kv(present);
        let cut = |status: &Result<proto::v1::StatusResponse, _>| {
            status.as_ref().is_ok_and(|status| status.mark_index > last)
        };
        let status = eventually(30, "the log is cut by itself", || kv.status(), cut).await.unwrap();
        println!(
            "{}: entries up to {} are gone; the absent one's log ends at {last}",
            status.name, status.mark_index
        );
    }

    let load = Load::start(&cluster, PLAN).await;
    load.wait_for_progress(ACKNOWLEDGED).await;
    cluster.nodes[absent].start();
    let start = Instant::now();
    while cluster.nodes[absent].count_logged("fetching a snapshot") == 0 {
        assert!(start.elapsed() < Duration::from_secs(60), "it does not fetch what it cannot be sent");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }

    // Suspend the receiver, or the transfer could end while the test looks for the leader.
    cluster.nodes[absent].signal(Signal::STOP);
    let leading = async || {
        for node in cluster.followers(absent) {
            if cluster.kv(node).status().await.is_ok_and(|status| status.role() == proto::v1::Role::Leader) {
                return Some(node);
            }
        }
        None
    };
    let sender = eventually(30, "a node leads", leading, Option::is_some).await.expect("just seen");
    cluster.nodes[sender].kill();
    cluster.nodes[absent].signal(Signal::CONT);

    cluster.nodes[absent].logged("a snapshot could not be fetched yet", 30).await;
    cluster.nodes[absent].logged("a snapshot is installed", 60).await;
    println!(
        "the snapshot was installed {:.1?} after the start, although its sender was killed",
        start.elapsed()
    );

    load.wait_for_progress(ACKNOWLEDGED).await;
    cluster.nodes[sender].start();
    load.verify(&cluster).await;

    let node = &cluster.nodes[absent];
    let has = node.blobs();
    assert_eq!(has.len() as u64, BLOBS_BEFORE + BLOBS_MEANWHILE);
    assert!(
        had.iter().all(|(name, file)| has.get(name) == Some(file)),
        "what it had was fetched again: {had:?}, {has:?}"
    );
    assert!(node.count_logged("fetched a blob that was missing here") as u64 <= BLOBS_MEANWHILE);

    for number in 0..BLOBS_BEFORE + BLOBS_MEANWHILE {
        let expected = Some((BLOB_BYTES, Noise::new(number, BLOB_BYTES).hash()));
        assert_eq!(node.kv().digest(format!("image/{number}").as_bytes()).await.unwrap(), expected);
    }
    for number in (0..LARGE_WRITES).step_by(97) {
        assert!(
            node.kv().get(format!("large/{number}").as_bytes()).await.unwrap() == Some(large(number)),
            "large/{number}"
        );
    }
    println!(
        "snapshots installed: {}",
        cluster.nodes.iter().map(|node| node.count_logged("a snapshot is installed")).sum::<usize>()
    );
}

/// A node without space for the snapshot keeps lagging. It neither exits nor wears out its card with retries.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn snapshot_waits_for_free_space() {
    let (mut cluster, disk) = far_behind_on_a_small_disk("snapshot-too-large").await;
    disk.fill_but(DISK_BYTES / 4);
    cluster.nodes[SMALL].start();
    cluster.nodes[SMALL].logged("does not fit", 90).await;
    tokio::time::sleep(TRIES_END_TIME).await;
    assert!(cluster.nodes[SMALL].is_running());

    // The leader may first offer a small snapshot from just after the kill, which fits.
    let installed = || cluster.nodes[SMALL].count_logged("a snapshot is installed");
    let before = installed();
    assert_eq!(cluster.nodes[SMALL].count_logged("fetching a snapshot"), before + 1);

    disk.free_up();
    eventually(90, "the large snapshot is installed", async || installed(), |now| *now > before).await;
    cluster.converged().await;
}

/// The disk never has more space than when the first attempt began.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn snapshot_is_fetched_again_after_a_briefly_full_disk() {
    let (mut cluster, disk) = far_behind_on_a_small_disk("snapshot-briefly-full").await;
    let node = &mut cluster.nodes[SMALL];
    node.start();
    let start = Instant::now();
    while node.count_logged("fetching a snapshot") == 0 {
        assert!(start.elapsed() < Duration::from_secs(60), "it fetches no snapshot");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }

    node.signal(Signal::STOP);
    disk.fill_but(DISK_BYTES / 8);
    node.signal(Signal::CONT);
    node.logged("does not fit", 90).await;

    disk.free_up();
    node.logged("a snapshot is installed", 90).await;
    cluster.converged().await;
}

/// Small pictures that fill the disks are all in the state, so a second state never fits.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn snapshot_takes_the_place_of_the_old_state() {
    let (mut cluster, disk) = large_state_on_a_small_disk("snapshot-in-place").await;
    let before = cluster.kv(SMALL).status().await.unwrap();
    cluster.nodes[SMALL].kill();
    write_large_values(&cluster).await;
    let leader = cluster.kv(cluster.settled().await);
    let cut = |status: &Result<proto::v1::StatusResponse, _>| {
        status.as_ref().is_ok_and(|status| status.mark_index > before.last_index)
    };
    eventually(30, "the log is cut", || leader.status(), cut).await.unwrap();

    disk.fill_but(DISK_BYTES / 10);
    cluster.nodes[SMALL].start();
    let node = std::cell::RefCell::new(&mut cluster.nodes[SMALL]);
    eventually(120, "it exits", async || node.borrow_mut().ended(), Option::is_some).await;

    // On a board, the service manager restarts the node.
    cluster.nodes[SMALL].start();
    cluster.nodes[SMALL].logged("deleted the old database", 90).await;
    cluster.nodes[SMALL].logged("fetched a new copy of the state", 90).await;
    cluster.converged().await;
    assert_eq!(cluster.kv(SMALL).status().await.unwrap().node_id, before.node_id);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn snapshot_takes_the_place_of_a_suspect_nodes_state() {
    let (mut cluster, disk) = large_state_on_a_small_disk("snapshot-aside").await;
    let old = cluster.kv(SMALL).status().await.unwrap().node_id;

    cluster.nodes[SMALL].kill();
    std::fs::write(cluster.nodes[SMALL].data_dir().join("raft/formation"), "rot").unwrap();
    disk.fill_but(DISK_BYTES / 10);

    cluster.nodes[SMALL].start();
    cluster.wait_pending(SMALL).await;
    let new = cluster.kv(SMALL).status().await.unwrap().node_id;
    cluster.cli(&["member", "replace", &format!("{old:016x}"), &format!("{new:016x}")], 0);
    cluster.nodes[SMALL].logged("of this board's earlier node, because the disk needs the space", 90).await;
    cluster.converged().await;
    cluster.assert_no_panics();
}

/// An operator who needs free space can compact the logs at once, without any effect on clients.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn new_node_joins_after_compaction() {
    let mut cluster = Cluster::new("compact", 2, Discovery::Alone);
    cluster.nodes[0].start();
    cluster.settled().await;
    let load = Load::start(&cluster, PLAN).await;
    load.wait_for_progress(ACKNOWLEDGED).await;

    cluster.cli(&["compact"], 0);
    eventually(10, "the log is cut", async || cluster.leader_status().await.mark_index, |mark| *mark > 0)
        .await;

    cluster.nodes[1].start();
    cluster.wait_pending(1).await;
    cluster.cli(&["member", "add", "node2"], 0);
    assert!(
        cluster.nodes[1].count_logged("a snapshot is installed") > 0,
        "there is no other way to what is gone from the log"
    );

    // A snapshot remains after the process that fetched it has ended.
    cluster.nodes[1].kill();
    cluster.nodes[1].start();
    load.wait_for_progress(ACKNOWLEDGED).await;
    load.verify(&cluster).await;
}

/// Starts a cluster in which the node `SMALL` is on a small disk, is off, and needs a snapshot to catch up.
async fn far_behind_on_a_small_disk(test: &str) -> (Cluster, SmallDisk) {
    let mut cluster = Cluster::new(test, 3, Discovery::Peers);
    cluster.set("RUSTY_KV_STORAGE_LOG_KEEP_ENTRIES", "1000");
    cluster.set("RUSTY_KV_STORAGE_LOG_KEEP_MIB", "1");
    let disk = SmallDisk::mount(cluster.path(), "disk", DISK_BYTES);
    cluster.nodes[SMALL].set_data_dir(&disk.path().join("data"));
    cluster.start();
    cluster.settled().await;

    let last = cluster.kv(SMALL).status().await.unwrap().last_index;
    cluster.nodes[SMALL].kill();
    write_large_values(&cluster).await;

    let leader = cluster.kv(cluster.settled().await);
    let cut = |status: &Result<proto::v1::StatusResponse, _>| {
        status.as_ref().is_ok_and(|status| status.mark_index > last)
    };
    eventually(30, "the log is cut", || leader.status(), cut).await.unwrap();
    (cluster, disk)
}

async fn large_state_on_a_small_disk(test: &str) -> (Cluster, SmallDisk) {
    let mut cluster = Cluster::new(test, 3, Discovery::Peers);
    cluster.set("RUSTY_KV_STORAGE_LOG_KEEP_MIB", "1");
    cluster.set("RUSTY_KV_STORAGE_LOW_MARK_MIB", "20");
    cluster.set("RUSTY_KV_STORAGE_WRITE_BUFFER_MIB", "2");
    let disk = SmallDisk::mount(cluster.path(), "disk", DISK_BYTES);
    cluster.nodes[SMALL].set_data_dir(&disk.path().join("data"));
    cluster.start();
    cluster.settled().await;
    write_large_values(&cluster).await;
    cluster.converged().await;
    (cluster, disk)
}

async fn write_large_values(cluster: &Cluster) {
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let client = cluster.client(Duration::from_secs(30)).await;
        writers.spawn(async move {
            for number in (writer..LARGE_WRITES).step_by(WRITERS as usize) {
                client
                    .set(format!("large/{number}").as_bytes(), large(number), None)
                    .await
                    .expect("two of three nodes serve");
            }
        });
    }

    while let Some(done) = writers.join_next().await {
        done.expect("every write is acknowledged");
    }
}

fn large(number: u64) -> Bytes {
    Noise::new(number, LARGE_BYTES as u64).chunk(LARGE_BYTES).expect("it is not empty")
}

async fn put_blobs(cluster: &Cluster, numbers: std::ops::Range<u64>) {
    let client = cluster.client(Duration::from_secs(30)).await;
    for number in numbers {
        Noise::new(number, BLOB_BYTES).store(&client, &format!("image/{number}")).await;
    }
}
