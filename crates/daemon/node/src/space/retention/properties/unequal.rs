//! Checks that one board's disk does not delete the history of all (rule 20 in `docs/internals/safety.md`), under
//! seeded random histories: unequal cards, other files, an album, boards that are off, boot from another card
//! or are replaced, new leaders, and failed writes.
//!
//! The leader sees only what the boards report. The checks use what is really on their disks. The state is a
//! list of sizes, because the other modules test the choice of files.

use std::collections::BTreeMap;

use proto::v1::TellRoomResponse;
use raft::NodeId;
use storage::Reserve;

use super::{
    cluster::{Cluster, WriteOutcome},
    random::Random,
    stores::{Files, PictureList, Store},
};
use crate::space::disk::planted::{Bug, PLANTED};
use crate::space::retention::{
    fit::DiskFit,
    members::REPORT_LIFETIME,
    planner::{margin, working_bytes},
    projection::MemberReport,
};

const SEEDS: u64 = 200;
const CARD_BYTES: u64 = 1_000_000;
/// The sizes of the cards, in per cent of `CARD_BYTES`.
const CARD_PERCENT: [u64; 10] = [100, 100, 100, 100, 97, 85, 70, 60, 30, 150];
/// The share of a card that the files of other programs take.
const OTHER_PERCENT: [u64; 9] = [0, 0, 0, 0, 5, 20, 27, 30, 60];
const LOW_MARK_BYTES: u64 = 50_000;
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

#[derive(Default)]
struct Board {
    size_bytes: u64,
    other_bytes: u64,
    files: Files,
    is_off: bool,
    is_learner: bool,
    /// The board has just booted, and does not know yet which files it lacks.
    is_checking: bool,
    /// The board reports its capacity.
    is_measured: bool,
}

impl Board {
    /// Returns a board without data, with a random card and a random amount of other files.
    fn blank(random: &mut Random) -> Board {
        let size_bytes = CARD_BYTES / 100 * random.pick(&CARD_PERCENT);
        Board { size_bytes, other_bytes: size_bytes / 100 * random.pick(&OTHER_PERCENT), ..Board::default() }
    }

    /// Returns the spare space that the board would have if it stored `file_bytes`.
    fn spare_with(&self, file_bytes: u64) -> i64 {
        let used_bytes = self.other_bytes + Reserve::bytes_for(self.size_bytes) + file_bytes;
        self.size_bytes as i64 - (used_bytes + LOW_MARK_BYTES) as i64
    }

    fn spare(&self) -> i64 {
        self.spare_with(self.files.bytes)
    }

    fn is_voting(&self) -> bool {
        !self.is_off && !self.is_learner
    }
}

/// Counts the events of a run, to prove that a test which passes has exercised them.
#[derive(Default)]
struct Counts {
    evictions: u64,
    promotions: u64,
    followed_advice: u64,
}

struct World {
    random: Random,
    boards: Vec<Board>,
    cluster: Cluster<PictureList>,
    allowance_bytes: i64,
    uploads: u64,
    pictures: Files,
    album: Files,
    most_held_bytes: u64,
    /// The boards whose disks counted in the last pass.
    counted: Vec<NodeId>,
    counts: Counts,
}

impl World {
    fn new(seed: u64) -> World {
        let mut random = Random::new(seed);
        let boards: Vec<_> = (0..random.pick(&[3, 3, 3, 5])).map(|_| Board::blank(&mut random)).collect();
        World {
            random,
            cluster: Cluster::new(PictureList::default(), boards.len(), LOW_MARK_BYTES),
            boards,
            allowance_bytes: 0,
            uploads: 0,
            pictures: Files::default(),
            album: Files::default(),
            most_held_bytes: 0,
            counted: Vec::new(),
            counts: Counts::default(),
        }
    }

    fn quorum(&self) -> usize {
        self.boards.len() / 2 + 1
    }

    fn live_bytes(&self) -> u64 {
        self.pictures.bytes + self.album.bytes
    }

    fn missing_bytes(&self, board: &Board) -> u64 {
        self.live_bytes() - board.files.bytes
    }

    /// Stores a new file on the voters that have space, if they are a quorum. The album also needs allowance.
    fn upload(&mut self, bucket: &str) {
        self.uploads += 1;
        let number = self.uploads;
        let size = FILE_MAX_BYTES - self.random.below(FILE_MAX_BYTES / 2);

        let accepts = |board: &Board| board.is_voting() && board.spare() > 0;
        let has_quorum = self.boards.iter().filter(|board| accepts(board)).count() >= self.quorum();
        if !has_quorum || (bucket == "album" && self.allowance_bytes < size as i64) {
            return;
        }

        self.allowance_bytes -= size as i64;
        if bucket == "cams" {
            self.pictures.insert(number, size);
            self.cluster.store.put(number, size);
        } else {
            self.album.insert(number, size);
        }
        for board in self.boards.iter_mut().filter(|board| accepts(board)) {
            board.files.insert(number, size);
        }
    }

