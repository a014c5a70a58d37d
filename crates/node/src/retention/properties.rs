//! Safety rules 20 and 22 under seeded random histories: a camera, files that are too large, an album that grows and
//! shrinks, other files that fill the disks, slow disks, users who delete, copy and move pictures, and restarts. The
//! state, the choice, the peak, the need and the allowance are the real ones.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use raft::{Entry, LogId, Payload, Term};
use replica::{
    Command, Condition, Key, LEVEL, Metadata, Operation, Value, WallTime,
    state::{self, BucketChange, BucketRules, Outcome, WhenFull},
};
use storage::{MemState, StateStore};
use tokio::time::Instant;

use super::{
    Seen,
    choice::{Lists, held_by_giving},
    peak::Peak,
    planted::{Bug, PLANTED},
    space::{Disk, Load, Making, Need},
};
use crate::shared::{allowance::Allowance, expiry_clock::Clock};

const SEEDS: u64 = 60;
const SECONDS: u64 = 400;
const DISK_BYTES: i64 = 1_000_000;
const LOW_MARK_BYTES: u64 = 100_000;
const PICTURE_BYTES: (u64, u64) = (5_000, 20_000);
/// The longest time for which the camera may be refused, unless other files fill the disks.
const GAP_MAX_S: u64 = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Broken {
    OversizedStored,
    NotTheOldest,
    NewestGone,
    InVain,
    BelowHalf,
    MoreThanAccepted,
    CameraStopped,
}

/// A key, with the number of the blob that it refers to.
#[derive(Clone)]
struct File {
    key: Key,
    revision: u64,
    blob: u64,
    size: u64,
}

#[derive(Default)]
struct Leader {
    peak: Peak,
    making: Making,
    lists: Lists,
    allowance: Allowance,
}

/// How much happened, so that a test that passes has shown something.
#[derive(Default)]
struct Counts {
    evicted_bytes: u64,
    evictions_at_limit: u64,
    album_refusals: u64,
    moves: u64,
}

struct World {
    random: blake3::OutputReader,
    state: MemState,
    max_bytes: Option<u64>,
    has_album: bool,
    has_foreign: bool,
    /// Space taken by other files on each disk.
    foreign: Vec<i64>,
    /// In the order of their arrival.
    pictures: VecDeque<File>,
    album: Vec<File>,
    /// How many keys each blob has, and the size of all blobs.
    references: BTreeMap<u64, u64>,
    blob_bytes: u64,
    /// Deleted values that still take space: the entry, their bytes, and the second in which it is freed.
    garbage: VecDeque<(u64, u64, u64)>,
    reclaimed: u64,
    /// The most that the bucket has held at any check, less what users deleted or copied.
    most_held: u64,
    last_picture_s: u64,
    saved_peak: u64,
    leader: Leader,
    counts: Counts,
}

impl World {
    fn new(seed: u64) -> World {
        let mut world = World {
            random: blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof(),
            state: MemState::new(),
            max_bytes: seed.is_multiple_of(3).then_some(256_000 + seed * 5_000),
            has_album: seed % 5 >= 2,
            has_foreign: seed % 5 <= 2,
            foreign: vec![0; if seed.is_multiple_of(2) { 1 } else { 3 }],
            pictures: VecDeque::new(),
            album: Vec::new(),
            references: BTreeMap::new(),
            blob_bytes: 0,
            garbage: VecDeque::new(),
            reclaimed: 0,
            most_held: 0,
            last_picture_s: 0,
            saved_peak: 0,
            leader: Leader::default(),
            counts: Counts::default(),
        };
        let (name, at) = (String::from("cams"), WallTime::default());
        let rules =
            BucketRules { max_bytes: world.max_bytes, when_full: WhenFull::DeleteOldest, keep_s: None };
        world.apply(Operation::Level(LEVEL));
        world.apply(Operation::Bucket(BucketChange::Make { name: "album".into(), at }));
        world.apply(Operation::Bucket(BucketChange::Make { name: name.clone(), at }));
        world.apply(Operation::Bucket(BucketChange::SetRules { name: name.clone(), rules, now: at }));
        world.apply(Operation::Bucket(BucketChange::ListOlder { name }));
        world
    }

