//! If this program is killed, the watchdog kills the job before the lease runs out. The *job* is the command
//! with all processes that it has started.
//!
//! The kernel kills only the command itself, whose children then get another parent. So the watchdog finds
//! them by an environment variable that they inherit. It is this program in a second process, which waits
//! until the first one's pipe to it is closed.

use std::{
    ffi::OsStr,
    io,
    os::unix::process::CommandExt as _,
    process::{Child, Command, Stdio},
    thread::sleep,
    time::Duration,
};

use rustix::process::{Signal, kill_process};

use super::tree::with_environment_entry;

/// The first argument of a watchdog process. The second one is the name of the job's variable.
pub const FLAG: &str = "--lock-watchdog";
/// The prefix of the variable that marks a job. Each job has its own, so that locks can be nested.
const VARIABLE_PREFIX: &str = "RUSTYKV_JOB_";
/// How often the search is repeated at most. A process may start another one before it is killed.
const ROUNDS_MAX: u32 = 100;
const PAUSE: Duration = Duration::from_millis(20);

/// A handle to the watchdog process. Dropping it without `dismiss` kills the job.
pub struct Watchdog(Child);

impl Watchdog {
    /// Starts a watchdog for `job` and all its descendants. This adds a variable to the environment of `job`,
    /// so it must be called before that is spawned.
    pub fn start(job: &mut Command) -> io::Result<Watchdog> {
        let id = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
        let name = format!("{VARIABLE_PREFIX}{id:016X}");
        job.env(&name, "1");

        let mut watchdog = Command::new("/proc/self/exe");
        // A separate process group keeps the terminal's signals away from the watchdog.
        watchdog.arg0("rusty-kv").args([FLAG, &name]).process_group(0);
        watchdog.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().map(Watchdog)
    }

    /// Stops the watchdog, and leaves the job alone.
    pub fn dismiss(mut self) {
        // If the watchdog has been reaped, its id may belong to another process.
        if let Ok(None) = self.0.try_wait() {
            let _ended_meanwhile = self.0.kill().and_then(|()| self.0.wait());
        }
    }
}

/// The entry point of the watchdog process: waits until stdin is closed, and then kills the job that the
/// variable `name` marks.
pub fn main(name: &OsStr) {
    let Some(name) = name.to_str().filter(|name| name.starts_with(VARIABLE_PREFIX)) else { return };
    let _closed = io::copy(&mut io::stdin(), &mut io::sink());

    for _ in 0..ROUNDS_MAX {
        let survivors = with_environment_entry(format!("{name}=1").as_bytes());
        if survivors.is_empty() {
            return;
        }
        for pid in survivors {
            let _ended_meanwhile = kill_process(pid, Signal::KILL);
        }
        sleep(PAUSE);
    }
}
