//! Mirrors with real rclone: to an encrypted folder, and to a second cluster whose access key may only add.

mod albums;
mod bucket;
mod connections;
mod names;
mod parts;
mod proof;
mod weak_key;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use e2e::web::{AccessKey, Program, Running};
use e2e::{Cluster, Discovery, Noise, SmallDisk, eventually, files_below};
use proto::v1::Revisions;
use rustix::process::Signal;
use serde_json::Value;

use crate::keys::{LIMIT_S, TIMEOUT, ready_client};

/// The size of a file that is too large for a batch, and so is streamed.
const VIDEO_BYTES: u64 = 13 << 20;
/// The shortest time after which a mirror alerts, and the time to notice that.
const ALERT_LIMIT_S: u64 = 90 + LIMIT_S;

/// A cluster with the bucket `cams`, and what was stored in it.
struct Home {
    cluster: Cluster,
    rclone: Program,
    cli: Program,
    stored: Vec<Stored>,
}

#[derive(Debug)]
struct Stored {
    name: String,
    hash: [u8; 32],
    modified: SystemTime,
}

impl Home {
    async fn new(test: &str, nodes: usize) -> Home {
        let discovery = if nodes == 1 { Discovery::Alone } else { Discovery::Peers };
        let cluster = Cluster::new(test, nodes, discovery).formed().await;
        let rclone = Program::find("rclone", cluster.path());
        ready_client(&cluster).await;
        cluster.cli(&["bucket", "create", "cams", "--keep", "365d"], 0);
        let cli = Program::cli(&cluster, cluster.path()).with("PATH", &rclone.folder());
        Home { cluster, rclone, cli, stored: Vec::new() }
    }

    fn empty_folder(&self) -> PathBuf {
        let remote = self.cluster.path().join("remote");
        fs::create_dir(&remote).unwrap();
        remote
    }

    fn encrypt(&self, remote: &str) {
        self.rclone.run_ok(&[
            "config",
            "create",
            "secret",
            "crypt",
            &format!("remote={remote}"),
            "password=swordfish",
        ]);
    }

    fn befriend(&self, name: &str, friend: &Cluster, key: &AccessKey) {
        let endpoint = format!("endpoint=http://{}", friend.nodes[0].http_address());
        let (id, secret) = (format!("access_key_id={}", key.id), format!("secret_access_key={}", key.secret));
        self.rclone.run_ok(&["config", "create", name, "s3", "provider=Minio", &endpoint, &id, &secret]);
    }

    fn mirror(&self, to: &str, more: &[&str]) -> Running {
        // A mirror that is killed leaves its batch in its runtime directory.
        let cli = self.cli.clone().with("RUNTIME_DIRECTORY", self.cluster.path().to_str().unwrap());
        cli.start(&[&["mirror", "cams", "--to", to, "--name", "away", "--alert-after", "90s"], more].concat())
    }

    fn store(&mut self, name: &str, bytes: u64) {
        let seed = self.stored.len() as u64;
        let (path, modified) = (
            self.cluster.path().join("file"),
            SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000 + seed),
        );
        fs::write(&path, Noise::new(seed, bytes).into_bytes()).unwrap();
        File::open(&path).unwrap().set_modified(modified).unwrap();
        self.cluster.cli(&["--timeout", "60s", "upload", &format!("cams/{name}"), path.to_str().unwrap()], 0);
        self.stored.push(Stored { name: name.into(), hash: Noise::new(seed, bytes).hash(), modified });
    }

    /// Waits until `from` has every version of every file with its time, and returns the names there.
    async fn assert_arrives(&self, from: &str) -> Vec<String> {
        let (folder, start) = (self.cluster.path().join("back"), Instant::now());
        let missing = async || {
            let to = folder.to_str().unwrap();
            self.rclone.run(&[
                "sync",
                "--retries=1",
                "--no-unicode-normalization",
                "--exclude=/.rusty-kv-mirror**",
                from,
                to,
            ]);

            let read = |(path, meta): (_, fs::Metadata)| {
                (*blake3::hash(&fs::read(&path).unwrap()).as_bytes(), (meta.modified().unwrap(), path))
            };
            let found: BTreeMap<_, _> = files_below(&folder).into_iter().map(read).collect();
            let is_there = |file: &Stored| {
                let stem = folder.join(file.name.split('.').next().unwrap());
                found.get(&file.hash).is_some_and(|(modified, path)| {
                    *modified == file.modified && path.to_str().unwrap().starts_with(stem.to_str().unwrap())
                })
            };
            Vec::from_iter(self.stored.iter().filter(|file| !is_there(file)).map(|file| file.name.clone()))
        };

        eventually(LIMIT_S, "the remote has all files", missing, Vec::is_empty).await;
        println!("the remote has all files after {:.1?}", start.elapsed());

        let name = |path: &Path| path.strip_prefix(&folder).unwrap().to_str().unwrap().to_owned();
        let mut names: Vec<_> = files_below(&folder).iter().map(|(path, _)| name(path)).collect();
        names.sort();
        names
    }

    fn status(&self) -> Value {
        serde_json::from_slice(&self.cluster.command(&["mirror", "list", "-o", "json"]).stdout)
            .unwrap_or_default()
    }

    /// Whether the saved position covers all files. `behind_s` cannot tell, because it is also 0 during the first second
    /// of a mirror or a file.
    async fn is_caught_up(&self) -> bool {
        let client = self.cluster.client(TIMEOUT).await;
        let Some(stored) = client.list_mirrors().await.unwrap_or_default().pop() else { return false };
        let position = stored.position.unwrap_or_default();
        let after = position.gaps.first().map_or(position.head, |gap| gap.after);
        let prefix = stored.settings.unwrap().prefix;
        let unsent = client.list_written_files(&prefix, Revisions { after, through: u64::MAX }).await;
        unsent.is_ok_and(|page| page.revisions.is_some() && page.files.is_empty())
    }

    async fn assert_caught_up(&self) {
        eventually(
            LIMIT_S,
            "the position is saved",
            async || self.is_caught_up().await,
            |is_saved| *is_saved,
        )
        .await;
    }

    async fn assert_alert(&self, name: &str, is_raised: bool) {
        let alerts =
            async || String::from_utf8(self.cluster.command(&["alerts", "-o", "json"]).stdout).unwrap();
        eventually(ALERT_LIMIT_S, "the alert changes", alerts, |alerts| alerts.contains(name) == is_raised)
            .await;
    }
}

