//! Keeps the fencing numbers (*fences*) of locks growing after a restore into another cluster, by setting a
//! *floor* that all later ones exceed.
//!
//! Locks were also taken after the backup: in the old cluster, and in any other that was restored from it. So
//! the floor is far above what the backup knows, and grows with time faster than any cluster writes.

use std::time::UNIX_EPOCH;

use crate::{manifest::Manifest, table::RestoreTarget};
use client::Error;

/// The least distance from the backup's highest fence to the floor. It covers two years of 1,000 writes a
/// second, even if the clock is wrong.
const JUMP: u64 = 1 << 36;
const FENCES_PER_MS: u64 = 1_000;
/// A wrong clock must not use up the numbers below 2^53: times after the year 2112 are ignored, and a backup's
/// age counts up to a year.
const CLOCK_MAX_MS: u64 = (1 << 52) / FENCES_PER_MS;
const AGE_MAX_MS: u64 = 365 * 86_400_000;

/// Moves the target's fences beyond all that the backup's cluster has given out. Does nothing if the target
/// is that same cluster.
pub async fn raise(manifest: &Manifest, target: &RestoreTarget<'_>) -> Result<(), Error> {
    let now_ms = UNIX_EPOCH.elapsed().map_or(0, |time| time.as_millis() as u64);
    if target.is_same_cluster() { Ok(()) } else { target.client.raise_fence(floor(manifest, now_ms)).await }
}

/// Returns the floor for a restore at `now_ms`, in milliseconds since 1970.
fn floor(manifest: &Manifest, now_ms: u64) -> u64 {
    let now_ms = if now_ms > CLOCK_MAX_MS { 0 } else { now_ms };
    let age_ms = manifest.time_ms.map_or(0, |time_ms| now_ms.saturating_sub(time_ms).min(AGE_MAX_MS));
    let highest_known = manifest.revision.saturating_add(manifest.fence_offset);
    // The clock alone also covers backups by earlier versions, which do not record the offset.
    highest_known.saturating_add(JUMP + age_ms * FENCES_PER_MS).max(now_ms * FENCES_PER_MS)
}

#[cfg(test)]
mod tests {
    use proto::v1::{FreezeResponse, WallTime};

    use super::*;

    const NOW_MS: u64 = 1_800_000_000_000;
    const HOUR_MS: u64 = 3_600_000;
    /// More than a cluster writes in an hour.
    const WRITES: u64 = 1_000_000_000;

    fn backup(fence_offset: u64, ms: u64) -> Manifest {
        let time = Some(WallTime { ms, certain: true });
        Manifest::begin(
            &FreezeResponse { revision: 500, fence_offset, time, ..Default::default() },
            String::new(),
            b"",
        )
    }

    #[test]
    fn grows_in_each_generation_with_any_clock() {
        let mut offset = 0;
        let clocks = [NOW_MS, NOW_MS, 0, u64::MAX, NOW_MS - HOUR_MS];
        for generation in 0..300 {
            let next = floor(&backup(offset, clocks[generation % 5]), clocks[generation / 5 % 5]);
            assert!(next > offset + 500 + WRITES && next < 1 << 53, "{generation}: {next}");
            offset = next;
        }
    }

    #[test]
    fn grows_when_one_backup_is_restored_twice() {
        for offset in [0, NOW_MS * FENCES_PER_MS + 5 * JUMP] {
            let manifest = backup(offset, NOW_MS);
            assert!(floor(&manifest, NOW_MS + 2 * HOUR_MS) > floor(&manifest, NOW_MS + HOUR_MS) + WRITES);
        }
    }

    #[test]
    fn grows_without_a_recorded_offset() {
        let mut released = backup(0, NOW_MS);
        released.time_ms = None;
        assert!(floor(&released, 0) > 500 + WRITES);
        assert!(floor(&released, NOW_MS + HOUR_MS) > floor(&backup(0, NOW_MS), NOW_MS) + WRITES);
    }
}
