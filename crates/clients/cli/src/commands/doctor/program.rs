//! Asks system programs for information: within a time limit, in English, and even if only root has them in
//! its path.

use std::io::Read;
use std::os::fd::AsFd;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::fs::{OFlags, fcntl_setfl};

const RUN_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The most that is read from a pipe, and more than any of these programs prints. A pipe holds this much even
/// if nobody reads it, so reading can wait until the program has exited.
const OUTPUT_BYTES_MAX: u64 = 64 << 10;
/// Directories that are appended to `PATH`. On Debian, ordinary users do not have all of them.
const SYSTEM_PATH: &str = "/usr/sbin:/sbin:/usr/bin:/bin";

pub struct ProgramOutput {
    /// `None` if a signal ended the program.
    pub exit_code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

/// Runs a program and returns its trimmed output; `None` if it does not exist, fails, or takes too long.
pub fn stdout_of(program: &str, args: &[&str]) -> Option<String> {
    let output = run_program(Command::new(program).args(args))?;
    (output.exit_code == Some(0)).then(|| output.stdout.trim().to_owned())
}

/// Runs a command to its end. Returns `None` if it cannot be started, or exceeds `RUN_TIMEOUT`.
pub fn run_program(command: &mut Command) -> Option<ProgramOutput> {
    run_program_within(RUN_TIMEOUT, command)
}

/// Runs a command, and kills it after `time_limit`. Returns `None` then, or if it cannot be started.
pub fn run_program_within(time_limit: Duration, command: &mut Command) -> Option<ProgramOutput> {
    let path = std::env::var("PATH").map_or(SYSTEM_PATH.into(), |path| format!("{path}:{SYSTEM_PATH}"));
    let command = command.env("PATH", path).env("LC_ALL", "C");
    let mut child =
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().ok()?;

    let deadline = Instant::now() + time_limit;
    let status = loop {
        match child.try_wait().ok()? {
            Some(status) => break status,
            None if Instant::now() < deadline => std::thread::sleep(POLL_INTERVAL),
            None => {
                let _ended_by_itself = child.kill();
                // This does not wait for the process: one that hangs on a dead disk cannot even be killed.
                let _reaped = child.try_wait();
                return None;
            }
        }
    };

    Some(ProgramOutput {
        exit_code: status.code(),
        stdout: read_available(child.stdout.take()),
        stderr: read_available(child.stderr.take()),
    })
}

/// Reads the output of a program that has exited. This does not wait for the end of the pipe, because a
/// process that the program left behind may hold it open.
fn read_available(pipe: Option<impl Read + AsFd>) -> String {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe
        && fcntl_setfl(&pipe, OFlags::NONBLOCK).is_ok()
    {
        let _no_more_yet = pipe.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failing_programs_give_no_answer() {
        // On a busy machine, even a shell may exceed the time limit.
        let answer_of = |script| (0..5).find_map(|_| stdout_of("sh", &["-c", script]));
        assert_eq!(answer_of("echo yes").as_deref(), Some("yes"));
        assert_eq!(stdout_of("sh", &["-c", "echo no; exit 1"]), None);
        assert_eq!(stdout_of("no-such-program", &[]), None);

        let start = Instant::now();
        assert_eq!(stdout_of("sleep", &["60"]), None);
        assert_eq!(
            answer_of("echo yes; sleep 60 &").as_deref(),
            Some("yes"),
            "what it started is not waited for"
        );
        assert!(start.elapsed() < Duration::from_secs(30));
    }
}
