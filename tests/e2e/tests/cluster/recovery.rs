//! The majority is permanently lost. An operator lets one node form a new cluster, and no old member can join
//! it with its old data.

use std::fs;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use client::Source;
use e2e::{
    Cluster, Discovery, Node, client_command, eventually, expect_exit, in_sandbox, output_text, require_root,
};
use rustix::process::Signal;

const BLOB_BYTES: usize = 300_000;
const VALUES: u64 = 50;
const NOBODY: u32 = 65_534;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn recover_from_one_survivor() {
    let mut cluster = Cluster::new("recovery", 3, Discovery::Mdns);
    cluster.start();
    cluster.settled().await;

    let client = cluster.client(Duration::from_secs(20)).await;
    for number in 0..VALUES {
        client.set(format!("key{number}").as_bytes(), format!("value{number}"), None).await.unwrap();
    }
    client.put(b"image", Source::Bytes(vec![7; BLOB_BYTES].into()), None, &mut |_, _| {}).await.unwrap();
    cluster.converged().await;
    let leader = cluster.settled().await;
    let [survivor, lost] = [cluster.followers(leader)[0], cluster.followers(leader)[1]];

    let refused = recover(&cluster, &cluster.nodes[survivor]);
    assert_eq!(refused.status.code(), Some(5), "a majority answers: {}", output_text(&refused));

    // A wrong address, or stopping the node first, does not lead to a second cluster either: the data
    // directory contains the addresses of the others soon after the node has learned them.
    let noted = async || {
        fs::read_to_string(cluster.nodes[survivor].data_dir().join("peers.toml")).unwrap_or_default()
    };
    let others = [leader, lost].map(|index| cluster.nodes[index].port.to_string());
    eventually(60, "it has noted where the others are", noted, |text| {
        others.iter().all(|port| text.contains(port))
    })
    .await;

    cluster.nodes[survivor].stop(Signal::TERM);
    let refused = recover_with(&cluster, &cluster.nodes[survivor], "127.0.0.1:1", cluster.name());
    assert_eq!(
        refused.status.code(),
        Some(5),
        "a majority answers, wherever it is looked for: {}",
        output_text(&refused)
    );
    cluster.nodes[survivor].start();
    cluster.converged().await;

    // One board is lost together with its card. Of the other one, the card survives.
    cluster.nodes[leader].kill();
    fs::remove_dir_all(cluster.nodes[leader].data_dir()).unwrap();
    cluster.nodes[lost].kill();
    // Until the node notices that the leader is gone, it reports that there is one, and recovery is refused.
    let named = async || cluster.kv(survivor).status().await.ok().map(|status| status.leader_id);
    eventually(30, "the survivor misses its leader", named, |leader| *leader == Some(0)).await;
    let running = recover(&cluster, &cluster.nodes[survivor]);
    assert_eq!(running.status.code(), Some(3), "it still runs: {}", output_text(&running));
    assert!(
        output_text(&running).contains("is in use") && !output_text(&running).contains("REACH"),
        "{}",
        output_text(&running)
    );

    assert!(cluster.nodes[survivor].stop(Signal::TERM).status.success());
    let wrong = recover_with(&cluster, &cluster.nodes[survivor], "127.0.0.1:1", "another");
    assert_eq!(wrong.status.code(), Some(2), "{}", output_text(&wrong));
    assert!(
        output_text(&wrong).contains(&format!("(it is called {})", cluster.name())),
        "{}",
        output_text(&wrong)
    );
    let lost_names = [leader, lost].map(|index| cluster.nodes[index].name.as_str());
    for part in
        [&["this machine (stopped)", "Data that only these nodes hold is lost"][..], &lost_names].concat()
    {
        assert!(output_text(&wrong).contains(part), "{part}: {}", output_text(&wrong));
    }
    let kept = &cluster.nodes[survivor].name;
    assert!(
        output_text(&wrong).lines().all(|line| !line.starts_with("Data that only") || !line.contains(kept)),
        "{}",
        output_text(&wrong)
    );

    let recovered = recover(&cluster, &cluster.nodes[survivor]);
    assert_eq!(recovered.status.code(), Some(0), "{}", output_text(&recovered));

    cluster.nodes[survivor].start();
    let kv = cluster.kv(survivor);
    eventually(
        30,
        "the survivor serves alone",
        async || kv.set(b"after", "alone").await.is_ok(),
        |served| *served,
    )
    .await;
    for number in 0..VALUES {
        let value = kv.get(format!("key{number}").as_bytes()).await.unwrap();
        assert_eq!(value.as_deref(), Some(format!("value{number}").as_bytes()));
    }

    cluster.nodes[lost].start();
    tokio::time::sleep(Duration::from_secs(2)).await;
    let alone = kv.status().await.unwrap();
    assert_eq!(alone.members.len(), 1, "{:?}", alone.members);
    assert!(cluster.kv(lost).set(b"old", "world").await.is_err(), "one of three decides nothing");

    // The other boards join as new nodes.
    cluster.nodes[lost].stop(Signal::TERM);
    fs::remove_dir_all(cluster.nodes[lost].data_dir()).unwrap();
    for index in [leader, lost] {
        // A node that is configured to form a cluster with the old members would wait for them.
        cluster.nodes[index].args =
            vec!["--cluster".into(), cluster.name().into(), "--interface".into(), "lo".into()];
        cluster.nodes[index].start();
        let id = cluster.wait_pending(index).await;
        cluster.cli(&["member", "add", &format!("{id:016x}")], 0);
    }
    cluster.cli(&["wait", "--healthy"], 0);
    cluster.converged().await;
    cluster.assert_no_panics();
}

