//! `watch`: prints changes as they happen, and runs a command for each.

mod json;

use std::{
    convert::Infallible,
    ffi::{OsStr, OsString},
    io::Write as _,
    os::unix::ffi::OsStrExt as _,
    process::{Command, Stdio},
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    stdio,
};
use tokio::{
    sync::mpsc,
    task::{JoinHandle, spawn_blocking},
    time::sleep,
};

use crate::{
    args::{Bytes, bytes},
    connect::connect,
    exit::Exit,
    interrupt::unless_interrupted,
    settings::Settings,
    terminal::{
        console::Console,
        escape::escape,
        text::{counted, precise_size},
    },
};
use client::{
    Client, Error, Kind, Reason,
    watch::{KeyChanged, Watched, What},
};

/// Pause before another attempt while the cluster is unavailable.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Pause between two checks that the cluster has a quorum. The watch itself shows a loss only after 10 to 20
/// s, because a node keeps its streams open while it looks for a leader.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// Time limit for one such check: long enough to elect another leader.
const PROBE_TIMEOUT: Duration = Duration::from_secs(6);
/// How often to check whether stdout still has a reader.
const READER_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of changes whose command has not run yet. Beyond it, the watch waits.
const COMMANDS_WAITING_MAX: usize = 65_536;

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv watch [OPTIONS] [PREFIX]")]
pub struct Watch {
    /// Only keys that begin with this
    #[arg(value_parser = bytes())]
    pub prefix: Option<Bytes>,
    /// Begin with the changes after this revision; 0: with all keys as they are, followed by the line
    /// `current` [default: from now on]
    #[arg(long, value_name = "REVISION")]
    pub from: Option<u64>,
    /// After each `put`, print the value on one line, escaped like a key; not the contents of values above 64 KiB
    #[arg(long)]
    pub values: bool,
    /// Run this command with a shell for each change; RUSTY_KV_TYPE, RUSTY_KV_KEY and RUSTY_KV_REVISION in
    /// its environment describe the change
    #[arg(long, value_name = "COMMAND")]
    pub exec: Option<OsString>,
}

/// Runs the `--exec` command once for each change, in order, on a separate thread.
struct CommandRunner {
    changes: mpsc::Sender<KeyChanged>,
    worker: JoinHandle<()>,
}

pub async fn watch(args: Watch, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let commands = args.exec.clone().map(|line| CommandRunner::start(line, console.is_json()));
    let work = async {
        tokio::select! {
            result = follow(&args, commands.as_ref(), settings, console) => result,
            () = reader_gone() => Ok(Exit::Done),
        }
    };

    // Ctrl+C, which yields `None`, is the normal way to end a watch.
    let result = unless_interrupted(work).await?;
    if let Some(commands) = commands {
        match result {
            Some(_) => commands.finish().await,
            None => commands.abandon(console),
        }
    }
    result.unwrap_or(Ok(Exit::Done))
}

/// Connects and prints changes, while probing the cluster to report outages.
async fn follow(
    args: &Watch,
    commands: Option<&CommandRunner>,
    settings: &Settings,
    console: &Console,
) -> Result<Exit, Error> {
    let prefix = args.prefix.as_ref().map(|prefix| prefix.0.clone()).unwrap_or_default();
    let outages = OutageReporter { console, is_unavailable: AtomicBool::new(false) };
    let client = connect_when_available(settings, &outages).await?;
    let watch = client.watch(&prefix, args.from);
    tokio::select! {
        result = print_changes(watch, args.values, commands, &outages, console) => result,
        never = probe_quorum(&client, &prefix, &outages) => match never {},
    }
}

/// Reports outages by periodically listing one key, which succeeds only with a quorum.
async fn probe_quorum(client: &Client, prefix: &[u8], outages: &OutageReporter<'_>) -> Infallible {
    let mut client = client.clone();
    client.options.timeout = PROBE_TIMEOUT;
    loop {
        sleep(PROBE_INTERVAL).await;
        match client.list(prefix, b"", Some(1)).next_page().await {
            Ok(_) => outages.report_available(),
            // An overloaded node is not an outage.
            Err(error) if error.kind == Kind::NotExecuted && error.reason != Reason::Overloaded => {
                outages.report_unavailable(&error);
            }
            Err(_) => {}
        }
    }
}

