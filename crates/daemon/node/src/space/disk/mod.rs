//! Tracks this node's disk: its free space, and how well it keeps up. Two tasks measure what fills it, and
//! reclaim the space of deleted small values.
//!
//! A *reading* is one measurement of the free space. Below the *low mark* of free space, new data is refused.
//! The *spare bytes* are the free bytes minus the low mark, and may be negative.

pub mod allowance;
mod compaction;
pub mod eviction;
mod forecast;
pub mod grants;
mod headroom;
pub mod planted;
pub mod room;
mod signed_bytes;
pub mod transfers;
mod usage;

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use proto::v1::{self as wire, DiskUsage, SpaceFindings};
use raft::{Index, NodeId};
use storage::{Blobs, FrozenSize, SpaceReport, SpaceState};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, timeout},
};

use self::{
    allowance::Allowance,
    eviction::Eviction,
    forecast::Forecast,
    grants::{Claimant, Grants},
    headroom::Headroom,
    transfers::Transfers,
};

use crate::blobs::local::arriving::PICTURE_MAX_BYTES;

pub use compaction::compact_tables;
pub use signed_bytes::SignedBytes;
pub use usage::measure_usage;

/// How long new data waits for space. Shorter than the time after which the outcome of a write is unknown.
pub const SPACE_TIMEOUT: Duration = Duration::from_secs(5);
/// Garbage is worth a collection from 1/n of the low mark on.
const GARBAGE_DIVISOR: u64 = 16;
/// While space is being reclaimed, large uploads take at most 1/n of the spare bytes between two readings.
const PACE_DIVISOR: u64 = 2;
/// How long a request for the capacity holds. The leader repeats it with each check.
const CAPACITY_REQUEST_LIFETIME: Duration = Duration::from_secs(15);

/// The findings of the tasks that manage the space, for the node's status.
#[derive(Debug, Default)]
pub struct Findings {
    pub review: DiskReview,
    /// Whether the node cannot make space for the data that arrives while it sends a snapshot.
    pub transfer_does_not_fit: bool,
    /// The total size of the parts of all open multipart uploads.
    pub unfinished_upload_bytes: u64,
}

/// The leader's findings about the members' disks. Empty on other nodes.
#[derive(Debug, Default)]
pub struct DiskReview {
    /// The voters that fill up first, and have so many other files that nothing is evicted for them.
    pub crowded_voters: Vec<NodeId>,
    pub unfit: Vec<UnfitDisk>,
    pub stalled: Vec<StalledVoter>,
    /// Whether the quorum needs a disk that is full and unfit, so that waiting for space is of no use.
    pub blocks_quorum: bool,
    /// The voter whose other files have displaced a tenth of the pictures, if any.
    pub shortened_by: Option<NodeId>,
    /// Whether the review has all the measurements that it needs.
    pub is_complete: bool,
}

/// A disk that cannot hold all files, and for which nothing is evicted.
#[derive(Debug)]
pub struct UnfitDisk {
    pub id: NodeId,
    /// The space that the disk lacks, including the working space.
    pub needed_bytes: u64,
    /// Advice on what to delete, for display. May be empty.
    pub remedy: String,
}

/// A voter that takes no log entries for lack of space.
#[derive(Debug)]
pub struct StalledVoter {
    pub id: NodeId,
    /// The excess of other files on its disk if they are the cause, and otherwise 0. `None` until it is measured.
    pub other_bytes: Option<u64>,
}

/// One measurement of the free space, with what was known about the disk when it was taken.
#[derive(Clone, Copy, Debug)]
pub struct Reading {
    pub space: SpaceReport,
    /// The log index up to which `space` includes what deletions have freed.
    pub reclaimed_index: Index,
    /// The size of the garbage that the next collection and compaction will free.
    pub uncollected_bytes: u64,
    /// The size of the reserve file if it is released, and otherwise 0.
    pub released_reserve_bytes: u64,
    /// The size of the state's frozen copies.
    pub frozen: FrozenSize,
    /// The size of the cache of thumbnails.
    pub cache_bytes: u64,
    /// The running total of the bytes that uploads have put on this disk, without those of failed ones.
    pub received_bytes: u64,
    /// The running total of all bytes that were written to blob files.
    pub written_bytes: u64,
}

impl Reading {
    /// Returns a reading of a disk about which nothing else is known.
    pub fn of(space: SpaceReport) -> Reading {
        Reading {
            space,
            reclaimed_index: 0,
            uncollected_bytes: 0,
            released_reserve_bytes: 0,
            frozen: FrozenSize::default(),
            cache_bytes: 0,
            received_bytes: 0,
            written_bytes: 0,
        }
    }

    pub fn spare_bytes(&self) -> SignedBytes {
        SignedBytes(self.space.spare_bytes())
    }

