//! Checks rules 20 and 22 of `docs/internals/safety.md` under seeded random histories: a camera, files that are too
//! large, an album that grows and shrinks, other files that fill the disks, slow disks, users who delete,
//! copy and move pictures, restarts, new leaders, replaced boards and failed writes. Each board runs the real
//! retention task (`cluster`).
//!
//! This module checks that each deletion has a reason, `history` that enough stays, `unequal` which disks
//! count, `stalling` the cost of a voter that applies no entries, and `uploads` that of large uploads. `shares`
//! checks that no camera erases the history of another, and `tiny_entries` that no trash makes it wait. `rare` has the
//! histories that are too unlikely to arise at random.

mod cluster;
mod history;
mod random;
mod rare;
mod shares;
mod stalling;
pub mod stores;
mod tiny_entries;
mod unequal;
mod uploads;
mod world;

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use replica::{
    Condition, Key, LEVEL, Metadata, Operation, Value, WallTime,
    state::{self, BucketChange, BucketRules, WhenFull},
};

use self::{
    cluster::{Cluster, WriteOutcome, voter},
    random::Random,
    stores::{RealStore, Store},
};
use super::host::Report;
use crate::space::disk::planted::{Bug, PLANTED};

const SEEDS: u64 = 60;
const SECONDS: u64 = 400;
const DISK_BYTES: i64 = 1_000_000;
const LOW_MARK_BYTES: u64 = 100_000;
/// The range of a picture's size.
const PICTURE_BYTES: (u64, u64) = (5_000, 20_000);
/// The longest time for which the camera may be refused, unless other files fill the disks.
const GAP_MAX_S: u64 = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Violation {
    /// A file larger than its bucket's maximum size was stored.
    OversizedStored,
    /// A deletion spared an older picture.
    NotTheOldest,
    /// The newest picture was deleted.
    NewestGone,
    /// Pictures were evicted although deleting all of them would give no quorum space.
    InVain,
    /// Eviction went on below half of the true peak.
    BelowHalf,
    /// Eviction went on below the leader's own limit.
    MoreThanAccepted,
    /// The camera was refused for longer than `GAP_MAX_S`.
    CameraStopped,
    /// The limit exceeds the bucket's size by more than one file.
    ReservedInVain,
}

/// A key, with the number of the blob that it refers to.
#[derive(Clone)]
struct File {
    key: Key,
    revision: u64,
    blob: u64,
    size: u64,
}

/// Counts the events of a run, to prove that a test which passes has exercised them.
#[derive(Default)]
struct Counts {
    evicted_bytes: u64,
    evictions_at_limit: u64,
    album_refusals: u64,
    moves: u64,
    failed_writes: u64,
}

/// A deletion that the leader has made.
struct Deletion {
    index: u64,
    files: usize,
    /// Whether it has deleted the oldest pictures.
    took_oldest: bool,
    /// The leader's limit when it chose them.
    limit_bytes: u64,
}

/// The cluster, and an independent model of the files and disks against which its deletions are checked.
struct World {
    random: Random,
    /// The maximum size of the bucket `cams`, if it has one.
    max_bytes: Option<u64>,
    has_album: bool,
    has_other_files: bool,
    /// Space taken by other files on each disk.
    other_bytes: Vec<i64>,
    /// The files in `cams`, in the order of their arrival.
    pictures: VecDeque<File>,
    album: Vec<File>,
    /// The number of keys that refer to each blob.
    references: BTreeMap<u64, u64>,
    /// The total size of the blobs that have a key.
    blob_bytes: u64,
    /// Deleted values that still take space: the log index, their bytes, and the second in which they are
    /// reclaimed.
    garbage: VecDeque<(u64, u64, u64)>,
    reclaimed_index: u64,
    /// The most that the bucket has held at any check, less what users deleted or copied.
    most_held_bytes: u64,
    last_picture_s: u64,
    cluster: Cluster<RealStore>,
    counts: Counts,
}

