//! Tests the checker: a build whose followers answer reads from their local state is distinguished from one
//! that asks the leader, with the same load and the same search as in the other tests.

use std::fs;
use std::time::Duration;

use e2e::{Cluster, Discovery, Load, Plan, SlowSync, eventually};
use linearizability::{STEPS_MAX, Verdict, check};

/// How long each sync of the slow follower takes. It applies only entries that are on its own disk, so it
/// lags by this time.
const SYNC_MS: u64 = 500;
const LOAD_TIME: Duration = Duration::from_secs(6);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn lagging_follower_reads_are_fresh() {
    assert_eq!(reads_beside_a_slow_follower("fresh-reads", None).await, Verdict::Ok);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn planted_stale_reads_are_detected() {
    match reads_beside_a_slow_follower("stale-reads", Some("local-reads")).await {
        Verdict::Violation(explanation) => println!("detected, as expected: {explanation}"),
        other => panic!("local reads of a follower passed for linearizable: {other:?}"),
    }
}

async fn reads_beside_a_slow_follower(test: &str, planted: Option<&str>) -> Verdict {
    let mut cluster = Cluster::new(test, 3, Discovery::Peers);
    let dirs: Vec<_> =
        cluster.nodes.iter().map(|node| cluster.path().join(format!("{}.shim", node.name))).collect();
    let mut slow = Vec::new();
    for (node, dir) in cluster.nodes.iter_mut().zip(&dirs) {
        fs::create_dir(dir).unwrap();
        slow.push(SlowSync::new(dir, SYNC_MS));
        node.env.extend(slow.last().expect("just made").env());
    }
    if let Some(fault) = planted {
        cluster.plant(fault);
    }

    cluster.start();
    let leader = cluster.settled().await;
    let follower = cluster.followers(leader)[0];
    slow[follower].begin();

    let plan = Plan {
        writers: 2,
        readers_per_node: 1,
        keys: 4,
        pause: Duration::from_millis(10),
        timeout: Duration::from_secs(15),
    };
    let load = Load::start(&cluster, plan).await;
    tokio::time::sleep(LOAD_TIME).await;

    let enough = |(writes, reads): &(u64, u64)| *writes > 100 && *reads > 10;
    let so_far = async || (load.acknowledged(), load.reads_at(follower));
    let (_, at_follower) = eventually(60, "enough operations have completed", so_far, enough).await;
    println!(
        "{} writes acknowledged, {} reads, {at_follower} of them at the slow follower",
        load.acknowledged(),
        load.reads()
    );

    let history = load.finish(&cluster).await;
    cluster.assert_no_panics();
    check(&history, STEPS_MAX)
}
