//! `upload`: stores one file under a key, or many below a prefix, each under its own name.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};

use crate::{
    args::Upload,
    commands::{
        capture,
        set::{stdin, store},
        upload_hint,
    },
    connect::connect,
    exit::Exit,
    files::{
        conclude, count,
        names::as_folder,
        report::{Action, Report},
        send::Destination,
        walk::Walk,
        with_transfer_timeout,
    },
    interrupt::unless_interrupted,
    operands::{local_path, wildcard},
    settings::Settings,
    terminal::{console::Console, files_bar::FilesBar, quote::quote},
};
use client::{Error, Kind, Source};

pub async fn upload(args: Upload, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let paths: Vec<PathBuf> =
        args.words.iter().map(|word| OsString::from_vec(word.0.clone()).into()).collect();
    let is_stdin_only = args.is_stdin_only();
    if let Some(to) = args.to {
        local_path::warn_of_prefix(&to.0, console);
        if is_stdin_only {
            return capture::upload_stdin(to.0, settings, console).await;
        }
        return many(&paths, as_folder(to.0), args.condition.if_absent, args.evict_newer, settings, console)
            .await;
    }
    let [key, file] = &args.words[..] else {
        return Err(wildcard::no_prefix(&paths.iter().map(PathBuf::as_path).collect::<Vec<_>>()));
    };
    let path = &paths[1];
    wildcard::check(&key.0, path)?;
    let source = if file.0 == b"-" { stdin()? } else { one(&paths[0], path)? };
    let client = connect(settings).await?;
    let exit = store(&key.0, source, file.0 != b"-", args.condition.condition(), &client, console).await?;
    if exit == Exit::Done && key.0.ends_with(b"/") {
        console.message(&no_folder(&paths[0], path));
    } else if exit == Exit::Done && upload_hint::is_media(path) {
        upload_hint::if_invisible(&client, &key.0, console).await;
    }
    Ok(exit)
}

/// The file to store. A folder, or a file that comes first, shows that another form of the command was meant.
fn one(key: &Path, file: &Path) -> Result<Source, Error> {
    if file.is_dir() {
        let message = format!("cannot read {}: it is a directory", file.display());
        let prefix = key.to_string_lossy();
        let prefix = if prefix.ends_with('/') { &prefix } else { "PREFIX/" };
        let next = format!("to store what is in it: {}", wildcard::contents(file, prefix));
        return Err(Error::new(Kind::File, message, next));
    }
    if !file.exists() && !file.is_symlink() && key.exists() {
        let message = format!("cannot read {}: there is no such file", file.display());
        let prefix = file.to_string_lossy();
        let line = match key.is_dir() || prefix.ends_with('/') {
            true => wildcard::many(&[key], &prefix),
            false => wildcard::one(file, key),
        };
        return Err(Error::new(Kind::File, message, format!("the key comes before the file: {line}")));
    }
    Ok(Source::File(file.to_path_buf()))
}

/// Said after a file was stored under a key that looks like a folder. Keys of this kind are allowed, because
/// S3 clients create them, but people rarely mean one.
fn no_folder(key: &Path, file: &Path) -> String {
    let prefix = key.to_string_lossy();
    let name = quote(&prefix);
    let line = match file == Path::new("-") {
        true => format!("rusty-kv upload {} -", quote(&format!("{prefix}NAME"))),
        false => wildcard::many(&[file], &prefix),
    };
    format!(
        "{name} is a key, not a folder; to store the file below it instead:\n  {line} && rusty-kv delete \
         {name}"
    )
}

async fn many(
    paths: &[PathBuf],
    prefix: Vec<u8>,
    is_only_new: bool,
    evicts_newer: bool,
    settings: &Settings,
    console: &Console,
) -> Result<Exit, Error> {
    if prefix.is_empty() {
        return Err(Error::new(Kind::Usage, "the prefix is empty", "give one, for example --to photos/"));
    }
    if paths.iter().any(|path| path == Path::new("-")) {
        let message = "stdin cannot be uploaded together with files";
        return Err(Error::new(Kind::Usage, message, "upload it separately: rusty-kv upload KEY -"));
    }
    let files = Walk::through(paths)?;
    let client = with_transfer_timeout(connect(settings).await?);
    let bar = FilesBar::new(console);
    if bar.is_shown() {
        count(Walk::through(paths)?, bar.clone());
    }
    let mut report = Report::default();
    let to = Destination {
        client: &client,
        prefix: &prefix,
        is_only_new,
        evicts_newer,
        is_watching: false,
        unstored: None,
        console,
        bar: &bar,
    };
    let ended = unless_interrupted(to.send(files, &mut report)).await?;
    bar.clear();
    let exit = conclude(ended, report, &Action::Stored(&prefix), console)?;
    if exit == Exit::Done && Walk::through(paths).is_ok_and(upload_hint::has_media) {
        upload_hint::if_invisible(&client, &prefix, console).await;
    }
    Ok(exit)
}
