//! Safety rule 22 under seeded random histories: a camera, files that are too large, other files that fill the
//! disks, slow disks, users who delete, and restarts. The state, the choice, the peak and the need are the real ones.

use std::{collections::VecDeque, time::Duration};

use raft::{Entry, LogId, Payload, Term};
use replica::{
    About, Command, Condition, Key, LEVEL, Operation, Value, WallTime,
    state::{self, Aged, BucketChange, BucketRules, WhenFull},
};
use storage::{MemState, StateStore};
use tokio::time::Instant;

use super::{
    choice::{Lists, held_by_giving},
    peak::Peak,
    planted::{Bug, PLANTED},
    space::{Disk, Load, Making},
};
use crate::shared::expiry_clock::Clock;

const SEEDS: u64 = 100;
const SECONDS: u64 = 400;
const DISK_BYTES: i64 = 10_000;
const LOW_MARK_BYTES: u64 = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Broken {
    OversizedStored,
    NotTheOldest,
    NewestGone,
    InVain,
    BelowHalf,
}

struct World {
    random: blake3::OutputReader,
    state: MemState,
    max_bytes: Option<u64>,
    /// Space taken by other files on each disk.
    foreign: Vec<i64>,
    /// Deleted values that still take space: the entry, their bytes, and the second in which it is freed.
    garbage: VecDeque<(u64, u64, u64)>,
    reclaimed: u64,
    /// The most that the bucket has held at any check, less what users deleted.
    most_held: u64,
    largest_bytes: u64,
    evicted_bytes: u64,
    saved_peak: u64,
    leader: (Peak, Making, Lists),
}