    fn below(&mut self, bound: u64) -> u64 {
        let mut bytes = [0; 8];
        self.random.fill(&mut bytes);
        u64::from_le_bytes(bytes) % bound
    }

    /// Returns the index of the entry, and whether it wrote or deleted a key.
    fn apply(&mut self, operation: Operation) -> (u64, bool) {
        let id = LogId::new(Term(1), self.state.applied().unwrap().index + 1);
        let payload = Payload::Command(Command { session: None, operation, origin: None }.encode().into());
        let applied = state::apply(&self.state, &[Entry { id, payload }]).unwrap();
        (id.index, matches!(applied.outcomes[0].1, Some(Outcome::Done(_))))
    }

    fn new_key(&mut self, bucket: &str) -> Key {
        Key::new(format!("{bucket}/{}", self.below(u64::MAX))).unwrap()
    }

    fn held(&self) -> u64 {
        self.pictures.iter().map(|file| file.size).sum()
    }

    /// Returns the bytes that the end of this key frees.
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

    fn disks(&self) -> Vec<Disk> {
        let own = (self.blob_bytes + self.garbage_bytes()) as i64;
        let disk = |foreign: &i64| Disk {
            spare_bytes: DISK_BYTES - own - foreign,
            used_bytes: (own + foreign) as u64,
            reclaimed: self.reclaimed,
            is_newcomer: false,
        };
        self.foreign.iter().map(disk).collect()
    }

    fn has_quorum(&self, counts: impl Fn(&Disk) -> bool) -> bool {
        self.disks().iter().filter(|disk| counts(disk)).count() > self.foreign.len() / 2
    }

    fn discard(&mut self, index: u64, bytes: u64, second: u64) {
        let delay = 1 + self.below(8);
        self.garbage.push_back((index, bytes, second + delay));
    }

    /// Stores a new file if the disks and the leader accept it.
    fn store(&mut self, bucket: &str, size: u64, now: Instant) -> Option<File> {
        let (key, blob) = (self.new_key(bucket), self.below(u64::MAX));
        let value = Value::Blob { hash: *blake3::hash(&blob.to_le_bytes()).as_bytes(), size };
        let (condition, about) = (Condition::Always, Metadata::default());
        let store = Operation::Store { key: key.clone(), value, condition, about, in_bucket: true };
        if !self.has_quorum(|disk| disk.spare_bytes >= size as i64) {
            return None;
        }
        if !self.leader.allowance.admits(&store, now.into_std()) {
            self.counts.album_refusals += 1;
            return None;
        }
        let (revision, is_stored) = self.apply(store);
        is_stored.then(|| {
            self.references.insert(blob, 1);
            self.blob_bytes += size;
            File { key, revision, blob, size }
        })
    }

    fn delete(&mut self, file: File, second: u64) {
        let freed = self.release(&file);
        let (index, _) = self.apply(Operation::Delete { key: file.key, condition: Condition::Always });
        self.discard(index, freed, second);
    }

    fn camera_sends(&mut self, second: u64, now: Instant) -> Result<(), Broken> {
        let size = match (self.below(100), self.max_bytes) {
            (0, Some(max)) if !self.has_album => max - 5 + self.below(10),
            _ => PICTURE_BYTES.0 + self.below(PICTURE_BYTES.1 - PICTURE_BYTES.0),
        };
        if let Some(file) = self.store("cams", size, now) {
            if self.max_bytes.is_some_and(|max| size > max) {
                return Err(Broken::OversizedStored);
            }
            self.pictures.push_back(file);
            self.last_picture_s = second;
        }
        let has_stopped = !self.has_foreign && second - self.last_picture_s > GAP_MAX_S;
        if has_stopped { Err(Broken::CameraStopped) } else { Ok(()) }
    }

