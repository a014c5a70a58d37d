//! The manual's commands that run `sudo` through SSH, on a board whose `sudo` asks for a password, as that of
//! Raspberry Pi OS does. They are taken from the manual itself, and typed into a terminal.

use std::fs;
use std::path::Path;

use e2e::containers::{Board, Debian, GIVEN, Testbed};
use e2e::token_in;

use super::install;

const TOP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const PASSWORD: &str = "raspberry";
const CARD: &str = "/media/pi/bootfs/user-data";

/// Runs a script in a terminal, types the password when a prompt shows there, and exits with the script's code.
const TERMINAL: &str = r#"
import os, pty, signal, sys
script, password = sys.argv[1:]
child, terminal = pty.fork()
if child == 0:
    os.execlp("bash", "bash", "-e", "-o", "pipefail", "-c", script)
signal.alarm(120)
shown, answered = b"", 0
try:
    while more := os.read(terminal, 4096):
        shown += more
        if shown.count(b"password for pi: ") > answered:
            answered += 1
            os.write(terminal, password.encode() + b"\n")
except OSError:
    pass
sys.stdout.buffer.write(shown)
sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn manual_works_when_sudo_asks_for_a_password() {
    let testbed = Testbed::set_up("board-sudo", Debian::Trixie);
    testbed.publish();
    let board = &testbed.board("pi1");
    board.booted().await;
    install(board);
    board.exec(&["rusty-kv", "cluster", "create"], 0);

    board.exec(&["sh", "-c", &format!("echo pi:{PASSWORD} | chpasswd")], 0);
    // The board is also the owner's computer: every host name leads to it.
    board.shell(
        r"mkdir -m 700 .ssh
          ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
          cp .ssh/id_ed25519.pub .ssh/authorized_keys
          printf 'HostName 127.0.0.1\nStrictHostKeyChecking accept-new\n' >.ssh/config",
    );

    let commands = commands_in_the_manual();
    assert!(commands.len() >= 5, "{commands:?}");
    for command in commands {
        type_in(board, &format!("board=pi1; {command}"));
    }

    board.exec(&["install", "-D", "--owner=pi", "/dev/null", CARD], 0);
    board.write(CARD, b"#cloud-config\nlocale: C");
    let page = read(&Path::new(TOP).join("docs/first-boot.md"));
    type_in(board, page.split("```").nth(1).unwrap().strip_prefix("sh").unwrap());
    let card = board.exec(&["cat", CARD], 0);
    assert!(card.starts_with("#cloud-config\nlocale: C\n#cloud-config\n"), "{card}");
    assert!(card.ends_with("rusty-kv-first-boot.service\n") && !card.contains('\r'), "{card}");
    board.exec(&["grep", "-rlF", "-e", &token_in(&card), "/home/pi"], 1);
}

/// Returns the commands that run `sudo` through SSH, each from `ssh` to the end of its line or code span.
fn commands_in_the_manual() -> Vec<String> {
    let top = Path::new(TOP);
    let docs = fs::read_dir(top.join("docs")).unwrap().map(|entry| entry.unwrap().path());
    let pages = docs.chain(["README.md", "ansible/README.md"].map(|page| top.join(page)));
    let text: String =
        pages.filter(|page| page.extension() == Some("md".as_ref())).map(|page| read(&page)).collect();
    let commands = text.split(['\n', '`']).filter_map(|code| Some(&code[code.find("ssh ")?..]));
    commands.filter(|command| command.contains("sudo ")).map(String::from).collect()
}

/// Reads a page, and replaces its example repository with one that the board knows.
fn read(page: &Path) -> String {
    fs::read_to_string(page).unwrap().replace("http://192.168.1.10:8000", &format!("file://{GIVEN}/apt"))
}

/// Runs a script in a terminal. It must succeed, and `sudo` must have asked for the password.
fn type_in(board: &Board<'_>, script: &str) {
    // One of the commands turns the password off.
    board.exec(&["sh", "-c", "rm -rf /etc/sudoers.d/* /run/sudo/ts"], 0);
    let shown =
        board.exec(&["runuser", "--user", "pi", "--", "python3", "-c", TERMINAL, script, PASSWORD], 0);
    assert!(shown.contains("password for pi") && !shown.contains(PASSWORD), "{script}: {shown}");
}
