//! Unreferenced blobs are deleted from every disk, and nothing else is. If the same content is uploaded
//! during the collection or shortly afterwards, it remains available.

use std::time::Duration;

use client::{Condition, Source, Written};
use e2e::{Cluster, Discovery, Noise, eventually};

const BLOB_BYTES: u64 = 200_000;
const KEPT: u64 = 2;
const DELETED: u64 = 3;
/// The number of times that the same content is uploaded again around its own collection.
const TURNS: u64 = 6;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn unreferenced_blobs_are_collected() {
    let mut cluster = Cluster::new("collection", 3, Discovery::Peers);
    cluster.set("RUSTY_KV_LIMITS_COLLECT_MINUTES", "0");
    cluster.start();
    let leader = cluster.settled().await;
    let client = cluster.client(Duration::from_secs(30)).await;

    for number in 0..KEPT + DELETED {
        put(&client, &format!("image/{number}"), number).await;
    }
    // A second key with the same content keeps the blob alive when `image/0` is deleted.
    put(&client, "second name", 0).await;
    wait_for_blobs(&cluster, KEPT + DELETED).await;

    client.delete(b"image/0", None).await.unwrap();
    for number in KEPT..KEPT + DELETED {
        client.delete(format!("image/{number}").as_bytes(), None).await.unwrap();
    }
    wait_for_blobs(&cluster, KEPT).await;

    // The same content is uploaded again just after it was deleted from one disk, when the others may be
    // about to delete it.
    let first = cluster.followers(leader)[0];
    let mut waited = 0;
    for turn in 0..TURNS {
        put(&client, "again", 100).await;
        client.delete(b"again", None).await.unwrap();
        if turn % 2 == 0 {
            // Even turns wait for the collection. Odd turns upload the content again earlier.
            eventually(
                40,
                "a disk has dropped it",
                async || cluster.nodes[first].blobs().len() as u64,
                |held| *held == KEPT,
            )
            .await;
            waited += 1;
        } else {
            tokio::time::sleep(Duration::from_millis(170 * turn)).await;
        }

        put(&client, "again", 100).await;
        let expected = Some((BLOB_BYTES, Noise::new(100, BLOB_BYTES).hash()));
        for node in &cluster.nodes {
            assert_eq!(node.kv().digest(b"again").await.unwrap(), expected, "{} in turn {turn}", node.name);
        }
    }

    wait_for_blobs(&cluster, KEPT + 1).await;
    // The blob then stays.
    tokio::time::sleep(Duration::from_secs(3)).await;
    wait_for_blobs(&cluster, KEPT + 1).await;
    let collected: usize =
        cluster.nodes.iter().map(|node| node.count_logged("blobs that nothing refers to are unlinked")).sum();
    println!(
        "{collected} collections on three disks; a content came back {TURNS} times, {waited} of them just \
         after it had gone"
    );

    for node in &cluster.nodes {
        for (key, number) in [("image/1", 1), ("second name", 0), ("again", 100)] {
            let expected = Some((BLOB_BYTES, Noise::new(number, BLOB_BYTES).hash()));
            assert_eq!(node.kv().digest(key.as_bytes()).await.unwrap(), expected, "{}: {key}", node.name);
        }
    }

    // Content to which no key ever referred is deleted, too.
    let source = Source::Pipe("noise".into(), Box::new(Noise::new(101, BLOB_BYTES)));
    let refused = client.put(b"image/1", source, Some(Condition::Absent), &mut |_, _| {}).await.unwrap();
    assert!(matches!(refused, Written::ConditionFalse(Some(_))), "{refused:?}");
    wait_for_blobs(&cluster, KEPT + 1).await;

    // A node that was down during the deletion also deletes the blobs later.
    let absent = cluster.followers(leader)[1];
    cluster.nodes[absent].kill();
    client.delete(b"again", None).await.unwrap();
    cluster.nodes[absent].start();
    wait_for_blobs(&cluster, KEPT).await;
    cluster.converged().await;
    cluster.assert_no_panics();
}

/// Waits until every disk holds this many blobs.
async fn wait_for_blobs(cluster: &Cluster, count: u64) {
    let held = async || cluster.nodes.iter().map(|node| node.blobs().len() as u64).collect::<Vec<_>>();
    eventually(40, &format!("every disk holds {count} blobs"), held, |held| {
        held.iter().all(|held| *held == count)
    })
    .await;
}

async fn put(client: &client::Client, key: &str, seed: u64) {
    Noise::new(seed, BLOB_BYTES).store(client, key).await;
}
