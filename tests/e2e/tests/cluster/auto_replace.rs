//! A board returns with an empty card. The new node automatically replaces the old one, but only if it runs
//! on the same board.

use std::fs;
use std::time::Duration;

use e2e::{Cluster, Discovery, eventually};

/// The delay before a silent node is replaced. It exceeds both the time until a node is shown as silent, and
/// the longest silence of a running node on a slow machine.
const REPLACE_AFTER_S: u64 = 10;
const RETURN_LIMIT_S: u64 = 90;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn only_same_board_is_auto_replaced() {
    let mut cluster = Cluster::new("returning", 3, Discovery::Mdns);
    cluster.set("RUSTY_KV_CLUSTER_REPLACE_AFTER_S", &REPLACE_AFTER_S.to_string());
    for (number, node) in cluster.nodes.iter_mut().enumerate() {
        node.env.push(("RUSTY_KV_NODE_BOARD".into(), format!("board {number}")));
    }
    cluster.start();
    let leader = cluster.settled().await;
    cluster.cli(&["set", "key", "value"], 0);

    let victim = cluster.followers(leader)[0];
    let old = cluster.kv(victim).status().await.unwrap().node_id;
    cluster.nodes[victim].kill();
    fs::remove_dir_all(cluster.nodes[victim].data_dir()).unwrap();
    let mut other = cluster.outsider("other");
    other.env.push(("RUSTY_KV_NODE_BOARD".into(), "board 9".into()));
    other.start();
    cluster.nodes[victim].start();

    // Even before the replacement, the leader shows which member the pending node used to be.
    let new = cluster.wait_pending(victim).await;
    let earlier = async || {
        cluster
            .leader_status()
            .await
            .pending
            .into_iter()
            .map(|node| (node.node_id, node.earlier_id))
            .collect::<Vec<_>>()
    };
    let pending = eventually(30, "its earlier self is known", earlier, |now| now.contains(&(new, old))).await;
    assert!(
        pending.iter().all(|(node, earlier)| *node == new || *earlier == 0),
        "the other board has no predecessor: {pending:x?}"
    );

    let replaced = async || {
        let status = cluster.leader_status().await;
        let voters: Vec<u64> =
            status.members.iter().filter(|member| member.voter).map(|member| member.node_id).collect();
        (voters.len(), voters.contains(&old), status.members.len())
    };
    eventually(RETURN_LIMIT_S, "the new node has replaced the old one", replaced, |now| {
        *now == (3, false, 3)
    })
    .await;
    assert_ne!(new, old);
    assert!(cluster.leader_status().await.members.iter().any(|member| member.node_id == new && member.voter));
    cluster.cli(&["wait", "--healthy"], 0);

    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(cluster.leader_status().await.members.len(), 3, "the other board is still pending");
    other.kill();
    cluster.assert_no_panics();
}
