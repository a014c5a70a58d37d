//! A cluster moves from its cards to disks during writes, by hand and with the playbook `move_data`.

use std::fs;

use e2e::ansible::{Controller, Recorder};
use e2e::containers::{Board, Debian, GIVEN, Testbed};
use e2e::{eventually, token_in};

const BOARDS: [&str; 3] = ["pi1", "pi2", "pi3"];
const DISK_BYTES: u64 = 2 << 30;
const MOVE: &str = "/usr/lib/rusty-kv/move-data /dev/sda1";
const HEALTHY: &str = "rusty-kv --timeout 2m wait --healthy";
const WITHOUT_UDEV: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/shim/without_udev");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn move_to_disks() {
    let mut testbed = Testbed::set_up("ansible-disks", Debian::Trixie);
    for name in BOARDS {
        testbed.add_disk(name, DISK_BYTES);
    }
    fs::copy(WITHOUT_UDEV, testbed.given().join("without_udev")).unwrap();
    let mut controller = Controller::new(&testbed);
    controller.boards = controller.flash(&BOARDS).await;
    controller.write_inventory();
    form(&controller.boards);

    let [first, second] = [&controller.boards[0], &controller.boards[1]];
    sh(second, "head -c 5M /dev/urandom >/srv/video && rusty-kv upload video /srv/video", 0);
    let recorder = Recorder::start(&controller, "a move to disks").await;

    by_hand(first, second).await;
    let elsewhere = r#"{"node_config": {"node": {"data_dir": "/mnt/ssd"}}}"#;
    controller.play("site", &["--limit", "pi1", "-e", elsewhere]).assert_failure(&["data_dir moves none"]);
    let run = controller.play("move_data", &["-e", "data_disk=/dev/sda1"]).assert_success();
    assert_eq!(run.steps_that_changed(), ["Move the data: pi2", "Move the data: pi3"]);

    recorder.verify().await;
    for board in &controller.boards {
        sh(board, "mountpoint /var/lib/rusty-kv && ! ls -d /var/lib/rusty-kv/aside.*", 0);
    }
    sh(second, "rusty-kv download video /srv/back && cmp /srv/video /srv/back", 0);
}

fn form(boards: &[Board<'_>]) {
    for board in boards {
        sh(board, &format!("{GIVEN}/without_udev"), 0);
        board.install("rusty-kv");
    }
    let token = token_in(&sh(&boards[0], "rusty-kv cluster create", 0));
    for board in &boards[1..] {
        board.exec(&["rusty-kv", "cluster", "join", &token], 0);
    }
    sh(&boards[0], "timeout 120 sh -c 'until rusty-kv can-stop; do sleep 1; done'", 0);
}

async fn by_hand(board: &Board<'_>, other: &Board<'_>) {
    sh(board, "mount /dev/sda1 /mnt && touch /mnt/holiday && umount /mnt", 0);
    assert!(sh(board, MOVE, 1).contains("is not empty"));
    sh(board, "mount /dev/sda1 /mnt && rm /mnt/holiday && umount /mnt", 0);

    sh(other, "systemctl stop rusty-kv", 0);
    assert!(sh(board, MOVE, 1).contains("cannot spare"));
    sh(other, &format!("systemctl start rusty-kv && {HEALTHY}"), 0);

    // The power fails between copying and comparing. The node returns on its card, and gets ahead of the copy.
    board.write("/usr/local/bin/diff", b"#!/bin/sh\nrm $0\nkill -KILL $PPID\n");
    sh(board, &format!("chmod +x /usr/local/bin/diff; {MOVE}; exit $?"), 137);
    reboot(board).await;
    sh(other, HEALTHY, 0);
    assert!(sh(board, &format!("{GIVEN}/without_udev && {MOVE}"), 0).contains("moved the data"));

    // Without the disk, nothing is left on the card, and no node starts there.
    reboot(board).await;
    sh(board, "! systemctl start rusty-kv", 0);
    assert_eq!(sh(board, "ls -A /var/lib/rusty-kv", 0), "");
    sh(board, &format!("{GIVEN}/without_udev && systemctl start rusty-kv && {HEALTHY}"), 0);
}

/// Cuts the power and waits for the boot. Unlike [`Board::booted`], this accepts units that have failed.
async fn reboot(board: &Board<'_>) {
    board.cut_power();
    board.restore_power();
    let state = async || board.run(&["systemctl", "is-active", "multi-user.target"]);
    eventually(120, "the board has booted", state, |state| state.status.success()).await;
}

#[track_caller]
fn sh(board: &Board<'_>, script: &str, code: i32) -> String {
    board.exec(&["sh", "-c", script], code)
}
