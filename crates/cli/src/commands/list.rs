//! `list`: prints keys as they arrive, page by page.

use std::fmt::Display;
use std::io::Write as _;

use crate::{
    args::List,
    connect::connect,
    exit::Exit,
    folders::{Entry, Levels, folder_named},
    json_output,
    operands::{age::Selection, escaped_key::meant},
    settings::Settings,
    terminal::{
        console::Console,
        escape::{escape, escape_line},
        quote::quote,
        text::{precise_size, timestamp},
    },
};
use client::{Client, Error, Item, WallTime};

/// The columns of `--long` on a terminal. In a pipe there is no heading and no time, because programs count
/// the columns.
const HEADING: &str = "        SIZE   REVISION    CREATED TIME                  KEY\n";

pub async fn list(args: List, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let prefix = args.prefix.as_ref().map(|prefix| prefix.0.clone()).unwrap_or_default();
    let after = match &args.after {
        Some(after) => meant(&client, after.0.clone()).await?,
        None => Vec::new(),
    };
    if let Some(depth) = args.depth {
        let prefix = folder_named(&client, &prefix).await?.unwrap_or(prefix);
        return list_levels(&client, &prefix, depth.get(), &after, &args, console).await;
    }
    let mut selection = Selection::of(&args.ages);
    let mut left = args.limit.unwrap_or(u64::MAX);
    // A limit counts the keys that are shown, so the node cannot know where to stop if some are left out.
    let limit = args.limit.filter(|limit| *limit == 0 || !selection.is_needed());
    let mut listing = client.list(&prefix, &after, limit);
    let mut is_empty = true;
    while left > 0
        && console.is_read()
        && let Some(mut page) = listing.next_page().await?
    {
        let now = listing.now();
        page.retain(|item| selection.has(item, now));
        page.truncate(usize::try_from(left).unwrap_or(usize::MAX));
        left -= page.len() as u64;
        if page.is_empty() {
            continue;
        }
        let mut lines = Vec::new();
        if std::mem::take(&mut is_empty) && args.long && console.is_for_humans() {
            lines.extend_from_slice(HEADING.as_bytes());
        }
        for item in &page {
            write(item, &args, console, &mut lines);
        }
        console.data(&lines)?;
    }
    if let Some(remark) = selection.remark() {
        console.warn(&remark);
    } else if is_empty && selection.is_needed() && args.limit != Some(0) {
        console.message("no key has this age");
    } else if is_empty && args.limit != Some(0) {
        console.message(&nothing(&prefix, !after.is_empty()));
    }
    Ok(Exit::Done)
}

async fn list_levels(
    client: &Client,
    prefix: &[u8],
    depth: usize,
    after: &[u8],
    args: &List,
    console: &Console,
) -> Result<Exit, Error> {
    let mut levels = Levels::new(client, prefix, depth, after);
    let (mut shown, limit) = (0, args.limit.unwrap_or(u64::MAX));
    while shown < limit
        && console.is_read()
        && let Some(page) = levels.next_page().await?
    {
        let mut lines = Vec::new();
        for entry in page.iter().take(usize::try_from(limit - shown).unwrap_or(usize::MAX)) {
            if shown == 0 && args.long && console.is_for_humans() {
                lines.extend_from_slice(HEADING.as_bytes());
            }
            match entry {
                Entry::Key(item) => write(item, args, console, &mut lines),
                Entry::Folder(folder) => lines.extend(folder_line(folder, args, console)),
            }
            shown += 1;
        }
        console.data(&lines)?;
    }
    if shown == 0 && limit > 0 {
        console.message(&nothing(prefix, !after.is_empty()));
    }
    Ok(Exit::Done)
}

fn folder_line(folder: &[u8], args: &List, console: &Console) -> Vec<u8> {
    if console.is_json() {
        return format!("{}\n", serde_json::Value::Object(json_output::bytes("prefix", folder))).into();
    }
    if args.null {
        return [folder, b"\0"].concat();
    }
    let line = match (args.long, console.is_for_humans()) {
        (true, true) => row("-", "-", "-", &format!("{:<21} {}", "-", escape(folder))),
        (true, false) => row("-", "-", "-", &escape_line(folder)),
        (false, true) => format!("{}\n", escape(folder)),
        (false, false) => format!("{}\n", escape_line(folder)),
    };
    line.into()
}

fn write(item: &Item, args: &List, console: &Console, lines: &mut Vec<u8>) {
    let infallible = "memory takes every byte";
    if console.is_json() {
        serde_json::to_writer(&mut *lines, &json_output::listed(item)).expect(infallible);
        lines.push(b'\n');
        return;
    }
    if args.null {
        lines.extend_from_slice(&item.key);
        lines.push(0);
        return;
    }
    let key = if console.is_for_humans() { escape(&item.key) } else { escape_line(&item.key) };
    let meta = &item.meta;
    let time = if console.is_for_humans() { format!("{:<21} ", time(item.written)) } else { String::new() };
    let size = if console.is_for_humans() { precise_size(meta.size) } else { meta.size.to_string() };
    let line = match args.long {
        true => row(size, meta.modify_revision, meta.create_revision, &format!("{time}{key}")),
        false => format!("{key}\n"),
    };
    lines.write_all(line.as_bytes()).expect(infallible);
}

fn row(size: impl Display, modified: impl Display, created: impl Display, key: &str) -> String {
    format!("{size:>12} {modified:>10} {created:>10} {key}\n")
}

/// With a question mark if the clock was not synchronized.
pub fn time(written: Option<WallTime>) -> String {
    let mark = |written: WallTime| if written.is_certain { "" } else { "?" };
    written.map_or("-".into(), |written| format!("{}{}", timestamp(written.ms), mark(written)))
}

/// The message for a user who expected keys.
fn nothing(prefix: &[u8], is_after: bool) -> String {
    if prefix.is_empty() {
        return if is_after { "no key comes after that one" } else { "there are no keys yet" }.into();
    }
    let after = if is_after { " and comes after that one" } else { "" };
    let found = format!("no key begins with \"{}\"{after}", escape(prefix));
    match prefix.iter().position(|byte| matches!(byte, b'*' | b'?' | b'[')) {
        Some(wildcard) => {
            let plain = String::from_utf8_lossy(&prefix[..wildcard]);
            let plain = if plain.is_empty() { String::new() } else { format!(" {}", quote(&plain)) };
            format!("{found}; `rusty-kv list{plain}` shows all keys with this prefix, without a wildcard")
        }
        None => found,
    }
}
