//! Detects that a peer stays behind. The measure is time, because a few large entries can take minutes on a
//! slow link.
//!
//! The leader's commit index is the peer's *target*, and is sampled anew whenever the peer has reached it.
//! The threshold for catching up is lower than that for falling behind, so a peer with a steady lag does not
//! flap between the two states.

use crate::Index;

/// A peer stays behind once a target takes it longer than this many times `disk_stall_ticks`.
const BEHIND_FACTOR: u64 = 5;
/// A peer has caught up once it reaches a target within this many times `disk_stall_ticks`.
const CAUGHT_UP_FACTOR: u64 = 2;

/// Measures how long one peer takes to reach its target.
#[derive(Clone, Copy, Debug)]
pub struct Lag {
    target: Index,
    /// The tick at which the target was set.
    since: u64,
    pub stays_behind: bool,
}

impl Lag {
    pub fn new(now: u64) -> Lag {
        Lag { target: 0, since: now, stays_behind: false }
    }

    /// Updates `stays_behind` from the peer's durable index and the leader's commit index.
    pub fn tick(&mut self, now: u64, durable: Index, commit: Index, disk_stall_ticks: u64) {
        let waited = now - self.since;
        if durable < self.target {
            self.stays_behind |= waited > BEHIND_FACTOR * disk_stall_ticks;
            return;
        }

        self.stays_behind &= waited > CAUGHT_UP_FACTOR * disk_stall_ticks;
        self.target = commit;
        self.since = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STALL_TICKS: u64 = 20;
    const PHASE_TICKS: u64 = 1_000;

    /// Returns the successive values of `stays_behind` for a peer that has each of these lags for a while,
    /// with one commit in each tick.
    fn states(lags_ticks: &[u64]) -> Vec<bool> {
        let mut lag = Lag::new(0);
        let mut states = Vec::new();
        for now in 0..PHASE_TICKS * lags_ticks.len() as u64 {
            let durable = now.saturating_sub(lags_ticks[(now / PHASE_TICKS) as usize]);
            lag.tick(now, durable, now, STALL_TICKS);
            states.push(lag.stays_behind);
        }
        states.dedup();
        states
    }

    #[test]
    fn a_lasting_lag_is_marked_once_until_the_peer_keeps_up() {
        let far = BEHIND_FACTOR * STALL_TICKS;
        let near = CAUGHT_UP_FACTOR * STALL_TICKS;
        assert_eq!(states(&[0, far, near, far]), [false]);
        assert_eq!(states(&[far + 2, near + 1, 3 * far, far]), [false, true]);
        assert_eq!(states(&[far + 2, near, far]), [false, true, false]);
    }
}
