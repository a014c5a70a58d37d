//! Measures the CPU time of a node's routine work, minus its idle load. Repeated figures are medians.
//!
//! - A *start* includes one upload, and lasts until the node reports its blobs as complete and is idle.
//! - A *snapshot* is the checkpoint that a backup or a peer reads. Its *pause* is the slowest write meanwhile.
//! - `latest` and the views of the page are the requests of a browser, without the static files. Thumbnails are
//!   counted separately, and without the process that decodes them.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use e2e::eventually;
use tokio::time::sleep;

use super::{
    camera_node::CameraNode,
    cameras::{BUCKET, CAMERAS},
    ms,
    page::Page,
    percentile,
};
use crate::cpu::{CpuClock, Reading};

/// Makes the node collect unreferenced blobs every second instead of every ten minutes.
const COLLECT_SOON: &[(&str, &str)] = &[("RUSTY_KV_LIMITS_COLLECT_MINUTES", "0")];
const RESTARTS: usize = 3;
const DELETIONS: usize = 5;
const SNAPSHOTS: usize = 9;
const FREE_LIMIT_S: u64 = 400;
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// The wait after each request, to include the work that a node does after it has responded.
const AFTERMATH: Duration = Duration::from_millis(5);
/// The time that a node gets to remove a released snapshot.
const SNAPSHOT_REMOVAL: Duration = Duration::from_millis(200);
const SMALL_KEY: &[u8] = b"counter";

/// How often a request is repeated, and the pause before each time.
type Repeat = (usize, Duration);
const OFTEN: Repeat = (51, Duration::ZERO);
/// Pauses for longer than the two seconds for which a node caches its report about the cluster.
const UNCACHED: Repeat = (5, Duration::from_millis(2_100));

/// One result. Its label, `what`, includes the unit.
#[derive(Clone)]
pub struct Figure {
    pub what: &'static str,
    pub value: f64,
}

/// Measures the node's CPU time across restarts.
struct Meter {
    clock: CpuClock,
    /// The share of a core that the idle node uses.
    baseline: f64,
}

struct StartTimes {
    /// The time until the first upload has succeeded.
    first_write: Duration,
    /// The time until the node reports that it has all blobs.
    complete: Duration,
    /// The CPU time until the node has all blobs and is idle.
    cpu: Duration,
}

/// Starts the node, measures all figures, and stops the node. The figures are always in the same order.
pub async fn measure(node: &mut CameraNode) -> Vec<Figure> {
    // This clock is a placeholder: each start replaces it.
    let mut meter = Meter { clock: CpuClock::of(0), baseline: 0.0 };
    // This start may have to convert the data of another build.
    let first = meter.start(node).await;
    meter.baseline = meter.clock.baseline().await;
    let pictures = node.bucket().await.objects;
    println!("measuring with {pictures} pictures; the first start took {:.0} ms of CPU", ms(first.cpu));

    let (mut stops, mut restarts) = (Vec::new(), Vec::new());
    for _ in 0..RESTARTS {
        stops.push(node.stop());
        restarts.push(meter.start(node).await.cpu);
    }

    node.add_picture().await;
    node.process().kill();
    let after_kill = meter.start(node).await;

    let freeing = meter.freeing(node).await;
    let (snapshot, pause) = meter.snapshot(node).await;
    let status = meter.cost(UNCACHED, async || drop(node.cluster.cli(&["status"], 0))).await;

    let mut page = Page::log_in(&node.endpoint).await;
    let latest = meter.cost(OFTEN, async || page.latest().await).await;
    let first_view = meter.cost(UNCACHED, async || drop(page.first_view().await)).await;
    let mut day = page.days().await;
    let days = meter.cost(OFTEN, async || day = page.days().await).await;

    // Prefer a full day, because the newest one may have only just begun.
    if pictures > CAMERAS.len() as u64 * 2 * 24 * 60 {
        day = day.previous_day().expect("it is not the first day");
    }
    let mut files = Vec::new();
    let day_view = meter.cost(OFTEN, async || files = page.day_view(day).await).await;
    let thumbnails = meter.cost((1, Duration::ZERO), async || page.thumbnails(&files).await).await;
    node.stop();

    let figures = [
        ("pictures", pictures as f64),
        ("free one deleted picture, CPU ms", ms(freeing)),
        ("clean restart until idle, CPU ms", ms(percentile(&mut restarts, 50))),
        ("  the stop before it, ms", ms(percentile(&mut stops, 50))),
        ("start after SIGKILL until idle, CPU ms", ms(after_kill.cpu)),
        ("  until the first write, ms", ms(after_kill.first_write)),
        ("  until the blobs are complete, ms", ms(after_kill.complete)),
        ("snapshot, CPU ms", ms(snapshot)),
        ("  its pause: the slowest write, ms", ms(pause)),
        ("status, CPU ms", ms(status)),
        ("latest, CPU ms", ms(latest)),
        ("page: first view, CPU ms", ms(first_view)),
        ("page: list of up to 30 days, CPU ms", ms(days)),
        ("page: day view, CPU ms", ms(day_view)),
        ("  each of its thumbnails, CPU ms", ms(thumbnails) / files.len() as f64),
        ("idle, CPU ms per s", meter.baseline * 1e3),
    ];
    figures.map(|(what, value)| Figure { what, value }).into()
}

