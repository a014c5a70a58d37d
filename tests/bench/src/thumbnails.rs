//! Measures the cost of a thumbnail, compared with libjpeg-turbo's programs, and how much making thumbnails
//! in the background slows down a burst of uploads.
//!
//! CPU times are those of one node and of its decoder processes, minus the node's idle load.
//! The pictures are requested one after the other, and again after a restart. A first view includes starting
//! the sandboxed process, and reading and verifying the blob.

use std::{
    fs,
    path::Path,
    process::{self, Command, Stdio},
    sync::Arc,
    time::{Duration, Instant},
};

use e2e::{
    Cluster, Discovery, installed,
    photos::{numbered, photo, thumbnail_request},
    process::children_time,
    web::{Connection, Endpoint, Request},
};
use rustix::process::Signal;
use tokio::{task::JoinSet, time::sleep};

use super::{Table, cpu::CpuClock};

/// The resolutions of the pictures: Full HD, and those of the Pi cameras 2 and 3.
const CAMERAS: [(usize, usize); 3] = [(1920, 1080), (3280, 2464), (4608, 2592)];
/// The sizes of the thumbnails in pixels: a tile, and a frame of the time lapse.
const SIDES: [u32; 2] = [320, 1280];
const PICTURES: usize = 40;
const BURST_CLIENTS: usize = 16;
const BURST_PICTURES: usize = 8 * BURST_CLIENTS;
const BURST_TURNS: usize = 8;
/// The pause after each turn, long enough to make its thumbnails. Both clusters get it, because pausing after
/// only one would favour the other.
const REST: Duration = Duration::from_secs(5);
const BACKGROUND: &str = "RUSTY_KV_STORAGE_BACKGROUND_THUMBNAILS";

/// Runs both benchmarks and prints their tables.
pub async fn thumbnails() {
    let has_turbo = installed("djpeg").is_some() && installed("cjpeg").is_some();
    if !has_turbo {
        println!("libjpeg-turbo is not measured: apt-get install libjpeg-turbo-progs");
    }

    let mut table = Table::new("rusty-kv", "turbo");
    for (width, height) in CAMERAS {
        measure_views(&mut table, width, height, has_turbo).await;
    }
    let burst = burst().await;

    table.print();
    burst.print();
}

/// Starts a cluster with the bucket `cams`, with or without background thumbnails. Also returns the first
/// node's endpoint.
async fn start(nodes: usize, background: bool) -> (Cluster, Endpoint) {
    let discovery = if nodes == 1 { Discovery::Alone } else { Discovery::Peers };
    let mut cluster = Cluster::new("thumbnails", nodes, discovery).with_slow_timing().serving_http();
    cluster.set(BACKGROUND, &background.to_string());
    let cluster = cluster.formed().await;
    cluster.bucket("cams").await;
    let endpoint = cluster.endpoints(&cluster.access_key("bench", &[]).await).remove(0);
    (cluster, endpoint)
}

/// Uploads a distinct copy of the photo, and returns its key.
async fn upload(endpoint: &Endpoint, photo: &[u8], number: usize) -> String {
    let key = format!("cams/front/{number:06}.jpg");
    let request = endpoint.request("PUT", &key).body(numbered(photo, number)).with_unsigned_body();
    endpoint.send(request).await.expect("the node responds").expect("200");
    key
}

