//! `get`: writes a value to stdout, or with `--prefix` many keys and their values.

mod headed;
mod prefix;

use std::io::IsTerminal;
use std::pin::Pin;
use std::task::{Context, Poll};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use tokio::io::AsyncWrite;

use crate::{
    cluster::connect::connect,
    files::source::ReadSource,
    input::{
        args::{Bytes, bytes},
        settings::Settings,
    },
    json_output,
    operands::{did_you_mean::no_key_message, escaped_key::resolve_key},
    process::exit::Exit,
    terminal::{console::Console, escape::escape, stdout, text::precise_size},
};
use client::{Client, Error, Kind, Sink, Value, standard};

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv get [OPTIONS] <KEY>")]
pub struct Get {
    /// The key to read
    #[arg(value_parser = bytes())]
    pub key: Bytes,
    /// Print all keys that begin with KEY, each followed by its value on the next line, as they were at one moment, or else with a warning
    #[arg(long)]
    pub prefix: bool,
    /// Write binary values even to a terminal
    #[arg(long)]
    pub force: bool,
}

pub async fn get(args: Get, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    if args.prefix {
        return prefix::print(&client, &args, console).await;
    }

    let key = &resolve_key(&client, args.key.0).await?;
    if !console.is_json() {
        return show(&client, key, args.force, console).await;
    }
    let Some(value) = client.get(key).await? else { return Ok(report_absent(key, console)) };
    let is_written = write_json(&client, key, value, console).await?;
    Ok(if is_written { Exit::Done } else { report_absent(key, console) })
}

/// Writes the key on one line and its value on the next, as `etcdctl get --prefix` does, or both as JSON. A
/// terminal gets only the size of a binary or large value, unless `force` is set. Returns false, and writes
/// nothing, if a large value has been deleted meanwhile.
async fn write_pair(
    client: &Client,
    key: &[u8],
    value: Value,
    force: bool,
    console: &Console,
) -> Result<bool, Error> {
    if console.is_json() {
        return write_json(client, key, value, console).await;
    }

    let mut lines = format!("{}\n", console.key(key)).into_bytes();
    let is_raw = force || !console.is_for_humans();
    match value {
        Value::Inline(_, value) if is_raw || is_text(&value) => lines.extend_from_slice(&value),
        Value::Large(_) if is_raw => {
            let body = tokio::io::stdout();
            if headed::stream(client, key, &std::mem::take(&mut lines), body, console).await?.is_none() {
                return Ok(false);
            }
        }
        Value::Inline(meta, _) | Value::Large(meta) => {
            lines.extend_from_slice(format!("({}, not shown)", precise_size(meta.size)).as_bytes());
        }
    }
    lines.push(b'\n');
    console.data(&lines).map(|()| true)
}

/// Writes a value to stdout. A file or a pipe gets any value, but a terminal only small text values, unless
/// `force` is set.
pub async fn show(client: &Client, key: &[u8], force: bool, console: &Console) -> Result<Exit, Error> {
    let is_terminal = std::io::stdout().is_terminal();
    match client.get(key).await? {
        None => Ok(report_absent(key, console)),
        Some(Value::Inline(_, value)) => {
            if is_terminal && !force && !is_text(&value) {
                return Err(binary_value_error(key, value.len() as u64));
            }
            console.data(&value)?;
            if is_terminal && !value.ends_with(b"\n") {
                console.data(b"\n")?;
            }
            Ok(Exit::Done)
        }
        // A large value counts as binary. Nobody reads this much on a terminal, and a binary byte might turn
        // up only after half of the value has been printed.
        Some(Value::Large(meta)) if is_terminal && !force => Err(binary_value_error(key, meta.size)),
        Some(Value::Large(_)) => stream(client, key, console).await,
    }
}

/// Streams a value to stdout, even if the value is binary and stdout is a terminal.
pub async fn stream(client: &Client, key: &[u8], console: &Console) -> Result<Exit, Error> {
    let duplicate = standard::stdout().map_err(|error| Error::file("cannot write to stdout", error))?;
    let mut sink = Sink::standard("stdout", duplicate);
    let meta = ReadSource::Cluster(client.clone()).fetch(key, &mut sink, console).await?;
    Ok(if meta.is_some() { Exit::Done } else { report_absent(key, console) })
}

/// Writes a key, its metadata and its value as one JSON object. A large value is streamed in base64. Returns
/// false, and writes nothing, if that value has been deleted meanwhile.
async fn write_json(client: &Client, key: &[u8], value: Value, console: &Console) -> Result<bool, Error> {
    match value {
        Value::Inline(meta, value) => {
            let object = json_output::with("value", &value, json!(json_output::entry(key, &meta)));
            console.object(&object).map(|()| true)
        }
        Value::Large(_) => {
            // The value comes first, because its revision is certain only when the value has arrived
            // completely.
            let head = b"{\"value_b64\":\"";
            let mut base64 = Base64Writer { rest: Vec::new() };
            let Some(meta) = headed::stream(client, key, head, &mut base64, console).await? else {
                return Ok(false);
            };

            // Finish the base64, and continue the open object with the entry's fields, without their `{`.
            console.data(STANDARD.encode(&base64.rest).as_bytes())?;
            let entry =
                serde_json::to_string(&json_output::entry(key, &meta)).expect("our own types are JSON");
            console.data(format!("\",{}\n", &entry[1..]).as_bytes()).map(|()| true)
        }
    }
}

/// Encodes bytes as base64 while they arrive, and writes them to stdout.
struct Base64Writer {
    /// The last bytes, which do not fill a group of three. At the end, the caller must encode them.
    rest: Vec<u8>,
}

impl AsyncWrite for Base64Writer {
    fn poll_write(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<std::io::Result<usize>> {
        self.rest.extend_from_slice(bytes);
        let aligned = self.rest.len() / 3 * 3;
        let text = STANDARD.encode(&self.rest[..aligned]);
        self.rest.drain(..aligned);
        stdout::write(text.as_bytes())?;
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// Reports that there is no such key.
pub fn report_absent(key: &[u8], console: &Console) -> Exit {
    console.no("absent", &no_key_message(key))
}

fn binary_value_error(key: &[u8], size: u64) -> Error {
    let message = format!("{} is binary ({}), and stdout is a terminal", escape(key), precise_size(size));
    Error::new(
        Kind::Usage,
        message,
        "write it to a file with `download KEY FILE`, or to this terminal with `get --force KEY`",
    )
}

/// Returns whether a terminal can show the value.
fn is_text(value: &[u8]) -> bool {
    rules::as_text(value).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_what_a_terminal_shows_unharmed() {
        for (value, text) in [
            (&b"Hello\tWorld\r\n"[..], true),
            (b"", true),
            ("caf\u{e9}".as_bytes(), true),
            (b"\x1b[2J", false),
            (b"\xff\xd8", false),
        ] {
            assert_eq!(is_text(value), text, "{value:?}");
        }
    }
}
