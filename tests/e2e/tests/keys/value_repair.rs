//! Values of 4 to 64 KiB that disks have damaged. They are in the database, and are served and repaired one by one.

use std::fs;
use std::os::unix::fs::FileExt as _;

use bytes::Bytes;
use e2e::{Cluster, Noise, eventually};
use rustix::process::Signal;

use super::ready_client;

const VALUES: u64 = 30;
const VALUE_BYTES: u64 = 40_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the stages `stories` and `keys`"]
async fn damage_on_every_node_is_repaired() {
    let mut cluster = filled("small-values").await;
    let listed = cluster.command(&["list", "-o", "json"]).stdout;

    (0..3).for_each(|node| flip(&cluster, node, node as u64));
    let printed = cluster.cli(&["scrub"], 0);
    assert_eq!(printed.matches("1 damaged and repaired").count(), 3, "{printed}");

    // A backup and a reader meet damage before any scrub does.
    (0..3).for_each(|node| flip(&cluster, node, 10 + node as u64));
    let backup = cluster.path().join("backup");
    cluster.cli(&["backup", backup.to_str().unwrap()], 0);
    (0..3).for_each(|node| flip(&cluster, node, 20 + node as u64));
    for node in 0..3 {
        for number in 0..VALUES {
            assert!(cluster.kv(node).get(key(number).as_bytes()).await.unwrap() == Some(value(number)));
        }
        let damaged = async || cluster.kv(node).status().await.unwrap().values_damaged;
        eventually(60, "it has repaired them", damaged, |values| *values == 0).await;
    }

    // The repairs are durable, and have changed no revision and no state hash.
    for node in &mut cluster.nodes {
        node.kill();
    }
    cluster.start();
    cluster.settled().await;
    assert_eq!(cluster.cli(&["scrub"], 0).matches("all intact").count(), 3);
    assert_eq!(cluster.command(&["list", "-o", "json"]).stdout, listed);
    cluster.converged().await;
    assert!(cluster.nodes.iter().all(|node| node.count_logged("fetching the state") == 0));
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the stage `keys`"]
async fn lost_value_is_reported() {
    let mut cluster = filled("small-values-lost").await;
    let backup = cluster.path().join("backup");
    cluster.cli(&["backup", backup.to_str().unwrap()], 0);
    (0..3).for_each(|node| flip(&cluster, node, 7));
    let printed = cluster.cli(&["scrub"], 6);
    assert!(printed.contains(&key(7)) && !printed.contains(&key(8)), "{printed}");
    assert!(cluster.kv(0).get(key(7).as_bytes()).await.is_err());
    assert!(cluster.kv(0).get(key(8).as_bytes()).await.unwrap() == Some(value(8)));

    restart(&mut cluster).await;
    let status = async || String::from_utf8(cluster.command(&["status"]).stdout).unwrap();
    let is_shown =
        |printed: &String| printed.matches("has 1 damaged value").count() == 3 && printed.contains(&key(7));
    eventually(60, "status still knows", status, is_shown).await;

    let rest = cluster.path().join("rest");
    let printed = cluster.cli(&["backup", rest.to_str().unwrap()], 6);
    assert!(printed.contains(&key(7)) && printed.contains("incomplete"), "{printed}");

    // A condition on the value does not need its bytes.
    let client = ready_client(&cluster).await;
    let compare = client::Transaction::new()
        .require(key(7).as_bytes(), client::Check::Value(value(7)))
        .set(b"compared", "1");
    client.transact(&compare).await.unwrap();
    assert!(cluster.kv(0).get(b"compared").await.unwrap().is_some());

    cluster.cli(&["restore", backup.to_str().unwrap(), "--prefix", "cams/"], 0);
    assert!(
        cluster
            .cli(&["backup", "--verify", rest.to_str().unwrap()], 6)
            .contains("all backups are incomplete")
    );

    // Uploading a folder again replaces a lost value, too.
    (0..3).for_each(|node| flip(&cluster, node, 9));
    cluster.cli(&["scrub"], 6);
    fs::write(cluster.path().join("09.jpg"), value(9)).unwrap();
    cluster.cli(&["upload", cluster.path().join("09.jpg").to_str().unwrap(), "--to", "cams/"], 0);
    assert!(cluster.kv(0).get(key(9).as_bytes()).await.unwrap() == Some(value(9)));
    assert!(cluster.kv(0).get(key(7).as_bytes()).await.unwrap() == Some(value(7)));
    assert_eq!(cluster.cli(&["scrub"], 0).matches("all intact").count(), 3);
    cluster.assert_no_panics();
}

async fn filled(test: &str) -> Cluster {
    let mut cluster = Cluster::of_three(test).await;
    let client = ready_client(&cluster).await;
    for number in 0..VALUES {
        Noise::new(number, VALUE_BYTES).store(&client, &key(number)).await;
    }
    cluster.converged().await;
    // Only then are the values in files.
    restart(&mut cluster).await;
    cluster
}

async fn restart(cluster: &mut Cluster) {
    for node in &mut cluster.nodes {
        assert!(node.stop(Signal::TERM).status.success());
    }
    cluster.start();
    cluster.settled().await;
}

fn key(number: u64) -> String {
    format!("cams/{number:02}.jpg")
}

fn value(number: u64) -> Bytes {
    Noise::new(number, VALUE_BYTES).into_bytes()
}

/// Changes one bit of a value on the disk of a running node.
fn flip(cluster: &Cluster, node: usize, number: u64) {
    let chunk = value(number).slice(20_000..20_032);
    let files = fs::read_dir(cluster.nodes[node].data_dir().join("state.0")).unwrap();
    let files = files
        .map(|item| item.unwrap().path())
        .filter(|path| path.extension().is_some_and(|kind| kind == "blob"));
    let found = files.filter_map(|path| {
        let at = fs::read(&path).unwrap().windows(chunk.len()).position(|bytes| bytes == chunk)?;
        Some((path, at))
    });
    let (path, at) = found.max().expect("the value is in a file");
    fs::File::options().write(true).open(path).unwrap().write_all_at(&[chunk[0] ^ 1], at as u64).unwrap();
}
