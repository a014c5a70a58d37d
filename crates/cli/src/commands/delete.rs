//! `delete`: removes keys by name, or all keys that begin with a prefix.
//!
//! With a prefix it first counts the keys and asks. Only the counted keys are deleted: a key written after
//! the count has a higher revision and is kept. Keys can also be selected by their age; then it is no error
//! if there are none, because such a command runs again and again.
//!
//! With `-r`, a name stands for the prefix `NAME/`, never for `NAME`, which would also match `NAME2/`.

use std::io::IsTerminal;

use serde_json::json;
use tokio::task::JoinSet;

use crate::{
    args::{Ages, Delete},
    commands::set::condition_false,
    connect::connect,
    exit::Exit,
    files::names::as_folder,
    folders::folder_named,
    json_output,
    operands::{age::Selection, escaped_key::meant_alone, missing::is_folder},
    settings::Settings,
    terminal::{ask::ask, console::Console, escape::escape, quote::quote, text::counted},
};
use client::{Client, Condition, Deleted, Error, Kind};

/// Maximum number of concurrent deletes.
const IN_FLIGHT: usize = 16;

pub async fn delete(args: Delete, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let force = args.force;
    let exit = delete_named(args, settings, console).await?;
    Ok(if force && exit == Exit::No { Exit::Done } else { exit })
}

async fn delete_named(args: Delete, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let condition = args.condition.condition();
    if condition.is_some() && (args.prefix.is_some() || args.keys.len() != 1) {
        return Err(usage("a condition requires exactly one key", "delete the keys one by one"));
    }
    let selection = if args.trust_clock { Selection::of(&args.ages) } else { Selection::certain(&args.ages) };
    if args.trust_clock && !selection.is_needed() {
        return Err(usage("--trust-clock requires an age", "add --older-than TIME or --newer-than TIME"));
    }
    if args.recursive {
        return delete_folders(&args, selection, settings, console).await;
    }
    if selection.is_needed() && args.prefix.is_none() {
        return Err(usage("selecting by age requires a prefix", "add --prefix PREFIX"));
    }
    let Some(prefix) = &args.prefix else {
        let client = connect(settings).await?;
        let (mut exit, mut printed) = (Exit::Done, Ok(()));
        for key in args.keys {
            let key = meant_alone(&client, key.0).await?;
            match delete_key(&client, &key, condition, console).await {
                Ok(Exit::Done) => {}
                Ok(other) => exit = other,
                // The key is deleted, but this could not be reported. The other keys are deleted all the
                // same.
                Err(error) if error.kind == Kind::File => printed = Err(error),
                Err(error) => return Err(error),
            }
        }
        return if exit == Exit::Done { printed.map(|()| exit) } else { console.answer(exit, printed) };
    };
    if prefix.0.is_empty() && !args.all {
        return Err(usage("an empty prefix matches every key", "add --all to confirm"));
    }
    check_confirmable(args.yes)?;
    delete_selected(&connect(settings).await?, &prefix.0, selection, args.yes, console).await
}

fn check_confirmable(yes: bool) -> Result<(), Error> {
    if !yes && !std::io::stdin().is_terminal() {
        return Err(usage("there is no terminal to confirm on", "add --yes to delete without being asked"));
    }
    Ok(())
}

/// `-r`. As for the system's `rm`, a name that is no folder may be a single key.
async fn delete_folders(
    args: &Delete,
    selection: Selection,
    settings: &Settings,
    console: &Console,
) -> Result<Exit, Error> {
    if args.keys.iter().any(|name| name.0.is_empty()) {
        return Err(usage("a name is empty", "to delete every key: rusty-kv delete --prefix '' --all"));
    }
    check_confirmable(args.yes)?;
    let client = connect(settings).await?;
    let mut exit = Exit::Done;
    for name in args.keys.iter().map(|name| &name.0) {
        let is_folder =
            name.ends_with(b"/") || selection.is_needed() || folder_named(&client, name).await?.is_some();
        let done = if is_folder {
            delete_selected(&client, &as_folder(name.clone()), selection.clone(), args.yes, console).await?
        } else {
            delete_key(&client, &meant_alone(&client, name.clone()).await?, None, console).await?
        };
        if done != Exit::Done {
            exit = done;
        }
    }
    Ok(exit)
}

