//! rclone keeps a folder in the cluster up to date, with the times of its files.

use std::fs;
use std::time::Duration;

use e2e::web::{AccessKey, Program};
use e2e::{Cluster, Discovery};

use super::failover::{beside, survives_leader_kill};
use super::files::{assert_same, date, dates, write};

const SMALL_FILES: u64 = 60;
/// By then rclone has started to copy.
const BEGINNING: Duration = Duration::from_secs(1);
/// Flags that make rclone upload files above 5 MiB in parts. It then compares them by a hash that it stores
/// with each upload.
const IN_PARTS: [&str; 2] = ["--s3-upload-cutoff=5M", "--s3-chunk-size=5M"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn sync_survives_leader_kill() {
    let mut cluster = Cluster::new("http-rclone", 3, Discovery::Peers).serving_http().formed().await;
    let home = cluster.path().join("user");
    let source = home.join("photos");
    for seed in 0..SMALL_FILES {
        write(&source.join(name(seed)), seed, 1 + seed * 2_003);
        date(&source.join(name(seed)), seed);
    }
    write(&source.join("film.mp4"), 1_000, 20_000_000);
    date(&source.join("film.mp4"), 1_000);

    let rclone = Program::find("rclone", &home);
    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("photos").await;

    // The providers differ in how rclone lists and in which features it assumes.
    for (turn, provider) in (1..).zip(["Other", "Minio"]) {
        let leader = cluster.settled().await;
        let rclone = configured(&rclone, provider, &beside(&cluster, leader), &key);
        let there = format!("there:photos/{provider}");
        let run = |verb: &str, from: &str, to: &str| {
            let output = rclone.run(&[&[verb, from, to], &IN_PARTS[..]].concat()).assert_success();
            assert!(
                !output.err.contains("ERROR"),
                "{provider}: {verb} worked only when it was repeated: {}",
                output.err
            );
        };
        let is_equal = || {
            run("check", "photos", &there);
            let dry = rclone.run(&["sync", "photos", &there, "--dry-run"]).assert_success();
            assert!(!dry.err.contains("--dry-run"), "{provider}: something is left to do: {}", dry.err);
        };

        let slowly = ["copy", "photos", &there, "--bwlimit=5M"];
        let copying = rclone.start(&[&slowly[..], &IN_PARTS].concat());
        tokio::time::sleep(BEGINNING).await;
        survives_leader_kill(&mut cluster, leader, copying).await;
        is_equal();

        // Two files get new contents, one gets only a new time, and one is deleted.
        write(&source.join("film.mp4"), 1_000 + turn, 20_000_000);
        write(&source.join(name(10 + turn)), 1_000, 2_000);
        date(&source.join(name(20 + turn)), 1_000);
        fs::remove_file(source.join(name(30 + turn))).unwrap();
        run("sync", "photos", &there);
        is_equal();

        let back = format!("back from {provider}");
        run("copy", &there, &back);
        assert_same(&source, &home.join(&back));
        assert_eq!(dates(&home.join(&back)), dates(&source), "{provider}");
        rclone.run_ok(&["purge", &there]);
        assert_eq!(rclone.run_ok(&["lsf", "there:photos"]), "", "{provider}");
    }

    cluster.converged().await;
    cluster.assert_no_panics();
}

/// Returns a file name that has to be escaped in more than one way.
fn name(seed: u64) -> String {
    format!("Köln & more/{}/picture {seed} +1.jpg", seed % 7)
}

/// Returns rclone with the remote `there:` pointing to `endpoint`.
pub fn configured(rclone: &Program, provider: &str, endpoint: &str, key: &AccessKey) -> Program {
    let settings = [
        ("TYPE", "s3"),
        ("PROVIDER", provider),
        ("ENDPOINT", &format!("http://{endpoint}")),
        ("ACCESS_KEY_ID", &key.id),
        ("SECRET_ACCESS_KEY", &key.secret),
    ];
    settings.iter().fold(rclone.clone(), |rclone, (name, value)| {
        rclone.with(&format!("RCLONE_CONFIG_THERE_{name}"), value)
    })
}
