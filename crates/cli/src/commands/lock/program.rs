//! The command that runs while the lock is held, or that `capture` runs. There is one at a time.
//!
//! Under a lock it stays in the process group of this program, so a terminal treats both as one: Ctrl+C, Ctrl+Z and reading
//! from the terminal work as without this program. To end also what the command has started, this program
//! adopts the processes that lose their parent below it, and looks for all that descend from it.

use std::{
    fs::File,
    io,
    os::unix::process::CommandExt as _,
    process::{Child, Command},
    time::Duration,
};

use rustix::{
    io::Errno,
    process::{
        Pid, Signal, WaitOptions, WaitStatus, getpgrp, getpid, getppid, kill_process, set_child_subreaper,
        set_parent_process_death_signal, wait,
    },
    termios::tcgetpgrp,
};
use tokio::time::{Instant, sleep};

use super::{
    tree::{Process, descendants, own_session},
    watchdog::Watchdog,
};

const POLL_PERIOD: Duration = Duration::from_millis(20);
/// A process that survives SIGKILL for so long hangs in the kernel, or belongs to another user.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

pub struct Program {
    child: Child,
    /// The exit code, once it has ended.
    code: Option<u8>,
    /// Descendants that are not the command's: the watchdog, and those of a shell that became this program by
    /// `exec`.
    unrelated: Vec<Pid>,
    /// `None` on a system without `/proc`.
    watchdog: Option<Watchdog>,
}

impl Program {
    /// Must be called on the main thread: when the thread that started the command ends, the kernel kills the
    /// command. So it does not outlive this program, not even if this program is killed.
    pub fn start(mut program: Command) -> io::Result<Program> {
        let parent = getpid();
        set_child_subreaper(Some(parent))?;
        die_with(parent, &mut program);
        let watchdog =
            Watchdog::start(&mut program).inspect_err(|error| log::warn!(error:%; "no watchdog")).ok();
        let unrelated = descendants(&[]).iter().map(|process| process.pid).collect();
        Ok(Program { child: program.spawn()?, code: None, unrelated, watchdog })
    }

    /// The exit code if the command has ended; for one that a signal has ended 128 and its number, as shells
    /// say. Collects all children that have ended.
    pub fn ended(&mut self) -> Option<u8> {
        self.reap();
        self.code
    }

    /// Returns whether any child had ended.
    fn reap(&mut self) -> bool {
        let mut has_reaped = false;
        while let Ok(Some((pid, status))) = wait(WaitOptions::NOHANG) {
            has_reaped = true;
            self.unrelated.retain(|other| *other != pid);
            if pid == self.pid() {
                self.code.get_or_insert(exit_code(status));
            }
        }
        has_reaped
    }

    /// The processes of the command that still run.
    fn running(&mut self) -> Vec<Process> {
        loop {
            let running = descendants(&self.unrelated);
            // One that ended during the search may have started another one, which the search missed.
            if !self.reap() {
                return running;
            }
        }
    }

    /// One of the processes that still run. A daemon is one that has started a session of its own.
    pub fn leftover(&mut self, counts_daemons: bool) -> Option<Pid> {
        let own = own_session();
        let mut running = self.running().into_iter();
        running.find(|process| counts_daemons || Some(process.session) == own).map(|process| process.pid)
    }

    /// Asks all processes of the command to end.
    pub fn terminate(&self) {
        // A stopped process must continue to receive the signal.
        self.signal_all(&[Signal::TERM, Signal::CONT]);
    }

    pub fn kill(&self) {
        self.signal_all(&[Signal::KILL]);
    }

    /// Leaves alone whatever still runs.
    pub fn release(self) {
        if let Some(watchdog) = self.watchdog {
            watchdog.dismiss();
        }
    }

    /// Sends the command a signal that this program has received, unless the terminal has sent it to both.
    pub fn pass_on(&self, signal: Signal) {
        if !is_from_terminal(signal) && self.code.is_none() {
            let _ended_meanwhile = kill_process(self.pid(), signal);
        }
    }

    /// Ends the command and all that it has started: by SIGTERM, and once `over` returns by SIGKILL. Returns
    /// false if something is left.
    pub async fn end(mut self, grace_period: impl Future<Output = ()>) -> bool {
        let mut grace_period = std::pin::pin!(grace_period);
        let mut killing_since: Option<Instant> = None;
        self.terminate();
        loop {
            tokio::select! {
                () = &mut grace_period, if killing_since.is_none() => killing_since = Some(Instant::now()),
                () = sleep(POLL_PERIOD) => {}
            }
            if self.ended().is_some() && self.running().is_empty() {
                self.release();
                return true;
            }
            if let Some(since) = killing_since {
                if since.elapsed() > KILL_TIMEOUT {
                    return false;
                }
                // Again each time, because a process may have started another one meanwhile.
                self.kill();
            }
        }
    }

    fn signal_all(&self, signals: &[Signal]) {
        let mut all: Vec<Pid> = descendants(&self.unrelated).iter().map(|process| process.pid).collect();
        if self.code.is_none() && !all.contains(&self.pid()) {
            all.push(self.pid());
        }
        for pid in all {
            for signal in signals {
                let _ended_meanwhile = kill_process(pid, *signal);
            }
        }
    }

    fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }
}

fn exit_code(status: WaitStatus) -> u8 {
    match (status.exit_status(), status.terminating_signal()) {
        (Some(code), _) => code as u8,
        (None, Some(signal)) => 128 + signal as u8,
        (None, None) => unreachable!("only processes that have ended are waited for"),
    }
}

/// Whether the terminal sent this signal. Then the command has received it, too, and a second one may mean
/// something else to it.
fn is_from_terminal(signal: Signal) -> bool {
    let is_foreground = |tty: File| tcgetpgrp(tty).is_ok_and(|group| group == getpgrp());
    matches!(signal, Signal::INT | Signal::QUIT) && File::open("/dev/tty").is_ok_and(is_foreground)
}

#[allow(unsafe_code)]
fn die_with(parent: Pid, program: &mut Command) {
    let prepare = move || {
        set_parent_process_death_signal(Some(Signal::KILL))?;
        // The parent may have died before that call.
        if getppid() == Some(parent) { Ok(()) } else { Err(Errno::SRCH.into()) }
    };
    // SAFETY: between fork and exec this makes two system calls, and allocates nothing.
    unsafe { program.pre_exec(prepare) };
}