impl Meter {
    /// Starts the node, and measures it until it is idle.
    async fn start(&mut self, node: &mut CameraNode) -> StartTimes {
        let zero = Reading::zero();
        let started_at = Instant::now();
        self.clock = node.start(COLLECT_SOON);

        node.add_picture().await;
        let first_write = started_at.elapsed();

        node.wait_complete(&mut self.clock).await;
        let complete = started_at.elapsed();
        StartTimes {
            first_write,
            complete,
            cpu: self.clock.read_when_idle().await.since(zero, self.baseline),
        }
    }

    /// Runs `work` repeatedly, and returns the median of the CPU time that it costs the node.
    async fn cost(&mut self, (times, pause): Repeat, mut work: impl AsyncFnMut()) -> Duration {
        let mut costs = Vec::new();
        for _ in 0..times {
            sleep(pause).await;
            let before = self.clock.read();
            work().await;
            sleep(AFTERMATH).await;
            costs.push(self.clock.read().since(before, self.baseline));
        }
        percentile(&mut costs, 50)
    }

    /// Deletes a few of the oldest pictures. Returns the median CPU time from a deletion until the blob's
    /// file is gone and the node is idle.
    async fn freeing(&mut self, node: &CameraNode) -> Duration {
        let oldest = node.endpoint.list(BUCKET, "").await.expect("the node responds");
        let mut blobs = Vec::new();
        for name in oldest.iter().take(DELETIONS) {
            let key = format!("{BUCKET}/{name}");
            let picture = node.endpoint.get(&key).await.expect("the node responds").expect("200").body;
            let file = node.cluster.nodes[0].blob_file(blake3::hash(&picture).as_bytes());
            assert!(file.exists(), "{key} is not a blob");
            blobs.push((key, file));
        }

        let kv = node.cluster.kv(0);
        let mut costs = Vec::new();
        let mut before = self.clock.read_when_idle().await;
        for (key, file) in blobs {
            kv.delete(key.as_bytes()).await.expect("the node responds");
            eventually(FREE_LIMIT_S, "the blob is collected", async || file.exists(), |exists| !exists).await;
            let after = self.clock.read_when_idle().await;
            costs.push(after.since(before, self.baseline));
            before = after;
        }
        percentile(&mut costs, 50)
    }

    /// Takes checkpoints of the state, as for a backup or a peer. Returns the medians of a checkpoint's CPU
    /// time and of the slowest write during one.
    async fn snapshot(&mut self, node: &CameraNode) -> (Duration, Duration) {
        let client = node.cluster.client(CALL_TIMEOUT).await;
        let kv = node.cluster.kv(0);
        let write = async || {
            let started_at = Instant::now();
            kv.set(SMALL_KEY, "1").await.expect("the node responds");
            started_at.elapsed()
        };
        let freeze = async || drop(client.freeze().await.expect("the node takes a snapshot"));

        let after_write = async || {
            // Otherwise the checkpoint has nothing to flush.
            write().await;
            freeze().await;
            sleep(SNAPSHOT_REMOVAL).await;
        };
        let cpu = self.cost((SNAPSHOTS, Duration::ZERO), after_write).await;

        // Measure the pause in separate rounds, whose many writes do not count as CPU time.
        let mut pauses = Vec::new();
        for _ in 0..SNAPSHOTS {
            write().await;
            let is_taken = Cell::new(false);
            let snapshot = async {
                freeze().await;
                is_taken.set(true);
            };
            let writes = async {
                let mut slowest = write().await;
                while !is_taken.get() {
                    slowest = slowest.max(write().await);
                }
                slowest
            };
            pauses.push(tokio::join!(snapshot, writes).1);
            sleep(SNAPSHOT_REMOVAL).await;
        }

        self.clock.read_when_idle().await;
        (cpu, percentile(&mut pauses, 50))
    }
}
