//! Simulates a restore, for `--dry-run`. It only reads, so it is safe with nodes of any version.

use std::collections::{BTreeMap, BTreeSet};

use client::{Client, Error};
use proto::v1::{Bucket, RestoredEntry, TrashEntry};

use super::entries::{bucket_name, written_ms};
use crate::files::{eviction::max_bytes, remote_lookup::RemoteLookup};

/// Maximum number of restored files to remember. Beyond it, a file that was moved before its deletion is
/// counted under each of its names.
const REMEMBERED_MAX: usize = 1_000_000;
const DOES_NOT_FIT: &str = "the bucket would be larger than its rules allow";

/// Tracks the effects that the restore would have had so far.
pub struct DryRun {
    /// The bytes by which each bucket with a `--max` may still grow. Negative if it is too large already.
    room_bytes: BTreeMap<String, i128>,
    /// The [`identity`] of each file that would have been restored.
    restored: BTreeSet<(u64, u64)>,
    overwrite: bool,
}

impl DryRun {
    pub async fn new(client: &Client, buckets: &[Bucket], overwrite: bool) -> DryRun {
        let mut room_bytes = BTreeMap::new();
        for bucket in buckets {
            let Some(max_bytes) = max_bytes(bucket) else { continue };
            let mut usage = bucket.usage.unwrap_or_default();
            if usage.counting {
                // The user may not be allowed to list the whole bucket.
                usage.bytes = listed_bytes(client, &bucket.name).await.unwrap_or(usage.bytes);
            }
            room_bytes.insert(bucket.name.clone(), i128::from(max_bytes) - i128::from(usage.bytes));
        }
        DryRun { room_bytes, restored: BTreeSet::new(), overwrite }
    }

    /// Returns whether the entry would be hidden by now: a move created it, and its file would have been
    /// restored under its last name.
    pub fn hides(&self, entry: &TrashEntry) -> bool {
        entry.moved && self.restored.contains(&identity(entry))
    }

    /// Predicts the result of restoring each entry. They must belong to one bucket, and be sorted by key.
    pub async fn restore(
        &mut self,
        client: &Client,
        batch: &[TrashEntry],
    ) -> Result<Vec<RestoredEntry>, Error> {
        let mut lookup = RemoteLookup::new(client.clone(), common_prefix(batch));
        let mut results = Vec::new();
        for entry in batch {
            if entry.withheld {
                results.push(RestoredEntry { failure: rules::trash::WITHHELD.into(), ..Default::default() });
                continue;
            }
            if let Some(room_bytes) = self.room_bytes.get_mut(&bucket_name(entry)) {
                let replaced = if self.overwrite { lookup.find(&entry.key).await? } else { None };
                let growth_bytes =
                    i128::from(entry.size) - i128::from(replaced.map_or(0, |item| item.meta.size));
                if growth_bytes > 0 && growth_bytes > *room_bytes {
                    results.push(RestoredEntry { failure: DOES_NOT_FIT.into(), ..Default::default() });
                    continue;
                }
                *room_bytes -= growth_bytes;
            }

            if !entry.moved && entry.written.is_some() && self.restored.len() < REMEMBERED_MAX {
                self.restored.insert(identity(entry));
            }
            results.push(RestoredEntry { key: entry.key.clone(), changed: true, ..Default::default() });
        }
        Ok(results)
    }
}

/// Measures a bucket by listing it. This is needed just after it has got its first rules, while the cluster
/// is still counting its size.
async fn listed_bytes(client: &Client, bucket: &str) -> Result<u64, Error> {
    let prefix = format!("{bucket}/");
    let mut listing = client.list(prefix.as_bytes(), b"", None);
    let mut bytes = 0;
    while let Some(page) = listing.next_page().await? {
        bytes += page.iter().map(|item| item.meta.size).sum::<u64>();
    }
    Ok(bytes)
}

/// Identifies a file by its write time and size, which a move keeps. A listing has no hashes.
fn identity(entry: &TrashEntry) -> (u64, u64) {
    (written_ms(entry), entry.size)
}

/// Returns the longest prefix that the keys of these sorted entries share. The user may not be allowed to
/// list a shorter one.
fn common_prefix(batch: &[TrashEntry]) -> &[u8] {
    let (Some(first), Some(last)) = (batch.first(), batch.last()) else { return &[] };
    let length = first.key.iter().zip(&last.key).take_while(|(a, b)| a == b).count();
    &first.key[..length]
}
