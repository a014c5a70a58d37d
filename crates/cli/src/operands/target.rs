//! The key that a single file is written to, and what this key holds before.
//!
//! A name that is no key, but a bucket or an existing folder of one, means "into this folder", as it does for `mv`.
//! Outside of buckets, keys are not files, and `a` next to `a/b` is ordinary.

use client::{Client, Error, Item, KEY_BYTES, Kind, Meta, Value, WallTime};
use proto::v1::Reason;

use crate::{
    folders::{as_folder, bucket_of, buckets, folder_named},
    undo::ChangedKeys,
};

pub struct TargetKey {
    pub key: Vec<u8>,
    /// `None` if there is no such key, or it cannot be looked up.
    pub old: Option<Item>,
    /// A node's time before the write.
    listed_at: Option<WallTime>,
}

impl TargetKey {
    /// This very key, without a lookup.
    pub fn unchecked(key: &[u8]) -> TargetKey {
        TargetKey { key: key.to_vec(), old: None, listed_at: None }
    }

    /// `file_name`: the name that the file has inside a folder; `None` if only this very key can be meant.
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

    /// Whether the write with this result has replaced different contents. In doubt, it has.
    pub async fn was_replaced_by(&self, new: &Meta, client: &Client) -> bool {
        let Some(old) = &self.old else { return false };
        let new = Item { key: old.key.clone(), meta: *new, written: None, hash: new.hash };
        differ(client, old, &new).await
    }

    /// The replacement of this key.
    pub fn changes(&self) -> ChangedKeys {
        let mut changes = ChangedKeys::default();
        changes.listed_at(self.listed_at);
        changes.add(&self.key);
        changes
    }
}

/// Whether two values differ. One that cannot be read, or is not the current one and has no hash, differs from all.
pub async fn differ(client: &Client, one: &Item, other: &Item) -> bool {
    if one.meta.size != other.meta.size {
        return true;
    }
    let hash = hash_of(client, one).await;
    hash.is_none() || hash != hash_of(client, other).await
}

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

async fn resolve(client: &Client, key: &[u8], file_name: Option<&[u8]>) -> Result<TargetKey, Error> {
    let (target, has_longer_keys) = look_up(client, key).await?;
    let Some(name) = file_name else { return Ok(target) };
    if name.is_empty() || target.old.is_some() {
        return Ok(target);
    }
    let folder = as_folder(key.to_vec());
    let is_top_level = folder.iter().filter(|byte| **byte == b'/').count() == 1;
    let may_be_folder = is_top_level || has_longer_keys && folder_named(client, key).await?.is_some();
    if may_be_folder && bucket_of(&buckets(client).await?, &folder).is_some() {
        return Ok(look_up(client, &[&folder[..], name].concat()).await?.0);
    }
    Ok(target)
}

/// Also returns whether any key begins with this one.
async fn look_up(client: &Client, key: &[u8]) -> Result<(TargetKey, bool), Error> {
    let mut listing = client.list(key, b"", Some(1)).with_hashes();
    let first = listing.next_page().await?.and_then(|page| page.into_iter().next());
    let has_keys_with_prefix = first.is_some();
    let mut old = first.filter(|item| item.key == key);
    // The first release lists no hashes of small values, and after the write it is too late.
    if let Some(old) = &mut old {
        old.hash = hash_of(client, old).await;
    }
    Ok((TargetKey { key: key.to_vec(), old, listed_at: listing.now() }, has_keys_with_prefix))
}
