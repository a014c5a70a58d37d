//! Detects that a leader's disk stays far behind the quorum's, as a worn SD card does.
//!
//! A leader answers a write only once the entry is on its own disk, so its slow disk delays every client. The
//! same disk in a follower delays nobody. A sync is *slow* if the other voters have committed its first entry
//! without it, in a fraction of its time. So disks that are equally slow have no slow syncs. Any card pauses
//! now and then, which is why most syncs must be slow, and for a while.

use crate::{Index, Seq};

/// A slow sync takes more than this many times as long as the quorum did, plus [`SLOW_MARGIN_MS`].
const SLOW_FACTOR: u64 = 4;
/// The least extra delay that makes a sync slow. A shorter one is not worth an election.
const SLOW_MARGIN_MS: u64 = 100;
/// The disk is slow at this score. Each slow sync adds one, up to this limit.
const SCORE_MAX: u32 = 16;
/// A sync that is not slow subtracts this much, so the score grows only if more than two syncs in three are
/// slow.
const FAST_SYNC_WEIGHT: u32 = 2;
/// How long the score must have been above zero before the disk counts as slow. A large upload slows a sound
/// card for some seconds.
const EVIDENCE_MIN_S: u64 = 20;

/// A batch with entries that is being written to the leader's own disk.
#[derive(Clone, Copy, Debug)]
pub struct PendingSync {
    pub seq: Seq,
    /// The tick at which the batch was given to the driver. It may have had to wait for the previous sync
    /// since.
    pub since: u64,
    /// The first index in the batch.
    pub first: Index,
    /// The tick by which the other voters had committed that entry without this disk; `None` until then.
    pub committed_at: Option<u64>,
}

/// The evidence that one leadership has gathered about its own disk.
#[derive(Clone, Copy, Debug, Default)]
pub struct SlowDiskDetector {
    score: u32,
    /// The tick at which the score was last zero.
    since: u64,
    /// The tick at which the last counted sync completed.
    sampled_at: u64,
}

impl SlowDiskDetector {
    /// Counts a sync that has completed at the tick `now`.
    pub fn record(&mut self, sync: PendingSync, now: u64, ticks_per_second: u64) {
        // One pause of the card delays all the batches that wait behind it, and must count only once.
        if sync.since < self.sampled_at {
            return;
        }
        self.sampled_at = now;

        let own_ticks = now - sync.since;
        let quorum_ticks = sync.committed_at.unwrap_or(now) - sync.since;
        let margin_ticks = SLOW_MARGIN_MS * ticks_per_second / 1_000;
        if self.score == 0 {
            self.since = now;
        }
        self.score = if own_ticks > SLOW_FACTOR * quorum_ticks + margin_ticks {
            (self.score + 1).min(SCORE_MAX)
        } else {
            self.score.saturating_sub(FAST_SYNC_WEIGHT)
        };
    }

    pub fn is_slow(&self, ticks_per_second: u64) -> bool {
        self.score == SCORE_MAX && self.sampled_at - self.since >= EVIDENCE_MIN_S * ticks_per_second
    }
}