impl World {
    fn new(seed: u64) -> World {
        let boards = if seed.is_multiple_of(2) { 1 } else { 3 };
        let mut world = World {
            random: Random::new(seed),
            max_bytes: seed.is_multiple_of(3).then_some(256_000 + seed * 5_000),
            has_album: seed % 5 >= 2,
            has_other_files: seed % 5 <= 2,
            other_bytes: vec![0; boards],
            pictures: VecDeque::new(),
            album: Vec::new(),
            references: BTreeMap::new(),
            blob_bytes: 0,
            garbage: VecDeque::new(),
            reclaimed_index: 0,
            most_held_bytes: 0,
            last_picture_s: 0,
            cluster: Cluster::new(RealStore::at_level(LEVEL), boards, LOW_MARK_BYTES),
            counts: Counts::default(),
        };

        let at = WallTime::default();
        let rules =
            BucketRules { max_bytes: world.max_bytes, when_full: WhenFull::DeleteOldest, keep_s: None };
        world.cluster.store.write(BucketChange::Make { name: "album".into(), at });
        world.cluster.store.create_bucket("cams", rules, false);
        world
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.random.below(bound)
    }

    fn new_key(&mut self, bucket: &str) -> Key {
        Key::new(format!("{bucket}/{}", self.below(u64::MAX))).unwrap()
    }

    /// Returns the size of the pictures that are not in the album too.
    fn held_bytes(&self) -> u64 {
        self.pictures.iter().filter(|file| self.references[&file.blob] == 1).map(|file| file.size).sum()
    }

    /// Drops the file's reference to its blob, and returns the bytes that this frees.
    fn release(&mut self, file: &File) -> u64 {
        let keys = self.references.get_mut(&file.blob).unwrap();
        *keys -= 1;
        let freed = if *keys == 0 { file.size } else { 0 };
        self.blob_bytes -= freed;
        freed
    }

    fn garbage_bytes(&self) -> u64 {
        self.garbage.iter().map(|(_, bytes, _)| bytes).sum()
    }

    fn disks(&self) -> Vec<Report> {
        let own = (self.blob_bytes + self.garbage_bytes()) as i64;
        let disk = |other_bytes: &i64| Report {
            spare_bytes: DISK_BYTES - own - other_bytes,
            used_bytes: (own + other_bytes) as u64,
            reclaimed_index: self.reclaimed_index,
            ..Report::default()
        };
        self.other_bytes.iter().map(disk).collect()
    }

    fn has_quorum(&self, counts: impl Fn(&Report) -> bool) -> bool {
        self.disks().iter().filter(|disk| counts(disk)).count() > self.other_bytes.len() / 2
    }

    /// Schedules the bytes that the log entry `index` deleted to be reclaimed a few seconds later.
    fn add_garbage(&mut self, index: u64, bytes: u64, second: u64) {
        let delay = 1 + self.below(8);
        self.garbage.push_back((index, bytes, second + delay));
    }

    /// Stores a new file if the disks and the leader accept it.
    fn store(&mut self, bucket: &str, size: u64) -> Option<File> {
        let key = self.new_key(bucket);
        let blob = self.below(u64::MAX);
        let value = Value::Blob { hash: *blake3::hash(&blob.to_le_bytes()).as_bytes(), size };
        let condition = Condition::Always;
        let metadata = Metadata::default();
        let store = Operation::Store { key: key.clone(), value, condition, metadata, in_bucket: true };

        if !self.has_quorum(|disk| disk.spare_bytes >= size as i64) {
            return None;
        }
        if !self.cluster.leader().disk.allowance.admits(&store) {
            self.counts.album_refusals += 1;
            return None;
        }

        let (revision, is_stored) = self.cluster.store.apply(store);
        if !is_stored {
            return None;
        }
        self.references.insert(blob, 1);
        self.blob_bytes += size;
        self.cluster.stored_blobs.picture_bytes += size;
        Some(File { key, revision, blob, size })
    }

    fn delete(&mut self, file: File, second: u64) {
        let freed = self.release(&file);
        let (index, _) =
            self.cluster.store.apply(Operation::Delete { key: file.key, condition: Condition::Always });
        self.add_garbage(index, freed, second);
    }

    /// Lets the camera upload a picture, or rarely a file of about the bucket's maximum size.
    fn camera_sends(&mut self, second: u64) -> Result<(), Violation> {
        let size = match (self.below(100), self.max_bytes) {
            (0, Some(max)) if !self.has_album => max - 5 + self.below(10),
            _ => PICTURE_BYTES.0 + self.below(PICTURE_BYTES.1 - PICTURE_BYTES.0),
        };

        if let Some(file) = self.store("cams", size) {
            if self.max_bytes.is_some_and(|max| size > max) {
                return Err(Violation::OversizedStored);
            }
            self.pictures.push_back(file);
            self.last_picture_s = second;
        }

        let has_stopped = !self.has_other_files && second - self.last_picture_s > GAP_MAX_S;
        if has_stopped { Err(Violation::CameraStopped) } else { Ok(()) }
    }

