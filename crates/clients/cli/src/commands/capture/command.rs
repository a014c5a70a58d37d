//! Runs the capture command once. Its output counts as a picture only if it exits with 0 in time. Any of its
//! processes that are left at the end of the run are killed.

use std::{
    ffi::OsString,
    io::{self, PipeWriter},
    os::unix::process::CommandExt as _,
    process::{Command, Stdio},
    time::Duration,
};

use tokio::{
    io::AsyncReadExt as _,
    net::unix::pipe::Receiver,
    time::{sleep, timeout},
};

use super::{
    picture::{PICTURE_MAX_BYTES, Picture, PictureError},
    redact::redact,
};
use crate::{
    commands::lock::{
        program::Program,
        signals::{SignalEvent, Signals, means_end},
    },
    terminal::text::{age, size},
};

/// The time between SIGTERM and SIGKILL, and the longest wait for the rest of stderr.
const GRACE: Duration = Duration::from_secs(1);
/// How much of the end of stderr is shown after a failure.
const STDERR_MAX_BYTES: usize = 4096;
const STDERR_MAX_LINES: usize = 5;

pub enum CommandOutcome {
    Picture(Picture),
    /// The command produced no picture. `what` continues the sentence "the command ...", and `stderr` has the
    /// last lines of its error output, with passwords removed.
    Failed {
        what: String,
        stderr: String,
    },
    /// This program was asked to stop.
    Interrupted,
}

/// Runs the command line `words`, and kills it after `limit`. An error means that the command did not start.
///
/// Must be called on the main thread, like [`Program::start`].
pub async fn run(words: &[OsString], limit: Duration, signals: &mut Signals) -> io::Result<CommandOutcome> {
    let (stdout, to_stdout) = pipe()?;
    let (stderr, to_stderr) = pipe()?;
    let mut command = Command::new(&words[0]);
    // Give the command its own process group, so that Ctrl+C cannot make it exit with half a picture.
    command.args(&words[1..]).process_group(0).stdin(Stdio::null()).stdout(to_stdout).stderr(to_stderr);
    let mut program = Program::start(command)?;

    let mut stderr = tokio::spawn(read_tail(stderr));
    let result = timeout(limit, wait_for_picture(&mut program, stdout, signals)).await;
    let is_gone = program.end(async { sleep(GRACE).await }).await;
    let stderr_text = timeout(GRACE, &mut stderr).await.ok().and_then(Result::ok).unwrap_or_default();
    stderr.abort();

    let what = match result {
        Ok(Ok(Some(picture))) => return Ok(CommandOutcome::Picture(picture)),
        Ok(Ok(None)) => return Ok(CommandOutcome::Interrupted),
        Ok(Err(what)) => what,
        Err(_) => {
            let killed = if is_gone { "was killed" } else { "cannot be killed" };
            format!("did not finish within {} (--kill-after), and {killed}", age(limit.as_millis() as u64))
        }
    };

    let words: Vec<String> = words.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    let stderr_text = redact(&stderr_text, &words);
    let lines: Vec<&str> = stderr_text.split(['\n', '\r']).filter(|line| !line.trim().is_empty()).collect();
    Ok(CommandOutcome::Failed {
        what,
        stderr: lines[lines.len().saturating_sub(STDERR_MAX_LINES)..].join("\n  "),
    })
}

/// Creates a pipe with an async reading end, and a blocking writing end for the command.
fn pipe() -> io::Result<(Receiver, PipeWriter)> {
    let (reader, writer) = io::pipe()?;
    Ok((Receiver::from_owned_fd(reader.into())?, writer))
}

/// Waits for the end of the command and of its output. Returns `None` if this program is asked to stop. An
/// error continues the sentence "the command ...".
async fn wait_for_picture(
    program: &mut Program,
    stdout: Receiver,
    signals: &mut Signals,
) -> Result<Option<Picture>, String> {
    let mut reading = std::pin::pin!(Picture::read(stdout));
    let mut output = None;
    loop {
        tokio::select! {
            biased;
            event = signals.next() => {
                if matches!(event, SignalEvent::Received(signal) if means_end(signal)) {
                    return Ok(None);
                }
            }
            read = &mut reading, if output.is_none() => output = Some(read),
        }

        output = match (output, program.ended()) {
            (Some(Err(PictureError::TooLarge)), _) => {
                return Err(format!("printed more than {}", size(PICTURE_MAX_BYTES)));
            }
            (Some(Err(PictureError::Unreadable(error))), _) => {
                return Err(format!("cannot be read: {error}"));
            }
            (_, Some(code @ 1..)) => return Err(format!("exited with {code}")),
            (Some(Err(PictureError::Empty)), Some(0)) => return Err("printed nothing".into()),
            (Some(Ok(picture)), Some(0)) => return Ok(Some(picture)),
            (output, _) => output,
        };
    }
}

/// Reads stderr to its end, and returns its last lines. A line whose start was cut off is dropped, because it
/// could begin with a password that is no longer recognized as one.
async fn read_tail(mut stderr: Receiver) -> String {
    let mut tail = Vec::with_capacity(2 * STDERR_MAX_BYTES);
    let mut is_cut = false;
    while stderr.read_buf(&mut tail).await.is_ok_and(|count| count > 0) {
        let excess = tail.len().saturating_sub(STDERR_MAX_BYTES);
        is_cut |= excess > 0;
        tail.drain(..excess);
    }

    let text = String::from_utf8_lossy(&tail);
    if is_cut { text.split_once('\n').map_or("", |(_, rest)| rest).into() } else { text.into() }
}
