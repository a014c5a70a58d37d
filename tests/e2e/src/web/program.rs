//! Runs external programs, each with its own home and an almost empty environment, so that they find no user
//! settings and ask no other address for credentials.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::AccessKey;
use crate::binaries::binary;
use crate::cluster::Cluster;
use crate::prerequisites::{fetched, http_client, installed};

/// The time limit for one run. It is longer than any call in the tests takes, so that only a hang exceeds it.
const RUN_LIMIT: Duration = Duration::from_secs(900);
const POLL: Duration = Duration::from_millis(20);

/// An external program with its home directory and environment. It can be started many times.
#[derive(Clone, Debug)]
pub struct Program {
    path: PathBuf,
    home: PathBuf,
    env: Vec<(String, String)>,
}

/// A started program, which is killed on drop.
#[derive(Debug)]
pub struct Running {
    /// The command line, for failure messages.
    line: String,
    child: Child,
    /// Files for standard output and standard error.
    output_files: [PathBuf; 2],
    started_at: Instant,
}

/// How a program ended, and what it printed.
#[derive(Debug)]
pub struct Finished {
    /// The command line, for failure messages.
    line: String,
    pub status: ExitStatus,
    pub out: String,
    pub err: String,
}

impl Program {
    /// Finds one of the programs that [`http_client`] knows.
    #[track_caller]
    pub fn find(name: &str, home: &Path) -> Program {
        Program::at(http_client(name), home)
    }

    /// Returns Node.js, whose `require` finds the npm packages that `stage` has fetched under the name
    /// `packages`.
    pub fn node(packages: &str, stage: &str, home: &Path) -> Program {
        let node =
            Program::at(installed("node").expect("Node.js is missing; get it from https://nodejs.org"), home);
        let marker = fetched(&format!("npm/{packages}/fetched"), stage);
        node.with("NODE_PATH", &marker.with_file_name("node_modules").to_string_lossy())
    }

    /// Returns the program at `path`. It will run in `home`, where its output is stored, too.
    pub fn at(path: impl Into<PathBuf>, home: &Path) -> Program {
        let home = home.to_path_buf();
        Program { path: path.into(), home, env: Vec::new() }.with("AWS_EC2_METADATA_DISABLED", "true")
    }

    /// Our command line, with the addresses of all nodes.
    pub fn cli(cluster: &Cluster, home: &Path) -> Program {
        Program::at(binary("client"), home).with("RUSTY_KV_ADDR", &cluster.addresses())
    }

    /// The program's directory, for `PATH`.
    pub fn folder(&self) -> String {
        self.path.parent().unwrap_or(Path::new("/")).to_string_lossy().into_owned()
    }

    /// Adds an environment variable.
    pub fn with(mut self, variable: &str, value: &str) -> Program {
        self.env.push((variable.into(), value.into()));
        self
    }

    /// Adds the environment variables in which most programs look for an access key.
    pub fn with_key(self, key: &AccessKey) -> Program {
        self.with("AWS_ACCESS_KEY_ID", &key.id)
            .with("AWS_SECRET_ACCESS_KEY", &key.secret)
            .with("AWS_DEFAULT_REGION", "us-east-1")
    }

    pub fn start(&self, args: &[&str]) -> Running {
        static COUNT: AtomicU32 = AtomicU32::new(0);

        let name = self.path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        // Files, because a program that fills a pipe would wait.
        let output_files = ["out", "err"].map(|kind| self.home.join(format!("{name}.{number}.{kind}")));
        let [out, err] =
            output_files.each_ref().map(|path| File::create(path).expect("its home is writable"));

        let mut command = Command::new(&self.path);
        command.args(args).current_dir(&self.home).env_clear().env("HOME", &self.home);
        command.env("PATH", std::env::var_os("PATH").unwrap_or_default()).env("LC_ALL", "C.UTF-8");
        command.envs(self.env.iter().map(|(name, value)| (name, value)));

        let spawned = command.stdin(Stdio::null()).stdout(out).stderr(err).spawn();
        let child = spawned.unwrap_or_else(|error| panic!("{}: {error}", self.path.display()));
        Running {
            line: format!("{name} {}", args.join(" ")),
            child,
            output_files,
            started_at: Instant::now(),
        }
    }

    /// Runs the program, and waits until it has ended.
    pub fn run(&self, args: &[&str]) -> Finished {
        self.start(args).end()
    }

    /// Runs the program and returns its standard output. Panics unless it succeeds.
    #[track_caller]
    pub fn run_ok(&self, args: &[&str]) -> String {
        self.run(args).assert_success().out
    }
}

/// Kills a process and all its descendants.
fn kill_tree(root: Pid) {
    // Stop the process first, so that it starts no children during the search.
    let _may_have_ended = kill_process(root, Signal::STOP);

    let parent_line = format!("\nPPid:\t{}\n", root.as_raw_nonzero());
    for process in fs::read_dir("/proc").unwrap().flatten() {
        if fs::read_to_string(process.path().join("status")).is_ok_and(|status| status.contains(&parent_line))
            && let Some(child) = process.file_name().to_str().and_then(|pid| Pid::from_raw(pid.parse().ok()?))
        {
            kill_tree(child);
        }
    }

    let _may_have_ended = kill_process(root, Signal::KILL);
}

impl Running {
    /// Kills the program and all its descendants, as a power cut would.
    pub fn kill_with_children(self) {
        kill_tree(Pid::from_child(&self.child));
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns whether the program has exited.
    pub fn is_over(&mut self) -> bool {
        self.child.try_wait().expect("it can be waited for").is_some()
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("a signal can be sent");
    }

    /// Waits until the program has ended. Panics if it still runs `RUN_LIMIT` after its start.
    pub fn end(mut self) -> Finished {
        let status = loop {
            if let Some(status) = self.child.try_wait().expect("it can be waited for") {
                break status;
            }
            if self.started_at.elapsed() > RUN_LIMIT {
                panic!("{} still runs after {RUN_LIMIT:?}: {}", self.line, self.printed().concat());
            }
            std::thread::sleep(POLL);
        };

        let [out, err] = self.printed();
        Finished { line: self.line.clone(), status, out, err }
    }

    /// The standard output and standard error so far.
    pub fn printed(&self) -> [String; 2] {
        let text = |path: &PathBuf| String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned();
        self.output_files.each_ref().map(text)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Finished {
    #[track_caller]
    pub fn assert_success(self) -> Finished {
        assert!(self.status.success(), "{}: {}\n{}{}", self.line, self.status, self.out, self.err);
        self
    }

    /// Checks that the program has failed, and that its standard error contains `reason`.
    #[track_caller]
    pub fn assert_failure(self, reason: &str) -> Finished {
        let is_expected = !self.status.success() && self.err.contains(reason);
        assert!(is_expected, "not '{reason}': {}: {}\n{}{}", self.line, self.status, self.out, self.err);
        self
    }
}
