//! `notify add|heartbeat|list|remove|test`: manages *receivers*, the URLs that get alerts or heartbeats.
//!
//! A URL may contain a secret, so only `list` prints URLs; messages and errors name receivers by id.

use std::{
    io::{BufRead as _, IsTerminal as _, Read as _, stdin},
    time::Duration,
};

use clap::{Subcommand, ValueEnum};
use proto::v1::{self, ReceiverFormat};
use serde::Serialize;
use serde_json::json;

use crate::{
    cluster::connect::connect,
    input::{
        args::{parse_duration, text_selector},
        settings::Settings,
    },
    process::exit::Exit,
    terminal::{
        console::Console,
        text::{clean, span, table, timestamp},
    },
};
use client::{Client, Error, Kind, standard};

/// The most that is read from stdin. It is more than a node accepts as a URL, so a line that is cut here is
/// rejected there.
const LINE_MAX_BYTES: u64 = 4 << 10;
const NO_RECEIVERS: &str = "there are no receivers; `rusty-kv notify add URL` adds one";
const NO_SUCH_RECEIVER: &str = "there is no such receiver; `rusty-kv notify list` shows all";

#[derive(Subcommand)]
pub enum Notify {
    /// Send alerts to a URL: one message when a condition has lasted a while, and one when it ends
    ///
    /// Adding a URL again changes the settings that are given. user:password@ in the URL is sent as basic authentication.
    Add(AddReceiver),
    /// Call a URL every minute while the cluster serves and stores, for a service that raises the alarm when the calls stop
    #[command(override_usage = "rusty-kv notify heartbeat [OPTIONS] <URL>")]
    Heartbeat {
        /// An http or https URL; - reads it from stdin, which keeps it out of the shell's history
        url: String,
    },
    /// List the receivers, and whether deliveries to them work
    List,
    /// Remove a receiver and its undelivered messages
    #[command(override_usage = "rusty-kv notify remove [OPTIONS] <RECEIVER>")]
    Remove {
        /// Its id, as `rusty-kv notify list` shows it, or its URL; - reads either from stdin
        #[arg(value_parser = text_selector())]
        receiver: String,
    },
    /// Send a test message now; exits with 1 unless every receiver accepts it
    Test {
        /// Only to the receiver with this id or URL; - reads either from stdin
        #[arg(value_parser = text_selector())]
        receiver: Option<String>,
    },
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv notify add [OPTIONS] <URL>")]
pub struct AddReceiver {
    /// An http or https URL; - reads it from stdin, which keeps it out of the shell's history
    pub url: String,
    /// How the messages are sent [default: slack, discord or telegram for their URLs, otherwise json]
    #[arg(long, value_enum)]
    pub format: Option<NotifyFormat>,
    /// How long a condition must last: 30s, 10m, 1h [default: 2m]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub after: Option<Duration>,
}

#[derive(Clone, Copy, ValueEnum)]
pub enum NotifyFormat {
    /// A JSON object with alert, state, subject, message and since
    Json,
    /// Text with a title, a priority and a tag, for the URL of an ntfy topic
    Ntfy,
    /// For an incoming webhook of Slack
    Slack,
    /// For the webhook of a Discord channel
    Discord,
    /// For a Telegram bot; the URL ends with /botTOKEN/sendMessage?chat_id=ID
    Telegram,
}

/// A receiver, as `notify list` prints it with `-o json`. Times are in milliseconds since 1970.
#[derive(Serialize)]
pub struct Receiver {
    pub id: u64,
    /// The whole URL, including its secrets.
    pub url: String,
    /// `json`, `ntfy`, `slack`, `discord`, `telegram` or `heartbeat`.
    pub format: &'static str,
    /// How long a condition must last before it is sent; absent for a heartbeat.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after_s: Option<u64>,
    /// Messages that are not delivered yet.
    pub pending: u64,
    /// Messages that were given up: too many waited, or the receiver kept rejecting them.
    pub dropped: u64,
    /// Absent before the first delivery, and for a heartbeat.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_success_ms: Option<u64>,
    /// Why the last delivery failed. Present only while deliveries fail, as is `failing_since_ms`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failing_since_ms: Option<u64>,
}

impl From<v1::Receiver> for Receiver {
    fn from(receiver: v1::Receiver) -> Receiver {
        let format = receiver.format();
        Receiver {
            id: receiver.id,
            url: receiver.url,
            format: match format {
                v1::ReceiverFormat::Json => "json",
                v1::ReceiverFormat::Ntfy => "ntfy",
                v1::ReceiverFormat::Slack => "slack",
                v1::ReceiverFormat::Discord => "discord",
                v1::ReceiverFormat::Telegram => "telegram",
                v1::ReceiverFormat::Heartbeat => "heartbeat",
                v1::ReceiverFormat::Unspecified => "unknown",
            },
            after_s: (format != v1::ReceiverFormat::Heartbeat).then_some(receiver.after_s),
            pending: receiver.pending,
            dropped: receiver.dropped,
            last_success_ms: receiver.last_success.map(|time| time.ms),
            error: Some(receiver.last_error).filter(|error| !error.is_empty()),
            failing_since_ms: receiver.failing_since.map(|time| time.ms),
        }
    }
}

pub async fn run(command: Notify, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    match command {
        Notify::Add(AddReceiver { url, format, after }) => {
            let format = match format {
                None => ReceiverFormat::Unspecified,
                Some(NotifyFormat::Json) => ReceiverFormat::Json,
                Some(NotifyFormat::Ntfy) => ReceiverFormat::Ntfy,
                Some(NotifyFormat::Slack) => ReceiverFormat::Slack,
                Some(NotifyFormat::Discord) => ReceiverFormat::Discord,
                Some(NotifyFormat::Telegram) => ReceiverFormat::Telegram,
            };
            let after_s = after.map(|time| time.as_millis().div_ceil(1_000) as u64);
            add(&resolve_operand(url, console).await?, format, after_s, settings, console).await
        }
        Notify::Heartbeat { url } => {
            add(&resolve_operand(url, console).await?, ReceiverFormat::Heartbeat, None, settings, console)
                .await
        }
        Notify::List => list(settings, console).await,
        Notify::Remove { receiver } => {
            remove(&resolve_operand(receiver, console).await?, settings, console).await
        }
        Notify::Test { receiver: None } => test(None, settings, console).await,
        Notify::Test { receiver: Some(receiver) } => {
            test(Some(&resolve_operand(receiver, console).await?), settings, console).await
        }
    }
}

/// Adds a receiver, or updates the one that has this URL.
async fn add(
    url: &str,
    format: ReceiverFormat,
    after_s: Option<u64>,
    settings: &Settings,
    console: &Console,
) -> Result<Exit, Error> {
    let response = connect(settings).await?.add_receiver(url, format, after_s).await?;
    let Receiver { id, format, after_s, .. } = response.receiver.unwrap_or_default().into();
    console.json(&json!({"result": "done", "id": id, "existed": response.existed}))?;

    let description = match after_s {
        Some(after_s) => format!("it gets alerts that last {}, as {format}", span(after_s)),
        None => "it is called every minute while the cluster serves and stores".into(),
    };
    let action = if response.existed { "updated" } else { "added" };
    console.message(&format!("{action} receiver {id}: {description}; `rusty-kv notify test {id}` tries it"));
    if format == "json" && url.contains("://ntfy.sh/") {
        console.message("ntfy shows JSON as it is; for readable messages, repeat this with --format ntfy");
    }
    Ok(Exit::Done)
}

async fn list(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let receivers = connect(settings).await?.list_receivers().await?;
    let receivers: Vec<Receiver> = receivers.into_iter().map(Receiver::from).collect();

    if console.is_json() {
        receivers.iter().try_for_each(|receiver| console.object(receiver))?;
    } else if receivers.is_empty() {
        console.message(NO_RECEIVERS);
    } else {
        let head = ["ID", "FORMAT", "AFTER", "PENDING", "DROPPED", "URL", "STATE"];
        console.data(table(head, receivers.iter().map(row).collect()).as_bytes())?;
    }
    Ok(Exit::Done)
}

/// Returns a receiver's row in the table of `notify list`.
fn row(receiver: &Receiver) -> [String; 7] {
    let state = match (&receiver.error, receiver.last_success_ms) {
        (Some(error), _) => {
            format!("failing since {}: {}", timestamp(receiver.failing_since_ms.unwrap_or(0)), clean(error))
        }
        (None, Some(ms)) => format!("last delivery {}", timestamp(ms)),
        (None, None) if receiver.after_s.is_some() => "no alert yet".into(),
        (None, None) => "no failed heartbeat".into(),
    };

    [
        receiver.id.to_string(),
        receiver.format.into(),
        receiver.after_s.map_or_else(|| "-".into(), span),
        receiver.pending.to_string(),
        receiver.dropped.to_string(),
        clean(&without_login(&receiver.url)),
        state,
    ]
}

/// Replaces the `user:password` in a URL with `***`.
fn without_login(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return url.into() };
    match rest.split(['/', '?', '#']).next().and_then(|authority| authority.rfind('@')) {
        Some(at) => format!("{scheme}://***{}", &rest[at..]),
        None => url.into(),
    }
}

