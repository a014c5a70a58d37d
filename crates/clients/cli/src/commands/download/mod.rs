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
    commands::get::{show, stream},
    files::{
        conclude,
        fetch::{FetchTasks, FolderFetcher},
        mounts,
        names::last_part,
        remote_lookup::hash_of_file,
        report::{TransferAction, TransferReport},
        source::{KeyListing, ReadSource},
    },
    input::{
        args::{Bytes, bytes},
        settings::Settings,
    },
    json_output,
    local_node::socket,
    operands::escaped_key::resolve_key,
    process::{exit::Exit, interrupt::unless_interrupted},
    terminal::{console::Console, escape::escape, files_bar::FilesBar, quote::quote, stall_notice},
};
use client::{Client, Error, Kind, Meta, Sink, standard};
use hints::{DownloadArgs, download_command};
use transfer::space_guard::{SMALL_JOB_BYTES, growth_bytes};

/// How long half-written files may take to be removed after Ctrl+C.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv download [OPTIONS] <KEY> [FILE]\n       \
                      rusty-kv download [OPTIONS] <PREFIX/> <DIR>\n       \
                      rusty-kv download [OPTIONS] --prefix <PREFIX> <DIR>")]
pub struct Download {
    /// The key to read; with a trailing slash, all keys below it
    #[arg(value_parser = bytes())]
    pub key: Bytes,
    /// The file or folder to write to, or - for stdout [default: the last part of the key, in this folder]
    ///
    /// Nothing is written outside of the folder, nor through links in it. Unchanged files are not downloaded
    /// again.
    #[arg(value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Download all keys that begin with KEY, such as those of one day. Their paths begin after its last slash
    #[arg(long)]
    pub prefix: bool,
    /// Keep existing files instead of replacing them; exits with 1 if that leaves a value out
    #[arg(short = 'n', long, visible_alias = "if-absent")]
    pub no_clobber: bool,
    /// Read what this board has, without a quorum; it may lack the latest writes. Requires root on a board
    #[arg(long)]
    pub stale: bool,
}

impl Download {
    /// Returns whether the key is a prefix, below which all values are downloaded into a folder.
    pub fn is_for_many(&self) -> bool {
        self.prefix || self.key.0.ends_with(b"/") && self.file.as_deref() != Some(Path::new("-"))
    }
}

pub async fn download(args: Download, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    if args.is_for_many() {
        let Some(folder) = args.file.as_ref().filter(|folder| *folder != Path::new("-")) else {
            let option = if args.prefix { "--prefix " } else { "" };
            let key = format!("{option}{}", quote(&escape(&args.key.0)));
            let next = format!("to write to this one: {}", download_command(&key, ".", args.no_clobber));
            return Err(Error::new(Kind::Usage, "name the folder to write to", next));
        };
        let source = ReadSource::open(args.stale, settings, console).await?.for_transfer();
        return download_prefix(&source, &args.key.0, folder, args.no_clobber, console).await;
    }

    // Reject a key that gives no file name before connecting.
    if args.file.is_none() {
        file_name_of(&args.key.0)?;
    }

    let source = ReadSource::open(args.stale, settings, console).await?;
    let key = match source.cluster() {
        Some(client) => resolve_key(client, args.key.0).await?,
        None => args.key.0,
    };
    download_key(&source, &key, args.file, args.no_clobber, console).await
}

