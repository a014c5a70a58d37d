//! Checks, under seeded random histories, that a voter which applies no entries costs no more pictures than
//! one that is off.
//!
//! Here a board reclaims the space of deletions a few passes late, and the floor applies. The first board leads.

use super::{
    random::Random,
    world::{Board, CARD_BYTES, FLOOR_BYTES, LOW_MARK_BYTES, World},
};
use crate::space::disk::planted::{Bug, PLANTED};
use crate::space::retention::planner::margin;

const SEEDS: u64 = 60;
const FILE_MAX_BYTES: u64 = 6_000;
/// The most that an eviction frees beyond the margin: a portion, and the rest of its last file.
const SLACK_BYTES: u64 = LOW_MARK_BYTES / 16 + FILE_MAX_BYTES;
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

impl Board {
    /// Lets the other files grow or shrink until `bytes` are free.
    fn leave_free(&mut self, bytes: u64) {
        self.other_bytes += self.free_bytes() - bytes as i64;
    }
}

struct Run {
    world: World,
    passes: u64,
    /// Each board reclaims space in every pass whose number is a multiple of its period.
    reclaim_periods: Vec<u64>,
}

impl Run {
    /// Returns boards with equal cards, which a camera has filled.
    fn full(seed: u64, boards: usize) -> Run {
        let mut random = Random::new(seed);
        let reclaim_periods = (0..boards).map(|_| 1 + random.below(3)).collect();
        let board = |_| Board { size_bytes: CARD_BYTES, is_measured: true, ..Board::default() };
        let world = World { has_floor: true, ..World::new(random, (0..boards).map(board).collect()) };
        let mut run = Run { world, passes: 0, reclaim_periods };

        while run.world.boards[0].spare_with(run.world.picture_bytes()) > LOW_MARK_BYTES as i64 {
            run.world.cluster.store.put(run.passes, FILE_MAX_BYTES);
            run.passes += 1;
        }

        run.run_camera(FILLING_PASSES);
        run.idle(5);
        assert!(run.evicted_bytes() > 0);
        run
    }

    fn evicted_bytes(&self) -> u64 {
        self.world.cluster.store.usage.retired_bytes
    }

    /// Runs passes in each of which the camera sends a picture.
    fn run_camera(&mut self, passes: u64) {
        for _ in 0..passes {
            let size = FILE_MAX_BYTES - self.world.random.below(FILE_MAX_BYTES / 2);
            if !self.world.is_refusing() {
                self.world.cluster.store.put(self.passes, size);
            }
            self.idle(1);
        }
    }

    /// Runs passes without new pictures.
    fn idle(&mut self, passes: u64) {
        for _ in 0..passes {
            self.passes += 1;
            self.replicate();
            self.world.run_pass();

            let review = &self.world.cluster.leader().disk.findings.lock().unwrap().review;
            for stalled in &review.stalled {
                assert!(review.unfit.iter().all(|disk| disk.id != stalled.id || disk.remedy.is_empty()));
            }
        }
    }

    /// Lets each board that follows the log reclaim space, apply new entries, and fetch files while it has
    /// space.
    fn replicate(&mut self) {
        let world = &mut self.world;
        let is_refusing = world.is_refusing();
        for (at, reclaim_period) in self.reclaim_periods.iter().enumerate() {
            let board = &mut world.boards[at];
            if board.is_off || board.needs_snapshot {
                continue;
            }
            if self.passes.is_multiple_of(*reclaim_period) {
                board.reclaim(&world.cluster.store.log);
            }
            if world.is_at_floor(&world.boards[at]) && !is_refusing {
                continue;
            }

            let board = &mut world.boards[at];
            board.apply(&world.cluster.store.log);
            while board.spare() >= 0
                && let Some((&number, _)) = board.missing.sizes.first_key_value()
            {
                board.fetch(number);
            }
        }
    }

    /// Runs idle passes, after which every board must have space and all files. If that took an eviction, it
    /// must not have been too large.
    fn settle(&mut self) -> Result<(), Violation> {
        let evicted_before = self.evicted_bytes();
        self.idle(SETTLING_PASSES);

        let least_spare = self.world.boards.iter().map(Board::spare).min().unwrap();
        if least_spare <= 0
            || self
                .world
                .boards
                .iter()
                .any(|board| board.files.sizes.len() != self.world.cluster.store.pictures.len())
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

/// One voter stops applying entries, and resumes later. In a second run, that voter is off instead.
fn stop_and_resume(seed: u64) -> Result<(), Violation> {
    let mut random = Random::new(!seed);
    let boards = random.pick(&[3, 3, 5]);
    let mut run = Run::full(seed, boards);
    let mut control = Run::full(seed, boards);
    control.world.boards[1].is_off = true;

    // Other files fill its card, or a snapshot does, which fails and is fetched again.
    let needs_snapshot = random.below(2) == 0;
    run.world.boards[1].needs_snapshot = needs_snapshot;
    for _ in 0..=random.below(4) {
        run.world.boards[1].leave_free(random.below(if needs_snapshot {
            LOW_MARK_BYTES
        } else {
            FLOOR_BYTES
        }));
        let passes = 1 + random.below(30);
        let go_on = random.pick(&[Run::run_camera, Run::run_camera, Run::idle]);
        go_on(&mut run, passes);
        go_on(&mut control, passes);
        if run.evicted_bytes() > control.evicted_bytes() {
            return Err(Violation::CostsMoreThanOff);
        }
    }

    // Other files may grow on further boards meanwhile, for which more is deleted.
    if random.below(2) == 0 {
        for board in run.world.boards.iter_mut().step_by(2) {
            board.other_bytes += margin(LOW_MARK_BYTES) as i64 / 2;
        }
        run.idle(10);
    }

    run.world.boards[1].needs_snapshot = false;
    run.world.boards[1].leave_free(FLOOR_BYTES + random.below(LOW_MARK_BYTES));
    run.settle()
}

/// Other files take every board below its floor at once. Returns the bytes that were evicted until all have
/// recovered.
fn fill_all_cards(seed: u64) -> Result<u64, Violation> {
    let mut run = Run::full(seed, 1 + seed as usize % 3);
    for board in &mut run.world.boards {
        board.leave_free(run.world.random.below(FLOOR_BYTES));
    }
    run.settle()?;
    Ok(run.evicted_bytes())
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
