//! A firewall is turned on at the leader. It keeps the old connections, and drops new ones.

use std::fs;
use std::time::Duration;

use e2e::web::Endpoint;
use e2e::{Board, Cluster, eventually, on_lan, output_text};
use tokio::time::timeout;

#[test]
#[ignore = "end-to-end"]
fn failing_uploads_name_the_leader() {
    on_lan(3, async |lan| {
        lan.boards.iter().for_each(|board| board.disable_ipv6());
        let mut cluster = Cluster::on_lan("lan-firewall", &lan.boards);
        cluster.close(3).await;
        cluster.bucket("cams").await;
        let key = cluster.access_key("camera", &[]).await;

        let follower = cluster.settled().await;
        let camera = Endpoint { address: format!("{}:50080", lan.boards[follower].address), key };
        camera.put("cams/0.jpg", "picture").await.unwrap().expect("200");

        // `follower` has led so far, so it has no connection on which to relay writes to the next leader.
        let leader = cluster.followers(follower)[0];
        block(&lan.boards[follower], &lan.boards[leader]);

        // The transfer comes last, or a background write could open that connection ahead of the firewall.
        cluster.cli(&["leader", "transfer", &cluster.nodes[leader].name], 0);
        assert_eq!(cluster.settled().await, leader);

        let upload_and_ask = async || {
            let _ = timeout(Duration::from_secs(3), camera.put("cams/1.jpg", "picture")).await;
            output_text(&cluster.command(&["alerts"]))
        };
        let alerts =
            eventually(45, "the alert", upload_and_ask, |text| text.contains("uploads-failing")).await;
        assert!(alerts.contains(&format!("firewall of {}", cluster.nodes[leader].name)), "{alerts}");
    });
}

#[test]
#[ignore = "end-to-end"]
fn leader_that_nobody_can_connect_to_hands_over() {
    on_lan(3, async |lan| {
        lan.boards.iter().for_each(|board| board.disable_ipv6());
        let mut cluster = Cluster::on_lan("lan-firewall-leader", &lan.boards);
        cluster.close(3).await;
        cluster.converged().await;

        let leader = cluster.settled().await;
        cluster
            .followers(leader)
            .into_iter()
            .for_each(|follower| block(&lan.boards[follower], &lan.boards[leader]));
        cluster.nodes[leader].logged("cannot connect to this one", 90).await;
        eventually(30, "another board leads", async || cluster.settled().await, |now| *now != leader).await;
    });
}

/// Drops the new connections from one board to another: they come from ports to which that sends nothing.
fn block(from: &Board, to: &Board) {
    from.network.run(|| fs::write("/proc/sys/net/ipv4/ip_local_port_range", "62000 65000")).unwrap();
    to.network
        .ip(&format!("rule add to {} ipproto tcp dport 62000-65000 blackhole\n", from.address))
        .unwrap();
}
