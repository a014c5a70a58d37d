//! `upload`: stores one file under a key, or many below a prefix, each under its own name.

use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};

use crate::{
    cluster::{connect::connect, dropouts, folders::as_folder},
    commands::{
        capture,
        set::{NewValue, stdin, store},
    },
    files::{
        conclude, count,
        exclude::{Exclude, Pattern},
        remote_lookup::{RemoteLookup, has_bytes_of},
        report::{TransferAction, TransferReport},
        roots::UploadRoots,
        send::FileSender,
        walk::{Walk, WalkEntry},
    },
    input::{
        args::{Bytes, When, bytes, selector},
        settings::Settings,
    },
    messages::{
        bucket_hint,
        undo::{ChangedKeys, must_ask},
    },
    operands::{local_path, target::TargetKey, wildcard},
    process::{exit::Exit, interrupt::unless_interrupted},
    terminal::{
        console::Console,
        files_bar::FilesBar,
        program::program,
        quote::quote,
        spinner::Spinner,
        stall_notice::{self, before_bar},
    },
};
use client::{Client, Error, Kind, Source};

#[derive(clap::Args)]
#[command(
    override_usage = "rusty-kv upload [OPTIONS] <KEY> <FILE>\n       \
                      rusty-kv upload [OPTIONS] <FILE>... --to <PREFIX/>",
    mut_arg("if_absent", |arg| arg.short('n').visible_alias("no-clobber")),
    after_long_help = "\
Examples:
  rusty-kv upload front.jpg photo.jpg             # photo.jpg under the key front.jpg
  rusty-kv upload *.jpg --to holiday/rome/        # each under its own name
  rusty-kv upload photos --to holiday/            # the whole folder: holiday/photos/...
  rusty-kv upload photos/ --to holiday/rome/      # what is in the folder: holiday/rome/...
  rpicam-still -o - | rusty-kv upload - --to cams/front/    # named by its time"
)]
pub struct Upload {
    /// With --to, files and folders; else the key and the file to store under it, or - for stdin
    ///
    /// A folder is uploaded recursively under its own name; with a trailing slash, only its contents are.
    /// Links and devices in a folder are skipped. Unchanged files are not sent again, so the same command
    /// resumes after an interruption.
    #[arg(value_parser = bytes(), required = true, value_name = "FILE")]
    pub words: Vec<Bytes>,
    /// Store each file under its own name, below this prefix; stdin is named by its time
    #[arg(long, value_name = "PREFIX/", value_parser = selector(), conflicts_with = "if_revision")]
    pub to: Option<Bytes>,
    /// Upload old files even if a full bucket with delete-oldest then deletes newer ones
    #[arg(long, requires = "to")]
    pub evict_newer: bool,
    /// Leave out the files and folders that match, such as '*.tmp' or 'cache/'; may be repeated
    ///
    /// A pattern matches at any depth, or only directly below the prefix if it begins with a slash. With a trailing
    /// slash it matches only folders.
    #[arg(long, value_name = "PATTERN", requires = "to")]
    pub exclude: Vec<Pattern>,
    /// Only show what would be stored and replaced
    #[arg(long, requires = "to")]
    pub dry_run: bool,
    /// Do not ask before files are replaced where there is no trash
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub condition: When,
}

impl Upload {
    pub fn is_stdin_only(&self) -> bool {
        matches!(&self.words[..], [word] if word.0 == b"-")
    }
}

pub async fn upload(args: Upload, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let paths: Vec<PathBuf> =
        args.words.iter().map(|word| OsString::from_vec(word.0.clone()).into()).collect();

    if let Some(to) = &args.to {
        local_path::warn_of_destination(&to.0, console);
        if !args.is_stdin_only() {
            return upload_many(&paths, as_folder(to.0.clone()), &args, settings, console).await;
        }
        if args.dry_run {
            return Err(Error::new(Kind::Usage, "--dry-run works on files, not on stdin", "leave it out"));
        }
        return capture::upload_stdin(to.0.clone(), settings, console).await;
    }

    // Without --to, the operands are a key and a file.
    let keep_option = |error: Error| Error {
        next: wildcard::with_no_clobber(error.next, args.condition.if_absent),
        ..error
    };
    let [key, file] = &args.words[..] else {
        return Err(keep_option(wildcard::no_prefix_error(
            &paths.iter().map(PathBuf::as_path).collect::<Vec<_>>(),
        )));
    };
    let path = &paths[1];
    wildcard::check(&key.0, path).map_err(keep_option)?;
    let source =
        if file.0 == b"-" { stdin()? } else { open_single_file(&paths[0], path).map_err(keep_option)? };
    local_path::warn_of_destination(&key.0, console);

    let client = before_bar(console, connect(settings)).await?;
    dropouts::wait_out(&client, settings, console);
    let value = NewValue::open(source, file.0 != b"-").await?;

    // With a name, the target may be a folder to store the file in. That does not apply to --if-revision,
    // which refers to the exact key, nor to a pipe or device, whose name is not worth keeping.
    let is_named_file = file.0 != b"-" && path.is_file() && args.condition.if_revision.is_none();
    let name = if is_named_file { path.file_name().map(|name| name.as_bytes()) } else { None };
    let target = before_bar(console, TargetKey::find(&client, &key.0, name)).await?;
    let exit = store(&target, value, args.condition.condition(), &client, settings, console).await?;

    if exit == Exit::Done && target.key.ends_with(b"/") {
        let hint = no_folder_hint(&paths[0], path);
        console.message(&wildcard::with_no_clobber(hint, args.condition.if_absent));
    } else if exit == Exit::Done && (bucket_hint::is_media(&file.0) || bucket_hint::is_media(&target.key)) {
        bucket_hint::show(&client, &target.key, console).await;
    }
    Ok(exit)
}

