//! The Debian packages as a user handles them: installed by apt from a signed repository, upgraded, removed,
//! purged, and installed again.
//!
//! A new version consists of the same programs in packages with another version number.

mod backup;
mod manual;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use e2e::containers::{Board, Debian, GIVEN, Testbed};
use e2e::{Scratch, eventually, packages, token_in};

const UNIT: &str = "rusty-kv";
const ADDRESS_UNIT: &str = "rusty-kv-address";
const INSTALL: &[&str] = &["apt-get", "install", "--yes", "rusty-kv"];
/// Enough for the cluster to recover on a slow machine.
const LIMIT_S: u64 = 90;
const BOARDS: usize = 3;
const OWN_SETTINGS: &[u8] = b"[limits]\nmax_uploads = 3\n";

#[test]
#[ignore = "end-to-end"]
fn no_planted_faults() {
    let scratch = Scratch::new("shipped");
    let programs = unpack_programs(scratch.path());
    assert!(programs.len() >= 2, "{programs:?}");

    let found = |words: &[String]| {
        let mut grep = Command::new("grep");
        grep.args(["--text", "--fixed-strings", "--only-matching", "--regexp", &words.join("\n")])
            .args(&programs);
        String::from_utf8_lossy(&grep.output().unwrap().stdout).into_owned()
    };
    assert!(!found(&["RUSTY_KV_ADDR".into()]).is_empty(), "the programs are searched");
    assert_eq!(found(&names_of_faults()), "");
}

fn unpack_programs(to: &Path) -> Vec<PathBuf> {
    for package in packages() {
        let unpacked = Command::new("dpkg-deb").arg("--extract").arg(package).arg(to).status();
        assert!(unpacked.unwrap().success());
    }
    fs::read_dir(to.join("usr/bin")).unwrap().map(|entry| entry.unwrap().path()).collect()
}

