//! A node refuses a data directory that is in use, mixed up, incomplete or too new. It says why, and loses nothing.

use std::fs;
use std::path::Path;

use e2e::{Cluster, Node};
use rustix::process::Signal;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn invalid_data_directories() {
    let mut cluster = Cluster::of_three("bad-directories").await;
    cluster.kv(cluster.settled().await).set(b"key", "value").await.unwrap();
    cluster.converged().await;

    // Two processes use the same directory.
    let mut second = cluster.outsider("second");
    second.set_data_dir(cluster.nodes[0].data_dir());
    refuses(&mut second, "in use").await;

    for node in &mut cluster.nodes {
        assert!(node.stop(Signal::TERM).status.success());
    }
    let [one, two] = [0, 1].map(|index| cluster.nodes[index].data_dir().to_path_buf());
    // Half of the directory belongs to another node, as after copying a card or restoring a part of a backup.
    for part in ["anchor", "raft"] {
        swap(&one.join(part), &two.join(part));
        refuses(&mut cluster.nodes[0], "does not belong together").await;
        swap(&one.join(part), &two.join(part));
    }
    // The log is missing, as if a disk was not mounted.
    let aside = cluster.path().join("aside");
    fs::rename(one.join("raft"), &aside).unwrap();
    refuses(&mut cluster.nodes[0], "is missing").await;
    fs::rename(&aside, one.join("raft")).unwrap();

    // The anchor was written by a future version.
    let anchor = fs::read(one.join("anchor")).unwrap();
    fs::write(one.join("anchor"), of_next_version(anchor.clone())).unwrap();
    refuses(&mut cluster.nodes[0], "newer").await;
    fs::write(one.join("anchor"), anchor).unwrap();

    cluster.start();
    cluster.settled().await;
    cluster.converged().await;
    for node in &cluster.nodes {
        assert_eq!(node.kv().get(b"key").await.unwrap().as_deref(), Some(&b"value"[..]), "{}", node.name);
    }
    cluster.assert_no_panics();
    second.assert_no_panic();
}

/// Starts a node that must end by itself and give the reason.
async fn refuses(node: &mut Node, why: &str) {
    let before = node.log_text().len();
    node.start();
    let status = node.wait_for_end(20);
    let printed = node.log_text().split_off(before);
    assert!(!status.success(), "{} ended as if all were well: {printed}", node.name);
    assert!(printed.contains(why), "{} does not say \"{why}\": {printed}", node.name);
}

/// Increases the format version in the anchor's two slots of 4 KiB. Each slot contains a length, a format
/// version, a record and a CRC-32.
fn of_next_version(mut anchor: Vec<u8>) -> Vec<u8> {
    for slot in anchor.chunks_mut(4096) {
        let (length, sealed) = slot.split_at_mut(2);
        let length = usize::from(u16::from_le_bytes([length[0], length[1]]));
        if length > 0 {
            sealed[0] += 1;
            let crc = crc32fast::hash(&sealed[..length - 4]);
            sealed[length - 4..length].copy_from_slice(&crc.to_le_bytes());
        }
    }
    anchor
}

fn swap(one: &Path, two: &Path) {
    let aside = one.with_file_name("aside");
    fs::rename(one, &aside).unwrap();
    fs::rename(two, one).unwrap();
    fs::rename(&aside, two).unwrap();
}
