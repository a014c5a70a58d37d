//! restic keeps its backups in the cluster, though the leader dies.

use std::fs;
use std::path::Path;

use e2e::web::Program;
use e2e::{Cluster, Discovery, eventually};

use super::failover::{beside, survives_leader_kill};
use super::files::{assert_same, write};

/// The number of small files in the backup, which also has a few large ones.
const SMALL_FILES: u64 = 3_000;
/// At this rate a backup of 60 MB takes at least six seconds, during which the leader dies.
const UPLOAD_KIB_PER_S: &str = "10000";
/// The size of restic's pack files: small, so that there are many to store while the leader dies.
const PACK_MIB: &str = "4";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn backup_survives_leader_kill() {
    let mut cluster = Cluster::new("http-restic", 3, Discovery::Peers).serving_http().formed().await;
    let home = cluster.path().join("user");
    let source = home.join("photos");
    let restic = Program::find("restic", &home);
    for seed in 0..SMALL_FILES {
        write(&source.join(format!("{}/{seed}.txt", seed / 100)), seed, 1 + seed * 13 % 12_000);
    }
    for seed in 1..=5 {
        write(&source.join(format!("film {seed}.mp4")), SMALL_FILES + seed, 8_400_000);
    }
    let key = cluster.access_key("backup", &["--prefix", "backup"]).await;
    cluster.bucket("backup").await;

    let leader = cluster.settled().await;
    let restic = restic
        .with_key(&key)
        .with("RESTIC_REPOSITORY", &format!("s3:http://{}/backup/pi", beside(&cluster, leader)))
        .with("RESTIC_PASSWORD", "garden");
    restic.run_ok(&["init"]);

    let before = cluster.nodes[leader].blobs().len();
    let limits = ["--limit-upload", UPLOAD_KIB_PER_S, "--pack-size", PACK_MIB];
    let backup = restic.start(&[&["backup", "photos"], &limits[..]].concat());
    let stored = async || cluster.nodes[leader].blobs().len().saturating_sub(before);
    eventually(60, "the first files of the backup are stored", stored, |stored| *stored > 1).await;
    let output = survives_leader_kill(&mut cluster, leader, backup).await;
    println!("{}restic repeated {} calls", output.out, output.err.matches("retrying").count());

    restic.run_ok(&["check", "--read-data"]);
    restore(&restic, &home, "first");

    // The second backup sends only new data, and pruning removes the data that only the first one had.
    fs::remove_file(source.join("film 1.mp4")).unwrap();
    write(&source.join("film 2.mp4"), 1, 8_400_000);
    restic.run_ok(&["backup", "photos"]);
    restic.run_ok(&["forget", "--keep-last", "1", "--prune", "--max-unused", "0"]);
    restic.run_ok(&["check", "--read-data"]);
    restore(&restic, &home, "second");

    cluster.converged().await;
    cluster.assert_no_panics();
}

#[track_caller]
fn restore(restic: &Program, home: &Path, folder: &str) {
    restic.run_ok(&["restore", "latest", "--target", folder]);
    assert_same(&home.join("photos"), &home.join(folder).join("photos"));
}
