//! Checks that one board's disk does not delete the history of all (rule 20 in `docs/internals/safety.md`), under
//! seeded random histories: unequal cards, other files, an album, boards that are off, boot from another card
//! or are replaced, new leaders, and failed writes.
//!
//! Here all boards apply each entry and reclaim its space at once, and only fetching takes time.

use std::collections::BTreeMap;

use raft::NodeId;

use super::{
    cluster::WriteOutcome,
    random::Random,
    stores::Files,
    world::{Board, CARD_BYTES, LOW_MARK_BYTES, World},
};
use crate::space::disk::planted::{Bug, PLANTED};
use crate::space::retention::{
    fit::DiskFit,
    planner::{margin, working_bytes},
};

const SEEDS: u64 = 200;
/// The sizes of the cards, in per cent of `CARD_BYTES`.
const CARD_PERCENT: [u64; 10] = [100, 100, 100, 100, 97, 85, 70, 60, 30, 150];
/// The share of a card that the files of other programs take.
const OTHER_PERCENT: [u64; 9] = [0, 0, 0, 0, 5, 20, 27, 30, 60];
const FILE_MAX_BYTES: u64 = 12_000;
const FETCHES_PER_PASS: usize = 8;
const EVENTFUL_PASSES: u64 = 250;
/// Enough passes for the camera to fill the largest card.
const SETTLING_PASSES: u64 = 200;
const WATCHED_PASSES: u64 = 60;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Violation {
    /// Eviction went more than one file below the limit.
    BelowLimit,
    /// Pictures were evicted although no disk deserved that.
    EvictedForUnfitDisk,
    /// The set of disks that count keeps changing.
    NeverSettles,
    /// The review omits a disk that lacks many files and does not count.
    UnfitDiskNotNamed,
    /// The advised `--max` does not make the disk fit.
    AdviceDoesNotFit,
}

impl Board {
    /// Returns a board without data, with a random card and a random amount of other files.
    fn blank(random: &mut Random) -> Board {
        let mut board =
            Board { size_bytes: CARD_BYTES / 100 * random.pick(&CARD_PERCENT), ..Board::default() };
        board.change_other_files(random);
        board
    }

    fn change_other_files(&mut self, random: &mut Random) {
        self.other_bytes = (self.size_bytes / 100 * random.pick(&OTHER_PERCENT)) as i64;
    }
}

/// Counts the events of a run, to prove that a test which passes has exercised them.
#[derive(Default)]
struct Counts {
    evictions: u64,
    promotions: u64,
    followed_advice: u64,
}

struct Run {
    world: World,
    allowance_bytes: i64,
    uploads: u64,
    /// The files of a bucket without rules.
    album: Files,
    most_held_bytes: u64,
    /// The boards whose disks counted in the last pass.
    counted: Vec<NodeId>,
    counts: Counts,
}

impl Run {
    fn new(seed: u64) -> Run {
        let mut random = Random::new(seed);
        let boards = (0..random.pick(&[3, 3, 3, 5])).map(|_| Board::blank(&mut random)).collect();
        Run {
            world: World::new(random, boards),
            allowance_bytes: 0,
            uploads: 0,
            album: Files::default(),
            most_held_bytes: 0,
            counted: Vec::new(),
            counts: Counts::default(),
        }
    }

    fn live_bytes(&self) -> u64 {
        self.world.picture_bytes() + self.album.bytes
    }

    /// Stores a new file on the voters that have space, if they are a quorum. The album also needs allowance.
    fn upload(&mut self, bucket: &str) {
        self.uploads += 1;
        let number = self.uploads;
        let size = FILE_MAX_BYTES - self.world.random.below(FILE_MAX_BYTES / 2);

        let accepts = |board: &Board| board.is_voting() && board.spare() > 0;
        let has_quorum =
            self.world.boards.iter().filter(|board| accepts(board)).count() >= self.world.quorum();
        if !has_quorum || (bucket == "album" && self.allowance_bytes < size as i64) {
            return;
        }

        self.allowance_bytes -= size as i64;
        if bucket == "cams" {
            self.world.cluster.store.put(number, size);
        } else {
            self.album.insert(number, size);
            self.world.boards.iter_mut().for_each(|board| board.missing.insert(number, size));
        }
        self.replicate();
        self.world.boards.iter_mut().filter(|board| accepts(board)).for_each(|board| board.fetch(number));
    }

