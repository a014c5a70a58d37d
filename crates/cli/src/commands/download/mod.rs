//! `download`: writes one value to a file, or everything below a prefix to a folder.

mod hints;

use std::ffi::OsStr;
use std::io::IsTerminal as _;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;
use tokio::time::timeout;

use crate::{
    args::Download,
    commands::get::{fetch, show, stream},
    connect::connect,
    exit::Exit,
    files::{
        conclude,
        fetch::{Origin, Tasks},
        names::last_part,
        report::{Action, Report},
        with_transfer_timeout,
    },
    interrupt::unless_interrupted,
    json_output,
    operands::escaped_key::meant,
    settings::Settings,
    terminal::{console::Console, escape::escape, files_bar::FilesBar, quote::quote},
};
use client::{Client, Error, Kind, Sink};
use hints::Asked;

/// How long half-written files may take to be removed after Ctrl+C.
const REMOVAL_MS: u64 = 1_000;

impl Download {
    /// Whether everything below a prefix is meant.
    pub fn is_for_many(&self) -> bool {
        self.key.0.ends_with(b"/") && self.file.as_deref() != Some(Path::new("-"))
    }
}

pub async fn download(args: Download, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    if args.is_for_many() {
        let Some(folder) = &args.file else {
            let key = quote(&escape(&args.key.0));
            let next = format!("to write to this one: rusty-kv download {key} .");
            return Err(Error::new(Kind::Usage, "name the folder to write to", next));
        };
        return many(&args.key.0, folder, settings, console).await;
    }
    if args.file.is_none() {
        own_name(&args.key.0)?;
    }
    let client = connect(settings).await?;
    let key = meant(&client, args.key.0).await?;
    one(&client, &key, args.file, console).await
}

async fn one(client: &Client, key: &[u8], file: Option<PathBuf>, console: &Console) -> Result<Exit, Error> {
    if file.as_deref() == Some(Path::new("-")) {
        if std::io::stdout().is_terminal() {
            return show(client, key, false, console).await;
        }
        return stream(client, key, console).await;
    }
    let asked = Asked { client, key, file: file.as_deref(), console };
    let file = match &file {
        Some(folder) if folder.is_dir() => folder.join(own_name(key)?),
        Some(file) => file.clone(),
        None => own_name(key)?.into(),
    };
    // The file is opened before the value is asked for, so that an error with it is reported at once.
    let mut sink = match Sink::file(&file).await {
        Ok(sink) => sink.with_mtime(),
        Err(error) => return Err(asked.unwritable(&file, error).await),
    };
    let Some(meta) = fetch(client, key, &mut sink, console).await? else {
        return Ok(console.no("absent", &asked.absent().await));
    };
    let file_name = file.to_string_lossy();
    console.json(&json_output::with("file", file_name.as_bytes(), json!(json_output::entry(key, &meta))))?;
    console.message(&format!(
        "{} is in {}: {}, verified",
        escape(key),
        file.display(),
        console.size(meta.size)
    ));
    Ok(Exit::Done)
}

/// The last part of a key, as the name of its file.
fn own_name(key: &[u8]) -> Result<&Path, Error> {
    match last_part(key) {
        b"" | b"." | b".." => {
            let message = format!("{} does not end with the name of a file", escape(key));
            Err(Error::new(Kind::Usage, message, "name the file: rusty-kv download KEY FILE"))
        }
        name => Ok(Path::new(OsStr::from_bytes(name))),
    }
}

async fn many(prefix: &[u8], folder: &Path, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = with_transfer_timeout(connect(settings).await?);
    let mut listing = client.list(prefix, b"", None).with_hashes();
    let Some(first) = listing.next_page().await? else {
        return Ok(console.no("absent", &format!("no key begins with \"{}\"", escape(prefix))));
    };
    // A key may end in a slash and be a value like any other.
    if first.len() == 1 && first[0].key == prefix && first[0].meta.size > 0 && !folder.is_dir() {
        return one(&client, prefix, Some(folder.into()), console).await;
    }
    if folder.exists() && !folder.is_dir() {
        let asked = Asked { client: &client, key: prefix, file: Some(folder), console };
        return Err(asked.no_folder(folder).await);
    }
    let is_new = !folder.exists();
    let bar = FilesBar::new(console);
    if bar.is_shown() {
        tokio::spawn(count(client.clone(), prefix.to_vec(), bar.clone()));
    }
    let (mut tasks, mut report) = (Tasks::new(), Report::default());
    let origin = Origin { client: &client, prefix, path: folder, console, bar: &bar };
    let ended = unless_interrupted(origin.fetch(first, listing, &mut tasks, &mut report)).await?;
    // What is half written is removed.
    let _best_effort = timeout(Duration::from_millis(REMOVAL_MS), tasks.shutdown()).await;
    bar.clear();
    let exit = conclude(ended, report, &Action::Fetched(folder), console)?;
    let file = folder.join(folder.file_name().unwrap_or_default());
    if is_new && file.is_file() {
        console.message(&format!(
            "{} is in this folder, because {} means everything below it",
            file.display(),
            escape(prefix)
        ));
    }
    Ok(exit)
}

/// Counts the keys for the bar. Without their number it shows less.
async fn count(client: Client, prefix: Vec<u8>, bar: FilesBar) {
    let (mut files, mut bytes) = (0, 0);
    let mut listing = client.list(&prefix, b"", None);
    while let Ok(page) = listing.next_page().await {
        let Some(page) = page else { return bar.expect(files, bytes) };
        files += page.len() as u64;
        bytes += page.iter().map(|item| item.meta.size).sum::<u64>();
    }
}
