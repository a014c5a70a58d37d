//! The messages that systemd receives from a node, from its start to its end, and when systemd would detect
//! that the node hangs.

use std::fs;
use std::time::{Duration, Instant};

use e2e::{Cluster, Discovery, ServiceManager, SlowSync, eventually};
use rustix::process::Signal;
use tokio::time::sleep;

const WATCHDOG: Duration = Duration::from_secs(3);
const READY_S: u64 = 5;
/// Enough for elections and for the status, which is checked every second.
const PHASE_S: u64 = 30;
/// Enough time for everything that is written or reported periodically.
const IDLE_TIME: Duration = Duration::from_secs(12);

/// Gives each node a stand-in for systemd, which records the node's messages.
fn supervised(cluster: &mut Cluster) -> Vec<ServiceManager> {
    cluster.nodes.iter_mut().map(|node| ServiceManager::of(node, WATCHDOG)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn ready_without_quorum() {
    let mut cluster = Cluster::new("phases", 3, Discovery::Peers);
    let managers = supervised(&mut cluster);

    let start = Instant::now();
    cluster.nodes[0].start();
    managers[0].wait_for(start, "READY=1", READY_S).await;
    managers[0].wait_for(start, "STATUS=in no cluster yet: sees 1 of 3 nodes", PHASE_S).await;

    cluster.nodes[1].start();
    cluster.nodes[2].start();
    let leader = cluster.settled().await;
    managers[leader].wait_for(start, "STATUS=leader of 3 members", PHASE_S).await;
    for follower in cluster.followers(leader) {
        managers[follower]
            .wait_for(start, &format!("STATUS=follower of {}", cluster.nodes[leader].name), PHASE_S)
            .await;
    }

    // All boards lose power and only one returns. It knows the others from its `peers.toml`.
    let noted =
        async || fs::read_to_string(cluster.nodes[0].data_dir().join("peers.toml")).unwrap_or_default();
    eventually(PHASE_S, "the others are noted", noted, |noted| {
        noted.contains("node2") && noted.contains("node3")
    })
    .await;
    cluster.nodes.iter_mut().for_each(|node| node.kill());

    let restart = Instant::now();
    cluster.nodes[0].start();
    managers[0].wait_for(restart, "READY=1", READY_S).await;
    managers[0].wait_for(restart, "STATUS=waiting for node", PHASE_S).await;
    let messages = managers[0]
        .messages(restart)
        .into_iter()
        .find(|line| line.starts_with("STATUS=waiting"))
        .expect("just received");
    for part in ["node2", "node3", ": 2 of 3 voters must be up"] {
        assert!(messages.contains(part), "{messages}");
    }

    let alone = cluster.nodes[0].stop(Signal::TERM);
    println!("without a successor it stopped in {:?}", alone.took);
    assert!(alone.status.success());
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn stopping_leader_hands_over() {
    let mut cluster = Cluster::new("handover", 3, Discovery::Peers);
    let managers = supervised(&mut cluster);
    let start = Instant::now();
    cluster.start();
    let leader = cluster.settled().await;
    // No other message for the service manager is pending, and every possible successor has all entries.
    managers[leader].wait_for(start, "STATUS=leader of 3 members", PHASE_S).await;
    cluster.converged().await;

    let stop = Instant::now();
    let ended = cluster.nodes[leader].stop(Signal::TERM);
    assert!(ended.status.success());

    let messages = managers[leader].messages(stop);
    let steps = [
        "STOPPING=1",
        "STATUS=stopping: another node takes the lead",
        "STATUS=stopping: finishing the requests in flight",
        "STATUS=stopping: the state is written to the disk",
    ];
    assert_eq!(messages.into_iter().filter(|line| line != "WATCHDOG=1").collect::<Vec<_>>(), steps);
    let log = cluster.nodes[leader].log_text();
    assert!(!log.contains("no other node took over in time"), "{log}");

    let successor = cluster.settled().await;
    assert_ne!(successor, leader);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn idle_node_only_feeds_watchdog() {
    let mut cluster = Cluster::new("idle", 3, Discovery::Mdns);
    let managers = supervised(&mut cluster);
    cluster.start();
    let leader = cluster.settled().await;
    managers[leader].wait_for(Instant::now() - IDLE_TIME, "STATUS=leader of 3 members", PHASE_S).await;
    // Waits until streams and mDNS announcements have settled.
    sleep(IDLE_TIME / 2).await;

    let logs: Vec<String> = cluster.nodes.iter().map(|node| node.log_text()).collect();
    let idle = Instant::now();
    sleep(IDLE_TIME).await;
    for ((node, manager), before) in cluster.nodes.iter().zip(&managers).zip(logs) {
        assert_eq!(node.log_text()[before.len()..], *"", "{} logs while it is idle", node.name);
        assert!(
            manager.messages(idle).iter().all(|line| line == "WATCHDOG=1"),
            "{:?}",
            manager.messages(idle)
        );
        assert!(
            manager.longest_watchdog_gap(idle) < WATCHDOG,
            "{}: {:?}",
            node.name,
            manager.longest_watchdog_gap(idle)
        );
    }

    // A stopped process sends no watchdog messages.
    let frozen = Instant::now();
    cluster.nodes[leader].signal(Signal::STOP);
    sleep(WATCHDOG * 2).await;
    assert!(managers[leader].longest_watchdog_gap(frozen) > WATCHDOG);
    cluster.nodes[leader].signal(Signal::CONT);
    managers[leader].wait_for(frozen + WATCHDOG, "WATCHDOG=1", PHASE_S).await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn sighup_reloads_config() {
    let mut cluster = Cluster::new("reload", 1, Discovery::Alone);
    let managers = supervised(&mut cluster);
    cluster.start();
    cluster.settled().await;
    let file = cluster.nodes[0].log_path().with_extension("toml");
    let (node, manager) = (&cluster.nodes[0], &managers[0]);

    for (written, logged) in [
        ("[log]\nlevel = \"debug\"\n", "configuration reloaded level=DEBUG"),
        ("[timing]\ndisk_stall_ms = 3000\n", "take effect after a restart"),
        ("[log]\nlevel = \"loud\"\n", "keeping the previous one"),
    ] {
        fs::write(&file, written).unwrap();
        let asked = Instant::now();
        cluster.nodes[0].signal(Signal::HUP);
        manager.wait_for(asked, "READY=1", PHASE_S).await;
        node.logged(logged, PHASE_S).await;

        let messages = manager.messages(asked);
        let answer: Vec<&str> = messages
            .iter()
            .map(|line| line.split('=').next().unwrap())
            .filter(|name| *name != "WATCHDOG")
            .collect();
        assert_eq!(answer, ["RELOADING", "MONOTONIC_USEC", "READY"]);
    }

    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn hung_disk_trips_watchdog() {
    let mut cluster = Cluster::new("stalled", 3, Discovery::Peers);
    let managers = supervised(&mut cluster);
    // In the same proportion as a sync of 20 s to the packaged watchdog of 30 s.
    let slow = SlowSync::new(&subdirectory(&cluster, "slow"), 2_000);
    let hung = SlowSync::new(&subdirectory(&cluster, "hung"), 600_000);
    cluster.nodes[1].env.extend(slow.env());
    cluster.nodes[2].env.extend(hung.env());

    cluster.start();
    cluster.settled().await;
    let client = cluster.client(Duration::from_secs(30)).await;
    client.set(b"first", "x", None).await.unwrap();
    // Elections with such disks take long, and this test is not about them.
    cluster.cli(&["leader", "transfer", "node1"], 0);

    let stalled = Instant::now();
    slow.begin();
    hung.begin();
    let mut writes = 0;
    while stalled.elapsed() < WATCHDOG * 5 {
        client
            .set(format!("key/{writes}").as_bytes(), vec![7; 1000], None)
            .await
            .expect("two disks of three write");
        writes += 1;
    }

    println!(
        "{writes} writes; longest watchdog gaps {:?}",
        managers.iter().map(|manager| manager.longest_watchdog_gap(stalled)).collect::<Vec<_>>()
    );
    assert!(managers[0].longest_watchdog_gap(stalled) < WATCHDOG);
    assert!(managers[1].longest_watchdog_gap(stalled) < WATCHDOG, "a slow disk is no reason for a restart");
    assert!(managers[2].longest_watchdog_gap(stalled) > WATCHDOG, "the watchdog would miss a hung disk");
    cluster.nodes[2].logged("a watchdog would now restart it part=disk", 1).await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn slow_start_extends_timeout() {
    let mut cluster = Cluster::new("slow-start", 1, Discovery::Alone);
    let managers = supervised(&mut cluster);
    let slow = SlowSync::new(cluster.path(), 500);
    cluster.nodes[0].env.extend(slow.env());
    slow.begin();

    let start = Instant::now();
    cluster.start();
    managers[0].wait_for(start, "READY=1", 60).await;

    let messages = managers[0].messages(start);
    println!("ready after {:?}: {messages:?}", start.elapsed());
    assert!(
        messages[0].starts_with("EXTEND_TIMEOUT_USEC=")
            && messages[1].starts_with("STATUS=opening the data directory"),
        "{messages:?}"
    );
}

fn subdirectory(cluster: &Cluster, name: &str) -> std::path::PathBuf {
    let path = cluster.path().join(name);
    fs::create_dir(&path).unwrap();
    path
}