    fn replicate(&mut self) {
        for board in &mut self.world.boards {
            board.apply(&self.world.cluster.store.log);
            board.reclaim(&self.world.cluster.store.log);
        }
    }

    /// Lets each running board with space fetch a few missing files, and promotes the learners that have all.
    fn fetch_and_promote(&mut self) {
        for board in self.world.boards.iter_mut().filter(|board| !board.is_off && board.spare() > 0) {
            let mut missing = Vec::from_iter(board.missing.sizes.keys().copied());
            for _ in 0..FETCHES_PER_PASS.min(missing.len()) {
                if board.spare() > 0 {
                    board.fetch(missing.swap_remove(self.world.random.below(missing.len() as u64) as usize));
                }
            }

            if board.is_learner && missing.is_empty() {
                board.is_learner = false;
                self.counts.promotions += 1;
            }
        }
    }

    /// Now and then, lets a board fail, boot, lead, or change its card or its other files, uploads to the
    /// album, or lets a write fail.
    fn random_event(&mut self) {
        let at = self.world.random.below(self.world.boards.len() as u64) as usize;
        let voting = self.world.boards.iter().filter(|board| board.is_voting()).count();
        let may_fail = at != self.world.cluster.leader_index && voting > self.world.quorum();
        let board = &mut self.world.boards[at];

        match self.world.random.below(120) {
            0 | 1 if may_fail => board.is_off = true,
            // The board is replaced by a learner, or boots from a forgotten card.
            event @ (2 | 3) if may_fail => {
                let missing = self.album.clone();
                *board = Board { is_learner: event == 2, missing, ..Board::blank(&mut self.world.random) };
                self.world.cluster.replace(at);
                self.replicate();
            }
            4 => board.change_other_files(&mut self.world.random),
            5..=10 => {
                board.is_off = false;
                board.is_checking = true;
                board.is_measured = false;
                self.world.cluster.restart(at);
            }
            11..=16 if board.is_voting() => self.world.cluster.leader_index = at,
            17 => (0..10).for_each(|_| self.upload("album")),
            18..=20 => self.world.cluster.next_write = WriteOutcome::Refused,
            21..=23 => self.world.cluster.next_write = WriteOutcome::Unconfirmed,
            24..=29 => self.world.cluster.restart_all(),
            _ => {}
        }
    }

    /// Returns whether the board is short of space, and can be made to fit by evicting no more than is
    /// allowed for it. The boards and `picture_bytes` are as they were before the eviction.
    fn deserves_eviction(&self, board: &Board, picture_bytes: u64, limit_bytes: u64) -> bool {
        let margin = margin(LOW_MARK_BYTES) as i64;
        let working_bytes = working_bytes(LOW_MARK_BYTES);

        // A voter that lacks no more than the working space is judged by what it has, and may be the
        // reference.
        let known = self.world.boards.iter().filter(|board| board.is_voting() && !board.is_checking);
        let least_missing = known.map(|board| board.missing.bytes).min().unwrap_or(picture_bytes);
        let complete_spare = board.spare_with(picture_bytes + self.album.bytes);
        let leader_missing = self.world.boards[self.world.cluster.leader_index].missing.bytes;
        let is_exact = board.is_learner && leader_missing == 0;
        let best_spare = complete_spare + if is_exact { 0 } else { working_bytes.max(least_missing) as i64 };

        let evictable_bytes = picture_bytes.saturating_sub(limit_bytes);
        if board.is_learner {
            let budget = (picture_bytes / 10).max(working_bytes).min(evictable_bytes);
            return complete_spare < margin && best_spare + budget as i64 > 0;
        }
        board.spare() < margin && best_spare + evictable_bytes as i64 > 0
    }

