//! On full cards, an upload that fails costs little history, and one that is granted its space is stored.

use std::fs;
use std::time::Duration;

use e2e::web::{Endpoint, Program};
use e2e::{Cluster, Discovery, Noise, SmallDisk, eventually};
use proto::v1::StatusResponse;
use rustix::process::Signal;
use tokio::time::timeout;

const MIB: u64 = 1 << 20;
const CARD_BYTES: u64 = 256 * MIB;
const LOW_MARK_MIB: u64 = 8;
const PICTURES: u64 = 120;
const LIMIT_S: u64 = 30;

/// Boards on cards that the cameras have filled with `PICTURES` of 1 MiB.
struct Site {
    cluster: Cluster,
    endpoints: Vec<Endpoint>,
    login: String,
    cards: Vec<SmallDisk>,
}

/// Unmounts the cards before the cluster removes its directory.
impl Drop for Site {
    fn drop(&mut self) {
        self.cluster.nodes.iter_mut().for_each(|node| node.end());
        self.cards.clear();
    }
}

impl Site {
    async fn full(test: &str, boards: usize) -> Site {
        let discovery = if boards == 1 { Discovery::Alone } else { Discovery::Peers };
        let mut cluster =
            Cluster::new(test, boards, discovery).with_slow_timing().serving_http().serving_ftp();
        cluster.set("RUSTY_KV_STORAGE_LOW_MARK_MIB", &LOW_MARK_MIB.to_string());
        cluster.set("RUSTY_KV_STORAGE_WRITE_BUFFER_MIB", "1");
        let mut cards = Vec::new();
        for index in 0..boards {
            cards.push(SmallDisk::mount(cluster.path(), &format!("card{index}"), CARD_BYTES));
            cluster.nodes[index].set_data_dir(&cards[index].path().join("data"));
        }

        let cluster = cluster.formed().await;
        let key = cluster.access_key("cameras", &[]).await;
        cluster.bucket("cams").await;
        cluster.bucket("album").await;
        let endpoints = cluster.endpoints(&key);
        let mut site = Site { cluster, endpoints, login: format!("{}:{}", key.id, key.secret), cards };
        for number in 0..PICTURES {
            assert_eq!(site.put(0, &format!("cams/{number}.jpg"), number, MIB).await, "200");
        }
        site.cluster.blobs_replicated(LIMIT_S).await;

        // A restart makes the nodes forget the upload rate, for which they would otherwise evict early.
        site.cluster.nodes.iter_mut().for_each(|node| node.kill());
        site.cluster.start();
        site.cluster.settled().await;
        site.cards.iter().for_each(|card| card.fill_but(LOW_MARK_MIB * MIB * 7 / 4));
        let has_seen = |status: &Option<StatusResponse>| {
            status.as_ref().is_some_and(|status| status.available_bytes() < LOW_MARK_MIB * MIB)
        };
        let statuses = || site.cluster.statuses();
        eventually(LIMIT_S, "all boards have read their disks", statuses, |all| all.iter().all(has_seen))
            .await;

        site.cluster.cli(&["bucket", "set", "cams", "--when-full", "delete-oldest", "--yes"], 0);
        let is_full = async || {
            let statuses = site.cluster.statuses().await;
            let is_full = |bytes| (1..(PICTURES * MIB / 2).cast_signed()).contains(&bytes);
            statuses
                .into_iter()
                .all(|status| status.and_then(|status| status.allowance_bytes).is_some_and(is_full))
        };
        eventually(LIMIT_S, "all boards know the allowance", is_full, |is_full| *is_full).await;
        site
    }

    /// Uploads a file at a board, and returns the status, with the S3 error code if there is one.
    async fn put(&self, board: usize, name: &str, seed: u64, bytes: u64) -> String {
        let response = self.endpoints[board].put(name, Noise::new(seed, bytes).into_bytes()).await;
        response.map_or_else(|error| error.to_string(), |response| response.verdict())
    }

    /// Sends only the head of a request, and returns the status if it is refused for that.
    async fn refusal(&self, board: usize, name: &str, bytes: u64) -> Option<String> {
        let mut upload =
            self.endpoints[board].begin_put(name, vec![0; bytes as usize].into(), 0).await.unwrap();
        let response = timeout(Duration::from_secs(10), upload.response()).await.ok()?;
        Some(response.unwrap().verdict())
    }

