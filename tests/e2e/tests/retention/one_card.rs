//! On the card of a single board, neither a trash of small values nor our own commands cost the camera its pictures.

use std::process::Output;
use std::time::Duration;

use e2e::web::{Endpoint, Program};
use e2e::{Cluster, Discovery, Noise, SmallDisk, eventually, files_below};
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

    /// Starts a board whose card has these pictures and 40 MB to spare, and evicts when it is full.
    async fn with_pictures(test: &str, parent: &tempfile::TempDir, pictures: u64) -> Board {
        let mut board = Board::start(test, parent).await;
        for number in 0..pictures {
            board.store_picture(number).await;
        }

        // A restart makes the node forget the upload rate, for which it would otherwise evict early.
        board.cluster.nodes[0].kill();
        board.cluster.start();
        board.cluster.settled().await;
        board.evict_with(40 * MB).await;
        board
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

    /// Returns the size of the database's tables.
    fn table_bytes(&self) -> u64 {
        let files = files_below(&self.card.path().join("data"));
        let tables = files.iter().filter(|(path, _)| path.extension().is_some_and(|end| end == "sst"));
        tables.map(|(_, meta)| meta.len()).sum()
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
    let full_bytes = board.table_bytes();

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

    board.cluster.cli(&["bucket", "set", "sensors", "--trash", "off", "--yes"], 0);
    let table_bytes = async || board.table_bytes();
    eventually(LIMIT_S, "the entries' space comes back", table_bytes, |bytes| *bytes < full_bytes / 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn copies_to_the_boards_own_card_are_refused_unless_they_are_small() {
    let dir = tempfile::tempdir().unwrap();
    let board = Board::with_pictures("own-card", &dir, 80).await;

    let assert_done = |output: Output| assert!(output.status.success(), "{output:?}");
    let run = |args: &[&str]| board.cluster.nodes[0].local_cli(args);
    let assert_refused = |output: Output| {
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(7) && text.contains("another disk"), "{text}");
    };
    let [on_card, on_usb] =
        [board.card.path(), dir.path()].map(|disk| disk.join("saved").display().to_string());

    assert_done(run(&["backup", &on_usb]));
    assert_refused(run(&["download", "cams/", &on_card]));
    assert_refused(run(&["restore", &on_usb, "--to", &on_card]));
    assert_refused(run(&["backup", &format!("{on_card}-backup")]));
    assert_done(run(&["download", "--prefix", "cams/000", &on_card]));

    // Files that are kept take no new space.
    (10..80).for_each(|number| std::fs::write(format!("{on_card}/{number:04}.jpg"), "edited").unwrap());
    assert_eq!(run(&["download", "--no-clobber", "cams/", &on_card]).status.code(), Some(1));
    assert_eq!(board.pictures(), 80);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn mirror_to_the_boards_own_card_waits_for_space() {
    let dir = tempfile::tempdir().unwrap();
    let board = Board::with_pictures("own-card-mirror", &dir, 50).await;
    let folder = board.card.path().join("mirror");
    std::fs::create_dir(&folder).unwrap();

    let home = board.cluster.path();
    let socket = board.card.path().join("data/control.sock");
    let cli = Program::cli(&board.cluster, home)
        .with("PATH", &Program::find("rclone", home).folder())
        .with("RUNTIME_DIRECTORY", home.to_str().unwrap())
        .with("RUSTY_KV_SOCKET", socket.to_str().unwrap());
    let _mirror = cli.start(&["mirror", "cams", "--to", folder.to_str().unwrap(), "--name", "here"]);

    let alerts = async || String::from_utf8(board.cluster.command(&["alerts"]).stdout).unwrap();
    let copies = async || {
        files_below(&folder)
            .iter()
            .filter(|(path, _)| path.extension().is_some_and(|end| end == "jpg"))
            .count()
    };
    eventually(LIMIT_S, "the alert is raised", alerts, |alerts| alerts.contains("another disk")).await;
    assert_eq!(copies().await, 0);

    std::fs::remove_file(board.card.path().join("system")).unwrap();
    eventually(LIMIT_S, "all pictures are copied", copies, |copies| *copies == 50).await;
    eventually(LIMIT_S, "the alert ends", alerts, |alerts| !alerts.contains("mirror-broken")).await;
    assert_eq!(board.pictures(), 50);
}