    /// Uploads files to the album. Now and then, also deletes some, or copies all pictures there.
    fn album_changes(&mut self, second: u64) {
        let uploads = if self.below(4) == 0 { 50 } else { 1 };
        for _ in 0..uploads {
            let size = PICTURE_BYTES.0 + self.below(PICTURE_BYTES.1);
            let Some(file) = self.store("album", size) else { break };
            self.album.push(file);
        }

        match self.below(100) {
            0 => {
                for _ in 0..self.below(20) {
                    let Some(file) = self.album.pop() else { return };
                    self.delete(file, second);
                }
            }
            // The copies share the bytes of the pictures, so deleting those frees nothing.
            1..=3 => {
                for file in self.pictures.clone() {
                    let from = file.key.clone();
                    let key = self.new_key("album");
                    let allowance = &self.cluster.leader().disk.allowance;
                    if allowance.admits_copy(from.as_bytes(), key.as_bytes(), file.size, true) {
                        *self.references.entry(file.blob).or_default() += 1;
                        self.album.push(File { key: key.clone(), ..file });
                        let condition = Condition::Always;
                        let metadata = Metadata::default();
                        self.cluster.store.apply(Operation::Copy {
                            from,
                            revision: file.revision,
                            key,
                            condition,
                            metadata,
                        });
                    }
                }
                self.most_held_bytes = self.most_held_bytes.min(2 * self.held_bytes());
            }
            _ => {}
        }
    }

    /// Lets the other files grow, and reclaims the garbage that is due. Now and then, also removes the other
    /// files, deletes or moves pictures, or disturbs the cluster.
    fn random_event(&mut self, second: u64) {
        // Another program's log grows on each disk in the second half of the run, now and then much faster.
        for disk in 0..self.other_bytes.len() {
            let growth_max = if self.below(300) == 0 { 2 * DISK_BYTES as u64 } else { 10_000 };
            self.other_bytes[disk] +=
                if self.has_other_files && second > SECONDS / 2 { self.below(growth_max) as i64 } else { 0 };
        }

        match self.below(100) {
            0 => self.other_bytes.fill(0),
            1..=4 => self.cluster.restart_all(),
            5 => {
                let deletions = if self.below(4) == 0 { self.pictures.len() * 9 / 10 } else { 1 };
                for _ in 0..deletions {
                    let Some(file) = self.pictures.pop_front() else { break };
                    self.most_held_bytes =
                        self.most_held_bytes.saturating_sub(file.size).min(2 * self.held_bytes());
                    self.delete(file, second);
                }
            }
            6..=15 if !self.pictures.is_empty() => {
                let at = self.below(self.pictures.len() as u64) as usize;
                let key = self.new_key("cams");
                let File { key: from, revision, .. } = self.pictures[at].clone();
                let condition = Condition::Always;
                let metadata = Metadata::default();
                let (revision, is_moved) = self.cluster.store.apply(Operation::Move {
                    from,
                    revision,
                    key: key.clone(),
                    condition,
                    metadata,
                });
                self.counts.moves += u64::from(is_moved);
                self.pictures[at].key = key;
                self.pictures[at].revision = revision;
            }
            event @ 16..=21 if self.other_bytes.len() > 1 => {
                self.cluster.leader_index = event as usize % self.other_bytes.len();
                if event > 18 {
                    self.cluster.replace(self.cluster.leader_index);
                }
            }
            22..=24 => self.cluster.next_write = WriteOutcome::Refused,
            25..=27 => self.cluster.next_write = WriteOutcome::Unconfirmed,
            _ => {}
        }

        while let Some((index, ..)) = self.garbage.pop_front_if(|(.., due)| *due <= second) {
            self.reclaimed_index = index;
        }
    }