impl World {
    fn new(seed: u64) -> World {
        let mut world = World {
            random: blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof(),
            state: MemState::new(),
            max_bytes: seed.is_multiple_of(3).then_some(2_560 + seed * 50),
            foreign: vec![0; if seed.is_multiple_of(2) { 1 } else { 3 }],
            garbage: VecDeque::new(),
            reclaimed: 0,
            most_held: 0,
            largest_bytes: 0,
            evicted_bytes: 0,
            saved_peak: 0,
            leader: Default::default(),
        };
        let (name, at) = (String::from("cams"), WallTime::default());
        let rules =
            BucketRules { max_bytes: world.max_bytes, when_full: WhenFull::DeleteOldest, keep_s: None };
        world.apply(Operation::Level(LEVEL));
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

    fn apply(&mut self, operation: Operation) -> u64 {
        let id = LogId::new(Term(1), self.state.applied().unwrap().index + 1);
        let payload = Payload::Command(Command { session: None, operation }.encode().into());
        state::apply(&self.state, &[Entry { id, payload }]).unwrap();
        id.index
    }

    fn files(&self) -> Vec<Aged> {
        state::aged(&self.state, "cams", 0, usize::MAX).unwrap()
    }

    fn held(&self) -> u64 {
        held_by_giving(&state::buckets(&self.state).unwrap())
    }

    fn garbage_bytes(&self) -> u64 {
        self.garbage.iter().map(|(_, bytes, _)| bytes).sum()
    }

    fn disks(&self) -> Vec<Disk> {
        let own = (self.held() + self.garbage_bytes()) as i64;
        let disk = |foreign: &i64| Disk {
            spare_bytes: DISK_BYTES - own - foreign,
            used_bytes: (own + foreign) as u64,
            reclaimed: self.reclaimed,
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

    fn something_happens(&mut self, second: u64) -> Result<(), Broken> {
        let size = match (self.below(100), self.max_bytes) {
            (0, Some(max)) => max - 5 + self.below(10),
            _ => 50 + self.below(150),
        };
        if self.has_quorum(|disk| disk.spare_bytes >= size as i64) {
            let (key, value) =
                (Key::new(format!("cams/{second}")).unwrap(), Value::Blob { hash: [1; 32], size });
            let about = About::default();
            self.apply(Operation::Store { key, value, condition: Condition::Always, about, in_bucket: true });
            self.largest_bytes = self.largest_bytes.max(size);
        }
        if self.files().iter().any(|file| self.max_bytes.is_some_and(|max| file.size > max)) {
            return Err(Broken::OversizedStored);
        }
        // A log grows on each disk in the second half, and now and then much faster.
        for disk in 0..self.foreign.len() {
            let most = if self.below(300) == 0 { 2 * DISK_BYTES as u64 } else { 100 };
            self.foreign[disk] += if second > SECONDS / 2 { self.below(most) as i64 } else { 0 };
        }
        match (self.below(100), self.files().first()) {
            (0, _) => self.foreign.fill(0),
            (1..=4, _) => self.leader = (Peak::resumed(self.saved_peak), Making::default(), Lists::default()),
            (5, Some(file)) => {
                let key = Key::new(&file.key[..]).unwrap();
                let index = self.apply(Operation::Delete { key, condition: Condition::Always });
                self.discard(index, file.size, second);
                self.most_held = self.most_held.saturating_sub(file.size);
            }
            _ => {}
        }
        while let Some((index, ..)) = self.garbage.pop_front_if(|(.., due)| *due <= second) {
            self.reclaimed = index;
        }
        Ok(())
    }

    /// Does what the leader does, and checks each deletion against the true state of the model.
    fn look(&mut self, second: u64, now: Instant) -> Result<(), Broken> {
        if let Some(bytes) = self.leader.0.observe(&state::buckets(&self.state).unwrap()) {
            self.saved_peak = bytes;
        }
        let (held_bytes, protected_bytes) = (self.held(), self.leader.0.protected_bytes());
        self.most_held = self.most_held.min(self.max_bytes.unwrap_or(u64::MAX)).max(held_bytes);
        let quorum = self.foreign.len() / 2 + 1;
        let load = Load { held_bytes, protected_bytes, quorum, rate: 125, low_mark_bytes: LOW_MARK_BYTES };
        let disks = self.disks();
        let mut left = self.leader.1.need(&disks, load, 0, now).bytes;
        loop {
            let (buckets, before, held) = (state::buckets(&self.state).unwrap(), self.files(), self.held());
            let next = self.leader.2.next(&self.state, &buckets, &Clock::new(now), left).unwrap();
            let Some(choice) = next else { return Ok(()) };
            let freed_at_most = (held + self.garbage_bytes()) as i64;
            let can_help = self.has_quorum(|disk| disk.spare_bytes + freed_at_most > 0);
            let index = self.apply(Operation::Bucket(choice.change));
            self.discard(index, choice.bytes, second);
            self.leader.1.deleted(choice.bytes, index, now);
            left = left.saturating_sub(choice.bytes);
            let after = self.files();
            if after.is_empty() {
                return Err(Broken::NewestGone);
            } else if !before.ends_with(&after) {
                return Err(Broken::NotTheOldest);
            } else if self.max_bytes.is_some_and(|max| held > max) {
                continue;
            } else if !can_help {
                return Err(Broken::InVain);
            }
            self.evicted_bytes += choice.bytes;
            // The saved peak may be a sixteenth behind, and only whole files are deleted.
            if self.held() + self.largest_bytes < self.most_held * 7 / 16 {
                return Err(Broken::BelowHalf);
            }
        }
    }
}

/// Returns how much was deleted for free space.
fn run(seed: u64) -> Result<u64, Broken> {
    let (mut world, start) = (World::new(seed), Instant::now());
    for second in 0..SECONDS {
        world.something_happens(second)?;
        world.look(second, start + Duration::from_secs(second))?;
    }
    Ok(world.evicted_bytes)
}

#[test]
fn deletions_have_a_reason() {
    let evicted = (0..SEEDS).map(|seed| run(seed).unwrap_or_else(|broken| panic!("seed {seed}: {broken:?}")));
    assert!(evicted.sum::<u64>() > SEEDS * DISK_BYTES as u64, "the disks are filled several times over");
}

#[test]
fn planted_bugs_are_found() {
    for (bug, found_by) in [
        (Bug::DeletesInVain, Broken::InVain),
        (Bug::NewestGoes, Broken::NewestGone),
        (Bug::PeakFollowsDeletions, Broken::BelowHalf),
        (Bug::PeakNotSaved, Broken::BelowHalf),
    ] {
        PLANTED.set(Some(bug));
        assert!((0..SEEDS).any(|seed| run(seed) == Err(found_by)), "{bug:?}");
    }
}