/// The enum variants in the lists of faults, and the words that select them.
fn names_of_faults() -> Vec<String> {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../crates");
    let is_name = |word: &&str| word.chars().all(|c| c.is_alphanumeric() || c == '-');
    let names_in = |list: &str| -> Vec<String> {
        let text = fs::read_to_string(crates.join(list)).unwrap();
        let variants =
            text.lines().filter_map(|line| line.strip_prefix("    ")?.strip_suffix(',')).filter(is_name);
        let words = text.split('"').filter(|word| word.contains('-')).filter(is_name);
        variants.chain(words).map(String::from).collect()
    };

    let names = ["consensus/raft/src/planted.rs", "daemon/node/src/planted.rs"].map(names_in).concat();
    for known in ["VoteBeforeSync", "CanaryRead", "LocalReads", "local-reads"] {
        assert!(names.iter().any(|name| name == known), "{known} is missed among {names:?}");
    }
    names
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn installs_on_debian_13() {
    let testbed = Testbed::set_up("package-13", Debian::Trixie);
    testbed.publish();
    let board = testbed.board("pi1");
    board.booted().await;
    install(&board);
}

/// Installs the package on a board that has never had it.
fn install(board: &Board<'_>) {
    board.exec(&["cp", &format!("{GIVEN}/apt/rusty-kv.sources"), "/etc/apt/sources.list.d"], 0);
    board.exec(&["apt-get", "update"], 0);
    let start = Instant::now();
    board.exec(INSTALL, 0);
    println!("installed in {:.1?}", start.elapsed());

    assert_eq!(board.property(UNIT, "ActiveState"), "active");
    assert_eq!(board.property(UNIT, "OOMPolicy"), "continue");
    assert_eq!(board.property(ADDRESS_UNIT, "ActiveState"), "active");
    let recommended = board.exec(&["dpkg-query", "--show", "--showformat=${Recommends}", "rusty-kv"], 0);
    assert!(recommended.contains("keepalived"), "{recommended}");
    let status = board.exec(&["systemctl", "status", "--no-pager", "--lines=0", UNIT], 0);
    assert!(status.contains("sudo rusty-kv cluster create"), "{status}");

    let listeners = board.exec(&["ss", "--listening", "--tcp", "--numeric", "--processes"], 0);
    let own: Vec<&str> = listeners.lines().filter(|line| line.contains("rusty-kvd")).collect();
    // The port for HTTP serves nobody before there is an access key.
    let is_closed = |line: &&str| line.contains(" 127.0.0.1:") || line.contains(" 0.0.0.0:50080 ");
    assert!(!own.is_empty() && own.iter().all(is_closed), "{listeners}");
    assert_eq!(board.exec(&["stat", "--format=%U %a", "/var/lib/rusty-kv"], 0), "rusty-kv 700\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn upgrade_remove_and_purge() {
    let testbed = Testbed::set_up("package", Debian::Bookworm);
    testbed.publish();
    let boards = ["pi1", "pi2", "pi3"].map(|name| testbed.board(name));
    for board in &boards {
        board.booted().await;
        install(board);
    }
    let [pi1, pi2, pi3] = &boards;

    testbed.publish_as("99.0.1");
    let before = process(pi1);
    // Imitate an earlier version, which did not enable the unit.
    pi1.shell(&format!("sudo systemctl disable --now {ADDRESS_UNIT}"));
    pi1.shell(&format!("sudo find /var/lib/systemd -name '{ADDRESS_UNIT}.*' -delete"));
    upgrade(pi1);
    assert_eq!(pi1.property(ADDRESS_UNIT, "ActiveState"), "active");
    assert_ne!(process(pi1), before, "nobody relies on a board without a cluster");

    form(&boards).await;
    pi1.exec(&["rusty-kv", "set", "gate", "open"], 0);

    leaders_upgrade(&testbed, pi1).await;
    upgrade_with_a_board_down(&testbed, pi2, pi3).await;
    purge(pi3, pi1).await;
}

async fn form(boards: &[Board<'_>; BOARDS]) {
    let [first, others @ ..] = boards;
    let token = token_in(&first.exec(&["rusty-kv", "cluster", "create"], 0));
    for board in others {
        board.exec(&["rusty-kv", "cluster", "join", &token], 0);
    }
    wait_healthy(first).await;
}

/// Upgrades the leader's board. Leadership is transferred, and the user's settings and the data are kept.
async fn leaders_upgrade(testbed: &Testbed, leader: &Board<'_>) {
    leader.exec(&["rusty-kv", "leader", "transfer", &leader.name], 0);
    leader.write("/etc/rusty-kv/conf.d/own.toml", OWN_SETTINGS);
    let (before, id) = (process(leader), node_id(leader));

    testbed.publish_as("99.0.2");
    leader.exec(&["systemctl", "disable", ADDRESS_UNIT], 0);
    upgrade(leader);

    assert_eq!(leader.property(ADDRESS_UNIT, "UnitFileState"), "disabled");
    assert_ne!(process(leader), before);
    let journal = leader.exec(&["journalctl", "--no-pager", "--unit", UNIT], 0);
    assert!(!journal.contains("no other node took over in time"), "{journal}");
    wait_healthy(leader).await;
    assert_eq!(node_id(leader), id);
    assert_eq!(leader.run(&["rusty-kv", "get", "gate"]).stdout, b"open");
    assert_eq!(leader.run(&["cat", "/etc/rusty-kv/conf.d/own.toml"]).stdout, OWN_SETTINGS);
}

/// With one board down, the quorum needs both other nodes. The old process continues, whether apt or
/// needrestart asks for a restart, and the message says how to complete the upgrade.
async fn upgrade_with_a_board_down(testbed: &Testbed, needed: &Board<'_>, down: &Board<'_>) {
    down.cut_power();
    let before = process(needed);

    testbed.publish_as("99.0.3");
    let by_apt = upgrade(needed);
    let by_needrestart = needed.exec(&["needrestart", "-r", "a"], 0);
    for printed in [by_apt, by_needrestart] {
        assert!(
            printed.contains(&format!("{} does not answer", down.name))
                && printed.contains("systemctl restart rusty-kv"),
            "{printed}"
        );
    }
    assert_eq!(process(needed), before);
    assert_eq!(needed.run(&["rusty-kv", "get", "gate"]).stdout, b"open");

    down.restore_power();
    down.booted().await;
    wait_healthy(needed).await;
    needed.exec(&["sh", "-c", "sudo rusty-kv can-stop && sudo systemctl restart rusty-kv"], 0);
    assert_ne!(process(needed), before);
    wait_healthy(needed).await;
}

/// If the package is removed and installed again, the board is the same member as before. After a purge it is
/// a new node, and the command that the purge has printed removes the old one.
async fn purge(board: &Board<'_>, other: &Board<'_>) {
    let id = node_id(board);
    board.exec(&["apt-get", "remove", "--yes", "rusty-kv"], 0);
    assert_eq!(board.property(UNIT, "ActiveState"), "inactive");
    board.exec(&["apt-get", "update"], 0);
    board.exec(INSTALL, 0);
    wait_healthy(board).await;
    assert_eq!(node_id(board), id);

    assert_eq!(board.property(ADDRESS_UNIT, "ActiveState"), "active");
    // The purge may happen any time after the removal.
    board.exec(&["apt-get", "remove", "--yes", "rusty-kv"], 0);
    let printed = board.exec(&["apt-get", "purge", "--yes", "rusty-kv"], 0);
    let line = printed
        .lines()
        .find_map(|line| line.trim().strip_prefix("sudo "))
        .unwrap_or_else(|| panic!("{printed}"));
    assert_eq!(line, format!("rusty-kv member remove {id}"));
    for dir in ["/var/lib/rusty-kv", "/etc/rusty-kv", "/etc/systemd/system/rusty-kv.service.wants"] {
        board.exec(&["test", "-e", dir], 1);
    }
    other.exec(&["sh", "-c", &format!("{line} --yes")], 0);

    board.exec(INSTALL, 0);
    assert_eq!(board.property(ADDRESS_UNIT, "ActiveState"), "active");
    let token = token_in(&other.exec(&["rusty-kv", "token", "new"], 0));
    board.exec(&["rusty-kv", "cluster", "join", &token], 0);
    wait_healthy(board).await;
    assert_ne!(node_id(board), id);
    assert_eq!(board.run(&["rusty-kv", "get", "gate"]).stdout, b"open");
}

/// Returns the output of apt.
fn upgrade(board: &Board<'_>) -> String {
    board.exec(&["apt-get", "update"], 0);
    board.exec(&["apt-get", "upgrade", "--yes"], 0)
}

fn process(board: &Board<'_>) -> String {
    board.property(UNIT, "MainPID")
}

/// The node id as 16 hexadecimal digits.
fn node_id(board: &Board<'_>) -> String {
    let report: serde_json::Value =
        serde_json::from_slice(&board.run(&["rusty-kv", "-o", "json", "can-stop"]).stdout).unwrap();
    report["node_id"].as_str().unwrap().to_owned()
}

/// Waits until all boards are voters and healthy.
async fn wait_healthy(board: &Board<'_>) {
    let members = async || board.exec(&["rusty-kv", "member", "list"], 0);
    let settled =
        |list: &String| list.matches("  voter").count() == BOARDS && !list.contains("change in progress");
    eventually(LIMIT_S, "all are voters", members, settled).await;
    board.exec(&["rusty-kv", "--timeout", &format!("{LIMIT_S}s"), "wait", "--healthy"], 0);
}
