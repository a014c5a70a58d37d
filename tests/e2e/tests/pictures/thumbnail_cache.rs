//! The cache of thumbnails on a node's disk. A view comes from the cache if the node starts no decoder for it.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use e2e::photos::{numbered, photo, thumbnail_request};
use e2e::process::children_page_faults;
use e2e::web::{Endpoint, Request};
use e2e::{Cluster, Discovery, Noise, SmallDisk, eventually, files_below};
use rustix::process::Signal;

const MIB: u64 = 1 << 20;
const STEP_BYTES: u64 = MIB;
const KEY: &str = "cams/front/1.jpg";
/// The decoder has idle priority, and other tests keep the machine busy.
const LIMIT_S: u64 = 90;

fn node(test: &str, background: bool) -> Cluster {
    let mut cluster = Cluster::new(test, 1, Discovery::Alone).serving_http();
    cluster.set("RUSTY_KV_STORAGE_THUMBNAIL_CACHE_MIB", "8");
    cluster.set("RUSTY_KV_STORAGE_BACKGROUND_THUMBNAILS", &background.to_string());
    cluster
}

/// Stores a picture under [`KEY`].
async fn with_picture(cluster: &Cluster) -> Endpoint {
    cluster.bucket("cams").await;
    let endpoint = cluster.endpoints(&cluster.access_key("phone", &[]).await).remove(0);
    endpoint.put(KEY, photo(800, 600)).await.unwrap().expect("200");
    endpoint
}

/// Requests a thumbnail. Returns the JPEG, and whether it came from the cache.
async fn view(cluster: &Cluster, request: &Request) -> (Bytes, bool) {
    let before = children_page_faults(cluster.nodes[0].pid());
    let jpeg = request.send().await.unwrap().expect("200").body;
    (jpeg, children_page_faults(cluster.nodes[0].pid()) == before)
}

fn cache_dir(cluster: &Cluster) -> PathBuf {
    cluster.nodes[0].data_dir().join("thumbnails")
}

fn cache_bytes(cluster: &Cluster) -> u64 {
    let files = fs::read_dir(cache_dir(cluster)).into_iter().flatten().flatten();
    files.filter_map(|file| file.metadata().ok()).map(|meta| meta.len()).sum()
}

/// The beginning of each file, which changes last when a thumbnail is saved.
fn heads(cluster: &Cluster) -> [[u8; 8]; 2] {
    ["tiles", "larger"].map(|name| {
        let mut head = [0; 8];
        let _ = File::open(cache_dir(cluster).join(name)).and_then(|mut file| file.read_exact(&mut head));
        head
    })
}

/// Views a thumbnail that is not on the disk, and waits until it is.
async fn first_view(cluster: &Cluster, request: &Request) -> Bytes {
    let before = heads(cluster);
    // Retry, because the node keeps an earlier copy of the thumbnail in memory until just after saving it.
    let (jpeg, _) =
        eventually(LIMIT_S, "it is made", async || view(cluster, request).await, |seen| !seen.1).await;
    eventually(LIMIT_S, "it is saved", async || heads(cluster), |now| *now != before).await;
    jpeg
}

