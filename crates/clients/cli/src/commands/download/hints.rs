//! Hints for common mistakes in the arguments of `download`: the file before the key, or a folder without its
//! slash.

use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use crate::{
    cluster::folders::as_folder,
    operands::did_you_mean::{is_folder, is_key, no_key_message},
    terminal::{console::Console, escape::escape, quote::quote},
};
use client::{Client, Error, Kind};

/// The arguments of a `download`.
pub struct DownloadArgs<'a> {
    /// The client for looking keys up. `None` for a stale read, which gets no hints that need a lookup.
    pub client: Option<&'a Client>,
    pub key: &'a [u8],
    pub file: Option<&'a Path>,
    pub keeps_existing: bool,
    pub console: &'a Console,
}

impl DownloadArgs<'_> {
    /// Returns the message for a key that does not exist, with a hint if the arguments seem to be swapped or
    /// the key is a folder.
    pub async fn absent(&self) -> String {
        let message = format!("there is no key {}", escape(self.key));
        if let Some(hint) = self.swapped_arguments_hint().await {
            return format!("{message}; {hint}");
        }

        let Some(client) = self.client else { return format!("{message} on this board") };
        if !is_folder(client, self.key, self.console).await {
            return no_key_message(self.key);
        }

        let prefix = quote(&escape(&as_folder(self.key.to_vec())));
        let folder = self.file.map_or(".".into(), quote_path);
        let command = download_command(&prefix, &folder, self.keeps_existing);
        format!("{message}; `{command}` fetches everything below it")
    }

    /// Adds a next step to the error for a file that cannot be written, if the arguments seem to be swapped
    /// or the file's folder is missing.
    pub async fn unwritable(&self, file: &Path, error: Error) -> Error {
        if let Some(next) = self.swapped_arguments_hint().await {
            return Error { next, ..error };
        }

        let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty() && !folder.exists());
        let next = folder.map(|folder| format!("create the folder first: mkdir -p {}", quote_path(folder)));
        Error { next: next.unwrap_or(error.next), ..error }
    }

    /// Suggests the corrected command if the arguments seem to be swapped: `file` names an existing key, and
    /// `key` does not.
    async fn swapped_arguments_hint(&self) -> Option<String> {
        let file = self.file?;
        let is_swapped = self.is_key(file.as_os_str().as_bytes()).await && !self.is_key(self.key).await;
        let command = || download_command(&quote_path(file), &quote(&escape(self.key)), self.keeps_existing);
        is_swapped.then(|| format!("the key comes before the file: {}", command()))
    }

    /// Returns the error for downloading a prefix to a path that is a file, not a folder. If a key below the
    /// prefix has that file's name, the error suggests downloading that key alone.
    pub async fn no_folder(&self, file: &Path) -> Error {
        let message = format!("cannot write to {}: it is a file", file.display());
        let name = file.file_name().unwrap_or_default().as_bytes();
        let key = [self.key, name].concat();
        let next = if self.is_key(&key).await {
            let command = download_command(&quote(&escape(&key)), &quote_path(file), self.keeps_existing);
            format!("for this file alone: {command}")
        } else {
            "name a folder".into()
        };
        let next = format!("{} means everything below it; {next}", escape(self.key));
        Error::new(Kind::File, message, next)
    }

    async fn is_key(&self, key: &[u8]) -> bool {
        let Some(client) = self.client else { return false };
        is_key(client, key, self.console).await
    }
}

/// Returns the `download` command for two operands that are already quoted. It repeats the user's `-n`, so that
/// pasting it replaces no file.
pub fn download_command(key: &str, file: &str, keeps_existing: bool) -> String {
    let option = if keeps_existing { " -n" } else { "" };
    format!("rusty-kv download{option} {key} {file}")
}

fn quote_path(path: &Path) -> String {
    quote(&path.to_string_lossy())
}