    /// Lets each running board with space fetch a few missing files, and promotes the learners that have all.
    fn fetch_and_promote(&mut self) {
        let live_bytes = self.live_bytes();
        let is_fetching = |board: &&mut Board| {
            !board.is_off && board.spare() > 0 && (board.is_learner || board.files.bytes < live_bytes)
        };
        for board in self.boards.iter_mut().filter(is_fetching) {
            let live = self.pictures.sizes.iter().chain(&self.album.sizes);
            let mut missing: Vec<_> =
                live.filter(|(number, _)| !board.files.sizes.contains_key(number)).collect();
            for _ in 0..FETCHES_PER_PASS.min(missing.len()) {
                if board.spare() > 0 {
                    let (number, size) =
                        missing.swap_remove(self.random.below(missing.len() as u64) as usize);
                    board.files.insert(*number, *size);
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
        let at = self.random.below(self.boards.len() as u64) as usize;
        let voting = self.boards.iter().filter(|board| board.is_voting()).count();
        let may_fail = at != self.cluster.leader_index && voting > self.quorum();
        let board = &mut self.boards[at];

        match self.random.below(120) {
            0 | 1 if may_fail => board.is_off = true,
            // The board is replaced by a learner, or boots from a forgotten card.
            event @ (2 | 3) if may_fail => {
                *board = Board { is_learner: event == 2, ..Board::blank(&mut self.random) };
                self.cluster.replace(at);
            }
            4 => board.other_bytes = board.size_bytes / 100 * self.random.pick(&OTHER_PERCENT),
            5..=10 => {
                board.is_off = false;
                board.is_checking = true;
                board.is_measured = false;
                self.cluster.restart(at);
            }
            11..=16 if board.is_voting() => self.cluster.leader_index = at,
            17 => (0..10).for_each(|_| self.upload("album")),
            18..=20 => self.cluster.next_write = WriteOutcome::Refused,
            21..=23 => self.cluster.next_write = WriteOutcome::Unconfirmed,
            24..=29 => self.cluster.restart_all(),
            _ => {}
        }
    }

    fn report(&self, board: &Board) -> MemberReport {
        let space = TellRoomResponse {
            spare_bytes: board.spare(),
            used_bytes: (board.size_bytes - LOW_MARK_BYTES).saturating_sub_signed(board.spare()),
            disk_bytes: board.size_bytes,
            reclaimed_index: self.cluster.store.applied(),
            capacity_bytes: board
                .is_measured
                .then(|| (board.size_bytes - board.other_bytes - LOW_MARK_BYTES) as i64),
            missing_bytes: Some(if board.is_checking { 0 } else { self.missing_bytes(board) }),
            is_checking_blobs: board.is_checking,
            ..TellRoomResponse::default()
        };
        MemberReport { space, is_learner: board.is_learner, ..MemberReport::default() }
    }

    /// Returns whether the board is short of space, and can be made to fit by evicting no more than is
    /// allowed for it.
    fn deserves_eviction(&self, board: &Board, limit_bytes: u64) -> bool {
        let margin = margin(LOW_MARK_BYTES) as i64;
        let working_bytes = working_bytes(LOW_MARK_BYTES);
        let picture_bytes = self.pictures.bytes;

        // A voter that lacks no more than the working space is judged by what it has, and may be the
        // reference.
        let known = self.boards.iter().filter(|board| board.is_voting() && !board.is_checking);
        let least_missing = known.map(|board| self.missing_bytes(board)).min().unwrap_or(picture_bytes);
        let complete_spare = board.spare_with(self.live_bytes());
        let leader_missing = self.missing_bytes(&self.boards[self.cluster.leader_index]);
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
        self.shrink_to(self.cluster.store.max_bytes.unwrap_or(u64::MAX));
        self.fetch_and_promote();
        self.most_held_bytes = self.most_held_bytes.max(self.pictures.bytes);

        // Passes are so far apart that the last report of a board that is off has expired.
        let members =
            Vec::from_iter(self.boards.iter().map(|board| (!board.is_off).then(|| self.report(board))));
        let pass = self.cluster.run_pass(REPORT_LIFETIME, &members, |_, _, _| {});
        let leader = self.cluster.leader();
        let counted = leader.task.verdicts.iter().filter(|member| member.fit == DiskFit::Counts);
        self.counted = counted.map(|member| member.id).collect();
        self.allowance_bytes = leader.disk.allowance.left_bytes().unwrap().0;

        let kept_bytes = self.cluster.store.usage.bytes;
        let is_evicting = kept_bytes < self.pictures.bytes || pass.has_failed;
        let mut running = self.boards.iter().filter(|board| !board.is_off);
        if is_evicting && !running.any(|board| self.deserves_eviction(board, pass.limit_bytes)) {
            return Err(Violation::EvictedForUnfitDisk);
        }
        self.shrink_to(kept_bytes);

        // A measurement takes a random number of passes.
        for (id, board) in (0..).map(NodeId).zip(&mut self.boards) {
            let has_measured = board.is_measured || self.random.below(2) == 0;
            board.is_measured = has_measured && (pass.to_measure.contains(&id) || board.spare() < 0);
            board.is_checking = false;
        }

        self.counts.evictions += u64::from(is_evicting);
        if is_evicting && self.is_below_limit(pass.limit_bytes) { Err(Violation::BelowLimit) } else { Ok(()) }
    }

    fn is_below_limit(&self, leader_limit_bytes: u64) -> bool {
        // The saved peak may be a sixteenth behind.
        let limit_bytes = leader_limit_bytes.max(self.most_held_bytes * 15 / 32);
        self.pictures.bytes + FILE_MAX_BYTES < limit_bytes
    }

    /// Deletes the oldest pictures, each one whole, until at most `bytes` remain.
    fn shrink_to(&mut self, bytes: u64) {
        self.cluster.store.shrink_to(bytes);
        while self.pictures.bytes > bytes {
            let (&number, _) = self.pictures.sizes.first_key_value().unwrap();
            self.pictures.remove(number);
            self.boards.iter_mut().for_each(|board| board.files.remove(number));
        }
    }

    /// Checks that the set of disks that count becomes stable: first while only the camera runs, and then
    /// without any uploads.
    fn check_settling(&mut self) -> Result<(), Violation> {
        (0..SETTLING_PASSES).try_for_each(|_| self.run_pass())?;

        // Whether a disk fits that is this close to the limit depends on the last few pictures.
        let least_bytes = self.album.bytes + self.cluster.leader().limit_bytes();
        let is_borderline = |board: &Board| board.spare_with(least_bytes).unsigned_abs() <= LOW_MARK_BYTES;
        if !self.boards.iter().any(is_borderline) {
            self.check_same_disks_count(World::run_pass)?;
        }

        (0..WATCHED_PASSES).try_for_each(|_| self.run_idle_pass())?;
        self.check_same_disks_count(World::run_idle_pass)
    }

    /// Runs `pass` repeatedly, and fails if the set of disks that count changes.
    fn check_same_disks_count(
        &mut self,
        pass: fn(&mut World) -> Result<(), Violation>,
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
        if !self.boards.iter().any(|board| board.is_voting() && self.missing_bytes(board) == 0) {
            return Ok(());
        }

        let lacks_much = |board: &Board| !board.is_off && self.missing_bytes(board) > 2 * LOW_MARK_BYTES;
        // A disk that counts lacks files only while the others leave no quorum.
        let mut left_out = (0..self.boards.len()).filter(|at| !self.counted.contains(&NodeId(*at as u64)));
        let Some(at) = left_out.find(|at| lacks_much(&self.boards[*at])) else { return Ok(()) };
        let findings = self.cluster.leader().disk.findings_to_wire();
        let unfit_disk = findings.unfit_disks.iter().find(|disk| disk.node_id == at as u64);
        let remedy = &unfit_disk.ok_or(Violation::UnfitDiskNotNamed)?.remedy;

        let Some((_, size)) = remedy.split_once("bucket set cams --max ") else { return Ok(()) };
        let (number, unit) = size.split_at(size.find(char::is_alphabetic).unwrap());
        let units = BTreeMap::from([("B`", 1), ("kB`", 1_000), ("KiB`", 1 << 10), ("MB`", 1_000_000)]);
        let max_bytes = number.parse::<u64>().unwrap() * units[unit];

        self.cluster.store.set_max(max_bytes);
        self.shrink_to(max_bytes);
        self.most_held_bytes = 0;
        self.counts.followed_advice += 1;

        let fits_at_once = self.boards[at].spare_with(self.live_bytes()) > 0;
        (0..WATCHED_PASSES).try_for_each(|_| self.run_pass())?;
        let board = &self.boards[at];
        let is_whole = board.is_voting() && self.missing_bytes(board) == 0;
        if fits_at_once && is_whole { Ok(()) } else { Err(Violation::AdviceDoesNotFit) }
    }
}

fn run(seed: u64) -> Result<Counts, Violation> {
    let mut world = World::new(seed);
    // Most real clusters have equal cards, to which nothing happens. A quarter of the seeds cover those.
    let is_ordinary = seed.is_multiple_of(4);
    if is_ordinary {
        world.boards.iter_mut().for_each(|board| board.size_bytes = CARD_BYTES);
    }

    let eventful_passes = if is_ordinary { 0 } else { EVENTFUL_PASSES };
    for _ in 0..eventful_passes {
        world.random_event();
        world.run_pass()?;
    }

    world.cluster.next_write = WriteOutcome::Done;
    world.check_settling()?;
    world.check_advice()?;
    Ok(world.counts)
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