/// Returns the source for `upload KEY FILE`. If `file` is a folder, or the operands seem to be swapped, the
/// error suggests the command that was probably meant.
fn open_single_file(key: &Path, file: &Path) -> Result<Source, Error> {
    if file.is_dir() {
        let message = format!("cannot read {}: it is a directory", file.display());
        if wildcard::is_destination(file, &[key]) {
            let line = wildcard::upload_files_command(&[key], &file.to_string_lossy());
            return Err(Error::new(Kind::File, message, format!("if that is the destination: {line}")));
        }
        let prefix = key.to_string_lossy();
        let prefix = if prefix.ends_with('/') { &prefix } else { "PREFIX/" };
        let next = format!("to store what is in it: {}", wildcard::upload_contents_command(file, prefix));
        return Err(Error::new(Kind::File, message, next));
    }

    if !file.exists() && !file.is_symlink() && key.exists() {
        let message = format!("cannot read {}: there is no such file", file.display());
        let prefix = file.to_string_lossy();
        let next = if key.is_dir() || prefix.ends_with('/') {
            format!("if that is the destination: {}", wildcard::upload_files_command(&[key], &prefix))
        } else {
            format!("the key comes before the file: {}", wildcard::upload_file_command(file, key))
        };
        return Err(Error::new(Kind::File, message, next));
    }
    Ok(Source::File(file.to_path_buf()))
}

/// Returns the hint for a file that was stored under a key with a trailing slash. Such keys are allowed,
/// because S3 clients create them, but people rarely mean one.
fn no_folder_hint(key: &Path, file: &Path) -> String {
    let prefix = key.to_string_lossy();
    let name = quote(&prefix);
    let line = if file == Path::new("-") {
        format!("{} upload {} -", program(), quote(&format!("{prefix}NAME")))
    } else {
        wildcard::upload_files_command(&[file], &prefix)
    };
    format!(
        "{name} is a key, not a folder; to store the file below it instead:\n  {line} && {} delete {name}",
        program()
    )
}

/// Uploads files and folders below `prefix`, for `upload --to`.
async fn upload_many(
    paths: &[PathBuf],
    prefix: Vec<u8>,
    args: &Upload,
    settings: &Settings,
    console: &Console,
) -> Result<Exit, Error> {
    if paths.iter().any(|path| path == Path::new("-")) {
        let message = "stdin cannot be uploaded together with files";
        return Err(Error::new(Kind::Usage, message, "upload it separately: rusty-kv upload KEY -"));
    }

    let exclude = Exclude::new(&args.exclude);
    let walk = || Walk::through(paths, &exclude);
    let roots = UploadRoots::pin(paths, &exclude);
    let files = walk()?;
    let client = before_bar(console, connect(settings)).await?.for_transfer();
    dropouts::wait_out(&client, settings, console);

    let is_only_new = args.condition.if_absent;
    if !(is_only_new || args.yes || args.dry_run)
        && before_bar(console, must_ask(&client, &prefix)).await?
        && !would_replace(&client, &prefix, walk()?, console).await?.confirm().await?
    {
        return Ok(console.declined("nothing was changed"));
    }

    let bar = FilesBar::new(console, stall_notice::CLUSTER);
    if bar.is_shown() {
        count(walk()?, bar.clone());
    }

    let mut report = TransferReport::default();
    let sender = FileSender {
        client: &client,
        prefix: &prefix,
        is_only_new,
        evicts_newer: args.evict_newer,
        is_watching: false,
        claims: None,
        room_timeout: settings.room_timeout(),
        is_dry_run: args.dry_run,
        unstored: None,
        inventory: None,
        roots: Some(&roots),
        console,
        bar: &bar,
    };
    let result = unless_interrupted(sender.send(files, &mut report)).await?;
    bar.clear();

    let has_media = report.has_media;
    let changes = report.end_upload();
    let exit = conclude(result, report, &TransferAction::stored(&prefix, args.dry_run), console);
    changes.report(&client, console).await;
    if has_media {
        bucket_hint::show(&client, &prefix, console).await;
    }
    exit
}

/// Finds the existing keys whose contents differ from their files, and which the upload would replace.
async fn would_replace(
    client: &Client,
    prefix: &[u8],
    files: Walk,
    console: &Console,
) -> Result<ChangedKeys, Error> {
    let mut lookup = RemoteLookup::new(client.clone(), prefix);
    let mut changes = ChangedKeys::default();
    let spinner = Spinner::new(console);

    for entry in files {
        let WalkEntry::File(file) = entry else { continue };
        let Some(existing) = lookup.find(&[prefix, &file.name].concat()).await? else { continue };
        spinner.set_message(&format!("comparing {}", file.path.display()));
        if !has_bytes_of(client, &file, &existing).await? {
            changes.add(&existing.key);
        }
    }
    Ok(changes)
}
