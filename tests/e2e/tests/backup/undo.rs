//! A synced folder is overwritten with noise, as by ransomware, and every byte can be restored. A restore
//! reports anything that it cannot bring back.

use std::fs;
use std::future::ready;
use std::path::PathBuf;
use std::time::Duration;

use e2e::{Cluster, Discovery, Noise, SmallDisk, eventually, files_below};

const BUCKET: &str = "laptop";
const PREFIX: &str = "laptop/";
const FILES: u64 = 1_000;

/// A cluster with a bucket, and the folder that is synced to it.
struct Laptop {
    cluster: Cluster,
    folder: PathBuf,
}

fn name_of(file: u64) -> String {
    format!("{}/{file}.txt", file % 7)
}

/// Returns one version of a file; version 0 is the good one. All versions have the same size, so only the
/// contents show the damage. A few files are blobs.
fn contents(file: u64, version: u64) -> bytes::Bytes {
    let bytes = if file.is_multiple_of(101) { 70_000 } else { 100 + file };
    Noise::new(version * FILES + file, bytes).into_bytes()
}

impl Laptop {
    /// Starts a cluster, and syncs the good files to it.
    async fn synced(test: &str) -> Laptop {
        let cluster = Cluster::new(test, 1, Discovery::Alone).formed().await;
        crate::keys::ready_client(&cluster).await;
        cluster.cli(&["bucket", "create", BUCKET], 0);
        let laptop = Laptop { folder: cluster.path().join("laptop"), cluster };
        laptop.write(0);
        laptop.sync();
        laptop
    }

    /// Overwrites all files with noise, deletes every tenth, and syncs that.
    fn ruin(&self) {
        self.write(1);
        (0..FILES).step_by(10).for_each(|file| fs::remove_file(self.folder.join(name_of(file))).unwrap());
        self.sync();
        assert_eq!(self.download("ruined"), (FILES - FILES / 10, 0));
    }

    /// Checks that the bucket has the good files, and no others.
    fn assert_recovered(&self) {
        assert_eq!(self.download("recovered"), (FILES, FILES));
        self.cluster.assert_no_panics();
    }

