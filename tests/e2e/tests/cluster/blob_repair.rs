//! Blobs that are corrupted, truncated or missing on one node's disk: clients read the correct bytes, and the
//! node repairs itself from its peers.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use client::Source;
use e2e::{Cluster, Kv, Noise, client_ok, eventually};
use proto::v1::DownloadRequest;
use proto::v1::download_response::Part;

const SIZE_BYTES: usize = 3 << 20;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn damaged_blob_is_fetched_again() {
    let cluster = Cluster::of_three("damage").await;
    let leader = cluster.settled().await;
    let content = content(1);
    let hash = *blake3::hash(&content).as_bytes();
    let client = cluster.client(Duration::from_secs(30)).await;
    client.put(b"photo", Source::Bytes(content.clone()), None, &mut |_, _| {}).await.unwrap();

    for damaged in [leader, cluster.followers(leader)[0]] {
        let node = &cluster.nodes[damaged];
        let file = eventually(20, "it has the blob", || async { blob_of(node.data_dir()) }, Option::is_some)
            .await
            .unwrap();
        let intact = || async { fs::read(&file).is_ok_and(|bytes| bytes == content) };
        let repaired = || eventually(20, "the node has fetched it again", intact, |intact| *intact);

        // A flipped bit is detected when the whole value is read. A client that asks only this node still
        // gets the correct value.
        let bytes = fs::File::options().write(true).open(&file).unwrap();
        bytes.write_all_at(&[!content[1_000_000]], 1_000_000).unwrap();
        let restored = cluster.path().join(format!("restored{damaged}"));
        client_ok(
            cluster.path(),
            &["--addr", &node.address(), "download", "photo", &restored.to_string_lossy()],
        );
        assert!(fs::read(&restored).unwrap() == content, "other bytes were downloaded");
        repaired().await;

        // A truncated or missing file is detected before the node sends any of it, even if only a part was
        // requested.
        fs::File::options().write(true).open(&file).unwrap().set_len(1_500_000).unwrap();
        assert_eq!(part(&node.kv(), 1_000_000, 1_000_000).await, content.slice(1_000_000..2_000_000));
        repaired().await;
        fs::remove_file(&file).unwrap();
        assert_eq!(node.kv().digest(b"photo").await.unwrap(), Some((SIZE_BYTES as u64, hash)));
        repaired().await;
    }

    cluster.converged().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn upload_replaces_damaged_blob() {
    let mut cluster = Cluster::of_three("damage-upload").await;
    let content = content(2);
    let client = cluster.client(Duration::from_secs(30)).await;
    client.put(b"one", Source::Bytes(content.clone()), None, &mut |_, _| {}).await.unwrap();
    cluster.converged().await;

    for node in &cluster.nodes {
        let file = eventually(20, "it has the blob", || async { blob_of(node.data_dir()) }, Option::is_some)
            .await
            .unwrap();
        fs::File::options().write(true).open(&file).unwrap().write_all_at(&[!content[0]], 0).unwrap();
    }

    // The damaged files have not been read yet, so the damage is still unknown. An acknowledged upload must
    // not depend on them.
    client.put(b"two", Source::Bytes(content.clone()), None, &mut |_, _| {}).await.unwrap();
    let leader = cluster.settled().await;
    cluster.nodes[leader].kill();
    cluster.settled().await;

    let restored = cluster.path().join("restored");
    let node = cluster.followers(leader)[0];
    client_ok(
        cluster.path(),
        &["--addr", &cluster.nodes[node].address(), "download", "two", &restored.to_string_lossy()],
    );
    assert!(fs::read(&restored).unwrap() == content, "other bytes were downloaded");
    cluster.assert_no_panics();
}

fn content(seed: u64) -> Bytes {
    Noise::new(seed, SIZE_BYTES as u64).into_bytes()
}

/// The only blob on this disk.
fn blob_of(data: &Path) -> Option<PathBuf> {
    let prefixes =
        fs::read_dir(data.join("blobs")).ok()?.flatten().filter(|entry| entry.file_name().len() == 2);
    prefixes
        .flat_map(|prefix| fs::read_dir(prefix.path()).into_iter().flatten().flatten())
        .map(|entry| entry.path())
        .next()
}

/// Downloads a range of the key `photo`.
async fn part(kv: &Kv, offset: u64, length: u64) -> Bytes {
    let request = DownloadRequest { key: Bytes::from_static(b"photo"), offset, length, ..Default::default() };
    let mut stream = kv.service().download(request).await.unwrap().into_inner();
    let mut bytes = Vec::new();
    while let Some(message) = stream.message().await.unwrap() {
        if let Some(Part::Chunk(chunk)) = message.part {
            bytes.extend_from_slice(&chunk);
        }
    }
    bytes.into()
}
