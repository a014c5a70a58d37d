//! Uploading and downloading folders with one command each. The command is interrupted and the leader dies,
//! and repeating it resumes the transfer.

use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::time::Duration;

use e2e::{Cluster, Discovery, eventually, files_below};
use rustix::process::Signal;

use super::cli::User;
use crate::http::files::{assert_same, write};

const PICTURES: u64 = 1_200;
/// The number of files after which a transfer is interrupted.
const SOME: usize = 200;
const ABSENCE: Duration = Duration::from_secs(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn interrupted_transfers_resume() {
    let mut cluster = Cluster::new("pictures-many", 3, Discovery::Peers).formed().await;
    let home = cluster.path().join("user");
    let photos = home.join("photos");
    for seed in 0..PICTURES {
        write(&photos.join(name(seed)), seed, 1 + seed * 1_709 % 400_000);
    }
    let user = User::of(&cluster, &home);
    cluster.command(&["bucket", "create", "cams"]);

    // The first upload is killed in the middle, and the leader dies during the second.
    let upload = ["upload", "photos/", "--to", "cams/holiday/"];
    let first = user.start(&upload);
    eventually(60, "some pictures are stored", async || user.count("cams/"), |count| *count >= SOME).await;
    first.signal(Signal::KILL);
    assert!(!first.end().status.success(), "it ended before it could be interrupted");

    let second = user.start(&upload);
    let leader = cluster.settled().await;
    cluster.nodes[leader].kill();
    tokio::time::sleep(ABSENCE).await;
    cluster.nodes[leader].start();
    let output = second.end().assert_success().err;
    println!("{output}");
    assert!(output.contains(" unchanged"), "it began from the start: {output}");
    assert_eq!(user.count("cams/holiday/"), PICTURES as usize);

    let unchanged = format!("{PICTURES} unchanged");
    let output = user.run_ok(&upload).err;
    assert!(output.contains(&unchanged), "{output}");

    let download = ["download", "cams/holiday/", "back"];
    let first = user.start(&download);
    eventually(
        60,
        "some pictures are there",
        async || files_below(&home.join("back")).len(),
        |count| *count >= SOME,
    )
    .await;
    first.signal(Signal::INT);
    let output = first.end();
    assert_eq!(output.status.signal(), Some(Signal::INT.as_raw()), "{output:?}");

    let output = user.run_ok(&download).err;
    println!("{output}");
    assert!(output.contains(" unchanged"), "it began from the start: {output}");
    assert_same(&home.join("back"), &photos);
    let output = user.run_ok(&download).err;
    assert!(output.contains(&unchanged), "{output}");

    // `sync --delete` carries over changed, new and deleted files.
    write(&photos.join(name(1)), PICTURES, 70_000);
    write(&photos.join("new folder/a new one.jpg"), PICTURES + 1, 90_000);
    fs::remove_dir_all(photos.join("day 3")).unwrap();
    user.run_ok(&["sync", "photos", "cams/holiday/", "--delete"]);
    user.run_ok(&["download", "cams/holiday/", "mirror"]);
    assert_same(&home.join("mirror"), &photos);
    cluster.converged().await;
    cluster.assert_no_panics();
}

fn name(seed: u64) -> String {
    format!("day {}/Köln & more {seed:05}.jpg", seed % 12)
}
