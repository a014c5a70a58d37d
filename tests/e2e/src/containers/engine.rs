//! Access to the container engine: the one that runs on this machine, or else one that is started for the
//! test alone.
//!
//! An engine that the test starts keeps its images in the target directory, so that they are made only once.
//! Only one engine at a time can use them; the next one waits. Its changes to the kernel's packet filter and
//! routing remain after it has ended, as with any engine.

use std::fs;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use super::cleanup::Cleanup;
use crate::binaries::target_dir;
use crate::prerequisites::required;

/// The limit for starting an engine, which may first have to wait for an earlier one to end.
const START_LIMIT_S: u64 = 60;
const POLL_MS: u64 = 100;
/// Text in the log line of an engine that cannot run.
const START_FAILURE: &str = "failed to start daemon";

/// A Docker daemon, and the commands that undo the test's changes to it.
#[derive(Debug)]
pub struct Engine {
    /// The address of the engine, if it is not the default one.
    host: Option<String>,
    cleanup: Cleanup,
}

impl Engine {
    /// Returns the machine's engine if it answers, or else starts one that ends with the test.
    pub fn find_or_start() -> Engine {
        let default_engine = Engine { host: None, cleanup: Cleanup::start("").expect("a shell starts") };
        if default_engine.is_up() {
            return default_engine;
        }
        required("docker");
        required("dockerd");
        Engine::start()
    }

    /// Starts a `dockerd` for this test, and waits until it answers.
    fn start() -> Engine {
        let data = target_dir().join("engine");
        let log = data.join("log");
        // The last log line of an earlier engine must not be mistaken for one of this engine.
        let data = fs::create_dir_all(&data)
            .and_then(|()| fs::write(&log, ""))
            // runc rejects a path with a symbolic link.
            .and_then(|()| data.canonicalize())
            .unwrap_or_else(|error| panic!("{}: {error}", data.display()));

        // The runtime files are in the temporary directory, because the path of a socket must be short.
        let run = std::env::temp_dir().join(format!("rusty-kv-engine-{}", std::process::id()));
        let (run, data) = (run.display(), data.display());
        let host = format!("unix://{run}/socket");
        let serve = format!(
            "exec dockerd --host {host} --data-root '{data}/data' --exec-root {run} --pidfile {run}/pid"
        );
        let setup = format!(
            "export DOCKER_HOST={host}; (flock 9 && {serve}) 9>'{data}/lock' >'{data}/log' 2>&1 & engine=$!"
        );

        let mut cleanup = Cleanup::start(&setup).expect("a shell starts");
        cleanup.defer(&format!("kill $engine; wait $engine; rm -rf {run}"));
        let engine = Engine { host: Some(host), cleanup };

        let end = Instant::now() + Duration::from_secs(START_LIMIT_S);
        while !engine.is_up() {
            if let Some(complaint) = last_line(&log).filter(|line| line.contains(START_FAILURE)) {
                panic!("the container engine does not run here: {complaint}");
            }
            assert!(
                Instant::now() < end,
                "the container engine is not up after {START_LIMIT_S} s; see {}",
                log.display()
            );
            std::thread::sleep(Duration::from_millis(POLL_MS));
        }
        engine
    }

    fn is_up(&self) -> bool {
        self.command(&["version"]).output().is_ok_and(|output| output.status.success())
    }

    /// Builds a `docker` command that uses this engine.
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new("docker");
        command.args(args).envs(self.host.iter().map(|host| ("DOCKER_HOST", host))).stdin(Stdio::null());
        command
    }

    /// Runs `docker` with these arguments, without checking its exit code.
    pub fn run(&self, args: &[&str]) -> Output {
        self.command(args).output().expect("it has started before")
    }

    /// Runs `docker`, and returns its trimmed standard output, or its standard error if it fails.
    pub fn ask(&self, args: &[&str]) -> Result<String, String> {
        let output = self.run(args);
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    /// Adds a shell command to run when the test ends for any reason. `docker` in it uses this engine.
    pub fn defer(&mut self, line: &str) {
        self.cleanup.defer(line);
    }
}

fn last_line(log: &Path) -> Option<String> {
    fs::read_to_string(log).ok()?.lines().last().map(str::to_owned)
}
