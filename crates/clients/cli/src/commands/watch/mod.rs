//! `watch`: prints changes as they happen, and runs a command for each.

mod exec;
mod json;

use std::{
    convert::Infallible,
    ffi::OsString,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    stdio,
};
use tokio::time::sleep;

use self::exec::{CommandQueue, CommandRunner};
use crate::{
    cluster::connect::connect,
    input::{
        args::{Bytes, bytes},
        settings::Settings,
    },
    process::{exit::Exit, interrupt::unless_interrupted},
    terminal::{console::Console, escape::escape, text::precise_size},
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
    /// its environment describe the change. With --values, RUSTY_KV_VALUE has a value of up to 64 KiB without
    /// zero bytes
    #[arg(long, value_name = "COMMAND")]
    pub exec: Option<OsString>,
}

pub async fn watch(args: Watch, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let commands =
        args.exec.as_deref().map(|line| CommandRunner::new(line, args.values, console)).transpose()?;
    let (mut runner, queue) = commands.unzip();

    let print = async {
        // The queue is dropped at the end of this block, so that the runner ends after the last change.
        let queue = queue;
        tokio::select! {
            result = follow(&args, queue.as_ref(), settings, console) => result,
            () = reader_gone() => Ok(Exit::Done),
        }
    };
    let run_commands = async {
        if let Some(runner) = &mut runner {
            runner.run().await;
        }
    };
    let result = unless_interrupted(async { tokio::join!(print, run_commands).0 }).await?;

    if let Some(runner) = runner {
        runner.stop().await;
    }
    // A signal, which yields `None`, is the normal way to end a watch.
    result.unwrap_or(Ok(Exit::Done))
}

/// Connects and prints changes, while probing the cluster to report outages.
async fn follow(
    args: &Watch,
    commands: Option<&CommandQueue>,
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
    commands: Option<&CommandQueue>,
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
                        commands.push(change).await;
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

#[cfg(test)]
mod tests {
    use client::watch::Cause;

    use super::*;

    pub fn deleted(key: &[u8]) -> KeyChanged {
        KeyChanged { key: key.to_vec().into(), revision: 7, what: What::Deleted(Cause::Request) }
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
        assert_eq!(lines, b"{\"type\":\"delete\",\"key\":\"a b\",\"revision\":7,\"cause\":\"request\"}\n");
    }
}