async fn restart(cluster: &mut Cluster, signal: Signal) {
    cluster.nodes[0].stop(signal);
    cluster.nodes[0].start();
    cluster.settled().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn survives_restarts_and_damage() {
    let mut cluster = node("thumbnails-restart", false).formed().await;
    let endpoint = with_picture(&cluster).await;

    // Each size has its own file, which takes one step of its budget.
    for (side, files) in [(320, 1), (640, 2)] {
        let request = thumbnail_request(&endpoint, KEY, side).await;
        let jpeg = first_view(&cluster, &request).await;
        restart(&mut cluster, Signal::KILL).await;
        assert_eq!(view(&cluster, &request).await, (jpeg.clone(), true));
        assert_eq!(cache_bytes(&cluster), files * STEP_BYTES);

        for (path, meta) in files_below(&cache_dir(&cluster)) {
            fs::write(cache_dir(&cluster).join(path), Noise::new(1, meta.len()).into_bytes()).unwrap();
        }
        assert_eq!(first_view(&cluster, &request).await, jpeg);
        assert_eq!(view(&cluster, &request).await, (jpeg.clone(), true));

        fs::remove_dir_all(cache_dir(&cluster)).unwrap();
        assert_eq!(first_view(&cluster, &request).await, jpeg);
        restart(&mut cluster, Signal::TERM).await;
        assert_eq!(view(&cluster, &request).await, (jpeg, true));
    }
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn shows_nothing_forbidden_replaced_or_deleted() {
    let cluster = node("thumbnails-access", false).formed().await;
    let endpoint = with_picture(&cluster).await;
    let request = thumbnail_request(&endpoint, KEY, 320).await;
    let jpeg = first_view(&cluster, &request).await;

    let neighbour = cluster.access_key("neighbour", &["--prefix", "cams/garden/"]).await;
    let foreign = Request { headers: Vec::new(), ..request.clone() };
    assert_eq!(foreign.send().await.unwrap().status, 401);
    assert_eq!(foreign.with_password(&neighbour).send().await.unwrap().status, 403);

    endpoint.put(KEY, photo(600, 800)).await.unwrap().expect("200");
    assert_eq!(request.send().await.unwrap().status, 409);
    let request = thumbnail_request(&endpoint, KEY, 320).await;
    assert_ne!(view(&cluster, &request).await.0, jpeg);

    cluster.cli(&["delete", KEY], 0);
    assert_eq!(request.send().await.unwrap().status, 404);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn cameras_get_their_tiles_in_the_background() {
    let mut cluster = node("thumbnails-background", true).formed().await;
    let endpoint = with_picture(&cluster).await;
    eventually(LIMIT_S, "the tile is saved", async || heads(&cluster), |heads| heads[0] != [0; 8]).await;
    assert!(view(&cluster, &thumbnail_request(&endpoint, KEY, 320).await).await.1);

    // The command line sends a small picture in a batch of calls.
    let before = heads(&cluster);
    let file = cluster.path().join("small.jpg");
    fs::write(&file, photo(80, 60)).unwrap();
    cluster.cli(&["upload", file.to_str().unwrap(), "--to", "cams/front/"], 0);
    eventually(LIMIT_S, "its tile is saved", async || heads(&cluster), |heads| *heads != before).await;
    assert!(view(&cluster, &thumbnail_request(&endpoint, "cams/front/small.jpg", 320).await).await.1);

    cluster.set("RUSTY_KV_STORAGE_BACKGROUND_THUMBNAILS", "false");
    restart(&mut cluster, Signal::TERM).await;
    endpoint.put(KEY, numbered(&photo(800, 600), 2)).await.unwrap().expect("200");
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(children_page_faults(cluster.nodes[0].pid()), 0);
    cluster.assert_no_panics();
}

/// The node must start its decoder so that the allocator stays within the sandbox's limit.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn large_thumbnail_is_made_and_cached() {
    let cluster = node("thumbnails-large", false).formed().await;
    let endpoint = with_picture(&cluster).await;
    endpoint.put(KEY, photo(2_400, 1_800)).await.unwrap().expect("200");

    let request = thumbnail_request(&endpoint, KEY, 1_280).await;
    let jpeg = first_view(&cluster, &request).await;
    assert_eq!(view(&cluster, &request).await, (jpeg, true));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn gives_way_on_a_full_or_hung_disk() {
    let mut cluster = node("thumbnails-full", false);
    let disk = SmallDisk::mount(cluster.path(), "card", 512 * MIB);
    cluster.set("RUSTY_KV_STORAGE_LOW_MARK_MIB", "64");
    cluster.nodes[0].set_data_dir(&disk.path().join("data"));
    let cluster = cluster.formed().await;

    let endpoint = with_picture(&cluster).await;
    let request = thumbnail_request(&endpoint, KEY, 320).await;
    let jpeg = first_view(&cluster, &request).await;
    assert_eq!(cache_bytes(&cluster), STEP_BYTES);

    // Fill the disk so far that only dropping the cache brings it back above the low mark.
    disk.fill_but(64 * MIB - STEP_BYTES / 8);
    eventually(LIMIT_S, "the cache is dropped", async || cache_bytes(&cluster), |bytes| *bytes == 0).await;
    endpoint.put("cams/front/2.jpg", photo(640, 480)).await.unwrap().expect("200");
    assert_eq!(cluster.nodes[0].count_logged("the disk is low on space"), 0);
    assert_eq!((view(&cluster, &request).await.0, cache_bytes(&cluster)), (jpeg, 0));

    disk.free_up();
    let number = Cell::new(0);
    let view_another = async || {
        number.update(|number| number + 1);
        endpoint.put(KEY, numbered(&photo(80, 60), number.get())).await.unwrap().expect("200");
        view(&cluster, &thumbnail_request(&endpoint, KEY, 320).await).await;
        cache_bytes(&cluster)
    };
    eventually(LIMIT_S, "the cache is back", view_another, |bytes| *bytes == STEP_BYTES).await;

    let request = thumbnail_request(&endpoint, "cams/front/2.jpg", 640).await;
    let frozen = disk.freeze();
    assert!(!view(&cluster, &request).await.1);
    drop(frozen);
    cluster.assert_no_panics();

    let dir = cluster.path().to_owned();
    drop(cluster);
    assert!(!dir.exists(), "the mounted disk has kept the test's directory");
}