fn stop(mirror: Running) {
    mirror.signal(Signal::TERM);
    mirror.end().assert_success();
}

async fn assert_prints(mirror: &Running, text: &str) {
    eventually(LIMIT_S, text, async || mirror.printed().concat(), |printed| printed.contains(text)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn pictures_survive_the_loss_of_all_boards() {
    let mut home = Home::new("mirror-loss", 3).await;
    let remote = home.cluster.path().join("remote");
    home.encrypt(remote.to_str().unwrap());

    home.store("old.jpg", 100);
    let working = home.mirror("secret:", &["--bwlimit", "100k"]);
    assert_prints(&working, "sends the files now").await;
    let _spare = home.mirror("secret:", &[]);
    assert_eq!(home.assert_arrives("secret:").await, ["old.jpg"]);
    assert!(home.cluster.cli(&["mirror", "remove", "away"], 5).contains("stop it on every board"));

    // The slow remote keeps the batch open until the leader and the mirror die.
    (0..4).for_each(|number| home.store(&format!("front/{number}.jpg"), 1 << 20));
    let has_begun = async || files_below(&remote).len();
    eventually(LIMIT_S, "a file is on its way", has_begun, |files| *files > 2).await;
    working.kill_with_children();
    let leader = home.cluster.settled().await;
    home.cluster.nodes[leader].kill();
    home.store("front/new.jpg", 200_000);
    home.assert_arrives("secret:").await;

    home.store("old.jpg", 100);
    home.store("video.mp4", VIDEO_BYTES);
    home.cluster.cli(&["delete", "cams/front/new.jpg"], 0);
    home.store("front/new.jpg", 200_000);
    home.store("front/upload", 5);
    home.cluster.cli(&["move", "cams/front/upload", "cams/front/upload.jpg"], 0);
    home.assert_arrives("secret:").await;
    home.assert_caught_up().await;
    home.cluster.assert_no_panics();

    // Nothing is left but the remote and its password.
    let stored = std::mem::take(&mut home.stored);
    home.cluster.nodes.iter_mut().filter(|node| node.is_running()).for_each(|node| node.kill());
    let mut new = Home::new("mirror-new", 1).await;
    new.encrypt(remote.to_str().unwrap());
    new.stored = stored;
    let names = new.assert_arrives("secret:").await;
    new.cluster.cli(&["sync", new.cluster.path().join("back").to_str().unwrap(), "cams/"], 0);

    let _again = new.mirror("secret:", &[]);
    new.assert_caught_up().await;
    let again = new.assert_arrives("secret:").await;
    assert_eq!(again, names);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn friend_who_only_lets_us_add_goes_away_and_returns() {
    let mut home = Home::new("mirror-home", 1).await;
    let mut friend = Cluster::new("mirror-friend", 1, Discovery::Alone).serving_http().formed().await;
    friend.bucket("ours").await;
    let (add, read) = (
        friend.access_key("add", &["--role", "add"]).await,
        friend.access_key("read", &["--role", "read"]).await,
    );
    home.befriend("reading", &friend, &read);

    home.befriend("friend", &friend, &AccessKey { secret: "wrong".into(), ..add.clone() });
    home.store("a.jpg", 5 << 20);
    home.store("video.mp4", VIDEO_BYTES);
    let mirror = home.mirror("friend:ours/cams", &[]);
    assert_prints(&mirror, "SignatureDoesNotMatch").await;
    home.befriend("friend", &friend, &add);
    assert_eq!(home.assert_arrives("reading:ours/cams").await, ["a.jpg", "video.mp4"]);

    // Without its saved position, the mirror sends both files again.
    stop(mirror);
    home.cluster.cli(&["mirror", "remove", "away"], 0);
    let mirror = home.mirror("friend:ours/cams", &[]);
    home.assert_caught_up().await;
    assert_eq!(home.assert_arrives("reading:ours/cams").await, ["a.jpg", "video.mp4"]);

    friend.nodes[0].kill();
    home.cluster.cli(&["delete", "cams/a.jpg"], 0);
    home.store("a.jpg", 5 << 20);
    home.assert_alert("mirror-behind", true).await;
    friend.nodes[0].start();
    assert_eq!(home.assert_arrives("reading:ours/cams").await.len(), 3);
    home.assert_alert("mirror-behind", false).await;
    home.assert_alert("mirror-broken", false).await;
    assert!(home.cluster.cli(&["mirror", "list"], 0).contains("unverified"));

    // With a key that may only add, the mirror looks for its marker file by writing a probe under that name.
    // The second run must not mistake the first run's probe for the marker.
    drop(mirror);
    friend.cli(&["delete", "--prefix", "ours/cams/", "--yes"], 0);
    for _ in 0..2 {
        assert_prints(&home.mirror("friend:ours/cams", &[]), "does not find the mirror's copy").await;
    }
    home.cli.run_ok(&["mirror", "check", "away", "--send"]);
    home.stored.remove(0);
    assert_eq!(home.assert_arrives("reading:ours/cams").await, ["a.jpg", "video.mp4"]);
    home.assert_alert("mirror-broken", false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn full_remote_is_reported_and_newest_files_go_first() {
    let mut home = Home::new("mirror-full", 1).await;
    let disk = SmallDisk::mount(home.cluster.path(), "disk", 64 << 20);
    let remote = disk.path().join("cams");
    (0..20).for_each(|number| home.store(&format!("{number:02}.jpg"), 1 << 20));
    let mirror = home.mirror(remote.to_str().unwrap(), &[]);
    assert_prints(&mirror, "is no folder").await;

    disk.fill_but(8 << 20);
    fs::create_dir(&remote).unwrap();
    assert_prints(&mirror, "no space left").await;
    let sent: Vec<_> = (0..20).filter(|number| remote.join(format!("{number:02}.jpg")).exists()).collect();
    assert!(sent.ends_with(&[16, 17, 18, 19]) && sent[0] > 3, "{sent:?}");

    // Retention deletes files even if the mirror has not sent them yet.
    home.cluster
        .cli(&["bucket", "set", "cams", "--max", "18MiB", "--when-full", "delete-oldest", "--yes"], 0);
    home.assert_alert("mirror-behind", true).await;
    let left = home.cluster.cli(&["list", "cams/"], 0);
    home.stored.retain(|file| left.contains(&file.name));
    assert!(home.stored.len() < 20);
    assert_eq!(home.status()["missed"], 20 - home.stored.len());

    disk.free_up();
    home.assert_arrives(remote.to_str().unwrap()).await;
    home.assert_alert("mirror-behind", false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn stop_without_a_cluster_ends_before_systemd_kills() {
    const TIMEOUT_STOP_S: u64 = 40;
    let mut home = Home::new("mirror-alone", 1).await;
    let remote = home.cluster.path().join("remote");
    home.encrypt(remote.to_str().unwrap());
    home.store("a.jpg", 900);
    let mirror = home.mirror("secret:", &["--timeout", "100s"]);
    home.assert_arrives("secret:").await;

    home.cluster.nodes[0].kill();
    let signalled = std::time::Instant::now();
    stop(mirror);
    assert!(signalled.elapsed().as_secs() < TIMEOUT_STOP_S);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn stop_during_a_takeover_releases_the_lock() {
    let mut home = Home::new("mirror-stop", 1).await;

    let slow = home.cluster.path().join("slow");
    let called = slow.join("called");
    let script = format!(
        "#!/bin/sh\n/bin/sleep 1\n: >'{}'\nexec '{}/rclone' \"$@\"\n",
        called.display(),
        home.rclone.folder()
    );
    fs::create_dir(&slow).unwrap();
    fs::write(slow.join("rclone"), script).unwrap();
    fs::set_permissions(slow.join("rclone"), fs::Permissions::from_mode(0o755)).unwrap();
    home.cli = home.cli.with("PATH", slow.to_str().unwrap());
    // Unlike a disk, this remote takes a run of rclone for each request.
    home.encrypt(":memory:remote");

    let mirror = home.mirror("secret:", &[]);
    eventually(LIMIT_S, "it has the lock", async || home.status(), |status| status["worker"].is_string())
        .await;
    fs::remove_file(&called).unwrap();
    eventually(LIMIT_S, "it checks the copy", async || called.exists(), |is_called| *is_called).await;
    stop(mirror);
    home.cluster.cli(&["mirror", "remove", "away"], 0);
}
