//! After an upload of pictures: warns if they may be deleted, or will not be on the web page.
//!
//! A rule of their bucket may delete them. Or they are in no bucket, and the web page shows only buckets. Creating one
//! opens its keys to access keys, so that is left to the user.

use std::path::Path;

use client::Client;
use proto::v1::{Bucket, WhenFull};
use rules::media;

use crate::{
    files::walk::{Visited, Walk},
    folders::{bucket_of, buckets_for_hint},
    terminal::{console::Console, text::span},
};

/// Files of an upload among which a picture is looked for.
const FILES_MAX: usize = 100;

pub fn is_media(path: &Path) -> bool {
    let name = path.to_string_lossy();
    media::Kind::of(&name, None).is_some() && !media::is_ambiguous(&name)
}

pub fn has_media(files: Walk) -> bool {
    files.take(FILES_MAX).any(|visited| matches!(visited, Visited::File(file) if is_media(&file.path)))
}

/// `key`: of the file, or the prefix of all files.
pub async fn show(client: &Client, key: &[u8], console: &Console) {
    if !console.shows_messages() {
        return;
    }
    let Some(buckets) = buckets_for_hint(client).await else { return };
    let text = match bucket_of(&buckets, key) {
        Some(bucket) => deletion_warning(bucket),
        None => Some(invisible_hint(&String::from_utf8_lossy(key))),
    };
    if let Some(text) = text {
        console.message(&text);
    }
}

fn deletion_warning(bucket: &Bucket) -> Option<String> {
    let rules = bucket.rules?;
    let when = match (rules.keep_s, rules.when_full() == WhenFull::DeleteOldest) {
        (0, false) => return None,
        (0, true) => "when it is full, the oldest first".into(),
        (keep_s, false) => format!("after {}", span(keep_s)),
        (keep_s, true) => format!("after {}, or earlier when it is full", span(keep_s)),
    };
    Some(format!(
        "rusty-kv: warning: the bucket {} deletes its files {when}\n  pictures that must stay belong in a bucket \
         without such a rule; `rusty-kv bucket list` shows the rules",
        bucket.name
    ))
}

fn invisible_hint(key: &str) -> String {
    let folder = key.split_once('/').map_or("", |(folder, _)| folder);
    // The node has a few more rules, and explains them. These make the name safe to print in a command.
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_name = (3..=63).contains(&folder.len())
        && folder.starts_with(is_plain)
        && folder.chars().all(|c| is_plain(c) || ".-".contains(c));
    if is_name {
        format!("to see {folder}/ on the web page, make it a bucket: rusty-kv bucket create {folder}")
    } else {
        "the web page shows only buckets, which are top-level folders with names such as photos/".into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_code_is_no_reason_for_a_hint() {
        assert_eq!(["1.MKV", "1.tiff", "main.ts"].map(|name| is_media(Path::new(name))), [true, true, false]);
    }

    #[test]
    fn hint_names_the_missing_bucket() {
        assert!(invisible_hint("holiday/rome/").ends_with(": rusty-kv bucket create holiday"));
        for key in ["beach.jpg", "Holiday/", "a b c/", "--max/", "$(id)/1.jpg"] {
            assert!(!invisible_hint(key).contains("create"), "{key}");
        }
    }
}
