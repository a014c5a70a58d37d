//! The disks of the simulated boards. All hold the same bytes, and differ only in their size.

use raft::Index;
use storage::{SpaceReport, SpaceState};

use super::{LOW_MARK_BYTES, MB};
use crate::{
    blobs::local::arriving::StoredBlobs,
    space::{
        disk::{
            Reading,
            planted::{Bug, is_planted},
        },
        retention::{
            host::Report,
            projection::MemberReport,
            properties::{
                cluster::{Cluster, voter},
                stores::RealStore,
            },
        },
    },
};

const RESERVE_BYTES: u64 = 48 * MB;
/// How long a blob without a key waits for one, before it is garbage.
const KEYLESS_S: u64 = 8;
const COLLECTION_S: u64 = 2;

#[derive(Default)]
pub struct Disks {
    /// The space above the low mark of the smallest disk, when it is empty and holds its reserve.
    pub capacity_bytes: u64,
    boards: usize,
    second: u64,
    /// The blobs that have a key, or are parts.
    stored_bytes: u64,
    /// The temporary files.
    unfinished_bytes: u64,
    /// The complete blobs that got no key, each with the second in which it becomes garbage.
    refused: Vec<(u64, u64)>,
    garbage_bytes: u64,
    /// The garbage that the boards do not know of.
    uncounted_bytes: u64,
    /// The running collection: the second in which it ends, its log index, and the bytes that it frees.
    collection: Option<(u64, Index, u64)>,
    reclaimed_index: Index,
    is_reserve_released: bool,
}

impl Disks {
    pub fn new(capacity_bytes: u64, boards: usize) -> Disks {
        Disks { capacity_bytes, boards, ..Disks::default() }
    }

    pub fn spare_bytes(&self) -> u64 {
        let used_bytes =
            self.stored_bytes + self.unfinished_bytes + self.refused_bytes() + self.garbage_bytes;
        (self.capacity_bytes + self.released_bytes()).saturating_sub(used_bytes + self.uncounted_bytes)
    }

    pub fn refused_bytes(&self) -> u64 {
        self.refused.iter().map(|(_, bytes)| bytes).sum()
    }

    fn released_bytes(&self) -> u64 {
        if self.is_reserve_released { RESERVE_BYTES } else { 0 }
    }

    pub fn write(&mut self, bytes: u64, totals: &mut StoredBlobs) {
        self.unfinished_bytes += bytes;
        if is_planted(Bug::DroppedBytesAreInflow) {
            totals.picture_bytes += bytes;
        }
    }

    /// Gives a complete blob its key.
    pub fn store(&mut self, bytes: u64, totals: &mut StoredBlobs) {
        self.unfinished_bytes -= bytes;
        self.stored_bytes += bytes;
        totals.add(bytes);
    }

    /// Leaves a complete blob without a key.
    pub fn refuse(&mut self, bytes: u64) {
        self.unfinished_bytes -= bytes;
        self.refused.push((self.second + KEYLESS_S, bytes));
    }

    pub fn drop_unfinished(&mut self, bytes: u64) {
        self.unfinished_bytes -= bytes;
    }

    /// Turns stored bytes into garbage, by the log entry `index`.
    pub fn release(&mut self, bytes: u64, index: Index) {
        self.stored_bytes -= bytes;
        self.garbage_bytes += bytes;
        if self.garbage_bytes == 0 {
            self.reclaimed_index = index;
        }
    }

    pub fn begin_collection(&mut self, index: Index) {
        self.collection.get_or_insert((self.second + COLLECTION_S, index, self.garbage_bytes));
    }

    /// Releases the reserve, or restores it if it fits.
    pub fn toggle_reserve(&mut self) {
        self.is_reserve_released = !self.is_reserve_released || self.spare_bytes() < RESERVE_BYTES;
    }

    /// Lets one second pass.
    pub fn tick(&mut self) {
        self.second += 1;
        let second = self.second;
        let overdue = self.refused.extract_if(.., |(due, _)| *due <= second).map(|(_, bytes)| bytes);
        let is_counted = !is_planted(Bug::RefusedBlobsUncounted);
        *(if is_counted { &mut self.garbage_bytes } else { &mut self.uncounted_bytes }) +=
            overdue.sum::<u64>();

        if let Some((_, index, bytes)) = self.collection.take_if(|(end, ..)| *end <= second) {
            self.garbage_bytes -= bytes;
            self.uncounted_bytes = 0;
            self.reclaimed_index = index;
        }
    }

    /// Publishes a reading on each board, and returns the boards' reports.
    pub fn read(&self, cluster: &Cluster<RealStore>) -> Vec<Option<MemberReport>> {
        let stored_bytes = cluster.stored_blobs.total_bytes;
        let report = |index: usize| {
            // The second board has a larger card.
            let spare_bytes = self.spare_bytes() + if index == 1 { 150 * MB } else { 0 };
            let space = SpaceReport {
                free_bytes: spare_bytes + LOW_MARK_BYTES,
                used_bytes: self.capacity_bytes + self.released_bytes() - self.spare_bytes(),
                low_mark_bytes: LOW_MARK_BYTES,
                floor_bytes: 0,
                state: SpaceState::Enough,
            };
            let reading = Reading {
                uncollected_bytes: self.garbage_bytes,
                received_bytes: stored_bytes + self.unfinished_bytes + self.refused_bytes(),
                ..Reading::of(space)
            };
            cluster.boards[index].disk.record_reading(reading, cluster.now);

            voter(Report {
                spare_bytes: space.spare_bytes(),
                used_bytes: space.used_bytes,
                reclaimed_index: self.reclaimed_index,
                uncollected_bytes: reading.uncollected_bytes,
                released_reserve_bytes: self.released_bytes(),
                arriving_bytes: reading.arriving_bytes(stored_bytes).0,
                ..Report::default()
            })
        };
        (0..self.boards).map(report).collect()
    }
}
