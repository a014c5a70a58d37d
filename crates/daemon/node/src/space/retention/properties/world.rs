//! Boards with cards of their own and one bucket of pictures, for the tests of whose disk may cause an eviction.
//!
//! A board learns of files and deletions only by applying the log. It then fetches the new files, and reclaims the space
//! of the deleted ones. Each test decides when it does. The leader sees only what the boards report, and the checks use
//! what is really on their disks.

use proto::v1::TellRoomResponse;
use storage::{FLOOR_DIVISOR, Reserve};

use super::{
    cluster::{Cluster, Pass},
    random::Random,
    stores::{Files, ListEntry, PictureList},
};
use crate::space::retention::{members::REPORT_LIFETIME, projection::MemberReport};

pub const CARD_BYTES: u64 = 1_000_000;
pub const LOW_MARK_BYTES: u64 = 50_000;
pub const FLOOR_BYTES: u64 = LOW_MARK_BYTES / FLOOR_DIVISOR;
/// A board that lacks more entries than this is behind.
const BEHIND_ENTRIES: usize = 20;

#[derive(Default)]
pub struct Board {
    pub size_bytes: u64,
    /// The space that other programs take on the card.
    pub other_bytes: i64,
    pub files: Files,
    /// The files that the board knows of, but has not fetched.
    pub missing: Files,
    /// The number of log entries that the board has applied.
    pub applied: usize,
    /// The number of log entries whose deleted files have left the disk.
    pub reclaimed: usize,
    pub is_off: bool,
    pub is_learner: bool,
    pub needs_snapshot: bool,
    /// The board has just booted, and does not know yet which files it lacks.
    pub is_checking: bool,
    /// The board reports its capacity.
    pub is_measured: bool,
}

impl Board {
    /// Returns the spare space that the board would have if it stored `file_bytes`.
    pub fn spare_with(&self, file_bytes: u64) -> i64 {
        self.capacity_bytes() - (Reserve::bytes_for(self.size_bytes) + file_bytes) as i64
    }

    pub fn spare(&self) -> i64 {
        self.spare_with(self.files.bytes)
    }

    pub fn free_bytes(&self) -> i64 {
        self.spare() + LOW_MARK_BYTES as i64
    }

    pub fn is_voting(&self) -> bool {
        !self.is_off && !self.is_learner
    }

    /// Applies the rest of the log.
    pub fn apply(&mut self, log: &[ListEntry]) {
        for entry in &log[self.applied..] {
            match *entry {
                ListEntry::Put { number, size } => self.missing.insert(number, size),
                ListEntry::Delete { number } => self.missing.remove(number),
                ListEntry::SetMax => {}
            }
        }
        self.applied = log.len();
    }

    /// Frees the space of the files that the applied entries have deleted.
    pub fn reclaim(&mut self, log: &[ListEntry]) {
        for entry in &log[self.reclaimed..self.applied] {
            if let ListEntry::Delete { number } = *entry {
                self.files.remove(number);
            }
        }
        self.reclaimed = self.applied;
    }

    pub fn fetch(&mut self, number: u64) {
        self.files.insert(number, self.missing.sizes[&number]);
        self.missing.remove(number);
    }

    fn capacity_bytes(&self) -> i64 {
        self.size_bytes as i64 - self.other_bytes - LOW_MARK_BYTES as i64
    }
}

pub struct World {
    pub random: Random,
    pub boards: Vec<Board>,
    pub cluster: Cluster<PictureList>,
    /// Whether a board below its floor takes entries only from a leader that refuses new data, as in Raft.
    pub has_floor: bool,
}

impl World {
    /// Returns a world without a floor, in which the first board leads.
    pub fn new(random: Random, boards: Vec<Board>) -> World {
        let cluster = Cluster::new(PictureList::default(), boards.len(), LOW_MARK_BYTES);
        World { random, boards, cluster, has_floor: false }
    }

    pub fn quorum(&self) -> usize {
        self.boards.len() / 2 + 1
    }

    pub fn picture_bytes(&self) -> u64 {
        self.cluster.store.usage.bytes
    }

    pub fn is_at_floor(&self, board: &Board) -> bool {
        self.has_floor && board.free_bytes() < FLOOR_BYTES as i64
    }

    /// Returns whether the leader refuses new data, because it has no space or no quorum has.
    pub fn is_refusing(&self) -> bool {
        let has_space = |board: &&Board| board.is_voting() && board.spare() >= 0;
        self.boards[self.cluster.leader_index].spare() < 0
            || self.boards.iter().filter(has_space).count() < self.quorum()
    }

    /// Runs one pass on each board, so much later that the last report of a board that is off has expired.
    pub fn run_pass(&mut self) -> Pass {
        let members =
            Vec::from_iter(self.boards.iter().map(|board| (!board.is_off).then(|| self.report(board))));
        self.cluster.run_pass(REPORT_LIFETIME, &members, |_, _, _| {})
    }

    fn report(&self, board: &Board) -> MemberReport {
        let space = TellRoomResponse {
            spare_bytes: board.spare(),
            used_bytes: board.size_bytes.saturating_sub_signed(board.free_bytes()),
            disk_bytes: board.size_bytes,
            reclaimed_index: board.reclaimed as u64,
            capacity_bytes: board.is_measured.then(|| board.capacity_bytes()),
            missing_bytes: Some(if board.is_checking { 0 } else { board.missing.bytes }),
            is_checking_blobs: board.is_checking,
            is_at_floor: self.is_at_floor(board),
            ..TellRoomResponse::default()
        };
        MemberReport {
            space,
            is_behind: board.needs_snapshot || self.cluster.store.log.len() - board.applied > BEHIND_ENTRIES,
            needs_snapshot: board.needs_snapshot,
            leader_refuses_data: self.has_floor && self.is_refusing(),
            is_learner: board.is_learner,
        }
    }
}
