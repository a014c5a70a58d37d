//! The README's rollout, taken from the page and run in a clone with no collection installed. It is then repeated
//! after what happens to a cluster over the years.

use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;

use e2e::boards::{Board, Debian, Testbed, repack};
use e2e::controller::{Controller, Run};
use e2e::{Scratch, eventually, packages, skip};
use serde_json::Value;

const README: &str = include_str!("../../../../README.md");
const ANSIBLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../ansible");
const VERSION: &str = env!("CARGO_PKG_VERSION");
const BACKUP_TIMER: &str = "rusty-kv-backup@mnt-usb-home.timer";
const LIMIT_S: u64 = 60;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the stage `ansible`"]
async fn readme_forms_a_cluster_and_replaces_a_card() {
    let testbed = match Testbed::set_up("rollout", Debian::Trixie) {
        Ok(testbed) => testbed,
        Err(reason) => return skip(&reason),
    };
    let mut controller = Controller::new(&testbed);
    controller.boards = controller.flash(&["pi1", "pi2", "pi3"]).await;
    let address = free_address(&controller.boards[0]);
    let command = readme_command(&address);
    let clone = Checkout::new();
    let first = clone.run(&controller, &command).assert_success();
    assert_three_voters(&controller);
    assert!(json(&controller.boards[0], "cluster set")["ftp_port"].is_null());
    let camera = run_printed(&first, "camera add", &controller.boards[0]);
    let upload_url = camera.split_whitespace().find(|word| word.contains(&format!("@{address}:"))).unwrap();
    upload(&controller.boards[1], upload_url).await;
    let phone = run_printed(&first, "page", &controller.boards[0]);
    assert!(phone.contains(&format!("https://{address}:50080/#pass=")), "{phone}");

    // What the owner adds by the guide must stay.
    controller.boards[1].exec(&["systemctl", "enable", "--now", BACKUP_TIMER], 0);
    json(&controller.boards[1], "cluster set --ftp 50021");
    let processes = controller.processes();
    let again = clone.run(&controller, &command).assert_success();
    assert_eq!(again.steps_that_changed(), [""; 0]);
    assert!(!again.text.contains("NOT installed"), "{}", again.text);
    assert_eq!(controller.processes(), processes);
    assert_eq!(controller.boards[1].property(BACKUP_TIMER, "ActiveState"), "active");
    assert_eq!(json(&controller.boards[1], "cluster set")["ftp_port"], 50021);

    // The first board's card dies, and its owner has only a fresh clone with another build.
    drop(controller.boards.remove(0));
    assert_apt_works(&controller);
    let new_card = controller.flash(&["pi1"]).await.remove(0);
    controller.boards.insert(0, new_card);
    fs::remove_file(controller.home().join("known_hosts")).unwrap();
    fs::remove_dir_all(controller.home().join(".ansible")).unwrap();
    let clone = Checkout::new();
    clone.rebuild(VERSION);
    let replaced = clone.run(&controller, &command).assert_success();
    assert!(replaced.text.contains("NOT installed"), "{}", replaced.text);
    controller.boards[0].shell("test ! -e /usr/share/rebuilt");
    assert_three_voters(&controller);
    assert_eq!(controller.processes()[1..], processes[1..]);
    assert_apt_works(&controller);
    upload(&controller.boards[0], upload_url).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the stage `ansible`"]
async fn one_board_grows_to_three_with_a_new_version() {
    let testbed = match Testbed::set_up("rollout-growth", Debian::Bookworm) {
        Ok(testbed) => testbed,
        Err(reason) => return skip(&reason),
    };
    let mut controller = Controller::new(&testbed);
    controller.boards = controller.flash(&["pi1", "pi2", "pi3"]).await;
    let boards = &controller.boards;
    let three = readme_command(&free_address(&boards[0]));
    let one = three.replace("pi2.local,pi3.local", "");
    let clone = Checkout::new();
    clone.run(&controller, &one.replace(',', "")).assert_failure(&["needs a comma"]);
    clone.run(&controller, &format!("{three} --limit pi1.local")).assert_failure(&["takes no --limit"]);
    // The good build of the same version must work afterwards.
    Checkout::truncated().run(&controller, &one).assert_failure(&["is incomplete or damaged"]);
    clone.run(&controller, &format!("{one} -e ftp=50021")).assert_success();
    boards[0].shell("sudo rusty-kv set motto unchanged");
    clone.run(&controller, &one.replace("pi1", "pi2")).assert_failure(&["A node already answers at"]);

    clone.rebuild("99.0.0");
    clone.run(&controller, &three).assert_success();
    assert_eq!(controller.versions(), ["99.0.0"; 3]);
    assert_three_voters(&controller);
    assert_eq!(boards[2].shell("sudo rusty-kv get motto").trim(), "unchanged");
    assert_eq!(json(&boards[2], "cluster set")["ftp_port"], 50021);
    assert_apt_works(&controller);

    Checkout::new().run(&controller, &one).assert_failure(&["these packages are older"]);
    boards[0].write("/etc/rusty-kv/conf.d/50-ansible.toml", b"# Written by Ansible\n");
    clone.run(&controller, &one).assert_failure(&["was set up from an inventory"]);
}

/// The parts of a clone that the rollout needs, after the README's build.
struct Checkout(Scratch);

impl Checkout {
    fn new() -> Checkout {
        let clone = Checkout(Scratch::new("clone"));
        assert!(Command::new("cp").args(["-a", ANSIBLE]).arg(clone.0.path()).status().unwrap().success());
        fs::create_dir_all(clone.dist()).unwrap();
        for package in packages() {
            fs::copy(&package, clone.dist().join(package.file_name().unwrap())).unwrap();
        }
        clone
    }

    /// A clone whose build was interrupted while it wrote the packages.
    fn truncated() -> Checkout {
        let clone = Checkout::new();
        for entry in fs::read_dir(clone.dist()).unwrap() {
            let package = fs::File::options().write(true).open(entry.unwrap().path()).unwrap();
            package.set_len(package.metadata().unwrap().len() / 2).unwrap();
        }
        clone
    }

    fn dist(&self) -> PathBuf {
        self.0.path().join("target/dist")
    }

    /// The new server package has the file `/usr/share/rebuilt`.
    fn rebuild(&self, version: &str) {
        fs::remove_dir_all(self.dist()).unwrap();
        repack(&self.dist(), version, |files| {
            if !files.join("usr/bin/rusty-kv").exists() {
                fs::write(files.join("usr/share/rebuilt"), "").unwrap();
            }
        });
    }

    fn run(&self, controller: &Controller<'_>, command: &str) -> Run {
        println!("$ {command}");
        controller.shell(self.0.path(), command)
    }
}

fn readme_command(address: &str) -> String {
    let line = README.lines().find(|line| line.starts_with("ansible-playbook "));
    line.expect("the README shows the rollout").replace("192.168.1.50", address)
}

/// The engine assigns addresses from the start of its range.
fn free_address(board: &Board<'_>) -> String {
    let [a, b, c, _] = board.address().parse::<Ipv4Addr>().unwrap().octets();
    Ipv4Addr::new(a, b, c, 250).to_string()
}

/// Runs the command with these words that the rollout has printed for pi1.
fn run_printed(run: &Run, words: &str, pi1: &Board<'_>) -> String {
    let mut commands = run.text.split('"').filter_map(|text| text.strip_prefix("ssh -t pi@pi1.local "));
    let command = commands.find(|command| command.contains(words));
    pi1.shell(command.unwrap_or_else(|| panic!("no {words} in: {}", run.text)))
}

async fn upload(from: &Board<'_>, url: &str) {
    let post = async || from.run(&["curl", "-fsS", "--max-time", "10", "--data-binary", "a picture", url]);
    eventually(LIMIT_S, "the camera uploads", post, |output| output.status.success()).await;
}

#[track_caller]
fn assert_three_voters(controller: &Controller<'_>) {
    controller.boards[0].shell("sudo rusty-kv wait --healthy --timeout 1m");
    let status = json(&controller.boards[0], "status");
    let members = status["members"].as_array().unwrap();
    assert!(members.len() == 3 && members.iter().all(|member| member["voter"] == true), "{status}");
}

#[track_caller]
fn assert_apt_works(controller: &Controller<'_>) {
    for board in &controller.boards {
        let printed = board.exec(&["apt-get", "update", "--error-on=any"], 0);
        assert!(printed.contains("rusty-kv") && !printed.contains("W: "), "{printed}");
    }
}

#[track_caller]
fn json(board: &Board<'_>, command: &str) -> Value {
    serde_json::from_str(&board.shell(&format!("sudo rusty-kv -o json {command} 2>/dev/null"))).unwrap()
}
