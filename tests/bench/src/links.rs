//! Transfers over weak links, beside rclone, which reaches the same kind of node by S3.
//!
//! Each transfer has a LAN of its own, with a laptop and a closed cluster of one node. Its *ideal time* is
//! what its bytes need at the link's full rate.
//!
//! - A folder has as many bytes as its link carries in `--seconds`, in eight large files or in small ones.
//! - `upload` and `download` move both kinds. `restore` and `backup` move the large files, and are compared
//!   with rclone's upload and download. rclone runs with its defaults and without TLS.
//! - A transfer is complete if it succeeds within its time limit, and every file is identical afterwards.
//! - `restore` skips blobs that the node still has, so it is timed after the node has freed them.

use std::time::{Duration, Instant};

use e2e::web::{Program, Running};
use e2e::{Cluster, Lan, SlowLink, compare_dirs, eventually, on_lan, write_noise_files};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::sleep;

use super::report::Table;

const LINKS: [Link; 5] = [
    Link::new("0.5 Mbit/s", 500_000, 480, 0.0),
    Link::new("2 Mbit/s", 2_000_000, 180, 0.0),
    Link::new("2 Mbit/s, 3 s queue", 2_000_000, 3_000, 0.0),
    Link::new("4 Mbit/s, 5 % loss", 4_000_000, 150, 0.05),
    Link { has_drop_outs: true, ..Link::new("2 Mbit/s, drop-outs", 2_000_000, 180, 0.0) },
];
/// Each transfer of rclone, and those of ours that are compared with it.
const COMPARISONS: [(Files, Work, &[Work]); 4] = [
    (Files::Large, Work::RcloneUp, &[Work::Upload, Work::Restore]),
    (Files::Small, Work::RcloneUp, &[Work::Upload]),
    (Files::Large, Work::RcloneDown, &[Work::Download, Work::Backup]),
    (Files::Small, Work::RcloneDown, &[Work::Download]),
];
const LARGE_FILES: u64 = 8;
const SMALL_BYTES: u64 = 50_000;
/// The share of a link's bytes that is not taken by the headers of Ethernet, IP and TCP.
const PAYLOAD_PERCENT: u64 = 96;
const DROP_OUT: Duration = Duration::from_secs(10);
const BETWEEN_DROP_OUTS: Duration = Duration::from_secs(30);
/// A transfer fails if it takes this much longer than twice its ideal time.
const GRACE: Duration = Duration::from_secs(70);
/// How long the node may take to free the deleted files before a restore.
const COLLECTION_S: u64 = 60;
const POLL: Duration = Duration::from_millis(50);

const UPLOAD: &[&str] = &["upload", "card/", "--to", "box/card/"];
const DOWNLOAD: &[&str] = &["download", "box/card/", "copy/box/card/"];
const BACKUP: &[&str] = &["backup", "saved"];

#[derive(Clone, Copy)]
struct Link {
    name: &'static str,
    shape: SlowLink,
    has_drop_outs: bool,
}

impl Link {
    const fn new(name: &'static str, bits_per_second: u32, queue_ms: u64, loss: f64) -> Link {
        let shape = SlowLink { bits_per_second, queue: Duration::from_millis(queue_ms), loss };
        Link { name, shape, has_drop_outs: false }
    }
}

#[derive(Clone, Copy, Debug)]
enum Files {
    Large,
    Small,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Work {
    Upload,
    Download,
    Backup,
    Restore,
    RcloneUp,
    RcloneDown,
}

/// Runs transfers whose ideal time is `seconds`, and prints their table. Returns whether all of ours completed.
pub async fn weak_links(seconds: u64) -> bool {
    let ideal = Duration::from_secs(seconds);
    let mut table = Table::new("rusty-kv", "rclone");
    let (mut complete, mut total) = (0, 0);

    for link in LINKS {
        // The transfers mostly wait, so those of one link run at the same time.
        let runs = COMPARISONS.map(|(files, rclone, ours)| {
            let transfer = |work| Transfer { link, files, work, ideal };
            let ours = ours.iter().map(|work| (transfer(*work).name(), transfer(*work).spawn()));
            (transfer(rclone).spawn(), Vec::from_iter(ours))
        });

        for (rclone, ours) in runs {
            let rclone_s = rclone.await.expect("the transfer can be set up");
            for (name, run) in ours {
                total += 1;
                if let Some(ours_s) = run.await.expect("the transfer can be set up") {
                    complete += 1;
                    table.add(format!("{name}, s"), ours_s, rclone_s);
                }
            }
        }
    }

    table.print();
    println!("{complete} of {total} transfers are complete; the ideal time is {seconds} s");
    complete == total
}

struct Transfer {
    link: Link,
    files: Files,
    work: Work,
    ideal: Duration,
}

impl Transfer {
    fn name(&self) -> String {
        format!("{}: {}", self.link.name, format!("{:?} {:?}", self.work, self.files).to_lowercase())
    }

