//! docs/guide.md on three blank boards, with its commands taken from the page. A fourth machine is the owner's PC,
//! the camera, the phone and the ntfy server.
//!
//! The first line of each block on the page says where it runs. Every command on the page is run, unless it is in
//! [`SKIPPED`].

use std::collections::VecDeque;
use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Output;

use e2e::containers::{Board, Debian, GIVEN, Testbed};
use e2e::{eventually, http_client, output_text, packages, token_in};
use serde_json::Value;

use super::LIMIT_S;

const PAGE: &str = include_str!("../../../../../docs/guide.md");
const PICTURE: &[u8] = include_bytes!("../../../../../docs/images/page.jpg");
/// The beginnings of the commands that are not run.
const SKIPPED: &[&str] = &[
    // The stage has built the packages, and the test copies them.
    "cargo xtask dist ",
    "for board in pi1 pi2 pi3; do scp ",
    "ssh pi@",
    // The test's disk is formatted already.
    "lsblk",
    "sudo mkfs.ext4 ",
];
/// The only other command in the page's prose.
const REVOKE: &str = "sudo rusty-kv key revoke phone";
const STEPS_HEADING: &str = "steps of the guide";
const DISK_BYTES: u64 = 256 << 20;
/// An alert is sent when its condition has lasted for two minutes.
const ALERT_LIMIT_S: u64 = 180;

const INBOX: &str = "/run/inbox";
/// Accepts every message, and appends it to the file that its argument names.
const NTFY: &str = r#"
import http.server, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        with open(sys.argv[1], "a") as inbox:
            print(self.path, self.headers["Title"], body, file=inbox)
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()
    do_GET = do_POST
server = http.server.HTTPServer(("", 8080), Handler)
open(sys.argv[1], "w").close()
server.serve_forever()
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn guide_leads_to_a_picture_on_the_phone() {
    let rclone = http_client("rclone");
    let mut testbed = Testbed::set_up("board-guide", Debian::Trixie);
    testbed.add_disk("pi1", DISK_BYTES);
    give_packages(&testbed.given());
    fs::copy(rclone, testbed.given().join("rclone")).unwrap();

    let boards = ["pi1", "pi2", "pi3"].map(|name| testbed.board(name));
    let pc = testbed.board("pc");
    for board in &boards {
        prepare_board(board).await;
    }
    prepare_pc(&pc).await;

    // Docker assigns addresses from the start of its range, so this one is free.
    let [a, b, c, _] = boards[0].address().parse::<Ipv4Addr>().unwrap().octets();
    let shared = Ipv4Addr::new(a, b, c, 250).to_string();
    let mut reader = Reader { boards: &boards, pc: &pc, blocks: blocks(), values: Vec::new(), off: None };
    reader.substitute("192.168.1.50", &shared);
    reader.substitute("https://ntfy.sh", &format!("http://{}:8080", pc.address()));
    reader.substitute("https://hc-ping.com", &format!("http://{}:8080", pc.address()));
    // No udev finds a disk by its label in a container.
    reader.substitute("LABEL=backup", "/dev/sda1");

    let token = token_in(&reader.follow_to("cluster create"));
    reader.substitute("rkv1.…", &token);
    reader.follow_to("cluster join");
    wait_for_three_voters(&boards[0]).await;
    let report = reader.follow_to("doctor");
    assert!(report.contains(STEPS_HEADING), "{report}");
    let steps = ["shared address", "camera", "phone", "notification", "heartbeat", "backup", "off-site copy"];
    doctor_lists(&boards[0], &steps).await;

    reader.follow_to("cluster set");
    holder(&boards, &shared).await;
    let camera = reader.follow_to("camera add");
    let upload_url = word_with(&camera, &format!("@{shared}:50080/")).to_owned();
    reader.substitute("UPLOAD_URL", &upload_url);
    reader.follow_to("UPLOAD_URL");

    let phone = Phone::log_in(&pc, &shared, &reader.follow_to("page --device"));
    phone.sees_the_picture().await;

    reader.follow_to("notify test");
    is_notified(&pc, "test").await;
    let inbox = async || pc.exec(&["cat", INBOX], 0);
    eventually(ALERT_LIMIT_S, "a heartbeat arrives", inbox, |inbox| inbox.contains("/UUID ")).await;

    let backup = reader.follow_to("backup --verify");
    assert!(backup.contains("everything is intact"), "{backup}");
    boards[0].shell("mountpoint /mnt/usb && systemctl is-active rusty-kv-backup@mnt-usb-home.timer");

    doctor_lists(&boards[0], &["off-site copy"]).await;
    start_mirror(&boards[0]);
    doctor_lists(&boards[0], &[]).await;
    let report = reader.follow_to("doctor");
    assert!(!report.contains(STEPS_HEADING), "{report}");

    let unplugged = holder(&boards, &shared).await;
    // A killed container would close its connections, which a board without power does not.
    boards[unplugged].exec(&["ip", "link", "set", "eth0", "down"], 0);
    boards[unplugged].cut_power();
    reader.off = Some(unplugged);
    phone.sees_the_picture().await;
    upload_by_ftp(&pc, &upload_url).await;
    is_notified(&pc, &format!("board-down {}", boards[unplugged].name)).await;

    boards[unplugged].restore_power();
    reader.follow_to("wait --healthy");
    assert!(reader.blocks.is_empty(), "the guide goes on: {:?}", reader.blocks);

    reader.machines("on a board that stayed on")[0].shell(REVOKE);
    let refused = async || output_text(&phone.get_latest());
    eventually(LIMIT_S, "the phone is logged out", refused, |text| text.contains("error: 401")).await;
}

