//! The order of deletion where files and entries share their bytes, and the bounds on finding that out.

use replica::{LEVEL, levels};

use super::{trash::MB, *};
use crate::space::retention::{
    account::{CROWDED_HOLDERS, CROWDED_TOLERANCE_BYTES, UPDATE_HOLDERS_MAX},
    deletion::HOLDERS_MAX,
    order::SKIPPED_MAX,
};

impl Scenario {
    /// Returns a cluster at this feature level with three buckets. `cams` deletes its oldest files. It and
    /// `photos` have a trash, and `plain` has none.
    fn at_level(level: u32) -> Scenario {
        let mut scenario = Scenario::begin();
        scenario.run(Operation::Level(level));
        scenario.make_with_trash("cams", delete_oldest(None), DAY_S);
        scenario.make_with_trash("photos", BucketRules::default(), DAY_S);
        scenario.make("plain");
        scenario.pass(PASS_PERIOD_S);
        scenario
    }

    /// Stores a blob of 1 MB. Keys that are written with the same `number` share their content.
    fn write_content(&self, name: &str, number: usize) {
        let value = Value::Blob { hash: blake3::hash(&number.to_be_bytes()).into(), size: MB };
        self.run(Operation::Put {
            key: Key::new(name).unwrap(),
            value,
            condition: Condition::Always,
            expires: None,
        });
    }

    /// Imitates a move to another bucket: `to` is live, and shares its content with the trash entry of
    /// `from`.
    fn write_moved(&self, from: &str, to: &str, number: usize) {
        self.write_content(from, number);
        self.write_content(to, number);
        self.delete(from);
    }
}

#[test]
fn old_frames_go_before_any_picture_also_from_an_earlier_versions_trash() {
    let mut scenario = Scenario::at_level(levels::TRASH);
    scenario.write_blob("cams/0", 0);
    scenario.write_blob("cams/1", 1);
    for _ in 0..10 {
        scenario.write("photos/snapshot", 60_000, PASS_PERIOD_S);
    }
    scenario.run(Operation::Level(LEVEL));

    scenario.run_pass(7 * 60_000);
    assert_eq!(scenario.names(), ["cams/0", "cams/1", "photos/snapshot"]);

    scenario.run_pass(1);
    assert_eq!(scenario.names(), ["cams/1", "photos/snapshot"]);
    assert_eq!(scenario.trashed().len(), 2, "the earliest and the newest stay");
    assert!(!scenario.has_alert("photos"));
}

#[test]
fn what_an_earlier_version_has_stored_twice_goes_before_any_picture() {
    let mut scenario = Scenario::at_level(levels::TRASH);
    scenario.write_blob("cams/0", 0);
    scenario.write_blob("cams/1", 1);
    for (from, to) in [("photos/a", "photos/kept"), ("photos/b", "photos/deleted")] {
        scenario.write(from, 60_000, PASS_PERIOD_S);
        let revision = scenario.state.applied().unwrap().index;
        let [from, key] = [from, to].map(|name| Key::new(name).unwrap());
        scenario.run(Operation::Move {
            from,
            revision,
            key,
            condition: Condition::Always,
            metadata: Metadata::default(),
        });
    }
    scenario.delete("photos/deleted");
    scenario.run(Operation::Level(LEVEL));

    scenario.run_pass(60_000);
    assert_eq!(scenario.names(), ["cams/0", "cams/1", "photos/kept"]);

    scenario.run_pass(1);
    assert_eq!(scenario.trashed(), ["photos/b", "photos/deleted"]);
    assert!(!scenario.has_alert("photos"));
}

#[test]
fn entry_goes_with_the_last_live_copy_and_raises_the_alert() {
    let mut scenario = Scenario::at_level(LEVEL);
    for number in 0..4 {
        scenario.write_moved(&format!("photos/{number}"), &format!("cams/{number}"), number);
    }
    scenario.write_content("plain/copy", 0);

    scenario.run_pass(MB);
    assert_eq!(scenario.names(), ["cams/2", "cams/3", "plain/copy"]);
    assert_eq!(scenario.trashed(), ["photos/0", "photos/2", "photos/3"]);
    assert!(scenario.has_alert("photos"));
}