    fn run_pass(&mut self) -> Result<(), Violation> {
        self.upload("cams");
        self.run_idle_pass()
    }

    /// Runs and checks one pass on each board, without a new picture.
    fn run_idle_pass(&mut self) -> Result<(), Violation> {
        self.shrink_to(self.world.cluster.store.max_bytes.unwrap_or(u64::MAX));
        self.fetch_and_promote();
        self.most_held_bytes = self.most_held_bytes.max(self.world.picture_bytes());

        let picture_bytes = self.world.picture_bytes();
        let pass = self.world.run_pass();
        let leader = self.world.cluster.leader();
        let counted = leader.task.verdicts.iter().filter(|member| member.fit == DiskFit::Counts);
        self.counted = counted.map(|member| member.id).collect();
        self.allowance_bytes = leader.disk.allowance.left_bytes().unwrap().0;

        let is_evicting = self.world.picture_bytes() < picture_bytes || pass.has_failed;
        let mut running = self.world.boards.iter().filter(|board| !board.is_off);
        if is_evicting && !running.any(|board| self.deserves_eviction(board, picture_bytes, pass.limit_bytes))
        {
            return Err(Violation::EvictedForUnfitDisk);
        }
        self.replicate();

        // A measurement takes a random number of passes.
        for (id, board) in (0..).map(NodeId).zip(&mut self.world.boards) {
            let has_measured = board.is_measured || self.world.random.below(2) == 0;
            board.is_measured = has_measured && (pass.to_measure.contains(&id) || board.spare() < 0);
            board.is_checking = false;
        }

        self.counts.evictions += u64::from(is_evicting);
        if is_evicting && self.is_below_limit(pass.limit_bytes) { Err(Violation::BelowLimit) } else { Ok(()) }
    }

    fn is_below_limit(&self, leader_limit_bytes: u64) -> bool {
        // The saved peak may be a sixteenth behind.
        let limit_bytes = leader_limit_bytes.max(self.most_held_bytes * 15 / 32);
        self.world.picture_bytes() + FILE_MAX_BYTES < limit_bytes
    }

    /// Deletes the oldest pictures, each one whole, until at most `bytes` remain.
    fn shrink_to(&mut self, bytes: u64) {
        self.world.cluster.store.shrink_to(bytes);
        self.replicate();
    }

    /// Checks that the set of disks that count becomes stable: first while only the camera runs, and then
    /// without any uploads.
    fn check_settling(&mut self) -> Result<(), Violation> {
        (0..SETTLING_PASSES).try_for_each(|_| self.run_pass())?;

        // Whether a disk fits that is this close to the limit depends on the last few pictures.
        let least_bytes = self.album.bytes + self.world.cluster.leader().limit_bytes();
        let is_borderline = |board: &Board| board.spare_with(least_bytes).unsigned_abs() <= LOW_MARK_BYTES;
        if !self.world.boards.iter().any(is_borderline) {
            self.check_same_disks_count(Run::run_pass)?;
        }

        (0..WATCHED_PASSES).try_for_each(|_| self.run_idle_pass())?;
        self.check_same_disks_count(Run::run_idle_pass)
    }

    /// Runs `pass` repeatedly, and fails if the set of disks that count changes.
    fn check_same_disks_count(
        &mut self,
        pass: fn(&mut Run) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        let counted = self.counted.clone();
        for _ in 0..WATCHED_PASSES {
            pass(self)?;
            if self.counted != counted {
                return Err(Violation::NeverSettles);
            }
        }
        Ok(())
    }

