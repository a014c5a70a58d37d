//! Values of 4 to 64 KiB that disks have damaged. They are in the database, and are served and repaired one by one.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use bytes::Bytes;
use e2e::{Cluster, Discovery, Noise, eventually};
use rustix::process::Signal;

use crate::keys::ready_client;

const VALUES: u64 = 30;
const VALUE_BYTES: u64 = 40_000;
const MIDDLE: usize = VALUE_BYTES as usize / 2;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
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
#[ignore = "end-to-end"]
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

    // No node could apply an entry that reads the lost value, so no such entry is appended.
    cluster.cli(&["bucket", "create", "cams"], 0);
    for verb in ["copy", "move"] {
        assert!(!cluster.command(&["--timeout", "5s", verb, &key(7), "cams/other.jpg"]).status.success());
        cluster.cli(&["set", "served", "1"], 0);
    }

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

    // The lost versions are in the trash now.
    cluster.cli(&["trash", "empty", "cams/", "--yes"], 0);
    assert_eq!(cluster.cli(&["scrub"], 0).matches("all intact").count(), 3);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn shared_values_are_repaired() {
    let mut cluster = filled("small-values-shared").await;
    cluster.cli(&["bucket", "create", "cams"], 0);
    cluster.cli(&["bucket", "create", "kept"], 0);

    cluster.cli(&["move", &key(0), "cams/moved.jpg"], 0);
    cluster.cli(&["move", &key(1), "kept/moved.jpg"], 0);
    cluster.cli(&["copy", &key(2), "kept/copied.jpg"], 0);
    cluster.cli(&["delete", &key(3)], 0);
    cluster.cli(&["trash", "restore", &key(3)], 0);
    cluster.cli(&["delete", &key(4)], 0);
    // Only a trash entry of another key than the original one holds this value.
    cluster.cli(&["move", &key(5), "kept/trashed.jpg"], 0);
    cluster.cli(&["delete", "kept/trashed.jpg"], 0);
    cluster.cli(&["trash", "empty", &key(5), "--yes"], 0);

    let holders =
        ["cams/moved.jpg", "kept/moved.jpg", "kept/copied.jpg", &key(3), &key(4), "kept/trashed.jpg"];
    let numbers = 0..holders.len() as u64;
    cluster.converged().await;
    restart(&mut cluster).await;
    for number in numbers.clone() {
        assert_eq!(places_of(&cluster, 0, number).len(), 1, "value {number} is stored once");
    }

    // The last node can only get copies that were repaired themselves.
    for node in 0..3 {
        numbers.clone().for_each(|number| flip(&cluster, node, number));
        let printed = cluster.cli(&["scrub"], 0);
        assert!(printed.contains(&format!("{} damaged and repaired", holders.len())), "{printed}");
    }

    // A restore and a reader meet damage before any scrub does.
    numbers.for_each(|number| flip(&cluster, number as usize % 3, number));
    cluster.cli(&["trash", "restore", &key(4)], 0);
    cluster.cli(&["trash", "restore", "kept/trashed.jpg"], 0);
    for node in 0..3 {
        for (number, holder) in (0..).zip(holders) {
            assert!(
                cluster.kv(node).get(holder.as_bytes()).await.unwrap() == Some(value(number)),
                "{holder}"
            );
        }
    }

    cluster.cli(&["scrub"], 0);
    cluster.converged().await;
    assert!(cluster.nodes.iter().all(|node| node.count_logged("database on this disk is damaged") == 0));
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn lost_shared_value_is_named_by_a_key_that_holds_it() {
    let cluster = filled("small-values-shared-lost").await;
    cluster.cli(&["bucket", "create", "cams"], 0);
    cluster.cli(&["bucket", "create", "kept", "--trash", "off"], 0);
    cluster.cli(&["copy", &key(7), "kept/copy.jpg"], 0);
    cluster.cli(&["copy", &key(7), "kept/other.jpg"], 0);
    cluster.cli(&["move", "kept/other.jpg", "kept/moved.jpg"], 0);
    cluster.converged().await;

    (0..3).for_each(|node| flip(&cluster, node, 7));
    assert!(cluster.cli(&["scrub"], 6).contains(&key(7)));

    cluster.cli(&["delete", &key(7)], 0);
    wait_until_status_names(&cluster, "kept/copy.jpg", &key(7)).await;
    cluster.cli(&["set", "kept/copy.jpg", "replaced"], 0);
    wait_until_status_names(&cluster, "kept/moved.jpg", "kept/copy.jpg").await;

    // From here on, only the trash holds the value.
    cluster.cli(&["delete", "kept/moved.jpg"], 0);
    cluster.converged().await;
    let printed = cluster.cli(&["scrub"], 6);
    assert!(printed.contains(&key(7)) && !printed.contains("kept/"), "{printed}");
    cluster.cli(&["trash", "empty", &key(7), "--yes"], 0);
    cluster.converged().await;
    assert_eq!(cluster.cli(&["scrub"], 0).matches("all intact").count(), 3);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn apply_gets_a_damaged_source_that_the_peers_have_moved() {
    let mut cluster = filled("small-values-moved").await;
    let late = cluster.followers(cluster.settled().await)[0];
    assert!(cluster.nodes[late].stop(Signal::TERM).status.success());

    flip(&cluster, late, 7);
    cluster.cli(&["bucket", "create", "kept"], 0);
    cluster.cli(&["set", "before", "1"], 0);
    cluster.cli(&["move", &key(7), "kept/7.jpg"], 0);

    // Within a bucket, a move is one entry.
    flip(&cluster, late, 8);
    cluster.cli(&["bucket", "create", "cams"], 0);
    cluster.cli(&["move", &key(8), "cams/moved.jpg"], 0);

    cluster.nodes[late].start();
    cluster.converged().await;
    assert!(cluster.kv(late).get(b"cams/moved.jpg").await.unwrap() == Some(value(8)));
    assert!(cluster.kv(late).get(b"kept/7.jpg").await.unwrap() == Some(value(7)));
    assert_eq!(cluster.nodes[late].count_logged("database on this disk is damaged"), 0);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn blocked_node_stays_up_until_the_others_can_spare_it() {
    let mut cluster = filled("small-values-blocked").await;
    let leader = cluster.settled().await;
    let late = cluster.followers(leader)[0];
    assert!(cluster.nodes[late].stop(Signal::TERM).status.success());

    flip(&cluster, late, 7);
    cluster.cli(&["bucket", "create", "kept", "--trash", "off"], 0);
    cluster.cli(&["move", &key(7), "kept/7.jpg"], 0);
    cluster.cli(&["delete", "kept/7.jpg"], 0);
    let other = cluster.followers(leader)[1];
    cluster.nodes[other].kill();

    cluster.nodes[late].start();
    cluster.nodes[late].logged("goes on with a damaged database for now", 90).await;

    // After a restart, too, the node must go on instead of waiting for a state that no peer can give.
    cluster.nodes[late].kill();
    cluster.nodes[late].start();
    eventually(
        60,
        "it is back",
        async || cluster.nodes[late].count_logged("member of a cluster"),
        |n| *n == 4,
    )
    .await;
    assert_eq!(cluster.nodes[late].count_logged("the log is sound"), 0);

    cluster.nodes[other].start();
    let late_node = std::cell::RefCell::new(&mut cluster.nodes[late]);
    eventually(90, "it exits", async || late_node.borrow_mut().ended(), Option::is_some).await;
    cluster.nodes[late].start();
    cluster.nodes[late].logged("fetched a new copy of the state", 90).await;
    cluster.converged().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn single_node_replays_its_log_past_a_lost_source() {
    let mut cluster = fill(Cluster::new("small-values-alone", 1, Discovery::Alone).formed().await).await;
    cluster.cli(&["bucket", "create", "kept"], 0);
    cluster.cli(&["copy", &key(7), "kept/7.jpg"], 0);
    cluster.cli(&["copy", &key(8), "kept/8.jpg"], 0);

    cluster.nodes[0].kill();
    flip(&cluster, 0, 7);
    cluster.start();

    cluster.nodes[0].logged("its copy or move has no effect", 60).await;
    cluster.settled().await;
    assert!(cluster.kv(0).get(b"kept/8.jpg").await.unwrap() == Some(value(8)));
    assert!(cluster.kv(0).get(b"kept/7.jpg").await.unwrap().is_none());
    assert!(cluster.cli(&["scrub"], 6).contains(&key(7)));
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn deleted_value_file_is_restored_unasked() {
    let mut cluster = filled("small-values-deleted").await;
    assert!(cluster.nodes[0].stop(Signal::TERM).status.success());
    value_files(&cluster, 0).for_each(|path| fs::remove_file(path).unwrap());
    cluster.nodes[0].start();
    cluster.nodes[0].logged("are repaired from other nodes", 60).await;
    cluster.settled().await;
    cluster.cli(&["scrub"], 0);
    assert_eq!(cluster.nodes[0].count_logged("database on this disk is damaged"), 0);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn archive_names_a_lost_value() {
    let cluster =
        fill(Cluster::new("small-values-zip", 1, Discovery::Alone).serving_http().formed().await).await;
    flip(&cluster, 0, 7);
    cluster.bucket("cams").await;
    let endpoint = cluster.endpoints(&cluster.access_key("phone", &[]).await).remove(0);
    let request = endpoint.request("GET", "-/download").query("in", "cams/").with_password(&endpoint.key);
    let archive = request.send().await.unwrap().expect("200").body;
    assert_eq!(archive.len() as u64 / VALUE_BYTES, VALUES - 1);
    assert!(String::from_utf8_lossy(&archive).contains(&format!("intact copy:\n\n{}\n", key(7))));
    cluster.assert_no_panics();
}

async fn filled(test: &str) -> Cluster {
    fill(Cluster::of_three(test).await).await
}

async fn fill(mut cluster: Cluster) -> Cluster {
    let client = ready_client(&cluster).await;
    for number in 0..VALUES {
        Noise::new(number, VALUE_BYTES).store(&client, &key(number)).await;
    }
    cluster.converged().await;
    // The database has the values in its value files only after a restart.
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

async fn wait_until_status_names(cluster: &Cluster, key: &str, former_key: &str) {
    let status = async || String::from_utf8(cluster.command(&["status"]).stdout).unwrap();
    let is_current = |printed: &String| printed.contains(key) && !printed.contains(former_key);
    eventually(60, "status names a key that holds the value", status, is_current).await;
}

fn key(number: u64) -> String {
    format!("cams/{number:02}.jpg")
}

fn value(number: u64) -> Bytes {
    Noise::new(number, VALUE_BYTES).into_bytes()
}

fn value_files(cluster: &Cluster, node: usize) -> impl Iterator<Item = PathBuf> {
    let files = fs::read_dir(cluster.nodes[node].data_dir().join("state.0")).unwrap();
    files.map(|item| item.unwrap().path()).filter(|path| path.extension().is_some_and(|kind| kind == "blob"))
}

/// The files that have an intact copy of a value, each with an offset in the middle of it.
fn places_of(cluster: &Cluster, node: usize, number: u64) -> Vec<(PathBuf, usize)> {
    let chunk = value(number).slice(MIDDLE..MIDDLE + 32);
    let found = value_files(cluster, node).filter_map(|path| {
        let at = fs::read(&path).unwrap().windows(chunk.len()).position(|bytes| bytes == chunk)?;
        Some((path, at))
    });
    found.collect()
}

/// Changes one bit of a value on the disk of a node, which may be running.
fn flip(cluster: &Cluster, node: usize, number: u64) {
    let (path, at) = places_of(cluster, node, number).into_iter().max().expect("the value is in a file");
    let flipped = value(number)[MIDDLE] ^ 1;
    fs::File::options().write(true).open(path).unwrap().write_all_at(&[flipped], at as u64).unwrap();
}
