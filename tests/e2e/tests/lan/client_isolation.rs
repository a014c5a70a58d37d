//! Some boards cannot connect to others, as behind a Wi-Fi's client isolation or a firewall. The cluster serves, but
//! may not survive another failure, and the commands that judge it say so.

use std::time::{Duration, Instant};

use e2e::{Cluster, Kv, eventually, on_lan, output_text};
use rules::health::thresholds::{CONTACT_FRESH_MS, SILENT};
use tokio::time::sleep;

const LIMIT_S: u64 = 40;
const CUT_OFF: &str = "do not reach each other";
const STREAM_LOST: &str = "lost the stream to a peer";
/// Longer than `SILENT`, and long enough for several requests for votes, which come at least every 2 s.
const WATCH_TIME: Duration = Duration::from_secs(6);
const POLL_PERIOD: Duration = Duration::from_millis(100);

#[test]
#[ignore = "end-to-end"]
fn leader_must_not_stop_until_the_followers_reach_each_other() {
    on_lan(3, async |lan| {
        let mut cluster = Cluster::on_lan("lan-isolation", &lan.boards);
        let leader = cluster.close(3).await;
        let followers = cluster.followers(leader);
        let run = |args: &[&str]| cluster.nodes[leader].local_cli(args);
        let can_stop = async || output_text(&run(&["can-stop"]));

        lan.cut(followers[0], followers[1]);
        lan.cut(followers[1], followers[0]);
        eventually(LIMIT_S, "can-stop objects", can_stop, |text| text.contains(CUT_OFF)).await;
        let status = output_text(&run(&["status"]));
        assert!(
            status.contains("degraded (serving; can lose 0 more)") && status.contains(CUT_OFF),
            "{status}"
        );
        assert!(!run(&["--timeout", "1s", "wait", "--healthy"]).status.success());
        assert!(run(&["set", "key", "value"]).status.success());

        lan.heal();
        eventually(LIMIT_S, "can-stop agrees", can_stop, |text| text.contains("can be stopped")).await;
        cluster.assert_no_panics();
    });
}

#[test]
#[ignore = "end-to-end"]
fn a_board_that_is_heard_but_not_reached_is_not_relied_on() {
    on_lan(3, async |lan| {
        lan.boards.iter().for_each(|board| board.disable_ipv6());
        let mut cluster = Cluster::on_lan("lan-one-way", &lan.boards);
        let leader = cluster.close(3).await;
        let [other, blocked] = cluster.followers(leader)[..] else { panic!("two follow") };
        let blocked_id = cluster.kv(blocked).status().await.unwrap().node_id;
        let run = |args: &[&str]| output_text(&cluster.nodes[other].local_cli(args));

        // The blocked board's own connections go on, and it asks for votes on them.
        let block = |change: &str, from: usize| {
            let (address, port) = (lan.boards[blocked].address, cluster.nodes[blocked].port);
            let rule = format!("rule {change} to {address} ipproto tcp dport {port} blackhole\n");
            lan.boards[from].network.ip(&rule).unwrap();
        };
        let block_and_watch = async |witness: usize| {
            let lost_streams = async || cluster.nodes[witness].count_logged(STREAM_LOST);
            let before = lost_streams().await;
            block("add", witness);
            eventually(LIMIT_S, "the stream ends", lost_streams, |count| *count > before).await;

            let start = Instant::now();
            while start.elapsed() < WATCH_TIME {
                assert!(
                    has_lost(&cluster.kv(witness), blocked_id).await,
                    "a request for a vote counted as contact"
                );
                sleep(POLL_PERIOD).await;
            }

            // The metrics and systemd's status line go by the same age.
            let age_ms = last_contact_ms(&cluster.kv(witness), blocked_id).await.expect("they have met");
            assert!(Duration::from_millis(age_ms) >= SILENT, "the last contact was {age_ms} ms ago");
        };

        block_and_watch(leader).await;
        let (status, can_stop) = (run(&["status"]), run(&["can-stop"]));
        assert!(status.contains("degraded (serving; can lose 0 more)"), "{status}");
        assert!(can_stop.contains("has lost contact with"), "{can_stop}");

        block_and_watch(other).await;

        block("del", leader);
        block("del", other);
        let can_stop = async || run(&["can-stop"]);
        eventually(LIMIT_S, "can-stop agrees", can_stop, |text| text.contains("can be stopped")).await;
        cluster.assert_no_panics();
    });
}

