//! Reclaims the space of deleted small values. The tables of the state hold them or refer to them until they are
//! compacted, and RocksDB compacts them by itself only once enough new tables have accumulated.
//!
//! A compaction rewrites all tables. Deleting a large folder would cause one after the other, so a compaction
//! waits for the end of the deletions, unless the disk is low on space.

use std::{sync::Arc, time::Duration};

use tokio::{task::spawn_blocking, time::sleep};

use super::Disk;
use crate::{engine::active_state::ActiveState, fatal::FatalErrors, shutdown::Shutdown};

const PERIOD: Duration = Duration::from_secs(1);
/// Deletions count as finished after this long without one.
const QUIET_TIME: Duration = Duration::from_secs(3);
/// A compaction starts after this time even if the deletions continue.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Compacts the tables of the state when that is worth the writes. Runs as long as the node.
pub async fn compact_tables(state: ActiveState, disk: Arc<Disk>, fatal: FatalErrors, shutdown: Shutdown) {
    let mut timer = CompactionTimer::default();
    while !shutdown.is_stopping() {
        sleep(PERIOD).await;

        let state = state.get();
        let space = disk.space_for_compaction(*disk.space.borrow());
        // Hands the timer back, with the applied index if a compaction has run.
        let compaction = spawn_blocking(move || {
            if !timer.is_due(state.has_reclaimable_space(&space), state.deferrable_bytes(&space)) {
                return Ok((timer, None));
            }
            let applied = state.applied()?;
            state.reclaim_space(&space)?;
            Ok::<_, storage::Error>((CompactionTimer::default(), Some(applied.index)))
        });

        let through;
        (timer, through) = match compaction.await {
            Ok(Ok(result)) => result,
            Ok(Err(error)) => return fatal.report("the state", &error),
            Err(_) => return,
        };
        if let Some(through) = through {
            disk.set_compacted(through);
            log::info!(applied = through; "the space of deleted small values is free again");
        }
    }
}

/// Decides when the next compaction starts.
#[derive(Default)]
struct CompactionTimer {
    /// The size of deleted values at the last check.
    deleted_bytes: u64,
    /// The time until the deletions count as finished.
    quiet_in: Duration,
    /// How long a compaction has been worthwhile.
    waited: Duration,
}

impl CompactionTimer {
    /// Advances the timer by one `PERIOD`, and returns whether to compact now. `deferrable_bytes` comes from
    /// [`storage::StateStore::deferrable_bytes`], and is `None` if the disk is too full to wait.
    fn is_due(&mut self, is_worthwhile: bool, deferrable_bytes: Option<u64>) -> bool {
        let Some(deleted_bytes) = deferrable_bytes else { return is_worthwhile };
        let is_still_deleting = deleted_bytes > self.deleted_bytes;
        self.deleted_bytes = deleted_bytes;
        self.quiet_in = if is_still_deleting { QUIET_TIME } else { self.quiet_in.saturating_sub(PERIOD) };
        self.waited = if is_worthwhile { self.waited + PERIOD } else { Duration::ZERO };
        is_worthwhile && (self.quiet_in.is_zero() || self.waited >= WAIT_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the second at which the compaction starts, if it does. It is worthwhile from 10 bytes on, and
    /// the disk is short of space from the second `is_short_from` on.
    fn begins_at(deleted_bytes_at: impl Fn(u64) -> u64, is_short_from: u64) -> Option<u64> {
        let mut timer = CompactionTimer::default();
        (1..1_000).find(|second| {
            let bytes = deleted_bytes_at(*second);
            timer.is_due(bytes >= 10, (*second < is_short_from).then_some(bytes))
        })
    }

    #[test]
    fn compaction_waits_for_the_end_of_a_long_deletion() {
        assert_eq!(begins_at(|second| second.min(30), u64::MAX), Some(30 + QUIET_TIME.as_secs()));
        let with_stalls = |second: u64| second.min(30) / QUIET_TIME.as_secs() * QUIET_TIME.as_secs();
        assert_eq!(begins_at(with_stalls, u64::MAX), Some(30 + QUIET_TIME.as_secs()));
    }

    #[test]
    fn endless_deletions_are_compacted_too() {
        assert_eq!(begins_at(|second| second, u64::MAX), Some(9 + WAIT_MAX.as_secs()));
    }

    #[test]
    fn full_disk_does_not_wait() {
        assert_eq!(begins_at(|second| second, 0), Some(10));
        assert_eq!(begins_at(|second| second, 20), Some(20));
    }

    #[test]
    fn little_garbage_is_not_compacted() {
        assert_eq!(begins_at(|second| second.min(9), u64::MAX), None);
        assert_eq!(begins_at(|second| second.min(9), 0), None);
    }
}
