//! Checks that each camera keeps its share (rule 22 in `docs/internals/safety.md`), under seeded random histories:
//! a busy camera and quiet ones, files that are no pictures, moves between folders, cameras that are removed and
//! added, new leaders and failed writes. Half of the runs fill the bucket's maximum size, and half the disks.
//!
//! Each deletion is compared with the rule as the manual states it, applied to a plain list of all files.

use std::time::Duration;

use replica::{
    Condition, Key, LEVEL, Metadata, Operation, Value,
    state::{self, BucketRules, CameraChange, WhenFull},
};

use super::{
    cluster::{Cluster, WriteOutcome, voter},
    random::Random,
    stores::{RealStore, Store, add_camera},
};
use crate::space::{
    disk::planted::{Bug, PLANTED},
    retention::host::Report,
};

const SEEDS: u64 = 24;
const STEPS: u64 = 300;
const SPACE_BYTES: u64 = 1_000_000;
const LOW_MARK_BYTES: u64 = 100_000;
const FILE_MAX_BYTES: u64 = 20_000;
const CAMERAS: [&str; 3] = ["door", "cellar", "garden"];
/// The folders that get files, each as often as it is listed. `scans` is no camera.
const FOLDERS: [&str; 12] = [
    "door",
    "door/2027-01-10",
    "cellar/motion",
    "scans",
    "garden",
    "garden",
    "garden",
    "garden",
    "garden",
    "garden",
    "garden",
    "garden",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Violation {
    /// A file within its camera's share was deleted, although another one could go.
    ShareTaken,
    /// A file was deleted while an older one without protection stayed.
    OlderFileLeft,
    /// The bucket stays above its maximum size.
    Overfull,
    /// The bucket's mark is not the latest arrival that was evicted.
    WrongMark,
}

#[derive(Clone)]
struct File {
    key: String,
    arrival: u64,
    revision: u64,
    size: u64,
}

impl File {
    fn is_picture_of(&self, camera: &str) -> bool {
        self.key.starts_with(&format!("cams/{camera}/")) && self.key.ends_with(".jpg")
    }
}

/// The files of `cams` in the order of their arrival, and the rule by which they are evicted.
#[derive(Default)]
struct Model {
    files: Vec<File>,
    cameras: Vec<&'static str>,
    evicted_through: u64,
    /// How often a protected file was skipped.
    skips: usize,
}

impl Model {
    fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.size).sum()
    }

    fn is_protected(&self, file: &File, space_bytes: u64) -> bool {
        self.cameras.iter().filter(|camera| file.is_picture_of(camera)).any(|camera| {
            let own = self.files.iter().filter(|other| other.is_picture_of(camera));
            own.map(|other| other.size).sum::<u64>() < space_bytes / 4 / self.cameras.len() as u64
        })
    }

    /// Evicts as many files as `gone` has, and checks that they are the same ones.
    fn evict(&mut self, gone: &[File], space_bytes: u64) -> Result<(), Violation> {
        for file in gone {
            let older = &self.files[..self.files.len() - 1];
            let at = older.iter().position(|file| !self.is_protected(file, space_bytes)).unwrap_or(0);
            if self.files[at].key != file.key {
                let is_protected = self.is_protected(file, space_bytes);
                return Err(if is_protected { Violation::ShareTaken } else { Violation::OlderFileLeft });
            }
            self.skips += at;
            self.evicted_through = self.evicted_through.max(self.files.remove(at).arrival);
        }
        Ok(())
    }
}

struct World {
    random: Random,
    /// The bucket's maximum size. Without one, the disks have `SPACE_BYTES`.
    max_bytes: Option<u64>,
    cluster: Cluster<RealStore>,
    model: Model,
}

impl World {
    fn new(seed: u64) -> World {
        let max_bytes = seed.is_multiple_of(2).then_some(SPACE_BYTES);
        let mut store = RealStore::at_level(LEVEL);
        store.create_bucket(
            "cams",
            BucketRules { max_bytes, when_full: WhenFull::DeleteOldest, keep_s: None },
            false,
        );

        let cluster = Cluster::new(store, 3, LOW_MARK_BYTES);
        let mut world = World { random: Random::new(seed), max_bytes, cluster, model: Model::default() };
        CAMERAS.into_iter().for_each(|camera| world.add_or_remove(camera));
        world
    }

    fn add_or_remove(&mut self, camera: &'static str) {
        let cameras = &mut self.model.cameras;
        let operation = if cameras.contains(&camera) {
            cameras.retain(|other| *other != camera);
            Operation::Camera(CameraChange::Remove { name: camera.into() })
        } else {
            cameras.push(camera);
            add_camera(camera, self.cluster.store.applied())
        };
        self.cluster.store.apply(operation);
    }

