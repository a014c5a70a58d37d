//! Reclaims the space of deleted small values. The tables of the state hold them or refer to them until they are
//! compacted, and RocksDB compacts them by itself only once enough new tables have accumulated.
//!
//! A compaction rewrites all tables. Deleting a large folder would cause one after the other, so a compaction
//! waits for the end of the deletions, unless the disk is low on space.

use std::{sync::Arc, time::Duration};

use tokio::{task::spawn_blocking, time::sleep};

use super::Disk;
use crate::{
    fatal::Fatal,
    shared::{active_state::ActiveState, shutdown::Shutdown},
};

const PERIOD_S: u64 = 1;
/// Deletions count as finished after this long without one.
const QUIET_S: u64 = 3;
/// A compaction starts after this time even if the deletions continue.
const WAIT_MAX_S: u64 = 60;

/// Compacts the tables of the state when that is worth the writes. Runs as long as the node.
pub async fn compact_tables(state: ActiveState, disk: Arc<Disk>, fatal: Fatal, shutdown: Shutdown) {
    let mut timing = Timing::default();
    while !shutdown.is_stopping() {
        sleep(Duration::from_secs(PERIOD_S)).await;
        let state = state.get();
        let space = disk.space_for_compaction(*disk.space.borrow());
        let compacted = spawn_blocking(move || {
            if !timing.is_time(state.has_reclaimable_space(&space), state.deferrable_bytes(&space)) {
                return Ok((timing, None));
            }
            let applied = state.applied()?;
            state.reclaim_space(&space)?;
            Ok::<_, storage::Error>((Timing::default(), Some(applied.index)))
        });
        let through;
        (timing, through) = match compacted.await {
            Ok(Ok(looked)) => looked,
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
struct Timing {
    /// The size of deleted values at the last check.
    deleted_bytes: u64,
    /// The time until the deletions count as finished.
    quiet_in_s: u64,
    /// How long a compaction has been worthwhile.
    waited_s: u64,
}

impl Timing {
    /// Called once a period. `can_wait`: see [`storage::StateStore::deferrable_bytes`].
    fn is_time(&mut self, is_worth_it: bool, can_wait: Option<u64>) -> bool {
        let Some(deleted_bytes) = can_wait else { return is_worth_it };
        let goes_on = deleted_bytes > self.deleted_bytes;
        self.deleted_bytes = deleted_bytes;
        self.quiet_in_s = if goes_on { QUIET_S } else { self.quiet_in_s.saturating_sub(PERIOD_S) };
        self.waited_s = if is_worth_it { self.waited_s + PERIOD_S } else { 0 };
        is_worth_it && (self.quiet_in_s == 0 || self.waited_s >= WAIT_MAX_S)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second at which the compaction starts. It is worthwhile from 10 bytes on.
    fn begins_at(deleted_bytes_at: impl Fn(u64) -> u64, is_short_from: u64) -> Option<u64> {
        let mut timing = Timing::default();
        (1..1_000).find(|second| {
            let bytes = deleted_bytes_at(*second);
            timing.is_time(bytes >= 10, (*second < is_short_from).then_some(bytes))
        })
    }

    #[test]
    fn compaction_waits_for_the_end_of_a_long_deletion() {
        assert_eq!(begins_at(|second| second.min(30), u64::MAX), Some(30 + QUIET_S));
        let with_stalls = |second: u64| second.min(30) / QUIET_S * QUIET_S;
        assert_eq!(begins_at(with_stalls, u64::MAX), Some(30 + QUIET_S));
    }

    #[test]
    fn endless_deletions_are_compacted_too() {
        assert_eq!(begins_at(|second| second, u64::MAX), Some(9 + WAIT_MAX_S));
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
