//! Disks fill up while clients write. Only new values are refused, acknowledged writes are kept, and the nodes
//! recover once there is free space.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use client::Kind;
use e2e::{Cluster, Discovery, Node, SmallDisk, eventually, within};
use proto::v1::{Reason, StatusResponse};
use tonic::Status;

const MIB: u64 = 1024 * 1024;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn acknowledged_writes_survive() {
    let mut cluster = Cluster::new("bad-disk", 3, Discovery::Peers);
    let mut disks = Vec::new();
    for index in 0..cluster.nodes.len() {
        disks.push(SmallDisk::mount(cluster.path(), &format!("disk{index}"), 320 * MIB));
        cluster.nodes[index].set_data_dir(&disks[index].path().join("data"));
    }
    cluster.start();
    let leader = cluster.settled().await;

    let client = cluster.client(Duration::from_secs(20)).await;
    let mut written = Vec::new();
    let large = Bytes::from(vec![3; 300_000]);
    client.put(b"large", client::Source::Bytes(large.clone()), None, &mut |_, _| {}).await.unwrap();
    write(&client, &mut written, 20).await.unwrap();

    // A follower lacks free space. The others are a quorum with enough free space.
    let follower = cluster.followers(leader)[0];
    disks[follower].fill_but(30 * MIB);
    wait_for_disk_state(&cluster, follower, true).await;
    write(&client, &mut written, 20).await.expect("two of three have free space");

    // The leader lacks free space. Only new values are refused.
    disks[leader].fill_but(30 * MIB);
    wait_for_disk_state(&cluster, leader, true).await;
    let refusal =
        eventually(20, "new values are refused", || client.set(b"one more", "value", None), Result::is_err)
            .await
            .unwrap_err();
    assert_eq!((refusal.kind, refusal.reason), (Kind::NotExecuted, Reason::NoRoom), "{refusal}");
    let refusal =
        client.put(b"large2", client::Source::Bytes(large.clone()), None, &mut |_, _| {}).await.unwrap_err();
    assert_eq!((refusal.kind, refusal.reason), (Kind::NotExecuted, Reason::NoRoom), "{refusal}");
    let deleted =
        client.delete(&key(written.pop().unwrap()), None).await.expect("deletes are still accepted");
    assert_eq!(deleted, client::Deleted::Done);
    assert!(client.get(&key(0)).await.unwrap().is_some());

    disks[leader].free_up();
    disks[follower].free_up();
    wait_for_disk_state(&cluster, leader, false).await;
    wait_for_disk_state(&cluster, follower, false).await;
    eventually(20, "writes resume", || client.set(b"one more", "value", None), Result::is_ok).await.unwrap();

    // The disk of a follower is completely full. The node may end with an error or wait. The others serve
    // requests, and the follower recovers once there is free space again.
    disks[follower].fill();
    wait_for_disk_state(&cluster, follower, true).await;
    write(&client, &mut written, 200).await.expect("two of three have free space");
    client
        .put(b"large3", client::Source::Bytes(vec![4; 2_000_000].into()), None, &mut |_, _| {})
        .await
        .expect("two of three have free space");
    disks[follower].free_up();
    revive(&mut cluster.nodes[follower]);
    cluster.settled().await;

    // The disk of the leader fills up completely during writes. Acknowledged writes are kept.
    let leader = cluster.settled().await;
    let stop = Arc::new(AtomicBool::new(false));
    let writer = tokio::spawn({
        let (client, stop) = (cluster.client(Duration::from_secs(5)).await, stop.clone());
        async move {
            let (mut acknowledged, mut failed) = (Vec::new(), 0);
            for number in 10_000.. {
                if stop.load(Ordering::Relaxed) {
                    break;
                }
                match write_one(&client, number).await {
                    Ok(()) => acknowledged.push(number),
                    Err(_) => failed += 1,
                }
            }
            (acknowledged, failed)
        }
    });

    tokio::time::sleep(Duration::from_millis(500)).await;
    disks[leader].fill();
    tokio::time::sleep(Duration::from_secs(4)).await;
    disks[leader].free_up();
    revive(&mut cluster.nodes[leader]);
    cluster.settled().await;
    tokio::time::sleep(Duration::from_secs(2)).await;

    stop.store(true, Ordering::Relaxed);
    let (acknowledged, failed) = within(60, "the writer", writer).await.unwrap();
    println!(
        "{} writes while the leader's disk filled up and after, {failed} that failed",
        acknowledged.len()
    );
    written.extend(acknowledged);

    cluster.settled().await;
    cluster.converged().await;
    for node in &cluster.nodes {
        let kv = node.kv();
        for number in &written {
            assert_eq!(
                kv.get(&key(*number)).await.unwrap().as_deref(),
                Some(&value(*number)[..]),
                "{} lost {number}",
                node.name
            );
        }
        assert_eq!(
            kv.digest(b"large").await.unwrap(),
            Some((300_000, *blake3::hash(&large).as_bytes())),
            "{}",
            node.name
        );
        assert_eq!(
            kv.digest(b"large3").await.unwrap().map(|(size, _)| size),
            Some(2_000_000),
            "{}",
            node.name
        );
    }
    println!("{} writes acknowledged on disks that filled up, all of them on every node", written.len());
    cluster.assert_no_panics();
}

/// Waits until the node's status shows low disk space, or no longer shows it if `low` is false.
async fn wait_for_disk_state(cluster: &Cluster, index: usize, low: bool) {
    let kv = cluster.kv(index);
    // A node whose disk was completely full may have ended. It then counts as having no free space.
    let reported = |status: &Result<StatusResponse, Status>| {
        status.as_ref().map_or(low, |status| status.room_low == low)
    };
    let _ = eventually(20, "the node sees how full its disk is", || kv.status(), reported).await;
}

/// Restarts a node if it ended because its disk was full.
fn revive(node: &mut Node) {
    if let Some(status) = node.ended() {
        println!("{} ended when its disk was full: {status}", node.name);
        node.start();
    }
}

fn key(number: u64) -> Vec<u8> {
    format!("key/{number}").into_bytes()
}

fn value(number: u64) -> Vec<u8> {
    vec![number as u8; 20_000]
}

async fn write_one(client: &client::Client, number: u64) -> Result<(), client::Error> {
    client.set(&key(number), value(number), None).await.map(|_| ())
}

/// Writes `count` more values.
async fn write(client: &client::Client, written: &mut Vec<u64>, count: u64) -> Result<(), client::Error> {
    for _ in 0..count {
        let number = written.last().map_or(0, |last| last + 1);
        write_one(client, number).await?;
        written.push(number);
    }
    Ok(())
}