/// Adds the CPU time per thumbnail for one resolution to the table: at the first view, and after a restart.
async fn measure_views(table: &mut Table, width: usize, height: usize, has_turbo: bool) {
    let photo = photo(width, height);
    let (mut cluster, endpoint) = start(1, false).await;
    let file = cluster.path().join("photo.jpg");
    fs::write(&file, &photo).expect("the scratch directory is writable");

    let mut requests = SIDES.map(|_| Vec::new());
    for number in 0..PICTURES {
        let key = upload(&endpoint, &photo, number).await;
        for (side, requests) in SIDES.into_iter().zip(&mut requests) {
            requests.push(thumbnail_request(&endpoint, &key, side).await);
        }
    }

    let mut turbo_times = [None; SIDES.len()];
    for pass in ["first view", "after a restart"] {
        let pid = cluster.nodes[0].pid();
        let mut clock = CpuClock::of(pid);
        let baseline = clock.baseline().await;

        for ((side, requests), turbo_time) in SIDES.into_iter().zip(&requests).zip(&mut turbo_times) {
            let before = clock.read();
            let children_before = children_time(pid);
            let (per_second, bytes) = view(requests).await;
            let cpu = clock.read().since(before, baseline) + (children_time(pid) - children_before);

            // libjpeg-turbo runs only in the first pass.
            *turbo_time = turbo_time.or_else(|| has_turbo.then(|| libjpeg_turbo(&file, width, side)));
            let what = format!("{width} x {height} to {side}, {pass}");
            println!("{what}: {} KB become {} KB, {per_second:.0} per s", photo.len() / 1_000, bytes / 1_000);
            table.add(format!("{what}, ms"), ms_each(cpu), turbo_time.map(ms_each));
        }

        cluster.nodes[0].stop(Signal::TERM);
        cluster.nodes[0].start();
        cluster.settled().await;
    }
}

/// Sends the requests one after the other. Returns their rate per second, and the size of the last thumbnail.
async fn view(requests: &[Request]) -> (f64, usize) {
    let mut connection = Connection::default();
    let started_at = Instant::now();
    let mut bytes = 0;
    for request in requests {
        bytes = connection.send(request).await.expect("the node responds").expect("200").body.len();
    }
    (requests.len() as f64 / started_at.elapsed().as_secs_f64(), bytes)
}

/// Returns the CPU time of `PICTURES` runs of `djpeg -scale N/8 | cjpeg`, at the scale closest to `side`.
fn libjpeg_turbo(file: &Path, width: usize, side: u32) -> Duration {
    let scale = format!("{}/8", (f64::from(side) * 8.0 / width as f64).round().max(1.0));

    let before = children_time(process::id());
    for _ in 0..PICTURES {
        let decoder = Command::new("djpeg").args(["-scale", &scale]).arg(file).stdout(Stdio::piped()).spawn();
        let mut decoder = decoder.expect("it is installed");
        let encoded = Command::new("cjpeg").stdin(decoder.stdout.take().expect("piped")).output();
        assert!(
            decoder.wait().expect("it ran").success() && encoded.expect("it is installed").status.success()
        );
    }
    children_time(process::id()) - before
}

fn ms_each(total: Duration) -> f64 {
    total.as_secs_f64() * 1e3 / PICTURES as f64
}

/// Compares the upload rates of two clusters, with and without background thumbnails, which take turns. A
/// turn is two bursts, the second of which meets the background work of the first.
async fn burst() -> Table {
    let (width, height) = CAMERAS[0];
    let photo = Arc::new(photo(width, height));
    let clusters = [start(3, true).await, start(3, false).await];
    let mut times = [Duration::ZERO; 2];

    for turn in 0..=BURST_TURNS {
        // The first turn does not count: it opens connections and creates directories.
        if turn == 1 {
            times = [Duration::ZERO; 2];
        }

        for ((_, endpoint), time) in clusters.iter().zip(&mut times) {
            for first in [2 * turn, 2 * turn + 1].map(|number| number * BURST_PICTURES) {
                let mut clients = JoinSet::new();
                let started_at = Instant::now();
                for client in 0..BURST_CLIENTS {
                    let (endpoint, photo) = (endpoint.clone(), photo.clone());
                    clients.spawn(async move {
                        for number in (first + client..first + BURST_PICTURES).step_by(BURST_CLIENTS) {
                            upload(&endpoint, &photo, number).await;
                        }
                    });
                }
                clients.join_all().await;
                *time += started_at.elapsed();
                sleep(Duration::from_secs(1)).await;
            }

            sleep(REST).await;
            rustix::fs::sync();
        }
    }

    let [with, without] = times.map(|time| (2 * BURST_TURNS * BURST_PICTURES) as f64 / time.as_secs_f64());
    let mut table = Table::new("background", "off");
    table.add(
        format!("uploads of {} KB, {BURST_CLIENTS} at a time, per s", photo.len() / 1_000),
        with,
        Some(without),
    );
    table
}
