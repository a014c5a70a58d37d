//! How much evictable buckets keep, whatever fills the disks: half of their peak size.
//!
//! Every node tracks the peak, takes it over from the leader and saves it in the file `retention`. So neither a new
//! leader, a restart nor a replaced board allows another half to be evicted. The peak falls by what users delete,
//! and is capped at the sum of the buckets' size limits.
//!
//! No more is protected than the buckets hold. So each value that they accept at the limit allows as many bytes to
//! be evicted, and no more.

use std::{fs::File, os::unix::fs::FileExt as _, path::Path};

use replica::state::Bucket;

use super::{
    choice::{giving, held_by_giving, taken_in},
    planted::{Bug, is_planted},
};

const FILE: &str = "retention";
/// A change counts once it reaches 1/n of the peak. Smaller ones would wear the card, and files that are
/// overwritten all day would lower the peak bit by bit.
const STEP_DIVISOR: u64 = 16;

#[derive(Clone, Copy, Debug, Default)]
pub struct Peak {
    bytes: u64,
    /// The highest [`taken_in`] since the peak was last lowered.
    taken_in: u64,
    saved_bytes: u64,
}

impl Peak {
    pub fn resumed(bytes: u64) -> Peak {
        Peak { bytes, taken_in: 0, saved_bytes: bytes }
    }

    /// Without a readable file, the peak starts at what the buckets hold.
    pub fn load(data_dir: &Path) -> Peak {
        let text = std::fs::read_to_string(data_dir.join(FILE)).unwrap_or_default();
        Peak::resumed(text.trim().parse().unwrap_or(0))
    }

    pub fn protected_bytes(&self) -> u64 {
        self.bytes / 2
    }

    /// Continues with what another node protects, or with less after a deletion that lost no data.
    pub fn protect(&mut self, bytes: u64) {
        self.bytes = bytes.saturating_mul(2);
    }

    /// Updates the peak from the buckets' current state. Returns the peak if it has to be saved.
    pub fn observe(&mut self, buckets: &[Bucket]) -> Option<u64> {
        let (held, taken_in) = (held_by_giving(buckets), taken_in(giving(buckets)));
        let deleted_by_users = self.taken_in.saturating_sub(taken_in);
        if deleted_by_users == 0 || deleted_by_users >= self.bytes / STEP_DIVISOR {
            self.bytes = self.bytes.saturating_sub(deleted_by_users);
            self.taken_in = taken_in;
        }
        let allowed = giving(buckets).map(|bucket| bucket.rules.max_bytes.unwrap_or(u64::MAX));
        self.bytes = self.bytes.min(allowed.fold(0, u64::saturating_add)).max(held);
        if !is_planted(Bug::ProtectsMoreThanHeld) {
            self.bytes = self.bytes.min(held.saturating_mul(2));
        }
        if is_planted(Bug::PeakFollowsDeletions) {
            self.bytes = held;
        }
        let has_changed = self.bytes.abs_diff(self.saved_bytes) > self.bytes / STEP_DIVISOR;
        (has_changed && !is_planted(Bug::PeakNotSaved)).then(|| {
            self.saved_bytes = self.bytes;
            self.bytes
        })
    }
}

/// Overwrites the file in place, which also works on a full disk.
pub fn save(data_dir: &Path, bytes: u64) -> std::io::Result<()> {
    let file = File::options().create(true).truncate(false).write(true).open(data_dir.join(FILE))?;
    file.write_all_at(format!("{bytes:020}\n").as_bytes(), 0)
}

#[cfg(test)]
mod tests {
    use replica::state::{BucketRules, BucketUsage, WhenFull};

    use super::*;

    fn protected(peak: &mut Peak, bytes: u64, retired_bytes: u64, max_bytes: Option<u64>) -> u64 {
        peak.observe(&[Bucket {
            name: "cams".into(),
            made: Default::default(),
            rules: BucketRules { max_bytes, when_full: WhenFull::DeleteOldest, keep_s: None },
            usage: Some(BucketUsage { bytes, retired_bytes, ..BucketUsage::default() }),
            is_being_listed: false,
            trash: None,
        }]);
        peak.protected_bytes()
    }

    #[test]
    fn only_users_lower_the_peak() {
        let peak = &mut Peak::default();
        assert_eq!(protected(peak, 1_000, 0, None), 500);
        assert_eq!(protected(peak, 600, 400, None), 500, "the rule has deleted");
        assert_eq!(protected(peak, 400, 400, None), 400, "a user has deleted");
        assert_eq!(protected(peak, 100, 700, Some(100)), 50, "a user has lowered the size");
    }

    #[test]
    fn new_values_can_replace_old_ones_after_most_have_expired() {
        let peak = &mut Peak::resumed(1_000);
        assert_eq!(protected(peak, 100, 900, None), 100);
        assert_eq!(protected(peak, 130, 900, None), 100);
    }

    #[test]
    fn overwrites_do_not_lower_the_peak() {
        let peak = &mut Peak::resumed(1_000);
        for round in 0..1_000 {
            assert_eq!(protected(peak, 600 + round % 2 * 10, 400, None), 500);
        }
    }
}
