//! A backup is a consistent snapshot of a running cluster, and restores it when all boards are gone. An
//! interrupted backup leaves the earlier ones intact.

mod ca;
mod disk;
mod pictures_out;
mod stale;
mod undo;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client::{Client, Kind, Sink, Value};
use e2e::{Card, Cluster, Discovery, Noise, blob_file, client_command, eventually};
use serde_json::Value as Json;

const BLOB_BYTES: u64 = 1_500_000;
const BLOBS: u64 = 24;
const SMALL: u64 = 400;

async fn put_blob(client: &Client, key: &str, seed: u64) {
    Noise::new(seed, BLOB_BYTES).store(client, key).await;
}

/// Reads the key's value as a decimal number. Returns `None` if the key does not exist.
async fn number(client: &Client, key: &str) -> Option<u64> {
    match client.get(key.as_bytes()).await.unwrap()? {
        Value::Inline(_, bytes) => Some(std::str::from_utf8(&bytes).unwrap().parse().unwrap()),
        Value::Large(_) => panic!("{key} is large"),
    }
}

/// Increments two keys in turn, so that the second is never ahead of the first. Returns their last value once
/// `stop` is set.
async fn count(client: Client, stop: Arc<AtomicBool>) -> u64 {
    for turn in 1.. {
        for key in ["count/first", "count/second"] {
            while let Err(error) = client.set(key.as_bytes(), turn.to_string(), None).await {
                assert_ne!(error.kind, Kind::Rejected, "{error}");
            }
        }
        if stop.load(Ordering::Relaxed) {
            return turn;
        }
    }
    unreachable!("the range has no end")
}

fn command(cluster: &Cluster, args: &[&str]) -> Command {
    client_command(cluster.path(), &[&["--addr", &cluster.addresses()], args].concat())
}

/// Runs the command with `-o json`, checks its exit code, and returns the last object printed, or `null`.
#[track_caller]
fn json(cluster: &Cluster, args: &[&str], code: i32) -> Json {
    let output = cluster.command(&[&["-o", "json"], args].concat());
    let printed = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{args:?}: {printed}{errors}");
    printed.lines().last().map(|line| serde_json::from_str(line).unwrap()).unwrap_or_default()
}

