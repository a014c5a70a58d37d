//! Finds gaps in the off-site copies that raise no alert: a bucket without a mirror, and a mirror whose
//! prefix matches no file.

use std::collections::BTreeSet;

use crate::commands::{
    doctor::finding::Finding,
    mirror::{has_files, unmatched_prefix},
};
use client::Client;
use proto::v1::Mirror;

const CHECK: &str = "mirror";
/// The guide's buckets. Pictures that were stored there need a copy even if nobody has created the bucket.
const USUAL_PREFIXES: [&str; 3] = ["cams/", "photos/", "kept/"];

/// Returns a sentence for each mirror whose prefix has never matched a file. Failed requests are ignored.
pub async fn unmatched_prefixes(client: &Client) -> Vec<String> {
    let mut sentences = Vec::new();
    for mirror in client.list_mirrors().await.unwrap_or_default() {
        sentences.extend(unmatched_prefix(client, &mirror).await.unwrap_or_default());
    }
    sentences
}

/// Adds to `uncopied` the buckets that have files, and no mirror of even a part of them. A caller that
/// cancels the search keeps the buckets found so far.
pub async fn find_uncopied_buckets(client: &Client, mirrors: &[Mirror], uncopied: &mut Vec<String>) {
    let buckets = client.list_buckets().await.unwrap_or_default();
    let mut prefixes = BTreeSet::from(USUAL_PREFIXES.map(String::from));
    prefixes.extend(buckets.iter().map(|bucket| format!("{}/", bucket.name)));

    for prefix in prefixes {
        let mut settings = mirrors.iter().flat_map(|mirror| &mirror.settings);
        let is_copied = settings.any(|settings| settings.prefix.starts_with(prefix.as_bytes()));
        if !is_copied && has_files(client, prefix.as_bytes()).await == Ok(true) {
            uncopied.push(prefix);
        }
    }
}

/// Turns a sentence from `unmatched_prefixes` into a warning.
pub fn prefix_finding(sentence: &str) -> Finding {
    Finding::attention(
        CHECK,
        sentence,
        "The mirror copies nothing. Unless the first file is still to come, correct PREFIX in /etc/rusty-kv/mirror.",
        "sudo rusty-kv mirror list",
    )
}