    /// Returns what to add to the spare bytes to get them as if no upload were running. `stored_bytes` is the running
    /// total of the uploads that have been stored by now.
    pub fn arriving_bytes(&self, stored_bytes: u64) -> SignedBytes {
        if planted::is_planted(planted::Bug::RunningCountsTwice) {
            return SignedBytes::ZERO;
        }
        SignedBytes::from(self.received_bytes) - stored_bytes
    }

    /// Returns whether there is enough garbage for a collection to be worth its flushes.
    pub fn has_much_garbage(&self) -> bool {
        self.uncollected_bytes > 0 && self.uncollected_bytes >= self.space.low_mark_bytes / GARBAGE_DIVISOR
    }
}

/// The latest measurements of this node's disk, shared between the tasks that take and use them.
pub struct Disk {
    /// The free space in the current reading, for those who wait for the next one.
    pub space: watch::Sender<SpaceReport>,
    /// Set if a snapshot did not fit. It is not fetched again before more space is free.
    pub is_short_for_snapshot: AtomicBool,
    /// Notified when the leader, which had found this disk too small for all data, finds that the data fits.
    pub has_come_to_fit: Notify,
    was_too_small: AtomicBool,
    pub eviction: Arc<Eviction>,
    pub headroom: Headroom,
    pub allowance: Arc<Allowance>,
    pub grants: Arc<Grants>,
    pub transfers: Transfers,
    pub findings: Mutex<Findings>,
    capacity_requested_at: Mutex<Option<Instant>>,
    reading: Mutex<Reading>,
    log_bytes: AtomicU64,
    waits_ms: AtomicU64,
    compacted: AtomicU64,
    forecast: Mutex<Forecast>,
    /// The last measurement of what fills the disk, with the spare bytes at that time.
    usage: Mutex<Option<(DiskUsage, i64)>>,
}

impl Disk {
    pub fn new(space: SpaceReport) -> Disk {
        let grants = Arc::new(Grants::default());
        Disk {
            space: watch::Sender::new(space),
            is_short_for_snapshot: AtomicBool::new(false),
            has_come_to_fit: Notify::new(),
            was_too_small: AtomicBool::new(false),
            eviction: Arc::default(),
            headroom: Headroom::default(),
            allowance: Arc::new(Allowance::new(grants.clone())),
            grants,
            capacity_requested_at: Mutex::default(),
            transfers: Transfers::default(),
            findings: Mutex::default(),
            reading: Mutex::new(Reading::of(space)),
            log_bytes: AtomicU64::new(0),
            waits_ms: AtomicU64::new(0),
            compacted: AtomicU64::new(0),
            forecast: Mutex::default(),
            usage: Mutex::default(),
        }
    }

    /// Whether the free space is below the low mark.
    pub fn is_full(&self) -> bool {
        self.space.borrow().state != SpaceState::Enough
    }

    /// Returns whether there is space for the next chunk of a blob that has `blob_bytes` so far. Waits up to
    /// `SPACE_TIMEOUT` if space is being reclaimed.
    pub async fn accepts_data(&self, blob_bytes: u64, files: &Blobs) -> bool {
        let mut readings = self.space.subscribe();
        let reading = self.reading();
        let has_space = |space: &SpaceReport| space.state == SpaceState::Enough;
        if !self.eviction.get().is_reclaiming && !reading.has_much_garbage() {
            return has_space(&reading.space);
        }

        // A fast video must not outrun eviction, and fill the disk for the pictures too.
        let unmeasured_bytes = files.written_bytes().saturating_sub(reading.written_bytes);
        let pace_bytes = reading.spare_bytes().or_zero() / PACE_DIVISOR;
        let is_too_fast = blob_bytes > PICTURE_MAX_BYTES && unmeasured_bytes > pace_bytes;
        if has_space(&reading.space) && !is_too_fast {
            return true;
        }

        let _ = timeout(SPACE_TIMEOUT, async {
            let _ = readings.changed().await;
            let _ = readings.wait_for(has_space).await;
        })
        .await;
        !self.is_full()
    }

    /// Publishes a new reading.
    pub fn record_reading(&self, reading: Reading, now: Instant) {
        // The cache of thumbnails is bounded, and is freed before the disk is full.
        self.forecast.lock().unwrap().record(reading.space.free_bytes + reading.cache_bytes, now);
        *self.reading.lock().unwrap() = reading;
        self.allowance.record_reading();
        self.space.send_replace(reading.space);
    }

    pub fn reading(&self) -> Reading {
        *self.reading.lock().unwrap()
    }

    /// Decides a board's request for space by this node's ledger.
    pub fn decide_claim(
        &self,
        board: Claimant,
        request: &wire::ClaimSpaceRequest,
        now: Instant,
    ) -> wire::ClaimSpaceResponse {
        self.grants.decide(board, request, self.allowance.unmeasured_bytes(), now)
    }

    pub fn low_mark_bytes(&self) -> u64 {
        self.space.borrow().low_mark_bytes
    }

    /// Returns the log index up to which deleted values have been compacted out of the state's tables.
    pub fn compacted(&self) -> Index {
        self.compacted.load(Ordering::Relaxed)
    }

