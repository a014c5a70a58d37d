//! What Ansible does with single boards: it refuses unsuitable ones, tunes a board, adds it, lets it replace
//! a dead one, removes it and wipes it.
//!
//! A container cannot show whether a kernel accepts its command line, whether a hardware watchdog works, or
//! whether memory is compressed. For these, only the files and commands are checked.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use e2e::ansible::{Controller, PlaybookRun, Recorder};
use e2e::containers::{Board, Debian, GIVEN, Testbed};
use e2e::{eventually, http_client, target_dir, token_in};
use serde_json::{Map, Value as Json};

/// All tuning options.
const TUNED: &str = r#"{"board_noatime": true, "board_journal_persistent": true, "board_journal_max": "64M",
    "board_zram": true, "board_watchdog_s": 15, "board_memory_cgroup": true}"#;
/// The directory in which Raspberry Pi OS 13 has the file below.
const JOURNAL_DIR: &str = "/usr/lib/systemd/journald.conf.d";
const JOURNAL_IN_MEMORY: (&str, &[u8]) = ("40-rpi-volatile-storage.conf", b"[Journal]\nStorage=volatile\n");
/// The kernel command line of a Raspberry Pi, with an option that its owner has added.
const CMDLINE: &str = "console=tty1 root=PARTUUID=4e639091-02 rootwait cfg80211.ieee80211_regdom=DE\n";
const CMDLINE_FILE: &str = "/boot/firmware/cmdline.txt";
/// Enough for an election and for catching up on a slow machine.
const LIMIT_S: u64 = 60;
/// How long the power test runs, as a variable of the playbook.
const PULLING: &str = "power_time=20s";

#[test]
#[ignore = "end-to-end"]
fn argument_specs_match_defaults() {
    let roles = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../ansible/roles");
    let mut looked_at = 0;
    for role in fs::read_dir(roles).unwrap().map(|entry| entry.unwrap().path()) {
        let defaults = yaml(&role.join("defaults/main.yml"));
        for (entry, spec) in
            yaml(&role.join("meta/argument_specs.yml"))["argument_specs"].as_object().unwrap()
        {
            let options = spec["options"].as_object().unwrap().iter();
            let documented: Map<String, Json> =
                options.map(|(name, option)| (name.clone(), option["default"].clone())).collect();
            assert_eq!(Json::from(documented), defaults, "{}, {entry}", role.display());
            looked_at += 1;
        }
    }
    assert!(looked_at >= 4, "each role has one");
}