/// Downloads one value to a file, into an existing folder, or to stdout for `-`. Without `file`, the value is
/// written to the current folder under the last part of its key.
async fn download_key(
    source: &ReadSource,
    key: &[u8],
    file: Option<PathBuf>,
    keeps_existing: bool,
    console: &Console,
) -> Result<Exit, Error> {
    let download_args =
        DownloadArgs { client: source.cluster(), key, file: file.as_deref(), keeps_existing, console };
    if file.as_deref() == Some(Path::new("-")) {
        return match (source.cluster(), std::io::stdout().is_terminal()) {
            (Some(client), true) => show(client, key, false, console).await,
            (Some(client), false) => stream(client, key, console).await,
            (None, true) => Err(Error::new(Kind::Usage, "stdout is a terminal", "name a file instead of -")),
            (None, false) => {
                match source.fetch(key, &mut Sink::file(Path::new("/dev/stdout")).await?, console).await? {
                    Some(_) => Ok(Exit::Done),
                    None => Ok(console.no("absent", &download_args.absent().await)),
                }
            }
        };
    }

    let file = match &file {
        Some(folder) if folder.is_dir() => folder.join(file_name_of(key)?),
        Some(file) => file.clone(),
        None => file_name_of(key)?.into(),
    };
    if keeps_existing && file.is_file() {
        return Ok(console.no("condition_false", &format!("{} exists, and is kept", file.display())));
    }

    // An unmounted disk is only a warning for one file. `download_prefix` refuses it, because a whole folder
    // could fill the system's disk.
    if let Err(unmounted) = mounts::check_listed(&file) {
        console.message(&format!("rusty-kv: warning: {}\n  {}", unmounted.message, unmounted.next));
    }

    check_space_for_file(source, key, &file).await?;

    let old = if console.shows_messages() { OldFile::read(&file).await } else { None };
    // The file is opened before the value is asked for, so that an error with it is reported at once.
    let mut sink = match Sink::file(&file).await {
        Ok(sink) => sink.with_mtime(),
        Err(error) => return Err(download_args.unwritable(&file, error).await),
    };
    let Some(meta) = source.fetch(key, &mut sink, console).await? else {
        return Ok(console.no("absent", &download_args.absent().await));
    };

    let file_name = file.to_string_lossy();
    console.json(&json_output::with("file", file_name.as_bytes(), json!(json_output::entry(key, &meta))))?;
    console.message(&format!(
        "{} is in {}: {}, verified",
        escape(key),
        file.display(),
        console.size(meta.size)
    ));
    if let Some(old) = old
        && old.differs_from(&file, &meta).await
    {
        console.message(&format!("replaced {}", escape(file.as_os_str().as_bytes())));
    }
    Ok(Exit::Done)
}

/// The file that a download is about to overwrite.
struct OldFile {
    /// The hash of the old content; `None` if the file cannot be read.
    hash: Option<[u8; 32]>,
}

impl OldFile {
    /// Hashes the file at `path`. Returns `None` if no file would be overwritten. That includes
    /// `/dev/stdout`: it may lead to a file, but that file is appended to.
    async fn read(path: &Path) -> Option<OldFile> {
        if !path.is_file() || standard::descriptor(path).is_some() {
            return None;
        }
        Some(OldFile { hash: hash_of_file(path).await })
    }

    /// Returns whether the download has changed the content. An unreadable old file counts as changed.
    async fn differs_from(&self, downloaded: &Path, meta: &Meta) -> bool {
        // Only values above 64 KiB come with their hash.
        let new = if meta.hash.is_some() { meta.hash } else { hash_of_file(downloaded).await };
        self.hash.is_none() || self.hash != new
    }
}

/// Returns the last part of a key as a file name. Fails if that part is empty, `.` or `..`.
fn file_name_of(key: &[u8]) -> Result<&Path, Error> {
    match last_part(key) {
        b"" | b"." | b".." => {
            let message = format!("{} does not end with the name of a file", escape(key));
            Err(Error::new(Kind::Usage, message, "name the file: rusty-kv download KEY FILE"))
        }
        name => Ok(Path::new(OsStr::from_bytes(name))),
    }
}

