//! Cameras that keep the disks full go on when other buckets grow, and when a smaller card replaces a board.
//! No picture is evicted for a card that is far too small, unless the owner asks for that.

use std::fs;
use std::time::Duration;

use e2e::web::Endpoint;
use e2e::{Cluster, Discovery, Noise, SmallDisk, eventually, required};
use tokio::task::JoinSet;
use tokio::time::timeout;

const MIB: u64 = 1 << 20;
const SMALL_BYTES: u64 = 60_000;
const CARD_BYTES: u64 = 256 * MIB;
const SMALLER_CARD_BYTES: u64 = 240 * MIB;
const FAR_SMALLER_CARD_BYTES: u64 = 176 * MIB;
/// The free space below which a node of `with_low_marks` takes no log entries.
const FLOOR_BYTES: u64 = 3 * MIB;
/// Pictures that the new rule may evict, because the cards were filled up to its mark.
const SLACK_PICTURES: u64 = 4;
/// More pictures of 1 MiB than the working space holds.
const PICTURES: u64 = 80;
const LIMIT_S: u64 = 90;
const RESERVED: &str = "reserved for the buckets with delete-oldest";

struct Site {
    cluster: Cluster,
    endpoints: Vec<Endpoint>,
    login: String,
    /// How many pictures have been uploaded, including those that were evicted since.
    pictures: u64,
    cards: Vec<SmallDisk>,
}

/// Unmounts the cards before the cluster removes its directory.
impl Drop for Site {
    fn drop(&mut self) {
        self.cluster.nodes.iter_mut().for_each(|node| node.end());
        self.cards.clear();
    }
}

fn with_low_marks(test: &str) -> Cluster {
    let mut cluster = Cluster::new(test, 3, Discovery::Peers).with_slow_timing();
    for (name, mib) in [("LOW_MARK", "12"), ("WRITE_BUFFER", "1"), ("LOG_KEEP", "2")] {
        cluster.set(&format!("RUSTY_KV_STORAGE_{name}_MIB"), mib);
    }
    cluster
}

impl Site {
    /// Three boards whose cards a camera has filled.
    async fn full(test: &str) -> Site {
        Site::fill(Cluster::new(test, 3, Discovery::Peers).with_slow_timing().with_usual_marks()).await
    }

    /// Like `full`, with free-space marks that are as small a part of the card as on a real one.
    async fn full_with_low_marks(test: &str) -> Site {
        Site::fill(with_low_marks(test)).await
    }

    async fn empty(cluster: Cluster) -> Site {
        let (mut cluster, mut cards) = (cluster.serving_http().serving_ftp(), Vec::new());
        for index in 0..cluster.nodes.len() {
            cards.push(SmallDisk::mount(cluster.path(), &format!("card{index}"), CARD_BYTES));
            cluster.nodes[index].set_data_dir(&cards[index].path().join("data"));
        }

        let cluster = cluster.formed().await;
        let key = cluster.access_key("cameras", &[]).await;
        cluster.bucket("cams").await;
        cluster.bucket("album").await;
        let (endpoints, login) = (cluster.endpoints(&key), format!("{}:{}", key.id, key.secret));
        Site { cluster, endpoints, login, pictures: 0, cards }
    }

    async fn fill(cluster: Cluster) -> Site {
        let mut site = Site::empty(cluster).await;
        let status = site.cluster.leader_status().await;
        site.record((status.free_bytes - status.low_mark_bytes * 3 / 2) / MIB).await;
        site.start_evicting().await
    }

    /// Three boards with this many small pictures, and plenty of free space.
    async fn with_small_pictures(cluster: Cluster, pictures: u64) -> Site {
        let mut site = Site::empty(cluster).await;
        for number in 0..pictures {
            site.put(0, &format!("cams/{number:04}.jpg"), number, SMALL_BYTES).await.unwrap();
        }
        site.pictures = pictures;
        site.start_evicting().await
    }