    fn new_key(&mut self) -> String {
        let folder = self.random.pick(&FOLDERS);
        let extension = if self.random.below(10) == 0 { "txt" } else { "jpg" };
        format!("cams/{folder}/{}.{extension}", self.cluster.store.applied())
    }

    fn store(&mut self, size: u64) {
        let name = self.new_key();
        let value = Value::Blob { hash: blake3::hash(name.as_bytes()).into(), size };
        let metadata = Metadata::written(self.cluster.store.wall_time);
        let key = Key::new(name.as_str()).unwrap();
        let store = Operation::Store { key, value, condition: Condition::Always, metadata, in_bucket: true };
        let (revision, _) = self.cluster.store.apply(store);
        self.model.files.push(File { key: name, arrival: revision, revision, size });
    }

    /// Moves one of the oldest files, which are the ones that eviction has skipped.
    fn move_old_file(&mut self) {
        let name = self.new_key();
        let at = self.random.below(4) as usize;
        let Some(file) = self.model.files.get_mut(at) else { return };
        (file.revision, _) = self.cluster.store.apply(Operation::Move {
            from: Key::new(file.key.as_str()).unwrap(),
            revision: file.revision,
            key: Key::new(name.as_str()).unwrap(),
            condition: Condition::Always,
            metadata: Metadata::written(self.cluster.store.wall_time),
        });
        file.key = name;
    }

    fn random_event(&mut self) {
        match self.random.below(200) {
            0 | 1 => {
                let camera = self.random.pick(&CAMERAS);
                self.add_or_remove(camera);
            }
            2 => self.cluster.restart_all(),
            3 => self.cluster.leader_index = self.random.below(3) as usize,
            4 => self.cluster.next_write = WriteOutcome::Refused,
            5 => self.cluster.next_write = WriteOutcome::Unconfirmed,
            // A video that leaves room for little else, not even for all shares.
            6 if self.max_bytes.is_some() => self.store(SPACE_BYTES * 19 / 20),
            7..30 => self.move_old_file(),
            event => {
                for _ in 0..if event < 40 { 20 } else { 1 } {
                    let size = FILE_MAX_BYTES - self.random.below(FILE_MAX_BYTES / 2);
                    self.store(size);
                }
            }
        }
    }

    /// Runs one pass on each board, and checks its deletions.
    fn run_pass(&mut self) -> Result<(), Violation> {
        let disk_bytes = if self.max_bytes.is_some() { 100 * SPACE_BYTES } else { SPACE_BYTES };
        let spare_bytes = disk_bytes as i64 - self.model.bytes() as i64;
        let reclaimed_index = self.cluster.store.applied();
        let members = vec![voter(Report { spare_bytes, reclaimed_index, ..Report::default() }); 3];

        let mut result = Ok(());
        let pass = self.cluster.run_pass(Duration::from_secs(1), &members, |store, _, limit_bytes| {
            let is_gone = |file: &&File| state::head(&store.state, file.key.as_bytes()).unwrap().is_none();
            let gone = Vec::from_iter(self.model.files.iter().filter(is_gone).cloned());
            result = result.and_then(|()| self.model.evict(&gone, self.max_bytes.unwrap_or(2 * limit_bytes)));
        });
        result?;

        if !pass.has_failed && self.max_bytes.is_some_and(|max_bytes| self.model.bytes() > max_bytes) {
            return Err(Violation::Overfull);
        }
        let bucket = state::bucket(&self.cluster.store.state, "cams").unwrap().unwrap();
        if bucket.evicted_through == self.model.evicted_through { Ok(()) } else { Err(Violation::WrongMark) }
    }
}

/// Returns how often a protected file was skipped.
fn run(seed: u64) -> Result<usize, Violation> {
    let mut world = World::new(seed);
    for _ in 0..STEPS {
        world.random_event();
        world.run_pass()?;
    }
    Ok(world.model.skips)
}

#[test]
fn eviction_takes_the_oldest_file_outside_the_shares() {
    let mut skips = [0, 0];
    for seed in 0..SEEDS {
        skips[seed as usize % 2] +=
            run(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation:?}"));
    }
    assert!(skips.iter().all(|skips| *skips > 1_000), "{skips:?} skipped files prove little");
}

#[test]
fn planted_bugs_are_found() {
    for (bug, found_by) in [
        (Bug::NoShares, Violation::ShareTaken),
        (Bug::ShareJudgedOnce, Violation::ShareTaken),
        (Bug::MovesIgnored, Violation::OlderFileLeft),
    ] {
        PLANTED.set(Some(bug));
        assert!((0..SEEDS).any(|seed| run(seed).err() == Some(found_by)), "{bug:?}");
    }
}
