//! The nightly backup, from the line in the documentation that enables it to the purge of the package.
//!
//! The disk is a small file system in memory, which the board's /etc/fstab names.

use std::fs;
use std::path::Path;

use e2e::containers::{Board, Debian, Testbed};
use e2e::eventually;

use super::{INSTALL, LIMIT_S, form, install, upgrade};

/// The disk of the backups: what /etc/fstab names, where it is mounted, and the directory on it.
const DISK: &str = "/srv/port/disk";
const MOUNTED: &str = "/mnt/usb";
const DIR: &str = "/mnt/usb/home";
const SERVICE: &str = "rusty-kv-backup@mnt-usb-home.service";
const TIMER: &str = "rusty-kv-backup@mnt-usb-home.timer";
/// Two systemd drop-ins. Each begins with an empty assignment, which removes the packaged value.
const EVERY_TEN_SECONDS: &[u8] =
    b"[Timer]\nOnCalendar=\nOnCalendar=*:*:0/10\nRandomizedDelaySec=0\nAccuracySec=1s\n";
const SHORT_TIMEOUT: &[u8] = b"[Service]\nExecStart=\nExecStart=/usr/bin/rusty-kv --timeout 5s backup %f\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn nightly_backup() {
    let testbed = Testbed::set_up("package-backup", Debian::Bookworm);
    testbed.publish();
    let boards = ["pi1", "pi2", "pi3"].map(|name| testbed.board(name));
    for board in &boards {
        board.booted().await;
        install(board);
    }
    form(&boards).await;

    let [board, others @ ..] = &boards;
    let disk = format!(
        "mkdir /srv/port {MOUNTED} && mount -t tmpfs -o size=8m port /srv/port && mkdir {DISK} && echo '{DISK} \
         {MOUNTED} none bind,nofail' >>/etc/fstab && systemctl daemon-reload"
    );
    board.exec(&["sh", "-c", &disk], 0);
    store(board, "first");

    come_by_timer(board).await;
    board.exec(&["rusty-kv", "set", "gate", "open"], 0);
    // The unit ignores a login that root has stored.
    board.exec(&["sh", "-c", "$(rusty-kv token new --client --role read --prefix other/)"], 0);
    let printed = back_up(board, 0);
    board.exec(&["rusty-kv", "logout"], 0);
    assert!(printed.contains("2 keys") && printed.contains("new: 1 file "), "the image is there: {printed}");

    fail_without_disk(board);
    fail_on_a_full_disk(board);
    fail_without_leader(board, others).await;
    verify_on_sundays(board);
    end_with_the_package(&testbed, board);
}

/// Stores an image that fills more than a third of the disk.
fn store(board: &Board<'_>, key: &str) {
    let line = format!("head -c 3000000 /dev/urandom >/tmp/image && rusty-kv upload {key} /tmp/image");
    board.exec(&["sh", "-c", &line], 0);
}

/// Starts the service, and returns what the journal has gained since the last call.
#[track_caller]
fn back_up(board: &Board<'_>, code: i32) -> String {
    // The test starts the service more often than systemd's rate limit allows.
    board.exec(&["systemctl", "reset-failed", SERVICE], 0);
    board.exec(&["systemctl", "start", SERVICE], code);
    assert_eq!(board.property(SERVICE, "ActiveState"), if code == 0 { "inactive" } else { "failed" });
    journal(board)
}

fn journal(board: &Board<'_>) -> String {
    let script = "journalctl --sync && journalctl --unit \"$1\" --output=cat --cursor-file=/run/read";
    board.exec(&["sh", "-c", script, "sh", SERVICE], 0)
}

/// Enables the timer as the documentation says, and sets another time as an administrator would.
async fn come_by_timer(board: &Board<'_>) {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/backup.md");
    let page = fs::read_to_string(page).unwrap();
    let enable = page.lines().find(|line| line.starts_with("sudo systemctl enable ")).unwrap();
    board.exec(&["sh", "-c", enable], 0);
    assert_eq!(board.property(TIMER, "UnitFileState"), "enabled");
    assert!(board.exec(&["systemctl", "list-timers", TIMER], 0).contains(" 02:3"), "it is due at night");

    let set_time = |content: &[u8]| {
        board.exec(&["mkdir", "-p", "/etc/systemd/system/rusty-kv-backup@.timer.d"], 0);
        board.write("/etc/systemd/system/rusty-kv-backup@.timer.d/time.conf", content);
        board.exec(&["sh", "-c", &format!("systemctl daemon-reload && systemctl restart {TIMER}")], 0);
    };
    set_time(EVERY_TEN_SECONDS);
    let ended = async || board.run(&["journalctl", "--quiet", "--unit", SERVICE, "--grep", "^Finished "]);
    eventually(LIMIT_S, "a backup", ended, |found| found.status.success()).await;
    let printed = journal(board);
    assert!(printed.contains("backup 1 of \"rusty-kv\"") && printed.contains("new: 2 files"), "{printed}");

    set_time(b"");
    // Another backup may have begun meanwhile.
    back_up(board, 0);
}

