//! When entries leave a trash, and in which order for space.

use std::collections::BTreeSet;

use replica::state::TrashEntry;

use super::*;

pub const MB: u64 = 1_000_000;

impl Scenario {
    /// Creates a bucket with a trash. The rules are set before the trash, so they count as an admin's.
    pub(super) fn make_with_trash(&self, name: &str, rules: BucketRules, keep_s: u64) {
        self.make(name);
        self.set_rules(name, rules);
        self.run(Operation::Bucket(BucketChange::SetTrash { name: name.into(), keep_s, may_shorten: true }));
    }

    /// Stores a blob of 1 MB. Keys that are written with the same `number` share their content.
    pub(super) fn write_blob(&self, name: &str, number: u8) {
        let key = Key::new(name).unwrap();
        let value = Value::Blob { hash: [number; 32], size: MB };
        self.run(Operation::Put { key, value, condition: Condition::Always, expires: None });
    }

    pub(super) fn delete(&self, name: &str) {
        self.run(Operation::Delete { key: Key::new(name).unwrap(), condition: Condition::Always });
    }

    pub(super) fn entries(&self) -> Vec<TrashEntry> {
        state::trash_entries(&self.state, b"", None, usize::MAX, usize::MAX).unwrap()
    }

    /// Returns the key of each trash entry.
    pub(super) fn trashed(&self) -> Vec<String> {
        self.entries().into_iter().map(|entry| String::from_utf8(entry.key).unwrap()).collect()
    }

    fn blob_bytes(&self) -> u64 {
        state::blobs(&self.state, None, usize::MAX).unwrap().iter().map(|blob| blob.size).sum()
    }

    /// Returns whether the trash `name` has recorded an early purge, which raises the alert `trash-purged`.
    pub(super) fn has_alert(&self, name: &str) -> bool {
        state::trash(&self.state, name).unwrap().unwrap().purged.is_some()
    }
}

#[test]
fn entry_stays_for_its_time_across_restarts_and_without_its_bucket() {
    let mut scenario = Scenario::begin();
    scenario.make_with_trash("photos", BucketRules::default(), DAY_S);
    scenario.write("photos/a", 10, 0);
    scenario.pass(2 * DAY_S);
    scenario.delete("photos/a");
    scenario.run(Operation::Bucket(BucketChange::Remove { name: "photos".into() }));

    scenario.pass(HOUR_S);
    scenario.restart(30 * DAY_S);
    scenario.pass(23 * HOUR_S - PASS_PERIOD_S);
    assert_eq!(scenario.trashed(), ["photos/a"]);

    scenario.pass(5 * HOUR_S);
    assert!(scenario.trashed().is_empty() && !scenario.has_alert("photos"));
}

#[test]
fn only_an_admins_keep_limits_the_trash() {
    let mut scenario = Scenario::begin();
    scenario.make_with_trash("cams", keep(4 * HOUR_S), DAY_S);
    scenario.make_with_trash("photos", BucketRules::default(), DAY_S);
    scenario.run_pass(0);
    ["cams/a", "cams/b", "photos/a"].into_iter().for_each(|name| scenario.write(name, 10, 0));

    // These commands are not an admin's.
    scenario.set_rules("photos", keep(1));
    scenario.pass(3 * HOUR_S);
    scenario.delete("cams/b");
    scenario.pass(HOUR_S / 2);
    assert_eq!(scenario.trashed(), ["cams/b", "photos/a"]);

    scenario.pass(20 * HOUR_S);
    assert_eq!((scenario.trashed(), scenario.names()), (vec!["photos/a".into()], vec![]));
}

#[test]
fn restored_value_is_evicted_in_its_old_turn() {
    let mut scenario = Scenario::begin();
    scenario.make_with_trash("cams", BucketRules { keep_s: Some(DAY_S), ..delete_oldest(None) }, DAY_S);
    (0..4).for_each(|number| scenario.write_blob(&format!("cams/{number}"), number));
    scenario.delete("cams/0");
    scenario.pass(HOUR_S);

    let id = scenario.entries()[0].id;
    let key = Key::new("cams/0").unwrap();
    scenario.run(Operation::Undelete { id, key, condition: Condition::Absent });

    scenario.run_pass(MB);
    assert_eq!(scenario.names(), ["cams/1", "cams/2", "cams/3"]);
    assert_eq!(scenario.blob_bytes(), 3 * MB, "its entry goes with it");
}

