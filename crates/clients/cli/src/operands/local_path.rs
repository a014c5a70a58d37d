//! Errors, warnings and hints for arguments that should be keys, but look like local paths or S3 URLs. S3
//! clients accept these as arguments; this program does not.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use super::wildcard;
use crate::terminal::{
    console::Console,
    escape::{escape, unescape},
    program::program,
    quote::quote,
};
use client::{Error, Kind};

/// The escape for the leading dot of a key that would otherwise be taken for a path.
const DOT: &str = r"\x2e";
const S3_SCHEME: &[u8] = b"s3://";

/// Whether `word` is `.` or `..`, or begins with `./` or `../`.
fn is_relative(word: &[u8]) -> bool {
    matches!(word.split(|byte| *byte == b'/').next(), Some(b"." | b".."))
}

fn path(word: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(word))
}

fn shell_word(word: &[u8]) -> String {
    quote(&String::from_utf8_lossy(word))
}

/// Fails if an operand is a relative path, and suggests the command to use instead. `verb` is `copy` or
/// `move`. With `no_clobber`, no suggested command replaces anything.
pub fn check_copy(verb: &str, from: &[u8], to: &[u8], no_clobber: bool) -> Result<(), Error> {
    let source = shell_word(from);
    let target = shell_word(to);
    let moves = verb == "move";
    let option = if no_clobber { " -n" } else { "" };

    let mut next = match (is_relative(from), is_relative(to)) {
        (false, false) => return Ok(()),
        (true, true) => {
            format!("on this machine: {}{option} {source} {target}", if moves { "mv" } else { "cp -r" })
        }
        (false, true) => {
            let dashes = if from.starts_with(b"-") { " --" } else { "" };
            let download = format!("to fetch it: rusty-kv download{option}{dashes} {source} {target}");
            match (moves, from.ends_with(b"/")) {
                (false, _) => download,
                (true, false) => format!("{download} && rusty-kv delete{dashes} {source}"),
                (true, true) => format!("{download} && rusty-kv delete --prefix={source}"),
            }
        }
        (true, false) => format!("to store it: {}", upload_command(from, to, no_clobber)),
    };

    if is_relative(from) {
        let key = quote(&format!("{DOT}{}", String::from_utf8_lossy(&from[1..]).replace('\\', r"\\")));
        let target = if is_relative(to) { "KEY" } else { &target };
        next.push_str(&format!("\n  if a key has this name: rusty-kv {verb}{option} {key} {target}"));
    }

    let local = escape(if is_relative(to) { to } else { from });
    let message = format!("{local} is a path on this machine, and {verb} works on keys; nothing was changed");
    Err(Error::new(Kind::Usage, message, next))
}

/// Returns a hint to append to the message about a missing source key, if `from` is a local file or folder.
pub fn upload_hint(from: &[u8], to: &[u8], no_clobber: bool) -> Option<String> {
    let kind = if path(from).metadata().ok()?.is_dir() { "folder" } else { "file" };
    Some(format!("\n  to store the {kind} from this machine: {}", upload_command(from, to, no_clobber)))
}

/// Returns the `upload` command that does what `cp` would do with a local source.
fn upload_command(from: &[u8], to: &[u8], no_clobber: bool) -> String {
    let command = if to.ends_with(b"/") || path(from).is_dir() {
        wildcard::upload_files_command(&[path(from)], &String::from_utf8_lossy(to))
    } else {
        wildcard::upload_file_command(path(to), path(from))
    };
    wildcard::with_no_clobber(command, no_clobber)
}

/// Returns a hint to append to the message about a new key, if the key looks like a file in the current
/// directory, such as `out.jpg`. With `no_clobber`, the suggested command keeps that file.
pub fn download_hint(key: &[u8], no_clobber: bool) -> Option<String> {
    if key.contains(&b'/') || path(key).extension().is_none() {
        return None;
    }
    let option = if no_clobber { " -n" } else { "" };
    let dashes = if key.starts_with(b"-") { " --" } else { "" };
    let name = shell_word(key);
    Some(format!("\n  for a file on this machine: {} download{option}{dashes} {name} {name}", program()))
}

