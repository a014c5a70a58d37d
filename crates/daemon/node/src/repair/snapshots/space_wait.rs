//! Decides when a copy of the state that did not fit on the disk is fetched again.
//!
//! The wait ends when the disk has space for the copy. Its size on the disk is only estimated, and each attempt wears
//! the card, so there are two more rules:
//! - Attempts that fail although the space seemed to suffice are followed by growing pauses.
//! - Clearly more free space than any attempt has had ends the wait at once, because the copy may compress.

use std::time::Duration;

/// The pause after a failure. By its end, the readings of free space no longer include the failed copy.
const PAUSE_MIN: Duration = Duration::from_secs(2);
/// Each unexpected failure multiplies the pause by this factor.
const PAUSE_FACTOR: u32 = 4;
/// "Clearly more" free space is more by 1/n, and by at least [`MORE_MIN_BYTES`].
const MORE_SHARE_DIVISOR: u64 = 4;
const MORE_MIN_BYTES: u64 = 64 << 20;

/// A summary of the failed attempts since the last success.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SpaceWait {
    /// The free space with which the next attempt should succeed.
    pub needed_bytes: u64,
    /// The most free space with which an attempt began.
    pub tried_bytes: u64,
    /// How many attempts failed although they began with the space that they seemed to need.
    pub unexpected_failures: u32,
}

impl SpaceWait {
    /// Records an attempt that began with `free_bytes` of free space, and did not fit.
    pub fn record_failure(&mut self, free_bytes: u64, needed_bytes: u64) {
        self.needed_bytes = needed_bytes;
        self.tried_bytes = self.tried_bytes.max(free_bytes);
        if free_bytes >= needed_bytes {
            self.unexpected_failures = self.unexpected_failures.saturating_add(1);
        }
    }

    /// Returns whether to try again now. `waited` is the time since the last failure.
    pub fn is_over(&self, free_bytes: u64, waited: Duration) -> bool {
        let more_bytes = (self.tried_bytes / MORE_SHARE_DIVISOR).max(MORE_MIN_BYTES);
        let has_clearly_more = free_bytes >= self.tried_bytes.saturating_add(more_bytes);
        let pause = PAUSE_MIN * PAUSE_FACTOR.saturating_pow(self.unexpected_failures);
        has_clearly_more || (free_bytes >= self.needed_bytes && waited >= pause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;
    const DAY: Duration = Duration::from_secs(86_400);

    fn after_failure(free_bytes: u64, needed_bytes: u64) -> SpaceWait {
        let mut wait = SpaceWait::default();
        wait.record_failure(free_bytes, needed_bytes);
        wait
    }

    #[test]
    fn ends_with_the_needed_space() {
        let wait = after_failure(100 * MIB, 110 * MIB);
        assert!(!wait.is_over(109 * MIB, DAY));
        assert!(wait.is_over(110 * MIB, PAUSE_MIN));
    }

    #[test]
    fn ends_if_the_disk_was_full_only_during_the_transfer() {
        let wait = after_failure(900 * MIB, 110 * MIB);
        assert!(wait.is_over(800 * MIB, Duration::from_secs(10)));
    }

    #[test]
    fn copy_that_may_compress_is_tried_once_with_more_space() {
        let mut wait = after_failure(100 * MIB, 900 * MIB);
        assert!(wait.is_over(200 * MIB, Duration::ZERO));
        wait.record_failure(200 * MIB, 900 * MIB);
        wait.record_failure(10 * MIB, 900 * MIB);
        assert!(!wait.is_over(200 * MIB, DAY));
    }

    #[test]
    fn wrong_estimate_causes_few_attempts() {
        let mut wait = after_failure(120 * MIB, 110 * MIB);
        let mut failed_at_s = 0;
        for now_s in 0..DAY.as_secs() {
            if wait.is_over(120 * MIB, Duration::from_secs(now_s - failed_at_s)) {
                wait.record_failure(120 * MIB, 110 * MIB);
                failed_at_s = now_s;
            }
        }
        assert_eq!(wait.unexpected_failures, 8);
        assert!(wait.is_over(200 * MIB, Duration::ZERO));
    }
}
