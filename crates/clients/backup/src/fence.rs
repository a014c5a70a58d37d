//! Keeps the fencing numbers (*fences*) of locks growing after a restore into another cluster.

use std::time::UNIX_EPOCH;

use crate::{manifest::Manifest, table::RestoreTarget};
use client::Error;

/// Moves the target's fences beyond all that the backup's cluster has given out. Does nothing if the target
/// is that same cluster.
pub async fn raise(manifest: &Manifest, target: &RestoreTarget<'_>) -> Result<(), Error> {
    if target.is_same_cluster() {
        return Ok(());
    }

    let now_ms = UNIX_EPOCH.elapsed().map_or(0, |time| time.as_millis() as u64);
    let highest_known = manifest.revision.saturating_add(manifest.fence_offset);
    target.client.raise_fence(rules::fences::floor(highest_known, manifest.time_ms, now_ms)).await
}