    fn album_changes(&mut self, second: u64, now: Instant) {
        for _ in 0..if self.below(4) == 0 { 50 } else { 1 } {
            let size = PICTURE_BYTES.0 + self.below(PICTURE_BYTES.1);
            let Some(file) = self.store("album", size, now) else { break };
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
                    let (from, key) = (file.key.clone(), self.new_key("album"));
                    let allowance = &self.leader.allowance;
                    if allowance.admits_copy(from.as_bytes(), key.as_bytes(), file.size, true, now.into_std())
                    {
                        *self.references.entry(file.blob).or_default() += 1;
                        self.album.push(File { key: key.clone(), ..file });
                        let (condition, about) = (Condition::Always, Metadata::default());
                        self.apply(Operation::Copy { from, revision: file.revision, key, condition, about });
                    }
                }
            }
            _ => {}
        }
    }

    fn something_happens(&mut self, second: u64) {
        // A log grows on each disk in the second half, and now and then much faster.
        for disk in 0..self.foreign.len() {
            let most = if self.below(300) == 0 { 2 * DISK_BYTES as u64 } else { 10_000 };
            self.foreign[disk] +=
                if self.has_foreign && second > SECONDS / 2 { self.below(most) as i64 } else { 0 };
        }
        match self.below(100) {
            0 => self.foreign.fill(0),
            1..=4 => self.leader = Leader { peak: Peak::resumed(self.saved_peak), ..Leader::default() },
            5 => {
                for _ in 0..if self.below(4) == 0 { self.pictures.len() * 9 / 10 } else { 1 } {
                    let Some(file) = self.pictures.pop_front() else { break };
                    self.most_held = self.most_held.saturating_sub(file.size).min(2 * self.held());
                    self.delete(file, second);
                }
            }
            6..=15 if !self.pictures.is_empty() => {
                let (at, key) = (self.below(self.pictures.len() as u64) as usize, self.new_key("cams"));
                let File { key: from, revision, .. } = self.pictures[at].clone();
                let (condition, about) = (Condition::Always, Metadata::default());
                let (revision, is_moved) =
                    self.apply(Operation::Move { from, revision, key: key.clone(), condition, about });
                self.counts.moves += u64::from(is_moved);
                (self.pictures[at].key, self.pictures[at].revision) = (key, revision);
            }
            _ => {}
        }
        while let Some((index, ..)) = self.garbage.pop_front_if(|(.., due)| *due <= second) {
            self.reclaimed = index;
        }
    }

    fn observe(&mut self) -> Seen {
        let seen = Seen::read(&self.state).unwrap();
        self.leader.allowance.reserve(seen.reservation(LOW_MARK_BYTES));
        self.saved_peak = self.leader.peak.observe(&seen.buckets).unwrap_or(self.saved_peak);
        seen
    }

    /// Does what the leader does, and checks each deletion against the true state of the model.
    fn look(&mut self, second: u64, now: Instant) -> Result<(), Broken> {
        let held_bytes = held_by_giving(&self.observe().buckets);
        self.most_held = self.most_held.min(self.max_bytes.unwrap_or(u64::MAX)).max(held_bytes);
        let load = Load {
            held_bytes,
            protected_bytes: self.leader.peak.protected_bytes(),
            quorum: self.foreign.len() / 2 + 1,
            rate: 12_500,
            recent_bytes: 60 * 12_500,
            low_mark_bytes: LOW_MARK_BYTES,
        };
        let disks = self.disks();
        let mut need = self.leader.making.need(&disks, load, 0, now);
        self.leader.allowance.measured(need.allowance_bytes, now.into_std());
        while self.evict(&mut need, second, now)? {}
        Ok(())
    }

    /// Returns whether something was deleted.
    fn evict(&mut self, need: &mut Need, second: u64, now: Instant) -> Result<bool, Broken> {
        let (buckets, held) = (self.observe().buckets, self.held());
        let protected = self.leader.peak.protected_bytes();
        let next =
            self.leader.lists.next(&self.state, &buckets, &[], &Clock::new(now), need.quota(held, protected));
        let Some(choice) = next.unwrap() else { return Ok(false) };
        let freed_at_most = (held + self.garbage_bytes()) as i64;
        let can_help = self.has_quorum(|disk| disk.spare_bytes + freed_at_most > 0);
        let (index, _) = self.apply(Operation::Bucket(choice.change));
        self.leader.peak.protect(protected.saturating_sub(choice.shared_bytes));
        self.leader.making.deleted(choice.bytes, index, now);
        need.bytes = need.bytes.saturating_sub(choice.bytes);

        let gone: Vec<File> = self.pictures.drain(..choice.values).collect();
        let freed = gone.iter().map(|file| self.release(file)).sum();
        self.discard(index, freed, second);
        if gone.iter().any(|file| state::head(&self.state, file.key.as_bytes()).unwrap().is_some()) {
            return Err(Broken::NotTheOldest);
        } else if self.pictures.is_empty() {
            return Err(Broken::NewestGone);
        }
        let is_above_max = self.max_bytes.is_some_and(|max| held > max);
        let is_blocking = gone.len() == 1 && held.saturating_sub(protected) > protected / 8;
        self.most_held = self.most_held.saturating_sub(2 * (held - self.held() - freed));
        if is_above_max || is_blocking {
            self.most_held = self.most_held.min(2 * self.held());
        }
        if is_above_max {
            return Ok(true);
        } else if !can_help {
            return Err(Broken::InVain);
        } else if !is_blocking && freed > held.saturating_sub(protected) {
            return Err(Broken::MoreThanAccepted);
        }
        self.counts.evicted_bytes += freed;
        self.counts.evictions_at_limit += u64::from(self.held() < protected + PICTURE_BYTES.1);
        // The saved peak may be a sixteenth behind.
        if self.held() + PICTURE_BYTES.1 < self.most_held * 7 / 16 {
            Err(Broken::BelowHalf)
        } else {
            Ok(true)
        }
    }
}