    /// Checks that a disk which is left out is reported, and fits once the owner runs the command in the
    /// alert.
    fn check_advice(&mut self) -> Result<(), Violation> {
        // Without a voter that has all files, nobody can tell how much space they need.
        if !self.world.boards.iter().any(|board| board.is_voting() && board.missing.bytes == 0) {
            return Ok(());
        }

        let lacks_much = |board: &Board| !board.is_off && board.missing.bytes > 2 * LOW_MARK_BYTES;
        // A disk that counts lacks files only while the others leave no quorum.
        let mut left_out =
            (0..self.world.boards.len()).filter(|at| !self.counted.contains(&NodeId(*at as u64)));
        let Some(at) = left_out.find(|at| lacks_much(&self.world.boards[*at])) else { return Ok(()) };
        let findings = self.world.cluster.leader().disk.findings_to_wire();
        let unfit_disk = findings.unfit_disks.iter().find(|disk| disk.node_id == at as u64);
        let remedy = &unfit_disk.ok_or(Violation::UnfitDiskNotNamed)?.remedy;

        let Some((_, size)) = remedy.split_once("bucket set cams --max ") else { return Ok(()) };
        let (number, unit) = size.split_at(size.find(char::is_alphabetic).unwrap());
        let units = BTreeMap::from([("B`", 1), ("kB`", 1_000), ("KiB`", 1 << 10), ("MB`", 1_000_000)]);
        let max_bytes = number.parse::<u64>().unwrap() * units[unit];

        self.world.cluster.store.set_max(max_bytes);
        self.shrink_to(max_bytes);
        self.most_held_bytes = 0;
        self.counts.followed_advice += 1;

        let fits_at_once = self.world.boards[at].spare_with(self.live_bytes()) > 0;
        (0..WATCHED_PASSES).try_for_each(|_| self.run_pass())?;
        let board = &self.world.boards[at];
        let is_whole = board.is_voting() && board.missing.bytes == 0;
        if fits_at_once && is_whole { Ok(()) } else { Err(Violation::AdviceDoesNotFit) }
    }
}

fn run(seed: u64) -> Result<Counts, Violation> {
    let mut run = Run::new(seed);
    // Most real clusters have equal cards, to which nothing happens. A quarter of the seeds cover those.
    let is_ordinary = seed.is_multiple_of(4);
    if is_ordinary {
        run.world.boards.iter_mut().for_each(|board| board.size_bytes = CARD_BYTES);
    }

    let eventful_passes = if is_ordinary { 0 } else { EVENTFUL_PASSES };
    for _ in 0..eventful_passes {
        run.random_event();
        run.run_pass()?;
    }

    run.world.cluster.next_write = WriteOutcome::Done;
    run.check_settling()?;
    run.check_advice()?;
    Ok(run.counts)
}

#[test]
fn pictures_go_only_for_disks_that_can_fit() {
    let results: Vec<_> = (0..SEEDS).map(run).collect();
    let violations: Vec<_> =
        (0..).zip(&results).filter_map(|(seed, run)| Some((seed, run.as_ref().err()?))).collect();
    assert!(violations.is_empty(), "seeds and their violations: {violations:?}");

    let total = |count: fn(&Counts) -> u64| results.iter().flatten().map(count).sum::<u64>();
    let totals = [total(|run| run.evictions), total(|run| run.promotions), total(|run| run.followed_advice)];
    assert!(totals.iter().all(|times| *times >= SEEDS / 10), "{totals:?} events of each kind prove little");
}

#[test]
fn planted_bugs_are_found() {
    for (bug, found_by) in [
        (Bug::MissingFilesIgnored, Violation::EvictedForUnfitDisk),
        (Bug::NoLearnerBudget, Violation::EvictedForUnfitDisk),
        (Bug::CrowdedByCurrentUse, Violation::NeverSettles),
        (Bug::PeakFollowsDeletions, Violation::BelowLimit),
    ] {
        PLANTED.set(Some(bug));
        assert!((0..SEEDS).any(|seed| run(seed).err() == Some(found_by)), "{bug:?}");
    }
}
