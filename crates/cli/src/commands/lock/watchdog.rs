//! Kills what a command has started if this program is killed, before the lease runs out.
//!
//! The kernel then kills only the command itself, and its children get another parent. So they are found by a
//! variable that they inherit. The watchdog is this program in a second process, which waits for the end of a
//! pipe.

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

/// The first argument of a watchdog. The second one is the variable.
pub const FLAG: &str = "--lock-watchdog";
/// Each job has a variable of its own, so that locks can be nested.
const VARIABLE_PREFIX: &str = "RUSTYKV_JOB_";
/// A process may start another one before it is killed, so the search is repeated.
const ROUNDS_MAX: u32 = 100;
const PAUSE: Duration = Duration::from_millis(20);

/// Kills the job when it is dropped, unless it was dismissed.
pub struct Watchdog(Child);

impl Watchdog {
    /// Covers all processes that `job` will start.
    pub fn start(job: &mut Command) -> io::Result<Watchdog> {
        let id = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
        let name = format!("{VARIABLE_PREFIX}{id:016X}");
        job.env(&name, "1");
        let mut watchdog = Command::new("/proc/self/exe");
        // In a group of its own, signals from the terminal do not reach it.
        watchdog.arg0("rusty-kv").args([FLAG, &name]).process_group(0);
        watchdog.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().map(Watchdog)
    }

    pub fn dismiss(mut self) {
        // If it has been collected, its id may belong to another process.
        if let Ok(None) = self.0.try_wait() {
            let _ended_meanwhile = self.0.kill().and_then(|()| self.0.wait());
        }
    }
}

/// What the watchdog's process does.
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
