//! What is known about the disk: its free space, and how well it keeps up. Two tasks measure what fills it,
//! and reclaim the space of deleted small values.

pub mod allowance;
mod compaction;
mod forecast;
mod headroom;
pub mod transfers;
mod usage;

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering},
    },
    time::Duration,
};

use proto::v1::{self as wire, DiskUsage, SpaceFindings};
use raft::{Index, NodeId};
use storage::{FrozenSize, SpaceReport, SpaceState};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, timeout},
};

use self::{allowance::Allowance, forecast::Forecast, headroom::Headroom, transfers::Transfers};

pub use compaction::compact_tables;
pub use usage::measure_usage;

/// How long new data waits for space. Shorter than the time after which the outcome of a write is unknown.
pub const SPACE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a request for the capacity holds. The leader repeats it with each check.
const CAPACITY_REQUEST_LIFETIME: Duration = Duration::from_secs(15);

/// What the tasks that manage the space have found, for the status. `SpaceFindings` describes the fields.
#[derive(Debug, Default)]
pub struct Findings {
    pub review: DiskReview,
    pub transfer_does_not_fit: bool,
    pub unfinished_upload_bytes: u64,
}

/// What this node has found about the members' disks, while it leads.
#[derive(Debug, Default)]
pub struct DiskReview {
    pub crowded_voters: Vec<NodeId>,
    pub unfit: Vec<UnfitDisk>,
    pub stalled: Vec<StalledVoter>,
    /// The quorum needs a disk that is full and does not fit, so waiting for space is of no use.
    pub blocks_quorum: bool,
    pub shortened_by: Option<NodeId>,
    /// No measurement is outstanding.
    pub is_complete: bool,
}

/// A disk that cannot hold all files, and for which nothing is evicted.
#[derive(Debug)]
pub struct UnfitDisk {
    pub id: NodeId,
    pub needed_bytes: u64,
    pub remedy: String,
}

/// A voter that takes no log entries for lack of space.
#[derive(Debug)]
pub struct StalledVoter {
    pub id: NodeId,
    /// The excess of other files on its disk if they are the cause, and otherwise 0. `None` until it is measured.
    pub other_bytes: Option<u64>,
}

pub struct Disk {
    pub space: watch::Sender<SpaceReport>,
    /// A snapshot did not fit, and is not fetched again before more space is free.
    pub is_short_for_snapshot: AtomicBool,
    /// The leader had found this disk too small for all data, and now finds that it fits.
    pub has_come_to_fit: Notify,
    was_too_small: AtomicBool,
    /// Buckets evict their oldest values when disks are nearly full, so new data waits for the space.
    pub is_reclaiming: Arc<AtomicBool>,
    /// What those buckets keep, however full the disks are.
    pub protected_bytes: AtomicU64,
    /// How far the eviction of a whole file has taken them below that.
    pub overshoot_bytes: AtomicU64,
    /// By how much the sizes of those buckets and of the trashes exceed what deleting them would free.
    pub shared_bytes: AtomicI64,
    pub headroom: Headroom,
    pub allowance: Arc<Allowance>,
    pub transfers: Transfers,
    pub findings: Mutex<Findings>,
    capacity_requested_at: Mutex<Option<Instant>>,
    frozen: Mutex<FrozenSize>,
    log_bytes: AtomicU64,
    waits_ms: AtomicU64,
    compacted: AtomicU64,
    reclaimed: AtomicU64,
    uncollected_bytes: AtomicU64,
    forecast: Mutex<Forecast>,
    /// With the spare bytes at the time of the measurement.
    usage: Mutex<Option<(DiskUsage, i64)>>,
}