    async fn start_evicting(mut self) -> Site {
        // A restart makes the nodes forget the upload rate, for which they would otherwise evict early.
        self.cluster.nodes.iter_mut().for_each(|node| node.kill());
        self.cluster.start();
        self.cluster.settled().await;
        self.cluster.cli(&["bucket", "set", "cams", "--when-full", "delete-oldest", "--yes"], 0);
        let knows = async || (0..3).all(|index| self.peak(index).is_some());
        eventually(LIMIT_S, "all boards know the peak", knows, |knows| *knows).await;
        self
    }

    /// Uploads this many more pictures of 1 MiB, and retries each until it is stored.
    async fn record(&mut self, pictures: u64) {
        for number in self.pictures..self.pictures + pictures {
            let (name, at) = (format!("cams/{number:04}.jpg"), number as usize % self.endpoints.len());
            let put = async || self.put(at, &name, number, MIB).await;
            eventually(LIMIT_S, "a picture is stored", put, Result::is_ok).await.unwrap();
        }
        self.pictures += pictures;
    }

    /// Uploads a file at the endpoint with the index `at`. The error is the text of the refusal.
    async fn put(&self, at: usize, name: &str, seed: u64, bytes: u64) -> Result<(), String> {
        match self.endpoints[at].put(name, Noise::new(seed, bytes).into_bytes()).await {
            Ok(response) if response.verdict() == "200" => Ok(()),
            Ok(response) => Err(response.text()),
            // The node may close the connection before the body is sent.
            Err(error) => Err(error.to_string()),
        }
    }

