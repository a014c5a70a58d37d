//! A range that comes from a peer's disk is verified.

use std::{fs::File, ops::Range, os::unix::fs::FileExt as _};

use node::{Node, blobs::RemoteRange};
use replica::FLOOR;
use storage::{BLOB_BLOCK_BYTES, BlobHash, SMALL_BLOB_MAX_BYTES};

use crate::cluster::{Cluster, wait_for};

const SIZE: u64 = SMALL_BLOB_MAX_BYTES + 1;

/// Reads a range of a blob from a peer of `node`. Returns `None` after any error.
async fn read(node: &Node, hash: BlobHash, range: Range<u64>) -> Option<Vec<u8>> {
    let mut remote = RemoteRange::open(node, node.member().unwrap(), hash, range).await.ok()?;
    let mut bytes = Vec::new();
    while let Some(chunk) = remote.next().await.ok()? {
        bytes.extend_from_slice(&chunk);
    }
    Some(bytes)
}

#[tokio::test]
async fn range_from_a_peer_is_right_or_fails() {
    let cluster = Cluster::start().await;
    let node = cluster.node(0);
    let peer = cluster.node(1);
    wait_for("the peer is connected", async || node.book().streams.level_of(peer.id())).await;

    let mut value = vec![0; SIZE as usize];
    blake3::Hasher::new().finalize_xof().fill(&mut value);
    let blobs = &peer.blobs().files;
    let hash = BlobHash(blake3::hash(&value).into());
    let _hold = blobs.hold(&hash);
    let mut writer = blobs.create().unwrap();
    writer.write(&value).unwrap();
    writer.finish().unwrap();

    for range in [0..1, 0..SIZE, 300_000..900_000, BLOB_BLOCK_BYTES..2 * BLOB_BLOCK_BYTES, SIZE - 1..SIZE] {
        let expected = &value[range.start as usize..range.end as usize];
        assert!(read(node, hash, range.clone()).await.as_deref() == Some(expected), "{range:?}");
    }

    let path = blobs.folder_path(hash.0[0]).join(hash.to_string());
    let file = File::options().write(true).open(path).unwrap();
    file.write_all_at(&[!value[SIZE as usize - 1]], SIZE - 1).unwrap();
    assert!(read(node, hash, 5..9).await.is_some());
    assert_eq!(read(node, hash, SIZE - 9..SIZE).await, None);

    // A peer below the floor may not verify ranges.
    let _stream = node.book().streams.open(peer.id(), FLOOR - 1);
    assert_eq!(read(node, hash, 5..9).await, None);
}
