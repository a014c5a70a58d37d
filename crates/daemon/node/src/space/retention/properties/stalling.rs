//! Checks, under seeded random histories, that a voter which applies no entries costs no more pictures than
//! one that is off.
//!
//! Here deletions reach a board only through the log, and it reclaims their space a few passes later. A board
//! below its floor follows Raft's rule: it takes entries only from a leader that refuses new data. The first
//! board leads.

use std::collections::BTreeMap;

use proto::v1::TellRoomResponse;
use storage::FLOOR_DIVISOR;

use super::{
    cluster::Cluster,
    random::Random,
    stores::{Files, ListEntry, PictureList},
};
use crate::space::disk::planted::{Bug, PLANTED};
use crate::space::retention::{members::REPORT_LIFETIME, planner::margin, projection::MemberReport};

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

#[derive(Default)]
struct Board {
    /// The space that other programs take on the card.
    other_bytes: i64,
    files: Files,
    /// The sizes of the files whose entries it has applied, but which it has not fetched, by their numbers.
    unfetched: BTreeMap<u64, u64>,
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
        CARD_BYTES - self.other_bytes - self.files.bytes as i64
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
    passes: u64,
    boards: Vec<Board>,
    cluster: Cluster<PictureList>,
}

impl World {
    /// Returns boards with equal cards, which a camera has filled.
    fn full(seed: u64, boards: usize) -> World {
        let mut random = Random::new(seed);
        let board = |_| Board { reclaim_period: 1 + random.below(3), ..Board::default() };
        let mut world = World {
            boards: (0..boards).map(board).collect(),
            random,
            passes: 0,
            cluster: Cluster::new(PictureList::default(), boards, LOW_MARK_BYTES),
        };

        while world.passes < (CARD_BYTES as u64 - 2 * LOW_MARK_BYTES) / FILE_MAX_BYTES {
            world.cluster.store.put(world.passes, FILE_MAX_BYTES);
            world.passes += 1;
        }

        world.run_camera(FILLING_PASSES);
        world.idle(5);
        assert!(world.evicted_bytes() > 0);
        world
    }

    fn evicted_bytes(&self) -> u64 {
        self.cluster.store.usage.retired_bytes
    }

    /// Returns the number of the oldest live picture.
    fn oldest_live(&self) -> u64 {
        self.cluster.store.pictures[0].0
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
                self.cluster.store.put(self.passes, size);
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
        let oldest_live = self.oldest_live();
        let log = &self.cluster.store.log;
        for board in self.boards.iter_mut().filter(|board| !board.is_off && !board.needs_snapshot) {
            if self.passes.is_multiple_of(board.reclaim_period) {
                for entry in &log[board.reclaimed..board.applied] {
                    if let ListEntry::Delete { number } = *entry {
                        board.files.remove(number);
                    }
                }
                board.reclaimed = board.applied;
            }

            if board.is_at_floor() && !is_refusing {
                continue;
            }
            for entry in &log[board.applied..] {
                if let ListEntry::Put { number, size } = *entry {
                    board.unfetched.insert(number, size);
                }
            }
            board.applied = log.len();

            while board.spare_bytes() >= 0
                && let Some((number, size)) = board.unfetched.pop_first()
            {
                if number >= oldest_live {
                    board.files.insert(number, size);
                }
            }
        }
    }

    fn report(&self, board: &Board) -> MemberReport {
        let missing = board.unfetched.range(self.oldest_live()..);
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
            is_behind: board.needs_snapshot || self.cluster.store.log.len() - board.applied > BEHIND_ENTRIES,
            needs_snapshot: board.needs_snapshot,
            leader_refuses_data: self.is_refusing(),
            is_learner: false,
        }
    }

    /// Runs one pass on each board, so much later that the last report of a board that is off has expired.
    fn evict(&mut self) {
        let members =
            Vec::from_iter(self.boards.iter().map(|board| (!board.is_off).then(|| self.report(board))));
        self.cluster.run_pass(REPORT_LIFETIME, &members, |_, _, _| {});

        let review = &self.cluster.leader().disk.findings.lock().unwrap().review;
        for stalled in &review.stalled {
            assert!(review.unfit.iter().all(|disk| disk.id != stalled.id || disk.remedy.is_empty()));
        }
    }

    /// Runs idle passes, after which every board must have space and all files. If that took an eviction, it
    /// must not have been too large.
    fn settle(&mut self) -> Result<(), Violation> {
        let evicted_before = self.evicted_bytes();
        self.idle(SETTLING_PASSES);

        let least_spare = self.boards.iter().map(Board::spare_bytes).min().unwrap();
        if least_spare <= 0
            || self.boards.iter().any(|board| board.files.sizes.len() != self.cluster.store.pictures.len())
        {
            return Err(Violation::NeverRecovers);
        }
        let is_excessive = least_spare as u64 > margin(LOW_MARK_BYTES) + SLACK_BYTES;
        if is_excessive && self.evicted_bytes() > evicted_before {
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
        if world.evicted_bytes() > control.evicted_bytes() {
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
    Ok(world.evicted_bytes())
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