/// Any of the files in the subfolders of a folder.
fn file_in(dir: &Path) -> PathBuf {
    let first = |dir: &Path| fs::read_dir(dir).unwrap().next().unwrap().unwrap().path();
    first(&first(dir))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn backup_under_load_is_consistent() {
    let mut old = Cluster::of_three("backup").await;
    let client = old.client(Duration::from_secs(30)).await;
    old.cli(&["bucket", "create", "cams", "--keep", "30d"], 0);
    for seed in 0..BLOBS {
        put_blob(&client, &format!("cams/{seed}"), seed).await;
    }
    put_blob(&client, "the same as cams/3", 3).await;
    for seed in 0..SMALL {
        client.set(format!("small/{seed}").as_bytes(), seed.to_string(), None).await.unwrap();
    }

    let stop = Arc::new(AtomicBool::new(false));
    let counting = tokio::spawn(count(client.clone(), stop.clone()));
    eventually(10, "the count begins", async || number(&client, "count/second").await, Option::is_some).await;

    let dir = old.path().join("disk");
    let dir = dir.to_str().unwrap().to_owned();
    let leader = old.settled().await;
    let mut backup = command(&old, &["-o", "json", "backup", &dir]).stdout(Stdio::piped()).spawn().unwrap();
    let images = PathBuf::from(&dir).join("new");
    eventually(20, "the first image arrives", async || images.is_dir(), |is_there| *is_there).await;
    old.nodes[leader].kill();
    let ended = tokio::task::spawn_blocking(move || (backup.wait().unwrap(), backup)).await.unwrap().0;
    assert!(ended.success(), "{ended}");

    old.nodes[leader].start();
    client.set(b"later", "x", None).await.unwrap();
    stop.store(true, Ordering::Relaxed);
    let last = counting.await.unwrap();

    // The second backup adds the few keys that have changed, and no blob.
    let second = json(&old, &["backup", &dir], 0);
    assert!(second["new_files"].as_u64().unwrap() <= 8, "{second}");
    assert!(second["new_bytes"].as_u64().unwrap() < BLOB_BYTES, "{second}");
    assert_eq!(second["number"], 2);
    let verified = json(&old, &["backup", "--verify", &dir], 0);
    assert_eq!((&verified["backups"], &verified["images"]), (&2.into(), &BLOBS.into()), "{verified}");
    let age = async || old.kv(leader).status().await.ok().and_then(|status| status.backup_age_s);
    eventually(20, "the cluster knows of it", age, Option::is_some).await;

    // All boards are destroyed.
    old.nodes.iter_mut().for_each(e2e::Node::kill);
    let new = Cluster::of_three("restore").await;
    let client = new.client(Duration::from_secs(30)).await;
    let restored = json(&new, &["restore", "--number", "1", &dir], 0);
    println!("{restored}");
    assert!(restored["set_up_again"].to_string().contains("rusty-kv-mirror@"));

    for seed in 0..BLOBS {
        let expected = Some((BLOB_BYTES, Noise::new(seed, BLOB_BYTES).hash()));
        assert_eq!(new.kv(0).digest(format!("cams/{seed}").as_bytes()).await.unwrap(), expected, "{seed}");
    }
    let twin = Some((BLOB_BYTES, Noise::new(3, BLOB_BYTES).hash()));
    assert_eq!(new.kv(1).digest(b"the same as cams/3").await.unwrap(), twin);
    for seed in 0..SMALL {
        assert_eq!(number(&client, &format!("small/{seed}")).await, Some(seed));
    }
    assert!(client.get(b"later").await.unwrap().is_none(), "it was written after the snapshot");
    let first = number(&client, "count/first").await.unwrap();
    let second = number(&client, "count/second").await.unwrap();
    assert!(second <= first && first <= second + 1 && first <= last, "{first} {second} of {last}");
    assert_eq!(json(&new, &["bucket", "list"], 0)["keep_s"], 30 * 86_400);

    // Keys that were written since then are kept, unless `--overwrite` is given.
    client.set(b"small/7", "newer", None).await.unwrap();
    client.delete(b"cams/7", None).await.unwrap();
    let again = json(&new, &["restore", "--number", "1", &dir], 1);
    assert_eq!((&again["keys"], &again["kept"]), (&1.into(), &1.into()), "{again}");
    let printed = new.cli(&["restore", "--number", "1", &dir], 1);
    assert!(printed.contains("small/7"), "{printed}");
    json(&new, &["restore", "--number", "1", "--prefix", "small/", "--overwrite", &dir], 0);
    assert_eq!(number(&client, "small/7").await, Some(7));

    // A damaged blob is found, and its key named.
    let damaged = file_in(&PathBuf::from(&dir).join("images"));
    let mut bytes = fs::read(&damaged).unwrap();
    bytes[70_000] ^= 1;
    fs::write(&damaged, bytes).unwrap();
    let printed = new.cli(&["backup", "--verify", &dir], 6);
    assert!(printed.contains("cams/") && printed.contains(damaged.to_str().unwrap()), "{printed}");
    new.converged().await;
    new.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn unplugged_disk_keeps_earlier_backup() {
    let cluster = Cluster::of_three("pulled").await;
    let mut card = Card::insert(cluster.path(), "usb", 96 << 20);
    let client = cluster.client(Duration::from_secs(30)).await;
    for seed in 0..8 {
        put_blob(&client, &format!("first/{seed}"), seed).await;
    }

    let dir = card.path().join("home").to_str().unwrap().to_owned();
    let on_card = |card: &Card, args: &[&str]| {
        let enter = card.enter();
        let inner = command(&cluster, args);
        let mut command = Command::new(&enter[0]);
        command.args(&enter[1..]).arg(inner.get_program()).args(inner.get_args());
        command.env_clear().env("HOME", cluster.path()).env("PATH", "/usr/bin:/bin").stdin(Stdio::null());
        command
    };

    // Starts a backup and waits until it has written some blobs.
    let begun = async |card: &Card| {
        let backup = on_card(card, &["backup", &dir]).stderr(Stdio::null()).spawn().unwrap();
        let new = card.seen_from_outside().join("home/new");
        let arrived = async || fs::read_dir(&new).map_or(0, |files| files.count());
        eventually(20, "some images arrive", arrived, |files| *files >= 3).await;
        backup
    };
    let code = |command: &mut Command| command.output().unwrap().status.code();

    assert_eq!(code(&mut on_card(&card, &["backup", &dir])), Some(0));

    for seed in 100..120 {
        put_blob(&client, &format!("second/{seed}"), seed).await;
    }

    let mut backup = begun(&card).await;
    card.cut();
    let ended = tokio::task::spawn_blocking(move || backup.wait().unwrap()).await.unwrap();
    assert_eq!(ended.code(), Some(7));

    card.restore();
    let verified = on_card(&card, &["-o", "json", "backup", "--verify", &dir]).output().unwrap();
    let printed: Json = serde_json::from_slice(&verified.stdout).unwrap();
    assert_eq!((verified.status.code(), &printed["images"]), (Some(0), &8.into()), "{printed}");

    // A backup that was killed resumes with the files that it has.
    let mut backup = begun(&card).await;
    backup.kill().unwrap();
    backup.wait().unwrap();
    assert_eq!(code(&mut on_card(&card, &["backup", "--verify", &dir])), Some(0));
    assert_eq!(code(&mut on_card(&card, &["backup", &dir])), Some(0));

    // A full disk is a failure of this backup alone.
    for seed in 200..240 {
        put_blob(&client, &format!("third/{seed}"), seed).await;
    }
    assert_eq!(code(&mut on_card(&card, &["backup", &dir])), Some(7));
    let verified = on_card(&card, &["-o", "json", "backup", "--verify", &dir]).output().unwrap();
    let printed: Json = serde_json::from_slice(&verified.stdout).unwrap();
    assert_eq!((verified.status.code(), &printed["backups"]), (Some(0), &2.into()), "{printed}");
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn status_shows_a_backup_at_once() {
    let cluster = Cluster::of_three("backup-age").await;
    cluster.cli(&["set", "key", "value"], 0);
    cluster.cli(&["backup", cluster.path().join("disk").to_str().unwrap()], 0);
    let mut ages = Vec::new();
    for node in 0..cluster.nodes.len() {
        ages.extend(cluster.kv(node).status().await.unwrap().backup_age_s);
    }
    assert!(!ages.is_empty(), "doctor would ask for a backup");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn backup_pins_deleted_blobs() {
    let mut cluster = Cluster::new("backup-pins", 3, Discovery::Peers);
    cluster.set("RUSTY_KV_LIMITS_COLLECT_MINUTES", "0");
    cluster.start();
    cluster.settled().await;
    let client = cluster.client(Duration::from_secs(30)).await;
    for seed in 0..2 {
        put_blob(&client, &format!("image/{seed}"), seed).await;
    }

    let snapshot = client.freeze().await.unwrap();
    let records = snapshot.keys(b"image/", &Default::default()).await.unwrap();
    client.delete(b"image/0", None).await.unwrap();
    let held = async || {
        let mut held: Vec<usize> = cluster.nodes.iter().map(|node| node.blobs().len()).collect();
        held.sort_unstable();
        held
    };
    eventually(40, "all other nodes have deleted it", held, |held| held == &[1, 1, 2]).await;

    let path = cluster.path().join("copy");
    let mut sink = Sink::file(&path).await.unwrap();
    snapshot.download(&records[0], &mut sink, &mut |_, _| {}).await.unwrap();
    assert_eq!(*blake3::hash(&fs::read(&path).unwrap()).as_bytes(), Noise::new(0, BLOB_BYTES).hash());

    drop(snapshot);
    eventually(40, "it is deleted when the snapshot ends", held, |held| held == &[1, 1, 1]).await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn low_disk_ends_backup_snapshot() {
    let mut cluster = Cluster::new("short", 3, Discovery::Peers);
    cluster.set("RUSTY_KV_LIMITS_COLLECT_MINUTES", "0");
    let disk = rustix::fs::statvfs(cluster.path()).unwrap();
    // The free space is above the low mark, but below twice the mark.
    let low_mark_mib = (disk.f_bavail * disk.f_frsize * 2 / 3) >> 20;
    cluster.set("RUSTY_KV_STORAGE_LOW_MARK_MIB", &low_mark_mib.to_string());
    cluster.start();
    cluster.settled().await;
    let client = cluster.client(Duration::from_secs(30)).await;
    for seed in 0..2 {
        put_blob(&client, &format!("image/{seed}"), seed).await;
    }

    let snapshot = client.freeze().await.unwrap();
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(
        snapshot.keys(b"", &Default::default()).await.unwrap().len(),
        2,
        "the snapshot pins no deleted blob yet"
    );

    client.delete(b"image/0", None).await.unwrap();
    let held = async || cluster.nodes.iter().map(|node| node.blobs().len()).collect::<Vec<_>>();
    eventually(40, "all nodes have deleted it", held, |held| held == &[1, 1, 1]).await;
    let over = snapshot.keys(b"", &Default::default()).await;
    assert!(matches!(over, Err(client::SnapshotError::Over(_))), "{over:?}");
    assert_eq!(client.freeze().await.unwrap().keys(b"", &Default::default()).await.unwrap().len(), 1);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn restore_repairs_lost_blob() {
    let cluster = Cluster::of_three("lost").await;
    let client = cluster.client(Duration::from_secs(30)).await;
    for seed in 0..4 {
        put_blob(&client, &format!("image/{seed}"), seed).await;
    }
    for node in &cluster.nodes {
        eventually(20, "it has its copies", async || node.blobs().len(), |held| *held == 4).await;
    }

    let dir = cluster.path().join("disk").to_str().unwrap().to_owned();
    // Wherever a backup is interrupted, the next one succeeds.
    for _ in 0..3 {
        let mut backup = command(&cluster, &["backup", &dir]).stderr(Stdio::null()).spawn().unwrap();
        tokio::time::sleep(Duration::from_millis(100)).await;
        backup.kill().unwrap();
        backup.wait().unwrap();
    }
    let number = json(&cluster, &["backup", &dir], 0)["number"].as_u64().unwrap();

    let damage = |path: &Path| {
        let mut bytes = fs::read(path).unwrap();
        bytes[700_000] ^= 1;
        fs::write(path, bytes).unwrap();
    };
    let hash = |seed| Noise::new(seed, BLOB_BYTES).hash();
    cluster.nodes.iter().for_each(|node| damage(&node.blob_file(&hash(0))));
    assert!(cluster.cli(&["scrub"], 6).contains("image/0"));

    let restored = json(&cluster, &["restore", &dir, "--prefix", "image/0"], 0);
    assert_eq!((&restored["keys"], &restored["unchanged"]), (&1.into(), &0.into()), "{restored}");
    assert_eq!(cluster.kv(0).digest(b"image/0").await.unwrap(), Some((BLOB_BYTES, hash(0))));
    assert_eq!(cluster.cli(&["scrub"], 0).matches("all intact").count(), 3);

    let damaged = blob_file(&Path::new(&dir).join("images"), &hash(1));
    damage(&damaged);
    let new = Cluster::of_three("lost-new").await;
    let printed = new.cli(&["restore", &dir], 6);
    assert!(printed.contains(damaged.to_str().unwrap()) && printed.contains("backup --verify"), "{printed}");
    assert!(printed.contains("3 keys") && printed.contains("1 failed"), "{printed}");
    assert!(new.cli(&["restore", &dir, "--prefix", "nothere/"], 1).contains("no key that begins with"));

    // Both clusters write to the same folder, and the new one keeps only its own last backup.
    new.cli(&["backup", &dir, "--keep", "1"], 0);
    new.cli(&["backup", &dir, "--keep", "1"], 0);
    let printed = new.cli(&["restore", &dir], 2);
    let choices = [number, number + 2].map(|number| format!("--number {number} "));
    assert!(choices.iter().all(|choice| printed.contains(choice)), "{printed}");
    cluster.assert_no_panics();
    new.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn fences_grow_and_revoked_keys_stay_revoked() {
    let fence = |cluster: &Cluster| -> u64 {
        cluster
            .cli(&["-q", "lock", "report", "--", "/bin/sh", "-c", "echo $RUSTY_KV_FENCE"], 0)
            .trim()
            .parse()
            .unwrap()
    };

    let mut old = Cluster::new("generation-0", 1, Discovery::Alone).formed().await;
    let key = old.access_key("camera", &[]).await;
    for generation in 1..=3 {
        let dir = old.path().join("disk").to_str().unwrap().to_owned();
        old.cli(&["backup", &dir], 0);
        let before = fence(&old);

        let new = Cluster::new(&format!("generation-{generation}"), 1, Discovery::Alone).formed().await;
        let printed = new.cli(&["restore", "--access-keys", &dir], 0);
        assert!(printed.contains("1 access key valid again"), "{printed}");
        let after = fence(&new);
        assert!(before + 1_000_000_000 < after && after < 1 << 53, "{before} {after}");

        if generation == 3 {
            new.cli(&["key", "revoke", &key.id], 0);
            assert!(new.cli(&["restore", "--access-keys", &dir], 0).contains("stays revoked"));
            assert!(!new.cli(&["key", "list"], 0).contains(&key.id));
        }
        old = new;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_large_protected_loss_raises_an_alert_until_it_is_released() {
    let cluster = Cluster::new("protected", 1, Discovery::Alone).formed().await;
    let client = cluster.client(Duration::from_secs(30)).await;
    let dir = cluster.path().join("usb").to_str().unwrap().to_owned();

    let write = async |folder: &str, files: u32, contents: &str| {
        for file in 0..files {
            client
                .set(format!("{folder}/{file}").as_bytes(), format!("{contents} {file}"), None)
                .await
                .unwrap();
        }
    };
    let expect_alerts = async |expected: &[&str]| {
        let deadline = std::time::Instant::now() + Duration::from_secs(60);
        loop {
            let time = Duration::from_secs(30);
            let survey = client.survey(time).await;
            let alerts = client.list_alerts(&survey, time).await.unwrap().unwrap().alerts;
            let protected = alerts.iter().filter(|alert| alert.alert == "backup-protected");
            if protected.map(|alert| &alert.subject).eq(expected) {
                return;
            }
            assert!(std::time::Instant::now() < deadline, "{alerts:?}");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };

    write("few", 19, "note").await;
    write("photos", 20, "good").await;
    cluster.cli(&["backup", &dir], 0);

    // Neither 19 deleted files nor 20 renamed ones are worth an alert.
    write("album", 20, "good").await;
    for folder in ["few/", "photos/"] {
        cluster.cli(&["rm", "--prefix", folder, "--yes"], 0);
    }
    cluster.cli(&["backup", &dir], 0);

    write("album", 20, "evil").await;
    cluster.cli(&["backup", &dir], 0);
    expect_alerts(&["backup-2"]).await;

    cluster.cli(&["backup", &format!("{dir}/"), "--release", "2"], 0);
    expect_alerts(&[]).await;
    assert!(!cluster.cli(&["restore", &dir], 0).contains("set up again"), "these are the same boards");

    let too_long = proto::v1::ReportProtectedRequest { directory: "d".repeat(4_097), ..Default::default() };
    assert_eq!(client.report_protected(too_long).await.unwrap_err().reason, client::Reason::Malformed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_repeated_restore_gives_a_blank_bucket_its_rules() {
    const DAY_S: u64 = 86_400;
    let old = Cluster::new("ruled", 1, Discovery::Alone).formed().await;
    let new = Cluster::new("blank", 1, Discovery::Alone).formed().await;
    for name in ["blank", "cleared", "filled"] {
        old.bucket(name).await;
        old.cli(&["bucket", "set", name, "--keep", "90d", "--trash", "30d"], 0);
        // An interrupted restore leaves such a bucket: created, but without its rules.
        new.bucket(name).await;
    }

    old.cli(&["set", "blank/a", "picture"], 0);
    let dir = old.path().join("usb").to_str().unwrap().to_owned();
    old.cli(&["backup", &dir], 0);
    new.cli(&["bucket", "set", "cleared", "--keep", "1d"], 0);
    new.cli(&["bucket", "set", "cleared", "--keep", "forever"], 0);
    new.cli(&["set", "filled/a", "picture"], 0);

    for (flag, verb) in [("--dry-run", "would get"), ("--quiet", "gets")] {
        let printed = new.cli(&["restore", &dir, flag], 0);
        assert!(printed.contains(&format!("{verb} those of the backup: --keep 90d")), "{printed}");
    }

    let buckets = new.client(Duration::from_secs(30)).await.list_buckets().await.unwrap();
    let days = buckets
        .iter()
        .map(|bucket| (bucket.rules.unwrap_or_default().keep_s / DAY_S, bucket.trash_s / DAY_S));
    assert_eq!(days.collect::<Vec<_>>(), [(90, 30), (0, 7), (0, 7)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn getting_a_file_back_keeps_the_rules_of_its_bucket() {
    let cluster = Cluster::new("one-file", 1, Discovery::Alone).formed().await;
    cluster.bucket("docs").await;
    cluster.cli(&["set", "docs/tax", "saved"], 0);
    let dir = cluster.path().join("usb").to_str().unwrap().to_owned();
    cluster.cli(&["backup", &dir], 0);
    cluster.cli(&["bucket", "set", "docs", "--keep", "90d", "--yes"], 0);

    let client = cluster.client(Duration::from_secs(30)).await;
    for (prefix, days) in [("docs/tax", 90), ("docs/", 0)] {
        cluster.cli(&["set", "docs/tax", "spoilt"], 0);
        let printed = cluster.cli(&["restore", &dir, "--prefix", prefix, "--overwrite"], 0);
        assert_eq!(
            printed.contains("replacing the rules of the bucket docs (--keep 90d)"),
            days == 0,
            "{printed}"
        );
        assert_eq!(cluster.cli(&["get", "docs/tax"], 0), "saved");
        let rules = client.list_buckets().await.unwrap()[0].rules.unwrap_or_default();
        assert_eq!(rules.keep_s, days * 86_400, "{prefix}");
    }
}
