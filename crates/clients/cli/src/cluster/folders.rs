//! Keys seen as a tree: a folder is a prefix that ends in a slash and has keys.

use std::time::Duration;

use client::{Client, Error, Item};
use proto::v1::{Bucket, BucketTrash, Camera};
use tokio::time::timeout;
pub use transfer::bucket_rules::buckets;

/// The number of keys per request of a `DepthListing`. It limits the keys read from a folder that is skipped.
const BATCH_KEYS: u64 = 200;
/// The longest wait for a list of buckets or trashes that only improves a message.
const HINT_TIMEOUT: Duration = Duration::from_secs(2);

/// Appends a slash to the prefix, unless it has one or is empty, so that file names can follow.
pub fn as_folder(mut prefix: Vec<u8>) -> Vec<u8> {
    if !prefix.is_empty() && !prefix.ends_with(b"/") {
        prefix.push(b'/');
    }
    prefix
}

/// Returns the prefix of this user's login, if a listing is meant for all that it reaches: the user has given no
/// name, or that of the login's folder without the slash.
pub fn own_prefix_for(client: &Client, name: &[u8]) -> Option<Vec<u8>> {
    let own = client.options.login.as_ref()?.prefix();
    (name.is_empty() || as_folder(name.to_vec()) == own).then_some(own)
}

/// Fetches the buckets for use in a message; `None` if that fails or takes too long.
pub async fn buckets_for_hint(client: &Client) -> Option<Vec<Bucket>> {
    timeout(HINT_TIMEOUT, buckets(client)).await.ok()?.ok()
}

/// Fetches the buckets' trashes for use in a message; empty if that fails or takes too long.
pub async fn trashes_for_hint(client: &Client) -> Vec<BucketTrash> {
    timeout(HINT_TIMEOUT, client.list_trashes()).await.ok().and_then(Result::ok).unwrap_or_default()
}

/// Fetches the cameras for use in a message about `key`; empty if that is outside their bucket, or if the call
/// fails or takes too long.
pub async fn cameras_for_hint(client: &Client, key: &[u8]) -> Vec<Camera> {
    if !key.starts_with(b"cams/") {
        return Vec::new();
    }
    let listed =
        timeout(HINT_TIMEOUT, client.list_cameras()).await.ok().and_then(Result::ok).unwrap_or_default();
    listed.cameras.into_iter().filter_map(|status| status.camera).collect()
}

pub fn bucket_of<'a>(buckets: &'a [Bucket], key: &[u8]) -> Option<&'a Bucket> {
    buckets
        .iter()
        .find(|bucket| key.strip_prefix(bucket.name.as_bytes()).is_some_and(|rest| rest.starts_with(b"/")))
}

/// Returns `name/` if there are keys below it. Never returns the empty prefix, which would mean every key.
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

/// A listing in byte order, in which each folder at a given depth is one entry. The keys in these folders are
/// skipped.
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
    /// Lists `depth` levels below `prefix`, at least 1. Starts behind the key or folder `after`, or at the
    /// beginning if that is empty.
    pub fn new(client: &'a Client, prefix: &'a [u8], depth: usize, after: &[u8]) -> DepthListing<'a> {
        DepthListing { client, prefix, depth, last_folder: after.to_vec(), after: after.to_vec() }
    }

    /// Returns the next entries, or `None` at the end. An empty page is not the end.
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

            // Skip to the end of the folder. Only keys that continue with 0xff, which is not UTF-8, come
            // later in it.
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
