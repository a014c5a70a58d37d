//! `list`: prints keys as they arrive, page by page.

use std::{fmt::Display, num::NonZeroUsize};

use crate::{
    cluster::{
        connect::connect,
        folders::{DepthListing, TreeEntry, folder_named, own_prefix_for},
    },
    input::{
        args::{Ages, Bytes, bytes},
        settings::Settings,
    },
    json_output,
    operands::{age::AgeFilter, escaped_key::resolve_key},
    process::exit::Exit,
    terminal::{
        console::Console,
        escape::escape,
        quote::quote,
        text::{precise_size, timestamp},
    },
};
use client::{Client, Error, Item, WallTime};

/// The columns of `--long` on a terminal. In a pipe there is no heading and no time, because programs count
/// the columns.
const HEADING: &str = "        SIZE   REVISION    CREATED TIME                  KEY\n";

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv list [OPTIONS] [PREFIX]")]
pub struct List {
    /// Only keys that begin with this
    #[arg(value_parser = bytes())]
    pub prefix: Option<Bytes>,
    /// Show only this many levels below the prefix, and each deeper folder as one line
    #[arg(short, long, value_name = "N", visible_alias = "max-depth", conflicts_with_all = ["older_than", "newer_than"])]
    pub depth: Option<NonZeroUsize>,
    /// List at most this many keys
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub limit: Option<u64>,
    /// Start after this key
    #[arg(long, value_name = "KEY", value_parser = bytes())]
    pub after: Option<Bytes>,
    /// Show size, modify revision and create revision before each key; on a terminal also the time of the
    /// last write, in UTC
    #[arg(short, long, conflicts_with = "null")]
    pub long: bool,
    /// Write raw keys, each followed by a zero byte
    #[arg(short = '0', long)]
    pub null: bool,
    #[command(flatten)]
    pub ages: Ages,
}

pub async fn list(args: List, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let prefix = args.prefix.as_ref().map(|prefix| prefix.0.clone()).unwrap_or_default();
    let prefix = own_prefix_for(&client, &prefix).unwrap_or(prefix);
    let after = match &args.after {
        Some(after) => resolve_key(&client, after.0.clone()).await?,
        None => Vec::new(),
    };
    if let Some(depth) = args.depth {
        let prefix = folder_named(&client, &prefix).await?.unwrap_or(prefix);
        return list_levels(&client, &prefix, depth.get(), &after, &args, console).await;
    }

    let mut age_filter = AgeFilter::of(&args.ages);
    let mut remaining = args.limit.unwrap_or(u64::MAX);
    // `--limit` counts the keys that are shown, so the node cannot apply it if we filter by age.
    let limit = args.limit.filter(|limit| *limit == 0 || !age_filter.is_needed());
    let mut listing = client.list(&prefix, &after, limit);

    let mut is_empty = true;
    while remaining > 0
        && console.is_read()
        && let Some(mut page) = listing.next_page().await?
    {
        let now = listing.now();
        page.retain(|item| age_filter.has(item, now));
        page.truncate(usize::try_from(remaining).unwrap_or(usize::MAX));
        remaining -= page.len() as u64;
        if page.is_empty() {
            continue;
        }

        let mut lines = Vec::new();
        if std::mem::take(&mut is_empty) && args.long && console.is_for_humans() {
            lines.extend_from_slice(HEADING.as_bytes());
        }
        for item in &page {
            lines.extend(key_line(item, &args, console));
        }
        console.data(&lines)?;
    }

    if let Some(remark) = age_filter.remark() {
        console.warn(&remark);
    } else if is_empty && age_filter.is_needed() && args.limit != Some(0) {
        console.message("no key has this age");
    } else if is_empty && args.limit != Some(0) {
        console.message(&no_keys_message(&prefix, !after.is_empty()));
    }
    Ok(Exit::Done)
}

/// Implements `--depth`: lists the keys down to `depth` levels, and each deeper folder as one line.
async fn list_levels(
    client: &Client,
    prefix: &[u8],
    depth: usize,
    after: &[u8],
    args: &List,
    console: &Console,
) -> Result<Exit, Error> {
    let mut levels = DepthListing::new(client, prefix, depth, after);
    let mut shown = 0;
    let limit = args.limit.unwrap_or(u64::MAX);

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
                TreeEntry::Key(item) => lines.extend(key_line(item, args, console)),
                TreeEntry::Folder(folder) => lines.extend(folder_line(folder, args, console)),
            }
            shown += 1;
        }
        console.data(&lines)?;
    }

    if shown == 0 && limit > 0 {
        console.message(&no_keys_message(prefix, !after.is_empty()));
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

    let time = if console.is_for_humans() { format!("{:<21} ", "-") } else { String::new() };
    let name = console.key(folder);
    if args.long { row("-", "-", "-", &(time + &name)) } else { name + "\n" }.into()
}

fn key_line(item: &Item, args: &List, console: &Console) -> Vec<u8> {
    if console.is_json() {
        return (serde_json::to_string(&json_output::listed(item)).expect("our own types are JSON") + "\n")
            .into();
    }
    if args.null {
        return [&item.key[..], b"\0"].concat();
    }

    let key = console.key(&item.key);
    let meta = &item.meta;
    let line = match (args.long, console.is_for_humans()) {
        (false, _) => key + "\n",
        (true, false) => row(meta.size, meta.modify_revision, meta.create_revision, &key),
        (true, true) => {
            let dated = format!("{:<21} {key}", time(item.written));
            row(precise_size(meta.size), meta.modify_revision, meta.create_revision, &dated)
        }
    };
    line.into()
}

fn row(size: impl Display, modified: impl Display, created: impl Display, key: &str) -> String {
    format!("{size:>12} {modified:>10} {created:>10} {key}\n")
}

/// Formats the time of a write, followed by a question mark if its clock was not synchronized.
pub fn time(written: Option<WallTime>) -> String {
    let mark = |written: WallTime| if written.is_certain { "" } else { "?" };
    written.map_or("-".into(), |written| format!("{}{}", timestamp(written.ms), mark(written)))
}

/// Explains an empty listing, with a hint if the prefix contains a wildcard. `is_after` says that `--after`
/// was given.
fn no_keys_message(prefix: &[u8], is_after: bool) -> String {
    if prefix.is_empty() {
        return if is_after { "no key comes after that one" } else { "there are no keys yet" }.into();
    }

    let after = if is_after { " and comes after that one" } else { "" };
    let message = format!("no key begins with \"{}\"{after}", escape(prefix));
    match prefix.iter().position(|byte| matches!(byte, b'*' | b'?' | b'[')) {
        Some(wildcard) => {
            let plain = String::from_utf8_lossy(&prefix[..wildcard]);
            let plain = if plain.is_empty() { String::new() } else { format!(" {}", quote(&plain)) };
            format!("{message}; `rusty-kv list{plain}` shows all keys with this prefix, without a wildcard")
        }
        None => message,
    }
}
