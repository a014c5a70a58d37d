//! Detects `upload *.jpg` without a destination, and suggests the right command. The shell expands the
//! wildcard to file names, of which the first would be taken for a key.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use crate::{
    messages::bucket_hint::is_bucket_name,
    terminal::{program::program, quote::quote},
};
use client::{Error, Kind};

/// More names than this are replaced by a wildcard in an example, if there is one for them.
const NAMES_MAX: usize = 4;
/// Placeholder in examples for the prefix that the user has not named.
const SOME_PREFIX: &str = "photos/";

/// Fails if key and file look like the matches of a wildcard: two files at the same depth, as `*.jpg` and
/// `*/snap.jpg` find them.
pub fn check(key: &[u8], file: &Path) -> Result<(), Error> {
    let first = Path::new(OsStr::from_bytes(key));
    let depth = |path: &Path| (path.is_absolute(), path.components().count());
    if first == file || depth(first) != depth(file) || !first.is_file() || !file.is_file() {
        return Ok(());
    }

    let dashes = if [first, file].iter().any(|path| starts_with_dash(path)) { " --" } else { "" };
    let each = if first.file_name() == file.file_name() {
        // Below one prefix, both would have the same name.
        format!("{} && {}", upload_file_command(first, first), upload_file_command(file, file))
    } else {
        upload_files_command(&[first, file], SOME_PREFIX)
    };

    let key = shell_word(first);
    let file = shell_word(file);
    let message = format!("{key} is a file, too; nothing was stored, as {file} would get its name");
    let next = format!(
        "each under its own name: {each}\n  \
         {file} under the key {key}: {} upload{dashes} {key} - < {file}",
        program()
    );
    Err(Error::new(Kind::Usage, message, next))
}

/// Builds the usage error for an `upload` without `--to` whose operands are not one key and one file.
pub fn no_prefix_error(words: &[&Path]) -> Error {
    let message = match words {
        [key] if !key.exists() => {
            let message = format!("upload needs a key and a file, and there is no file {}", shell_word(key));
            let next = format!("if that is the key: {}", upload_file_command(key, Path::new("FILE")));
            return Error::new(Kind::Usage, message, next);
        }
        [folder] if folder.is_dir() => {
            let line = upload_contents_command(folder, &prefix_for(folder));
            let message = "upload needs a prefix to store the files of a folder below";
            // Every card has a folder `DCIM`, and cameras reuse their file names.
            let line = with_no_clobber(line, true);
            return Error::new(Kind::Usage, message, format!("give a destination: {line}"));
        }
        [_] => "upload needs the key to store the file under, or a prefix",
        _ => "upload needs --to and a prefix to store several files",
    };

    let line = match words {
        [files @ .., to] | [to, files @ ..] if is_destination(to, files) => {
            upload_files_command(files, &to.to_string_lossy())
        }
        _ => upload_files_command(words, SOME_PREFIX),
    };
    Error::new(Kind::Usage, message, format!("give a destination: {line}"))
}

/// Adds `-n` to the `upload` commands in a hint if `no_clobber` is set, so that pasting one replaces nothing.
pub fn with_no_clobber(hint: String, no_clobber: bool) -> String {
    let plain = format!("{} upload ", program());
    let careful = format!("{plain}-n ");
    if no_clobber && !hint.contains(&careful) { hint.replace(&plain, &careful) } else { hint }
}

/// Whether `word` is meant as the folder for the `others`, as in `upload *.jpg holiday/`.
pub fn is_destination(word: &Path, others: &[&Path]) -> bool {
    let has_slash = word.as_os_str().as_bytes().ends_with(b"/");
    if word.exists() {
        // Beside other folders, it is one more match of `*/`.
        has_slash && others.iter().all(|other| other.is_file())
    } else {
        // With an extension, it is a mistyped file or a wildcard without a match.
        has_slash || word.extension().is_none()
    }
}

/// Returns the command line that stores a file under this key.
pub fn upload_file_command(key: &Path, file: &Path) -> String {
    let dashes = if [key, file].iter().any(|path| starts_with_dash(path)) { " --" } else { "" };
    format!("{} upload{dashes} {} {}", program(), shell_word(key), shell_word(file))
}

/// Returns the command line that stores these files below a prefix.
pub fn upload_files_command(words: &[&Path], prefix: &str) -> String {
    let prefix = quote(prefix);
    let wildcard = if words.len() > NAMES_MAX { wildcard_for(words) } else { None };
    let names =
        wildcard.unwrap_or_else(|| words.iter().map(|path| shell_word(path)).collect::<Vec<_>>().join(" "));
    if words.iter().any(|path| starts_with_dash(path)) {
        // Such a name would be taken for an option.
        format!("{} upload --to {prefix} -- {names}", program())
    } else {
        format!("{} upload {names} --to {prefix}", program())
    }
}

/// Returns the command line that stores a folder's contents below a prefix. The folder gets a trailing slash,
/// or its name would become a part of the keys.
pub fn upload_contents_command(folder: &Path, prefix: &str) -> String {
    upload_files_command(&[&folder.join("")], prefix)
}

/// Returns a wildcard such as `card/*.JPG` that matches exactly these files, if there is one.
fn wildcard_for(files: &[&Path]) -> Option<String> {
    let first = files.first()?;
    let folder = first.parent()?;
    let entries = Path::new(".").join(folder).read_dir().ok()?;
    let names =
        entries.map(|entry| entry.map(|entry| entry.file_name())).collect::<Result<Vec<_>, _>>().ok()?;

    let wanted: BTreeSet<_> = files.iter().map(|file| file.to_path_buf()).collect();
    let matches_exactly = |suffix: &String| {
        // The shell's `*` skips hidden files.
        let is_match = |name: &[u8]| !name.starts_with(b".") && name.ends_with(suffix.as_bytes());
        let matches = names.iter().filter(|name| is_match(name.as_bytes())).map(|name| folder.join(name));
        matches.collect::<BTreeSet<_>>() == wanted
    };
    let extension = first.extension().map(|extension| format!(".{}", extension.to_string_lossy()));
    let suffix = extension.into_iter().chain([String::new()]).find(matches_exactly)?;

    let quote_part = |text: &str| if text.is_empty() { String::new() } else { quote(text) };
    Some(format!("{}*{}", quote_part(&folder.join("").to_string_lossy()), quote_part(&suffix)))
}

/// Suggests a prefix for a folder's contents. It begins with a name that a bucket can have.
fn prefix_for(folder: &Path) -> String {
    match folder.file_name().map(OsStr::to_string_lossy) {
        Some(name) if is_bucket_name(&name) => format!("{name}/"),
        Some(name) => format!("{SOME_PREFIX}{name}/"),
        None => SOME_PREFIX.into(),
    }
}

fn shell_word(path: &Path) -> String {
    quote(&path.to_string_lossy())
}

fn starts_with_dash(path: &Path) -> bool {
    path.as_os_str().as_bytes().starts_with(b"-")
}