    fn pictures(&self) -> u64 {
        String::from_utf8(self.cluster.command(&["list", "cams/"]).stdout).unwrap().lines().count() as u64
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn unannounced_video_evicts_a_tenth_and_the_announced_one_is_stored() {
    const VIDEO_BYTES: u64 = 36 * MIB;
    let site = Site::full("failed-tenth", 3).await;
    let leader = site.cluster.settled().await;
    let followers = site.cluster.followers(leader);
    let video = Noise::new(1_000, VIDEO_BYTES).into_bytes();
    fs::write(site.cluster.path().join("video"), &video).unwrap();

    // By FTP and in chunks, the size is unknown. The attempts do not add up.
    let curl = Program::at("curl", site.cluster.path());
    let node = &site.cluster.nodes[followers[0]];
    let send = ["-sS", "--fail-with-body", "--noproxy", "*", "-u", &site.login, "-T", "video"];
    let ftp = format!("ftp://127.0.0.1:{}/album/video", node.ftp.unwrap());
    for _ in 0..2 {
        assert!(!curl.run(&[&send[..], &[&ftp]].concat()).status.success());
    }
    let http = format!("http://{}/album/video", node.http_address());
    let refused = curl.run(&[&send[..], &["-H", "Transfer-Encoding: chunked", &http]].concat());
    assert!(refused.out.contains("rusty-kv upload"), "{refused:?}");
    let left = site.pictures();
    // An eviction frees a portion more than is needed, and its last picture goes whole.
    assert!((PICTURES * 9 / 10 - 2..PICTURES).contains(&left), "{left} pictures are left");

    // The grant of one board counts at all, also under the next leader.
    let running = site.endpoints[followers[0]].begin_put("album/video", video, 0).await.unwrap();
    let is_granted =
        async || site.cluster.leader_status().await.allowance_bytes < Some(VIDEO_BYTES.cast_signed());
    eventually(LIMIT_S, "the grant leaves the allowance", is_granted, |is_granted| *is_granted).await;
    site.cluster.cli(&["leader", "transfer", &site.cluster.nodes[followers[1]].name], 0);
    let refusal = || site.refusal(leader, "album/other", VIDEO_BYTES);
    let is_final = |refusal: &Option<String>| {
        assert!(refusal.is_some(), "the space was granted twice");
        refusal.as_deref() == Some("507 InsufficientStorage")
    };
    eventually(LIMIT_S, "the other board has reported its upload", refusal, is_final).await;
    assert_eq!(site.refusal(leader, "album/video", VIDEO_BYTES).await.as_deref(), Some("503 SlowDown"));
    assert_eq!(site.put(leader, "cams/new.jpg", 2_000, 100_000).await, "200");

    running.finish().await.unwrap().expect("200");
    site.cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn released_reserve_is_no_room_for_a_video() {
    let site = Site::full("failed-reserve", 1).await;
    let status = async || site.cluster.leader_status().await;
    let before = status().await;

    // The reserve is gone, as after a fall below the floor, and other files keep it from being restored.
    let node = &site.cluster.nodes[0];
    let reserve = node.data_dir().join("reserve");
    let reserve_bytes = fs::metadata(&reserve).unwrap().len();
    node.signal(Signal::STOP);
    fs::remove_file(&reserve).unwrap();
    site.cards[0].fill_but(before.free_bytes);
    node.signal(Signal::CONT);

    let room_bytes = before.allowance_bytes.unwrap().cast_unsigned() - reserve_bytes;
    let is_lowered = |now: &StatusResponse| now.allowance_bytes < Some((room_bytes + 2 * MIB).cast_signed());
    eventually(LIMIT_S, "the reserve leaves the allowance", status, is_lowered).await;
    let refusal = site.refusal(0, "album/video", room_bytes + reserve_bytes / 2).await;
    assert_eq!(refusal.as_deref(), Some("507 InsufficientStorage"));
    assert_eq!(site.put(0, "album/video", 1_000, room_bytes / 2).await, "200");
    site.cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn uploads_that_break_off_evict_nothing_in_advance() {
    const CLIP_BYTES: u64 = 3 * MIB;
    let site = Site::full("failed-attempts", 1).await;
    for seed in 0..30 {
        let clip = Noise::new(seed, CLIP_BYTES).into_bytes();
        let _broken = site.endpoints[0].begin_put("cams/clip.mp4", clip, 2 * MIB as usize).await.unwrap();
        tokio::time::sleep(Duration::from_millis(150)).await;
    }

    let left = site.pictures();
    assert!(left >= PICTURES - CLIP_BYTES / MIB, "{left} pictures are left");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn restore_of_more_than_fits_stores_the_video_that_was_granted() {
    let source = Cluster::new("failed-source", 1, Discovery::Alone).with_slow_timing().formed().await;
    let path_of = |name: &str| source.path().join(name).to_str().unwrap().to_owned();
    for seed in 0..2 {
        fs::write(path_of("video"), Noise::new(1_000 + seed, 35 * MIB).into_bytes()).unwrap();
        source.cli(&["upload", &format!("album/{seed}.mp4"), &path_of("video")], 0);
    }
    source.cli(&["backup", &path_of("backup")], 0);

    let site = Site::full("failed-restore", 1).await;
    let restore = site.cluster.command(&["restore", &path_of("backup"), "--prefix", "album/", "--yes"]);
    assert!(String::from_utf8_lossy(&restore.stderr).contains("space is reserved"), "{restore:?}");
    assert!(!restore.status.success());
    assert_eq!(site.cluster.cli(&["list", "album/"], 0).matches(".mp4").count(), 1);
}
