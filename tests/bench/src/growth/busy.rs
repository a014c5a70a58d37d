//! Measures a node's peak memory while cameras write, retention deletes, the web page is open and a backup
//! runs.
//!
//! `--only million` first stores a million pictures of 400 bytes, which a setting for tests turns into blobs,
//! and restarts the node. For 150 s, cameras then upload up to 50 pictures a second, the full bucket deletes
//! its oldest ones, a browser loads the newest day with its thumbnails every second, and a backup runs until
//! it is cut off. The result is the node's peak resident size.

use std::time::{Duration, Instant};

use e2e::{
    Memory, client_command, files_below,
    web::{Connection, Endpoint},
};
use tokio::time::sleep;

use super::{
    Background,
    camera_node::CameraNode,
    cameras::{self, BUCKET},
    ms,
    page::Page,
    percentile,
};
use crate::Table;

/// The pause between two uploads, whichever camera they are from.
const CAMERA_PAUSE: Duration = Duration::from_millis(20);
/// Every nth picture is a large photograph, for which retention deletes hundreds of tiny ones. The number is
/// odd, so that the cameras take turns.
const PHOTOGRAPH_EVERY: u64 = 101;
const PAGE_PAUSE: Duration = Duration::from_secs(1);
const BACKUP_POLL: Duration = Duration::from_millis(200);

/// Starts the node, keeps it busy for `time`, stops it, and prints the results. The last backup is cut off.
pub async fn measure(node: &mut CameraNode, time: Duration) {
    // Collections happen during the run, but not so often that their flushes keep the write buffer empty.
    node.start(&[("RUSTY_KV_LIMITS_COLLECT_MINUTES", "1")]);
    node.add_picture().await;

    // Limit the bucket to its present size, so that retention has to make room for each upload.
    let before = node.bucket().await;
    node.cluster.cli(&["bucket", "set", BUCKET, "--max", &format!("{}B", before.bytes), "--yes"], 0);

    let end = Instant::now() + time;
    let (mut uploads, thumbnails, backups) =
        tokio::join!(upload_pictures(node, end), browse(&node.endpoint, end), back_up(node, end));
    node.next += uploads.len() as u64;

    let memory = node.process().memory();
    let deleted = node.bucket().await.deleted_objects - before.deleted_objects;
    node.stop();
    assert!(deleted > 0, "retention has deleted nothing");

    println!(
        "\nall at once, from a start with {} blobs; the backup is cut off after {} s",
        before.objects,
        time.as_secs()
    );
    let megabytes = |bytes: u64| bytes as f64 / 1e6;
    let mut table = Table::new("rusty-kv", "-");
    table.add("peak resident memory of the node, MB", megabytes(memory.peak), None);
    for (what, value) in [
        ("  at the end, MB", megabytes(memory.resident)),
        ("pictures uploaded", uploads.len() as f64),
        ("  p99 ms", ms(percentile(&mut uploads, 99))),
        ("pictures deleted by retention", deleted as f64),
        ("thumbnails shown", thumbnails as f64),
        ("backups completed", backups.completed as f64),
        ("  files that backups wrote", backups.files as f64),
        ("  peak memory of the command, MB", megabytes(backups.peak_bytes)),
    ] {
        table.add(what, value, None);
    }
    table.print();
}

/// Uploads pictures until `end`, and returns the latency of each upload.
async fn upload_pictures(node: &CameraNode, end: Instant) -> Vec<Duration> {
    let mut connection = Connection::default();
    let mut latencies = Vec::new();
    for number in (node.next..).take_while(|_| Instant::now() < end) {
        let picture = match number % PHOTOGRAPH_EVERY {
            0 => cameras::photograph(number),
            _ => cameras::picture(number, node.picture_bytes),
        };

        let started_at = Instant::now();
        cameras::upload(&node.endpoint, &mut connection, number, picture).await;
        latencies.push(started_at.elapsed());
        sleep(CAMERA_PAUSE).await;
    }
    latencies
}

/// Browses from the start page to the newest day, repeatedly until `end`. Returns the number of thumbnails
/// fetched.
async fn browse(endpoint: &Endpoint, end: Instant) -> usize {
    let mut page = Page::log_in(endpoint).await;
    let mut thumbnails = 0;
    while Instant::now() < end {
        let mut files = page.first_view().await;
        let day = page.days().await;
        files.extend(page.day_view(day).await);
        page.thumbnails(&files).await;
        thumbnails += files.len();
        sleep(PAGE_PAUSE).await;
    }
    thumbnails
}

#[derive(Default)]
struct Backups {
    completed: u64,
    /// The number of files in the backup directory at the end.
    files: usize,
    /// The highest peak memory seen of any backup command.
    peak_bytes: u64,
}

/// Runs one backup after another into the same directory, and kills the one that is running at `end`.
async fn back_up(node: &CameraNode, end: Instant) -> Backups {
    let home = node.cluster.path();
    let address = node.cluster.addresses();
    let start = || Background::start(client_command(home, &["--addr", &address, "-q", "backup", "backup"]));

    let mut backup = start();
    let mut backups = Backups::default();
    while Instant::now() < end {
        if let Some(memory) = Memory::if_running(backup.0.id()) {
            backups.peak_bytes = backups.peak_bytes.max(memory.peak);
        }
        sleep(BACKUP_POLL).await;
        if backup.is_done() {
            backups.completed += 1;
            backup = start();
        }
    }
    drop(backup);

    // Count the files on another thread, because blocking this one would delay the last upload.
    let dir = home.join("backup");
    let files = tokio::task::spawn_blocking(move || files_below(&dir).len());
    Backups { files: files.await.expect("counting does not panic"), ..backups }
}
