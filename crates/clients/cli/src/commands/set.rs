//! `set`: stores one value. Its size decides how it is sent. With a time to live, it is a transaction.

use std::{
    io::{Seek as _, SeekFrom},
    os::unix::ffi::OsStrExt as _,
    path::PathBuf,
    time::Duration,
};

use serde_json::json;
use tokio::fs::File;

use crate::{
    cluster::connect::connect,
    input::{
        args::{Bytes, When, bytes, parse_age},
        settings::Settings,
    },
    json_output,
    messages::{bucket_hint, undo::ChangedKeys},
    operands::{local_path, target::TargetKey},
    process::exit::Exit,
    terminal::{bar::TransferBar, console::Console, escape::escape, stall_notice, text::span},
};
use client::{Client, Condition, Error, Kind, Meta, Ready, Source, Transacted, Value, Written, standard};
use transfer::room_wait::{RoomWait, is_room_in_use};

const STDIN: &str = "/dev/stdin";

#[derive(clap::Args)]
#[command(
    override_usage = "rusty-kv set [OPTIONS] <KEY> <VALUE>\n       rusty-kv set [OPTIONS] <KEY> -\n       \
                      rusty-kv set [OPTIONS] <KEY> --file <FILE>"
)]
pub struct Set {
    /// 1 to 4096 bytes
    #[arg(value_parser = bytes())]
    pub key: Bytes,
    /// The value, or - for stdin
    #[arg(value_parser = bytes(), allow_hyphen_values = true, required_unless_present = "file")]
    pub value: Option<Bytes>,
    /// Take the value from a file
    #[arg(long, value_name = "FILE", conflicts_with = "value")]
    pub file: Option<PathBuf>,
    /// Delete the key after this time: 10m, 12h, 30d
    #[arg(long, value_name = "TIME", value_parser = parse_age)]
    pub ttl: Option<Duration>,
    #[command(flatten)]
    pub condition: When,
}

pub async fn set(args: Set, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let text = args.value.as_ref().filter(|value| value.0 != b"-");
    let warning = text.and_then(|text| local_path::value_warning(&args.key.0, &text.0));
    let is_file = args.file.is_some();
    let is_media = args.file.as_ref().is_some_and(|file| {
        bucket_hint::is_media(file.as_os_str().as_bytes()) || bucket_hint::is_media(&args.key.0)
    });
    if is_file {
        local_path::warn_of_destination(&args.key.0, console);
    }

    let source = match (args.value, args.file) {
        (Some(value), _) if value.0 == b"-" => stdin()?,
        (Some(value), _) => Source::Bytes(value.0.into()),
        (None, Some(file)) => Source::File(file),
        (None, None) => unreachable!("the grammar asks for one of them"),
    };
    let key = &args.key.0;
    let condition = args.condition.condition();

    let client = connect(settings).await?;
    let exit = match args.ttl {
        Some(ttl) => store_with_ttl(key, source, condition, ttl, &client, console).await,
        None => {
            let value = NewValue::open(source, false).await?;
            // Look up the old value only for a file. Replacing a plain value is what `set` is for, and must
            // cost no second request.
            let target =
                if is_file { TargetKey::find(&client, key, None).await? } else { TargetKey::unchecked(key) };
            store(&target, value, condition, &client, settings, console).await
        }
    }?;

    if exit == Exit::Done
        && let Some(warning) = warning
    {
        console.warn(&warning);
    }
    if is_media && exit == Exit::Done {
        bucket_hint::show(&client, key, console).await;
    }
    Ok(exit)
}

/// Prints how to undo a write when it is dropped, as by Ctrl+C, unless `changes` was cleared before.
struct UndoOnDrop<'a> {
    changes: Option<ChangedKeys>,
    console: &'a Console,
}

impl Drop for UndoOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(changes) = &self.changes {
            changes.report_replaced_at_once(self.console);
        }
    }
}

/// A value that is ready to be sent.
pub struct NewValue {
    ready: Ready,
    /// The regular file from which the value can be read again; `None` if there is none, as for a pipe.
    path: Option<PathBuf>,
    keeps_mtime: bool,
}

impl NewValue {
    /// Opens a source. With `keeps_mtime`, a file is stored with its modification time.
    pub async fn open(source: Source, keeps_mtime: bool) -> Result<NewValue, Error> {
        let Source::File(path) = source else {
            return Ok(NewValue { ready: Ready::of(source).await?, path: None, keeps_mtime });
        };
        let ready = if keeps_mtime {
            Ready::with_mtime(&path).await?
        } else {
            Ready::of(Source::File(path.clone())).await?
        };
        Ok(NewValue { ready, path: path.is_file().then_some(path), keeps_mtime })
    }
}