    /// Stores files in the album until the cluster has refused them for some seconds. Returns how many were
    /// stored.
    async fn fill_album(&self) -> u64 {
        let (mut files, mut refusals) = (0, 0);
        while refusals < 8 {
            match self.put(files as usize % 3, &format!("album/{files}"), 1_000 + files, MIB).await {
                Ok(()) => (files, refusals) = (files + 1, 0),
                Err(_) => {
                    refusals += 1;
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            }
        }
        files
    }

    /// Returns how many pictures are left, which must be the newest ones.
    fn newest_pictures(&self) -> u64 {
        let listed = String::from_utf8(self.cluster.command(&["list", "cams/"]).stdout).unwrap();
        let left = listed.lines().count() as u64;
        let newest = (self.pictures - left..self.pictures).map(|number| format!("cams/{number:04}.jpg"));
        assert!(listed.lines().eq(newest), "{listed}");
        left
    }

    /// Returns the peak size of the cameras' pictures in bytes, or `None` if the node has not saved one yet.
    fn peak(&self, index: usize) -> Option<u64> {
        let text = fs::read_to_string(self.cluster.nodes[index].data_dir().join("retention")).ok()?;
        text.lines().next()?.parse().ok()
    }

    /// Restarts a board with an empty card. Returns its old and its new node id.
    async fn insert_blank_card(&mut self, index: usize, bytes: u64) -> [u64; 2] {
        let old = self.cluster.kv(index).status().await.unwrap().node_id;
        self.cluster.nodes[index].kill();

        let name = format!("card{}", self.cards.len());
        let card = SmallDisk::mount(self.cluster.path(), &name, bytes);
        self.cluster.nodes[index].set_data_dir(&card.path().join("data"));
        self.cards.push(card);

        self.cluster.nodes[index].start();
        [old, self.cluster.wait_pending(index).await]
    }

    async fn wait_for_alerts(&self, what: &str, holds: impl Fn(&str) -> bool) -> String {
        let alerts = async || e2e::output_text(&self.cluster.command(&["alerts"]));
        eventually(LIMIT_S, what, alerts, |text| holds(text)).await
    }

    /// Runs the `bucket set` that a message advises.
    fn follow_advice(&self, message: &str) {
        let command = message.split('`').find(|part| part.contains("--max")).expect(message);
        let args: Vec<&str> = command.split_whitespace().skip(2).chain(["--yes"]).collect();
        self.cluster.cli(&args, 0);
    }

    /// Gives a board an empty card of this size, and waits until its new node has replaced the old one.
    async fn replace(&mut self, index: usize, bytes: u64) {
        let [old, new] = self.insert_blank_card(index, bytes).await;
        self.cluster
            .cli(&["member", "replace", &format!("{old:016x}"), &format!("{new:016x}"), "--no-wait"], 0);
        self.wait_for_voter(new).await;
    }

    async fn wait_for_voter(&self, new: u64) {
        let members = async || self.cluster.leader_status().await.members;
        eventually(LIMIT_S, "the new card has replaced the old one", members, |members| {
            members.len() == 3 && members.iter().any(|member| member.node_id == new && member.voter)
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn album_is_refused_before_the_camera() {
    let mut site = Site::full("working-album").await;
    assert!(site.fill_album().await > 0, "pictures make space for other files");

    // Other files take a little, so that the allowance stays used up whatever the stores free meanwhile.
    site.cards.iter().for_each(|card| card.fill_but(card.free_bytes() - 8 * MIB));
    let refused = async || site.put(1, "album/small", 0, 60_000).await;
    let refusal = eventually(LIMIT_S, "a small file is refused", refused, Result::is_err).await.unwrap_err();
    assert!(refusal.contains(RESERVED), "{refusal}");

    let (cluster, path) = (&site.cluster, site.cluster.path().join("file"));
    let (file, newest) = (path.to_str().unwrap(), format!("cams/{:04}.jpg", site.pictures - 1));
    fs::write(&path, Noise::new(2_000, 200_000).into_bytes()).unwrap();
    for command in
        [&["upload", "album/a", file][..], &["set", "b", &"x".repeat(5_000)], &["copy", &newest, "album/c"]]
    {
        let printed = cluster.cli(command, 3);
        assert!(printed.contains(RESERVED), "{printed}");
    }
    for node in &cluster.nodes {
        let mut curl = std::process::Command::new(required("curl"));
        curl.args(["-vsS", "--noproxy", "*", "-u", &site.login, "-T", file]);
        let sent = curl.arg(format!("ftp://127.0.0.1:{}/album/d", node.ftp.unwrap())).output().unwrap();
        assert!(!sent.status.success(), "{sent:?}");
    }

    cluster.cli(&["set", "setting", "on"], 0);
    cluster.cli(&["move", "album/0", "album/first"], 0);

    let leader = cluster.settled().await;
    site.cluster.nodes[leader].kill();
    site.cluster.nodes[leader].start();
    site.cluster.settled().await;
    site.put(leader, "album/late", 3_000, MIB).await.unwrap_err();

    site.record(PICTURES).await;
    let (left, peak) = (site.newest_pictures(), site.peak(leader).unwrap());
    assert!(left * MIB >= peak * 7 / 16, "{left} pictures of a peak of {peak} bytes");
    site.cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn smaller_card_replaces_a_board_and_learns_the_peak() {
    let mut site = Site::full_with_low_marks("working-card").await;
    let leader = site.cluster.settled().await;
    let (board, peak) = (site.cluster.followers(leader)[0], site.peak(leader).unwrap());
    let before = site.newest_pictures();
    assert!(before * MIB >= peak * 7 / 8, "the new rule has evicted what nothing needed");

    site.replace(board, SMALLER_CARD_BYTES).await;
    // If all pictures fit below its low mark, the card can become a voter before the leader evicts any.
    let kept = async || site.newest_pictures() * MIB;
    eventually(LIMIT_S, "pictures have made space", kept, |bytes| *bytes < (before - 5) * MIB).await;

    // The second new card never sees the pictures at their peak.
    site.replace(board, SMALLER_CARD_BYTES).await;
    let learned = async || site.peak(board);
    eventually(LIMIT_S, "the new board knows the peak", learned, |known| *known >= Some(peak * 15 / 16))
        .await;

    site.record(PICTURES / 2).await;
    assert!(site.newest_pictures() * MIB >= peak * 7 / 16);
    site.cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn far_smaller_card_joins_only_after_the_advised_command() {
    let mut site = Site::full_with_low_marks("working-spare").await;
    let board = site.cluster.followers(site.cluster.settled().await)[0];
    let [old, new] = site.insert_blank_card(board, FAR_SMALLER_CARD_BYTES).await;

    let [old_id, new_id] = [old, new].map(|id| format!("{id:016x}"));
    let refusal = site.cluster.cli(&["member", "replace", &old_id, &new_id], 4);
    site.wait_for_alerts("the card is named", |text| text.contains("disk-crowded")).await;
    assert!(site.newest_pictures() >= site.pictures - SLACK_PICTURES);

    // The fetches must leave space for the log, which brings the deletions.
    let card = site.cards.last().unwrap();
    let free_bytes = async || card.free_bytes();
    eventually(LIMIT_S, "the fetches fill the card", free_bytes, |bytes| *bytes < 16 * MIB).await;
    for _ in 0..50 {
        assert!(card.free_bytes() >= FLOOR_BYTES, "{} bytes are free", card.free_bytes());
        tokio::time::sleep(Duration::from_millis(100)).await;
    }

    site.follow_advice(&refusal);
    site.wait_for_voter(new).await;
    site.wait_for_alerts("the alert ends", |text| !text.contains("disk-crowded")).await;
    site.cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn voter_that_cannot_fit_costs_no_picture_until_the_owner_acts() {
    let mut site = Site::full_with_low_marks("working-voter").await;

    // Like a forgotten card: the same voter, without the pictures, and with space for a quarter of them.
    let followers = site.cluster.followers(site.cluster.settled().await);
    let node = &mut site.cluster.nodes[followers[0]];
    node.kill();
    for folder in fs::read_dir(node.data_dir().join("blobs")).unwrap().flatten() {
        for blob in fs::read_dir(folder.path()).into_iter().flatten().flatten() {
            fs::remove_file(blob.path()).unwrap();
        }
    }
    site.cards[followers[0]].fill_but(64 * MIB);
    node.start();
    site.wait_for_alerts("the card is full", |text| text.contains("disk-full")).await;

    site.cluster.nodes[followers[1]].kill();
    let is_needed = |text: &str| text.contains("board-down") && text.contains("--max");
    let alerts = site.wait_for_alerts("the quorum needs the card", is_needed).await;
    assert!(site.newest_pictures() >= site.pictures - SLACK_PICTURES);

    let file = site.cluster.path().join("refused.jpg");
    for bytes in [SMALL_BYTES, 200_000] {
        fs::write(&file, Noise::new(2_000, bytes).into_bytes()).unwrap();
        let args = ["--timeout", "10s", "upload", "cams/refused.jpg", file.to_str().unwrap()];
        let upload = async || site.cluster.command(&args).status.code();
        eventually(LIMIT_S, "an upload is refused as not executed", upload, |code| *code == Some(3)).await;
    }

    site.follow_advice(&alerts);
    site.endpoints.remove(followers[1]);
    site.record(5).await;
    site.wait_for_alerts("the alerts end", |text| {
        !text.contains("disk-crowded") && !text.contains("disk-full")
    })
    .await;
    site.cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn log_that_costs_a_tenth_of_the_pictures_is_reported() {
    let site = Site::full_with_low_marks("working-log").await;
    let log = site.cards[2].path().join("log");
    fs::create_dir(&log).unwrap();

    for part in 0..7 {
        let free_bytes = async || site.cards[2].free_bytes();
        eventually(LIMIT_S, "pictures make space", free_bytes, |bytes| *bytes > 16 * MIB).await;
        fs::write(log.join(part.to_string()), vec![1; 4 * MIB as usize]).unwrap();
    }

    site.wait_for_alerts("the log is reported", |text| text.contains("history-shortened")).await;
    fs::remove_dir_all(log).unwrap();
    site.wait_for_alerts("the alert ends", |text| !text.contains("history-shortened")).await;
    site.cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn snapshot_of_small_pictures_is_fetched_again_after_the_advised_command() {
    let mut site = Site::with_small_pictures(with_low_marks("working-snapshot"), 700).await;
    let board = site.cluster.followers(site.cluster.settled().await)[0];

    let [old, new] = site.insert_blank_card(board, 52 * MIB).await;
    let [old_id, new_id] = [old, new].map(|id| format!("{id:016x}"));
    let refusal = site.cluster.cli(&["member", "replace", &old_id, &new_id], 4);
    site.wait_for_alerts("the snapshot has failed", |text| text.contains("snapshot-no-space")).await;
    assert_eq!(site.newest_pictures(), site.pictures);

    site.follow_advice(&refusal);
    site.wait_for_voter(new).await;
    site.cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn small_pictures_are_evicted_only_once_for_a_smaller_card() {
    let mut cluster = with_low_marks("working-once");
    // A disk with plenty of space tolerates four write buffers of garbage, which is then more than is evicted.
    cluster.set("RUSTY_KV_STORAGE_WRITE_BUFFER_MIB", "4");
    let mut site = Site::with_small_pictures(cluster, 700).await;

    let board = site.cluster.followers(site.cluster.settled().await)[0];
    site.replace(board, 74 * MIB).await;
    let evicted_bytes = (site.pictures - site.newest_pictures()) * SMALL_BYTES;
    assert!(evicted_bytes <= 13 * MIB, "{evicted_bytes} is more than the working space and a portion");
    site.cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn videos_that_do_not_fit_together_are_refused_before_their_first_byte() {
    const VIDEOS: u64 = 64;
    const VIDEO_BYTES: u64 = 8 * MIB;
    let mut site = Site::full_with_low_marks("working-videos").await;
    let leader = site.cluster.settled().await;
    let pictures_before = site.newest_pictures();

    // A refusal needs no byte of the body, so a video without a response has been admitted.
    let mut attempts = JoinSet::new();
    for number in 0..VIDEOS {
        let video = Noise::new(5_000 + number, VIDEO_BYTES).into_bytes();
        let endpoint = &site.endpoints[number as usize % site.endpoints.len()];
        let mut upload = endpoint.begin_put(&format!("album/{number}"), video, 0).await.unwrap();
        attempts
            .spawn(async move { (timeout(Duration::from_secs(10), upload.response()).await.ok(), upload) });
    }
    let mut admitted = Vec::new();
    for (refusal, upload) in attempts.join_all().await {
        match refusal {
            Some(refusal) => {
                let text = refusal.unwrap().text();
                assert!(text.contains(RESERVED), "{text}");
            }
            None => admitted.push(upload),
        }
    }
    let stored = admitted.len() as u64;
    assert!((2..VIDEOS).contains(&stored), "{stored} videos were admitted");
    assert!(site.newest_pictures() + SLACK_PICTURES >= pictures_before, "grants evict nothing");
    site.put(leader, "cams/video", 0, VIDEO_BYTES).await.expect("a bucket that evicts is not refused");
    site.cluster.cli(&["delete", "cams/video"], 0);

    // The videos arrive side by side, at a rate that eviction can follow.
    let mut uploads = JoinSet::new();
    for upload in admitted {
        uploads.spawn(upload.finish_slowly(MIB as usize / 4, Duration::from_secs(1)));
    }
    for response in uploads.join_all().await {
        response.unwrap().expect("200");
    }
    assert!(site.newest_pictures() >= pictures_before / 2 - 1);
    site.record(3).await;
    site.cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn video_larger_than_the_cards_is_refused_although_nothing_can_be_evicted() {
    let site = Site::empty(with_low_marks("working-oversize")).await;
    let video = vec![0; CARD_BYTES as usize].into();
    let mut upload = site.endpoints[0].begin_put("album/video", video, 0).await.unwrap();
    upload.response().await.unwrap().expect("507 InsufficientStorage");
}