/// Returns the prefix that `word` stands for. It is unescaped only if it is a relative path written with
/// [`DOT`].
pub fn prefix(word: Vec<u8>) -> Vec<u8> {
    unescape(&word).filter(|prefix| word.starts_with(DOT.as_bytes()) && is_relative(prefix)).unwrap_or(word)
}

/// Warns if the key or prefix that is written to is probably meant as a folder on this machine, or as the URL or
/// path of a bucket. It is not rejected, because any bytes are a key, and keys often begin with a slash.
pub fn warn_of_destination(key: &[u8], console: &Console) {
    let folder = &key[..key.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1)];
    if is_relative(key) || folder.len() > 1 && folder.starts_with(b"/") && path(folder).is_dir() {
        console.warn(&format!(
            "rusty-kv: warning: {} is taken as a name in the cluster, not on this machine; `rusty-kv \
             download` writes files",
            escape(key)
        ));
    } else if let Some(warning) = literal_warning(key) {
        // Whoever means the leading slash can silence this with --quiet.
        if key.starts_with(b"/") { console.message(&warning) } else { console.warn(&warning) }
    }
}

/// Returns a warning for a key like `s3://holiday/` or `/holiday/`, neither of which is in the bucket
/// `holiday`.
fn literal_warning(key: &[u8]) -> Option<String> {
    let is_url = key.get(..S3_SCHEME.len()).is_some_and(|start| start.eq_ignore_ascii_case(S3_SCHEME));
    let rest = if is_url { &key[S3_SCHEME.len()..] } else { key.strip_prefix(b"/")? };
    let suggestion = match rest.iter().position(|byte| *byte != b'/') {
        Some(start) => shell_word(&rest[start..]),
        None => "BUCKET/".into(),
    };

    Some(format!(
        "rusty-kv: warning: {} is taken literally, so it is in no bucket\n  for the web page, HTTP and S3, leave \
         out the {}: {suggestion}",
        escape(key),
        if is_url { "s3://" } else { "leading slash" }
    ))
}

/// Returns a warning if a value that was stored as text is the name of a local file, or if the operands look
/// like those of `put FILE DESTINATION` in S3 and FTP clients.
pub fn value_warning(key: &[u8], value: &[u8]) -> Option<String> {
    if (value.ends_with(b"/") || value.starts_with(S3_SCHEME)) && path(key).exists() {
        let kind = if path(key).is_dir() { "folder" } else { "file" };
        let mut destination = value.strip_prefix(S3_SCHEME).unwrap_or(value).to_vec();
        // `s3://photos` names a bucket, not a key.
        if !destination.contains(&b'/') {
            destination.push(b'/');
        }
        return Some(format!(
            "rusty-kv: warning: the {kind} {} is not stored, only the text \"{}\" under its name\n  \
             to store the {kind}: {}",
            escape(key),
            escape(value),
            upload_command(key, &destination, path(key).is_dir())
        ));
    }

    path(value).is_file().then(|| {
        let text = escape(value);
        let key = shell_word(key);
        let file = shell_word(value);
        format!(
            "rusty-kv: warning: the value is the text \"{text}\", not the file of this name\n  \
             to store the file: rusty-kv set {key} --file {file}"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_hint_repeats_no_clobber() {
        for (from, to) in [("./a", "b"), ("a", "./b"), ("./a", "./b")] {
            for no_clobber in [true, false] {
                let hints = check_copy("copy", from.as_bytes(), to.as_bytes(), no_clobber).unwrap_err().next;
                assert!(hints.lines().all(|hint| hint.contains(" -n ") == no_clobber), "{hints}");
            }
        }
    }

    #[test]
    fn urls_and_absolute_names_get_the_name_without_their_start() {
        for (key, end) in [
            ("s3://holiday/", "the s3://: holiday/"),
            ("S3://holiday/a b", "the s3://: 'holiday/a b'"),
            ("s3://", "the s3://: BUCKET/"),
            ("//holiday/", "the leading slash: holiday/"),
            ("/", "the leading slash: BUCKET/"),
        ] {
            assert!(literal_warning(key.as_bytes()).unwrap().ends_with(end), "{key}");
        }
        for key in ["", "s3", "s3/holiday/", "holiday/s3://x", "https://example.org/"] {
            assert_eq!(literal_warning(key.as_bytes()), None, "{key}");
        }
    }
}