/// Copies the built packages under the names that the guide installs, whatever their version and
/// architecture.
fn give_packages(given: &Path) {
    for name in PAGE.split_whitespace().filter_map(|word| word.strip_prefix("./")) {
        let prefix = format!("{}_", name.split('_').next().unwrap());
        let built = packages();
        let package =
            built.iter().find(|path| path.file_name().unwrap().to_string_lossy().starts_with(&prefix));
        fs::copy(package.unwrap_or_else(|| panic!("no package for {name}")), given.join(name)).unwrap();
    }
}

async fn prepare_board(board: &Board<'_>) {
    board.booted().await;
    // The boards share this machine's disk, which must not count as nearly full.
    board.exec(&["mkdir", "-p", "/etc/rusty-kv/conf.d"], 0);
    board.write("/etc/rusty-kv/conf.d/disk.toml", b"[storage]\nlow_mark_mib = 64\n");
    board.write("/etc/apt/apt.conf.d/90yes", b"APT::Get::Assume-Yes \"true\";\n");
    board.shell(&format!("cp {GIVEN}/*.deb ."));
}

async fn prepare_pc(pc: &Board<'_>) {
    pc.booted().await;
    pc.shell("mkdir -p docs/images");
    pc.write("/home/pi/docs/images/page.jpg", PICTURE);
    pc.write("/run/ntfy.py", NTFY.as_bytes());
    pc.exec(&["systemd-run", "--unit=ntfy", "python3", "/run/ntfy.py", INBOX], 0);
    let inbox = async || pc.run(&["test", "-e", INBOX]);
    eventually(LIMIT_S, "the ntfy server listens", inbox, |output| output.status.success()).await;
}

/// Starts a mirror to a local folder. The guide only links to the mirror's page, whose recipes
/// `manual::mirror` runs.
fn start_mirror(board: &Board<'_>) {
    board.shell(&format!("sudo install {GIVEN}/rclone /usr/bin/"));
    board.exec(&["mkdir", "-p", "/etc/rusty-kv/mirror", "/srv/away"], 0);
    board.write("/etc/rusty-kv/mirror/offsite.conf", b"PREFIX=cams/\nTO=/srv/away\n");
    board.exec(&["systemctl", "enable", "--now", "rusty-kv-mirror@offsite"], 0);
}

