//! Backups on a real file system that is full, damaged under the page cache, unreadable, or not mounted.

use std::fs;
use std::os::unix::fs::{FileExt as _, chown};
use std::process::Command;
use std::time::Duration;

use e2e::{Card, Cluster, Discovery, Noise, client_command, eventually, output_text, require_root};

use crate::keys::LIMIT_S;

const CARD_BYTES: u64 = 96 << 20;

/// Runs the command line under the wrapper command `enter`, such as `nsenter`. Checks the exit code, and
/// returns the output.
#[track_caller]
fn run(cluster: &Cluster, enter: &[String], args: &[&str], code: i32) -> String {
    let inner = client_command(cluster.path(), &[&["--addr", &cluster.addresses()], args].concat());
    let mut command = Command::new(&enter[0]);
    command.args(&enter[1..]).arg(inner.get_program()).args(inner.get_args());
    let output =
        command.env_clear().env("HOME", cluster.path()).env("PATH", "/usr/bin:/bin").output().unwrap();
    let printed = output_text(&output);
    assert_eq!(output.status.code(), Some(code), "{args:?}: {printed}");
    printed
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn full_disk_recovers() {
    let cluster = Cluster::new("full-usb", 1, Discovery::Alone).formed().await;
    let card = Card::insert(cluster.path(), "usb", CARD_BYTES);
    let client = cluster.client(Duration::from_secs(30)).await;
    let dir = card.path().join("home").to_str().unwrap().to_owned();
    let backup =
        |args: &[&str], code| run(&cluster, &card.enter(), &[&["backup", &dir], args].concat(), code);

    let disk = rustix::fs::statvfs(card.seen_from_outside()).unwrap();
    let free_bytes = disk.f_bavail * disk.f_frsize;
    // Replaces all pictures by new ones, which take this share of the disk.
    let night = async |night: u64, percent: u64| {
        for picture in 0..3 {
            Noise::new(10 * night + picture, free_bytes * percent / 300)
                .store(&client, &format!("cams/{picture}"))
                .await;
        }
    };

    for number in 1..=3 {
        night(number, 28).await;
        backup(&[], 0);
    }

    night(4, 28).await;
    let printed = backup(&[], 7);
    assert!(printed.contains("--keep 3") && !printed.contains("deleted"), "seven are wanted: {printed}");
    assert!(backup(&["--keep", "3"], 0).contains("deleted backup 1 from"));
    night(5, 28).await;
    assert!(backup(&[], 0).contains("deleted backup 2 from"), "the next night needs no help");

    // These pictures would fit only if the last complete backup were deleted.
    night(6, 90).await;
    let printed = backup(&["--keep", "1"], 7);
    assert!(printed.contains("No --keep would") && !printed.contains("deleted"), "{printed}");
    assert!(backup(&["--verify"], 0).contains("the newest, 5,"));

    night(7, 9).await;
    Noise::new(99, CARD_BYTES).store(&client, "video").await;
    assert!(backup(&["--keep", "1"], 7).contains("video is not saved"));
    let printed = backup(&["--verify"], 0);
    // Six pictures, and the keys of two backups.
    assert!(printed.contains("backup 6 is incomplete") && printed.contains("8 files"), "{printed}");
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn verify_reads_the_disk() {
    let cluster = Cluster::new("cached", 1, Discovery::Alone).formed().await;
    let card = Card::insert(cluster.path(), "usb", CARD_BYTES);
    let client = cluster.client(Duration::from_secs(30)).await;
    let picture = [&b"the picture"[..], &[7; 100_000]].concat();
    let file = cluster.path().join("picture");
    fs::write(&file, picture).unwrap();
    cluster.cli(&["upload", "cams/a", file.to_str().unwrap()], 0);
    client.set(b"small", "the value", None).await.unwrap();

    let dir = card.path().join("home").to_str().unwrap().to_owned();
    run(&cluster, &card.enter(), &["backup", &dir], 0);
    run(&cluster, &card.enter(), &["backup", "--verify", &dir], 0);

    // The bytes change on the device, and the file system's cache does not notice.
    let device = cluster.path().join("usb.img");
    let bytes = fs::read(&device).unwrap();
    for (text, named) in [("the picture", "cams/a"), ("the value", "home/keys/")] {
        let at = bytes.windows(text.len()).position(|window| window == text.as_bytes()).unwrap();
        fs::File::options().write(true).open(&device).unwrap().write_all_at(b"T", at as u64).unwrap();
        assert!(run(&cluster, &card.enter(), &["backup", "--verify", &dir], 6).contains(named));
    }

    let alerts = async || output_text(&cluster.command(&["-o", "json", "alerts"]));
    // The damaged keys have hidden the damaged picture from the last check.
    assert!(run(&cluster, &card.enter(), &["backup", &dir], 0).contains("found damaged or missing"));
    eventually(LIMIT_S, "the owner is told", &alerts, |alerts| alerts.contains("backup-damaged")).await;

    run(&cluster, &card.enter(), &["backup", "--verify", &dir], 0);
    run(&cluster, &card.enter(), &["backup", &dir], 0);
    eventually(LIMIT_S, "the alert ends", &alerts, |alerts| !alerts.contains("backup-damaged")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn unmounted_disk_is_refused() {
    let cluster = Cluster::new("unmounted", 1, Discovery::Alone).formed().await;
    let (usb, fstab) = (cluster.path().join("usb"), cluster.path().join("fstab"));
    fs::create_dir(&usb).unwrap();
    fs::write(&fstab, format!("LABEL=backup {} ext4 nofail 0 2\n", usb.display())).unwrap();

    // Only the command sees these mounts.
    let after = |mounts: &str| {
        let script = format!("mount --bind '{}' /etc/fstab && {mounts} && exec \"$@\"", fstab.display());
        ["unshare", "--mount", "sh", "-c", &script, "sh"].map(String::from)
    };
    require_root();

    let dir = usb.join("home").to_str().unwrap().to_owned();
    for command in ["backup", "restore"] {
        assert!(run(&cluster, &after("true"), &[command, &dir], 7).contains("is not mounted"));
    }

    let other = cluster.path().join("other").to_str().unwrap().to_owned();
    cluster.cli(&["set", "cams/a", "picture"], 0);
    cluster.cli(&["backup", &other], 0);
    for command in [&["restore", &other, "--to", &dir][..], &["download", "cams/", &dir]] {
        assert!(run(&cluster, &after("true"), command, 7).contains("is not mounted"));
    }
    assert_eq!(fs::read_dir(&usb).unwrap().count(), 0);

    run(&cluster, &after(&format!("mount -t tmpfs usb '{}'", usb.display())), &["backup", &dir], 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_protected_backup_gives_up_the_cameras_on_a_full_disk() {
    let cluster = Cluster::new("trimmed", 1, Discovery::Alone).formed().await;
    let card = Card::insert(cluster.path(), "usb", CARD_BYTES);
    let client = cluster.client(Duration::from_secs(30)).await;
    let dir = card.path().join("home").to_str().unwrap().to_owned();
    let backup =
        |args: &[&str], code| run(&cluster, &card.enter(), &[&["backup", &dir], args].concat(), code);
    let disk = rustix::fs::statvfs(card.seen_from_outside()).unwrap();
    let free_bytes = disk.f_bavail * disk.f_frsize;
    let night = async |night: u64, percent: u64| {
        Noise::new(night, free_bytes * percent / 100).store(&client, "cams/video").await;
    };

    cluster.cli(&["bucket", "create", "cams", "--keep", "30d"], 0);
    Noise::new(9, 100_000).store(&client, "test/picture").await;
    night(1, 40).await;
    backup(&["--keep", "1"], 0);

    cluster.cli(&["rm", "test/picture"], 0);
    night(2, 40).await;
    assert!(!backup(&[], 0).contains("gave up"), "there is space");
    night(3, 70).await;
    assert!(!backup(&[], 7).contains("gave up"), "it would not help");

    night(4, 40).await;
    assert!(backup(&[], 0).contains("gave up its buckets with deletion rules: cams"));
    backup(&[], 0);
    assert!(backup(&["--list"], 0).contains("protected, without cams/"));
    backup(&["--verify"], 0);

    run(&cluster, &card.enter(), &["restore", &dir, "--number", "1"], 0);
    cluster.cli(&["stat", "test/picture"], 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_release_ends_the_alert_on_a_full_disk() {
    let cluster = Cluster::new("released", 1, Discovery::Alone).formed().await;
    let card = Card::insert(cluster.path(), "usb", CARD_BYTES);
    let timeout = Duration::from_secs(30);
    let client = cluster.client(timeout).await;
    let dir = card.path().join("home").to_str().unwrap().to_owned();
    let backup =
        |args: &[&str], code| run(&cluster, &card.enter(), &[&["backup", &dir], args].concat(), code);
    let is_raised = async || {
        let survey = client.survey(timeout).await;
        let alerts = client.list_alerts(&survey, timeout).await.unwrap().unwrap().alerts;
        alerts.iter().any(|alert| alert.alert == "backup-protected" && alert.message.contains("in photos/"))
    };

    for file in 0..20 {
        client.set(format!("photos/{file}").as_bytes(), format!("photo {file}"), None).await.unwrap();
    }
    backup(&[], 0);
    cluster.cli(&["rm", "--prefix", "photos/", "--yes"], 0);
    backup(&[], 0);

    let disk = rustix::fs::statvfs(card.seen_from_outside()).unwrap();
    let filler = vec![0; (disk.f_bavail * disk.f_frsize * 9 / 10) as usize];
    fs::write(card.seen_from_outside().join("filler"), filler).unwrap();
    Noise::new(1, CARD_BYTES / 4).store(&client, "video").await;
    assert!(backup(&[], 7).contains("delete other files"));
    eventually(LIMIT_S, "the alert is raised", &is_raised, |is_raised| *is_raised).await;

    backup(&["--release", "1"], 7);
    eventually(LIMIT_S, "the alert ends", &is_raised, |is_raised| !is_raised).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn another_users_backup_is_not_reported_as_absent() {
    const NOBODY: u32 = 65_534;
    let cluster = Cluster::new("denied", 1, Discovery::Alone).formed().await;
    let dir = cluster.path().join("home").to_str().unwrap().to_owned();
    cluster.cli(&["backup", &dir], 0);
    chown(&dir, Some(NOBODY), None).expect("changing the owner needs root");

    let unprivileged =
        ["setpriv", "--bounding-set=-dac_override,-dac_read_search", "--inh-caps=-all"].map(String::from);
    for command in [&["backup", "--list", &dir][..], &["backup", "--verify", &dir], &["restore", &dir]] {
        let printed = run(&cluster, &unprivileged, command, 7);
        assert!(printed.contains("Permission denied") && printed.contains("sudo"), "{printed}");
    }
}

#[test]
#[ignore = "end-to-end"]
fn damage_is_noted_on_a_full_disk_and_repaired_in_the_space_of_one_file() {
    e2e::in_sandbox(async || {
        let cluster = Cluster::new("tight", 1, Discovery::Alone).formed().await;
        let client = cluster.client(Duration::from_secs(30)).await;
        let shell = |script| assert!(Command::new("sh").args(["-ec", script]).status().unwrap().success());
        for number in 0..8 {
            Noise::new(number, 2_000_000).store(&client, &format!("photos/{number}")).await;
        }

        shell("mkdir /run/usb; mount -t tmpfs -o size=19000000 usb /run/usb");
        cluster.cli(&["backup", "/run/usb/home"], 0);

        shell("cd /run/usb; shred -xn1 home/images/*/*; ! cp /dev/urandom filler");
        cluster.cli(&["backup", "--verify", "/run/usb/home"], 6);

        shell("rm /run/usb/filler");
        cluster.cli(&["backup", "/run/usb/home"], 0);
        cluster.cli(&["backup", "--verify", "/run/usb/home"], 0);

        // Damaged bookkeeping, on a disk without a free block. The command that `backup` names makes space.
        for number in [8, 9] {
            cluster.cli(&["backup", "/run/usb/home", "--keep", "2"], 0);
            Noise::new(number, 1_000_000).store(&client, "photos/0").await;
        }
        cluster.cli(&["backup", "/run/usb/home", "--keep", "3"], 0);
        shell("cd /run/usb; rm home/retention.json home/moments/000003-*; ! cp /dev/urandom filler");
        let printed = e2e::expect_exit(&cluster.command(&["backup", "/run/usb/home"]), 7);
        assert!(printed.contains("backup /run/usb/home --keep 3 --release 3`"), "{printed}");
        cluster.cli(&["backup", "/run/usb/home", "--keep", "3", "--release", "3"], 0);
        cluster.cli(&["backup", "--verify", "/run/usb/home"], 0);

        // The policy is repaired even if nothing can be pruned, so that the new backup does not fit.
        Noise::new(10, 5_000_000).store(&client, "photos/0").await;
        shell("cd /run/usb; rm home/retention.json; ! cat /dev/urandom >>filler");
        cluster.cli(&["backup", "/run/usb/home", "--keep", "3"], 7);
        cluster.cli(&["backup", "--verify", "/run/usb/home"], 0);
    });
}

#[test]
#[ignore = "end-to-end"]
fn an_archived_backup_keeps_a_deleted_file_until_the_disk_is_full() {
    e2e::in_sandbox(async || {
        let cluster = Cluster::new("archived", 1, Discovery::Alone).formed().await;
        let client = cluster.client(Duration::from_secs(30)).await;
        let shell = |script| assert!(Command::new("sh").args(["-ec", script]).status().unwrap().success());
        shell("mkdir /run/usb; mount -t tmpfs -o size=12000000 usb /run/usb");
        let backup = |args: &[&str]| {
            e2e::expect_exit(&cluster.command(&[&["backup", "/run/usb/home"], args].concat()), 0)
        };

        cluster.cli(&["bucket", "create", "cams", "--keep", "30d"], 0);
        for (number, key) in (0..).zip(["photos/0", "photos/1", "photos/2", "cams/video"]) {
            Noise::new(number, 2_000_000).store(&client, key).await;
        }
        backup(&[]);
        cluster.cli(&["rm", "photos/0"], 0);
        Noise::new(4, 1_000).store(&client, "cams/video").await;
        (2..=7).for_each(|_| drop(backup(&[])));

        // The eighth backup fits only without the first one's video.
        Noise::new(5, 5_000_000).store(&client, "photos/3").await;
        assert!(backup(&[]).contains("archived backup 1 from"));
        assert!(backup(&["--list"]).contains("complete, archived, without cams/"));
        cluster.cli(
            &["restore", "/run/usb/home", "--number", "1", "--prefix", "photos/0", "--to", "/run/out"],
            0,
        );

        Noise::new(6, 2_000_000).store(&client, "photos/4").await;
        let printed = backup(&[]);
        assert!(printed.contains("the disk was full; deleted backup 1 from"), "{printed}");

        // Without a free block for its new manifest, the tenth backup is deleted instead of archived.
        Noise::new(7, 300_000).store(&client, "cams/video").await;
        backup(&[]);
        cluster.cli(&["rm", "photos/1"], 0);
        Noise::new(8, 1_000).store(&client, "cams/video").await;
        (11..=16).for_each(|_| drop(backup(&[])));
        shell("! cp /dev/urandom /run/usb/filler");
        assert!(backup(&[]).contains("deleted backup 10 from"));
        backup(&["--verify"]);
    });
}
