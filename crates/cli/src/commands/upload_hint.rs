//! After an upload of pictures: the command that makes them visible, if they are in no bucket. The web page shows only
//! buckets. Creating one opens its keys to access keys, so that is left to the user.

use std::{path::Path, time::Duration};

use client::Client;
use rules::media;
use tokio::time::timeout;

use crate::{
    files::walk::{Visited, Walk},
    terminal::console::Console,
};

/// The upload is done, so nobody should wait long for a hint.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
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
pub async fn if_invisible(client: &Client, key: &[u8], console: &Console) {
    if console.is_json() {
        return;
    }
    let Ok(Ok(buckets)) = timeout(LOOKUP_TIMEOUT, client.list_buckets()).await else { return };
    let names: Vec<&str> = buckets.iter().map(|bucket| bucket.name.as_str()).collect();
    if let Some(hint) = hint(&String::from_utf8_lossy(key), &names) {
        console.message(&hint);
    }
}

fn hint(key: &str, buckets: &[&str]) -> Option<String> {
    let folder = key.split_once('/').map_or("", |(folder, _)| folder);
    if buckets.contains(&folder) {
        return None;
    }
    // The node has a few more rules, and explains them. These make the name safe to print in a command.
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_name = (3..=63).contains(&folder.len())
        && folder.starts_with(is_plain)
        && folder.chars().all(|c| is_plain(c) || ".-".contains(c));
    Some(if is_name {
        format!("to see {folder}/ on the web page, make it a bucket: rusty-kv bucket create {folder}")
    } else {
        "the web page shows only buckets, which are top-level folders with names such as photos/".into()
    })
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
        assert!(hint("holiday/rome/", &["cams"]).unwrap().ends_with(": rusty-kv bucket create holiday"));
        assert_eq!(hint("holiday/beach", &["cams", "holiday"]), None);
        for key in ["beach.jpg", "Holiday/", "a b c/", "--max/", "$(id)/1.jpg"] {
            assert!(!hint(key, &[]).unwrap().contains("create"), "{key}");
        }
    }
}
