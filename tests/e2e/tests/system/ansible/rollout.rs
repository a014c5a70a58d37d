//! The README's rollout, taken from the page and run in a clone with no collection installed. It is then
//! repeated after the loss of a card, with more boards, and with a new version.

use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;

use e2e::ansible::{Controller, PlaybookRun};
use e2e::containers::{Board, Debian, Testbed, repack};
use e2e::{Scratch, eventually, packages};
use serde_json::Value;

const README: &str = include_str!("../../../../../README.md");
const MANUAL: &str = include_str!("../../../../../ansible/README.md");
const ANSIBLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../ansible");
const VERSION: &str = env!("CARGO_PKG_VERSION");
const BACKUP_TIMER: &str = "rusty-kv-backup@mnt-usb-home.timer";
/// Removes a tool that the rollout needs, and offers it in a source beside a dead one.
const OTHER_SOURCES: &str = r"
install -D /usr/bin/apt-ftparchive /tmp/tool/usr/bin/apt-ftparchive
mkdir /tmp/tool/DEBIAN /srv/mirror
dpkg --status apt-utils | grep -v ^Status >/tmp/tool/DEBIAN/control
cd /srv/mirror
dpkg-deb --build /tmp/tool .
apt-ftparchive packages . >Packages
dpkg --remove apt-utils
printf 'deb [trusted=yes] file:/srv/mirror ./\ndeb file:/nowhere stable main\n' >/etc/apt/sources.list.d/other.list
";
const LIMIT_S: u64 = 60;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn readme_forms_a_cluster_and_replaces_a_card() {
    let testbed = Testbed::set_up("rollout", Debian::Trixie);
    let mut controller = Controller::new(&testbed);
    controller.boards = controller.flash(&["pi1", "pi2", "pi3"]).await;
    let address = free_address(&controller.boards[0]);
    let command = readme_command(&address);
    let clone = Checkout::new();

    // The third board is in use: it has a firewall, and another program's apt source is dead.
    controller.boards[2].exec(&["sh", "-ec", OTHER_SOURCES], 0);
    controller.boards[2].shell("sudo ufw allow 22,50051/tcp && sudo ufw --force enable");
    let first = clone.run(&controller, &command).assert_success();
    println!("{} tasks in {} lines", first.text.matches("TASK [").count(), first.text.lines().count());
    assert!(!first.text.contains("WARNING") && !first.text.contains("skipping: ["), "{}", first.text);
    controller.boards[2].exec(&["rm", "/etc/apt/sources.list.d/other.list"], 0);
    open_the_firewall(&controller, &first);

    assert!(run_printed(&first, "token new", &controller.boards[0]).contains("rusty-kv login "));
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
    let replaced = clone.run(&controller, manual_block("### Upgrading")).assert_success();
    assert!(replaced.text.contains("NOT installed"), "{}", replaced.text);
    controller.boards[0].shell("test ! -e /usr/share/rebuilt");
    assert_three_voters(&controller);
    assert_eq!(controller.processes()[1..], processes[1..]);
    assert_apt_works(&controller);
    assert!(!replaced.text.contains("first camera"), "{}", replaced.text);

    for other in &controller.boards[1..] {
        other.exec(&["systemctl", "stop", "rusty-kv-address"], 0);
    }
    let held = async || controller.boards[0].exec(&["ip", "address", "show", "to", &address], 0);
    eventually(LIMIT_S, "the new card holds the address", held, |held| !held.is_empty()).await;
    upload(&controller.boards[1], upload_url).await;

    undo_and_repeat(&controller, &clone);
    upload(&controller.boards[1], upload_url).await;
}

/// The rollout and another board's `doctor` name pi3's closed port, and the printed command opens it.
fn open_the_firewall(controller: &Controller<'_>, run: &PlaybookRun) {
    let doctor = |board: usize| controller.boards[board].shell("sudo rusty-kv --timeout 1m doctor || true");
    let timeout = "pi3 answers, but connections from here to its port 50080 time out";
    assert!(doctor(0).contains(timeout), "{}", doctor(0));
    assert!(run.last_task().contains("On pi3.local, ufw keeps"), "{}", run.text);
    let command = run.text.split('"').rfind(|line| line.starts_with("sudo ufw")).unwrap();
    controller.boards[2].shell(command);
    assert!(!doctor(0).contains(timeout));
    assert!(doctor(2).contains("ufw lets"), "{}", doctor(2));
}

