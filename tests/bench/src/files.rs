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
const PICTURE_MIN_BYTES: u64 = 200_000;
const PICTURE_MAX_BYTES: u64 = 600_000;
/// The number of nodes, each of which stores a copy.
const COPIES: u64 = 3;
/// The source folder, in the user's home.
const PHOTOS: &str = "photos";

/// Runs the benchmark and prints its table. Needs 36 GB of disk space.
pub async fn files() {
    let cluster =
        Cluster::new("bench-files", COPIES as usize, Discovery::Peers).with_usual_marks().formed().await;
    let home = cluster.path().join("user");
    let bytes = write_pictures(&home.join(PHOTOS));
    println!("{PICTURES} pictures, {} MB", bytes / 1_000_000);

    let all_copies_time =
        timed(&home, || (0..COPIES).for_each(|copy| copy_photos(&home, &format!("copy {copy}"))));
    // The copies stay: for minutes after thousands of files were deleted, ext4 takes longer to make new ones.

    let addresses = cluster.addresses();
    let time_client =
        |args: &[&str]| timed(&home, || drop(client_ok(&home, &[&["--addr", &addresses], args].concat())));
    let upload = ["upload", "photos/", "--to", "photos/"];
    let upload_time = time_client(&upload);
    cluster.blobs_replicated(REPLICATION_LIMIT_S).await;
    let second_upload_time = time_client(&upload);

    let one_copy_time = timed(&home, || copy_photos(&home, "copy"));
    let download = ["download", "photos/", "back"];
    let download_time = time_client(&download);
    let second_download_time = time_client(&download);

    let diff_status =
        Command::new("diff").args(["--recursive", "--brief", PHOTOS, "back"]).current_dir(&home).status();
    assert!(diff_status.is_ok_and(|status| status.success()), "other files came back");

    let speed = |took: Duration| bytes as f64 / 1e6 / took.as_secs_f64();
    let mut table = Table::new("rusty-kv", "cp -r, sync");
    table.add("10,000 pictures stored three times, MB/s", speed(upload_time), Some(speed(all_copies_time)));
    table.add("  the same command again, s", second_upload_time.as_secs_f64(), None);
    table.add("10,000 pictures fetched, MB/s", speed(download_time), Some(speed(one_copy_time)));
    table.add("  the same command again, s", second_download_time.as_secs_f64(), None);
    table.print();
}

/// Writes and syncs the source pictures below `folder`, and returns their total size in bytes.
fn write_pictures(folder: &Path) -> u64 {
    let mut bytes = 0;
    for number in 0..PICTURES {
        let folder = folder.join(format!("day {}", number % FOLDERS));
        let size = PICTURE_MIN_BYTES + number * 7_919 % (PICTURE_MAX_BYTES - PICTURE_MIN_BYTES);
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
    let cp_status =
        Command::new("cp").args(["--recursive", "--reflink=never", PHOTOS, to]).current_dir(home).status();
    assert!(cp_status.is_ok_and(|status| status.success()), "cp failed");
}

/// Returns how long it takes to run `work` and then to sync the file system of `folder`.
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
