//! Tracks the peak size of the buckets with `delete-oldest`. Half of it is their *limit*, which is protected
//! from eviction whatever fills the disks.
//!
//! Every node tracks the peak, takes it over from the leader and saves it in the file `retention`. So neither
//! a new leader, a restart nor a replaced board allows another half to be evicted. The peak falls by what
//! users delete, rises again if they restore it, and is capped at the sum of the buckets' size limits.
//!
//! No more is protected than the buckets hold, so at the limit new values can replace old ones. The exception
//! is the *overshoot*: the last file is evicted whole, and the limit stays where it was until new files have
//! made up for that.

use std::{fs::File, os::unix::fs::FileExt as _, path::Path};

use super::{
    buckets::{evicting_buckets, net_bytes_written},
    view::StateView,
};
use crate::space::disk::planted::{Bug, is_planted};

const FILE: &str = "retention";
/// A change counts once it reaches 1/n of the peak. Smaller ones would wear the card, and files that are
/// overwritten all day would lower the peak bit by bit.
const STEP_DIVISOR: u64 = 16;

/// The most that the evicting buckets have held together, adjusted as the module describes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Peak {
    bytes: u64,
    /// How far evictions have taken the buckets below the limit.
    overshoot_bytes: u64,
    /// The peak before the deletions that a trash can still undo; 0 if there are none.
    former_bytes: u64,
    /// The reading with the highest [`net_bytes_written`] since the peak was last lowered.
    highest: Reading,
    /// The previous reading, by which restores are noticed.
    last: Option<Reading>,
    saved: SavedPeak,
}

/// The totals of the buckets with `delete-oldest` at one time.
#[derive(Clone, Copy, Debug, Default)]
struct Reading {
    held_bytes: u64,
    net_written_bytes: u64,
    restores: u64,
    trashed_files: u64,
}

impl Reading {
    fn of(view: &StateView) -> Reading {
        let trashes = || evicting_buckets(&view.buckets).filter_map(|bucket| bucket.trash.as_ref());
        Reading {
            held_bytes: view.held.file_bytes,
            net_written_bytes: net_bytes_written(evicting_buckets(&view.buckets)),
            restores: trashes().map(|trash| trash.restores).sum(),
            trashed_files: trashes().map(|trash| trash.files).sum(),
        }
    }
}

/// The contents of the file `retention`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SavedPeak {
    bytes: u64,
    /// An upper bound of the overshoot, which shrinks with every new file without being saved again.
    overshoot_bytes: u64,
    former_bytes: u64,
}

impl Peak {
    pub fn resumed(saved: SavedPeak) -> Peak {
        let SavedPeak { bytes, overshoot_bytes, former_bytes } = saved;
        Peak { bytes, overshoot_bytes, former_bytes, saved, ..Peak::default() }
    }

    /// Loads the saved peak. Without a readable file, the peak starts at the buckets' current size.
    pub fn load(data_dir: &Path) -> Peak {
        let text = std::fs::read_to_string(data_dir.join(FILE)).unwrap_or_default();
        let mut numbers = text.split_whitespace().map_while(|number| number.parse().ok());
        let bytes = numbers.next().unwrap_or(0);
        let overshoot_bytes = numbers.next().unwrap_or(0);
        let former_bytes = numbers.next().unwrap_or(0);
        Peak::resumed(SavedPeak { bytes, overshoot_bytes, former_bytes })
    }

    pub fn overshoot_bytes(&self) -> u64 {
        self.overshoot_bytes
    }

    /// Returns the limit. While the buckets' size is an estimate, half of that is protected too, but is not
    /// remembered.
    pub fn protected_bytes(&self, view: &StateView) -> u64 {
        self.bytes.max(view.held.file_bytes) / 2
    }

    /// Returns the limit without regard to estimates. Other nodes adopt this figure.
    pub fn persistent_limit_bytes(&self) -> u64 {
        self.bytes / 2
    }