/// Stores a value, and prints the result, including whether different contents were replaced.
pub async fn store(
    target: &TargetKey,
    mut value: NewValue,
    condition: Option<Condition>,
    client: &Client,
    settings: &Settings,
    console: &Console,
) -> Result<Exit, Error> {
    let key = &target.key[..];
    let changes = if condition == Some(Condition::Absent) { None } else { target.uncertain_changes() };
    let mut undo = UndoOnDrop { changes, console };

    let bar = TransferBar::new(console).waiting_for(stall_notice::CLUSTER);
    let progress = &mut |done, total| bar.moved(done, total);
    let room = RoomWait::new(settings.room_timeout());
    let mut has_waited = false;
    let written = loop {
        let error = match client.put_ready(key, value.ready, condition, progress).await {
            Err(error) if is_room_in_use(&error) => error,
            written => break written,
        };
        let Some(path) = value.path else {
            let next = "this input cannot be read a second time: run the command again when the running uploads \
                        have ended, or upload from a file, which waits for them";
            break Err(Error { next: next.into(), ..error });
        };

        if !std::mem::replace(&mut has_waited, true) {
            bar.print_above(|| console.message("rusty-kv: running uploads hold the space; waiting for them"));
        }
        let reopen = async {
            room.next_turn(error).await?;
            NewValue::open(Source::File(path), value.keeps_mtime).await
        };
        value = match reopen.await {
            Ok(value) => value,
            Err(error) => break Err(error),
        };
    };
    drop(bar);

    if !matches!(written, Ok(Written::Done(_)) | Err(Error { kind: Kind::Unknown, .. })) {
        undo.changes = None;
    }
    match written? {
        Written::Done(meta) => {
            let replaced = target.was_replaced_by(&meta, client).await;
            let printed = console
                .json(&json_output::Write { replaced, ..json_output::write(key, "done", Some(&meta)) });
            console.message(&format!(
                "stored {}: {}, revision {}",
                escape(key),
                console.size(meta.size),
                meta.modify_revision
            ));
            if replaced {
                target.changes().report_replaced(client, console).await;
            }
            undo.changes = None;
            printed.map(|()| Exit::Done).map_err(|error| not_printed_error(key, error))
        }
        Written::ConditionFalse(meta) => condition_false(key, meta, console),
    }
}

/// Stores a small value that is deleted after `ttl`.
async fn store_with_ttl(
    key: &[u8],
    source: Source,
    condition: Option<Condition>,
    ttl: Duration,
    client: &Client,
    console: &Console,
) -> Result<Exit, Error> {
    match client.put_for(key, source, condition, ttl).await? {
        Transacted::Done { revision } => {
            let printed = if console.is_json() {
                // The response has only the revision. By now the key may be gone, or have another value.
                let current = client.get(key).await.ok().flatten().map(meta_of);
                let object =
                    json_output::with("key", key, json!({"result": "done", "modify_revision": revision}));
                match current.filter(|meta| meta.modify_revision == revision) {
                    Some(meta) => console.object(&json_output::write(key, "done", Some(&meta))),
                    None => console.object(&object),
                }
            } else {
                Ok(())
            };

            let seconds = ttl.as_secs() + u64::from(ttl.subsec_nanos() > 0);
            console.message(&format!("stored {} for {}: revision {revision}", escape(key), span(seconds)));
            printed.map(|()| Exit::Done).map_err(|error| not_printed_error(key, error))
        }
        Transacted::ConditionFalse { .. } => {
            let current = client.get(key).await?;
            condition_false(key, current.map(meta_of), console)
        }
    }
}

fn meta_of(value: Value) -> Meta {
    let (Value::Inline(meta, _) | Value::Large(meta)) = value;
    meta
}

/// Adds to an error of the output that the write itself has succeeded.
fn not_printed_error(key: &[u8], error: Error) -> Error {
    Error { message: format!("{} is stored, but {}", escape(key), error.message), ..error }
}

/// Reports that a write did not happen because its condition does not hold.
pub fn condition_false(key: &[u8], meta: Option<Meta>, console: &Console) -> Result<Exit, Error> {
    let printed = console.json(&json_output::write(key, "condition_false", meta.as_ref()));
    let state = match meta {
        Some(meta) => format!("the key has revision {}", meta.modify_revision),
        None => "there is no such key".into(),
    };
    console
        .answer(console.no("condition_false", &format!("{} is left as it is: {state}", escape(key))), printed)
}

/// Returns stdin as the source of a value: as a file if possible, and otherwise as a pipe.
pub fn stdin() -> Result<Source, Error> {
    let read_error = |error| Error::file("cannot read stdin", error);
    let mut stdin = standard::stdin().map_err(read_error)?;

    // A file is opened again by its path, because only then can it be watched for changes. This is not
    // possible if another user opened it for this one, and not right if a part of it was already read.
    let is_at_start = stdin.metadata().is_ok_and(|meta| meta.is_file())
        && stdin.stream_position().is_ok_and(|position| position == 0);
    if is_at_start && std::fs::File::open(STDIN).is_ok() {
        // A program that continues to read stdin after this one finds the end.
        stdin.seek(SeekFrom::End(0)).map_err(read_error)?;
        return Ok(Source::File(STDIN.into()));
    }

    Ok(Source::Pipe("stdin".into(), Box::new(File::from_std(stdin))))
}
