//! What the cameras' shares cost, and how they meet `--keep` and the trash.

use replica::LEVEL;

use super::*;
use crate::space::retention::{deletion::DELETED_MAX, order::SKIPPED_MAX, properties::stores::add_camera};

const MAX_BYTES: u64 = 1_000_000;
const CLIP_BYTES: usize = 50_000;

impl Scenario {
    /// Returns a full bucket with a trash, in which eviction has passed `pictures` tiny pictures of the door.
    fn with_quiet_door(pictures: usize, keep_s: Option<u64>) -> Scenario {
        let mut scenario = Scenario::begin();
        scenario.run(Operation::Level(LEVEL));
        scenario.make_with_trash("cams", BucketRules { keep_s, ..delete_oldest(Some(MAX_BYTES)) }, DAY_S);
        ["door", "garden"].into_iter().for_each(|name| scenario.run(add_camera(name, 0)));
        scenario.run_pass(0);

        (0..pictures).for_each(|number| scenario.write(&format!("cams/door/{number}.jpg"), 10, 0));
        scenario.film_garden(30);
        assert_eq!(scenario.door_pictures(), pictures);
        scenario
    }

    /// Stores clips of the garden, each followed by a pass of the leader.
    fn film_garden(&mut self, clips: usize) {
        for _ in 0..clips {
            self.write(&format!("cams/garden/{}.jpg", self.state.applied().unwrap().index), CLIP_BYTES, 0);
            self.run_pass(0);
        }
    }

    fn door_pictures(&self) -> usize {
        self.names().iter().filter(|name| name.starts_with("cams/door/")).count()
    }

    /// Returns how many scans of the state it takes to store and evict five clips.
    fn scans_for_clips(&mut self) -> u64 {
        let before = self.state.scans.load(Ordering::Relaxed);
        self.film_garden(5);
        (self.state.scans.load(Ordering::Relaxed) - before) as u64
    }
}

#[test]
fn protected_files_cost_each_leader_one_scan() {
    let pictures = 3 * SKIPPED_MAX;
    let scans_of_few = Scenario::with_quiet_door(1, None).scans_for_clips();
    let one_scan = (pictures / DELETED_MAX) as u64;

    let mut scenario = Scenario::with_quiet_door(pictures, None);
    assert!(scenario.scans_for_clips() < scans_of_few + one_scan / 2);
    scenario.restart(1);
    assert!(scenario.scans_for_clips() > scans_of_few + one_scan / 2, "a new leader knows no position");
    assert!(scenario.scans_for_clips() < scans_of_few + one_scan / 2);
    assert_eq!(scenario.door_pictures(), pictures);
}

#[test]
fn a_share_does_not_outlast_keep() {
    let mut scenario = Scenario::with_quiet_door(3, Some(HOUR_S));
    scenario.pass(2 * HOUR_S);
    assert_eq!(scenario.door_pictures(), 0);
}

#[test]
fn deleted_pictures_of_a_share_stay_for_an_hour_and_hold_up_no_others() {
    let pictures = 2 * DELETED_MAX + 1;
    let mut scenario = Scenario::with_quiet_door(pictures, None);
    scenario.write("cams/notes.txt", 10, 0);
    scenario.delete("cams/notes.txt");
    (0..pictures).for_each(|number| scenario.delete(&format!("cams/door/{number}.jpg")));

    scenario.film_garden(30);
    scenario.run_pass(CLIP_BYTES as u64);
    scenario.pass(HOUR_S - PASS_PERIOD_S);
    assert_eq!(scenario.trashed().len(), pictures, "only the note is purged");

    scenario.pass(3 * HOUR_S);
    assert!(scenario.trashed().is_empty());
}
