//! `trash list|restore|empty`: manages the values that users have deleted or replaced in buckets.
//!
//! Each such value is an *entry* in its bucket's trash. An entry is *hidden* if the same contents are live,
//! for example because the file was only moved, or has been restored.

mod args;
mod choice;
mod dry_run;
mod entries;
mod json;
mod losses;
mod restore;

use proto::v1::{BucketTrash, TrashEntry};
use serde_json::json;

pub use self::args::Trash;
use self::args::{EmptyTrash, ListTrash};
use self::entries::{TrashListing, bucket_name, deleted_ms};
use crate::{
    cluster::{
        connect::connect,
        folders::{KeyTotals, buckets_for_hint},
    },
    input::settings::Settings,
    process::exit::Exit,
    terminal::{
        console::Console,
        escape::escape,
        prompt::confirm,
        text::{clean, counted, more_columns, precise_size, size, timestamp},
    },
};
use client::{Client, Error};

/// Maximum number of lines that are aligned and printed together on a terminal.
const ALIGNED_LINES_MAX: usize = 1_000;

pub async fn run(command: Trash, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    match command {
        Trash::List(args) => list(&client, args, console).await,
        Trash::Restore(args) => restore::restore(&client, args, console).await,
        Trash::Empty(args) => empty(&client, args, console).await,
    }
}

async fn list(client: &Client, args: ListTrash, console: &Console) -> Result<Exit, Error> {
    let name = args.prefix.map(|prefix| prefix.0).unwrap_or_default();
    let mut entries = match crate::cluster::folders::own_prefix_for(client, &name) {
        Some(own) => TrashListing::with_prefix(client, own).await?,
        None => TrashListing::searched(client, name).await?,
    };
    let since_ms = args.since.map_or(0, |since| since.ms(entries.now_ms));

    let is_table = console.is_for_humans();
    let mut lines = vec![Vec::from(["KEY", "SIZE", "DELETED", "BY"].map(String::from))];
    let mut widths = Vec::new();
    let mut is_empty = true;
    while console.is_read()
        && let Some(entry) = entries.next().await?
    {
        if entry.hidden && !args.all || deleted_ms(&entry) < since_ms {
            continue;
        }

        is_empty = false;
        let row = [
            console.key(&entry.key),
            console.size(entry.size),
            timestamp(deleted_ms(&entry)),
            clean(&entry.by),
        ];
        if console.is_json() {
            console.object(&json::TrashEntry::from(&entry))?;
        } else if is_table {
            lines.push(row.into());
            if lines.len() == ALIGNED_LINES_MAX {
                console.data(more_columns(&lines, &mut widths).as_bytes())?;
                lines.clear();
            }
        } else {
            console.data((row.join("\t") + "\n").as_bytes())?;
        }
    }

    if is_empty {
        console.message(&entries.empty_message(args.since.is_some()).await);
    } else if is_table {
        console.data(more_columns(&lines, &mut widths).as_bytes())?;
    }
    Ok(Exit::Done)
}

/// The totals of a trash listing.
#[derive(Default)]
pub struct TrashTotals {
    /// The number and size of the counted entries. Hidden ones are left out, because their contents are live.
    pub total: KeyTotals,
    hidden: u64,
    /// The highest id listed, or `None` if there were no entries. Later deletions get higher ids.
    last_id: Option<u64>,
}

impl TrashTotals {
    /// Reads the listing to its end. `is_counted` selects the entries for `total`.
    async fn of(
        mut entries: TrashListing<'_>,
        is_counted: impl Fn(&TrashEntry) -> bool,
    ) -> Result<TrashTotals, Error> {
        let mut totals = TrashTotals::default();
        while let Some(entry) = entries.next().await? {
            totals.last_id = totals.last_id.max(Some(entry.id));
            totals.hidden += u64::from(entry.hidden);
            if !entry.hidden && is_counted(&entry) {
                totals.total.keys += 1;
                totals.total.bytes = totals.total.bytes.saturating_add(entry.size);
            }
        }
        Ok(totals)
    }

    /// Formats the total, such as "3 files (2 MiB)".
    pub fn files(&self) -> String {
        format!("{} ({})", counted(self.total.keys, "file"), size(self.total.bytes))
    }
}

/// Counts the files that a bucket's trash would lose at once if it kept entries for only `keep_s`. 0 turns
/// the trash off.
pub async fn purged_by(client: &Client, bucket: &str, keep_s: u64) -> Result<TrashTotals, Error> {
    if !trashes(client).await.iter().any(|trash| trash.bucket == bucket && trash.keep_s > keep_s) {
        return Ok(TrashTotals::default());
    }

    let entries = TrashListing::with_prefix(client, format!("{bucket}/").into()).await?;
    let until_ms = entries.now_ms.saturating_sub(keep_s.saturating_mul(1_000));
    TrashTotals::of(entries, |entry| keep_s == 0 || deleted_ms(entry) <= until_ms).await
}

/// Counts the matching entries, asks for confirmation, and purges them. Entries that enter the trash after
/// the count are kept.
async fn empty(client: &Client, args: EmptyTrash, console: &Console) -> Result<Exit, Error> {
    let name = args.prefix.map(|prefix| prefix.0).unwrap_or_default();
    let listing = TrashListing::selected(client, name, args.is_prefix).await?;
    if let Some(hint) = listing.longer_keys_hint() {
        console.warn(&hint);
    }

    let mut entries = listing.restarted();
    let scope = listing.scope();
    let totals = TrashTotals::of(listing, |_| true).await?;

    let mut warning = format!("{} in {scope} will be deleted for good", totals.files());
    if totals.hidden > 0 {
        warning.push_str(", along with the hidden entries of files that still exist, such as moved ones");
    }
    if totals.last_id.is_some()
        && !args.yes
        && !confirm(&format!("{warning}; continue?"), &format!("{warning}, and"), "add --yes to confirm")
            .await?
    {
        return Ok(console.declined("nothing was deleted"));
    }

    // Purge in batches, each of which belongs to one bucket.
    let mut bucket = String::new();
    let mut ids = Vec::new();
    loop {
        let entry = entries.next().await?;
        let is_same_bucket = entry.as_ref().is_some_and(|entry| bucket_name(entry) == bucket);
        if !ids.is_empty() && (!is_same_bucket || ids.len() == rules::TRASH_PURGED_MAX) {
            client.purge_trash_entries(&bucket, std::mem::take(&mut ids)).await?;
        }

        let Some(entry) = entry else { break };
        bucket = bucket_name(&entry);
        if totals.last_id.is_some_and(|last_id| entry.id <= last_id) {
            ids.push(entry.id);
        }
    }

    console.json(&json!({"result": "done", "files": totals.total.keys, "bytes": totals.total.bytes}))?;
    console.message(&format!("deleted {} from {scope}", totals.files()));
    Ok(Exit::Done)
}

/// Lists the trashes for optional remarks. Returns none if no bucket has its trash turned on, or if the
/// cluster does not respond.
pub async fn trashes(client: &Client) -> Vec<BucketTrash> {
    let has_trash =
        buckets_for_hint(client).await.unwrap_or_default().iter().any(|bucket| bucket.trash_s > 0);
    if has_trash { client.list_trashes().await.unwrap_or_default() } else { Vec::new() }
}

/// Returns a line about the trash's size for `du` and `df`, or `None` if it holds no files.
pub fn remark(trash: &BucketTrash) -> Option<String> {
    let name = escape(trash.bucket.as_bytes());
    let files = counted(trash.files, "file");
    (trash.files > 0).then(|| format!("the trash of {name} holds {files} ({})", precise_size(trash.bytes)))
}