/// The guide needs no such step, because this takes less time than a person needs to change terminals.
async fn wait_for_three_voters(board: &Board<'_>) {
    let members = async || board.exec(&["rusty-kv", "member", "list"], 0);
    let settled =
        |list: &String| list.matches("  voter").count() == 3 && !list.contains("change in progress");
    eventually(LIMIT_S, "all are voters", members, settled).await;
}

/// The index of the board that holds the shared address.
async fn holder(boards: &[Board<'_>], shared: &str) -> usize {
    let list = ["ip", "address", "show", "to", shared];
    let holders = async || -> Vec<usize> {
        (0..boards.len()).filter(|index| !boards[*index].run(&list).stdout.is_empty()).collect()
    };
    eventually(LIMIT_S, "one board has the address", holders, |all| all.len() == 1).await[0]
}

/// Uploads as a camera does, with the user, the password and the server that `camera add` has printed.
async fn upload_by_ftp(pc: &Board<'_>, upload_url: &str) {
    let url = upload_url.replace("http://", "ftp://").replace(":50080/cams/front/", ":50021/");
    let command = ["curl", "-sS", "--max-time", "10", "-T", "/home/pi/docs/images/page.jpg", url.as_str()];
    let upload = async || pc.run(&command);
    eventually(LIMIT_S, "the camera uploads", upload, |output| output.status.success()).await;
}

/// Waits until `doctor` lists exactly these steps. It leaves out those about which it gets no answer in time.
async fn doctor_lists(board: &Board<'_>, steps: &[&str]) {
    let listed = async || -> Vec<String> {
        let report = board.run(&["rusty-kv", "doctor", "-o", "json"]).stdout;
        let report: Value = serde_json::from_slice(&report).expect("doctor prints JSON");
        let missing = report["missing_steps"].as_array().expect("it lists the steps");
        missing.iter().map(|step| step["name"].as_str().unwrap().to_owned()).collect()
    };
    eventually(LIMIT_S, "doctor lists the missing steps", listed, |listed| {
        listed.join(",") == steps.join(",")
    })
    .await;
}

/// Waits for a message whose title begins with `title`.
async fn is_notified(pc: &Board<'_>, title: &str) {
    let line = format!("/TOPIC {title} ");
    let inbox = async || pc.exec(&["cat", INBOX], 0);
    eventually(ALERT_LIMIT_S, title, inbox, |inbox| inbox.contains(&line)).await;
}

#[track_caller]
fn word_with<'a>(text: &'a str, part: &str) -> &'a str {
    text.split_whitespace().find(|word| word.contains(part)).unwrap_or_else(|| panic!("no {part} in: {text}"))
}

/// curl with the cluster's certificate and a browser's cookie.
struct Phone<'a> {
    machine: &'a Board<'a>,
    latest: String,
}

impl<'a> Phone<'a> {
    /// Follows the guide's three steps with what `page` has printed.
    fn log_in(machine: &'a Board<'a>, shared: &str, printed: &str) -> Phone<'a> {
        let shown = machine.shell(&format!(
            "curl -fsS -o ca.crt http://{shared}:50080/-/ca.crt
             openssl x509 -in ca.crt -out ca.pem
             openssl x509 -in ca.pem -noout -fingerprint -sha256"
        ));
        let fingerprint = word_with(&shown, "=").split_once('=').unwrap().1;
        assert!(
            fingerprint.len() == 32 * 3 - 1 && printed.contains(fingerprint),
            "{shown} is not in: {printed}"
        );

        let (origin, pass) = word_with(printed, "/#pass=").split_once("/#pass=").unwrap();
        assert_eq!(origin, format!("https://{shared}:50080"));
        machine.shell(&format!(
            "curl -fsS --cacert ca.pem --cookie-jar cookies -X POST -H 'Authorization: Bearer {pass}' {origin}/-/login"
        ));
        Phone { machine, latest: format!("{origin}/cams/front/latest") }
    }

    fn get_latest(&self) -> Output {
        let (ca, cookies) = ("/home/pi/ca.pem", "/home/pi/cookies");
        self.machine.run(&[
            "curl",
            "-fsS",
            "--max-time",
            "5",
            "--cacert",
            ca,
            "--cookie",
            cookies,
            &self.latest,
        ])
    }

    async fn sees_the_picture(&self) {
        let get = async || {
            let output = self.get_latest();
            (output.stdout == PICTURE, String::from_utf8_lossy(&output.stderr).into_owned())
        };
        eventually(LIMIT_S, "the phone gets the picture", get, |(is_same, _)| *is_same).await;
    }
}

