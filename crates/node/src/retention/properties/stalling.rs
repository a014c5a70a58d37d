//! Checks, under seeded random histories, that a voter which applies no entries costs no more pictures than
//! one that is off.
//!
//! Here deletions reach a board only through the log, and it reclaims their space a few passes later. A board
//! below its floor follows Raft's rule: it takes entries only from a leader that refuses new data. The first
//! board leads.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use proto::v1::TellRoomResponse;
use raft::NodeId;
use storage::FLOOR_DIVISOR;
use tokio::time::Instant;

use super::leader::Random;
use crate::retention::{
    account::StoredBytes,
    planted::{Bug, PLANTED},
    projection::{MemberReport, project},
    review::{classified, review},
    space::{EvictionPlanner, Load, margin},
};

const SEEDS: u64 = 60;
const CARD_BYTES: i64 = 1_000_000;
const LOW_MARK_BYTES: u64 = 50_000;
const FLOOR_BYTES: u64 = LOW_MARK_BYTES / FLOOR_DIVISOR;
const FILE_MAX_BYTES: u64 = 6_000;
/// The most that an eviction frees beyond the margin: a portion, and the rest of its last file.
const SLACK_BYTES: u64 = LOW_MARK_BYTES / 16 + FILE_MAX_BYTES;
/// A board that lacks more entries than this is behind.
const BEHIND_ENTRIES: usize = 20;
const FILLING_PASSES: u64 = 20;
const SETTLING_PASSES: u64 = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Violation {
    /// More was evicted for a voter that applies nothing than if it were off.
    CostsMoreThanOff,
    /// The recovery evicted more than the fullest disk needed.
    EvictedTwice,
    /// A board stays full, or keeps lacking files.
    NeverRecovers,
}

/// A log entry, with the number of its picture.
#[derive(Clone, Copy)]
enum Entry {
    Put(u64),
    Delete(u64),
}

#[derive(Default)]
struct Board {
    /// The space that other programs take on the card.
    other_bytes: i64,
    /// The sizes of the files on its disk, by their numbers.
    files: BTreeMap<u64, u64>,
    /// The number of log entries that the board has applied.
    applied: usize,
    /// The number of log entries whose deleted files have left the disk.
    reclaimed: usize,
    /// The board reclaims space in every pass whose number is a multiple of this.
    reclaim_period: u64,
    is_off: bool,
    needs_snapshot: bool,
}

impl Board {
    fn free_bytes(&self) -> i64 {
        CARD_BYTES - self.other_bytes - self.files.values().sum::<u64>() as i64
    }

    fn spare_bytes(&self) -> i64 {
        self.free_bytes() - LOW_MARK_BYTES as i64
    }

    fn is_at_floor(&self) -> bool {
        self.free_bytes() < FLOOR_BYTES as i64
    }

    /// Lets the other files grow or shrink until `bytes` are free.
    fn leave_free(&mut self, bytes: u64) {
        self.other_bytes += self.free_bytes() - bytes as i64;
    }
}

struct World {
    random: Random,
    start: Instant,
    passes: u64,
    boards: Vec<Board>,
    log: Vec<Entry>,
    /// The number and the size of each live picture, oldest first.
    pictures: VecDeque<(u64, u64)>,
    peak_bytes: u64,
    evicted_bytes: u64,
    planner: EvictionPlanner,
}

impl World {
    /// Returns boards with equal cards, which a camera has filled.
    fn full(seed: u64, boards: usize) -> World {
        let mut random = Random::new(seed);
        let board = |_| Board { reclaim_period: 1 + random.below(3), ..Board::default() };
        let mut world = World {
            boards: (0..boards).map(board).collect(),
            random,
            start: Instant::now(),
            passes: 0,
            log: Vec::new(),
            pictures: VecDeque::new(),
            peak_bytes: 0,
            evicted_bytes: 0,
            planner: EvictionPlanner::default(),
        };

        while world.passes < (CARD_BYTES as u64 - 2 * LOW_MARK_BYTES) / FILE_MAX_BYTES {
            world.pictures.push_back((world.passes, FILE_MAX_BYTES));
            world.passes += 1;
        }

        world.run_camera(FILLING_PASSES);
        world.idle(5);
        assert!(world.evicted_bytes > 0);
        world
    }

    fn quorum(&self) -> usize {
        self.boards.len() / 2 + 1
    }

