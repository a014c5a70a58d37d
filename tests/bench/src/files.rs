//! Uploads and downloads ten thousand pictures with one command each, compared with `cp -r` on the same disk.
//! Each command is repeated, to measure a run that has nothing to do.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use e2e::{Cluster, Discovery, Noise, client_ok};

use super::{report::Table, upload::REPLICATION_LIMIT_S};

const PICTURES: u64 = 10_000;
const FOLDERS: u64 = 20;
/// The size range of pictures from a two-megapixel camera.
const LEAST_BYTES: u64 = 200_000;
const MOST_BYTES: u64 = 600_000;
/// The number of nodes, each of which stores a copy.
const COPIES: u64 = 3;
/// The source folder, in the user's home.
const PHOTOS: &str = "photos";

/// Prints what it measures. Needs 36 GB.
pub async fn files() {
    let cluster =
        Cluster::new("bench-files", COPIES as usize, Discovery::Peers).with_usual_marks().formed().await;
    let home = cluster.path().join("user");
    let bytes = write_pictures(&home.join(PHOTOS));
    println!("{PICTURES} pictures, {} MB", bytes / 1_000_000);
    let copied = timed(&home, || (0..COPIES).for_each(|copy| copy_photos(&home, &format!("copy {copy}"))));
    // The copies stay: for minutes after thousands of files were deleted, ext4 takes longer to make new ones.

    let addresses = cluster.addresses();
    let does =
        |args: &[&str]| timed(&home, || drop(client_ok(&home, &[&["--addr", &addresses], args].concat())));
    let upload = ["upload", "photos/", "--to", "photos/"];
    let stored = does(&upload);
    cluster.blobs_replicated(REPLICATION_LIMIT_S).await;
    let stored_again = does(&upload);
    let copied_once = timed(&home, || copy_photos(&home, "copy"));
    let download = ["download", "photos/", "back"];
    let fetched = does(&download);
    let fetched_again = does(&download);
    let compared =
        Command::new("diff").args(["--recursive", "--brief", PHOTOS, "back"]).current_dir(&home).status();
    assert!(compared.is_ok_and(|status| status.success()), "other files came back");

    let speed = |took: Duration| bytes as f64 / 1e6 / took.as_secs_f64();
    let mut table = Table::new("rusty-kv", "cp -r, sync");
    table.add("10,000 pictures stored three times, MB/s", speed(stored), Some(speed(copied)));
    table.add("  the same command again, s", stored_again.as_secs_f64(), None);
    table.add("10,000 pictures fetched, MB/s", speed(fetched), Some(speed(copied_once)));
    table.add("  the same command again, s", fetched_again.as_secs_f64(), None);
    table.print();
}

/// Returns how many bytes they have together.
fn write_pictures(folder: &Path) -> u64 {
    let mut bytes = 0;
    for number in 0..PICTURES {
        let folder = folder.join(format!("day {}", number % FOLDERS));
        let size = LEAST_BYTES + number * 7_919 % (MOST_BYTES - LEAST_BYTES);
        fs::create_dir_all(&folder)
            .and_then(|()| {
                fs::write(folder.join(format!("{number:05}.jpg")), Noise::new(number, size).into_bytes())
            })
            .expect("the scratch directory is writable");
        bytes += size;
    }
    sync(folder);
    bytes
}

fn copy_photos(home: &Path, to: &str) {
    let copied =
        Command::new("cp").args(["--recursive", "--reflink=never", PHOTOS, to]).current_dir(home).status();
    assert!(copied.is_ok_and(|status| status.success()), "cp failed");
}

/// How long something takes until its files are on the disk.
fn timed(folder: &Path, work: impl FnOnce()) -> Duration {
    let start = Instant::now();
    work();
    sync(folder);
    start.elapsed()
}

/// Syncs the file system that holds this folder.
fn sync(folder: &Path) {
    let synced = File::open(folder).and_then(|folder| Ok(rustix::fs::syncfs(folder)?));
    synced.expect("a disk can be synced");
}
