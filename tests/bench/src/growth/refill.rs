//! Measures how fast a new node fills its SD card, compared with a file copy to such a card, and how much
//! that slows down a camera's uploads.
//!
//! Every node has a model of a card. The peers read the pictures from theirs, and the copy reads from memory.
//! The time runs from `member replace` until the new node reports its blobs as complete.

use std::{
    fs::{self, File},
    path::Path,
    time::{Duration, Instant},
};

use e2e::{
    Cluster,
    web::{Connection, Endpoint},
};
use rustix::{
    fs::{Advice, fadvise},
    process::Signal,
};
use tokio::{sync::oneshot, time::sleep};

use super::{
    cameras, ms,
    new_node::{filled_cluster, replace, timed_copy, wait_all_complete},
    percentile,
};
use crate::{
    Scale, Table,
    sd_card::{Counts, SdCard},
};

const PICTURES: u64 = 3_000;
const PICTURE_BYTES: usize = 100_000;
/// The pause between two uploads. It is long enough that an upload does not profit from the refill having
/// paused for the previous one.
const CAMERA_PAUSE: Duration = Duration::from_millis(700);
/// How long the latency of uploads is sampled without a refill.
const BASELINE_TIME: Duration = Duration::from_secs(10);

/// The cost of filling a card, by a refill or by a file copy.
struct Fill {
    took: Duration,
    counts: Counts,
}

/// Refills a follower three times, each on a new card: in a quiet cluster, during uploads to the leader, and
/// during uploads to the new node itself. Prints the results.
pub async fn measure(program: &Path, scale: Scale) {
    // The cards are declared first, so that they outlive the nodes.
    let cards =
        [(); 7].map(|()| SdCard::insert().unwrap_or_else(|reason| panic!("no model of a card: {reason}")));
    let [first_cards @ .., for_copy, quiet, beside_peer, beside_own] = &cards;
    let mut pictures = scale.of(PICTURES);
    let (mut cluster, key) = filled_cluster(program, pictures, PICTURE_BYTES).await;

    let before = for_copy.counts();
    let took = timed_copy(&cluster.nodes[0].data_dir().join("blobs"), &for_copy.path().join("copy"));
    let copied = Fill { took, counts: for_copy.counts().since(before) };

    move_to_cards(&mut cluster, first_cards);
    let mut cluster = cluster.formed().await;
    wait_all_complete(&cluster).await;
    let leader = cluster.settled().await;
    let follower = cluster.followers(leader)[0];
    let endpoints = cluster.endpoints(&key);

    drop_cached_blobs(&cluster);
    let dir = quiet.path().join("data");
    let refill = replace(&mut cluster, follower, &dir, pictures).await;
    let before = quiet.counts();
    let refilled = Fill { took: refill.await, counts: quiet.counts().since(before) };
    println!("\na new card, {pictures} pictures of {} KB: {}", PICTURE_BYTES / 1_000, program.display());
    print_fills(&refilled, &copied, pictures);

    let mut table = Table::new("together", "alone");
    for (name, node, card) in [("the leader", leader, beside_peer), ("the new node", follower, beside_own)] {
        let (mut before, ()) = upload_latencies(&endpoints[node], &mut pictures, sleep(BASELINE_TIME)).await;

        drop_cached_blobs(&cluster);
        let dir = card.path().join("data");
        let refill = replace(&mut cluster, follower, &dir, pictures).await;
        let (mut during, took) = upload_latencies(&endpoints[node], &mut pictures, refill).await;

        for percent in [50, 90] {
            let [during, before] = [&mut during, &mut before].map(|times| ms(percentile(times, percent)));
            table.add(format!("uploads to {name}, p{percent} ms"), during, Some(before));
        }
        table.add("  the refill, s", took.as_secs_f64(), Some(refilled.took.as_secs_f64()));
    }
    table.print();
}

fn print_fills(refilled: &Fill, copied: &Fill, pictures: u64) {
    let bytes = pictures as f64 * PICTURE_BYTES as f64;
    let figures = |fill: &Fill| {
        [
            ("fills, s", fill.took.as_secs_f64()),
            ("fills, MB/s", bytes / 1e6 / fill.took.as_secs_f64()),
            ("the card is busy, s", fill.counts.busy_s),
            ("flushes per picture", fill.counts.flushes as f64 / pictures as f64),
            ("written per byte", fill.counts.written_bytes as f64 / bytes),
        ]
    };

    let mut table = Table::new("new node", "cp -r, sync");
    for ((what, ours), (_, theirs)) in figures(refilled).into_iter().zip(figures(copied)) {
        table.add(what, ours, Some(theirs));
    }
    table.print();
}

/// Stops the nodes, and moves each to a copy of its data on a card. Copying is several times as fast as
/// uploading to the cards.
fn move_to_cards(cluster: &mut Cluster, cards: &[SdCard]) {
    for node in &mut cluster.nodes {
        node.stop(Signal::TERM);
    }

    std::thread::scope(|scope| {
        for (node, card) in cluster.nodes.iter_mut().zip(cards) {
            let from = node.data_dir().to_path_buf();
            let to = card.path().join("data");
            node.set_data_dir(&to);
            scope.spawn(move || timed_copy(&from, &to));
        }
    });
}

/// Drops the blob files from the page cache, because a real board's memory holds next to none of its
/// pictures.
fn drop_cached_blobs(cluster: &Cluster) {
    let entries = |dir: &Path| fs::read_dir(dir).into_iter().flatten().flatten();
    let folders = cluster.nodes.iter().flat_map(|node| entries(&node.data_dir().join("blobs")));
    for file in folders.flat_map(|folder| entries(&folder.path())).flat_map(|file| File::open(file.path())) {
        fadvise(file, 0, None, Advice::DontNeed).expect("ext4 takes advice");
    }
}

/// Uploads like a camera while `work` runs. Returns the latencies, at least one, and the result of `work`.
/// Adds the number of uploads to `pictures`.
async fn upload_latencies<T>(
    endpoint: &Endpoint,
    pictures: &mut u64,
    work: impl Future<Output = T>,
) -> (Vec<Duration>, T) {
    let (stop, mut stopped) = oneshot::channel();
    let endpoint = endpoint.clone();
    let first = *pictures;
    let camera = tokio::spawn(async move {
        let mut connection = Connection::default();
        let mut latencies = Vec::new();
        while latencies.is_empty() || stopped.try_recv().is_err() {
            let number = first + latencies.len() as u64;
            let picture = cameras::picture(number, PICTURE_BYTES);
            let started_at = Instant::now();
            cameras::upload(&endpoint, &mut connection, number, picture).await;
            latencies.push(started_at.elapsed());
            sleep(CAMERA_PAUSE).await;
        }
        latencies
    });

    let result = work.await;
    let _ = stop.send(());
    let latencies = camera.await.expect("the uploads succeed");
    *pictures += latencies.len() as u64;
    (latencies, result)
}
