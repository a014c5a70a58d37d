//! An upload reports the bytes that reach the other nodes.

use node::blobs::{BlobProgress, local::CHUNK_BYTES};

use crate::cluster::{Cluster, key, retry, wait_for};

#[tokio::test]
async fn progress_grows_with_the_chunks_and_during_the_wait_for_a_quorum() {
    let cluster = Cluster::start().await;
    // Two followers are in contact whenever their stream is up, however busy the machine is.
    let (_, followers) = cluster.roles().await;
    let node = cluster.node(followers[0]);
    let peer = cluster.node(followers[1]).id();
    wait_for("the peer is connected", async || node.book().is_reached(peer).then_some(())).await;

    let progress = BlobProgress::default();
    let mut upload =
        retry(async || cluster.admin(followers[0]).upload(&key("key"), None).await).await.unwrap();
    upload.report_to(progress.clone());
    // The half chunk is sent only by `finish`.
    upload.write(vec![1; CHUNK_BYTES * 3 / 2].into()).await.unwrap();
    wait_for("the chunk reaches a peer", async || (progress.bytes() > 0).then_some(())).await;

    let bytes_before = progress.bytes();
    upload.finish(None).await.unwrap();
    assert!(progress.bytes() > bytes_before);
}