    fn write(&self, version: u64) {
        for file in 0..FILES {
            let path = self.folder.join(name_of(file));
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, contents(file, version)).unwrap();
        }
    }

    fn sync(&self) {
        self.cluster.cli(&["-q", "sync", "--delete", self.folder.to_str().unwrap(), PREFIX], 0);
    }

    /// Downloads the bucket into `folder`. Returns the number of files, and how many of them are good.
    fn download(&self, folder: &str) -> (u64, u64) {
        let folder = self.cluster.path().join(folder);
        self.cluster.cli(&["-q", "download", PREFIX, folder.to_str().unwrap()], 0);
        let is_good =
            |file: &u64| fs::read(folder.join(name_of(*file))).is_ok_and(|read| contents(*file, 0) == read);
        (files_below(&folder).len() as u64, (0..FILES).filter(is_good).count() as u64)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn backups_of_eight_nights_have_every_byte() {
    let laptop = Laptop::synced("undo-backups").await;
    let (cluster, dir) = (&laptop.cluster, laptop.cluster.path().join("usb"));
    let dir = dir.to_str().unwrap();
    cluster.cli(&["backup", dir], 0);

    laptop.ruin();
    for _ in 0..8 {
        let said = cluster.cli(&["-q", "backup", dir], 0);
        assert!(said.contains("laptop/ had other contents in 900 of 1000 files"), "{said}");
    }

    // The first backup after the damage has been pruned.
    cluster.cli(&["restore", dir, "--number", "2"], 7);
    let restore = ["restore", dir, "--number", "1", "--prefix", PREFIX, "--overwrite"];
    let said = cluster.cli(&[&restore[..], &["--dry-run"]].concat(), 0);
    let count = |words: &str| said.matches(words).count();
    assert_eq!((count("would replace laptop/"), count("would restore laptop/")), (900, 100));

    let said = cluster.cli(&restore, 0);
    assert!(said.contains(": 1000 keys ("), "the dry run has restored some");
    assert!(
        said.contains("replaced 900 files with") && said.contains("trash restore laptop/ --since"),
        "{said}"
    );
    laptop.assert_recovered();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn trash_has_every_byte() {
    let laptop = Laptop::synced("undo-trash").await;
    let cluster = &laptop.cluster;
    laptop.ruin();
    assert_eq!(cluster.cli(&["trash", "list", BUCKET], 0).lines().count() as u64, FILES);

    let restore = || cluster.cli(&["trash", "restore", PREFIX, "--since", "2h", "--overwrite"], 0);
    assert!(restore().contains("restored 1000 files"));
    assert!(restore().contains("restored 0 files; 1000 had these contents already"));
    laptop.assert_recovered();

    assert!(cluster.cli(&["trash", "empty", "--yes"], 0).contains("deleted 900 files"), "the noise");
    assert!(cluster.cli(&["trash", "list", "--all"], 0).contains("nothing is in"));
    laptop.assert_recovered();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn files_that_would_be_evicted_stay_in_the_trash() {
    let cluster = Cluster::new("undo-evicted", 1, Discovery::Alone).formed().await;
    crate::keys::ready_client(&cluster).await;
    cluster.cli(&["bucket", "create", "ring", "--max", "1MiB", "--when-full", "delete-oldest"], 0);
    let upload = |name: &str, seeds: std::ops::Range<u64>| {
        let folder = cluster.path().join(name);
        fs::create_dir(&folder).unwrap();
        for seed in seeds {
            fs::write(folder.join(seed.to_string()), Noise::new(seed, 100_000).into_bytes()).unwrap();
        }
        cluster.cli(&["-q", "sync", folder.to_str().unwrap(), &format!("ring/{name}/")], 0);
    };
    let count = |command: &[&str]| cluster.cli(command, 0).matches("ring/").count();

    upload("old", 0..9);
    cluster.cli(&["delete", "--prefix", "ring/old/", "--yes"], 0);
    upload("new", 9..16);

    let said = cluster.cli(&["trash", "restore", "ring/old/", "--dry-run"], 0);
    assert!(
        said.contains("would restore 3 files") && said.contains("6 files would not be restored"),
        "{said}"
    );
    let said = cluster.cli(&["trash", "restore", "ring/old/"], 5);
    assert!(said.contains("restored 3 files") && said.contains("6 files could not be restored"), "{said}");
    assert_eq!((count(&["list", "ring/"]), count(&["trash", "list", "ring/"])), (10, 6));
    let refused =
        Vec::from_iter((0..9).filter(|number| said.contains(&format!("cannot restore ring/old/{number}"))));
    assert_eq!(refused, [3, 4, 5, 6, 7, 8], "the first ones fit, as in the dry run");

    cluster.cli(&["bucket", "set", "ring", "--max", "2MiB"], 0);
    assert!(cluster.cli(&["trash", "restore", "ring/old/"], 0).contains("restored 6 files"));
    assert_eq!(count(&["list", "ring/"]), 16);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn restore_brings_back_the_rules_of_a_deleted_bucket() {
    let cluster = Cluster::new("undo-rules", 1, Discovery::Alone).formed().await;
    crate::keys::ready_client(&cluster).await;
    let run = |line: &str| cluster.cli(&line.split(' ').collect::<Vec<_>>(), 0);
    let rules = "--keep 30d --max 20MiB --when-full delete-oldest";
    run(&format!("bucket create cams {rules}"));
    run("set cams/1.tmp picture");
    run("mv cams/1.tmp cams/1.jpg");
    run("rm cams/1.jpg");
    run("bucket delete cams");

    let line = format!(" bucket set cams {rules}\n");
    let said = run("trash restore cams/ --dry-run");
    assert!(said.contains(&line) && said.contains("would restore 1 file"), "{said}");
    let said = run("trash restore cams/");
    assert!(
        said.contains(&format!("with its rules: {rules}\n")) && said.contains("restored 1 file"),
        "{said}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn restore_says_what_a_full_card_has_purged() {
    const MIB: u64 = 1 << 20;
    let mut cluster = Cluster::new("undo-purged", 1, Discovery::Alone);
    let disk = SmallDisk::mount(cluster.path(), "disk", 400 * MIB);
    cluster.nodes[0].set_data_dir(&disk.path().join("data"));
    cluster.start();
    cluster.settled().await;
    crate::keys::ready_client(&cluster).await;
    let low_mark_bytes = cluster.leader_status().await.low_mark_bytes;

    let file = cluster.path().join("file");
    let upload = |key: &str, seed| {
        fs::write(&file, Noise::new(seed, 4 * MIB).into_bytes()).unwrap();
        cluster.cli(&["upload", key, file.to_str().unwrap()], 0);
    };

    cluster.cli(&["bucket", "create", "site"], 0);
    (0..2).for_each(|seed| upload("site/now", seed));
    // The time in a listing has whole seconds.
    tokio::time::sleep(Duration::from_secs(1)).await;
    (2..16).for_each(|seed| upload("site/now", seed));
    let listed = cluster.cli(&["trash", "list", "site/"], 0);
    let second_replaced = listed.lines().nth(1).unwrap().split('\t').nth(2).unwrap();

    disk.fill_but(low_mark_bytes + 16 * MIB);
    let dry_run = ["trash", "restore", "site/", "--since", second_replaced, "--dry-run"];
    let has_gap = |said: &String| said.contains("site/now has a gap until");
    eventually(60, "a gap", || ready(cluster.cli(&dry_run, 0)), has_gap).await;

    let fill_and_restore = || {
        if disk.free_bytes() > low_mark_bytes + 2 * MIB {
            disk.fill_but(low_mark_bytes + MIB);
        }
        ready(String::from_utf8(cluster.command(&dry_run).stderr).unwrap())
    };
    eventually(90, "a purge", fill_and_restore, |said| said.contains("site has purged")).await;
    let said = cluster.cli(&["rm", "-r", "--yes", "site/"], 0);
    assert!(said.contains("still take their space in the trash"), "{said}");
}
