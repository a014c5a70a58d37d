//! Checks that one board's disk does not delete the history of all (rule 20 in `docs/safety.md`), under
//! seeded random histories: unequal cards, other files, an album, boards that are off, boot from another card
//! or are replaced, and new leaders.
//!
//! The planner sees only what the boards report. The checks use what is really on their disks. The state is a
//! list of sizes, because the other modules test the choice of files.

use std::{collections::BTreeMap, time::Duration};

use proto::v1::TellRoomResponse;
use raft::NodeId;
use replica::state::{Bucket, BucketRules, BucketUsage, WhenFull};
use storage::Reserve;
use tokio::time::Instant;

use super::leader::Random;
use crate::{
    disk::DiskReview,
    retention::{
        account::StoredBytes,
        fit::DiskFit,
        peak::{Peak, SavedPeak},
        planted::{Bug, PLANTED},
        projection::{MemberReport, project},
        review::{classified, review},
        space::{EvictionPlanner, Load, margin, working_bytes},
        view::StateView,
    },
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

/// The sizes of files, by their numbers.
#[derive(Default)]
struct Files {
    sizes: BTreeMap<u64, u64>,
    bytes: u64,
}

impl Files {
    fn insert(&mut self, number: u64, size: u64) {
        self.sizes.insert(number, size);
        self.bytes += size;
    }

    fn remove(&mut self, number: u64) {
        self.bytes -= self.sizes.remove(&number).unwrap_or(0);
    }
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
    now: Instant,
    boards: Vec<Board>,
    leader_index: usize,
    planner: EvictionPlanner,
    peak: Peak,
    saved_peak: SavedPeak,
    allowance_bytes: i64,
    max_bytes: Option<u64>,
    retired_bytes: u64,
    uploads: u64,
    pictures: Files,
    album: Files,
    most_held_bytes: u64,
    /// The boards whose disks counted in the last pass.
    counted: Vec<NodeId>,
    review: DiskReview,
    counts: Counts,
}

impl World {
    fn new(seed: u64) -> World {
        let mut random = Random::new(seed);
        let boards = (0..random.pick(&[3, 3, 3, 5])).map(|_| Board::blank(&mut random)).collect();
        World {
            random,
            now: Instant::now(),
            boards,
            leader_index: 0,
            planner: EvictionPlanner::default(),
            peak: Peak::default(),
            saved_peak: SavedPeak::default(),
            allowance_bytes: 0,
            max_bytes: None,
            retired_bytes: 0,
            uploads: 0,
            pictures: Files::default(),
            album: Files::default(),
            most_held_bytes: 0,
            counted: Vec::new(),
            review: DiskReview::default(),
            counts: Counts::default(),
        }
    }

    /// Builds a view of the bucket `cams`, and updates the peak from it.
    fn observe(&mut self) -> StateView {
        let buckets = vec![Bucket {
            name: "cams".into(),
            made: Default::default(),
            rules: BucketRules { max_bytes: self.max_bytes, when_full: WhenFull::DeleteOldest, keep_s: None },
            usage: Some(BucketUsage {
                bytes: self.pictures.bytes,
                retired_bytes: self.retired_bytes,
                ..BucketUsage::default()
            }),
            is_being_indexed: false,
            trash: None,
        }];

        let view = StateView { held: StoredBytes::nominal(&buckets, &[]), buckets, ..StateView::default() };
        self.saved_peak = self.peak.observe(&view).unwrap_or(self.saved_peak);
        view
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
        let files = if bucket == "cams" { &mut self.pictures } else { &mut self.album };
        files.insert(number, size);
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

    /// Now and then, lets a board fail, boot, lead, or change its card or its other files, or uploads to the
    /// album.
    fn random_event(&mut self) {
        let at = self.random.below(self.boards.len() as u64) as usize;
        let voting = self.boards.iter().filter(|board| board.is_voting()).count();
        let may_fail = at != self.leader_index && voting > self.quorum();
        let board = &mut self.boards[at];

        match self.random.below(120) {
            0 | 1 if may_fail => board.is_off = true,
            2 if may_fail => *board = Board { is_learner: true, ..Board::blank(&mut self.random) },
            // The board boots from a forgotten card.
            3 if may_fail => *board = Board::blank(&mut self.random),
            4 => board.other_bytes = board.size_bytes / 100 * self.random.pick(&OTHER_PERCENT),
            5..=10 => {
                board.is_off = false;
                board.is_checking = true;
                board.is_measured = false;
            }
            11..=16 if board.is_voting() => {
                self.leader_index = at;
                self.planner = EvictionPlanner::default();
                self.peak = Peak::resumed(self.saved_peak);
            }
            17 => (0..10).for_each(|_| self.upload("album")),
            _ => {}
        }
    }

    fn report(&self, board: &Board) -> MemberReport {
        let space = TellRoomResponse {
            spare_bytes: board.spare(),
            used_bytes: (board.size_bytes - LOW_MARK_BYTES).saturating_sub_signed(board.spare()),
            disk_bytes: board.size_bytes,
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
        let leader_missing = self.missing_bytes(&self.boards[self.leader_index]);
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

    /// Runs and checks one pass of the leader, without a new picture.
    fn run_idle_pass(&mut self) -> Result<(), Violation> {
        self.now += Duration::from_secs(5);
        self.shrink_to(self.max_bytes.unwrap_or(u64::MAX));
        self.fetch_and_promote();
        self.most_held_bytes = self.most_held_bytes.max(self.pictures.bytes);

        let view = self.observe();
        let up = || (0..).map(NodeId).zip(&self.boards).filter(|(_, board)| !board.is_off);
        let reports = up().map(|(id, board)| (id, self.report(board))).collect();
        let projection = project(&reports, NodeId(self.leader_index as u64), LOW_MARK_BYTES);
        let load = Load {
            held: view.held,
            protected_bytes: self.peak.protected_bytes(&view),
            quorum: self.quorum(),
            low_mark_bytes: LOW_MARK_BYTES,
            ..Load::default()
        };

        let members = classified(&self.planner, &projection.disks, load);
        self.counted =
            members.iter().filter(|member| member.fit == DiskFit::Counts).map(|member| member.id).collect();
        self.review = review(&members, load, &view.buckets, None);

        let target = self.planner.plan(&Vec::from_iter(projection.disks.into_values()), load, 0, self.now);
        self.allowance_bytes = target.allowance_bytes;
        let is_evicting = target.bytes > 0;
        if is_evicting && !up().any(|(_, board)| self.deserves_eviction(board, load.protected_bytes)) {
            return Err(Violation::EvictedForUnfitDisk);
        }

        self.shrink_to(view.held.file_bytes - target.bytes);
        self.peak.record_eviction(view.held.file_bytes - self.pictures.bytes);
        self.observe();

        // A measurement takes a random number of passes.
        for (id, board) in (0..).map(NodeId).zip(&mut self.boards) {
            let has_measured = board.is_measured || self.random.below(2) == 0;
            board.is_measured = has_measured && (projection.to_measure.contains(&id) || board.spare() < 0);
            board.is_checking = false;
        }

        self.counts.evictions += u64::from(is_evicting);
        if is_evicting && self.is_below_limit(load) { Err(Violation::BelowLimit) } else { Ok(()) }
    }

    fn is_below_limit(&self, load: Load) -> bool {
        // The saved peak may be a sixteenth behind.
        let limit_bytes = load.protected_bytes.max(self.most_held_bytes * 15 / 32);
        self.pictures.bytes + FILE_MAX_BYTES < limit_bytes
    }

    /// Deletes the oldest pictures, each one whole, until at most `bytes` remain.
    fn shrink_to(&mut self, bytes: u64) {
        while self.pictures.bytes > bytes {
            let (&number, &size) = self.pictures.sizes.first_key_value().unwrap();
            self.pictures.remove(number);
            self.retired_bytes += size;
            self.boards.iter_mut().for_each(|board| board.files.remove(number));
        }
    }

    /// Checks that the set of disks that count becomes stable: first while only the camera runs, and then
    /// without any uploads.
    fn check_settling(&mut self) -> Result<(), Violation> {
        (0..SETTLING_PASSES).try_for_each(|_| self.run_pass())?;

        // Whether a disk fits that is this close to the limit depends on the last few pictures.
        let least_bytes = self.album.bytes + self.peak.persistent_limit_bytes();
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
        let unfit_disk = self.review.unfit.iter().find(|disk| disk.id == NodeId(at as u64));
        let remedy = &unfit_disk.ok_or(Violation::UnfitDiskNotNamed)?.remedy;

        let Some((_, size)) = remedy.split_once("bucket set cams --max ") else { return Ok(()) };
        let (number, unit) = size.split_at(size.find(char::is_alphabetic).unwrap());
        let units = BTreeMap::from([("B`", 1), ("kB`", 1_000), ("KiB`", 1 << 10), ("MB`", 1_000_000)]);
        let max_bytes = number.parse::<u64>().unwrap() * units[unit];

        self.max_bytes = Some(max_bytes);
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
