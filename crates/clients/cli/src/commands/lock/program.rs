//! Supervises the command that runs under a lock, or that `capture` or `watch --exec` runs. There is one at a
//! time.
//!
//! Under a lock, the command stays in the process group of this program, so a terminal treats both as one:
//! Ctrl+C, Ctrl+Z and reading from the terminal work as usual. To be able to terminate all that the command
//! has started, this program adopts orphaned descendants as a subreaper, and finds them in `/proc`.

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
/// How long to wait after SIGKILL. A process that survives hangs in the kernel, or belongs to another user.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

/// A started command with its descendants. Dropping it without `release` makes the watchdog kill them.
pub struct Program {
    child: Child,
    /// The command's exit code, once the command has been reaped.
    code: Option<u8>,
    /// Descendants that are not the command's: the watchdog, and those of a shell that became this program by
    /// `exec`.
    unrelated: Vec<Pid>,
    /// `None` if the watchdog could not be started, as on a system without `/proc`.
    watchdog: Option<Watchdog>,
}

impl Program {
    /// Starts the command and its watchdog. The command does not outlive this program, even if that is
    /// killed.
    ///
    /// Must be called on the main thread, because the kernel kills the command when the thread that started
    /// it ends.
    pub fn start(mut program: Command) -> io::Result<Program> {
        let parent = getpid();
        set_child_subreaper(Some(parent))?;
        die_with(parent, &mut program);
        let watchdog =
            Watchdog::start(&mut program).inspect_err(|error| log::warn!(error:%; "no watchdog")).ok();
        let unrelated = descendants(&[]).iter().map(|process| process.pid).collect();
        Ok(Program { child: program.spawn()?, code: None, unrelated, watchdog })
    }

    /// Reaps all children that have exited, and returns the command's exit code; `None` while it runs. As in
    /// a shell, death by a signal gives 128 plus the signal's number.
    pub fn ended(&mut self) -> Option<u8> {
        self.reap();
        self.code
    }

    /// Reaps all children that have exited, and returns whether there were any.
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
            // A process that exited during the search may have started another one, which the search missed.
            if !self.reap() {
                return running;
            }
        }
    }

    /// Returns one of the command's processes that still run, if any. A daemon, which is a process in another
    /// session, is ignored unless `counts_daemons` is set.
    pub fn leftover(&mut self, counts_daemons: bool) -> Option<Pid> {
        let own = own_session();
        let mut running = self.running().into_iter();
        running.find(|process| counts_daemons || Some(process.session) == own).map(|process| process.pid)
    }

    /// Asks all processes of the command to end.
    pub fn terminate(&self) {
        // A stopped process handles SIGTERM only after SIGCONT.
        self.signal_all(&[Signal::TERM, Signal::CONT]);
    }

    /// Sends SIGKILL to all processes of the command.
    pub fn kill(&self) {
        self.signal_all(&[Signal::KILL]);
    }

    /// Dismisses the watchdog, so that any remaining processes keep running.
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

    /// Terminates the command and its descendants: with SIGTERM at once, and with SIGKILL when `grace_period`
    /// completes. Returns false if a process survives.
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
        // Without `/proc`, the search does not find even the command itself.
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

/// Guesses whether the terminal sent this signal. If so, the command has received it too, and may treat a
/// second one differently.
fn is_from_terminal(signal: Signal) -> bool {
    let is_foreground = |tty: File| tcgetpgrp(tty).is_ok_and(|group| group == getpgrp());
    matches!(signal, Signal::INT | Signal::QUIT) && File::open("/dev/tty").is_ok_and(is_foreground)
}

/// Makes the kernel kill `program` when the thread of `parent` that spawns it ends.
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
