//! Histories that are too unlikely to arise at random. In each, one step of the task saves pictures that a
//! planted bug loses.

use std::time::Duration;

use replica::{
    Condition, Key, LEVEL, Metadata, Operation, Value,
    state::{BucketRules, WhenFull},
};

use super::{
    cluster::{Cluster, WriteOutcome, voter},
    stores::{RealStore, Store},
};
use crate::space::disk::planted::{Bug, PLANTED};
use crate::space::retention::{host::Report, order::SKIPPED_MAX, planner::margin};

const PICTURES: u64 = 100;
const FILE_BYTES: u64 = 100_000;
const LOW_MARK_BYTES: u64 = 40 * FILE_BYTES;

impl Cluster<RealStore> {
    /// Stores a file with new contents.
    fn put(&mut self, name: &str) {
        let key = Key::new(name).unwrap();
        let hash = blake3::hash(&self.store.applied().to_le_bytes()).into();
        let value = Value::Blob { hash, size: FILE_BYTES };
        let metadata = Metadata::written(self.store.wall_time);
        let condition = Condition::Always;
        self.store.apply(Operation::Store { key, value, condition, metadata, in_bucket: true });
        self.stored_blobs.picture_bytes += FILE_BYTES;
    }

    /// Runs passes, before each of which every disk has reclaimed all deletions and has this spare space.
    fn run_with_spare(&mut self, spare_bytes: u64, passes: usize) {
        for _ in 0..passes {
            let reclaimed_index = self.store.applied();
            let space = Report { spare_bytes: spare_bytes as i64, reclaimed_index, ..Report::default() };
            self.run_pass(Duration::from_secs(1), &vec![voter(space); 3], |_, _, _| {});
        }
    }

    /// Lets other files take all the space that is freed, until eviction stops.
    fn evict_to_limit(&mut self) {
        self.run_with_spare(1, 5);
    }
}

/// Asserts that `history` leaves `expected` of the `PICTURES` on three boards, and fewer with `bug`.
fn assert_keeps(expected: u64, bug: Bug, history: fn(&mut Cluster<RealStore>)) {
    let kept_pictures = || {
        let mut cluster = Cluster::new(RealStore::at_level(LEVEL), 3, LOW_MARK_BYTES);
        let rules = BucketRules { when_full: WhenFull::DeleteOldest, ..BucketRules::default() };
        cluster.store.create_bucket("cams", rules, true);
        cluster.store.create_bucket("album", BucketRules::default(), true);
        (0..PICTURES).for_each(|number| cluster.put(&format!("cams/{number}")));
        history(&mut cluster);
        cluster.store.view().held.file_bytes / FILE_BYTES
    };

    assert_eq!(kept_pictures(), expected);
    PLANTED.set(Some(bug));
    assert!(kept_pictures() < expected, "{bug:?} is not found");
}

#[test]
fn a_new_board_that_leads_at_once_evicts_no_second_half() {
    assert_keeps(PICTURES / 2, Bug::LeaderAdoptsNoPeak, |cluster| {
        cluster.evict_to_limit();
        cluster.replace(1);
        cluster.leader_index = 1;
        cluster.evict_to_limit();
    });
}

#[test]
fn the_peak_outlives_all_boards_that_have_seen_it() {
    assert_keeps(PICTURES / 2, Bug::FollowerAdoptsNoPeak, |cluster| {
        for follower in [1, 2] {
            cluster.evict_to_limit();
            cluster.replace(follower);
        }
        cluster.evict_to_limit();

        cluster.replace(0);
        cluster.restart_all();
        cluster.leader_index = 1;
        cluster.evict_to_limit();
    });
}

#[test]
fn no_picture_is_evicted_ahead_for_frames_that_replace_each_other() {
    assert_keeps(PICTURES, Bug::TargetNotLowered, |cluster| {
        let capacity_bytes = (PICTURES + 20) * FILE_BYTES + margin(LOW_MARK_BYTES);
        for _ in 0..60 {
            cluster.run_with_spare(capacity_bytes - cluster.store.stored_bytes(), 1);
            cluster.put("album/snapshot");
        }
    });
}

#[test]
fn old_frames_still_go_before_pictures_after_their_purge_has_failed() {
    assert_keeps(PICTURES, Bug::ChooserKeptAfterFailure, |cluster| {
        // The chooser remembers its position only behind many entries that it has skipped.
        for _ in 0..SKIPPED_MAX * 3 / 4 {
            cluster.put("album/diary");
            cluster.store.wall_time.ms += 2 * 3_600_000;
        }
        (0..12).for_each(|_| cluster.put("album/snapshot"));

        let stored_bytes = cluster.store.stored_bytes();
        cluster.next_write = WriteOutcome::Refused;
        cluster.run_with_spare(margin(LOW_MARK_BYTES) - 5 * FILE_BYTES, 2);
        assert!(cluster.store.stored_bytes() <= stored_bytes - 5 * FILE_BYTES);
    });
}