    pub fn set_compacted(&self, through: Index) {
        self.compacted.store(through, Ordering::Relaxed);
    }

    /// Time until the free space reaches the low mark, at the rate of the last hours; `None` if that is unknown
    /// or far away.
    pub fn full_in_s(&self) -> Option<u64> {
        self.forecast.lock().unwrap().reaches_in_s(self.space.borrow().low_mark_bytes)
    }

    /// Returns how much of the disk the store and other files take; `None` unless the disk is short of space
    /// and has been measured.
    pub fn usage(&self) -> Option<DiskUsage> {
        if !self.is_full() {
            return None;
        }
        self.usage.lock().unwrap().map(|(usage, _)| usage)
    }

    /// The size at which the store would reach the low mark; `None` unless it was measured.
    pub fn capacity_bytes(&self) -> Option<i64> {
        self.usage.lock().unwrap().map(|(usage, spare)| spare.saturating_add_unsigned(usage.store_bytes))
    }

    /// Asks the usage task to measure [`Disk::capacity_bytes`], even if the disk is not short of space.
    pub fn request_capacity(&self) {
        *self.capacity_requested_at.lock().unwrap() = Some(Instant::now());
    }

    /// Returns the reading that decides whether deleted small values are worth a compaction.
    ///
    /// While the leader compares another disk with this one, this disk counts as nearly full. With plenty of
    /// space, evictions for the other disk would free nothing here, and so be repeated.
    pub fn space_for_compaction(&self, space: SpaceReport) -> SpaceReport {
        if !self.is_capacity_requested() {
            return space;
        }
        let nearly_full_bytes = space.low_mark_bytes + space.low_mark_bytes / 4;
        SpaceReport { free_bytes: space.free_bytes.min(nearly_full_bytes), ..space }
    }

    /// Records the leader's verdict on whether all data fits on this disk, and notifies `has_come_to_fit` if
    /// it did not fit before.
    pub fn record_fit(&self, fits: bool) {
        if self.was_too_small.swap(!fits, Ordering::Relaxed) && fits {
            self.has_come_to_fit.notify_one();
        }
    }

    fn is_capacity_requested(&self) -> bool {
        self.capacity_requested_at.lock().unwrap().is_some_and(|at| at.elapsed() < CAPACITY_REQUEST_LIFETIME)
    }

    pub fn findings_to_wire(&self) -> SpaceFindings {
        let findings = self.findings.lock().unwrap();
        let review = &findings.review;
        let unfit_disks = review.unfit.iter().map(|disk| wire::UnfitDisk {
            node_id: disk.id.0,
            needed_bytes: disk.needed_bytes,
            remedy: disk.remedy.clone(),
        });
        let stalled_voters = review
            .stalled
            .iter()
            .map(|voter| wire::StalledVoter { node_id: voter.id.0, other_bytes: voter.other_bytes });

        SpaceFindings {
            stalled_voters: stalled_voters.collect(),
            crowded_voters: review.crowded_voters.iter().map(|id| id.0).collect(),
            shortened_by: review.shortened_by.map_or(0, |id| id.0),
            unfit_disks: unfit_disks.collect(),
            disks_unreviewed: !review.is_complete,
            snapshot_does_not_fit: self.is_short_for_snapshot.load(Ordering::Relaxed),
            transfer_does_not_fit: findings.transfer_does_not_fit,
            unfinished_upload_bytes: findings.unfinished_upload_bytes,
            data_disk: None,
        }
    }

    /// The size of the log.
    pub fn log_bytes(&self) -> u64 {
        self.log_bytes.load(Ordering::Relaxed)
    }

    pub fn set_log_bytes(&self, bytes: u64) {
        self.log_bytes.store(bytes, Ordering::Relaxed);
    }

    /// How long the current write to the log has taken so far.
    pub fn waits_ms(&self) -> u64 {
        self.waits_ms.load(Ordering::Relaxed)
    }

    pub fn set_waits(&self, time: Duration) {
        self.waits_ms.store(u64::try_from(time.as_millis()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }
}

/// Converts a storage reading to the core's type.
pub fn disk_space_of(state: SpaceState) -> raft::DiskSpace {
    match state {
        SpaceState::Enough => raft::DiskSpace::Enough,
        SpaceState::Low => raft::DiskSpace::Low,
        SpaceState::Floor => raft::DiskSpace::Floor,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forecast_ignores_the_cache() {
        let state = SpaceState::Enough;
        let space =
            |free_bytes| SpaceReport { free_bytes, used_bytes: 0, low_mark_bytes: 0, floor_bytes: 0, state };
        let disk = Disk::new(space(900));
        let start = Instant::now();
        disk.record_reading(Reading::of(space(900)), start);
        disk.record_reading(
            Reading { cache_bytes: 300, ..Reading::of(space(500)) },
            start + Duration::from_secs(3_600),
        );
        assert_eq!(disk.full_in_s(), Some(8 * 3_600));
    }
}
