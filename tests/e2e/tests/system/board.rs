//! Boards as users have them: a flashed card, `apt install`, `cluster create` and `join`. Then a board loses
//! power, all addresses change, and a node hangs.

mod address;
mod cloud_init;
mod failover;
mod guide;
mod mirror;
mod network_manager;
mod new_cards;
mod reconnect;
mod sudo;

use std::fs;
use std::net::Ipv4Addr;
use std::time::Instant;

use e2e::containers::{Board, Debian, GIVEN, Testbed};
use e2e::{eventually, token_in};

const PHOTO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../photo/astronaut.png");
const UNIT: &str = "rusty-kv";
/// Enough for booting, discovery and an election, all on a slow machine.
const LIMIT_S: u64 = 90;
/// The service's `WatchdogSec` is half a minute. systemd then aborts the node, and waits before the restart.
const WATCHDOG_LIMIT_S: u64 = 120;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn cluster_survives_board_failures() {
    let testbed = Testbed::set_up("board", Debian::Trixie);
    testbed.publish();
    fs::copy(PHOTO, testbed.given().join("photo.png")).unwrap();
    let boards = ["pi1", "pi2", "pi3"].map(|name| testbed.board(name));

    let start = Instant::now();
    for board in &boards {
        board.booted().await;
        install(board);
    }
    println!("three boards have booted and installed it after {:.1?}", start.elapsed());

    form(&boards).await;
    println!("they are a cluster after {:.1?}", start.elapsed());
    boards[0].exec(&["rusty-kv", "upload", "photo", &format!("{GIVEN}/photo.png")], 0);
    println!("the first photograph is stored after {:.1?}", start.elapsed());
    assert!(
        boards[2].run(&["rusty-kv", "get", "photo"]).stdout == fs::read(PHOTO).unwrap(),
        "it comes back from another board"
    );

    examine(&boards);
    lose_power(&boards).await;
    change_addresses(&boards).await;
    freeze(&boards).await;

    for board in &boards {
        assert!(
            board.run(&["rusty-kv", "get", "photo"]).stdout == fs::read(PHOTO).unwrap(),
            "{} still has it",
            board.name
        );
    }
    stop_the_last(&boards);
}

fn install(board: &Board) {
    // The boards share this machine's disk, which must not count as nearly full.
    board.exec(&["mkdir", "-p", "/etc/rusty-kv/conf.d"], 0);
    board.write("/etc/rusty-kv/conf.d/disk.toml", b"[storage]\nlow_mark_mib = 64\n");
    board.install("rusty-kv");
    assert_eq!(board.property(UNIT, "ActiveState"), "active", "{}", board.name);
}

