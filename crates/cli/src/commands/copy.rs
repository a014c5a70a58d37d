//! `copy` and `move`: keys of the cluster under another name. No value leaves the cluster.
//!
//! A move deletes the old key only if it still has the value that was copied. If it was written meanwhile,
//! the new value is copied, too. Within one bucket the cluster does both steps at once, and keeps the value's age.

use tokio::task::{JoinError, JoinSet};

use crate::{
    args::Copy,
    connect::connect,
    exit::Exit,
    files::{
        eviction::{self, Dated, Evicting, Incoming},
        names::{as_folder, last_part},
        with_transfer_timeout,
    },
    folders::folder_named,
    json_output,
    operands::{escaped_key::meant, local_path, missing::is_folder},
    settings::Settings,
    terminal::{console::Console, escape::escape, quote::quote, text::counted},
};
use client::{Client, Condition, Copied, Deleted, Error, Item, Kind, Meta, Moved, Value, Written};
use proto::v1::Reason;

/// Keys that are copied at a time.
const KEYS_MAX: usize = 16;
/// How often a key is copied again because it was written meanwhile.
const CHANGES_MAX: u32 = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Copy,
    Move,
}

impl Action {
    fn done(self) -> &'static str {
        match self {
            Action::Copy => "copied",
            Action::Move => "moved",
        }
    }
}

pub async fn copy(args: Copy, action: Action, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let (from, to) = (args.from.0, args.to.0);
    if to.is_empty() {
        return Err(Error::new(Kind::Usage, "the new key is empty", "give a key or a prefix"));
    }
    local_path::check_copy(if action == Action::Move { "move" } else { "copy" }, &from, &to)?;
    local_path::warn_of_prefix(&to, console);
    if from.ends_with(b"/") {
        return many(&local_path::prefix(from), &as_folder(to), action, args.evict_newer, settings, console)
            .await;
    }
    let client = with_transfer_timeout(connect(settings).await?);
    if args.recursive
        && let Some(folder) = folder_named(&client, &from).await?
    {
        let to = if to.ends_with(b"/") { [&to[..], last_part(&from)].concat() } else { to };
        return many(&folder, &as_folder(to), action, args.evict_newer, settings, console).await;
    }
    let upload_hint = local_path::upload_hint(&from, &to).filter(|_| args.recursive);
    let from = meant(&client, from).await?;
    let to = if to.ends_with(b"/") { [&to[..], last_part(&from)].concat() } else { to };
    if from == to {
        return Err(Error::new(Kind::Usage, "both keys are the same", "give the copy another name"));
    }
    let Some(meta) = one(&client, &from, &to, None, action).await? else {
        let hint = match is_folder(&client, &from, console).await {
            true => format!("; {}/ means the keys below it", quote(&escape(&from))),
            false => upload_hint.unwrap_or_default(),
        };
        return Ok(console.no("absent", &format!("there is no key {}{hint}", escape(&from))));
    };
    console.json(&json_output::write(&to, "done", Some(&meta)))?;
    console.message(&format!("{} {} to {}", action.done(), escape(&from), escape(&to)));
    Ok(Exit::Done)
}