/// Root recovers files that belong to another user, as on a board where the service has its own user.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn recovery_keeps_file_owner() {
    require_root();
    let mut cluster = Cluster::new("owner", 1, Discovery::Alone);
    cluster.start();
    cluster.settled().await;
    cluster.nodes[0].kill();

    let data = cluster.nodes[0].data_dir().to_owned();
    each_below(&data, &mut |path| lchown(path, Some(NOBODY), Some(NOBODY)).unwrap());
    let recovered = recover(&cluster, &cluster.nodes[0]);
    assert_eq!(recovered.status.code(), Some(0), "{}", output_text(&recovered));
    each_below(&data, &mut |path| {
        assert_eq!(path.symlink_metadata().unwrap().uid(), NOBODY, "{}", path.display())
    });
}

#[test]
#[ignore = "end-to-end"]
fn recovery_on_a_full_disk() {
    in_sandbox(async || {
        let mut cluster = Cluster::new("recover-full", 1, Discovery::Alone);
        let data = cluster.nodes[0].data_dir().to_owned();
        fs::create_dir_all(&data).unwrap();
        let mount =
            Command::new("mount").args(["-t", "tmpfs", "-o", "size=128m", "tmpfs"]).arg(&data).status();
        assert!(mount.unwrap().success());

        cluster.start();
        cluster.cli(&["--timeout", "60s", "set", "door", "open"], 0);
        eventually(30, "it has its reserve", async || data.join("reserve").exists(), |exists| *exists).await;
        cluster.nodes[0].stop(Signal::TERM);
        fs::write(data.join("filler"), vec![0; 128 << 20]).unwrap_err();

        let recovered = recover(&cluster, &cluster.nodes[0]);
        assert_eq!(recovered.status.code(), Some(0), "{}", output_text(&recovered));
        cluster.nodes[0].start();
        cluster.cli(&["--timeout", "60s", "get", "door"], 0);

        cluster.nodes[0].kill();
        assert!(Command::new("umount").arg(&data).status().unwrap().success());
    });
}

