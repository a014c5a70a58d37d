//! Transfers over weak Wi-Fi: they go on while bytes move, however slowly, and survive a drop-out.

use std::time::Duration;

use e2e::web::{Program, Running};
use e2e::{Board, Cluster, Lan, Noise, SlowLink, compare_dirs, eventually, on_lan, write_noise_files};

const LINK: SlowLink = SlowLink::new(1_000_000);
/// A file of this size is stored in the log.
const SMALL_BYTES: u64 = 50_000;
/// A file of this size is a blob.
const LARGE_BYTES: u64 = 150_000;
/// A file of this size takes 12 s on `LINK`, which is longer than `SHORT_TIMEOUT`.
const VIDEO_BYTES: u64 = 1_500_000;
const SHORT_TIMEOUT: [&str; 2] = ["--timeout", "8s"];
const DROP_OUT: Duration = Duration::from_secs(7);
const LIMIT_S: u64 = 60;

const UPLOAD: &[&str] = &["upload", "card/", "--to", "photos/card/"];
const DOWNLOAD: &[&str] = &["download", "photos/card/", "copy/"];

/// A closed cluster, and a laptop with the folder `card`.
struct Home {
    cluster: Cluster,
    lan: Lan,
}

impl Home {
    async fn new(test: &str, lan: Lan, file_sizes: &[u64]) -> Home {
        let mut cluster = Cluster::on_lan(test, &lan.boards);
        cluster.close(lan.boards.len()).await;
        cluster.bucket("photos").await;
        write_noise_files(&cluster.path().join("card"), file_sizes);
        Home { cluster, lan }
    }

    fn start(&self, command: &[&str], options: &[&str]) -> Running {
        Program::cli(&self.cluster, self.cluster.path()).start(&[command, options].concat())
    }

    /// Transfers [`video_and_pictures`] over `LINK`, and cuts the laptop off when `receiver` has most of the
    /// video. Checks that the video is not sent again from its start.
    async fn transfer_across_drop_out(&self, command: &[&str], receiver: &Board) {
        let folder_bytes: u64 = video_and_pictures().iter().sum();
        self.lan.slow_down(LINK);
        receiver.conditions().arrived_bytes = 0;
        let arrived_bytes = async || receiver.conditions().arrived_bytes;
        let mut transfer = self.start(command, &[]);
        eventually(LIMIT_S, "data arrives", arrived_bytes, |bytes| *bytes > folder_bytes - VIDEO_BYTES / 4)
            .await;

        assert!(!transfer.is_over(), "it ended before the drop-out: {:?}", transfer.printed());
        self.lan.client.drop_out(DROP_OUT).await;
        transfer.end().assert_success();

        // Headers add about 0.15 MB. A restart of the video would add another 1 MB.
        let bytes = arrived_bytes().await;
        println!("the link has carried {bytes} bytes for {folder_bytes} bytes of files");
        assert!(bytes < folder_bytes + VIDEO_BYTES / 2, "too much was sent twice");
    }

    /// Downloads the folder at full speed, and compares it.
    fn assert_stored(&self) {
        self.lan.client.conditions().link = None;
        self.cluster.cli(DOWNLOAD, 0);
        self.assert_downloaded();
    }

    fn assert_downloaded(&self) {
        compare_dirs(&self.cluster.path().join("card"), &self.cluster.path().join("copy")).unwrap();
        self.cluster.assert_no_panics();
    }
}

/// Returns the sizes of an album whose small files, like its large ones, take longer than `SHORT_TIMEOUT` together.
fn album() -> Vec<u64> {
    [vec![LARGE_BYTES; 8], vec![SMALL_BYTES; 24]].concat()
}

fn video_and_pictures() -> Vec<u64> {
    [vec![VIDEO_BYTES], vec![SMALL_BYTES; 16]].concat()
}

#[test]
#[ignore = "end-to-end"]
fn upload_outlasts_its_timeout() {
    on_lan(1, async |lan| {
        let home = Home::new("wifi-up", lan, &album()).await;
        home.lan.slow_down(LINK);
        home.start(UPLOAD, &SHORT_TIMEOUT).end().assert_success();
        home.assert_stored();
    });
}

#[test]
#[ignore = "end-to-end"]
fn download_outlasts_its_timeout() {
    on_lan(1, async |lan| {
        let home = Home::new("wifi-down", lan, &album()).await;
        home.cluster.cli(UPLOAD, 0);
        home.lan.slow_down(LINK);
        home.start(DOWNLOAD, &SHORT_TIMEOUT).end().assert_success();
        home.assert_downloaded();
    });
}

#[test]
#[ignore = "end-to-end"]
fn upload_goes_on_after_a_drop_out() {
    on_lan(1, async |lan| {
        let home = Home::new("wifi-gap-up", lan, &video_and_pictures()).await;
        home.transfer_across_drop_out(UPLOAD, &home.lan.boards[0]).await;
        home.assert_stored();
    });
}

#[test]
#[ignore = "end-to-end"]
fn download_goes_on_after_a_drop_out() {
    on_lan(1, async |lan| {
        let home = Home::new("wifi-gap-down", lan, &video_and_pictures()).await;
        home.cluster.cli(UPLOAD, 0);
        home.transfer_across_drop_out(DOWNLOAD, &home.lan.client).await;
        home.assert_downloaded();
    });
}

/// The laptop has sent its last byte at once. The video then needs longer than the timeout to reach a follower.
#[test]
#[ignore = "end-to-end"]
fn boards_replicate_for_longer_than_the_timeout() {
    on_lan(3, async |lan| {
        let sizes = [vec![2 * VIDEO_BYTES], vec![LARGE_BYTES; 7]].concat();
        let home = Home::new("wifi-replication", lan, &sizes).await;
        for follower in home.cluster.followers(home.cluster.settled().await) {
            home.lan.boards[follower].conditions().link = Some(LINK);
        }

        home.start(UPLOAD, &SHORT_TIMEOUT).end().assert_success();
        home.assert_stored();
    });
}

/// Another program on the leader keeps that board's queue full, so that TCP and TLS need over a second to connect.
#[test]
#[ignore = "end-to-end"]
fn boards_store_pictures_although_the_leaders_packets_wait() {
    const DELAY: Duration = Duration::from_millis(700);
    /// The pause between two pictures of a camera, in which the nodes close their idle connections.
    const PAUSE: Duration = Duration::from_secs(21);

    on_lan(3, async |lan| {
        let home = Home::new("wifi-delay", lan, &[]).await;
        let key = home.cluster.access_key("camera", &["--allow-http"]).await;
        let endpoints = home.cluster.endpoints(&key);
        let leader = home.cluster.settled().await;
        home.lan.boards[leader].conditions().delay = DELAY;
        tokio::time::sleep(PAUSE).await;

        // A camera does not repeat its request after a 503, as `Endpoint::put` would.
        let put_at = async |node: usize| {
            let picture = Noise::new(node as u64, 100_000).into_bytes();
            let request = endpoints[node].request("PUT", &format!("photos/{node}.bin")).body(picture);
            request.signed(&key).send().await.unwrap().expect("200");
        };
        tokio::join!(put_at(leader), put_at(home.cluster.followers(leader)[0]));
        home.cluster.assert_no_panics();
    });
}
