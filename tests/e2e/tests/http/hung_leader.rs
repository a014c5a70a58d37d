//! A write that has reached a leader whose disk hangs is completed at the next leader, once.

use std::time::Duration;

use client::Source;
use e2e::web::Request;
use e2e::{Cluster, Discovery, SlowSync, free_ports};

/// How long a sync of the hung disk takes: longer than the test.
const SYNC_MS: u64 = 3_600_000;
const TIMED_OUT: &str = "rusty_kv_proposals_failed_total{outcome=\"unknown\"}";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn write_follows_the_new_leader() {
    for asks_leader in [false, true] {
        let mut cluster =
            Cluster::new("http-hung-leader", 3, Discovery::Peers).with_slow_timing().serving_http();
        let metrics = free_ports::<3>().map(|port| format!("127.0.0.1:{port}"));
        let mut disks = Vec::new();
        for index in 0..cluster.nodes.len() {
            let dir = cluster.path().join(format!("disk{index}"));
            std::fs::create_dir(&dir).unwrap();
            disks.push(SlowSync::new(&dir, SYNC_MS));
            cluster.nodes[index].env.extend(disks[index].env());
            cluster.nodes[index].env.push(("RUSTY_KV_NETWORK_METRICS".into(), metrics[index].clone()));
        }

        let cluster = cluster.formed().await;
        cluster.bucket("cams").await;
        let endpoints = cluster.endpoints(&cluster.access_key("camera", &[]).await);
        let leader = cluster.settled().await;
        let follower = cluster.followers(leader)[0];

        let timed_out = async || {
            let text = Request::new(&metrics[leader], "GET", "metrics").send().await.unwrap().text();
            text.lines().find(|line| line.starts_with(TIMED_OUT)).expect("it is a metric").to_owned()
        };
        let before = timed_out().await;

        let client = cluster.client(Duration::from_secs(60)).await;

        disks[leader].begin();
        let endpoint = &endpoints[if asks_leader { leader } else { follower }];
        // A second execution would find the key, and fail.
        let put = endpoint.request("PUT", "cams/1.jpg").header("if-none-match", "*").body("picture");
        let put = put.signed(&endpoint.key);
        // A large value over gRPC waits for the leader's own disk, and has to start again at the next leader.
        let (large, progress) = (Source::Bytes(vec![7; 300_000].into()), &mut |_, _| {});
        let (put, uploaded) = tokio::join!(put.send(), client.put(b"large", large, None, progress));

        put.unwrap().expect("200");
        uploaded.expect("the new leader takes it");
        assert_eq!(timed_out().await, before, "the write waited for the former leader's timeout");
        assert_eq!(endpoints[follower].get("cams/1.jpg").await.unwrap().text(), "picture");
        cluster.assert_no_panics();
    }
}