#[test]
fn cameras_lose_entries_and_values_by_age_before_another_trash_loses_any() {
    let mut scenario = Scenario::begin();
    scenario.make_with_trash("photos", BucketRules::default(), DAY_S);
    scenario.make_with_trash("cams", delete_oldest(None), DAY_S);
    scenario.write_blob("photos/a", 9);
    (0..5).for_each(|number| scenario.write_blob(&format!("cams/{number}"), number));
    ["photos/a", "cams/3", "cams/0"].into_iter().for_each(|name| scenario.delete(name));

    scenario.run_pass(2 * MB);
    assert_eq!(scenario.names(), ["cams/2", "cams/4"]);
    assert_eq!(scenario.trashed(), ["cams/3", "photos/a"]);

    scenario.run_pass(2 * MB);
    assert_eq!((scenario.trashed(), scenario.has_alert("photos")), (vec!["photos/a".into()], false));

    scenario.run_pass(MB);
    assert_eq!((scenario.names(), scenario.trashed()), (vec!["cams/4".into()], vec![]));
    assert!(scenario.has_alert("photos") && !scenario.has_alert("cams"));
}

#[test]
fn purge_for_space_frees_what_is_wanted_and_takes_earliest_versions_last() {
    let mut purged_earliest = 0;
    for seed in 0..60_u64 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut scenario = Scenario::begin();
        ["docs", "photos"]
            .into_iter()
            .for_each(|name| scenario.make_with_trash(name, BucketRules::default(), DAY_S));
        for _ in 0..random.u64(..80) {
            let name = format!("{}/{}", ["docs", "photos"][random.usize(..2)], random.u64(..6));
            // Few contents, so that keys and entries share blobs.
            if random.u64(..4) == 0 {
                scenario.delete(&name)
            } else {
                scenario.write_blob(&name, random.u8(..30))
            }
        }

        let keys = BTreeSet::from_iter(scenario.trashed());
        let names = scenario.names();
        let bytes = scenario.blob_bytes();
        let wanted = random.u64(1..=20) * MB;
        scenario.run_pass(wanted);

        let left = scenario.trashed();
        let freed = bytes - scenario.blob_bytes();
        let is_exhausted = scenario.view().held.trash_bytes == 0;
        assert!(freed == wanted || is_exhausted && freed < wanted, "seed {seed}: {freed} of {wanted}");
        assert_eq!(scenario.names(), names, "seed {seed}");

        let left_keys = BTreeSet::from_iter(left.iter().cloned());
        if left_keys != keys {
            purged_earliest += 1;
            let live = state::heads(&scenario.state, b"", b"", usize::MAX, usize::MAX).unwrap();
            for pair in scenario.entries().windows(2).filter(|pair| pair[0].key == pair[1].key) {
                let frees_nothing = live.iter().any(|(_, head)| head.hash() == pair[1].head.hash());
                assert!(frees_nothing, "seed {seed}: a later version has outlived an earliest one");
            }
        }
    }

    assert!((10..50).contains(&purged_earliest), "{purged_earliest}");
}

#[test]
fn tiny_entries_do_not_hold_up_the_indexing_of_pictures() {
    let mut scenario = Scenario::begin();
    scenario.now_s = 1;
    scenario.make_with_trash("sensors", BucketRules::default(), DAY_S);
    (0..2_500).for_each(|_| scenario.write("sensors/1", 10, 1));
    scenario.make("cams");
    (0..3).for_each(|number| scenario.write_blob(&format!("cams/{number}"), number));
    scenario.set_rules("cams", delete_oldest(None));

    let first_eviction = scenario.run_pass(MB).iter().position(|choice| choice.evicted_bytes > 0);
    assert!(first_eviction.is_some_and(|choices| choices < 5), "{first_eviction:?}");
}