/// Downloads all values below `prefix` into `folder`, and prints a summary.
async fn download_prefix(
    source: &ReadSource,
    prefix: &[u8],
    folder: &Path,
    keeps_existing: bool,
    console: &Console,
) -> Result<Exit, Error> {
    let mut listing = source.list(prefix);
    let Some(first_page) = listing.next_page().await? else {
        return Ok(console.no("absent", &format!("no key begins with \"{}\"", escape(prefix))));
    };

    // A key may end in a slash and be a value like any other.
    let is_one_value = first_page.len() == 1 && first_page[0].key == prefix && first_page[0].meta.size > 0;
    if is_one_value && prefix.ends_with(b"/") && !folder.is_dir() {
        return download_key(source, prefix, Some(folder.into()), keeps_existing, console).await;
    }
    if folder.exists() && !folder.is_dir() {
        let download_args = DownloadArgs {
            client: source.cluster(),
            key: prefix,
            file: Some(folder),
            keeps_existing,
            console,
        };
        return Err(download_args.no_folder(folder).await);
    }

    let key_folder = &prefix[..prefix.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1)];
    mounts::check_listed(folder)?;
    if let Some(guard) = source.space_guard(folder).await {
        guard.check_job(new_bytes(source.list(prefix), key_folder, folder, keeps_existing).await?)?;
    }
    let is_new_folder = !folder.exists();

    let bar = FilesBar::new(console, stall_notice::CLUSTER_OR_DISK);
    if bar.is_shown()
        && let Some(client) = source.cluster()
    {
        tokio::spawn(count_for_bar(client.clone(), prefix.to_vec(), bar.clone()));
    }

    let mut tasks = FetchTasks::new();
    let mut report = TransferReport::default();
    let fetcher =
        FolderFetcher { source, prefix: key_folder, path: folder, keeps_existing, console, bar: &bar };
    let outcome = unless_interrupted(fetcher.fetch(first_page, listing, &mut tasks, &mut report)).await?;
    // Cancelling the remaining tasks removes their half-written files.
    let _best_effort = timeout(CLEANUP_TIMEOUT, tasks.shutdown()).await;
    bar.clear();

    let exit = conclude(outcome, report, &TransferAction::Fetched(folder), console)?;

    // If the result is `photo.jpg/photo.jpg`, the user probably meant to name a file.
    let file = folder.join(folder.file_name().unwrap_or_default());
    if is_new_folder && file.is_file() {
        console.message(&format!(
            "{} is in this folder, because {} means everything below it",
            file.display(),
            escape(prefix)
        ));
    }
    Ok(exit)
}

/// Fails if writing the value of `key` to `file` would make this board's node evict pictures.
async fn check_space_for_file(source: &ReadSource, key: &[u8], file: &Path) -> Result<(), Error> {
    if !socket::may_have_node() {
        return Ok(());
    }

    let size = source.size_of(key).await?.unwrap_or(0);
    if size < SMALL_JOB_BYTES {
        return Ok(());
    }
    source.space_guard(file).await.map_or(Ok(()), |guard| guard.check_job(size))
}

/// Returns how much `folder` grows by the keys of `listing`, whose paths leave out `key_folder`.
async fn new_bytes(
    mut listing: KeyListing,
    key_folder: &[u8],
    folder: &Path,
    keeps_existing: bool,
) -> Result<u64, Error> {
    let mut bytes = 0_u64;
    while let Some(page) = listing.next_page().await? {
        for item in page {
            let name = &item.key[key_folder.len()..];
            bytes = bytes
                .saturating_add(growth_bytes(folder, name, item.meta.size, item.hash, keeps_existing).await);
        }
    }
    Ok(bytes)
}

/// Counts the keys and bytes below `prefix`, and gives the totals to the progress bar. If the listing fails,
/// the bar does without them.
async fn count_for_bar(client: Client, prefix: Vec<u8>, bar: FilesBar) {
    let mut files = 0;
    let mut bytes = 0;
    let mut listing = client.list(&prefix, b"", None);
    while let Ok(page) = listing.next_page().await {
        let Some(page) = page else { return bar.expect(files, bytes) };
        files += page.len() as u64;
        bytes += page.iter().map(|item| item.meta.size).sum::<u64>();
    }
}