/// Parses a YAML file with the Python of the Ansible installation.
fn yaml(path: &Path) -> Json {
    let mut python = Command::new(target_dir().join("ansible/venv/bin/python"));
    let output = python
        .args(["-c", "import json, sys, yaml; print(json.dumps(yaml.safe_load(open(sys.argv[1]))))"])
        .arg(path)
        .output();
    serde_json::from_slice(&output.expect("the stage has installed it").stdout)
        .unwrap_or_else(|_| panic!("{}", path.display()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn add_replace_and_remove_boards() {
    let testbed = Testbed::set_up("ansible-boards", Debian::Trixie);
    let mut controller = Controller::with_three_boards_and_laptop(&testbed).await;
    form(&controller).await;

    refuse(&controller);
    let recorder = Recorder::start(&controller, "boards that come and go").await;
    add(&controller).await;
    mirror(&controller, &testbed).await;
    pull_a_plug(&controller).await;
    replace(&mut controller).await;
    remove(&mut controller);
    recorder.verify().await;
    reset(&controller);
}

/// Forms the cluster by hand, as the documentation describes: the first two boards are members, and the
/// laptop is logged in.
async fn form(controller: &Controller<'_>) {
    let [first, second] = [&controller.boards[0], &controller.boards[1]];
    scope(|scope| {
        [first, second]
            .map(|board| scope.spawn(move || board.install("rusty-kv")))
            .map(|done| done.join().unwrap())
    });

    let token = token_in(&first.exec(&["rusty-kv", "cluster", "create"], 0));
    second.exec(&["rusty-kv", "cluster", "join", &token], 0);
    eventually(LIMIT_S, "both vote", async || voters(first), |voters| voters == &["pi1", "pi2"]).await;

    let laptop = controller.laptop.as_ref().unwrap();
    laptop.install("rusty-kv-cli");
    let token = token_in(&first.exec(&["rusty-kv", "token", "new", "--client"], 0));
    laptop.exec(&["runuser", "-u", "pi", "--", "rusty-kv", "login", &token], 0);
}

/// A mirror is set up, left alone, and stopped. The boards have no source for rclone, so they get it beforehand.
async fn mirror(controller: &Controller<'_>, testbed: &Testbed) {
    let rclone = http_client("rclone");
    fs::copy(rclone, testbed.given().join("rclone")).unwrap();
    let boards = &controller.boards;
    boards.iter().for_each(|board| drop(board.shell(&format!("sudo install {GIVEN}/rclone /usr/bin/"))));
    boards[0].shell("sudo rusty-kv bucket create cams && sudo rusty-kv set cams/1.txt one");

    let wanted = serde_json::json!({
        "node_mirrors": {"offsite": {"prefix": "cams/", "to": "away:it's here", "options": "--bwlimit 1M"}},
        "node_rclone_config": "[away]\ntype = alias\nremote = /srv\ntoken = first\n",
    });
    let changes = |more: &[&str]| {
        let steps = controller.play("site", more).assert_success().steps_that_changed();
        steps.iter().filter(|step| step.contains("mirror") || step.contains("remotes")).count()
    };

    assert!(changes(&["-e", &wanted.to_string()]) > 0);
    let has_arrived =
        async || boards.iter().any(|board| board.run(&["cat", "/srv/it's here/1.txt"]).stdout == b"one");
    eventually(LIMIT_S, "the file is at the remote", has_arrived, |has| *has).await;

    // A token that rclone has renewed stays until the owner gives another one.
    let remotes = "/etc/rusty-kv/mirror/rclone.conf";
    boards[0].exec(&["sed", "-i", "s/first/renewed/", remotes], 0);
    assert_eq!(changes(&["-e", &wanted.to_string()]), 0);
    boards[0].exec(&["grep", "-x", "token = renewed", remotes], 0);
    assert!(changes(&["-e", &wanted.to_string().replace("first", "second")]) > 0);
    boards[0].exec(&["grep", "-x", "token = second", remotes], 0);

    assert_eq!(changes(&[]), boards.len(), "each board stops it");
    boards[0].shell("sudo rusty-kv mirror remove offsite && sudo rusty-kv delete cams/1.txt");
}

/// Boards that could not work or would do harm: nothing is installed, and the message says what to do.
fn refuse(controller: &Controller<'_>) {
    let [first, new] = [&controller.boards[0], &controller.boards[2]];
    let add = |more: &[&str]| controller.play("add_node", &[more, &["-e", "node=pi3"]].concat());

    // All programs that Ansible runs on this board see another year.
    let faked = "LD_PRELOAD=/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1\nFAKETIME=-6y\nFAKETIME_DONT_FAKE_MONOTONIC=1\n";
    new.write("/etc/past", faked.as_bytes());
    new.write("/etc/sudoers.d/past", b"Defaults env_file=/etc/past\n");
    add(&["-e", "board_clock_patience_s=5"]).assert_failure(&[
        "The clock of pi3 says 20",
        "Nothing was installed",
        "timedatectl",
    ]);
    new.exec(&["rm", "/etc/sudoers.d/past"], 0);

    new.write("/usr/local/bin/dpkg", b"#!/bin/sh\necho armhf\n");
    new.exec(&["chmod", "+x", "/usr/local/bin/dpkg"], 0);
    add(&[]).assert_failure(&["is for armhf", "64-bit"]);
    new.exec(&["rm", "/usr/local/bin/dpkg"], 0);

    let own = new.exec(&["cat", "/etc/machine-id"], 0);
    new.write("/etc/machine-id", first.exec(&["cat", "/etc/machine-id"], 0).as_bytes());
    add(&[]).assert_failure(&["pi1 and pi3 have the same machine-id", "Flash each card by itself"]);
    new.write("/etc/machine-id", own.as_bytes());

    controller.play("add_node", &["-e", "node=pi9"]).assert_failure(&["Which board?", "pi1, pi2, pi3"]);
    new.exec(&["sh", "-c", "! command -v rusty-kvd"], 0);
}

/// Adds a board with all tuning options, which are then reverted.
async fn add(controller: &Controller<'_>) {
    let new = &controller.boards[2];
    new.exec(&["mkdir", "-p", "/boot/firmware"], 0);
    new.write(CMDLINE_FILE, CMDLINE.as_bytes());
    new.exec(&["mkdir", "-p", JOURNAL_DIR], 0);
    new.write(&format!("{JOURNAL_DIR}/{}", JOURNAL_IN_MEMORY.0), JOURNAL_IN_MEMORY.1);
    new.exec(&["systemctl", "restart", "systemd-journald"], 0);

    // A container may not run these programs, and its kernel may lack the feature.
    for program in ["modprobe", "zramctl", "mkswap", "swapon"] {
        let path = format!("/usr/local/sbin/{program}");
        new.write(
            &path,
            format!(
                "#!/bin/sh\necho {program} \"$@\" >>/run/asked\n[ {program} != zramctl ] || echo /dev/zram0\n"
            )
            .as_bytes(),
        );
        new.exec(&["chmod", "+x", &path], 0);
    }

    let before = settings(new);
    let add =
        |more: &[&str]| controller.play("add_node", &[more, &["-e", "node=pi3"]].concat()).assert_success();

    let dry_run = add(&["-e", TUNED, "--check", "--diff"]);
    assert!(
        dry_run.text.contains("+SystemMaxUse=64M") && dry_run.text.contains("+console=tty1"),
        "{}",
        dry_run.text
    );
    assert_eq!(settings(new), before);

    let start = Instant::now();
    let done = add(&["-e", TUNED]);
    println!("a board was tuned and has joined after {:.0?}", start.elapsed());
    assert_eq!(of_tuning(&done), of_tuning(&dry_run));
    eventually(LIMIT_S, "it votes", async || voters(new), |voters| voters == &["pi1", "pi2", "pi3"]).await;

    assert_eq!(new.exec(&["systemctl", "show", "--value", "--property", "RuntimeWatchdogUSec"], 0), "15s\n");
    new.exec(&["sh", "-c", "grep -q '^overlay / .*noatime' /proc/mounts"], 0);
    // journald logs where it writes and how much space it may use.
    let on_disk = "^System Journal \\(/var/log/journal/.* max 64(\\.0)?M";
    new.exec(&["journalctl", "--quiet", "--unit", "systemd-journald", "--grep", on_disk], 0);
    let asked = new.exec(&["cat", "/run/asked"], 0);
    assert!(
        asked.starts_with("modprobe zram\nzramctl --find --size ")
            && asked.ends_with("swapon --priority 100 /dev/zram0\n"),
        "{asked}"
    );
    assert_eq!(
        new.exec(&["cat", CMDLINE_FILE], 0),
        format!("{} rusty_kv.tuned cgroup_enable=memory\n", CMDLINE.trim())
    );

    assert_eq!(add(&["-e", TUNED]).steps_that_changed(), [""; 0]);
    add(&[]);
    assert_eq!(settings(new), before);
    assert_eq!(add(&[]).steps_that_changed(), [""; 0]);
}

/// The names of all files that tuning may leave behind, and the kernel command line.
fn settings(board: &Board<'_>) -> String {
    let files = "find /etc/systemd /etc/rpi -name '*rusty-kv*' ! -path '*rusty-kv.service*' ! -name \
                 rusty-kvd.service 2>/dev/null; cat /boot/firmware/cmdline.txt";
    board.exec(&["sh", "-c", files], 0)
}

/// The tuning steps that changed something, each one once.
fn of_tuning(run: &PlaybookRun) -> Vec<String> {
    let mut steps = run.steps_that_changed();
    let role = "rusty_kv.cluster.board : ";
    steps.retain(|step| step.starts_with(role));
    steps.dedup();
    steps
}

async fn pull_a_plug(controller: &Controller<'_>) {
    let run = scope(|scope| {
        let play = scope.spawn(|| {
            controller.play("power_test", &["--tags", "power_test", "-e", "power_desk=laptop", "-e", PULLING])
        });
        let laptop = controller.laptop.as_ref().unwrap();
        while !play.is_finished()
            && laptop.run(&["test", "-s", "/home/pi/rusty-kv.ledger"]).status.code() != Some(0)
        {
            sleep(Duration::from_millis(500));
        }
        controller.boards[1].cut_power();
        sleep(Duration::from_secs(5));
        controller.boards[1].restore_power();
        play.join().unwrap()
    });
    run.assert_success();
}

/// Replaces a board that is lost together with its card. There are never more than three voters meanwhile.
async fn replace(controller: &mut Controller<'_>) {
    drop(controller.boards.remove(1));
    let new = controller.flash(&["pi2"]).await.remove(0);
    controller.boards.insert(1, new);
    controller.write_inventory();
    forget(controller);

    let tokens = good_tokens(&controller.boards[0]);
    let replace = || controller.play("replace_node", &["-e", "node=pi2"]);
    let start = Instant::now();
    let (run, most) = scope(|scope| {
        let play = scope.spawn(replace);
        let mut most = 0;
        while !play.is_finished() {
            most = most.max(voters(&controller.boards[0]).len());
            sleep(Duration::from_millis(500));
        }
        (play.join().unwrap(), most)
    });
    println!("a board has replaced a dead one after {:.0?}", start.elapsed());

    run.assert_success();
    assert_eq!(most, 3);
    assert_eq!(voters(&controller.boards[1]), ["pi1", "pi2", "pi3"]);
    assert_eq!(good_tokens(&controller.boards[0]), tokens, "none is left of those that the play has made");
    assert_eq!(replace().assert_success().steps_that_changed(), [""; 0]);
}

/// Removes the known host keys, as `ssh-keygen -R` does, and open connections to boards without power.
fn forget(controller: &Controller<'_>) {
    let _ = fs::remove_file(controller.home().join("known_hosts"));
    let _ = fs::remove_dir_all(controller.home().join(".ansible/cp"));
}

/// First removes a board that is gone, then one that is running.
fn remove(controller: &mut Controller<'_>) {
    controller.boards[2].cut_power();
    forget(controller);
    controller.play("doctor", &[]).assert_failure(&["is unreachable"]);

    controller
        .play("remove_node", &["-e", "node=pi2", "-e", "sure=true"])
        .assert_failure(&["only 1 of 2 voters would be working", "pi3"]);
    controller.play("remove_node", &["-e", "node=pi3"]).assert_failure(&["one of 3 voters", "-e sure=true"]);
    controller.play("remove_node", &["-e", "node=pi3", "-e", "sure=true"]).assert_success();
    assert_eq!(voters(&controller.boards[0]), ["pi1", "pi2"]);
    drop(controller.boards.pop());
    controller.write_inventory();

    let timer = "rusty-kv-backup@srv-home.timer";
    controller.boards[1].exec(&["systemctl", "enable", "--now", timer], 0);
    for _again in 0..2 {
        controller.play("remove_node", &["-e", "node=pi2", "-e", "sure=true"]).assert_success();
        assert_eq!(voters(&controller.boards[0]), ["pi1"]);
    }
    for unit in ["rusty-kv", timer] {
        assert_eq!(controller.boards[1].property(unit, "ActiveState"), "inactive", "{unit}");
    }

    // A single node has no other member to ask.
    controller.play("site", &["--limit", "pi1", "-e", "node_allow_interruption=true"]).assert_success();
    // A removed node is refused. Otherwise the cluster would rely on a vote that does not exist.
    controller
        .play("add_node", &["-e", "node=pi2"])
        .assert_failure(&["pi2 is not a member of the cluster", "reset --tags reset --limit pi2"]);
}

fn reset(controller: &Controller<'_>) {
    let data =
        || controller.boards[1].exec(&["sh", "-c", "rusty-kvd --describe-data | grep cluster_id || true"], 0);
    let reset = |more: &[&str]| controller.play("reset", &[more, &["--tags", "reset"]].concat());
    let before = data();
    assert!(before.contains("cluster_id"));

    controller.play("reset", &[]).assert_success();
    reset(&["--limit", "pi2"]).assert_failure(&["Nothing was deleted"]);
    reset(&["--limit", "pi1", "-e", "reset_sure=delete"])
        .assert_failure(&["pi1 is an active member", "remove_node -e node=pi1"]);
    assert_eq!(data(), before);

    reset(&["--limit", "pi2", "-e", "reset_sure=delete"]).assert_success();
    assert_eq!(
        (data().as_str(), controller.boards[1].property("rusty-kv", "ActiveState").as_str()),
        ("", "active")
    );

    // If all boards are reset at once, they need not be removed one by one.
    reset(&["-e", "reset_sure=delete"]).assert_success();
    controller.boards[0].exec(&["sh", "-c", "! rusty-kv list"], 0);
}

/// The ids of the tokens that can still be used.
fn good_tokens(board: &Board<'_>) -> Vec<String> {
    let listed = board.exec(&["rusty-kv", "token", "show"], 0);
    let good = listed.lines().filter(|token| !token.ends_with(" 0 uses left"));
    good.filter_map(|token| token.split_whitespace().next()).map(String::from).collect()
}

/// The names of the voters, sorted. Voters that are about to lose their vote are left out.
fn voters(board: &Board<'_>) -> Vec<String> {
    let listed = board.run(&["rusty-kv", "--output", "json", "member", "list"]).stdout;
    let listed: Json = serde_json::from_slice(&listed).unwrap_or_default();
    let members =
        listed["members"].as_array().into_iter().flatten().filter(|member| member["kind"] == "voter");
    let mut names: Vec<String> = members.map(|member| member["name"].as_str().unwrap().to_owned()).collect();
    names.sort();
    names
}