impl Disk {
    pub fn new(space: SpaceReport) -> Disk {
        Disk {
            space: watch::Sender::new(space),
            is_short_for_snapshot: AtomicBool::new(false),
            has_come_to_fit: Notify::new(),
            was_too_small: AtomicBool::new(false),
            is_reclaiming: Arc::default(),
            protected_bytes: AtomicU64::new(0),
            overshoot_bytes: AtomicU64::new(0),
            shared_bytes: AtomicI64::new(0),
            headroom: Headroom::default(),
            allowance: Arc::default(),
            capacity_requested_at: Mutex::default(),
            transfers: Transfers::default(),
            findings: Mutex::default(),
            frozen: Mutex::default(),
            log_bytes: AtomicU64::new(0),
            waits_ms: AtomicU64::new(0),
            compacted: AtomicU64::new(0),
            reclaimed: AtomicU64::new(0),
            uncollected_bytes: AtomicU64::new(0),
            forecast: Mutex::default(),
            usage: Mutex::default(),
        }
    }

    /// Whether the free space is below the low mark.
    pub fn is_full(&self) -> bool {
        self.space.borrow().state != SpaceState::Enough
    }

    /// Whether new data is accepted. Waits a while if space is being reclaimed.
    pub async fn accepts_data(&self) -> bool {
        let has_space = |space: &SpaceReport| space.state == SpaceState::Enough;
        if has_space(&self.space.borrow()) || !self.is_reclaiming.load(Ordering::Relaxed) {
            return has_space(&self.space.borrow());
        }
        let mut readings = self.space.subscribe();
        timeout(SPACE_TIMEOUT, readings.wait_for(has_space)).await.is_ok()
    }

    /// Records a new reading. `reclaimed`: everything deleted up to this entry had been reclaimed before the reading.
    pub fn record_space(&self, space: SpaceReport, cache_bytes: u64, reclaimed: Index, now: Instant) {
        // The cache of thumbnails is bounded, and is freed before the disk is full.
        self.forecast.lock().unwrap().record(space.free_bytes + cache_bytes, now);
        self.space.send_replace(space);
        self.reclaimed.store(reclaimed, Ordering::Release);
    }

    /// The current reading includes the space of everything deleted up to this entry.
    pub fn reclaimed(&self) -> Index {
        self.reclaimed.load(Ordering::Acquire)
    }

    /// What was deleted, and was about to be freed at the time of the current reading.
    pub fn uncollected_bytes(&self) -> u64 {
        self.uncollected_bytes.load(Ordering::Acquire)
    }

    pub fn set_uncollected_bytes(&self, bytes: u64) {
        self.uncollected_bytes.store(bytes, Ordering::Release);
    }

    /// The state's tables no longer hold values that were deleted as of this entry.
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

    /// What fills the disk; `None` unless it is short of space.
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

    /// Has [`Disk::capacity_bytes`] measured, although the disk may not be short of space.
    pub fn request_capacity(&self) {
        *self.capacity_requested_at.lock().unwrap() = Some(Instant::now());
    }

    /// The reading that decides whether deleted small values are worth a compaction. While another disk is compared
    /// with this one, it is that of a full card. With plenty of space, evictions for that disk would free nothing here,
    /// and so be repeated.
    pub fn space_for_compaction(&self, space: SpaceReport) -> SpaceReport {
        if !self.is_capacity_requested() {
            return space;
        }
        let nearly_full_bytes = space.low_mark_bytes + space.low_mark_bytes / 4;
        SpaceReport { free_bytes: space.free_bytes.min(nearly_full_bytes), ..space }
    }

    /// Takes the leader's word on whether all data fits on this disk.
    pub fn record_fit(&self, fits: bool) {
        if self.was_too_small.swap(!fits, Ordering::Relaxed) && fits {
            self.has_come_to_fit.notify_one();
        }
    }

    fn is_capacity_requested(&self) -> bool {
        self.capacity_requested_at.lock().unwrap().is_some_and(|at| at.elapsed() < CAPACITY_REQUEST_LIFETIME)
    }

    /// The frozen copies of the state at the time of the current reading.
    pub fn frozen(&self) -> FrozenSize {
        *self.frozen.lock().unwrap()
    }

    pub fn set_frozen(&self, size: FrozenSize) {
        *self.frozen.lock().unwrap() = size;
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
        disk.record_space(space(900), 0, 0, start);
        disk.record_space(space(500), 300, 0, start + Duration::from_secs(3_600));
        assert_eq!(disk.full_in_s(), Some(8 * 3_600));
    }
}