/// RocksDB takes the tables that its manifest no longer lists for leftovers.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn start_keeps_the_tables_of_an_outdated_manifest() {
    let mut cluster = Cluster::new("old-manifest", 1, Discovery::Alone);
    cluster.start();
    cluster.settled().await;
    let data = cluster.nodes[0].data_dir().to_owned();
    let manifest =
        data.join("state.0").join(fs::read_to_string(data.join("state.0/CURRENT")).unwrap().trim());
    let outdated = fs::read(&manifest).unwrap();

    cluster.cli(&["set", "door", "open"], 0);
    cluster.cli(&["compact"], 0);
    cluster.nodes[0].stop(Signal::TERM);
    fs::write(manifest, outdated).unwrap();
    let count_tables = || {
        let mut count = 0;
        each_below(&data, &mut |path| count += usize::from(path.extension() == Some("sst".as_ref())));
        count
    };
    let before = count_tables();

    cluster.nodes[0].start();
    cluster.nodes[0].logged("the disk has lost data", 60).await;
    assert!(before > 0 && count_tables() == before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn majority_is_found_without_remembered_addresses() {
    let mut cluster = Cluster::closed_of_three("recover-no-peers").await;
    cluster.converged().await;
    let leader = cluster.settled().await;
    let stopped = cluster.followers(leader)[0];
    cluster.nodes[stopped].stop(Signal::TERM);

    // The damage adds up, so the second attempt has neither addresses nor credentials.
    for (file, reason) in [("peers.toml", "has a leader"), ("papers.toml", "turns this machine away")] {
        let data_dir = cluster.nodes[stopped].data_dir();
        fs::write(data_dir.join(file), "").unwrap();

        // A new home has no login and no cached addresses.
        let home = cluster.path().join(format!("home-{file}"));
        fs::create_dir(&home).unwrap();
        let args = ["--addr", "127.0.0.1:1", "cluster", "recover", "--accept-loss", "--yes", cluster.name()];
        let output = client_command(&home, &args).arg("--data-dir").arg(data_dir).output().unwrap();

        let refusal = expect_exit(&output, 5);
        assert!(refusal.contains(reason), "{file}: {refusal}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn majority_is_found_at_the_configured_peers() {
    let mut cluster = Cluster::of_three("recover-configured").await;
    cluster.converged().await;
    let leader = cluster.settled().await;
    let stopped = cluster.followers(leader)[0];
    let peers_file = cluster.nodes[stopped].data_dir().join("peers.toml");
    e2e::eventually(30, "the addresses are saved", async || peers_file.exists(), |exists| *exists).await;
    cluster.nodes[stopped].stop(Signal::TERM);
    let data_dir = cluster.nodes[stopped].data_dir();
    fs::remove_file(peers_file).unwrap();

    let args = ["cluster", "recover", "--accept-loss", "--yes", cluster.name()];
    let mut recover = client_command(cluster.path(), &args);
    recover.arg("--data-dir").arg(data_dir);
    let refusal = expect_exit(&recover.output().unwrap(), 5);
    assert!(refusal.contains("may still be running"), "{refusal}");

    recover.env("RUSTY_KV_CLUSTER_PEERS", cluster.addresses());
    let refusal = expect_exit(&recover.output().unwrap(), 5);
    assert!(refusal.contains("has a leader"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn missing_file_of_the_latest_write_is_named() {
    let mut cluster = Cluster::new("recover-latest", 1, Discovery::Alone);
    cluster.start();
    cluster.settled().await;
    let picture = cluster.path().join("picture");
    fs::write(&picture, vec![7; BLOB_BYTES]).unwrap();
    cluster.cli(&["upload", "newest", picture.to_str().unwrap()], 0);
    cluster.nodes[0].kill();

    // With a wrong name, the command only reports.
    let node = &cluster.nodes[0];
    let report = || expect_exit(&recover_with(&cluster, node, &node.address(), "wrong"), 2);
    assert!(!report().contains("Lost:"));
    fs::remove_file(node.blob_file(&client::hash_of(fs::File::open(picture).unwrap()).unwrap())).unwrap();
    let report = report();
    assert!(report.contains("1 large files") && report.matches("Lost:").count() == 1, "{report}");
}

fn each_below(path: &Path, work: &mut dyn FnMut(&Path)) {
    work(path);
    for entry in fs::read_dir(path).into_iter().flatten() {
        each_below(&entry.unwrap().path(), work);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn removed_node_is_not_among_the_lost() {
    let mut cluster = Cluster::of_three("recover-removed").await;
    let [kept, removed] = [1, 2].map(|index| cluster.nodes[index].name.clone());
    let file = cluster.nodes[0].data_dir().join("peers.toml");
    let remembered = async || fs::read_to_string(&file).unwrap_or_default();
    eventually(30, "it is remembered", remembered, |text| text.contains(&removed)).await;

    cluster.nodes[2].kill();
    cluster.cli(&["member", "remove", &removed, "--yes"], 0);
    eventually(30, "it is forgotten", remembered, |text| !text.contains(&removed)).await;

    cluster.nodes[..2].iter_mut().for_each(Node::kill);
    let printed = output_text(&recover(&cluster, &cluster.nodes[0]));
    assert!(printed.contains(&format!("acknowledged or not: {kept}\n")), "{printed}");
}

fn recover(cluster: &Cluster, node: &Node) -> Output {
    recover_with(cluster, node, &cluster.addresses(), cluster.name())
}

fn recover_with(cluster: &Cluster, node: &Node, addresses: &str, name: &str) -> Output {
    let data_dir = node.data_dir().to_string_lossy().into_owned();
    let mut command = client_command(cluster.path(), &[]);
    command.args(["--addr", addresses, "--timeout", "5s", "cluster", "recover", "--accept-loss"]);
    command.args(["--yes", name, "--data-dir", &data_dir]);
    command.env("RUSTY_KV_CLUSTER_NAME", cluster.name());
    command.output().expect("the client runs")
}
