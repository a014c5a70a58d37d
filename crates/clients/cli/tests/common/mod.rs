//! The test harness: `User` runs the real `rusty-kv` binary, and `fake::Fake` is a node that misbehaves on
//! command.

pub mod cluster;
pub mod fake;
mod fake_alerts;
mod fake_backup;
mod fake_keys;
mod fake_listing;
mod fake_objects;
mod fake_trash;
pub mod timing;

use std::io::Write;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

/// A user who runs `rusty-kv` in a temporary home directory, which is removed on drop.
pub struct User {
    pub home: PathBuf,
    _dir: TempDir,
}

impl User {
    pub fn new(name: &str) -> User {
        let dir = TempDir::with_prefix(format!("rusty-kv-{name}-")).unwrap();
        User { home: dir.path().into(), _dir: dir }
    }

    /// Builds a `rusty-kv` command that runs in the home directory, with `HOME` as its only environment
    /// variable.
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_rusty-kv"));
        command.args(args).env_clear().env("HOME", &self.home).current_dir(&self.home).stdin(Stdio::null());
        command
    }

    /// Runs a line of bash in the home directory. In it, `rusty-kv` connects to the node at `addr`.
    pub fn shell(&self, addr: &str, line: &str) -> Output {
        let client = env!("CARGO_BIN_EXE_rusty-kv");
        let script = format!("rusty-kv() {{ '{client}' --addr {addr} \"$@\"; }}\n{line}");
        let mut command = Command::new("bash");
        command.args(["-c", &script]).env("HOME", &self.home).current_dir(&self.home).stdin(Stdio::null());
        command.env_remove("SUDO_USER").output().unwrap()
    }

    /// Runs `rusty-kv` with these words on a pseudo-terminal of 80 columns, at which the user types `typed`.
    /// Checks the exit code, and returns what the terminal shows.
    #[track_caller]
    pub fn terminal(&self, addr: &str, words: &str, typed: &str, code: i32) -> String {
        let line = format!("stty cols 80; '{}' --addr {addr} {words}", env!("CARGO_BIN_EXE_rusty-kv"));
        let mut command = Command::new("script");
        command.args(["-qec", &line, "/dev/null"]).env("HOME", &self.home).env("TERM", "dumb");
        command.env_remove("SUDO_USER");

        let mut child = self.spawn(command.current_dir(&self.home).stdin(Stdio::piped()));
        child.stdin.take().unwrap().write_all(typed.as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();

        let shown = String::from_utf8(output.stdout).unwrap().replace('\r', "");
        assert_eq!(output.status.code(), Some(code), "{shown}");
        without_addr(&shown)
    }

    pub fn run(&self, args: &[&str]) -> Output {
        self.command(args).output().unwrap()
    }

    pub fn run_with_input(&self, args: &[&str], input: &[u8]) -> Output {
        let mut child = self.spawn(self.command(args).stdin(Stdio::piped()));
        // A client that needs no input may end before it has read all of it.
        let _pipe_may_be_closed = child.stdin.take().unwrap().write_all(input);
        child.wait_with_output().unwrap()
    }

    /// Starts a command with its stdout and stderr piped.
    pub fn spawn(&self, command: &mut Command) -> Child {
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    }
}

/// Checks that the exit code is `code`, and returns stdout and stderr. Hints in stderr lose their `--addr`.
#[track_caller]
pub fn expect(output: Output, code: i32) -> (Vec<u8>, String) {
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(code), "stderr: {stderr}");
    (output.stdout, without_addr(&stderr))
}

/// Like `expect`, for a process that must have died of `signal`.
pub fn expect_signal(output: Output, signal: Signal) -> (Vec<u8>, String) {
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.signal(), Some(signal.as_raw()), "stderr: {stderr}");
    (output.stdout, without_addr(&stderr))
}

/// Removes `--addr` from the commands in a message, because its port differs in each run.
pub fn without_addr(message: &str) -> String {
    let Some((before, rest)) = message.split_once("rusty-kv --addr ") else { return message.into() };
    let (_address, after) = rest.split_once(' ').unwrap();
    format!("{before}rusty-kv {}", without_addr(after))
}

/// Syncs a new folder `dir` to the bucket `x`, which holds 1 kB and deletes its oldest objects. The files
/// `keep`, `gone`, `old/1` and `old/2` are a week old, and the last two nearly fill the bucket.
pub fn fill_bucket(user: &User, node: &fake::Fake) {
    let line = "mkdir -p dir/old; cd dir; echo > keep; echo deleted > gone; \
            for n in 1 2; do head -c 400 /dev/zero > old/$n; done; touch -d '7 days ago' * old/*; \
            rusty-kv sync . x/ && rusty-kv bucket create x --max 1kB --when-full delete-oldest";
    expect(user.shell(&node.addr, line), 0);
    node.state.objects.lock().unwrap().usage.bytes = 809;
}

/// Polls until `condition` holds. Panics with `what` after a minute, which only a failing test reaches.
#[track_caller]
pub fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let started_at = Instant::now();
    while !condition() {
        assert!(started_at.elapsed() < Duration::from_secs(60), "{what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Parses a command's stdout as a single JSON value.
pub fn object(stdout: Vec<u8>) -> Value {
    serde_json::from_slice(&stdout).unwrap()
}

/// Reports that a test cannot run on this machine, for `cargo xtask test` to count.
pub fn report_skipped(reason: &str) {
    // The test runner would hide the output of `eprintln!`.
    let line = format!("SKIPPED: {reason}\n");
    std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes()).unwrap();
}

/// Returns an address at which nothing listens. Its port stays bound, or another test's node could get it.
pub fn nowhere() -> String {
    let socket = Box::leak(Box::new(tokio::net::TcpSocket::new_v4().unwrap()));
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    socket.local_addr().unwrap().to_string()
}
