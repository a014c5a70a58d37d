//! Reads at a follower are linearizable.

use std::time::Duration;

use e2e::{Cluster, calls::Calls};

const WRITES: u32 = 200;

/// A follower has not applied a write yet when the leader acknowledges it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn follower_read_sees_latest_write() {
    let cluster = Cluster::of_three("single-reader").await;
    let leader = cluster.settled().await;
    let writer = cluster.client_at_node(leader, Duration::from_secs(15)).await;
    let mut reader = Calls::open(&cluster.kv(cluster.followers(leader)[0])).await.unwrap();

    for number in 0..WRITES {
        let value = number.to_string();
        writer.set(b"counter", value.clone(), None).await.unwrap();
        // The second read finds the node with nothing left to apply.
        for _ in 0..2 {
            assert_eq!(reader.get(b"counter").await.unwrap(), Some(value.clone().into()));
        }
    }
    cluster.assert_no_panics();
}
