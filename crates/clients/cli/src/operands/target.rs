//! Determines the key that a single file is written to, and looks up its previous value.
//!
//! As with `mv`, a bucket or one of its existing folders receives the file under its own name, unless a key
//! has exactly the given name. Outside of buckets, keys are not files, and `a` next to `a/b` is ordinary.

use client::{Client, Error, Item, KEY_BYTES, Kind, Meta, Value, WallTime};
use proto::v1::Reason;

use crate::{
    cluster::folders::{as_folder, bucket_of, buckets, folder_named},
    messages::undo::ChangedKeys,
};

/// The destination of a write, as it was before the write.
pub struct TargetKey {
    pub key: Vec<u8>,
    /// The key's previous metadata and hash; `None` if there is no such key, or it was not looked up.
    pub old: Option<Item>,
    /// A node's time before the write.
    listed_at: Option<WallTime>,
}

impl TargetKey {
    /// Takes `key` as the destination, without a lookup.
    pub fn unchecked(key: &[u8]) -> TargetKey {
        TargetKey { key: key.to_vec(), old: None, listed_at: None }
    }

    /// Resolves and looks up the destination. `file_name` is appended if `key` turns out to be a folder; with
    /// `None`, `key` is always taken as it is.
    pub async fn find(client: &Client, key: &[u8], file_name: Option<&[u8]>) -> Result<TargetKey, Error> {
        if !(1..=KEY_BYTES).contains(&key.len()) {
            return Ok(TargetKey::unchecked(key));
        }

        match resolve(client, key, file_name).await {
            // The write may work all the same, and otherwise has the better message.
            Err(error)
                if matches!(error.kind, Kind::Rejected | Kind::Verification)
                    || matches!(error.reason, Reason::Overloaded | Reason::Unreadable) =>
            {
                Ok(TargetKey::unchecked(key))
            }
            result => result,
        }
    }

    /// Returns whether the write that produced `new` replaced different contents. Values that cannot be
    /// compared count as different.
    pub async fn was_replaced_by(&self, new: &Meta, client: &Client) -> bool {
        let Some(old) = &self.old else { return false };
        let new = Item { key: old.key.clone(), meta: *new, written: None, hash: new.hash };
        differ(client, old, &new).await
    }

    /// Returns this key as a `ChangedKeys`, for the messages about replacing it.
    pub fn changes(&self) -> ChangedKeys {
        let mut changes = ChangedKeys::default();
        changes.listed_at(self.listed_at);
        changes.add(&self.key);
        changes
    }

    /// Like `changes`, for a write whose outcome is unknown. Returns `None` if the key had no value.
    pub fn uncertain_changes(&self) -> Option<ChangedKeys> {
        let old = self.old.as_ref()?;
        let mut changes = ChangedKeys::default();
        changes.listed_at(self.listed_at);
        changes.add_uncertain(&old.key);
        Some(changes)
    }
}

/// Returns whether two values differ. Also true if the hash of either cannot be determined.
pub async fn differ(client: &Client, one: &Item, other: &Item) -> bool {
    if one.meta.size != other.meta.size {
        return true;
    }
    let hash = hash_of(client, one).await;
    hash.is_none() || hash != hash_of(client, other).await
}

/// Returns the listed hash of a value, or else reads and hashes a small value. Returns `None` if that read
/// fails, or the key has changed since.
async fn hash_of(client: &Client, item: &Item) -> Option<[u8; 32]> {
    if item.hash.is_some() {
        return item.hash;
    }
    match client.get(&item.key).await {
        Ok(Some(Value::Inline(meta, value))) if meta.modify_revision == item.meta.modify_revision => {
            Some(*blake3::hash(&value).as_bytes())
        }
        _ => None,
    }
}

/// Looks up `key`, or `key/file_name` if `key` is only a bucket or a folder in one.
async fn resolve(client: &Client, key: &[u8], file_name: Option<&[u8]>) -> Result<TargetKey, Error> {
    let (target, has_longer_keys) = look_up(client, key).await?;
    let Some(name) = file_name else { return Ok(target) };
    if name.is_empty() || target.old.is_some() {
        return Ok(target);
    }

    let folder = as_folder(key.to_vec());
    // A bucket counts even while it is empty, whereas a folder in it needs keys.
    let is_top_level = folder.iter().filter(|byte| **byte == b'/').count() == 1;
    let may_be_folder = is_top_level || has_longer_keys && folder_named(client, key).await?.is_some();
    if may_be_folder && bucket_of(&buckets(client).await?, &folder).is_some() {
        return Ok(look_up(client, &[&folder[..], name].concat()).await?.0);
    }
    Ok(target)
}

/// Looks up exactly this key. The bool says whether any key begins with it, including the key itself.
async fn look_up(client: &Client, key: &[u8]) -> Result<(TargetKey, bool), Error> {
    let mut listing = client.list(key, b"", Some(1)).with_hashes();
    let first = listing.next_page().await?.and_then(|page| page.into_iter().next());
    let has_keys_with_prefix = first.is_some();

    let old = first.filter(|item| item.key == key);
    Ok((TargetKey { key: key.to_vec(), old, listed_at: listing.now() }, has_keys_with_prefix))
}