    /// Returns whether the leader refuses new data, because it has no space or no quorum has.
    fn is_refusing(&self) -> bool {
        let has_space = |board: &&Board| !board.is_off && board.spare_bytes() >= 0;
        self.boards[0].spare_bytes() < 0 || self.boards.iter().filter(has_space).count() < self.quorum()
    }

    /// Runs passes in each of which the camera sends a picture.
    fn run_camera(&mut self, passes: u64) {
        for _ in 0..passes {
            let size = FILE_MAX_BYTES - self.random.below(FILE_MAX_BYTES / 2);
            if !self.is_refusing() {
                self.pictures.push_back((self.passes, size));
                self.log.push(Entry::Put(self.passes));
            }
            self.idle(1);
        }
    }

    /// Runs passes without new pictures.
    fn idle(&mut self, passes: u64) {
        for _ in 0..passes {
            self.passes += 1;
            self.replicate();
            self.evict();
        }
    }

    /// Lets each board that follows the log reclaim space, apply new entries, and fetch files while it has
    /// space.
    fn replicate(&mut self) {
        let is_refusing = self.is_refusing();
        for board in self.boards.iter_mut().filter(|board| !board.is_off && !board.needs_snapshot) {
            if self.passes.is_multiple_of(board.reclaim_period) {
                for entry in &self.log[board.reclaimed..board.applied] {
                    if let Entry::Delete(number) = entry {
                        board.files.remove(number);
                    }
                }
                board.reclaimed = board.applied;
            }

            if board.is_at_floor() && !is_refusing {
                continue;
            }
            board.applied = self.log.len();
            for (number, size) in &self.pictures {
                if !board.files.contains_key(number) && board.spare_bytes() >= 0 {
                    board.files.insert(*number, *size);
                }
            }
        }
    }

    fn report(&self, board: &Board) -> MemberReport {
        // A board knows only of the files whose entries it has applied.
        let is_known = |number| {
            !self.log[board.applied..].iter().any(|entry| matches!(entry, Entry::Put(put) if put == number))
        };
        let missing =
            self.pictures.iter().filter(|(number, _)| !board.files.contains_key(number) && is_known(number));

        let space = TellRoomResponse {
            spare_bytes: board.spare_bytes(),
            used_bytes: (CARD_BYTES - board.free_bytes()) as u64,
            disk_bytes: CARD_BYTES as u64,
            reclaimed_index: board.reclaimed as u64,
            capacity_bytes: Some(CARD_BYTES - board.other_bytes - LOW_MARK_BYTES as i64),
            missing_bytes: Some(missing.map(|(_, size)| size).sum()),
            is_at_floor: board.is_at_floor(),
            ..TellRoomResponse::default()
        };
        MemberReport {
            space,
            is_behind: board.needs_snapshot || self.log.len() - board.applied > BEHIND_ENTRIES,
            needs_snapshot: board.needs_snapshot,
            leader_refuses_data: self.is_refusing(),
            is_learner: false,
        }
    }

    /// Plans from the boards' reports, and appends the deletions to the log.
    fn evict(&mut self) {
        let file_bytes = self.pictures.iter().map(|(_, size)| size).sum();
        self.peak_bytes = self.peak_bytes.max(file_bytes);
        let load = Load {
            held: StoredBytes { file_bytes, ..StoredBytes::default() },
            protected_bytes: self.peak_bytes / 2,
            quorum: self.quorum(),
            low_mark_bytes: LOW_MARK_BYTES,
            ..Load::default()
        };

        let up = (0..).map(NodeId).zip(&self.boards).filter(|(_, board)| !board.is_off);
        let mut reports: BTreeMap<_, _> = up.map(|(id, board)| (id, self.report(board))).collect();
        reports.insert(NodeId(0), MemberReport::of_leader(reports[&NodeId(0)].space));
        let disks = project(&reports, NodeId(0), LOW_MARK_BYTES).disks;

        let review = review(&classified(&self.planner, &disks, load), load, &[], None);
        for stalled in &review.stalled {
            assert!(review.unfit.iter().all(|disk| disk.id != stalled.id || disk.remedy.is_empty()));
        }

        let now = self.start + Duration::from_secs(self.passes);
        let mut target = self.planner.plan(&Vec::from_iter(disks.into_values()), load, 0, now);
        while target.bytes > 0 {
            let (number, size) = self.pictures.pop_front().unwrap();
            self.log.push(Entry::Delete(number));
            self.planner.record_deletion(size, self.log.len() as u64, now);
            self.evicted_bytes += size;
            target.record_freed(size);
        }
    }