/// Forms the cluster. No addresses are configured: the boards find each other.
async fn form(boards: &[Board<'_>]) {
    let token = token_in(&boards[0].exec(&["rusty-kv", "cluster", "create"], 0));
    for board in &boards[1..] {
        board.exec(&["rusty-kv", "cluster", "join", &token], 0);
    }

    // While the third board becomes a voter, neither of the first two may fail.
    let members = async || boards[0].exec(&["rusty-kv", "member", "list"], 0);
    let settled = |list: &String| {
        list.matches("  voter").count() == boards.len() && !list.contains("change in progress")
    };
    eventually(LIMIT_S, "all are voters", members, settled).await;
}

/// Every board reports that all is well. The speed of the disk and the source of the time depend on the
/// machine that the boards share, so they are not checked.
fn examine(boards: &[Board]) {
    for board in boards {
        let report = board.run(&["rusty-kv", "doctor", "-o", "json"]).stdout;
        let report: serde_json::Value = serde_json::from_slice(&report).expect("doctor prints JSON");
        let checks = report["checks"].as_array().expect("it looks at something");
        let is = |name: &str, state: &str| {
            checks.iter().any(|check| check["name"] == name && check["state"] == state)
        };

        let mut of_the_board =
            checks.iter().filter(|check| check["name"] != "disk" && check["name"] != "clock");
        assert!(of_the_board.all(|check| check["state"] == "ok"), "{}: {report:#}", board.name);
        assert!(
            is("node", "ok") && is("multicast", "ok") && !is("disk", "unknown"),
            "{}: {report:#}",
            board.name
        );
    }
}

/// The leader loses power. The others elect a new leader and continue.
async fn lose_power(boards: &[Board<'_>]) {
    let listed = boards[0].exec(&["rusty-kv", "member", "list"], 0);
    let leads =
        |board: &&Board| listed.lines().any(|line| line.starts_with(&board.name) && line.contains("leads"));
    let leader = boards.iter().find(leads).unwrap_or_else(|| panic!("no leader: {listed}"));
    let other = boards.iter().find(|board| board.name != leader.name).unwrap();

    let start = Instant::now();
    leader.cut_power();
    write(other, "while one is off").await;
    println!("{} led and has lost its power: a write after {:.1?}", leader.name, start.elapsed());
    let found = other.exec(&["rusty-kv", "doctor", "--quiet"], 10);
    assert!(found.contains(&format!("{} does not answer", leader.name)), "{found}");

    leader.restore_power();
    leader.booted().await;
    check(boards, "while one is off");
    println!("and is back, with what it missed, after {:.1?}", start.elapsed());
}

/// All addresses change, as after a change of the router.
async fn change_addresses(boards: &[Board<'_>]) {
    let start = Instant::now();
    for (number, board) in (11..).zip(boards) {
        board.move_to(Ipv4Addr::new(10, 79, 0, number));
    }
    write(&boards[0], "elsewhere").await;
    println!("all addresses have changed: a write after {:.1?}", start.elapsed());
    check(boards, "elsewhere");
    println!("all in touch after {:.1?}", start.elapsed());
}

/// A node that hangs although its process exists. Only a watchdog that expects regular messages can detect
/// that.
async fn freeze(boards: &[Board<'_>]) {
    let board = &boards[1];
    let process = || board.property(UNIT, "MainPID");
    let frozen = process();

    let start = Instant::now();
    board.exec(&["kill", "-STOP", &frozen], 0);
    write(&boards[0], "while one is frozen").await;

    let replaced = async || (process(), board.property(UNIT, "ActiveState"));
    eventually(WATCHDOG_LIMIT_S, "systemd restarts it", replaced, |(pid, state)| {
        *pid != frozen && state == "active"
    })
    .await;
    println!("{} was frozen, and restarted after {:.1?}", board.name, start.elapsed());
    board.exec(&["journalctl", "--quiet", "--unit", UNIT, "--grep", "Watchdog timeout"], 0);
    check(boards, "while one is frozen");

    // The other nodes have sent their watchdog messages all the time.
    let restarts =
        boards.iter().filter(|other| other.name != board.name).map(|other| other.property(UNIT, "NRestarts"));
    assert_eq!(restarts.collect::<Vec<_>>(), ["0", "0"]);
}

/// Stops the last running node. It must not wait for a leadership transfer, because no other node is left.
fn stop_the_last(boards: &[Board<'_>]) {
    let (last, others) = boards.split_first().expect("there are boards");
    for other in others {
        other.cut_power();
    }

    let start = Instant::now();
    last.exec(&["systemctl", "stop", UNIT], 0);
    println!("the last one is stopped within {:.1?}", start.elapsed());
    // The node was neither killed for being slow nor ended by an error.
    assert_eq!(last.property(UNIT, "Result"), "success");
}

async fn write(board: &Board<'_>, value: &str) {
    let set = async || board.run(&["rusty-kv", "set", "where", value]);
    eventually(LIMIT_S, "a write is acknowledged", set, |output| output.status.success()).await;
}

/// Every board sees all others as healthy and returns the last written value.
fn check(boards: &[Board], value: &str) {
    for board in boards {
        board.exec(&["rusty-kv", "--timeout", &format!("{LIMIT_S}s"), "wait", "--healthy"], 0);
        assert_eq!(board.run(&["rusty-kv", "get", "where"]).stdout, value.as_bytes(), "{}", board.name);
    }
}