#[test]
fn a_buckets_size_purges_no_other_trash() {
    let mut scenario = Scenario::at_level(LEVEL);
    scenario.set_rules("plain", delete_oldest(Some(MB)));
    scenario.write_moved("photos/0", "plain/0", 0);
    scenario.write_content("plain/1", 1);
    scenario.run_pass(0);
    assert_eq!(scenario.names(), ["plain/1"]);
    assert_eq!(scenario.trashed(), ["photos/0"]);
}

#[test]
fn entries_of_files_moved_to_a_bucket_without_a_trash_stay_until_writes_would_stop() {
    let mut scenario = Scenario::at_level(LEVEL);
    scenario.write_moved("photos/0", "plain/0", 0);
    scenario.write_moved("cams/1", "plain/1", 1);
    scenario.write_content("cams/2", 2);
    scenario.write_content("cams/3", 3);
    assert_eq!(scenario.view().held.trash_bytes, 0);
    scenario.run_pass(u64::MAX);
    assert_eq!(scenario.trashed(), ["cams/1", "photos/0"]);

    let urgent = Quota { wanted_bytes: MB, urgent_bytes: 1, ..Quota::default() };
    let view = scenario.view();
    let choice = scenario.chooser.next(&scenario.state, &view, &scenario.clock, urgent).unwrap();
    assert_eq!(choice.unwrap().bytes, view.held.record_bytes);
}

#[test]
fn deleted_file_is_found_behind_a_moved_archive_and_within_it() {
    let mut scenario = Scenario::at_level(LEVEL);
    for number in 1..=2 * SKIPPED_MAX {
        scenario.write_moved(&format!("photos/{number}"), &format!("plain/{number}"), number);
    }
    scenario.write_content("photos/deleted", 0);
    scenario.delete("photos/deleted");

    let purged: Vec<usize> = scenario.run_pass(MB).iter().map(|choice| choice.values).collect();
    assert_eq!(purged, [0, 0, 1]);

    scenario.delete("plain/7");
    scenario.run_pass(MB);
    scenario.run_pass(MB);
    assert_eq!(scenario.view().held.trash_bytes, 0);
    assert_eq!(scenario.trashed().len(), 2 * SKIPPED_MAX - 1);
}

#[test]
fn a_large_store_is_counted_in_steps_and_then_only_where_it_changes() {
    let mut scenario = Scenario::at_level(LEVEL);
    for number in 0..UPDATE_HOLDERS_MAX * 3 / 2 {
        scenario.write_content(&format!("cams/{number}"), number / 3);
    }

    assert!(scenario.view().is_estimate);
    let view = scenario.view();
    assert!(!view.is_estimate);
    assert_eq!(view.held.file_bytes, UPDATE_HOLDERS_MAX as u64 / 2 * MB);

    scenario.write_content("plain/copy", 0);
    scenario.state.scans.store(0, Ordering::Relaxed);
    assert_eq!(scenario.view().held.file_bytes, view.held.file_bytes - MB);
    assert!(scenario.state.scans.load(Ordering::Relaxed) < 10);
}

#[test]
fn one_picture_stored_all_night_counts_once() {
    let mut scenario = Scenario::at_level(LEVEL);
    for number in 0..=CROWDED_HOLDERS.max(HOLDERS_MAX) {
        scenario.write_content(&format!("cams/night/{number}"), 0);
    }
    assert_eq!(scenario.view().held.file_bytes, MB);

    for number in 0..2 * CROWDED_TOLERANCE_BYTES / MB {
        scenario.write_content(&format!("cams/dawn/{number}"), 0);
        assert!(scenario.view().held.file_bytes < MB + CROWDED_TOLERANCE_BYTES);
    }

    scenario.write_content("cams/day/1", 1);
    scenario.write_content("cams/day/2", 2);
    assert_eq!(scenario.run_pass(MB).iter().map(|choice| choice.bytes).sum::<u64>(), MB);
    assert_eq!(scenario.names(), ["cams/day/1", "cams/day/2"]);
}