    /// Runs idle passes, after which every board must have space and all files. If that took an eviction, it
    /// must not have been too large.
    fn settle(&mut self) -> Result<(), Violation> {
        let evicted_before = self.evicted_bytes;
        self.idle(SETTLING_PASSES);

        let least_spare = self.boards.iter().map(Board::spare_bytes).min().unwrap();
        if least_spare <= 0 || self.boards.iter().any(|board| board.files.len() != self.pictures.len()) {
            return Err(Violation::NeverRecovers);
        }
        let is_excessive = least_spare as u64 > margin(LOW_MARK_BYTES) + SLACK_BYTES;
        if is_excessive && self.evicted_bytes > evicted_before {
            return Err(Violation::EvictedTwice);
        }
        Ok(())
    }
}

/// One voter stops applying entries, and resumes later. In a second world, that voter is off instead.
fn stop_and_resume(seed: u64) -> Result<(), Violation> {
    let mut random = Random::new(!seed);
    let boards = random.pick(&[3, 3, 5]);
    let mut world = World::full(seed, boards);
    let mut control = World::full(seed, boards);
    control.boards[1].is_off = true;

    // Other files fill its card, or a snapshot does, which fails and is fetched again.
    let needs_snapshot = random.below(2) == 0;
    world.boards[1].needs_snapshot = needs_snapshot;
    for _ in 0..=random.below(4) {
        world.boards[1].leave_free(random.below(if needs_snapshot { LOW_MARK_BYTES } else { FLOOR_BYTES }));
        let passes = 1 + random.below(30);
        let run = random.pick(&[World::run_camera, World::run_camera, World::idle]);
        run(&mut world, passes);
        run(&mut control, passes);
        if world.evicted_bytes > control.evicted_bytes {
            return Err(Violation::CostsMoreThanOff);
        }
    }

    // Other files may grow on further boards meanwhile, for which more is deleted.
    if random.below(2) == 0 {
        for board in world.boards.iter_mut().step_by(2) {
            board.other_bytes += margin(LOW_MARK_BYTES) as i64 / 2;
        }
        world.idle(10);
    }

    world.boards[1].needs_snapshot = false;
    world.boards[1].leave_free(FLOOR_BYTES + random.below(LOW_MARK_BYTES));
    world.settle()
}

/// Other files take every board below its floor at once. Returns the bytes that were evicted until all have
/// recovered.
fn fill_all_cards(seed: u64) -> Result<u64, Violation> {
    let mut world = World::full(seed, 1 + seed as usize % 3);
    for board in &mut world.boards {
        board.leave_free(world.random.below(FLOOR_BYTES));
    }
    world.settle()?;
    Ok(world.evicted_bytes)
}

#[test]
fn a_voter_that_applies_nothing_costs_no_more_than_one_that_is_off() {
    for seed in 0..SEEDS {
        assert_eq!(stop_and_resume(seed), Ok(()), "seed {seed}");
    }
}

#[test]
fn boards_that_are_all_at_their_floor_recover_as_if_none_could_stall() {
    for seed in 0..SEEDS / 3 {
        PLANTED.set(Some(Bug::FloorIgnored));
        let evicted_bytes = fill_all_cards(seed).unwrap();
        PLANTED.set(None);
        assert_eq!(fill_all_cards(seed), Ok(evicted_bytes), "seed {seed}");
    }
}

#[test]
fn planted_bugs_are_found() {
    for (bug, found_by) in [
        (Bug::FloorIgnored, Violation::CostsMoreThanOff),
        (Bug::FetchingVoterCounts, Violation::CostsMoreThanOff),
        (Bug::MissedDeletionsForgotten, Violation::EvictedTwice),
    ] {
        PLANTED.set(Some(bug));
        assert!((0..SEEDS).any(|seed| stop_and_resume(seed) == Err(found_by)), "{bug:?}");
    }

    PLANTED.set(Some(Bug::FloorAlwaysStalls));
    assert!((0..SEEDS).any(|seed| fill_all_cards(seed) == Err(Violation::NeverRecovers)));
}