/// Prints the events of a watch, and queues each change for the `--exec` command.
async fn print_changes(
    mut watch: client::watch::Watch,
    has_values: bool,
    commands: Option<&CommandRunner>,
    outages: &OutageReporter<'_>,
    console: &Console,
) -> Result<Exit, Error> {
    while console.is_read() {
        let event = match watch.next().await {
            Ok(event) => event,
            Err(error) => {
                outages.pause_or_fail(error).await?;
                continue;
            }
        };
        outages.report_available();

        match event {
            Watched::Changes(changes) => {
                let mut lines = Vec::new();
                changes.iter().for_each(|change| append_change(change, has_values, console, &mut lines));
                console.data(&lines)?;
                if let Some(commands) = commands {
                    for change in changes {
                        let _worker_gone = commands.changes.send(without_value(change)).await;
                    }
                }
            }
            Watched::Current if console.is_json() => console.object(&json::current(watch.revision()))?,
            Watched::Current => console.data(b"current\n")?,
            Watched::TooOld { begin_after } => return Ok(report_too_old(begin_after, console)),
        }
    }
    Ok(Exit::Done)
}

/// Connects, retrying until the cluster is available.
async fn connect_when_available(settings: &Settings, outages: &OutageReporter<'_>) -> Result<Client, Error> {
    loop {
        match connect(settings).await {
            Ok(mut client) => {
                client.options.timeout = settings.options().timeout;
                return Ok(client);
            }
            Err(error) => outages.pause_or_fail(error).await?,
        }
    }
}

/// Reports when the cluster becomes unavailable, and when it is back.
struct OutageReporter<'a> {
    console: &'a Console,
    is_unavailable: AtomicBool,
}

impl OutageReporter<'_> {
    /// Pauses if waiting may help; otherwise returns the error.
    async fn pause_or_fail(&self, error: Error) -> Result<(), Error> {
        // Nodes that are too old may stay so for weeks.
        if error.kind != Kind::NotExecuted || error.reason == Reason::ProtocolVersion {
            return Err(error);
        }
        self.report_unavailable(&error);
        sleep(RETRY_PAUSE).await;
        Ok(())
    }

    fn report_unavailable(&self, error: &Error) {
        if !self.is_unavailable.swap(true, Ordering::Relaxed) {
            self.console.warn(&format!("{}; waiting for the cluster", error.message));
        }
    }

    fn report_available(&self) {
        if self.is_unavailable.swap(false, Ordering::Relaxed) {
            self.console.warn("the cluster is back");
        }
    }
}

fn kind(change: &KeyChanged) -> &'static str {
    if let What::Put { .. } = change.what { "put" } else { "delete" }
}

/// Formats a change as JSON or text, and appends it to `lines`.
fn append_change(change: &KeyChanged, has_values: bool, console: &Console, lines: &mut Vec<u8>) {
    if console.is_json() {
        let change = json::key_change(kind(change), change, has_values);
        serde_json::to_writer(&mut *lines, &change).expect("memory takes every byte");
    } else {
        lines.extend_from_slice(format!("{} {}", kind(change), console.key(&change.key)).as_bytes());
        if has_values && let What::Put { meta, value, .. } = &change.what {
            let text =
                value.as_deref().map_or_else(|| format!("({}, not shown)", precise_size(meta.size)), escape);
            lines.push(b'\n');
            lines.extend_from_slice(text.as_bytes());
        }
    }
    lines.push(b'\n');
}

/// Tells the user that the watch has missed changes, and how to restart it. `begin_after` is 0 if that
/// happened during the initial listing.
fn report_too_old(begin_after: u64, console: &Console) -> Exit {
    let message = match begin_after {
        0 => "too much has changed while the keys were listed; begin again: --from 0".into(),
        _ => format!(
            "no node has all changes since then any more; --from {begin_after} reports those after \
             revision {begin_after}, and --from 0 begins with the keys as they are"
        ),
    };

    if console.is_json() {
        console.warn(&json::too_old(begin_after, &message).to_string());
        return Exit::No;
    }
    console.no("too_old", &message)
}