async fn remove(given: &str, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let id = find_id(&client, given).await?;
    if let Some(id) = id {
        // The receiver was just listed. If this call does not find it, an attempt whose response was lost has
        // removed it.
        client.remove_receiver(id).await?;
    }

    console.json(&json!({"result": if id.is_some() { "done" } else { "absent" }, "id": id}))?;
    let Some(id) = id else { return Ok(console.no("absent", NO_SUCH_RECEIVER)) };
    console.message(&format!("removed receiver {id}"));
    Ok(Exit::Done)
}

/// Sends a test message to the receiver with the given id or URL, or to all receivers if `given` is `None`.
async fn test(given: Option<&str>, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let id = match given {
        Some(given) => find_id(&client, given).await?,
        None => None,
    };
    if given.is_some() && id.is_none() {
        return Ok(console.no("absent", NO_SUCH_RECEIVER));
    }

    let attempts = client.test_receivers(id).await?;
    if attempts.is_empty() {
        return Ok(console.no("absent", NO_RECEIVERS));
    }

    let exit = if attempts.iter().all(|attempt| attempt.error.is_empty()) { Exit::Done } else { Exit::No };
    let printed = attempts.into_iter().try_for_each(|attempt| {
        let id = attempt.receiver.unwrap_or_default().id;
        let error = Some(attempt.error).filter(|error| !error.is_empty());
        if console.is_json() {
            let result = if error.is_some() { "failed" } else { "done" };
            return console.object(&json!({"result": result, "id": id, "error": error}));
        }
        let result = error.map_or_else(|| "delivered".into(), |error| format!("failed: {}", clean(&error)));
        console.data(format!("receiver {id}: {result}\n").as_bytes())
    });
    console.answer(exit, printed)
}

