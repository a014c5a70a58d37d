//! Access to docker: to the engine that runs on this machine, or else to one that is started for this program
//! alone.
//!
//! A shell waits on a pipe from this program. The pipe closes when this program ends for any reason; then the
//! shell removes our container and stops the engine that it started. Such an engine keeps its images in the
//! target directory and has no network. If another engine is using the images, it waits until that one has
//! finished.

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use crate::packages;
use crate::workspace;

/// How long to wait for our own engine. It may first have to wait for another one that uses the images.
const START_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Text in the last line of the log of an engine that cannot run.
const FATAL_ERROR: &str = "failed to start daemon";

/// The shell script that starts an engine if needed, and cleans up when its stdin closes. `$1` is the
/// container's name. To start an engine, pass its runtime directory as `$2` and its data directory as `$3`.
const SUPERVISOR_SCRIPT: &str = r#"
if [ -n "$2" ]; then
    export DOCKER_HOST="unix://$2/socket"
    (flock 9 && exec dockerd --host "$DOCKER_HOST" --data-root "$3/data" --exec-root "$2" --pidfile "$2/pid" \
        --bridge none --iptables=false) 9>"$3/lock" >"$3/log" 2>&1 &
fi
cat >/dev/null
docker rm --force --volumes "$1" >/dev/null 2>&1
if [ -n "$2" ]; then kill $!; wait; rm -rf "$2"; fi
"#;

/// A running Docker engine. Dropping it removes our container, and stops the engine if we started it.
pub struct DockerEngine {
    /// The address of the engine, if it is not the default one.
    host: Option<String>,
    /// The shell that runs `SUPERVISOR_SCRIPT`.
    supervisor: Child,
}

impl DockerEngine {
    /// Whether an engine is running or could be started.
    pub fn is_available() -> bool {
        is_running(None)
            || (packages::is_root() && packages::has_tool("docker") && packages::has_tool("dockerd"))
    }

    /// Uses the machine's engine if it is running, or else starts one and waits until it answers. The
    /// container named `container` is removed when the result is dropped or this program ends.
    pub fn find_or_start(container: &str) -> Result<DockerEngine, String> {
        if is_running(None) {
            return Ok(DockerEngine { host: None, supervisor: spawn_supervisor(&[container])? });
        }

        let data = workspace::target_dir().join("engine");
        // runc rejects a path with a symbolic link.
        let data = fs::create_dir_all(&data)
            .and_then(|()| data.canonicalize())
            .map_err(|error| format!("{}: {error}", data.display()))?;
        // In the temporary directory, because the path of a socket must be short. The shell removes it.
        let runtime_dir = tempfile::TempDir::with_prefix("rusty-kv-engine-");
        let runtime_dir = runtime_dir.map_err(|error| format!("no temporary directory: {error}"))?.keep();

        let host = format!("unix://{}/socket", runtime_dir.display());
        println!("starting dockerd, which writes to {}/log", data.display());
        let supervisor =
            spawn_supervisor(&[container, &runtime_dir.to_string_lossy(), &data.to_string_lossy()])?;
        let engine = DockerEngine { host: Some(host), supervisor };

        let deadline = Instant::now() + START_TIMEOUT;
        while !is_running(engine.host.as_deref()) {
            let line = last_line(&data.join("log"));
            if line.contains(FATAL_ERROR) || Instant::now() > deadline {
                return Err(format!("dockerd does not run here: {line}"));
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(engine)
    }

    /// Makes `command` use this engine.
    pub fn attach<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command.envs(self.host.iter().map(|host| ("DOCKER_HOST", host)))
    }
}

impl Drop for DockerEngine {
    fn drop(&mut self) {
        drop(self.supervisor.stdin.take());
        let _ = self.supervisor.wait();
    }
}

/// Starts `SUPERVISOR_SCRIPT` in its own process group, so that it survives a signal that ends ours.
fn spawn_supervisor(args: &[&str]) -> Result<Child, String> {
    let mut shell = Command::new("sh");
    shell.args(["-c", SUPERVISOR_SCRIPT, "keeper"]).args(args).stdin(Stdio::piped()).process_group(0);
    shell.spawn().map_err(|error| format!("sh does not start: {error}"))
}

/// Returns whether the engine at `host` answers. `None` means the default engine.
fn is_running(host: Option<&str>) -> bool {
    let mut version = Command::new("docker");
    version.arg("version").envs(host.map(|host| ("DOCKER_HOST", host)));
    version.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    version.status().is_ok_and(|status| status.success())
}

fn last_line(log: &Path) -> String {
    fs::read_to_string(log).ok().and_then(|text| text.lines().last().map(String::from)).unwrap_or_default()
}
