//! The last board of three gives its files back without a quorum, also after a power cut.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use e2e::{Cluster, Node, Noise, eventually, expect_exit};
use proto::v1::{FreezeRequest, Reason, backup_client::BackupClient};
use serde_json::Value as Json;

use crate::keys::{LIMIT_S, ready_client};

/// The number of files that `fill` keeps. It is odd, so that the deleted file is not a blob: collecting a
/// blob would flush the state.
const FILES: u64 = 11;

/// Returns a file's contents. The files with an even seed are large enough to be blobs.
fn contents(seed: u64) -> Noise {
    Noise::new(seed, if seed.is_multiple_of(2) { 300_000 } else { 9_000 })
}

/// Stores the files, and deletes one more.
async fn fill(cluster: &Cluster) {
    let client = ready_client(cluster).await;
    for seed in 0..=FILES {
        contents(seed).store(&client, &format!("cams/{seed}")).await;
    }
    client.delete(format!("cams/{FILES}").as_bytes(), None).await.unwrap();
    cluster.converged().await;
}

fn kill_all_but(cluster: &mut Cluster, survivor: usize) {
    let others = cluster.followers(survivor);
    others.iter().for_each(|other| cluster.nodes[*other].send_kill());
    others.iter().for_each(|other| cluster.nodes[*other].kill());
}

#[track_caller]
fn run(node: &Node, args: &[&str], code: i32) -> String {
    expect_exit(&node.local_cli(args), code)
}

#[track_caller]
fn last_json(node: &Node, args: &[&str], code: i32) -> Json {
    let output = node.local_cli(&[&["-o", "json"], args].concat());
    expect_exit(&output, code);
    serde_json::from_str(String::from_utf8_lossy(&output.stdout).lines().last().unwrap()).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn rebooted_survivor_gives_everything_back() {
    let mut cluster = Cluster::closed_of_three("stale").await;
    let [disk, folder, dated] = ["disk", "folder", "dated"].map(|name| cluster.path().join(name));
    let dir = disk.to_str().unwrap();
    ready_client(&cluster).await;
    run(&cluster.nodes[0], &["backup", dir, "--keep", "1"], 0);

    let mtime = UNIX_EPOCH + Duration::from_secs(1_700_000_000);
    fs::File::create(&dated).unwrap().set_modified(mtime).unwrap();
    run(&cluster.nodes[0], &["upload", "cams/dated", dated.to_str().unwrap()], 0);
    let begun_s = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    fill(&cluster).await;

    let survivor = cluster.followers(cluster.settled().await)[0];
    let revision = cluster.leader_status().await.applied_index;
    kill_all_but(&mut cluster, survivor);
    cluster.nodes[survivor].kill();
    cluster.nodes[survivor].start();
    let node = &cluster.nodes[survivor];
    let status = async || node.kv().status().await.ok().filter(|status| status.last_index > 0);
    let before = eventually(LIMIT_S, "the survivor is up", status, Option::is_some).await.unwrap();
    assert!(before.applied_index + FILES < revision, "the files are only in its log: {before:?}");

    let refused = run(node, &["--timeout", "3s", "download", "cams/1"], 3);
    assert!(refused.contains("download --stale"), "{refused}");
    let download = ["download", "--stale", "cams/", folder.to_str().unwrap()];
    let printed = run(node, &download, 0);
    assert!(printed.contains(&format!("as of revision {}, last written", before.last_index)), "{printed}");
    for seed in 0..FILES {
        assert!(fs::read(folder.join(seed.to_string())).unwrap() == contents(seed).into_bytes(), "{seed}");
    }
    assert_eq!(fs::read_dir(&folder).unwrap().count() as u64, FILES + 1);
    assert_eq!(fs::metadata(folder.join("dated")).unwrap().modified().unwrap(), mtime);
    assert!(node.local_cli(&["download", "--stale", "cams/2", "-"]).stdout == contents(2).into_bytes());
    run(node, &["download", "--stale", "cams/da"], 1);

    let saved = last_json(node, &["backup", "--stale", dir], 0);
    assert_eq!((&saved["number"], &saved["stale"]), (&2.into(), &true.into()), "{saved}");
    assert_eq!(saved["pruned"], Json::Array(Vec::new()));
    assert!(run(node, &["backup", "--list", dir], 0).contains("complete, stale"));

    let manifests = fs::read_dir(disk.join("moments")).unwrap().map(|file| file.unwrap().path());
    let manifest: Json = serde_json::from_slice(&fs::read(manifests.max().unwrap()).unwrap()).unwrap();
    assert_eq!(manifest["format"], 3, "released versions must refuse it");
    assert!(manifest["time_ms"].as_u64().unwrap() / 1_000 >= begun_s, "{manifest}");
    let committed = manifest["stale"]["committed_revision"].as_u64().unwrap();
    assert!((before.applied_index..=before.last_index).contains(&committed), "{manifest}");

    let after = node.kv().status().await.unwrap();
    assert_eq!((after.applied_index, after.last_index), (before.applied_index, before.last_index));

    let new = Cluster::of_three("stale-restore").await;
    ready_client(&new).await;
    assert!(new.cli(&["restore", dir], 0).contains("--number 2"));
    assert_eq!(new.kv(0).digest(b"cams/0").await.unwrap(), None);
    new.cli(&["restore", dir, "--number", "2"], 0);
    for seed in 0..FILES {
        let found = new.kv(0).digest(format!("cams/{seed}").as_bytes()).await.unwrap();
        assert_eq!(found.map(|(_, hash)| hash), Some(contents(seed).hash()), "{seed}");
    }

    // The other boards were only off.
    cluster.followers(survivor).into_iter().for_each(|other| cluster.nodes[other].start());
    cluster.settled().await;
    cluster.converged().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn survivor_names_what_it_lacks() {
    let mut cluster = Cluster::of_three("stale-lacks").await;
    let [disk, folder] = ["disk", "folder"].map(|name| cluster.path().join(name));
    let dir = disk.to_str().unwrap();
    fill(&cluster).await;
    let survivor = cluster.settled().await;

    // Even with a quorum, the cluster does not count a stale backup as its latest backup.
    let before = cluster.leader_status().await;
    run(&cluster.nodes[survivor], &["backup", "--stale", cluster.path().join("early").to_str().unwrap()], 0);
    assert_eq!((before.backup_age_s, cluster.leader_status().await.backup_age_s), (None, None));

    kill_all_but(&mut cluster, survivor);
    let node = &cluster.nodes[survivor];
    fs::remove_file(node.blob_file(&contents(2).hash())).unwrap();
    fs::write(node.blob_file(&contents(4).hash()), contents(6).into_bytes()).unwrap();

    let printed = run(node, &["download", "--stale", "cams/", folder.to_str().unwrap()], 3);
    assert!(
        printed.contains("cams/2 is not fetched") && printed.contains("cams/4 is not fetched"),
        "{printed}"
    );
    assert_eq!(fs::read_dir(&folder).unwrap().count() as u64, FILES - 2);

    let saved = last_json(node, &["backup", "--stale", dir], 6);
    assert_eq!(saved["result"], "incomplete");
    assert_eq!(saved["missing"], serde_json::json!(["cams/2", "cams/4"]));

    // The network never serves a stale read, even in an open cluster.
    assert!(cluster.cli(&["download", "--stale", "cams/1"], 2).contains("not over the network"));
    let refused = BackupClient::new(node.kv().channel()).freeze_stale(FreezeRequest {}).await.unwrap_err();
    assert_eq!(proto::details::read(refused.details()).unwrap().reason(), Reason::LocalOnly);
    cluster.assert_no_panics();
}