fn undo_and_repeat(controller: &Controller<'_>, clone: &Checkout) {
    let pi1 = &controller.boards[0];
    let password = "/etc/rusty-kv/mirror/rclone.conf";
    pi1.write("/tmp/photo.png", &fs::read(super::PHOTO).unwrap());
    pi1.shell(&format!(
        "sudo rusty-kv upload photo /tmp/photo.png; sudo install -D /etc/hostname {password}"
    ));

    for board in &controller.boards {
        board.shell(manual_block("### Undoing"));
        board.shell("sudo apt-get update --error-on=any; ! pgrep 'rusty-kv|keepalived'");
    }

    clone.run(controller, manual_block("### Upgrading")).assert_success();
    assert_three_voters(controller);
    pi1.shell(&format!("sudo rusty-kv download photo - | cmp - /tmp/photo.png; sudo test -s {password}"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn mistakes_are_refused_before_any_change() {
    let testbed = Testbed::set_up("rollout-checks", Debian::Trixie);
    let mut controller = Controller::new(&testbed);
    controller.boards = controller.flash(&["pi1"]).await;
    let board = &controller.boards[0];
    let free = free_address(board);
    let good = readme_command(&free).replace("pi2.local,pi3.local", "");
    let clone = Checkout::new();

    for (command, words) in [
        (good.replace(',', ""), "needs a comma"),
        (format!("{good} --limit pi1.local"), "takes no --limit"),
        (good.replace(',', &format!(",{free}")), "does not answer"),
        (good.replace("target/dist", "dist"), "There is no directory dist"),
        (good.replace("target/dist", "target"), "must have rusty-kv and rusty-kv-cli"),
        (good.replace(&format!("-e address={free}"), ""), "no address is given"),
        (good.replace(&free, "192.0.2.50"), "in the subnet of pi1.local"),
        (good.replace(&free, &board.address()), "own address of pi1.local"),
    ] {
        clone.run(&controller, &command).assert_refusal(&[words]);
    }

    // SSH prints the same for a wrong user as for a key whose passphrase it could not ask for.
    let wrong_user = good.replace("-u pi", "-u bob");
    clone.run(&controller, &wrong_user).assert_refusal(&["ssh-add", "ssh-copy-id bob@pi1.local"]);
    let truncated = Checkout::damaged(|package| package.truncate(package.len() / 2));
    truncated.run(&controller, &good).assert_refusal(&["is incomplete or damaged"]);

    // The keepalive follows the user's own options, because SSH takes the first value that it gets.
    let verbose = clone.run(&controller, &format!("{wrong_user} -vvv --ssh-extra-args='-o Compression=no'"));
    assert!(verbose.text.contains("-o Compression=no -o ServerAliveInterval=15"), "{}", verbose.text);

    let dry_run = clone.run(&controller, &format!("{good} --check")).assert_success();
    assert!(dry_run.last_task().contains("--check stops here"), "{}", dry_run.text);

    board.shell("test ! -e /var/lib/rusty-kv-repo; sudo rm /etc/sudoers.d/pi");
    clone.run(&controller, &good).assert_refusal(&["asks for a password", "-K"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn one_board_grows_to_three_with_a_new_version() {
    let testbed = Testbed::set_up("rollout-growth", Debian::Bookworm);
    let mut controller = Controller::new(&testbed);
    controller.boards = controller.flash(&["pi1", "pi2", "pi3"]).await;
    let boards = &controller.boards;
    let address = free_address(&boards[0]);
    let three = readme_command(&address);
    let one = three.replace("pi2.local,pi3.local", "");
    let clone = Checkout::new();

    // The good build of the same version must work afterwards.
    let damaged = Checkout::damaged(|package| package[500_000..600_000].fill(0));
    damaged.run(&controller, &one).assert_failure(&["is incomplete or damaged"]);
    clone.run(&controller, &format!("{one} -e ftp=50021")).assert_success();
    boards[0].shell("sudo rusty-kv set motto unchanged");
    clone.run(&controller, &one.replace("pi1", "pi2")).assert_refusal(&["A node already answers at"]);

    clone.rebuild("99.0.0");
    let grown = clone.run(&controller, &three.replace(".250", ".251")).assert_success();
    let before_changes = grown.text.split("changed: [").next().unwrap();
    assert!(
        before_changes.contains("ADDRESS WILL CHANGE") && before_changes.contains("Pausing"),
        "{}",
        grown.text
    );
    assert!(!grown.text.contains("first camera"), "{}", grown.text);

    assert_eq!(json(&boards[0], "cluster set")["shared_address"], address.replace(".250", ".251"));
    run_printed(&grown, "cluster set", &boards[0]);
    assert_eq!(json(&boards[0], "cluster set")["shared_address"], address);

    assert_eq!(controller.versions(), ["99.0.0"; 3]);
    assert_three_voters(&controller);
    assert_eq!(boards[2].shell("sudo rusty-kv get motto").trim(), "unchanged");
    assert_eq!(json(&boards[2], "cluster set")["ftp_port"], 50021);
    assert_apt_works(&controller);

    Checkout::new().run(&controller, &one).assert_refusal(&["these packages are older"]);
    boards[0].write("/etc/rusty-kv/conf.d/50-ansible.toml", b"# Written by Ansible\n");
    clone.run(&controller, &one).assert_refusal(&["was set up from an inventory"]);
}

/// The parts of a clone that the rollout needs, after the README's build.
struct Checkout(Scratch);

impl Checkout {
    fn new() -> Checkout {
        let clone = Checkout(Scratch::new("clone"));
        // Without symbolic links, as Git for Windows makes it.
        let script = r#"cp -a "$0" "$0.cfg" . && find . -type l -delete"#;
        let copied = Command::new("sh").args(["-c", script, ANSIBLE]).current_dir(clone.0.path()).status();
        assert!(copied.unwrap().success());

        fs::create_dir_all(clone.dist()).unwrap();
        for package in packages() {
            fs::copy(&package, clone.dist().join(package.file_name().unwrap())).unwrap();
        }
        clone
    }

    fn damaged(damage: fn(&mut Vec<u8>)) -> Checkout {
        let clone = Checkout::new();
        for entry in fs::read_dir(clone.dist()).unwrap() {
            let path = entry.unwrap().path();
            if !path.to_string_lossy().contains("-dbgsym_") {
                let mut package = fs::read(&path).unwrap();
                damage(&mut package);
                fs::write(path, package).unwrap();
            }
        }
        clone
    }

    fn dist(&self) -> PathBuf {
        self.0.path().join("target/dist")
    }

    /// Repacks the packages as `version`. The new server package has the file `/usr/share/rebuilt`.
    fn rebuild(&self, version: &str) {
        fs::remove_dir_all(self.dist()).unwrap();
        repack(&self.dist(), version, |files| {
            if !files.join("usr/bin/rusty-kv").exists() {
                fs::write(files.join("usr/share/rebuilt"), "").unwrap();
            }
        });
    }

    fn run(&self, controller: &Controller<'_>, command: &str) -> PlaybookRun {
        println!("$ {command}");
        controller.shell(self.0.path(), command)
    }
}

fn readme_command(address: &str) -> String {
    let line = README.lines().find(|line| line.starts_with("ansible-playbook "));
    line.expect("the README shows the rollout").replace("192.168.1.50", address)
}

/// The first commands below this heading.
fn manual_block(heading: &str) -> &'static str {
    let (_, section) = MANUAL.split_once(heading).unwrap();
    section.split("```").nth(1).unwrap().strip_prefix("sh\n").unwrap()
}

/// Returns an unused address in the board's subnet. Docker assigns addresses from the start of its range.
fn free_address(board: &Board<'_>) -> String {
    let [a, b, c, _] = board.address().parse::<Ipv4Addr>().unwrap().octets();
    Ipv4Addr::new(a, b, c, 250).to_string()
}

/// Runs the command with these words that the rollout has printed for pi1.
fn run_printed(run: &PlaybookRun, words: &str, pi1: &Board<'_>) -> String {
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