/// Returns the id of the receiver that has this id or URL, or `None` if there is none.
async fn find_id(client: &Client, given: &str) -> Result<Option<u64>, Error> {
    let receivers = client.list_receivers().await?;
    let known = receivers.iter().find(|known| known.url == given || given.parse() == Ok(known.id));
    Ok(known.map(|known| known.id))
}

/// Returns the operand, or the first line of stdin if it is `-`. No process list shows a URL that comes this
/// way.
async fn resolve_operand(given: String, console: &Console) -> Result<String, Error> {
    if given != "-" {
        return Ok(given);
    }

    let read_error = |error| Error::file("cannot read the URL from stdin", error);
    standard::stdin().map_err(read_error)?;
    if stdin().is_terminal() {
        console.warn("paste the URL, then press Enter:");
    }

    let line = tokio::task::spawn_blocking(|| stdin().lock().take(LINE_MAX_BYTES).lines().next().transpose());
    let line = line.await.expect("reading a line does not panic").map_err(read_error)?.unwrap_or_default();
    match line.trim() {
        "" => Err(Error::new(Kind::Usage, "no URL came on stdin", "pass it as the first line")),
        url => Ok(url.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_hides_logins() {
        assert_eq!(without_login("https://me:p@ss@host/a@b"), "https://***@host/a@b");
        assert_eq!(without_login("https://host?to=a@b"), "https://host?to=a@b");
    }
}
