//! The membership changes and leadership is transferred while boards are cut off. The logs are so short that
//! a returning node needs a snapshot.

use std::fs;
use std::time::Duration;

use e2e::{Cluster, Load, MemberChurn, Plan, eventually, is_changing, on_lan};

use super::partitions::{Cut, cut_off};

const PLAN: Plan = Plan {
    writers: 4,
    readers_per_node: 1,
    keys: 32,
    pause: Duration::from_millis(5),
    timeout: Duration::from_secs(20),
};
const VOTERS: usize = 3;
/// The number of writes while a board is cut off, which exceeds what the logs keep.
const WRITES: u64 = 300;
const KEPT_ENTRIES: &str = "100";

#[test]
#[ignore = "end-to-end"]
fn changes_during_partitions() {
    on_lan(VOTERS as u8 + 1, async |lan| {
        let mut cluster = Cluster::on_lan("lan-changes", &lan.boards);
        cluster.set("RUSTY_KV_STORAGE_LOG_KEEP_ENTRIES", KEPT_ENTRIES);
        cluster.close(VOTERS).await;
        let load = Load::start(&cluster, PLAN).await;
        let mut churn = MemberChurn::of(&cluster).await;

        let (mut renewed, mut in_change) = (0, 0);
        for (number, cut) in [Cut::BothWays, Cut::Mute, Cut::Deaf, Cut::BothWays, Cut::Mute, Cut::BothWays]
            .into_iter()
            .enumerate()
        {
            renewed += renew(&mut cluster).await;
            let leader = followed(&cluster).await;
            let statuses = cluster.statuses().await;
            let victim =
                if number % 2 == 0 { leader } else { cluster.followers(leader)[number / 2 % VOTERS] };

            churn.propose(&cluster, &statuses, statuses[leader].as_ref().expect("it has just answered"));
            cut_off(&lan, &cluster, victim, cut);
            load.wait_for_progress(WRITES).await;
            in_change += usize::from(is_changing(&cluster.leader_status().await));
            lan.heal();
        }

        followed(&cluster).await;
        let accepted = churn.settle().await;
        end_changes(&mut cluster, &mut churn, &mut renewed).await;

        let snapshots: usize =
            cluster.nodes.iter().map(|node| node.count_logged("a snapshot is installed")).sum();
        println!(
            "{accepted:?}; {in_change} partitions during a change, {renewed} boards rejoined as new nodes, {snapshots} snapshots installed"
        );
        println!("the longest time without an acknowledged write: {:.1?}", load.longest_gap());

        assert!(accepted.replaced > 0 && renewed > 0, "the membership hardly changed");
        assert!(snapshots > 0, "no node needed a snapshot");
        for node in &cluster.nodes {
            assert_eq!(
                (node.set_aside(), node.count_logged("has lost data")),
                (0, 0),
                "{} lost nothing, and is suspect",
                node.name
            );
        }
        load.verify(&cluster).await;
    });
}

/// Waits until all members follow the same leader.
async fn followed(cluster: &Cluster) -> usize {
    let leader = async || cluster.leader_of_members(&cluster.statuses().await);
    eventually(60, "all members follow one leader", leader, Option::is_some).await.expect("just seen")
}

/// Wipes the boards of removed nodes and lets them join again. Returns their number.
async fn renew(cluster: &mut Cluster) -> usize {
    followed(cluster).await;
    let removed = cluster.removed().await;
    for index in &removed {
        let node = &mut cluster.nodes[*index];
        node.kill();
        fs::remove_dir_all(node.data_dir()).expect("it can be wiped");
        node.start();
        cluster.join_node(*index).await;
    }
    removed.len()
}

/// Waits until no change is in progress and every node is a member.
async fn end_changes(cluster: &mut Cluster, churn: &mut MemberChurn, renewed: &mut usize) {
    for _ in 0..600 {
        *renewed += renew(cluster).await;
        let leader = cluster.leader_status().await;
        if !is_changing(&leader) {
            if leader.members.len() == cluster.nodes.len() {
                return;
            }
            churn.settle().await;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    panic!("a change does not end: {:?}", cluster.leader_status().await);
}