/// Types the guide's blocks in their order.
struct Reader<'a> {
    boards: &'a [Board<'a>],
    pc: &'a Board<'a>,
    /// The blocks that are still to be run.
    blocks: VecDeque<Block>,
    /// What the page says, and what is typed instead.
    values: Vec<(&'static str, String)>,
    /// The index of the board that was unplugged.
    off: Option<usize>,
}

impl<'a> Reader<'a> {
    fn substitute(&mut self, example: &'static str, value: &str) {
        assert!(PAGE.contains(example), "the guide no longer has {example}");
        self.values.push((example, value.to_owned()));
    }

    /// Runs all blocks up to the next one that contains `text`, and returns the output of that one.
    fn follow_to(&mut self, text: &str) -> String {
        loop {
            let block = self.blocks.pop_front().unwrap_or_else(|| panic!("no further block has {text}"));
            let mut printed = String::new();
            for machine in self.machines(block.location) {
                for command in block.commands.iter().filter(|command| !is_skipped(command)) {
                    printed += &self.type_in(machine, command);
                }
            }
            if block.commands.iter().any(|command| command.contains(text)) {
                return printed;
            }
        }
    }

    fn machines(&self, location: &str) -> Vec<&'a Board<'a>> {
        let boards = self.boards;
        match location {
            "on your PC, in the clone" => vec![self.pc],
            "on each board" => boards.iter().collect(),
            "on pi1" => vec![&boards[0]],
            "on pi2 and pi3" => vec![&boards[1], &boards[2]],
            "on a board that stayed on" => vec![&boards[usize::from(self.off == Some(0))]],
            _ => panic!("the test does not know where this is: {location}"),
        }
    }

    fn type_in(&self, machine: &Board<'_>, command: &str) -> String {
        let mut typed = command.to_owned();
        for (example, value) in &self.values {
            typed = typed.replace(*example, value);
        }
        if typed.ends_with(" doctor") {
            // It may find fault with the clock and the disk, which are this machine's.
            typed += " || test $? = 10 -o $? = 11";
        }

        let printed = machine.shell(&typed);
        println!("{}$ {typed}\n{printed}", machine.name);
        printed
    }
}

#[derive(Debug)]
struct Block {
    location: &'static str,
    commands: Vec<String>,
}

/// Returns the guide's blocks of commands. Panics if the prose has a command that the test does not know.
fn blocks() -> VecDeque<Block> {
    let programs = ["sudo", "rusty-kv", "cargo", "curl", "ssh", "scp", "systemctl", "journalctl", "lsblk"];
    for prose in PAGE.split("```").step_by(2) {
        for code in prose.split('`').skip(1).step_by(2) {
            let is_command = code.contains(' ') || programs.contains(&code);
            assert!(!is_command || code == REVOKE || is_skipped(code), "neither run nor skipped: {code}");
        }
    }

    for command in SKIPPED.iter().chain(&[REVOKE]) {
        assert!(PAGE.contains(*command), "the guide no longer has {command}");
    }

    PAGE.split("```").skip(1).step_by(2).filter(|text| !text.starts_with("text\n")).map(parse_block).collect()
}

fn parse_block(text: &'static str) -> Block {
    let script =
        text.strip_prefix("sh\n# ").unwrap_or_else(|| panic!("it does not say where it runs: {text}"));
    let mut lines = script.lines();
    let location = lines.next().unwrap();
    Block { location, commands: lines.map(str::to_owned).collect() }
}

fn is_skipped(command: &str) -> bool {
    SKIPPED.iter().any(|start| command.starts_with(*start))
}
