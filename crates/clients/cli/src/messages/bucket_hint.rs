//! Tells the user if a command has stored pictures or videos where they are not safe.
//!
//! Either a rule of their bucket may delete them, or they are in no bucket, so they have no trash and are not
//! on the web page. Creating a bucket opens its keys to access keys, so that is left to the user.

use client::Client;
use proto::v1::{Bucket, WhenFull};
use rules::media;

use crate::{
    cluster::folders::{bucket_of, buckets_for_hint, cameras_for_hint},
    terminal::{console::Console, program::program, text::span},
};

/// Returns whether a key or path clearly names a picture or a video. Other values need no bucket, so they get
/// no hint.
pub fn is_media(name: &[u8]) -> bool {
    let name = String::from_utf8_lossy(name);
    media::Kind::of(&name, None).is_some() && !media::is_ambiguous(&name)
}

/// Returns whether a bucket could have this name, which is then also safe to print in a command. The node has
/// a few more checks, and explains them.
pub fn is_bucket_name(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    (3..=63).contains(&name.len())
        && name.starts_with(is_plain)
        && name.chars().all(|c| is_plain(c) || ".-".contains(c))
}

/// Prints the hint, if one applies. `key` is the stored file's key, or the common prefix of several files.
pub async fn show(client: &Client, key: &[u8], console: &Console) {
    if !console.shows_messages() {
        return;
    }
    let Some(buckets) = buckets_for_hint(client).await else { return };

    let text = match bucket_of(&buckets, key) {
        Some(bucket) => match deletion_warning(bucket) {
            Some(_) if is_in_camera_folder(client, key).await => None,
            warning => warning,
        },
        None => Some(no_bucket_hint(&String::from_utf8_lossy(key))),
    };
    if let Some(text) = text {
        console.message(&text);
    }
}

/// Returns whether a key is in the folder of a camera that was added. Its pictures are meant to be deleted.
async fn is_in_camera_folder(client: &Client, key: &[u8]) -> bool {
    let cameras = cameras_for_hint(client, key).await;
    cameras.iter().any(|camera| key.starts_with(camera.prefix.as_bytes()))
}

/// Returns a warning that says when the bucket deletes its files, or `None` if it never does.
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

/// Returns the hint for a key outside all buckets. If the key's top-level folder could be a bucket, the hint
/// includes the command that creates it.
fn no_bucket_hint(key: &str) -> String {
    let folder = key.split_once('/').map_or("", |(folder, _)| folder);
    if is_bucket_name(folder) {
        format!(
            "{folder}/ has no trash and is not on the web page until you make it a bucket: {} bucket create {folder}",
            program()
        )
    } else {
        "only buckets have a trash and are on the web page; they are top-level folders such as photos/, \
         with names of 3 to 63 lower-case letters, digits and hyphens"
            .into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_code_is_no_reason_for_a_hint() {
        assert_eq!(["1.MKV", "1.tiff", "main.ts"].map(|name| is_media(name.as_bytes())), [true, true, false]);
    }

    #[test]
    fn hint_names_the_missing_bucket() {
        assert!(no_bucket_hint("holiday/rome/").ends_with(" rusty-kv bucket create holiday"));
        for key in ["beach.jpg", "Holiday/", "a b c/", "--max/", "$(id)/1.jpg"] {
            assert!(!no_bucket_hint(key).contains("create"), "{key}");
        }
    }
}
