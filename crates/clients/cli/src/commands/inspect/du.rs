//! `du`: the size of folders, each after its subfolders, and then the total.
//!
//! It lists all keys below the prefix once. The keys of a folder are adjacent, so only the folders of the current
//! key are in memory.

use client::{Client, Error};

use super::Units;
use crate::{
    cluster::{
        connect::connect,
        folders::{KeyTotals, folder_named, folders_of, own_prefix_for},
    },
    commands::trash,
    input::{
        args::{Bytes, bytes},
        settings::Settings,
    },
    json_output,
    process::exit::Exit,
    terminal::{
        console::Console,
        escape::{escape, escape_line},
        text::precise_size,
    },
};

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv du [OPTIONS] [PREFIX]...", disable_help_flag = true)]
pub struct Du {
    /// Folders, or other beginnings of keys [default: all keys that you may read]
    #[arg(value_parser = bytes(), value_name = "PREFIX")]
    pub prefixes: Vec<Bytes>,
    /// Show folders down to this many levels below the prefix
    #[arg(short, long, value_name = "N", visible_alias = "max-depth", default_value_t = 1)]
    pub depth: usize,
    /// Show only the total
    #[arg(short, long, conflicts_with = "depth")]
    pub summarize: bool,
    #[command(flatten)]
    pub units: Units,
}

pub async fn du(args: Du, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let depth = if args.summarize { 0 } else { args.depth };
    let mut prefixes: Vec<Vec<u8>> = args.prefixes.into_iter().map(|prefix| prefix.0).collect();
    if prefixes.is_empty() {
        prefixes.push(Vec::new());
    }

    let mut rows = RowWriter { console, has_units: args.units.human_readable, wrote_heading: false };
    let mut exit = Exit::Done;
    let trashes = trash::trashes(&client).await;
    for name in prefixes {
        let prefix = match own_prefix_for(&client, &name) {
            Some(own) => own,
            None => folder_named(&client, &name).await?.unwrap_or_else(|| name.clone()),
        };
        let total = measure(&client, &prefix, depth, &mut rows).await?;
        if total.keys == 0 && !name.is_empty() && console.is_read() {
            exit = console.no("absent", &format!("no key begins with \"{}\"", escape(&prefix)));
        } else {
            rows.write(&prefix, total)?;
        }

        // The totals leave out deleted files, so mention the trashes of the buckets concerned.
        let overlaps_prefix = |folder: &[u8]| folder.starts_with(&prefix) || prefix.starts_with(folder);
        let overlapping =
            trashes.iter().filter(|trash| overlaps_prefix(format!("{}/", trash.bucket).as_bytes()));
        overlapping.filter_map(trash::remark).for_each(|remark| console.message(&remark));
    }
    Ok(exit)
}

/// Writes a row for each folder down to `depth` levels below the prefix, and returns the prefix's total.
async fn measure(
    client: &Client,
    prefix: &[u8],
    depth: usize,
    rows: &mut RowWriter<'_>,
) -> Result<KeyTotals, Error> {
    let mut listing = client.list(prefix, b"", None);
    let mut total = KeyTotals::default();
    // The folders of the last key, the outermost first.
    let mut open_folders: Vec<(Vec<u8>, KeyTotals)> = Vec::new();

    while rows.console.is_read()
        && let Some(page) = listing.next_page().await?
    {
        for item in &page {
            // A folder is complete at the first key outside of it.
            while let Some((folder, total)) = open_folders.pop_if(|(folder, _)| !item.key.starts_with(folder))
            {
                rows.write(&folder, total)?;
            }

            let new_folders = folders_of(&item.key, prefix).take(depth).skip(open_folders.len());
            open_folders.extend(new_folders.map(|folder| (folder.to_vec(), KeyTotals::default())));
            open_folders.iter_mut().for_each(|(_, total)| total.count(item));
            total.count(item);
        }
    }

    for (folder, total) in open_folders.into_iter().rev() {
        rows.write(&folder, total)?;
    }
    Ok(total)
}

/// Writes rows as JSON, as tab-separated lines for a pipe, or as a table for a terminal.
struct RowWriter<'a> {
    console: &'a Console,
    /// Whether sizes have units even in a pipe.
    has_units: bool,
    wrote_heading: bool,
}

impl RowWriter<'_> {
    fn write(&mut self, prefix: &[u8], KeyTotals { keys, bytes }: KeyTotals) -> Result<(), Error> {
        if self.console.is_json() {
            let mut object = json_output::bytes("prefix", prefix);
            object.extend([("keys".into(), keys.into()), ("bytes".into(), bytes.into())]);
            return self.console.object(&object);
        }
        if !self.console.is_for_humans() {
            let size = if self.has_units { precise_size(bytes) } else { bytes.to_string() };
            return self.console.data(format!("{size}\t{keys}\t{}\n", escape_line(prefix)).as_bytes());
        }

        let heading = if self.wrote_heading { "" } else { "      SIZE      KEYS  PREFIX\n" };
        self.wrote_heading = true;
        let name = if prefix.is_empty() { "(all keys)".into() } else { escape(prefix) };
        self.console.data(format!("{heading}{:>10} {keys:>9}  {name}\n", precise_size(bytes)).as_bytes())
    }
}
