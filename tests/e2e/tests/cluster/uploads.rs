//! Large values are stored completely on every node or on none, and are never held in memory.

use std::time::Duration;

use bytes::Bytes;
use client::Source;
use e2e::{Cluster, Node, Noise, eventually, files_below, within};
use proto::v1::UploadRequest;
use proto::v1::upload_request::{Header, Part};

const MIB: u64 = 1024 * 1024;
const CHUNK_BYTES: usize = 64 * 1024;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn large_upload_uses_little_memory() {
    let cluster = Cluster::of_three("uploads-large").await;
    let noise = Noise::new(1, 1024 * MIB);
    let hash = noise.clone().hash();
    put(&cluster, "large", noise).await;
    cluster.blobs_replicated(120).await;

    for node in &cluster.nodes {
        assert_eq!(node.kv().digest(b"large").await.unwrap(), Some((1024 * MIB, hash)), "{}", node.name);
    }
    cluster.nodes.iter().for_each(Node::assert_little_memory);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn upload_survives_leader_kill() {
    let mut cluster = Cluster::of_three("uploads-kill").await;
    let leader = cluster.settled().await;
    let noise = Noise::new(2, 64 * MIB);
    let hash = noise.clone().hash();
    let contents = noise.into_bytes();

    // The leader dies when half of the value was sent. The client starts again at the next leader.
    let (half, halfway) = tokio::sync::oneshot::channel();
    let mut half = Some(half);
    let client = cluster.client(Duration::from_secs(30)).await;
    let upload = tokio::spawn(async move {
        let mut progress = |sent: u64, _: Option<u64>| {
            if sent > 32 * MIB
                && let Some(half) = half.take()
            {
                let _ = half.send(());
            }
        };
        client.put(b"photo", Source::Bytes(contents), None, &mut progress).await
    });
    within(30, "half of the upload", halfway).await.unwrap();
    cluster.nodes[leader].kill();
    within(90, "the upload", upload).await.unwrap().expect("the upload starts again at the new leader");

    cluster.nodes[leader].start();
    cluster.converged().await;
    for node in &cluster.nodes {
        assert_eq!(node.kv().digest(b"photo").await.unwrap(), Some((64 * MIB, hash)), "{}", node.name);
    }
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn aborted_upload_stores_nothing() {
    let cluster = Cluster::of_three("uploads-vanish").await;
    let leader = cluster.settled().await;
    cluster.kv(leader).set(b"photo", "old").await.unwrap();

    let kv = cluster.kv(leader);
    let (parts, queue) = tokio::sync::mpsc::channel(4);
    let call =
        tokio::spawn(
            async move { kv.service().upload(tokio_stream::wrappers::ReceiverStream::new(queue)).await },
        );
    let header = Header { key: Bytes::from_static(b"photo"), size: Some(64 * MIB), ..Header::default() };
    parts.send(UploadRequest { part: Some(Part::Header(header)) }).await.unwrap();
    let mut noise = Noise::new(3, 16 * MIB);
    while let Some(chunk) = noise.chunk(CHUNK_BYTES) {
        parts.send(UploadRequest { part: Some(Part::Chunk(chunk)) }).await.expect("the leader takes chunks");
    }

    call.abort();
    assert!(call.await.is_err_and(|error| error.is_cancelled()));
    drop(parts);

    // The same key can be written at once, and the partial data is not visible anywhere.
    for node in &cluster.nodes {
        assert_eq!(node.kv().get(b"photo").await.unwrap().as_deref(), Some(&b"old"[..]), "{}", node.name);
    }
    put(&cluster, "photo", Noise::new(4, MIB)).await;
    for node in &cluster.nodes {
        let expected = Some((MIB, Noise::new(4, MIB).hash()));
        assert_eq!(node.kv().digest(b"photo").await.unwrap(), expected, "{}", node.name);
    }
    cluster.converged().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn follower_fetches_missed_blobs() {
    let mut cluster = Cluster::of_three("uploads-absent").await;
    let leader = cluster.settled().await;
    let absent = cluster.followers(leader)[0];
    cluster.nodes[absent].kill();

    let photos: Vec<(String, Noise)> =
        (10..15).map(|seed| (format!("photo{seed}"), Noise::new(seed, 5 * MIB))).collect();
    for (key, noise) in &photos {
        put(&cluster, key, noise.clone()).await;
    }

    cluster.nodes[absent].start();
    // The test looks at the disk, because a blob counts as missing only after a while, in case its upload is
    // still in progress.
    let blobs = cluster.nodes[absent].data_dir().join("blobs");
    let stored = async || files_below(&blobs).iter().map(|(_, meta)| meta.len()).sum::<u64>();
    eventually(60, "all blobs are on its disk", stored, |bytes| *bytes >= 25 * MIB).await;
    cluster.converged().await;

    // Each of the other nodes is down once, so neither is needed for the data. (They cannot both be down,
    // because reads need a leader to be current.)
    for other in cluster.followers(absent) {
        cluster.nodes[other].kill();
        cluster.settled().await;
        for (key, noise) in &photos {
            let digest = cluster.kv(absent).digest(key.as_bytes()).await.unwrap();
            assert_eq!(digest, Some((5 * MIB, noise.clone().hash())), "{key}");
        }
        cluster.nodes[other].start();
        cluster.settled().await;
    }

    cluster.assert_no_panics();
}

async fn put(cluster: &Cluster, key: &str, noise: Noise) {
    let client = cluster.client(Duration::from_secs(60)).await;
    within(180, "the upload", noise.store(&client, key)).await;
}