#[test]
#[ignore = "end-to-end"]
fn no_board_may_stop_while_one_of_the_others_cannot_connect_to_the_third() {
    on_lan(3, async |lan| {
        lan.boards.iter().for_each(|board| board.disable_ipv6());
        let mut cluster = Cluster::on_lan("lan-directions", &lan.boards);
        cluster.close(3).await;

        // The places are counted from the leader.
        for places in [[1, 0, 2], [2, 0, 1], [0, 1, 2], [0, 2, 1], [1, 2, 0], [2, 1, 0]] {
            let leader = cluster.settled().await;
            let [from, to, third] = places.map(|place| (leader + place) % 3);
            let run = |args: &[&str]| output_text(&cluster.nodes[third].local_cli(args));
            eventually(
                LIMIT_S,
                "can-stop agrees",
                async || run(&["can-stop"]),
                |text| text.contains("can be stopped"),
            )
            .await;

            let (address, port) = (lan.boards[to].address, cluster.nodes[to].port);
            let rule =
                |change: &str| format!("rule {change} to {address} ipproto tcp dport {port} blackhole\n");
            let lost_streams = async || cluster.nodes[from].count_logged(STREAM_LOST);
            let before = lost_streams().await;
            lan.boards[from].network.ip(&rule("add")).unwrap();
            eventually(LIMIT_S, "the stream ends", lost_streams, |count| *count > before).await;

            let (status, can_stop) = (run(&["status"]), run(&["can-stop"]));
            assert!(!status.contains("can lose 1"), "{places:?}: {status}");
            assert!(!can_stop.contains("can be stopped"), "{places:?}: {can_stop}");
            if to == leader {
                let from_id = cluster.kv(from).status().await.unwrap().node_id;
                assert!(
                    has_lost(&cluster.kv(leader), from_id).await,
                    "the answer to a probe counted as contact"
                );
            }
            lan.boards[from].network.ip(&rule("del")).unwrap();
        }
    });
}

#[test]
#[ignore = "end-to-end"]
fn contact_with_a_node_ends_with_its_process() {
    on_lan(3, async |lan| {
        let mut cluster = Cluster::on_lan("lan-ended-contact", &lan.boards);
        let leader = cluster.close(3).await;
        let follower = cluster.followers(leader)[0];
        let follower_id = cluster.kv(follower).status().await.unwrap().node_id;
        let leader_kv = cluster.kv(leader);

        // Its next process may be behind a firewall that had let the open connections be.
        let before = cluster.nodes[leader].count_logged(STREAM_LOST);
        cluster.nodes[follower].kill();
        let lost_streams = async || cluster.nodes[leader].count_logged(STREAM_LOST);
        eventually(LIMIT_S, "the stream ends", lost_streams, |count| *count > before).await;

        assert!(has_lost(&leader_kv, follower_id).await, "contact with the old process still counts");
    });
}

/// Whether the node behind `witness` reports no fresh contact with a member.
async fn has_lost(witness: &Kv, node_id: u64) -> bool {
    last_contact_ms(witness, node_id).await.is_none_or(|ms| ms > CONTACT_FRESH_MS)
}

/// The age that the node behind `witness` reports for its last contact with a member.
async fn last_contact_ms(witness: &Kv, node_id: u64) -> Option<u64> {
    let members = witness.status().await.unwrap().members;
    members.iter().find(|member| member.node_id == node_id).unwrap().last_contact_ms
}