/// Without the disk, nothing is written to the mount point on the card.
fn fail_without_disk(board: &Board<'_>) {
    let pull = format!("umount {MOUNTED} && mv {DISK} /srv/port/pulled && touch {DISK}");
    board.exec(&["sh", "-c", &pull], 0);
    let printed = back_up(board, 1);
    assert!(printed.contains(&format!("the disk of {DIR} cannot be mounted")), "{printed}");
    assert_eq!(board.exec(&["ls", MOUNTED], 0), "");
    let doctor = String::from_utf8(board.run(&["rusty-kv", "doctor"]).stdout).unwrap();
    assert!(doctor.contains(&format!("{SERVICE} has failed")), "{doctor}");

    board.exec(&["sh", "-c", &format!("rm {DISK} && mv /srv/port/pulled {DISK}")], 0);
    let (_, next) = printed.split_once("Then: ").unwrap_or_else(|| panic!("{printed}"));
    board.exec(&["sh", "-c", next.lines().next().unwrap()], 0);
    assert!(journal(board).contains("new: 0 files"));
}

fn fail_on_a_full_disk(board: &Board<'_>) {
    store(board, "second");
    store(board, "third");
    let printed = back_up(board, 1);
    assert!(printed.contains("No space left on device"), "{printed}");
    verify(board);
    board.exec(&["mount", "-o", "remount,size=32m", "/srv/port"], 0);
    back_up(board, 0);
}

/// A backup fails if no leader appears before its timeout, but waits out a shorter absence.
async fn fail_without_leader(board: &Board<'_>, others: &[Board<'_>]) {
    let drop_in = "/run/systemd/system/rusty-kv-backup@.service.d";
    board.exec(&["mkdir", "-p", drop_in], 0);
    board.write(&format!("{drop_in}/timeout.conf"), SHORT_TIMEOUT);
    board.exec(&["systemctl", "daemon-reload"], 0);

    others.iter().for_each(Board::cut_power);
    let printed = back_up(board, 1);
    // The boards are named in the order of their random ids.
    let is_named = |boards| printed.contains(&format!("check power and network of {boards}"));
    assert!(is_named("pi2, pi3") || is_named("pi3, pi2"), "{printed}");
    verify(board);

    board.exec(&["rm", "-r", drop_in], 0);
    board.exec(&["systemctl", "daemon-reload"], 0);
    board.exec(&["systemctl", "start", "--no-block", SERVICE], 0);
    others.iter().for_each(Board::restore_power);
    let state = async || board.property(SERVICE, "ActiveState");
    eventually(LIMIT_S, "the backup ends", state, |state| state != "activating").await;
    let printed = journal(board);
    assert!(printed.contains("Finished "), "{printed}");
}

/// Damages a saved image without changing its size, which only Sunday's verification detects. The day is
/// faked by replacing the program `date`.
fn verify_on_sundays(board: &Board<'_>) {
    let damage = format!(
        "image=$(find {DIR}/images -type f | head -n 1) && printf damage | dd conv=notrunc of=\"$image\""
    );
    board.exec(&["sh", "-c", &damage], 0);

    for (day, code) in [(6, 0), (7, 1)] {
        board.write("/usr/local/bin/date", format!("#!/bin/sh\necho {day}\n").as_bytes());
        board.exec(&["chmod", "+x", "/usr/local/bin/date"], 0);
        let printed = back_up(board, code);
        assert_eq!(printed.contains("1 file damaged or missing"), code != 0, "{printed}");
    }
    board.exec(&["rm", "/usr/local/bin/date"], 0);

    // The next backup repairs the image.
    back_up(board, 0);
    verify(board);
}

/// An upgrade leaves the timer as it is. A removal stops it until the package is back, and a purge disables it.
fn end_with_the_package(testbed: &Testbed, board: &Board<'_>) {
    let timer = || (board.property(TIMER, "ActiveState"), board.property(TIMER, "UnitFileState"));
    let is_on = ("active".to_owned(), "enabled".to_owned());

    testbed.publish_as("99.0.1");
    upgrade(board);
    assert_eq!(timer(), is_on);

    board.exec(&["apt-get", "remove", "--yes", "rusty-kv"], 0);
    assert_eq!(timer().0, "inactive");
    board.exec(INSTALL, 0);
    assert_eq!(timer(), is_on);

    board.exec(&["apt-get", "purge", "--yes", "rusty-kv"], 0);
    assert_eq!(timer().0, "inactive");
    board.exec(INSTALL, 0);
    assert_eq!(timer(), ("inactive".to_owned(), "disabled".to_owned()));
    verify(board);
}

/// Checks that all backups on the disk are intact.
#[track_caller]
fn verify(board: &Board<'_>) {
    board.exec(&["rusty-kv", "backup", "--verify", DIR], 0);
}
