//! Derives from a mirror's bucket what the mirror should expect. A bucket with a deletion rule is taken to be
//! for cameras. One without holds albums: its first file may be months away, and its copy must be complete.

use proto::v1::{Bucket, WhenFull};

use crate::terminal::{escape::escape, quote::quote};
use client::{Client, Error, Kind, Reason};

/// Returns whether any key in the cluster begins with `prefix`.
pub async fn has_files(client: &Client, prefix: &[u8]) -> Result<bool, Error> {
    Ok(client.list(prefix, b"", Some(1)).next_page().await?.is_some_and(|page| !page.is_empty()))
}

/// Returns whether the prefix is in a bucket that deletes files, by age or when the disks are full.
pub async fn has_deletion_rule(client: &Client, prefix: &[u8]) -> Result<bool, Error> {
    let rules = find_bucket(client, prefix).await?.and_then(|bucket| bucket.rules).unwrap_or_default();
    Ok(rules.keep_s > 0 || rules.when_full() == WhenFull::DeleteOldest)
}

/// Returns whether the prefix is suspiciously empty: it has no files, and is either a bucket for cameras or a
/// folder, which may be mistyped.
pub async fn lacks_expected_files(client: &Client, prefix: &[u8]) -> Result<bool, Error> {
    if has_files(client, prefix).await? {
        return Ok(false);
    }
    Ok(whole_bucket(prefix).is_none() || has_deletion_rule(client, prefix).await?)
}

/// Returns whether the prefix names a bucket that does not exist yet, like `kept` until a picture is kept.
/// Fails with `Reason::NoBucket` if that prefix has keys already, because they would have no copy while the
/// mirror waits.
pub async fn is_awaited(client: &Client, prefix: &[u8]) -> Result<bool, Error> {
    let Some(name) = whole_bucket(prefix) else { return Ok(false) };

    // Look for keys first. In the other order, a bucket and its first file that appear in between would look
    // like keys without a bucket.
    let has_keys = has_files(client, prefix).await?;
    if find_bucket(client, prefix).await?.is_some() {
        return Ok(false);
    }
    if has_keys {
        return Err(Error::new(
            Kind::Rejected,
            format!("{} has keys, but is no bucket, so the mirror cannot copy them", escape(prefix)),
            format!("make it one, with its keys: sudo rusty-kv bucket create {}", quote(&escape(name))),
        )
        .because(Reason::NoBucket));
    }
    Ok(true)
}

/// Returns the bucket's name if the prefix covers a whole bucket, and `None` for a folder in one.
fn whole_bucket(prefix: &[u8]) -> Option<&[u8]> {
    prefix.strip_suffix(b"/").filter(|name| !name.is_empty() && !name.contains(&b'/'))
}

async fn find_bucket(client: &Client, prefix: &[u8]) -> Result<Option<Bucket>, Error> {
    let name = prefix.split(|byte| *byte == b'/').next().unwrap_or_default();
    Ok(client.list_buckets().await?.into_iter().find(|bucket| bucket.name.as_bytes() == name))
}
