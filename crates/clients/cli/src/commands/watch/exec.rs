//! Runs the command of `watch --exec` once for each change, in order, and one at a time. No command outlives
//! the watch, because it would run beside those of the next one.

use std::{
    ffi::OsStr,
    io,
    os::unix::ffi::OsStrExt as _,
    process::{Command, Stdio},
    time::Duration,
};

use bytes::Bytes;
use tokio::{
    signal::unix::{self, SignalKind},
    sync::mpsc,
    time::sleep,
};

use super::kind;
use crate::{
    commands::lock::program::Program,
    process::interrupt::cannot_wait,
    terminal::{console::Console, escape::escape, text::counted},
};
use client::{
    Error,
    watch::{KeyChanged, What},
};

/// Maximum number of changes whose command has not run yet. Beyond it, the watch waits.
const COMMANDS_WAITING_MAX: usize = 65_536;
/// Replaces `COMMANDS_WAITING_MAX` if the changes keep their values, which then take at most 64 MiB.
const VALUES_WAITING_MAX: usize = 1_024;
const VALUE_VARIABLE: &str = "RUSTY_KV_VALUE";
/// How long a command has between SIGTERM and SIGKILL. It is less than the 10 s that Docker gives the watch.
const STOP_GRACE: Duration = Duration::from_secs(5);

/// Takes the changes for which a [`CommandRunner`] is to run its command.
pub struct CommandQueue {
    changes: mpsc::Sender<KeyChanged>,
    has_values: bool,
}

impl CommandQueue {
    /// Adds a change, and waits while the queue is full.
    pub async fn push(&self, mut change: KeyChanged) {
        // A value shares its memory with its whole batch, unless it is copied.
        if let What::Put { value, .. } = &mut change.what {
            *value = value.as_deref().filter(|_| self.has_values).map(Bytes::copy_from_slice);
        }
        let _runner_stopped = self.changes.send(change).await;
    }
}

pub struct CommandRunner<'a> {
    /// The command, for a shell.
    line: &'a OsStr,
    console: &'a Console,
    queued: mpsc::Receiver<KeyChanged>,
    child_exits: unix::Signal,
    running: Option<(Program, KeyChanged)>,
}

impl<'a> CommandRunner<'a> {
    /// With `has_values`, the command gets the values too.
    pub fn new(
        line: &'a OsStr,
        has_values: bool,
        console: &'a Console,
    ) -> Result<(CommandRunner<'a>, CommandQueue), Error> {
        let (changes, queued) =
            mpsc::channel(if has_values { VALUES_WAITING_MAX } else { COMMANDS_WAITING_MAX });
        let child_exits = unix::signal(SignalKind::child()).map_err(cannot_wait)?;
        Ok((
            CommandRunner { line, console, queued, child_exits, running: None },
            CommandQueue { changes, has_values },
        ))
    }

    /// Runs the commands until the queue is dropped and empty. If this is cancelled, `stop` must follow.
    ///
    /// Must be called on the main thread, like [`Program::start`].
    pub async fn run(&mut self) {
        while let Some(change) = self.queued.recv().await {
            match Program::start(shell_command(self.line, &change, self.console.is_json())) {
                Ok(program) => self.wait_for(program, change).await,
                Err(error) => self.report(&change, &error.to_string()),
            }
        }
    }

    /// Waits for the command's exit, and reports a failure. Processes that it leaves behind keep running.
    async fn wait_for(&mut self, program: Program, change: KeyChanged) {
        let (program, _) = self.running.insert((program, change));
        // Wait first, however short the command is: that gives a stop signal its turn between two commands.
        let code = loop {
            self.child_exits.recv().await;
            if let Some(code) = program.ended() {
                break code;
            }
        };

        let (program, change) = self.running.take().expect("it was inserted above");
        program.release();
        if code != 0 {
            self.report(&change, &format!("exit status: {code}"));
        }
    }

    /// Terminates the running command with all its processes, and warns of the changes that are still queued.
    pub async fn stop(mut self) {
        if let Some((program, change)) = self.running.take() {
            let is_gone = program.end(sleep(STOP_GRACE)).await;
            self.report(&change, if is_gone { "it was terminated" } else { "it cannot be killed" });
        }
        if !self.queued.is_empty() {
            let changes = counted(self.queued.len() as u64, "change");
            self.console.warn(&format!("the command did not run for {changes}"));
        }
    }

    fn report(&self, change: &KeyChanged, outcome: &str) {
        self.console.warn(&format!("the command for {} {}: {outcome}", kind(change), escape(&change.key)));
    }
}

/// Builds the shell command for one change. The key and the value are passed only in the environment, so that
/// the shell does not interpret any part of them as code. With `is_json`, stdout is reserved for JSON, so the command's output
/// goes to stderr.
fn shell_command(line: &OsStr, change: &KeyChanged, is_json: bool) -> Command {
    let mut command = Command::new("sh");
    command.arg("-c").arg(line).stdin(Stdio::null());
    command.env("RUSTY_KV_TYPE", kind(change)).env("RUSTY_KV_REVISION", change.revision.to_string());
    command.env("RUSTY_KV_KEY", OsStr::from_bytes(&change.key));
    match &change.what {
        // No environment can hold a zero byte.
        What::Put { value: Some(value), .. } if !value.contains(&0) => {
            command.env(VALUE_VARIABLE, OsStr::from_bytes(value))
        }
        _ => command.env_remove(VALUE_VARIABLE),
    };
    if is_json {
        command.stdout(io::stderr());
    }
    command
}

#[cfg(test)]
mod tests {
    use super::{super::tests::deleted, *};

    #[test]
    fn a_command_gets_the_change_in_its_environment_and_nothing_is_expanded() {
        let line = "test \"$RUSTY_KV_TYPE $RUSTY_KV_KEY $RUSTY_KV_REVISION\" = 'delete $(exit 3) \"; `x` 7'";
        let run = |key: &[u8]| shell_command(line.as_ref(), &deleted(key), false).status();
        assert_eq!(run(b"$(exit 3) \"; `x`").unwrap().code(), Some(0));
        assert_eq!(run(b"other").unwrap().code(), Some(1));
        assert!(run(b"a\0b").unwrap_err().to_string().contains("nul"), "no environment can hold it");
    }
}
