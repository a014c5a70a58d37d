//! Keys seen as a tree: a folder is a prefix that ends in a slash and has keys.

use std::time::Duration;

use client::{Client, Error, Item};
use proto::v1::{Bucket, BucketTrash};
use tokio::time::timeout;
pub use transfer::bucket_rules::buckets;

/// Keys per request of a listing by levels. No more than this are read of a folder that is shown as one line.
const BATCH_KEYS: u64 = 200;
/// Longest wait for the buckets when the work is done, and they only improve a message.
const HINT_TIMEOUT: Duration = Duration::from_secs(2);

/// With a slash at its end, so that the names of files can follow.
pub fn as_folder(mut prefix: Vec<u8>) -> Vec<u8> {
    if !prefix.is_empty() && !prefix.ends_with(b"/") {
        prefix.push(b'/');
    }
    prefix
}

/// `None` if the cluster does not answer soon.
pub async fn buckets_for_hint(client: &Client) -> Option<Vec<Bucket>> {
    timeout(HINT_TIMEOUT, buckets(client)).await.ok()?.ok()
}

/// Empty if the cluster does not answer soon.
pub async fn trashes_for_hint(client: &Client) -> Vec<BucketTrash> {
    timeout(HINT_TIMEOUT, client.list_trashes()).await.ok().and_then(Result::ok).unwrap_or_default()
}

pub fn bucket_of<'a>(buckets: &'a [Bucket], key: &[u8]) -> Option<&'a Bucket> {
    buckets
        .iter()
        .find(|bucket| key.strip_prefix(bucket.name.as_bytes()).is_some_and(|rest| rest.starts_with(b"/")))
}

/// `name/` if there are keys below it. Never the empty prefix, which would mean every key.
pub async fn folder_named(client: &Client, name: &[u8]) -> Result<Option<Vec<u8>>, Error> {
    if name.is_empty() {
        return Ok(None);
    }
    let folder = as_folder(name.to_vec());
    Ok(client.list(&folder, b"", Some(1)).next_page().await?.map(|_| folder))
}

/// The folders that contain `key`, from the first one that is longer than `prefix` downwards.
pub fn folders_of<'a>(key: &'a [u8], prefix: &[u8]) -> impl Iterator<Item = &'a [u8]> + use<'a> {
    (prefix.len()..key.len()).filter(move |at| key[*at] == b'/').map(move |slash| &key[..=slash])
}

/// A number of keys, and the size of their values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyTotals {
    pub keys: u64,
    pub bytes: u64,
}

impl KeyTotals {
    pub fn count(&mut self, item: &Item) {
        self.keys += 1;
        self.bytes = self.bytes.saturating_add(item.meta.size);
    }
}

pub enum TreeEntry {
    Key(Item),
    Folder(Vec<u8>),
}

/// A listing in byte order, in which each folder at a given depth is one entry. It skips over such folders.
pub struct DepthListing<'a> {
    client: &'a Client,
    prefix: &'a [u8],
    depth: usize,
    /// Folders up to this one are not returned again.
    last_folder: Vec<u8>,
    /// Where the next request starts.
    after: Vec<u8>,
}

impl<'a> DepthListing<'a> {
    /// `depth` is at least 1. `after` is a key or a folder, or empty.
    pub fn new(client: &'a Client, prefix: &'a [u8], depth: usize, after: &[u8]) -> DepthListing<'a> {
        DepthListing { client, prefix, depth, last_folder: after.to_vec(), after: after.to_vec() }
    }

    /// The next entries, which may be none; `None` at the end.
    pub async fn next_page(&mut self) -> Result<Option<Vec<TreeEntry>>, Error> {
        let mut listing = self.client.list(self.prefix, &self.after, Some(BATCH_KEYS));
        let Some(page) = listing.next_page().await? else { return Ok(None) };
        let mut entries = Vec::new();
        for item in page {
            self.after = item.key.to_vec();
            let folder = folders_of(&item.key, self.prefix).nth(self.depth - 1).map(<[u8]>::to_vec);
            let Some(folder) = folder else {
                entries.push(TreeEntry::Key(item));
                continue;
            };
            // Only keys that go on with this byte, which is not UTF-8, can come later in the folder.
            self.after = [&folder[..], b"\xff"].concat().max(item.key.to_vec());
            if folder > self.last_folder {
                self.last_folder.clone_from(&folder);
                entries.push(TreeEntry::Folder(folder));
            }
        }
        Ok(Some(entries))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_ends_in_a_slash() {
        for (given, folder) in [("cams", "cams/"), ("cams/", "cams/"), ("", "")] {
            assert_eq!(as_folder(given.into()), folder.as_bytes());
        }
    }
}