    /// Replaces the limit and the overshoot with those of another node.
    pub fn adopt_limit(&mut self, bytes: u64, overshoot_bytes: u64) {
        self.bytes = bytes.saturating_mul(2);
        self.overshoot_bytes = overshoot_bytes;
    }

    /// Records an eviction for space, so that it cannot lower the limit. Call this before the next
    /// [`Peak::observe`], which trims the overshoot to the part below the limit.
    pub fn record_eviction(&mut self, bytes: u64) {
        if !is_planted(Bug::OvershootForgotten) {
            self.overshoot_bytes += bytes;
        }
    }

    /// Updates the peak from `view`, unless that is an estimate. Returns the new contents of the file if the
    /// change is worth saving.
    pub fn observe(&mut self, view: &StateView) -> Option<SavedPeak> {
        if view.is_estimate {
            return None;
        }

        self.apply_user_changes(Reading::of(view));
        let held = view.held.file_bytes;
        let max_sizes =
            evicting_buckets(&view.buckets).map(|bucket| bucket.rules.max_bytes.unwrap_or(u64::MAX));
        let ceiling_bytes = max_sizes.fold(0, u64::saturating_add);
        self.bytes = self.bytes.min(ceiling_bytes).max(held);
        if !is_planted(Bug::ProtectsMoreThanHeld) {
            self.bytes = self.bytes.min(held.saturating_add(self.overshoot_bytes).saturating_mul(2));
        }
        if is_planted(Bug::PeakFollowsDeletions) {
            self.bytes = held;
        }
        self.overshoot_bytes = self.overshoot_bytes.min(self.persistent_limit_bytes().saturating_sub(held));

        let has_changed = self.bytes.abs_diff(self.saved.bytes) > self.bytes / STEP_DIVISOR
            || self.overshoot_bytes > self.saved.overshoot_bytes;
        if !has_changed || is_planted(Bug::PeakNotSaved) {
            return None;
        }
        self.saved = SavedPeak {
            bytes: self.bytes,
            overshoot_bytes: self.overshoot_bytes,
            former_bytes: self.former_bytes,
        };
        Some(self.saved)
    }

    /// Lowers the peak by the bytes that users have deleted, and raises it again for those that they have
    /// restored.
    fn apply_user_changes(&mut self, now: Reading) {
        if let Some(last) = self.last.replace(now).filter(|last| last.restores != now.restores) {
            // At the limit, each deleted byte has lowered the peak by two.
            let regained_bytes = 2 * now.held_bytes.saturating_sub(last.held_bytes);
            self.bytes += regained_bytes.min(self.former_bytes.saturating_sub(self.bytes));
        }
        self.former_bytes = if now.trashed_files > 0 { self.former_bytes.max(self.bytes) } else { 0 };

        let deleted_bytes = self.highest.net_written_bytes.saturating_sub(now.net_written_bytes);
        if deleted_bytes == 0 || deleted_bytes >= self.bytes / STEP_DIVISOR {
            // Deleting a file whose copy stays, as a move by an S3 client does, takes nothing from the
            // buckets.
            let lost_bytes = deleted_bytes.min(self.highest.held_bytes.saturating_sub(now.held_bytes));
            self.bytes = self.bytes.saturating_sub(lost_bytes);
            self.highest = now;
        }
    }
}

/// Saves the peak by overwriting its file in place, which also works on a full disk.
pub fn save(data_dir: &Path, saved: SavedPeak) -> std::io::Result<()> {
    // Earlier versions read the file as long as its second line is blank.
    let SavedPeak { bytes, overshoot_bytes, former_bytes } = saved;
    let needs_second_line = overshoot_bytes > 0 || former_bytes > bytes;
    let second_line =
        if needs_second_line { format!("{overshoot_bytes} {former_bytes}") } else { String::new() };

    let file = File::options().create(true).truncate(false).write(true).open(data_dir.join(FILE))?;
    file.write_all_at(format!("{bytes:020}\n{second_line:41}\n").as_bytes(), 0)
}

