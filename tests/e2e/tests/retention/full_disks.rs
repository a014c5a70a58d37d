//! Cameras fill small disks several times over, at full speed, into a bucket with `delete-oldest`. No picture
//! is refused, and only the oldest are deleted.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use e2e::disk::written_bytes_at_rest;
use e2e::web::Endpoint;
use e2e::{Cluster, Discovery, Noise, SmallDisk, eventually};
use tokio::task::JoinSet;

const MIB: u64 = 1 << 20;
/// Files of another bucket, which must all stay.
const DOCUMENTS: u64 = 60;
/// The sizes of the documents, in turn. The second is small enough for the Raft log.
const DOCUMENT_BYTES: [u64; 2] = [MIB, 5_000];
/// How many of the newest pictures are read back, at each node in turn.
const READ: u64 = 60;
/// The minimum share of the disk that holds pictures. The rest goes to the free-space marks, the log and the
/// database.
const USED_MIN_PERCENT: u64 = 20;
/// The most bytes that a node may write to its card for each byte of a large picture.
const PAYLOAD_RATIO_MAX: f64 = 1.1;
/// Deleting and compacting 10,000 small pictures takes a minute on a busy machine.
const FREE_LIMIT_S: u64 = 180;

struct Plan {
    card_bytes: u64,
    /// The total size of all pictures.
    total_bytes: u64,
    /// The minimum and maximum size of a picture.
    picture_bytes: (u64, u64),
    /// The number of cameras. Each stores one picture after the other, always at the same node.
    cameras: u64,
    /// Whether the pictures are files on the cards, so that each byte is to be written only once.
    are_files: bool,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn large_pictures_evict_oldest() {
    let picture_bytes = (300_000, 900_000);
    let plan = Plan { card_bytes: 2 << 30, total_bytes: 8 << 30, picture_bytes, cameras: 3, are_files: true };
    fill("pictures-card", &plan).await;
}

/// Small pictures are values in the database, which frees space only by compaction.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn small_pictures_evict_oldest() {
    let picture_bytes = (25_000, 35_000);
    let plan =
        Plan { card_bytes: 1 << 30, total_bytes: 3 << 30, picture_bytes, cameras: 12, are_files: false };
    fill("pictures-small", &plan).await;
}

