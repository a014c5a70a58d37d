//! Checks that a trash of very many tiny entries never makes a camera wait (rule 22 in `docs/internals/safety.md`),
//! under seeded random trashes: sensor readings that were replaced quickly or slowly, among larger values.
//!
//! Here each write of the leader takes time, in which the camera goes on. Purging a tiny entry frees no space, because
//! the real store frees that only with a later compaction.

use std::time::Duration;

use replica::{
    Condition, Key, LEVEL, Metadata, Operation, Value,
    state::{self, BucketRules, Trash, WhenFull},
};

use super::{
    cluster::{Cluster, voter},
    random::Random,
    stores::{RealStore, Store},
};
use crate::space::{
    disk::planted::{Bug, PLANTED},
    retention::host::Report,
};

const SEEDS: u64 = 4;
const READINGS: u64 = 10_000;
const SENSORS: u64 = 20;
const CARD_BYTES: u64 = 20_000_000;
const LOW_MARK_BYTES: u64 = 4_000_000;
/// The size of the picture that the camera sends each second.
const PICTURE_BYTES: u64 = 200_000;
const PICTURES: u64 = 500;
const WRITE_TIME: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Violation {
    /// The card was too full for a picture.
    CameraRefused,
    /// A deleted photograph or a reading's long-lived version was purged, although pictures could be evicted.
    TrashLost,
    /// The short-lived readings are not purged beside the evictions.
    BacklogStays,
}

struct World {
    cluster: Cluster<RealStore>,
    /// The size of the values and blobs on the card, including those that are not collected yet.
    used_bytes: u64,
    reclaimed_index: u64,
}

impl World {
    /// Returns a board with an empty bucket for a camera, and trashes of readings and of one photograph.
    fn new(seed: u64) -> World {
        let mut store = RealStore::at_level(LEVEL);
        store.create_bucket(
            "cams",
            BucketRules { when_full: WhenFull::DeleteOldest, ..BucketRules::default() },
            true,
        );
        ["photos", "sensors"]
            .into_iter()
            .for_each(|name| store.create_bucket(name, BucketRules::default(), true));
        let mut world =
            World { cluster: Cluster::new(store, 1, LOW_MARK_BYTES), used_bytes: 0, reclaimed_index: 0 };
        world.cluster.write_time = WRITE_TIME;

        world.put_blob("photos/deleted");
        let key = Key::new("photos/deleted").unwrap();
        world.cluster.store.apply(Operation::Delete { key, condition: Condition::Always });

        // In every second run, the first readings were replaced so slowly that none is short-lived.
        let slow_readings = if seed.is_multiple_of(2) { 0 } else { READINGS / 4 };
        let mut random = Random::new(seed);
        for number in 0..READINGS {
            world.cluster.store.wall_time.ms += if number < slow_readings { 3_600_000 } else { 1 };
            let size = if random.below(200) == 0 { 2_000 } else { random.below(100) };
            world.put(&format!("sensors/{}", random.below(SENSORS)), Value::Inline(vec![7; size as usize]));
        }
        world.used_bytes = world.cluster.store.stored_bytes();
        world
    }

    fn put(&mut self, name: &str, value: Value) {
        let metadata = Metadata::written(self.cluster.store.wall_time);
        let key = Key::new(name).unwrap();
        self.cluster.store.apply(Operation::Store {
            key,
            value,
            condition: Condition::Always,
            metadata,
            in_bucket: true,
        });
    }

    fn put_blob(&mut self, name: &str) {
        self.put(name, Value::Blob { hash: blake3::hash(name.as_bytes()).into(), size: PICTURE_BYTES });
        self.used_bytes += PICTURE_BYTES;
        self.cluster.stored_blobs.picture_bytes += PICTURE_BYTES;
    }

    fn trash(&self, name: &str) -> Trash {
        state::trash(&self.cluster.store.state, name).unwrap().unwrap()
    }

    /// Runs one pass of the leader, a second after the last, and collects the garbage if it asks for that.
    fn run_pass(&mut self) {
        let report = Report {
            spare_bytes: CARD_BYTES as i64 - self.used_bytes as i64,
            reclaimed_index: self.reclaimed_index,
            ..Report::default()
        };
        if self.cluster.run_pass(Duration::from_secs(1), &[voter(report)], |_, _, _| {}).collects {
            self.used_bytes = self.cluster.store.stored_bytes();
            self.reclaimed_index = self.cluster.store.applied();
        }
    }
}

fn run(seed: u64) -> Result<(), Violation> {
    let mut world = World::new(seed);
    let start = world.cluster.now;
    for number in 0..PICTURES {
        while (world.cluster.now - start).as_secs() < number {
            world.run_pass();
        }
        if world.used_bytes > CARD_BYTES {
            return Err(Violation::CameraRefused);
        }
        world.put_blob(&format!("cams/{number}"));
    }

    if world.trash("photos").entries == 0 || world.trash("sensors").purged.is_some() {
        return Err(Violation::TrashLost);
    }
    if world.trash("sensors").entries > READINGS / 3 { Err(Violation::BacklogStays) } else { Ok(()) }
}

#[test]
fn the_camera_goes_on_while_tiny_entries_are_purged() {
    for seed in 0..SEEDS {
        assert_eq!(run(seed), Ok(()), "seed {seed}");
    }
}

#[test]
fn planted_bug_is_found() {
    PLANTED.set(Some(Bug::TinyEntriesCount));
    assert_eq!(run(0), Err(Violation::CameraRefused));
}