#[cfg(test)]
mod tests {
    use replica::state::{Bucket, BucketRules, BucketUsage, WhenFull};

    use super::*;
    use crate::space::retention::account::StoredBytes;

    const PEAK: SavedPeak = SavedPeak { bytes: 1_000, overshoot_bytes: 0, former_bytes: 0 };

    /// Lets `peak` observe one bucket with this usage and maximum size, and returns the limit.
    fn limit_after(peak: &mut Peak, bytes: u64, retired_bytes: u64, max_bytes: Option<u64>) -> u64 {
        let buckets = vec![Bucket {
            name: "cams".into(),
            made: Default::default(),
            rules: BucketRules { max_bytes, when_full: WhenFull::DeleteOldest, keep_s: None },
            usage: Some(BucketUsage { bytes, retired_bytes, ..BucketUsage::default() }),
            is_being_indexed: false,
            evicted_through: 0,
            trash: None,
        }];
        let view = StateView { held: StoredBytes::nominal(&buckets, &[]), buckets, ..StateView::default() };

        peak.observe(&view);
        peak.protected_bytes(&view)
    }

    #[test]
    fn only_users_lower_the_peak() {
        let peak = &mut Peak::default();
        assert_eq!(limit_after(peak, 1_000, 0, None), 500);
        assert_eq!(limit_after(peak, 600, 400, None), 500, "the rule has deleted");
        assert_eq!(limit_after(peak, 400, 400, None), 400, "a user has deleted");
        assert_eq!(limit_after(peak, 100, 700, Some(100)), 50, "a user has lowered the size");
    }

    #[test]
    fn new_values_can_replace_old_ones_after_most_have_expired() {
        let peak = &mut Peak::resumed(PEAK);
        assert_eq!(limit_after(peak, 100, 900, None), 100);
        assert_eq!(limit_after(peak, 130, 900, None), 100);
    }

    #[test]
    fn a_file_that_crosses_the_limit_does_not_lower_it_even_after_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(FILE), "00000000000000001000\n").unwrap();
        let peak = &mut Peak::load(dir.path());
        assert_eq!(limit_after(peak, 510, 490, None), 500);
        peak.record_eviction(300);
        assert_eq!(limit_after(peak, 210, 790, None), 500);
        save(dir.path(), peak.saved).unwrap();

        let peak = &mut Peak::load(dir.path());
        assert_eq!(limit_after(peak, 300, 790, None), 500);
        assert_eq!(limit_after(peak, 500, 790, None), 500);
        assert_eq!(limit_after(peak, 400, 890, None), 400, "these have expired");
    }

    #[test]
    fn a_restore_gives_back_what_the_deletion_took_and_deleting_copies_takes_nothing() {
        let mut peak = Peak::resumed(PEAK);
        for (held_bytes, net_written_bytes, restores, trashed_files, expected) in [
            (800, 800, 0, 0, 1_000),
            (400, 400, 0, 4, 600),
            (800, 800, 4, 0, 1_000),
            (800, 1_600, 4, 0, 1_000),
            (800, 800, 4, 8, 1_000),
        ] {
            peak.apply_user_changes(Reading { held_bytes, net_written_bytes, restores, trashed_files });
            assert_eq!(peak.bytes, expected);
        }
    }

    #[test]
    fn an_adopted_limit_exceeds_the_buckets_only_by_its_overshoot() {
        let peak = &mut Peak::default();
        for (overshoot_bytes, expected) in [(100, 500), (0, 400)] {
            peak.adopt_limit(500, overshoot_bytes);
            assert_eq!(limit_after(peak, 400, 600, None), expected);
        }
    }

    #[test]
    fn overwrites_do_not_lower_the_peak() {
        let peak = &mut Peak::resumed(PEAK);
        for round in 0..1_000 {
            assert_eq!(limit_after(peak, 600 + round % 2 * 10, 400, None), 500);
        }
    }
}