async fn fill(test: &str, plan: &Plan) {
    let mut cluster =
        Cluster::new(test, 3, Discovery::Peers).with_slow_timing().with_usual_marks().serving_http();
    let mut cards = Vec::new();
    for index in 0..cluster.nodes.len() {
        cards.push(SmallDisk::mount(cluster.path(), &format!("card{index}"), plan.card_bytes));
        cluster.nodes[index].set_data_dir(&cards[index].path().join("data"));
    }
    let cluster = cluster.formed().await;

    let key = cluster.access_key("cameras", &[]).await;
    cluster.bucket("cams").await;
    cluster.bucket("docs").await;
    cluster.cli(&["bucket", "set", "cams", "--when-full", "delete-oldest"], 0);
    let endpoints = cluster.endpoints(&key);
    for number in 0..DOCUMENTS {
        endpoints[0].put(&format!("docs/{number}"), document(number)).await.unwrap().expect("200");
    }

    let pids: Vec<u32> = cluster.nodes.iter().map(|node| node.pid()).collect();
    let before = written_bytes_at_rest(&pids).await;
    let start = Instant::now();
    let pictures = plan.total_bytes / ((plan.picture_bytes.0 + plan.picture_bytes.1) / 2);

    let mut cameras = JoinSet::new();
    let numbers = Arc::new(Mutex::new(0..pictures));
    for camera in 0..plan.cameras {
        let endpoint = endpoints[camera as usize % endpoints.len()].clone();
        cameras.spawn(record(endpoint, numbers.clone(), plan.picture_bytes));
    }
    let (mut stored, mut slowest) = (0, Duration::ZERO);
    while let Some(camera) = cameras.join_next().await {
        let (bytes, longest) = camera.expect("no picture is refused");
        (stored, slowest) = (stored + bytes, slowest.max(longest));
    }

    let seconds = start.elapsed().as_secs_f64();
    println!(
        "{pictures} pictures, {} MB in {seconds:.0} s: {:.1} MB/s, the slowest took {slowest:.1?}",
        stored / 1_000_000,
        stored as f64 / 1e6 / seconds
    );
    let written = (written_bytes_at_rest(&pids).await - before) as f64 / stored as f64 / pids.len() as f64;
    println!("{written:.2} bytes written per picture byte and node");
    assert!(!plan.are_files || written <= PAYLOAD_RATIO_MAX, "{written:.2} bytes written per picture byte");

    // The newest pictures are left, without a gap.
    let left = left(&cluster);
    let first = *left.first().expect("some are left");
    println!("the last {} pictures are left", left.len());
    // Pictures that were in flight at the same time may have been written in any order.
    let missing = (first + 2 * plan.cameras..pictures).filter(|number| !left.contains(number)).count();
    assert_eq!(missing, 0, "of the pictures since {first}");
    let kept_bytes: u64 = left.iter().map(|number| size(*number, plan.picture_bytes)).sum();
    let percent = 100 * kept_bytes / plan.card_bytes;
    assert!(percent >= USED_MIN_PERCENT, "only {percent} % of the card has pictures");

    for number in pictures - READ..pictures {
        let response =
            endpoints[number as usize % endpoints.len()].get(&name(number)).await.unwrap().expect("200");
        assert!(response.body == picture(number, plan.picture_bytes), "{} has other bytes", name(number));
    }
    for number in 0..DOCUMENTS {
        let response = endpoints[1].get(&format!("docs/{number}")).await.unwrap().expect("200");
        assert!(response.body == document(number), "document {number} has other bytes");
    }

    // Lowering the bucket's size frees the space.
    cluster.cli(&["bucket", "set", "cams", "--max", "50MB", "--yes"], 0);
    let start = Instant::now();
    let free = async || cards.iter().map(SmallDisk::free_bytes).min().expect("there are three");
    let wanted = plan.card_bytes / 2;
    let freed =
        eventually(FREE_LIMIT_S, "the cards have free space again", free, |free| *free >= wanted).await;
    println!("{} MiB are free after {:.0} s", freed / MIB, start.elapsed().as_secs_f64());
    assert_eq!(self::left(&cluster).last(), Some(&(pictures - 1)), "the newest is gone");

    cluster.converged().await;
    cluster.assert_no_panics();
}

/// Runs one camera, which stores pictures until the shared `numbers` are used up. Each upload must succeed at
/// its first attempt. Returns the bytes stored, and how long the slowest upload took.
async fn record(
    endpoint: Endpoint,
    numbers: Arc<Mutex<Range<u64>>>,
    picture_bytes: (u64, u64),
) -> (u64, Duration) {
    let (mut stored, mut longest) = (0, Duration::ZERO);
    loop {
        let Some(number) = numbers.lock().unwrap().next() else { return (stored, longest) };
        let picture = picture(number, picture_bytes);
        stored += picture.len() as u64;

        let request = endpoint.request("PUT", &name(number)).body(picture).with_password(&endpoint.key);
        let start = Instant::now();
        let response = request.send().await.unwrap_or_else(|error| panic!("picture {number}: {error}"));
        response.expect_one_of(&["200", "201"]);
        longest = longest.max(start.elapsed());
    }
}

fn name(number: u64) -> String {
    format!("cams/front/{number:08}.jpg")
}

fn size(number: u64, (least, most): (u64, u64)) -> u64 {
    least + number * 7_919 % (most - least)
}

fn picture(number: u64, picture_bytes: (u64, u64)) -> bytes::Bytes {
    Noise::new(number, size(number, picture_bytes)).into_bytes()
}

fn document(number: u64) -> bytes::Bytes {
    Noise::new(number, DOCUMENT_BYTES[number as usize % DOCUMENT_BYTES.len()]).into_bytes()
}

/// Returns the numbers of the pictures that are still stored.
fn left(cluster: &Cluster) -> BTreeSet<u64> {
    let listed = cluster.command(&["list", "cams/"]);
    assert!(listed.status.success(), "{listed:?}");
    let listed = String::from_utf8(listed.stdout).expect("the names are ASCII");
    let number = |name: &str| name.strip_prefix("cams/front/")?.strip_suffix(".jpg")?.parse().ok();
    listed.lines().map(|name| number(name).unwrap_or_else(|| panic!("{name} is no picture"))).collect()
}
