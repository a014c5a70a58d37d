//! Ansible forms a cluster of boards and changes it during writes, over SSH and with the playbooks, as the
//! README of the collection describes.

mod rollout;

use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Instant;

use e2e::ansible::{Controller, Recorder};
use e2e::containers::{Debian, GIVEN, Testbed, repack};
use e2e::{Scratch, eventually, packages};

const PHOTO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../photo/astronaut.png");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn install_configure_and_upgrade() {
    let testbed = Testbed::set_up("ansible", Debian::Trixie);
    fs::copy(PHOTO, testbed.given().join("photo.png")).unwrap();
    let mut controller = Controller::new(&testbed);
    controller.boards = controller.flash(&["pi1", "pi2", "pi3"]).await;
    controller.laptop = controller.flash(&["laptop"]).await.pop();
    controller.repository = Some("pi1");
    controller.write_inventory();

    let versions = Versions::new();
    form(&controller, &versions);
    capture(&mut controller).await;
    change_a_setting(&controller).await;
    back_up_every_night(&controller);
    share_an_address(&controller).await;
    upgrade(&controller, &versions).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn site_fails_if_nobody_takes_the_address() {
    let testbed = Testbed::set_up("ansible-address", Debian::Trixie);
    let mut controller = Controller::new(&testbed);
    controller.boards = controller.flash(&["pi1"]).await;
    controller.write_inventory();

    let setting = ["-e", r#"{"node_voters": 1, "node_shared_address": "10.79.0.50"}"#];
    controller
        .play("site", &setting)
        .assert_failure(&["No board has taken 10.79.0.50", "no connected interface is in its subnet"]);

    let board = &controller.boards[0];
    board.exec(&["ip", "address", "add", "10.79.0.2/24", "dev", "eth0"], 0);
    controller.play("site", &setting).assert_success();
    assert_ne!(board.exec(&["ip", "address", "show", "to", "10.79.0.50"], 0), "");
}

/// From blank boards to a stored picture, which another machine uploads and downloads. No board and no client
/// was given an address.
fn form(controller: &Controller<'_>, versions: &Versions) {
    let start = Instant::now();
    versions.publish("as built", controller);
    // A careful user first checks what the playbook would do.
    controller.play("site", &["--check"]).assert_success();
    controller.boards[0].exec(&["sh", "-c", "! command -v rusty-kvd"], 0);
    controller.play("site", &[]).assert_success();

    let laptop = controller.laptop.as_ref().unwrap();
    let photo = format!("{GIVEN}/photo.png");
    laptop.exec(&["runuser", "-u", "pi", "--", "rusty-kv", "upload", "photo", &photo], 0);
    println!("blank boards hold a photograph after {:.0?}", start.elapsed());
    laptop.exec(&["runuser", "-u", "pi", "--", "rusty-kv", "download", "photo", "/tmp/photo.png"], 0);
    laptop.exec(&["cmp", "/tmp/photo.png", &photo], 0);

    assert_eq!(controller.boards[0].property("rusty-kv-reconnect", "ActiveState"), "active");
    // No token remains that could still admit anybody.
    let tokens = controller.boards[0].exec(&["rusty-kv", "token", "show"], 0);
    assert!(tokens.lines().all(|token| token.ends_with(" 0 uses left")), "{tokens}");

    // A second run changes nothing, not even a nightly backup that was set up by hand.
    let timer = "rusty-kv-backup@srv-manual.timer";
    controller.boards[0].exec(&["systemctl", "enable", "--now", timer], 0);
    let processes = controller.processes();
    assert_eq!(controller.play("site", &[]).assert_success().steps_that_changed(), [""; 0]);
    assert_eq!(controller.processes(), processes);
    assert_eq!(controller.boards[0].property(timer, "ActiveState"), "active");
    controller.boards[0].exec(&["systemctl", "disable", "--now", timer], 0);

    // With two nodes stopped, the cluster does not work, but the playbook can still start them.
    controller.boards[1..].iter().for_each(|board| drop(board.exec(&["systemctl", "stop", "rusty-kv"], 0)));
    controller.play("site", &[]).assert_success();
    controller.play("doctor", &[]).assert_success();

    controller
        .play("site", &["-e", "node_cluster_name=garden"])
        .assert_failure(&["A cluster keeps its name"]);
    let misspelt = r#"{"node_config": {"storage": {"block_cash_mib": 64}}}"#;
    controller
        .play("site", &["-e", misspelt])
        .assert_failure(&["block_cache_mib", "Its node was not restarted"]);
}

/// The laptop fetches a camera with a login that reaches nothing else, until the camera is no longer listed.
async fn capture(controller: &mut Controller<'_>) {
    controller.laptop_captures = true;
    controller.write_inventory();
    let laptop = controller.laptop.as_ref().unwrap();
    let command = format!(r#"file={GIVEN}/photo.png; cat "$file""#);
    let cameras = serde_json::json!({"capture_cameras": {"garden": {"every": "2s", "command": command}}});
    let setting = ["--limit", "laptop", "-e", &cameras.to_string()];

    controller.play("site", &[&setting[..], &["--check"]].concat()).assert_success();
    controller.play("site", &setting).assert_success();
    let list = async || controller.boards[0].exec(&["rusty-kv", "list", "cams/garden/"], 0);
    // Without a synchronized clock, pictures wait until the machine has been up for five minutes.
    eventually(120, "a picture arrives", list, |keys| keys.contains("Z.png")).await;
    laptop.exec(&["env", "HOME=/var/lib/rusty-kv-capture-garden", "rusty-kv", "get", "photo"], 5);
    assert_eq!(controller.play("site", &setting).assert_success().steps_that_changed(), [""; 0]);

    controller.play("site", &setting[..2]).assert_success();
    assert_eq!(laptop.property("rusty-kv-capture@garden", "ActiveState"), "inactive");
    controller.laptop_captures = false;
    controller.write_inventory();
}

/// The playbook is interrupted after the second board has the new file but before its node is restarted. The
/// same command is then run again.
async fn change_a_setting(controller: &Controller<'_>) {
    let recorder = Recorder::start(controller, "a changed setting").await;
    let processes = controller.processes();
    let setting = ["-e", r#"{"node_config": {"limits": {"max_uploads": 5}}}"#];

    controller.interrupt("site", &setting, "Start the node", 2);
    controller.play("site", &setting).assert_success();
    assert!(
        controller.processes().iter().zip(&processes).all(|(now, before)| now != before),
        "every node runs with it"
    );

    assert_eq!(controller.play("site", &setting).assert_success().steps_that_changed(), [""; 0]);
    recorder.verify().await;
}

/// One board holds the address while the variables are set, and none afterwards. `cluster set` then still works.
async fn share_an_address(controller: &Controller<'_>) {
    // Docker assigns addresses from the start of its range, so this one is free.
    let [a, b, c, _] = controller.boards[0].address().parse::<Ipv4Addr>().unwrap().octets();
    let address = Ipv4Addr::new(a, b, c, 250).to_string();
    let holders = async || {
        let listed =
            controller.boards.iter().map(|board| board.exec(&["ip", "address", "show", "to", &address], 0));
        listed.filter(|listed| !listed.is_empty()).count()
    };

    let before = ["-e", r#"{"node_config": {"limits": {"max_uploads": 5}}}"#];
    let shared = format!("node_shared_name=cams node_shared_address={address}");
    let setting = [&before[..], &["-e", &shared]].concat();
    controller.play("site", &setting).assert_success();
    eventually(60, "one board holds the address", holders, |holders| *holders == 1).await;
    assert!(controller.boards[0].exec(&["rusty-kv", "status"], 0).contains("cams.local"));
    assert_eq!(controller.play("site", &setting).assert_success().steps_that_changed(), [""; 0]);

    controller.play("site", &before).assert_success();
    assert_eq!(holders().await, 0);
    for board in &controller.boards {
        let state = ["ActiveState", "UnitFileState"].map(|name| board.property("rusty-kv-address", name));
        assert_eq!(state, ["active", "enabled"]);
    }

    controller.boards[0].exec(&["rusty-kv", "cluster", "set", "--shared-address", &address], 0);
    eventually(60, "one board holds the cluster's address", holders, |holders| *holders == 1).await;
    controller.boards[0].exec(&["rusty-kv", "cluster", "set", "--shared-address", "off"], 0);
}

/// Only one board has a backup disk. The backup directory is set, changed and removed, and check mode
/// predicts each change. No node is restarted.
fn back_up_every_night(controller: &Controller<'_>) {
    let processes = controller.processes();
    let with_disk = &controller.boards[1];
    let timers = || {
        let listed =
            with_disk.exec(&["systemctl", "list-units", "--plain", "--no-legend", "rusty-kv-backup@*"], 0);
        listed
            .split_whitespace()
            .filter(|word| word.ends_with(".timer"))
            .map(String::from)
            .collect::<Vec<_>>()
    };

    let step = |name: &str| format!("rusty_kv.cluster.node : {name}: {}", with_disk.name);
    let (stop, start) = (step("Stop the others"), step("Back up every night"));
    let (first, second) = ("rusty-kv-backup@srv-first.timer", "rusty-kv-backup@srv-my\\x2dpis.timer");
    let cases: [(&str, &[&String], &[&str]); 3] = [
        ("/srv/first", &[&start], &[first]),
        ("/srv/my-pis", &[&stop, &start], &[second]),
        ("", &[&stop], &[]),
    ];

    for (dir, steps, expected) in cases {
        let dir = format!("{{{{ '{dir}' if inventory_hostname == '{}' else '' }}}}", with_disk.name);
        let setting =
            serde_json::json!({ "node_backup_dir": dir, "node_config": { "limits": { "max_uploads": 5 } } });
        let setting = ["-e", &setting.to_string()];

        let before = timers();
        let dry_run = controller.play("site", &[&setting[..], &["--check"]].concat()).assert_success();
        assert_eq!(dry_run.steps_that_changed().iter().collect::<Vec<_>>(), steps);
        assert_eq!(timers(), before);

        let done = controller.play("site", &setting).assert_success();
        assert_eq!(done.steps_that_changed().iter().collect::<Vec<_>>(), steps);
        assert_eq!(timers(), expected);
        if expected == [first] {
            assert_eq!(controller.play("site", &setting).assert_success().steps_that_changed(), [""; 0]);
            with_disk.exec(&["systemctl", "start", &first.replace(".timer", ".service")], 0);
            with_disk.exec(&["rusty-kv", "backup", "--verify", "/srv/first"], 0);
        }
    }
    assert_eq!(controller.processes(), processes);
}

async fn upgrade(controller: &Controller<'_>, versions: &Versions) {
    let recorder = Recorder::start(controller, "new versions, good and bad ones").await;

    // First a dry run, then the real one: one board after the other, with the leader last.
    versions.pack("good", "9.0.1", |_| {});
    versions.publish("good", controller);
    let (processes, leader) = (controller.processes(), leader(controller));
    let setting = ["-e", r#"{"node_config": {"limits": {"max_uploads": 6}}}"#];
    let dry_run =
        controller.play("upgrade", &[&setting[..], &["--check", "--diff"]].concat()).assert_success();
    assert!(dry_run.text.contains("+max_uploads = 6"), "{}", dry_run.text);
    assert_eq!(controller.processes(), processes);

    let start = Instant::now();
    let done = controller.play("upgrade", &setting).assert_success();
    println!("three boards were upgraded in {:.0?}", start.elapsed());
    assert_eq!(controller.versions(), ["9.0.1"; 3]);
    assert_eq!(done.steps_that_changed(), dry_run.steps_that_changed());

    let changed = done.steps_that_changed();
    let started: Vec<&str> = changed
        .iter()
        .filter_map(|step| step.strip_prefix("rusty_kv.cluster.node : Start the node: "))
        .collect();
    let mut in_turn = vec!["pi1", "pi2", "pi3"];
    in_turn.sort_by_key(|board| *board == leader);
    assert_eq!(started, in_turn, "in the inventory's order, and {leader}, which led, last");

    // A version that the other nodes would not understand: no board is changed.
    versions.pack("bad", "9.0.2", make_useless);
    versions.pack("bad", "9.0.3", speak_otherwise);
    versions.publish("bad", controller);
    let processes = controller.processes();
    controller
        .play("upgrade", &setting)
        .assert_failure(&["9.0.3 speaks another protocol", "Nothing was changed"]);
    assert_eq!(
        (controller.versions(), controller.processes()),
        (["9.0.1"; 3].map(String::from).into(), processes)
    );

    // A version that does not start: the playbook stops at the first board and says how to return to the old
    // version.
    controller
        .play("upgrade", &[&setting[..], &["-e", "node_version=9.0.2"]].concat())
        .assert_failure(&["journalctl", "-e node_version=9.0.1"]);
    let mut mixed = controller.versions();
    mixed.sort();
    assert_eq!(mixed, ["9.0.1", "9.0.1", "9.0.2"]);

    controller.play("site", &[&setting[..], &["-e", "node_version=9.0.1"]].concat()).assert_success();
    assert_eq!(controller.versions(), ["9.0.1"; 3]);
    recorder.verify().await;
}

/// The name of the leader's board.
fn leader(controller: &Controller<'_>) -> String {
    let listed = controller.boards[0].exec(&["rusty-kv", "member", "list"], 0);
    let leads = controller
        .boards
        .iter()
        .find(|board| listed.lines().any(|line| line.starts_with(&board.name) && line.contains("leads")));
    leads.unwrap_or_else(|| panic!("no leader: {listed}")).name.clone()
}

/// Replaces the node in an unpacked package by one that accepts any configuration and never starts.
fn make_useless(files: &Path) {
    let program = files.join("usr/bin/rusty-kvd");
    if program.exists() {
        fs::write(&program, "#!/bin/sh\n[ \"$1\" = --check-config ]\n").unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    }
}

/// Makes the package declare another protocol version than the current one.
fn speak_otherwise(files: &Path) {
    let control = files.join("DEBIAN/control");
    let text = fs::read_to_string(&control).unwrap();
    fs::write(&control, text.replace("rusty-kv-protocol-", "rusty-kv-protocol-9")).unwrap();
}

/// Packages on the controller's computer, in a separate directory for each set.
struct Versions {
    home: Scratch,
}

impl Versions {
    fn new() -> Versions {
        let versions = Versions { home: Scratch::new("versions") };
        fs::create_dir(versions.home.path().join("as built")).unwrap();
        for package in packages().iter().filter(|package| !package.to_string_lossy().contains("-dbgsym_")) {
            fs::copy(package, versions.home.path().join("as built").join(package.file_name().unwrap()))
                .unwrap();
        }
        versions
    }

    fn pack(&self, dir: &str, version: &str, change: impl Fn(&Path)) {
        repack(&self.home.path().join(dir), version, change);
    }

    fn publish(&self, dir: &str, controller: &Controller<'_>) {
        let packages = self.home.path().join(dir);
        controller
            .play("publish", &["-e", &format!(r#"{{"repo_packages": "{}"}}"#, packages.display())])
            .assert_success();
    }
}