    /// Runs the transfer on a new LAN, and prints its outcome. The task returns its seconds; `None` if it failed.
    fn spawn(self) -> JoinHandle<Option<f64>> {
        spawn_blocking(move || {
            let outcome = on_lan(1, async |lan| self.measure(&lan).await);
            match &outcome {
                Ok(took) => println!("{}: {took:.1?}", self.name()),
                Err(reason) => println!("{}: FAILS: {reason}", self.name()),
            }
            outcome.ok().map(|took| took.as_secs_f64())
        })
    }

    async fn measure(&self, lan: &Lan) -> Result<Duration, String> {
        let cluster = self.prepare(lan).await;
        let ours = Program::cli(&cluster, cluster.path());
        let rclone = rclone(&cluster).await;

        lan.slow_down(self.link.shape);
        let program = match self.work {
            Work::Upload => ours.start(UPLOAD),
            Work::Download => ours.start(DOWNLOAD),
            Work::Backup => ours.start(BACKUP),
            Work::Restore => ours.start(&["restore", "saved", "--prefix", "box/card/"]),
            Work::RcloneUp => rclone.start(&["copy", "card", ":s3:box/card"]),
            Work::RcloneDown => rclone.start(&["copy", ":s3:box/card", "copy/box/card"]),
        };
        let drop_outs = async {
            sleep(self.ideal / 2).await;
            loop {
                lan.client.drop_out(DROP_OUT).await;
                sleep(BETWEEN_DROP_OUTS).await;
            }
        };
        let took = tokio::select! {
            outcome = time_to_success(program, 2 * self.ideal + GRACE) => outcome?,
            never = drop_outs, if self.link.has_drop_outs => never,
        };

        // Fetch the result over a good link, to compare it.
        for board in [&lan.client, &lan.boards[0]] {
            *board.conditions() = Default::default();
        }
        match self.work {
            Work::Upload | Work::Restore | Work::RcloneUp => drop(cluster.cli(DOWNLOAD, 0)),
            Work::Backup => drop(cluster.cli(&["restore", "saved", "--to", "copy"], 0)),
            Work::Download | Work::RcloneDown => {}
        }
        compare_dirs(&cluster.path().join("card"), &cluster.path().join("copy/box/card"))?;
        Ok(took)
    }

    /// Starts the node, and puts the files where the transfer takes them from.
    async fn prepare(&self, lan: &Lan) -> Cluster {
        let mut cluster = Cluster::on_lan("bench-links", &lan.boards);
        if self.work == Work::Restore {
            cluster.set("RUSTY_KV_LIMITS_COLLECT_MINUTES", "0");
        }
        cluster.close(1).await;
        cluster.bucket("box").await;

        let link_bytes = u64::from(self.link.shape.bits_per_second) / 8 * self.ideal.as_secs();
        let bytes = link_bytes * PAYLOAD_PERCENT / 100;
        let size = match self.files {
            Files::Large => bytes / LARGE_FILES,
            Files::Small => SMALL_BYTES,
        };
        write_noise_files(&cluster.path().join("card"), &vec![size; (bytes / size) as usize]);

        if !matches!(self.work, Work::Upload | Work::RcloneUp) {
            cluster.cli(UPLOAD, 0);
        }
        if self.work == Work::Restore {
            cluster.cli(BACKUP, 0);
            cluster.cli(&["delete", "-r", "--yes", "box/card/"], 0);
            cluster.cli(&["trash", "empty", "--yes", "box/"], 0);

            // A restore does not send the blobs that the node still has.
            let blobs = || async { cluster.nodes[0].blobs() };
            eventually(COLLECTION_S, "the deleted files are freed", blobs, |blobs| blobs.is_empty()).await;
        }
        cluster
    }
}

/// Returns an rclone whose remote `:s3:` is the cluster's node.
async fn rclone(cluster: &Cluster) -> Program {
    let key = cluster.access_key("laptop", &["--allow-http"]).await;
    Program::find("rclone", cluster.path())
        .with("RCLONE_S3_PROVIDER", "Minio")
        .with("RCLONE_S3_ENDPOINT", &format!("http://{}", cluster.nodes[0].http_address()))
        .with("RCLONE_S3_NO_CHECK_BUCKET", "true")
        .with("RCLONE_S3_ACCESS_KEY_ID", &key.id)
        .with("RCLONE_S3_SECRET_ACCESS_KEY", &key.secret)
}

/// Waits for a program that has just started, and returns how long it took, or why it failed.
async fn time_to_success(mut program: Running, limit: Duration) -> Result<Duration, String> {
    let start = Instant::now();
    while !program.is_over() {
        if start.elapsed() > limit {
            return Err(format!("still runs after {limit:?}"));
        }
        sleep(POLL).await;
    }

    let took = start.elapsed();
    let output = program.end();
    if !output.status.success() {
        let last_line = output.err.lines().last().unwrap_or_default();
        return Err(format!("{} after {took:.0?}: {last_line}", output.status));
    }
    Ok(took)
}
