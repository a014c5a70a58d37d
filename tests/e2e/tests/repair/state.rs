//! A disk has damaged the database's tables, but the log is intact. The node fetches the state again by
//! itself and stays a member, while the others keep serving. If all nodes are damaged, none deletes anything.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bytes::Bytes;
use e2e::{Cluster, Discovery, Load, Noise, Plan, ServiceManager, SmallDisk, eventually, failing_reads};
use rustix::process::Signal;

const PLAN: Plan = Plan {
    writers: 3,
    readers_per_node: 0,
    keys: 24,
    pause: Duration::from_millis(10),
    timeout: Duration::from_secs(20),
};
const VALUES: u64 = 600;
/// Small enough to be in the tables. Larger values are repaired one by one (see `values.rs`).
const VALUE_BYTES: u64 = 3_500;
/// The log is cut early, so that it cannot replace the state.
const LOG_KEEP_MIB: &str = "1";
const WATCHDOG: Duration = Duration::from_secs(30);
/// The size of a table's first blocks, which hold the data that a node reads at its start.
const FIRST_BLOCKS: u64 = 128 << 10;
const DISK_BYTES: u64 = 400 << 20;
/// The free space on a full disk: less than a new copy of the state must leave free.
const FULL_DISK_FREE_BYTES: u64 = 30 << 20;
/// The index of the node that has the small disk.
const SMALL: usize = 2;
/// Enough time for further attempts, if the node did not wait for space.
const NO_ATTEMPT_TIME: Duration = Duration::from_secs(15);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn damaged_tables_are_fetched_again() {
    let mut cluster = Cluster::new("damage-start", 3, Discovery::Peers);
    cluster.set("RUSTY_KV_STORAGE_LOG_KEEP_MIB", LOG_KEEP_MIB);
    let mut cluster = cluster.formed().await;
    fill(&cluster).await;
    let leader = cluster.settled().await;
    let victim = cluster.followers(leader)[0];
    let id = cluster.kv(victim).status().await.unwrap().node_id;

    let load = Load::start(&cluster, PLAN).await;
    assert!(cluster.nodes[victim].stop(Signal::TERM).status.success());
    damage(cluster.nodes[victim].data_dir(), 0);
    cluster.nodes[victim].start();

    load.wait_for_progress(100).await;
    comes_back(&cluster, victim, id, 1).await;
    load.verify(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn unreadable_tables_are_fetched_again() {
    let mut cluster = Cluster::new("damage-reads", 3, Discovery::Peers);
    cluster.set("RUSTY_KV_STORAGE_LOG_KEEP_MIB", LOG_KEEP_MIB);
    let mut cluster = cluster.formed().await;
    fill(&cluster).await;
    let leader = cluster.settled().await;
    let victim = cluster.followers(leader)[0];
    let id = cluster.kv(victim).status().await.unwrap().node_id;

    assert!(cluster.nodes[victim].stop(Signal::TERM).status.success());
    let state = tables(cluster.nodes[victim].data_dir())[0].parent().unwrap().to_owned();
    let failing = failing_reads(&state, cluster.path());
    cluster.nodes[victim].env.extend(failing);
    cluster.nodes[victim].start();

    comes_back(&cluster, victim, id, 1).await;
    cluster.converged().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn runtime_damage_is_repaired_on_restart() {
    let mut cluster = Cluster::new("damage-run", 3, Discovery::Mdns);
    cluster.set("RUSTY_KV_STORAGE_LOG_KEEP_MIB", LOG_KEEP_MIB);
    let mut cluster = cluster.closed().await;
    fill(&cluster).await;
    let leader = cluster.settled().await;
    let id = cluster.kv(leader).status().await.unwrap().node_id;

    let load = Load::start(&cluster, PLAN).await;
    assert!(cluster.nodes[leader].stop(Signal::TERM).status.success());
    damage(cluster.nodes[leader].data_dir(), FIRST_BLOCKS);
    cluster.nodes[leader].start();

    // A compaction or a client is the first to read the damage. A client gets an error, and never wrong
    // bytes.
    let (kv, deadline) = (cluster.kv(leader), Instant::now() + Duration::from_secs(120));
    let mut numbers = (0..VALUES).cycle();
    let ended = loop {
        if let Some(ended) = cluster.nodes[leader].ended() {
            break ended;
        }
        assert!(Instant::now() < deadline, "nothing was damaged");
        let number = numbers.next().expect("it never ends");
        if let Ok(found) = kv.get(key(number).as_bytes()).await {
            assert!(found.is_some_and(|found| found == value(number)), "{}", key(number));
        }
    };
    assert_eq!(ended.code(), Some(1));
    assert_eq!(cluster.nodes[leader].count_logged(FETCHED), 0, "the start had not read the damaged part");

    // On a board, the service manager restarts the node.
    cluster.nodes[leader].start();
    comes_back(&cluster, leader, id, 1).await;
    load.verify(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn scrub_reports_damaged_tables() {
    let mut cluster = Cluster::new("damage-scrub", 1, Discovery::Alone).formed().await;
    fill(&cluster).await;
    assert!(cluster.nodes[0].stop(Signal::TERM).status.success());
    cluster.start();
    cluster.settled().await;
    assert!(cluster.cli(&["scrub"], 0).contains("all intact"));

    // The node has all blocks in its cache by now.
    damage(cluster.nodes[0].data_dir(), FIRST_BLOCKS);
    assert!(cluster.cli(&["scrub"], 6).contains("the database is damaged"));
    let status = String::from_utf8(cluster.command(&["status"]).stdout).unwrap();
    assert!(status.contains("degraded") && status.contains("is damaged"), "{status}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn damage_everywhere_deletes_nothing() {
    let mut cluster = Cluster::of_three("damage-all").await;
    fill(&cluster).await;
    let id = cluster.kv(2).status().await.unwrap().node_id;

    let mut intact = Vec::new();
    for node in &mut cluster.nodes {
        assert!(node.stop(Signal::TERM).status.success());
        let tables: Vec<_> =
            tables(node.data_dir()).into_iter().map(|path| (fs::read(&path).unwrap(), path)).collect();
        damage(node.data_dir(), 0);
        intact.push(tables);
    }
    let damaged: Vec<_> = cluster.nodes.iter().map(|node| contents(node.data_dir())).collect();

    let (manager, begun) = (ServiceManager::of(&mut cluster.nodes[2], WATCHDOG), Instant::now());
    cluster.start();
    for node in &cluster.nodes {
        node.logged("no leader with a majority gives the state yet; waiting. Nothing is deleted", 30).await;
    }
    manager.wait_for(begun, "STATUS=the database is damaged; waiting for a leader", 30).await;
    manager.wait_for(begun, "EXTEND_TIMEOUT_USEC=", 30).await;
    for (node, damaged) in cluster.nodes.iter().zip(damaged) {
        assert_eq!(node.set_aside(), 0);
        assert!(contents(node.data_dir()) == damaged, "{} has changed its tables", node.name);
    }

    // Two cards become readable again. Their nodes have recorded the damage and ask for the state, too, but
    // give up after a while, so that the third node has a leader to ask.
    for (node, tables) in cluster.nodes.iter_mut().zip(intact).take(2) {
        assert!(node.stop(Signal::TERM).status.success());
        for (bytes, path) in tables {
            fs::write(path, bytes).unwrap();
        }
        node.start();
    }

    // Once the third node is back, the other two are repaired without a long pause. Each restarts for that.
    let deadline = Instant::now() + Duration::from_secs(400);
    while cluster.nodes.iter().any(|node| node.count_logged(FETCHED) == 0) {
        assert!(Instant::now() < deadline, "a node goes on with its damaged state");
        for node in &mut cluster.nodes {
            if node.ended().is_some() {
                node.start();
            }
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }

    comes_back(&cluster, 2, id, 1).await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn stopped_node_is_repaired_when_space_returns() {
    let (mut cluster, disk, id) = stopped_on_a_full_disk("damage-full-down").await;
    for table in tables(cluster.nodes[SMALL].data_dir()) {
        fs::write(table, "rot").unwrap();
    }
    let thumbnails = cluster.nodes[SMALL].data_dir().join("thumbnails");
    fs::create_dir(&thumbnails).unwrap();
    fs::write(thumbnails.join("tiles"), "cached").unwrap();

    start_and_expect_one_attempt(&mut cluster).await;
    let has_kept_thumbnails = thumbnails.exists();

    disk.free_up();
    comes_back(&cluster, SMALL, id, 1).await;
    assert!(!has_kept_thumbnails, "a cache takes space that the repair waits for");
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn running_node_is_repaired_when_space_returns() {
    let (mut cluster, disk, id) = stopped_on_a_full_disk("damage-full-up").await;
    let mark = tables(cluster.nodes[SMALL].data_dir())[0].with_file_name("DAMAGED");
    fs::write(mark, "a read has failed").unwrap();
    start_and_expect_one_attempt(&mut cluster).await;
    assert_eq!(cluster.kv(SMALL).status().await.unwrap().node_id, id);

    disk.free_up();
    let node = std::cell::RefCell::new(&mut cluster.nodes[SMALL]);
    eventually(60, "it exits", async || node.borrow_mut().ended(), Option::is_some).await;
    // On a board, the service manager restarts the node.
    cluster.nodes[SMALL].start();
    comes_back(&cluster, SMALL, id, 1).await;
    cluster.assert_no_panics();
}

const FETCHED: &str = "fetched a new copy of the state";

/// Fills a cluster, stops the node `SMALL`, and fills its disk. Also returns that disk and the node's id.
async fn stopped_on_a_full_disk(test: &str) -> (Cluster, SmallDisk, u64) {
    let mut cluster = Cluster::new(test, 3, Discovery::Peers);
    cluster.set("RUSTY_KV_STORAGE_LOW_MARK_MIB", "20");
    let disk = SmallDisk::mount(cluster.path(), "disk", DISK_BYTES);
    cluster.nodes[SMALL].set_data_dir(&disk.path().join("data"));
    let mut cluster = cluster.formed().await;
    fill(&cluster).await;
    let id = cluster.kv(SMALL).status().await.unwrap().node_id;
    assert!(cluster.nodes[SMALL].stop(Signal::TERM).status.success());
    disk.fill_but(FULL_DISK_FREE_BYTES);
    (cluster, disk, id)
}

async fn start_and_expect_one_attempt(cluster: &mut Cluster) {
    let node = &mut cluster.nodes[SMALL];
    node.start();
    node.logged("no space for another copy", 60).await;
    tokio::time::sleep(NO_ATTEMPT_TIME).await;
    assert!(node.is_running());
    assert_eq!(node.count_logged("receiving the state from the leader"), 1);
}

/// Stores more than the logs keep.
async fn fill(cluster: &Cluster) {
    let leader = cluster.settled().await;
    for number in 0..VALUES {
        cluster.kv(leader).set(key(number).as_bytes(), value(number)).await.unwrap();
    }
    cluster.converged().await;
}

/// Waits until the node has fetched its state, and checks that it is the same node and serves everything.
async fn comes_back(cluster: &Cluster, index: usize, id: u64, fetched: usize) {
    let node = &cluster.nodes[index];
    node.logged(FETCHED, 120).await;
    let serves = async || cluster.kv(index).get(key(0).as_bytes()).await.is_ok();
    eventually(60, "it serves", serves, |serves| *serves).await;
    for number in 0..VALUES {
        let found = cluster.kv(index).get(key(number).as_bytes()).await.unwrap();
        assert!(found.is_some_and(|found| found == value(number)), "{}", key(number));
    }
    assert_eq!(cluster.kv(index).status().await.unwrap().node_id, id, "it keeps its id");
    assert_eq!((node.count_logged(FETCHED), node.set_aside()), (fetched, 0));
}

fn key(number: u64) -> String {
    format!("value/{number:04}")
}

fn value(number: u64) -> Bytes {
    Noise::new(number, VALUE_BYTES).into_bytes()
}

/// The files of the database that hold keys and values.
fn tables(data: &Path) -> Vec<PathBuf> {
    let dirs = fs::read_dir(data).unwrap().flatten().map(|item| item.path());
    let states = dirs.filter(|dir| dir.file_name().unwrap().to_string_lossy().starts_with("state."));
    let files = states.flat_map(|state| fs::read_dir(state).unwrap().flatten().map(|item| item.path()));
    let mut tables: Vec<PathBuf> =
        files.filter(|path| path.extension().is_some_and(|kind| kind == "sst" || kind == "blob")).collect();
    tables.sort();
    tables
}

fn contents(data: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    tables(data).into_iter().map(|path| (path.clone(), fs::read(path).unwrap())).collect()
}

/// Overwrites most of each table from this byte on. The end stays, so that the database can be opened.
fn damage(data: &Path, from: u64) {
    let tables = tables(data);
    assert!(!tables.is_empty(), "there is something to damage");
    for path in tables {
        let file = File::options().write(true).open(&path).unwrap();
        let until = file.metadata().unwrap().len() * 3 / 4;
        if until > from {
            file.write_all_at(&vec![0xa5; (until - from) as usize], from).unwrap();
        }
    }
}
