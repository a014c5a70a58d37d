//! Which buckets evict their values for disk space, and how much they hold. Pure.

use replica::state::{Bucket, WhenFull};

/// Returns the buckets that can evict now: those with `delete-oldest` whose age index is complete.
pub fn evicting_buckets(buckets: &[Bucket]) -> impl Iterator<Item = &Bucket> {
    buckets.iter().filter(|bucket| evicts_oldest(bucket) && !bucket.is_being_indexed)
}

pub fn evicting_bucket_bytes(buckets: &[Bucket]) -> u64 {
    evicting_buckets(buckets).filter_map(|bucket| bucket.usage).map(|usage| usage.bytes).sum()
}

/// Returns all bytes ever written to these buckets, less those that users deleted.
pub fn net_bytes_written<'a>(buckets: impl Iterator<Item = &'a Bucket>) -> u64 {
    buckets
        .filter_map(|bucket| bucket.usage)
        .map(|usage| usage.bytes.saturating_add(usage.retired_bytes))
        .sum()
}

/// Returns whether a bucket evicts its oldest values when the disks are nearly full.
pub fn evicts_oldest(bucket: &Bucket) -> bool {
    bucket.rules.when_full == WhenFull::DeleteOldest
}

pub fn holds_values(bucket: &Bucket) -> bool {
    bucket.usage.is_some_and(|usage| usage.values > 0)
}
