//! `rusty-kv sync --watch` stores each picture that a camera writes to a folder, even across an outage of the
//! cluster.

use std::fs::{self, File};
use std::io::Write;
use std::time::Duration;

use e2e::{Cluster, Discovery, Noise, eventually};
use rustix::process::Signal;

use super::cli::User;
use crate::http::files::{assert_same, write};

/// The time between two pictures.
const PAUSE: Duration = Duration::from_millis(150);
const ABSENCE: Duration = Duration::from_secs(5);
/// A picture is stored soon after it is closed. Files that existed before must first stay unchanged for a
/// while.
const SOON_S: u64 = 10;
/// After an outage, the next attempt may come half a minute later.
const LATER_S: u64 = 40;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn watched_folder_survives_outage() {
    let mut cluster = Cluster::new("pictures-watch", 3, Discovery::Peers).formed().await;
    let home = cluster.path().join("user");
    let folder = home.join("motion");
    write(&folder.join("before.jpg"), 0, 100_000);
    let user = User::of(&cluster, &home);
    let mut watch = user.start(&["sync", "motion", "cams/motion/", "--watch"]);
    let stored = async || user.count("cams/motion/");
    eventually(SOON_S, "what was there before is stored", stored, |count| *count == 1).await;

    // A picture counts once it is complete: when it is closed, or gets its final name.
    let mut open = File::create(folder.join("open.jpg")).unwrap();
    let content = Noise::new(1, 300_000).into_bytes();
    open.write_all(&content[..100_000]).unwrap();
    open.sync_all().unwrap();
    write(&folder.join("later.tmp"), 2, 80_000);
    fs::rename(folder.join("later.tmp"), folder.join("later.jpg")).unwrap();
    eventually(SOON_S, "the renamed one is stored", async || user.has("cams/motion/later.jpg"), |is| *is)
        .await;
    assert_eq!(user.count("cams/motion/"), 2, "something was stored before it was complete");

    open.write_all(&content[100_000..]).unwrap();
    drop(open);
    eventually(SOON_S, "the closed one is stored", async || user.has("cams/motion/open.jpg"), |is| *is).await;

    // The camera keeps writing, into subfolders, while all boards are off.
    for number in 0..20 {
        write(&folder.join(format!("2026-12-20/{number:03}.jpg")), 10 + number, 20_000 * (number + 1));
        if number == 5 {
            cluster.nodes.iter_mut().for_each(|node| node.kill());
        }
        tokio::time::sleep(PAUSE).await;
    }
    tokio::time::sleep(ABSENCE).await;
    assert!(!watch.is_over(), "it gave up: {:?}", watch.end());

    cluster.start();
    cluster.settled().await;
    let all = 3 + 20;
    eventually(LATER_S, "everything is stored", async || user.count("cams/motion/"), |count| *count >= all)
        .await;

    watch.signal(Signal::TERM);
    let output = watch.end().assert_success();
    println!("{}{}", output.out, output.err);
    user.run_ok(&["download", "cams/motion/", "back"]);
    assert_same(&home.join("back"), &folder);
    cluster.converged().await;
    cluster.assert_no_panics();
}