    /// Runs one pass on each board, and checks each deletion against the true state of the model.
    fn run_pass(&mut self, second: u64) -> Result<(), Violation> {
        self.most_held_bytes =
            self.most_held_bytes.min(self.max_bytes.unwrap_or(u64::MAX)).max(self.held_bytes());

        let members = Vec::from_iter(self.disks().into_iter().map(voter));
        let mut pictures = self.pictures.iter();
        let mut deletions = Vec::new();
        let pass = self.cluster.run_pass(Duration::from_secs(1), &members, |store, choice, limit_bytes| {
            let is_gone = |file: &File| state::head(&store.state, file.key.as_bytes()).unwrap().is_none();
            let took_oldest = pictures.by_ref().take(choice.values).all(is_gone);
            deletions.push(Deletion {
                index: store.applied(),
                files: choice.values,
                took_oldest,
                limit_bytes,
            });
        });
        self.counts.failed_writes += u64::from(pass.has_failed);

        let largest_file_bytes = self.max_bytes.unwrap_or(PICTURE_BYTES.1);
        if pass.limit_bytes > self.held_bytes() + largest_file_bytes {
            return Err(Violation::ReservedInVain);
        }

        deletions.into_iter().try_for_each(|deletion| self.check_deletion(deletion, second))
    }

    /// Applies a deletion to the model, and checks it.
    fn check_deletion(&mut self, deletion: Deletion, second: u64) -> Result<(), Violation> {
        let held_bytes = self.held_bytes();
        let bucket_bytes: u64 = self.pictures.iter().map(|file| file.size).sum();
        let protected = deletion.limit_bytes;
        let freed_at_most = (held_bytes + self.garbage_bytes()) as i64;
        let can_help = self.has_quorum(|disk| disk.spare_bytes + freed_at_most > 0);

        let evicted_files: Vec<File> = self.pictures.drain(..deletion.files).collect();
        let freed = evicted_files.iter().map(|file| self.release(file)).sum();
        self.add_garbage(deletion.index, freed, second);
        if !deletion.took_oldest {
            return Err(Violation::NotTheOldest);
        } else if self.pictures.is_empty() {
            return Err(Violation::NewestGone);
        }

        // The last file is evicted whole, so it may cross the limit.
        let held_with_last = self.held_bytes() + evicted_files.last().map_or(0, |file| file.size);
        if self.max_bytes.is_some_and(|max| bucket_bytes > max) {
            // This deletion was for the bucket's size, which the limit does not restrict.
            self.most_held_bytes = self.most_held_bytes.min(2 * self.held_bytes());
            return Ok(());
        } else if !can_help {
            return Err(Violation::InVain);
        } else if held_with_last <= protected {
            return Err(Violation::MoreThanAccepted);
        }

        self.counts.evicted_bytes += freed;
        self.counts.evictions_at_limit += u64::from(self.held_bytes() < protected + PICTURE_BYTES.1);
        // The saved peak may be a sixteenth behind.
        if held_with_last < self.most_held_bytes * 7 / 16 { Err(Violation::BelowHalf) } else { Ok(()) }
    }
}

fn run(seed: u64) -> Result<Counts, Violation> {
    let mut world = World::new(seed);
    for second in 0..SECONDS {
        world.camera_sends(second)?;
        if world.has_album && second > SECONDS / 4 {
            world.album_changes(second);
        }
        world.random_event(second);
        world.run_pass(second)?;
    }
    Ok(world.counts)
}

#[test]
fn cameras_go_on_and_deletions_have_a_reason() {
    let runs: Vec<Counts> = (0..SEEDS)
        .map(|seed| run(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation:?}")))
        .collect();
    let mean = |count: fn(&Counts) -> u64| runs.iter().map(count).sum::<u64>() / SEEDS;
    assert!(mean(|run| run.evicted_bytes) > DISK_BYTES as u64, "the disks are filled several times over");
    let means = [mean(|run| run.evictions_at_limit), mean(|run| run.album_refusals), mean(|run| run.moves)];
    assert!(means.iter().all(|times| *times >= 10), "{means:?} events of each kind prove little");
    assert!(mean(|run| run.failed_writes) >= 5, "too few writes have failed");
}

#[test]
fn planted_bugs_are_found() {
    for (bug, found_by) in [
        (Bug::DeletesInVain, Violation::InVain),
        (Bug::NewestEvicted, Violation::NewestGone),
        (Bug::PeakFollowsDeletions, Violation::BelowHalf),
        (Bug::OvershootForgotten, Violation::BelowHalf),
        (Bug::PeakNotSaved, Violation::BelowHalf),
        (Bug::LeaderAdoptsNoPeak, Violation::BelowHalf),
        (Bug::ProtectsMoreThanHeld, Violation::ReservedInVain),
        (Bug::NoWorkingSpace, Violation::CameraStopped),
        (Bug::EvictsProtected, Violation::MoreThanAccepted),
    ] {
        PLANTED.set(Some(bug));
        assert!((0..SEEDS).any(|seed| run(seed).err() == Some(found_by)), "{bug:?}");
    }
}