async fn many(
    from: &[u8],
    to: &[u8],
    action: Action,
    evicts_newer: bool,
    settings: &Settings,
    console: &Console,
) -> Result<Exit, Error> {
    if to.starts_with(from) {
        let message = format!("{} is inside {}", escape(to), escape(from));
        return Err(Error::new(Kind::Usage, message, "keys cannot be copied to where they are copied from"));
    }
    // With `photos/photos/`, a key that has just arrived could replace one that is still to be moved.
    if from.starts_with(to) {
        let message = format!("{} is inside {}, so names could collide", escape(from), escape(to));
        return Err(Error::new(Kind::Usage, message, "move it to a folder elsewhere first"));
    }
    let client = with_transfer_timeout(connect(settings).await?);
    if !evicts_newer {
        check_eviction(&client, from, to, action).await?;
    }
    let mut listing = client.list(from, b"", None);
    let (mut tasks, mut done) = (JoinSet::new(), 0);
    let mut settle = |joined: Result<Result<Option<json_output::Write>, Error>, JoinError>| {
        let Some(written) = joined.expect("a copy does not panic")? else { return Ok(()) };
        done += 1;
        console.json(&written)
    };
    let result: Result<(), Error> = async {
        while let Some(page) = listing.next_page().await? {
            for item in page {
                if tasks.len() >= KEYS_MAX
                    && let Some(joined) = tasks.join_next().await
                {
                    settle(joined)?;
                }
                let (client, key) = (client.clone(), [to, &item.key[from.len()..]].concat());
                tasks.spawn(async move {
                    let copied = one(&client, &item.key, &key, Some(item.meta.modify_revision), action).await;
                    copied.map(|meta| meta.map(|meta| json_output::write(&key, "done", Some(&meta))))
                });
            }
        }
        while let Some(joined) = tasks.join_next().await {
            settle(joined)?;
        }
        Ok(())
    }
    .await;
    let summary =
        format!("{} {} from {} to {}", action.done(), counted(done, "key"), escape(from), escape(to));
    match result {
        Err(error) => Err(Error { message: format!("{} ({summary} before)", error.message), ..error }),
        Ok(()) if done == 0 => Ok(console.no("absent", &format!("no key begins with \"{}\"", escape(from)))),
        Ok(()) => {
            console.message(&summary);
            Ok(Exit::Done)
        }
    }
}

/// Fails if the target bucket would delete some of these keys right away, or newer ones for them.
async fn check_eviction(client: &Client, from: &[u8], to: &[u8], action: Action) -> Result<(), Error> {
    let evicting = Evicting::find(client).await?;
    let Some(bucket) = evicting.bucket_of(to, 0) else { return Ok(()) };
    if action == Action::Move && evicting.bucket_of(from, 0) == Some(bucket) {
        return Ok(());
    }
    let time_of = |item: &Item| item.written.map_or(0, |written| written.ms);
    let (mut listing, mut incoming) = (client.list(from, b"", None), Vec::new());
    while let Some(page) = listing.next_page().await? {
        let dated = |item: &Item| Dated { bytes: item.meta.size, time_ms: time_of(item) };
        incoming.extend(page.iter().map(|item| Incoming { bucket, file: dated(item) }));
    }
    let skipped = evicting.skipped(&incoming, to, |item, _| time_of(item)).await?;
    match skipped.into_iter().filter(|is_skipped| *is_skipped).count() {
        0 => Ok(()),
        keys => {
            let message = format!(
                "{} has no space for {}: its rule delete-oldest would delete them, or newer ones; nothing \
                 was {}",
                escape(to),
                counted(keys as u64, "key"),
                action.done()
            );
            Err(Error::new(Kind::Rejected, message, eviction::NEXT))
        }
    }
}

/// Copies or moves one key, which has this revision as far as the caller knows. Returns the new key, or
/// `None` if there is nothing to copy.
async fn one(
    client: &Client,
    from: &[u8],
    to: &[u8],
    mut known: Option<u64>,
    action: Action,
) -> Result<Option<Meta>, Error> {
    let mut copy = None;
    for _ in 0..CHANGES_MAX {
        let revision = match known.take() {
            Some(revision) => revision,
            None => match client.get(from).await? {
                Some(Value::Inline(meta, _) | Value::Large(meta)) => meta.modify_revision,
                // It may have been deleted after it was copied.
                None => return Ok(copy),
            },
        };
        let copied = match action {
            Action::Copy => client.copy(from, revision, to, None).await?,
            Action::Move => match client.copy_to_move(from, revision, to, None).await? {
                Moved::Done(meta) => return Ok(Some(meta)),
                Moved::Copied(copied) => copied,
            },
        };
        match copied {
            Copied::Written(Written::Done(meta)) => copy = Some(meta),
            Copied::Written(Written::ConditionFalse(_)) | Copied::SourceChanged => continue,
        }
        if action == Action::Copy {
            return Ok(copy);
        }
        match client.delete(from, Some(Condition::Revision(revision))).await? {
            Deleted::Done | Deleted::Absent => return Ok(copy),
            Deleted::ConditionFalse(_) => {}
        }
    }
    let message = format!("{} keeps changing", escape(from));
    Err(Error::new(Kind::NotExecuted, message, "try again when nobody writes to it").because(Reason::Changed))
}