/// Returns once the reader of stdout has closed it. An idle watch writes nothing, so no write error would
/// reveal that.
async fn reader_gone() {
    let is_gone = || {
        let stdout = stdio::stdout();
        let mut streams = [PollFd::new(&stdout, PollFlags::empty())];
        let no_wait = Timespec { tv_sec: 0, tv_nsec: 0 };
        poll(&mut streams, Some(&no_wait)).is_ok()
            && streams[0].revents().intersects(PollFlags::ERR | PollFlags::HUP)
    };
    while !is_gone() {
        sleep(READER_CHECK_INTERVAL).await;
    }
}

/// Drops the value from a change. The command does not get it, and it would take memory in the queue.
fn without_value(mut change: KeyChanged) -> KeyChanged {
    if let What::Put { value, .. } = &mut change.what {
        *value = None;
    }
    change
}

impl CommandRunner {
    /// Starts the worker for the shell command `line`. With `is_json`, stdout is reserved for JSON, so the
    /// command's output goes to stderr.
    fn start(line: OsString, is_json: bool) -> CommandRunner {
        let (changes, mut waiting) = mpsc::channel(COMMANDS_WAITING_MAX);
        let worker = spawn_blocking(move || {
            while let Some(change) = waiting.blocking_recv() {
                if let Err(why) = run(&line, &change, is_json) {
                    let message = format!("the command for {} {}: {why}", kind(&change), escape(&change.key));
                    let _stderr_closed = writeln!(std::io::stderr(), "{message}");
                }
            }
        });
        CommandRunner { changes, worker }
    }

    /// Waits until the command has run for all queued changes.
    async fn finish(self) {
        drop(self.changes);
        let _join_result = self.worker.await;
    }

    /// Warns of the changes that are still queued, without waiting for them.
    fn abandon(self, console: &Console) {
        let waiting = (self.changes.max_capacity() - self.changes.capacity()) as u64;
        if waiting > 0 {
            console.warn(&format!("the command did not run for {}", counted(waiting, "change")));
        }
    }
}

/// Runs the shell command for one change. The key is passed only in the environment, so that the shell does
/// not interpret any part of it as code.
fn run(line: &OsStr, change: &KeyChanged, is_json: bool) -> Result<(), String> {
    let mut command = Command::new("sh");
    command.arg("-c").arg(line).stdin(Stdio::null());
    command.env("RUSTY_KV_TYPE", kind(change)).env("RUSTY_KV_REVISION", change.revision.to_string());
    command.env("RUSTY_KV_KEY", OsStr::from_bytes(&change.key));
    if is_json {
        command.stdout(std::io::stderr());
    }

    let status = command.status().map_err(|error| error.to_string())?;
    if status.success() { Ok(()) } else { Err(status.to_string()) }
}

#[cfg(test)]
mod tests {
    use client::watch::Cause;

    use super::*;

    fn deleted(key: &[u8]) -> KeyChanged {
        KeyChanged { key: key.to_vec().into(), revision: 7, what: What::Deleted(Cause::Request) }
    }

    #[test]
    fn a_command_gets_the_change_in_its_environment_and_nothing_is_expanded() {
        let line = OsString::from(
            "test \"$RUSTY_KV_TYPE $RUSTY_KV_KEY $RUSTY_KV_REVISION\" = 'delete $(exit 3) \"; `x` 7'",
        );
        assert_eq!(run(&line, &deleted(b"$(exit 3) \"; `x`"), false), Ok(()));
        assert!(run(&line, &deleted(b"other"), false).unwrap_err().contains("exit status: 1"));
        assert!(
            run(&line, &deleted(b"a\0b"), false).unwrap_err().contains("nul"),
            "no environment can hold it"
        );
    }

    #[test]
    fn a_change_is_one_line() {
        let mut lines = Vec::new();
        append_change(
            &deleted(b"a\nput b"),
            false,
            &Console::new(crate::terminal::console::Format::Text, false),
            &mut lines,
        );
        assert_eq!(lines, b"delete a\\x0aput b\n");

        lines.clear();
        append_change(
            &deleted(b"a b"),
            false,
            &Console::new(crate::terminal::console::Format::Json, false),
            &mut lines,
        );
        assert_eq!(lines, b"{\"type\":\"delete\",\"key\":\"a b\",\"revision\":7}\n");
    }
}
