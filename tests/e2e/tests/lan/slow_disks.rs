//! The slowest cards and the worst Wi-Fi for which the packaged timing is designed: every sync takes half a
//! second, and every frame is delayed by up to 300 ms. The leader stays, and writes are acknowledged.

use std::time::{Duration, Instant};

use e2e::{Cluster, Load, Plan, SlowSync, on_lan};
use proto::v1::StatusResponse;

const SYNC_MS: u64 = 500;
const JITTER: Duration = Duration::from_millis(300);
/// The environment variable that sets the test's duration in seconds, for runs too long for a CI stage.
const WATCH_VARIABLE: &str = "RUSTY_KV_SLOW_CARDS_S";
const WATCH_DEFAULT_S: u64 = 45;
const LOOK_PERIOD: Duration = Duration::from_secs(1);

#[test]
#[ignore = "end-to-end"]
fn slow_disks_and_jitter_keep_the_leader() {
    let watch_s: u64 = std::env::var(WATCH_VARIABLE)
        .map_or(WATCH_DEFAULT_S, |text| text.parse().expect("a number of seconds"));
    on_lan(3, async |lan| {
        let mut cluster = Cluster::on_lan("slow-cards", &lan.boards);
        let slow = SlowSync::new(cluster.path(), SYNC_MS);
        for node in &mut cluster.nodes {
            node.env.extend(slow.env());
        }
        let leader = cluster.close(3).await;
        let before = cluster.kv(leader).status().await.unwrap();

        slow.begin();
        lan.jitter(JITTER);
        let plan = Plan {
            writers: 2,
            readers_per_node: 1,
            keys: 16,
            pause: Duration::from_millis(200),
            timeout: Duration::from_secs(60),
        };
        let load = Load::start(&cluster, plan).await;

        let start = Instant::now();
        let mut latest = Duration::ZERO;
        while start.elapsed() < Duration::from_secs(watch_s) {
            tokio::time::sleep(LOOK_PERIOD).await;
            let asked = Instant::now();
            let statuses = cluster.statuses().await;
            latest = latest.max(asked.elapsed());
            // Some answers may arrive too late, but the terms at the end also reveal a change of leader.
            for status in statuses.iter().flatten() {
                assert_leads(&before, status, start.elapsed());
            }
        }

        let frames: Vec<u64> = lan.boards.iter().map(|board| board.conditions().arrived).collect();
        println!(
            "{watch_s} s ({WATCH_VARIABLE} makes it another time): one leader in term {}; frames at the \
             boards: {frames:?}",
            before.term
        );
        assert!(load.acknowledged() >= watch_s / 10, "too few writes were acknowledged");
        assert!(latest > JITTER / 2, "nothing was ever late ({latest:?}): the network is not in the way");

        let written = Instant::now();
        cluster
            .client(Duration::from_secs(60))
            .await
            .set(b"timed", "x", None)
            .await
            .expect("slow is no fault");
        assert!(
            written.elapsed() > Duration::from_millis(SYNC_MS),
            "a write waited for no slow sync: the library is not in the way"
        );

        lan.jitter(Duration::ZERO);
        for status in cluster.statuses().await.iter().map(|status| status.as_ref().expect("it answers")) {
            assert_leads(&before, status, start.elapsed());
        }
        load.verify(&cluster).await;
    });
}

fn assert_leads(before: &StatusResponse, status: &StatusResponse, after: Duration) {
    assert_eq!(
        (status.term, status.leader_id),
        (before.term, before.node_id),
        "{} has another leader after {after:?}",
        status.name
    );
}