fn run(seed: u64) -> Result<Counts, Broken> {
    let (mut world, start) = (World::new(seed), Instant::now());
    for second in 0..SECONDS {
        let now = start + Duration::from_secs(second);
        world.camera_sends(second, now)?;
        if world.has_album && second > SECONDS / 4 {
            world.album_changes(second, now);
        }
        world.something_happens(second);
        world.look(second, now)?;
    }
    Ok(world.counts)
}

#[test]
fn cameras_go_on_and_deletions_have_a_reason() {
    let runs: Vec<Counts> =
        (0..SEEDS).map(|seed| run(seed).unwrap_or_else(|broken| panic!("seed {seed}: {broken:?}"))).collect();
    let mean = |count: fn(&Counts) -> u64| runs.iter().map(count).sum::<u64>() / SEEDS;
    assert!(mean(|run| run.evicted_bytes) > DISK_BYTES as u64, "the disks are filled several times over");
    let seen = [mean(|run| run.evictions_at_limit), mean(|run| run.album_refusals), mean(|run| run.moves)];
    assert!(seen.iter().all(|times| *times >= 10), "{seen:?} events of each kind prove little");
}

#[test]
fn planted_bugs_are_found() {
    for (bug, found_by) in [
        (Bug::DeletesInVain, Broken::InVain),
        (Bug::NewestGoes, Broken::NewestGone),
        (Bug::PeakFollowsDeletions, Broken::BelowHalf),
        (Bug::PeakNotSaved, Broken::BelowHalf),
        (Bug::ProtectsMoreThanHeld, Broken::CameraStopped),
        (Bug::NoWorkingSpace, Broken::CameraStopped),
        (Bug::EvictsProtected, Broken::MoreThanAccepted),
    ] {
        PLANTED.set(Some(bug));
        assert!((0..SEEDS).any(|seed| run(seed).err() == Some(found_by)), "{bug:?}");
    }
}
