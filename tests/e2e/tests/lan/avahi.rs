//! Debian's avahi-daemon, which boards run for their `.local` names, shares port 5353 with a node. Neither
//! disturbs the other.
//!
//! The cluster is open, because only an open cluster is formed from mDNS announcements alone.

use std::time::{Duration, Instant};

use e2e::{Avahi, Cluster, Load, Plan, client_ok, eventually, on_lan};

/// Several times what an otherwise idle machine needs.
const FORM_LIMIT: Duration = Duration::from_secs(30);
const PLAN: Plan = Plan {
    writers: 2,
    readers_per_node: 1,
    keys: 16,
    pause: Duration::from_millis(20),
    timeout: Duration::from_secs(15),
};
/// The number of checks, each with the command line, which takes seconds.
const LOOKS: usize = 2;

#[test]
#[ignore = "end-to-end"]
fn coexists_with_avahi() {
    on_lan(3, async |lan| {
        let mut cluster = Cluster::open_on_lan("lan-avahi", &lan.boards);
        let dir = cluster.path().to_path_buf();

        // avahi starts before the node, as when a board boots.
        let first = Avahi::start(&lan.boards[0], "pi1", &dir);
        is_up(&first).await;
        let start = Instant::now();
        cluster.start();
        let leader = cluster.settled().await;
        println!("formed beside avahi within {:?}", start.elapsed());
        assert!(start.elapsed() < FORM_LIMIT, "took {:?}", start.elapsed());
        all_are_seen(&cluster);
        shows_the_names(&cluster, &first).await;

        // avahi starts after the nodes, beside the leader and a follower, and ends again.
        let others: Vec<Avahi> =
            (1..3).map(|board| Avahi::start(&lan.boards[board], &format!("pi{}", board + 1), &dir)).collect();
        for avahi in &others {
            is_up(avahi).await;
            shows_the_names(&cluster, avahi).await;
        }
        assert_eq!(first.resolve("pi2.local"), Ok(lan.boards[1].address), "they see each other, too");
        all_are_seen(&cluster);

        drop(others);
        drop(first);
        all_are_seen(&cluster);

        let again = Avahi::start(&lan.boards[leader], "pi9", &dir);
        is_up(&again).await;
        let load = Load::start(&cluster, PLAN).await;
        cluster.nodes[leader].kill();
        cluster.settled().await;
        cluster.nodes[leader].start();
        cluster.settled().await;
        all_are_seen(&cluster);
        shows_the_names(&cluster, &again).await;
        load.verify(&cluster).await;
    });
}

async fn is_up(avahi: &Avahi) {
    eventually(20, "avahi starts", || async { avahi.log_text() }, |_| avahi.is_up()).await;
}

/// Asserts that the command line on another computer discovers every node, and can write and read.
fn all_are_seen(cluster: &Cluster) {
    for look in 0..LOOKS {
        let seen = String::from_utf8(client_ok(cluster.path(), &["discover"])).unwrap();
        for node in &cluster.nodes {
            assert!(
                seen.contains(&node.address()),
                "look {look}: {} is not in sight:\n{seen}",
                node.address()
            );
        }
    }

    client_ok(cluster.path(), &["set", "key", "value"]);
    assert_eq!(client_ok(cluster.path(), &["get", "key"]), b"value");
}

/// Asserts that a board's avahi-daemon resolves the name of every node, including the one on the same board.
async fn shows_the_names(cluster: &Cluster, avahi: &Avahi) {
    for (node, status) in cluster.nodes.iter().zip(cluster.statuses().await) {
        let host = format!("rusty-kv-{:016x}.local", status.expect("it answers").node_id);
        assert_eq!(
            avahi.resolve(&host).map(|address| address.to_string()),
            Ok(node.host.clone()),
            "{host}: {}",
            avahi.log_text()
        );
    }
}
