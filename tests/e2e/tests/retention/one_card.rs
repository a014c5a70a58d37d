//! On the card of a single board, neither a trash of small values nor our own commands cost the camera its pictures.

use std::process::Output;
use std::time::Duration;

use e2e::web::Endpoint;
use e2e::{Cluster, Discovery, Noise, SmallDisk, eventually};
use tokio::task::JoinSet;

const MB: u64 = 1_000_000;
const CARD_BYTES: u64 = 320 << 20;
const LOW_MARK_MIB: u64 = 16;
const READINGS: u64 = 150_000;
const SENSORS: u64 = 200;
const LIMIT_S: u64 = 180;

struct Board {
    cluster: Cluster,
    http: Endpoint,
    card: SmallDisk,
}

/// Stops the node before its card is unmounted.
impl Drop for Board {
    fn drop(&mut self) {
        self.cluster.nodes[0].end();
    }
}

impl Board {
    /// Starts a board with the buckets `cams` and `sensors`, which have no rules.
    async fn start(test: &str, parent: &tempfile::TempDir) -> Board {
        let mut cluster = Cluster::new(test, 1, Discovery::Alone).serving_http();
        cluster.set("RUSTY_KV_STORAGE_LOW_MARK_MIB", &LOW_MARK_MIB.to_string());
        cluster.set("RUSTY_KV_STORAGE_WRITE_BUFFER_MIB", "2");
        cluster.set("RUSTY_KV_STORAGE_LOG_KEEP_MIB", "2");
        let card = SmallDisk::mount(parent.path(), "card", CARD_BYTES);
        cluster.nodes[0].set_data_dir(&card.path().join("data"));

        let cluster = cluster.formed().await;
        let key = cluster.access_key("camera", &[]).await;
        cluster.bucket("cams").await;
        cluster.bucket("sensors").await;
        Board { http: cluster.endpoints(&key).remove(0), cluster, card }
    }

    async fn store_picture(&self, number: u64) {
        let picture = Noise::new(number, MB).into_bytes();
        self.http.put(&format!("cams/{number:04}.jpg"), picture).await.unwrap().expect("200");
    }

    /// Lets other files take the card until `spare_bytes` are left above the low mark, and makes `cams` evict.
    async fn evict_with(&self, spare_bytes: u64) {
        let disk = rustix::fs::statvfs(self.card.path()).unwrap();
        let other_bytes = disk.f_bavail * disk.f_frsize - (LOW_MARK_MIB << 20) - spare_bytes;
        std::fs::write(self.card.path().join("system"), vec![1; other_bytes as usize]).unwrap();

        self.cluster.cli(&["bucket", "set", "cams", "--when-full", "delete-oldest", "--yes"], 0);
        let allowance = async || self.cluster.leader_status().await.allowance_bytes;
        eventually(LIMIT_S, "the rule is in force", allowance, Option::is_some).await;
    }

    fn pictures(&self) -> usize {
        self.cluster.cli(&["list", "cams/"], 0).matches(".jpg").count()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn trash_of_small_values_refuses_no_picture() {
    let dir = tempfile::tempdir().unwrap();
    let board = Board::start("tiny-trash", &dir).await;
    board.cluster.cli(&["bucket", "set", "sensors", "--trash", "7d"], 0);

    let client = board.cluster.client(Duration::from_secs(60)).await;
    let mut sensors = JoinSet::new();
    for sensor in 0..SENSORS {
        let client = client.clone();
        sensors.spawn(async move {
            for reading in 0..READINGS / SENSORS {
                client.set(format!("sensors/{sensor}").as_bytes(), reading.to_string(), None).await.unwrap();
            }
        });
    }
    sensors.join_all().await;

    for number in 0..40 {
        board.store_picture(number).await;
    }
    board.evict_with(20 * MB).await;
    let mut ticks = tokio::time::interval(Duration::from_secs(1));
    for number in 40..100 {
        ticks.tick().await;
        board.store_picture(number).await;
    }
    assert!(board.pictures() < 100, "the card has never been full");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn copies_to_the_boards_own_card_are_refused_unless_they_are_small() {
    let dir = tempfile::tempdir().unwrap();
    let mut board = Board::start("own-card", &dir).await;
    for number in 0..80 {
        board.store_picture(number).await;
    }
    // A restart makes the node forget the upload rate, for which it would otherwise evict early.
    board.cluster.nodes[0].kill();
    board.cluster.start();
    board.cluster.settled().await;
    board.evict_with(40 * MB).await;

    let run = |args: &[&str]| board.cluster.nodes[0].local_cli(args);
    let assert_refused = |output: Output| {
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(7) && text.contains("another disk"), "{text}");
    };
    let [on_card, on_usb] =
        [board.card.path(), dir.path()].map(|disk| disk.join("saved").display().to_string());

    assert!(run(&["backup", &on_usb]).status.success());
    assert_refused(run(&["download", "cams/", &on_card]));
    assert_refused(run(&["restore", &on_usb, "--to", &on_card]));
    assert_refused(run(&["backup", &format!("{on_card}-backup")]));
    assert!(run(&["download", "--prefix", "cams/000", &on_card]).status.success());
    assert_eq!(board.pictures(), 80);
}
