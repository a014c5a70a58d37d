//! Folders full of pictures, stored and fetched by one command each. It is interrupted in the middle, the
//! leader dies, and then it goes on.

use std::fs;
use std::path::Path;
use std::time::Duration;

use e2e::{Cluster, Way, eventually};
use rustix::process::Signal;

use super::cli::User;
use crate::http::files::{assert_same, write};

const PICTURES: u64 = 1_200;
/// Enough are stored or fetched by then for an interruption to be one, and enough are left.
const SOME: usize = 200;
const EXIT_INTERRUPTED: i32 = 130;
const ABSENCE: Duration = Duration::from_secs(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the stage `pictures`"]
async fn interrupted_transfers_resume() {
    let mut cluster = Cluster::new("pictures-many", 3, Way::Peers).formed().await;
    let home = cluster.path().join("user");
    let photos = home.join("photos");
    for seed in 0..PICTURES {
        write(&photos.join(name(seed)), seed, 1 + seed * 1_709 % 400_000);
    }
    let user = User::of(&cluster, &home);
    cluster.command(&["bucket", "create", "cams"]);

    // It is killed in the middle, and the leader dies during the second attempt.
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
    let said = second.end().went_well().err;
    println!("{said}");
    assert!(said.contains(" unchanged"), "it began from the start: {said}");
    assert_eq!(user.count("cams/holiday/"), PICTURES as usize);
    let said = user.looks(&upload);
    assert!(said.contains(&format!("{PICTURES} unchanged")), "{said}");

    let download = ["download", "cams/holiday/", "back"];
    let first = user.start(&download);
    eventually(60, "some pictures are there", async || files(&home.join("back")), |count| *count >= SOME)
        .await;
    first.signal(Signal::INT);
    let said = first.end();
    assert_eq!(said.status.code(), Some(EXIT_INTERRUPTED), "{said:?}");
    let said = user.does(&download).err;
    println!("{said}");
    assert!(said.contains(" unchanged"), "it began from the start: {said}");
    assert_same(&home.join("back"), &photos);
    user.looks(&download);

    // A mirror follows what is changed, what is new and what is gone.
    write(&photos.join(name(1)), PICTURES, 70_000);
    write(&photos.join("new folder/a new one.jpg"), PICTURES + 1, 90_000);
    fs::remove_dir_all(photos.join("day 3")).unwrap();
    user.does(&["sync", "photos", "cams/holiday/", "--delete"]);
    user.does(&["download", "cams/holiday/", "mirror"]);
    assert_same(&home.join("mirror"), &photos);
    cluster.equal().await;
    cluster.assert_no_panics();
}

fn name(seed: u64) -> String {
    format!("day {}/Köln & more {seed:05}.jpg", seed % 12)
}

/// How many files there are in all folders below.
fn files(folder: &Path) -> usize {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| if entry.path().is_dir() { files(&entry.path()) } else { 1 }).sum()
}
