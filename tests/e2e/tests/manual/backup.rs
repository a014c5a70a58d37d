//! docs/backup.md: mistakes on a running cluster, and then the loss of all boards.

use std::os::unix::net::UnixStream;

use e2e::{eventually, in_sandbox};

use super::page::Page;
use super::terminal::Terminal;
use crate::keys::LIMIT_S;

/// Commands that are not run, because they need systemd. The guide's test runs the first.
const SKIPPED: &[&str] = &["systemctl enable --now", "journalctl "];

#[test]
#[ignore = "end-to-end"]
fn pictures_come_back_on_new_boards() {
    in_sandbox(async || {
        let mut old = super::cluster("manual-backup", 1).await;
        // `backup::pictures_out` runs that section.
        let page = Page::read_without("backup.md", "Get your pictures out");
        let mut board = Terminal::on_board(&page, &old.nodes[0]);
        board.substitute("DIR", "/run/usb/home");
        board.run("rusty-kv camera add front; rusty-kv bucket create docs; rusty-kv set docs/tax.ods right");
        let pictures = board.store("cams/", 0);
        board.follow("mkdir -p");
        board.follow("backup /mnt/usb/home");
        board.follow("backup --list");

        get_a_file_back(&mut board);
        undo_a_loss(&mut board);
        repair_the_backup(&board);
        board.follow("--keep 30");
        assert!(board.follow("backup --list").contains("keeps 30"));
        board.follow("backup --authority");
        old.nodes[0].kill();

        let mut node = old.outsider("new");
        node.args = ["--cluster", old.name(), "--interface", "lo"].map(String::from).into();
        node.start();
        let is_up = async || UnixStream::connect(node.socket()).is_ok();
        eventually(LIMIT_S, "the new board is up", is_up, |is_up| *is_up).await;
        let mut board = Terminal::on_board(&page, &node);
        board.substitute("ID.json", "*.json");
        board.follow("cluster create --authority");
        board.follow("sudo rusty-kv backup --verify");
        board.follow("restore --access-keys");

        assert!(board.follow("key list").contains("front"));
        assert_eq!(board.stored("cams/"), pictures);
        let with_old_login = e2e::client_ok(old.path(), &["--addr", &node.address(), "get", "docs/tax.ods"]);
        assert_eq!(with_old_login.trim_ascii(), b"right");
        page.assert_all_used_but(SKIPPED);
    });
}

fn get_a_file_back(board: &mut Terminal) {
    board.run("rusty-kv set docs/tax.ods wrong");
    assert!(board.follow("--list /mnt/usb/home docs/tax.ods").contains("VERSION"));
    board.substitute("--number 12", "--number 1");
    board.follow("--overwrite --dry-run");
    assert_eq!(board.run("rusty-kv get docs/tax.ods").trim(), "wrong");
    board.substitute("--dry-run", "");
    board.follow("--overwrite --dry-run");
    assert_eq!(board.run("rusty-kv get docs/tax.ods").trim(), "right");
}

fn undo_a_loss(board: &mut Terminal) {
    let scans = board.store("docs/scans/", 10);
    board.follow("backup /mnt/usb/home");
    board.run("rusty-kv rm -r docs/scans/ --yes");
    board.follow("restore /mnt/usb/home");
    assert_eq!(board.stored("docs/scans/"), scans);

    board.run("rusty-kv rm -r docs/scans/ --yes");
    assert!(board.follow("backup /mnt/usb/home").contains("--release 2"));
    board.substitute("--release 13", "--release 2");
    board.follow("--release");
    assert!(!board.follow("backup /mnt/usb/home").contains("--release"));
}

fn repair_the_backup(board: &Terminal) {
    let stored = board.stored("cams/");
    let (hash, _) = stored.values().last().unwrap();
    let file = format!("/mnt/usb/home/images/*/{hash}");
    board.run(&format!("printf damaged | dd conv=notrunc of=$(echo {file})"));
    assert_eq!(board.attempt("backup --verify").status.code(), Some(6));
    board.follow("backup /mnt/usb/home");
    board.follow("backup --verify");
}