async fn delete_key(
    client: &Client,
    key: &[u8],
    condition: Option<Condition>,
    console: &Console,
) -> Result<Exit, Error> {
    let result = match client.delete(key, condition).await? {
        Deleted::Done => "done",
        Deleted::Absent => "absent",
        Deleted::ConditionFalse(meta) => return condition_false(key, meta, console),
    };
    console.json(&json_output::write(key, result, None))?;
    if result == "done" {
        console.message(&format!("deleted {}", escape(key)));
        return Ok(Exit::Done);
    }
    let hint = if is_folder(client, key, console).await {
        let folder = quote(&escape(&as_folder(key.to_vec())));
        format!("; `rusty-kv delete --prefix {folder}` deletes all keys below it")
    } else {
        String::new()
    };
    Ok(console.no("absent", &format!("there is no key {}{hint}", escape(key))))
}

/// Deletes all keys that begin with `prefix`. Asks first, unless `yes` is set.
pub async fn delete_prefix(
    client: &Client,
    prefix: &[u8],
    yes: bool,
    console: &Console,
) -> Result<Exit, Error> {
    let all = Selection::of(&Ages { older_than: None, newer_than: None });
    delete_selected(client, prefix, all, yes, console).await
}

async fn delete_selected(
    client: &Client,
    prefix: &[u8],
    mut selection: Selection,
    yes: bool,
    console: &Console,
) -> Result<Exit, Error> {
    let (count, newest) = count(client, prefix, &mut selection).await?;
    if let Some(remark) = selection.remark() {
        console.warn(&remark);
    }
    let question = format!(
        "{} with \"{}\"{}",
        if count == 1 { "1 key begins".into() } else { format!("{count} keys begin") },
        escape(prefix),
        match (selection.is_needed(), count) {
            (false, _) => "",
            (true, 1) => " and has this age",
            (true, _) => " and have this age",
        }
    );
    if count > 0
        && !yes
        && !ask(&format!("{question}; delete {}?", if count == 1 { "it" } else { "them" })).await?
    {
        console.message("nothing was deleted");
        return Ok(Exit::Done);
    }
    let mut tally = Tally { deleted: 0, kept: 0 };
    if let Err(error) = sweep(client, prefix, newest, &mut selection, &mut tally).await {
        let message =
            format!("{} ({} of {} deleted before)", error.message, tally.deleted, counted(count, "key"));
        return Err(Error { message, ..error });
    }
    console.json(&json_output::with(
        "prefix",
        prefix,
        json!({"deleted": tally.deleted, "kept": tally.kept}),
    ))?;
    let kept =
        if tally.kept > 0 { format!("; kept {} written meanwhile", tally.kept) } else { String::new() };
    if count == 0 && !selection.is_needed() {
        return Ok(console.no("absent", &format!("no key begins with \"{}\"", escape(prefix))));
    }
    console.message(&format!("deleted {}{kept}", counted(tally.deleted, "key")));
    Ok(Exit::Done)
}

struct Tally {
    deleted: u64,
    kept: u64,
}

/// How many keys are selected, and the highest modify revision among them.
async fn count(client: &Client, prefix: &[u8], selection: &mut Selection) -> Result<(u64, u64), Error> {
    let (mut count, mut newest) = (0, 0);
    let mut listing = client.list(prefix, b"", None);
    while let Some(mut page) = listing.next_page().await? {
        let now = listing.now();
        page.retain(|item| selection.has(item, now));
        count += page.len() as u64;
        newest = page.iter().map(|item| item.meta.modify_revision).fold(newest, u64::max);
    }
    Ok((count, newest))
}

async fn sweep(
    client: &Client,
    prefix: &[u8],
    newest: u64,
    selection: &mut Selection,
    tally: &mut Tally,
) -> Result<(), Error> {
    let mut listing = client.list(prefix, b"", None);
    let mut deleting = JoinSet::new();
    while let Some(page) = listing.next_page().await? {
        let now = listing.now();
        for item in page {
            if !selection.has(&item, now) {
                continue;
            }
            if item.meta.modify_revision > newest {
                tally.kept += 1;
                continue;
            }
            if deleting.len() == IN_FLIGHT {
                settle(&mut deleting, tally).await?;
            }
            let client = client.clone();
            deleting.spawn(async move {
                client.delete(&item.key, Some(Condition::Revision(item.meta.modify_revision))).await
            });
        }
    }
    while !deleting.is_empty() {
        settle(&mut deleting, tally).await?;
    }
    Ok(())
}

async fn settle(deleting: &mut JoinSet<Result<Deleted, Error>>, tally: &mut Tally) -> Result<(), Error> {
    let Some(joined) = deleting.join_next().await else { return Ok(()) };
    match joined.expect("a delete does not panic")? {
        Deleted::Done => tally.deleted += 1,
        Deleted::Absent | Deleted::ConditionFalse(None) => {}
        Deleted::ConditionFalse(Some(_)) => tally.kept += 1,
    }
    Ok(())
}

fn usage(message: &str, next: &str) -> Error {
    Error::new(Kind::Usage, message, next)
}
