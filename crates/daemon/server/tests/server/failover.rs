//! Three nodes replicate, and survive the loss of their leader.

use crate::cluster::{Cluster, NODES};

/// Returns a value that is too large for the log, and so is stored as a blob.
fn large(byte: u8) -> Vec<u8> {
    vec![byte; 300_000]
}

#[tokio::test]
async fn every_node_reads_what_another_wrote() {
    let cluster = Cluster::start().await;
    for writer in 0..NODES {
        for value in [vec![writer as u8], large(writer as u8)] {
            cluster.write(writer, "key", &value).await.unwrap();
            for reader in 0..NODES {
                assert!(cluster.read(reader, "key").await.unwrap() == value, "{writer} -> {reader}");
            }
        }
    }
}

#[tokio::test]
async fn writes_continue_after_the_leader_stops() {
    let (mut cluster, leader) = cluster_with_data().await;
    cluster.stop(leader).await;
    assert_survivors_work(&cluster).await;
}

#[tokio::test]
async fn writes_continue_after_the_leader_is_killed() {
    let (mut cluster, leader) = cluster_with_data().await;
    cluster.kill(leader);
    assert_survivors_work(&cluster).await;
}

/// Starts a cluster with the keys `small` and `large`. Also returns the leader's index.
async fn cluster_with_data() -> (Cluster, usize) {
    let cluster = Cluster::start().await;
    let (leader, _) = cluster.roles().await;
    cluster.write(leader, "small", b"before").await.unwrap();
    cluster.write(leader, "large", &large(1)).await.unwrap();
    (cluster, leader)
}

/// Asserts that both remaining nodes serve the old values, and accept new ones.
async fn assert_survivors_work(cluster: &Cluster) {
    let (leader, followers) = cluster.roles().await;
    for (one, other) in [(leader, followers[0]), (followers[0], leader)] {
        assert_eq!(cluster.read(one, "small").await.unwrap(), b"before");
        assert!(cluster.read(one, "large").await.unwrap() == large(1));
        for value in [vec![one as u8], large(one as u8 + 2)] {
            cluster.write(one, "after", &value).await.unwrap();
            assert!(cluster.read(other, "after").await.unwrap() == value);
        }
    }
}
