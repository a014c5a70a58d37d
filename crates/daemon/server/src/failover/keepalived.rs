//! Runs an instance of keepalived, with all its files in one directory. It reads nothing in /etc/keepalived,
//! so the board's owner may run another instance beside it.

use std::{
    fs, io,
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
    time::Duration,
};

use atomic_file::{FileSync, MODE_DEFAULT, Options, replace_file};
use rustix::process::{Pid, Signal, kill_process};
use tokio::{
    process::{Child, Command},
    time::timeout,
};

use super::{
    plan::{DOWN_FILE, INCOMPLETE_FILE, READ_ONLY_FILE, UNREADY_FILE},
    report::NodeState,
};

pub const PROGRAM: &str = "/usr/sbin/keepalived";
const CONFIGURATION_FILE: &str = "keepalived.conf";
const PID_FILE: &str = "keepalived.pid";
/// The pid file of keepalived's child process, which speaks VRRP.
const VRRP_PID_FILE: &str = "vrrp.pid";
/// How long keepalived may take after SIGTERM. It releases the address at once, and exits a second later.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// A running keepalived, with the configuration and the node state that were last written for it.
pub struct Keepalived {
    child: Child,
    dir: PathBuf,
    configuration: String,
    state: NodeState,
}

impl Keepalived {
    /// Writes the configuration and the tracked files into `dir`, and spawns keepalived.
    pub fn start(dir: &Path, configuration: &str, state: NodeState) -> io::Result<Keepalived> {
        replace(dir, CONFIGURATION_FILE, configuration)?;
        write_state(dir, state)?;
        // keepalived does not start if a stale pid file names a running process.
        for name in [PID_FILE, VRRP_PID_FILE] {
            let _ = fs::remove_file(dir.join(name));
        }

        let mut command = Command::new(PROGRAM);
        command.args(["--dont-fork", "--dont-respawn", "--log-console", "--no-syslog"]);
        // `--vrrp` leaves BFD on, and keepalived 2.3 exits if it cannot create BFD's pid file in /run.
        command.args(["--vrrp", "--no_bfd"]);
        for (flag, name) in [("-f", CONFIGURATION_FILE), ("-p", PID_FILE), ("-r", VRRP_PID_FILE)] {
            command.arg(flag).arg(dir.join(name));
        }
        let child = command.env_remove("NOTIFY_SOCKET").stdin(Stdio::null()).spawn()?;

        Ok(Keepalived { child, dir: dir.to_owned(), configuration: configuration.to_owned(), state })
    }

    /// Rewrites the files that keepalived tracks, if the node's state has changed.
    pub fn set_state(&mut self, state: NodeState) -> io::Result<()> {
        if state != self.state {
            write_state(&self.dir, state)?;
            self.state = state;
        }
        Ok(())
    }

    /// Reloads keepalived if the configuration has changed; the board keeps the address meanwhile. Call this
    /// only once keepalived has finished starting.
    pub fn reconfigure(&mut self, configuration: String) -> io::Result<()> {
        if configuration != self.configuration {
            replace(&self.dir, CONFIGURATION_FILE, &configuration)?;
            self.configuration = configuration;
            self.signal(Signal::HUP);
        }
        Ok(())
    }

    fn signal(&self, signal: Signal) {
        if let Some(pid) = self.child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
            let _ = kill_process(pid, signal);
        }
    }

    pub async fn exited(&mut self) -> io::Result<ExitStatus> {
        self.child.wait().await
    }

    /// Returns a counter that grows whenever the VRRP process runs, as it does for each advertisement; `None`
    /// if that process is not found. This stands in for a watchdog, which keepalived does not support.
    pub fn wakeups(&self) -> Option<u64> {
        let (_, status) = self.vrrp_process()?;
        status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:")?.trim().parse().ok())
    }

    /// Ends keepalived and its VRRP process, by SIGKILL if necessary. A killed process leaves the address
    /// assigned, so the caller must release it.
    pub async fn stop(mut self) {
        self.signal(Signal::TERM);
        let _ = timeout(STOP_TIMEOUT, self.child.wait()).await;
        if let Some((pid, _)) = self.vrrp_process() {
            let _ = kill_process(pid, Signal::KILL);
        }
        let _ = self.child.kill().await;
    }

    /// Returns the pid of the VRRP process and the text of its `/proc/PID/status`, or `None` if the pid file
    /// names no keepalived.
    fn vrrp_process(&self) -> Option<(Pid, String)> {
        let id: i32 = fs::read_to_string(self.dir.join(VRRP_PID_FILE)).ok()?.trim().parse().ok()?;
        let status = fs::read_to_string(format!("/proc/{id}/status")).ok()?;
        status.starts_with("Name:\tkeepalived").then_some((Pid::from_raw(id)?, status))
    }
}

/// Writes `state` as the four files that keepalived tracks.
fn write_state(dir: &Path, state: NodeState) -> io::Result<()> {
    let flag = |is_set| if is_set { "1\n" } else { "0\n" };
    replace(dir, UNREADY_FILE, flag(!state.serves_reads()))?;
    replace(dir, READ_ONLY_FILE, flag(!matches!(state, NodeState::Ready | NodeState::Incomplete)))?;
    replace(dir, INCOMPLETE_FILE, flag(state == NodeState::Incomplete))?;
    replace(dir, DOWN_FILE, flag(state == NodeState::Down))
}

/// Replaces a file in `dir` atomically, so that no reader sees it half written. Nothing is synced.
pub fn replace(dir: &Path, name: &str, text: &str) -> io::Result<()> {
    let path = dir.join(name);
    let temporary = dir.join("new");
    let options = Options {
        temporary: &temporary,
        mode: MODE_DEFAULT,
        owner: None,
        sync_file: FileSync::Skip,
        sync_directory: false,
    };

    replace_file(&path, text.as_bytes(), options)
        .map_err(io::Error::from)
        .map_err(|error| io::Error::other(format!("cannot write {}: {error}", path.display())))
}
