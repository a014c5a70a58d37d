//! Plans how much to evict so that no disk fills up, and how much space other buckets may take.
//!
//! Below the low mark a cluster refuses new data. So the oldest values of the buckets with `delete-oldest`
//! are evicted before that, early enough for the rate of incoming data and for the time it takes every board
//! to reclaim the space of a deleted value.
//!
//! Terms:
//! - *spare* space is the free space above the low mark, and the *margin* is the part that eviction keeps
//!   free;
//! - the *working space* is the space above the low mark that other buckets must leave to the evicting ones;
//! - a *cycle* is the time from a deletion until the disks have reclaimed its space;
//! - a *portion* is the amount that an eviction deletes beyond the shortfall, so that evictions are rare.
//!
//! Invariants:
//! - deleted bytes count as free space at once, whoever has deleted them, until each member has reported them
//!   reclaimed. So nothing more is deleted because a disk is slow, or because deleting does not help;
//! - at least half of what the evicting buckets could hold is kept, however fast data arrives;
//! - eviction stops once they are down to their protected bytes (`peak`), whatever fills the disks. The last
//!   file is evicted whole, and the space that it frees below that limit stays reserved for them;
//! - other buckets are refused while the evicting ones still have their working space, as free space or as
//!   values to evict;
//! - a burst evicts no more ahead of need than a few times its own size, and a granted upload no more than it has
//!   written, and than it has yet to write;
//! - nothing is evicted for a disk that does not count (`fit`), or if a quorum would still refuse data
//!   afterwards.

use std::time::Duration;

use raft::{Index, NodeId};
use tokio::time::Instant;

use super::{
    account::StoredBytes,
    fit::{self, CandidateDisk, Classification, DiskFit, DiskRole, Occupancy, SpareMinimum},
    reclaims::Reclaims,
};
use crate::space::disk::{
    SignedBytes,
    planted::{Bug, is_planted},
    room::Pictures,
};

/// The margin is half of the low mark, but no more than this.
const MARGIN_MAX_BYTES: u64 = 512 << 20;
/// The working space, in margins. One stays free, and the other allows evicting in portions.
const WORKING_MARGINS: u64 = 2;
/// A new voter has to keep 1/n of the margin free, or else it might never have all values.
const LEARNER_MARGIN_DIVISOR: u64 = 4;
/// A learner may cost 1/n of the pictures, so that a card which is a few per cent smaller joins by itself.
const LEARNER_COST_DIVISOR: u64 = 10;
/// With less than 1/n of the margin free, writes are about to be refused.
const URGENT_MARGIN_DIVISOR: u64 = 4;
/// The estimate of a cycle until one has been measured.
const INITIAL_CYCLE: Duration = Duration::from_secs(4);
/// Added to the time by which eviction looks ahead, because both the reports and the reaction to them lag.
const REPORT_LAG: Duration = Duration::from_secs(2);
/// Eviction looks ahead by no more than this many times the bytes that arrived in the last minute.
const BURST_FACTOR: u64 = 3;
/// A portion is this many cycles' worth of incoming data, because an eviction costs every board a flush and
/// maybe a compaction. It is capped at the bytes of the last minute, and then bounded by the next two
/// constants.
const CYCLES_PER_PORTION: u64 = 20;
/// A portion is at least 1/n of the low mark.
const PORTION_MIN_DIVISOR: u64 = 16;
/// A portion is at most 1/n of the stored bytes, even if that is below the minimum.
const PORTION_MAX_DIVISOR: u64 = 8;
/// A collection follows at once when it would free 1/n of the low mark. Smaller amounts wait for the next
/// one.
const COLLECTED_MIN_DIVISOR: u64 = 4;
/// The longest estimate of a cycle. A board that takes longer is hung, which says nothing about the next
/// cycle.
const CYCLE_MAX: Duration = Duration::from_secs(120);
/// The time between two collections for the sake of a voter that has missed deletions.
const MISSED_COLLECT_PERIOD: Duration = Duration::from_secs(30);

/// A member's disk, as reported or as projected with all files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberDisk {
    /// The member that the disk belongs to; `None` for a projection.
    pub id: Option<NodeId>,
    /// Free space above the low mark; negative below it.
    pub spare_bytes: SignedBytes,
    pub used_bytes: u64,
    /// The size of the file system; 0 if the node has its data in memory.
    pub total_bytes: u64,
    /// The log index up to which the disk has reclaimed the space of all deletions.
    pub reclaimed_index: Index,
    /// The bytes that the member's next collection and compaction will free.
    pub uncollected_bytes: u64,
    /// The free space that the member will take back for its reserve.
    pub released_reserve_bytes: u64,
    /// What to add to `spare_bytes` to get the space as if no upload were running.
    pub arriving_bytes: SignedBytes,
    pub role: DiskRole,
    /// Whether the disk belongs to a voter that applies no deletions until it has fetched a snapshot.
    pub awaits_snapshot: bool,
    pub backlog: Backlog,
}

/// The files that a disk still lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Backlog {
    /// The missing files fit into the working space, so the disk is judged without measuring it.
    Small { bytes: u64 },
    /// Many files may be missing, and the measurement is not available yet.
    Unmeasured,
    /// The disk as it will be with all files.
    Measured(Box<MemberDisk>),
}

impl Default for Backlog {
    fn default() -> Backlog {
        Backlog::Small { bytes: 0 }
    }
}

/// The planner's input besides the disks: how much the evicting buckets and the trashes hold, and how fast
/// data arrives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    pub held: StoredBytes,
    /// Whether `held` is not fully counted yet, and may be too high.
    pub is_estimate: bool,
    /// The limit down to which files are evicted.
    pub protected_bytes: u64,
    /// How many disks must have space for a write to be accepted.
    pub quorum: usize,
    /// Incoming bytes per second.
    pub rate: u64,
    /// The bytes that arrived in the last minute.
    pub recent_bytes: u64,
    /// The granted bytes that are about to arrive, and for which space is made in advance.
    pub granted_ahead_bytes: u64,
    /// The leader's low mark.
    pub low_mark_bytes: u64,
}

/// How much to evict now, and how much space is left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EvictionTarget {
    /// Bytes to evict.
    pub bytes: u64,
    /// The spare space of the fullest disk that counts, once it has reclaimed the deleted data.
    pub projected_spare_bytes: SignedBytes,
    /// The space of deleted values should be reclaimed now.
    pub collect: bool,
    /// Disks are nearly full, so check more often.
    pub is_nearly_full: bool,
    /// The bytes that must be freed because writes are about to be refused; 0 if they are not. May exceed
    /// `bytes`.
    pub urgent_bytes: u64,
    /// The bytes that the fullest disk can take before eviction starts.
    pub headroom_bytes: SignedBytes,
    /// The bytes by which other buckets may grow, as if no upload were running.
    pub allowance_bytes: SignedBytes,
    /// The part of `allowance_bytes` that is free without an eviction, now or for the next portion.
    pub free_bytes: SignedBytes,
}

/// The bounds for the next deletion for disk space.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quota {
    /// The bytes to free; 0 if nothing is to be deleted for space.
    pub wanted_bytes: u64,
    /// See [`EvictionTarget::urgent_bytes`].
    pub urgent_bytes: u64,
    /// How far the evicting buckets are above their limit. No further file is evicted after this much.
    pub above_limit_bytes: u64,
    /// The peak of the evicting buckets, of which the cameras have their shares.
    pub peak_bytes: u64,
}

impl EvictionTarget {
    /// Returns the quota for the next deletion, given the size and the limit of the evicting buckets.
    pub fn quota(&self, file_bytes: u64, protected_bytes: u64) -> Quota {
        let limit_bytes = if is_planted(Bug::EvictsProtected) { 0 } else { protected_bytes };
        let above_limit_bytes = file_bytes.saturating_sub(limit_bytes);
        Quota {
            wanted_bytes: self.bytes,
            urgent_bytes: self.urgent_bytes,
            above_limit_bytes,
            peak_bytes: 2 * protected_bytes,
        }
    }

    /// Deducts the bytes that a deletion has freed from the target.
    pub fn record_freed(&mut self, bytes: u64) {
        self.bytes = self.bytes.saturating_sub(bytes);
        self.projected_spare_bytes = self.projected_spare_bytes + bytes;
        self.urgent_bytes = self.urgent_bytes.saturating_sub(bytes);
    }
}

impl Load {
    fn deletable_bytes(&self) -> u64 {
        self.held.deletable_bytes(if is_planted(Bug::EvictsProtected) { 0 } else { self.protected_bytes })
    }

    /// Returns the least spare space with which the disk of a voter, or of a learner, can be made to fit.
    pub fn spare_minimum(&self) -> SpareMinimum {
        // An estimate may be too high, so it does not prove that deleting helps.
        let deletable_bytes = if self.is_estimate { 0 } else { self.deletable_bytes() };
        let voter_bytes = SignedBytes(1) - deletable_bytes;

        let margin = margin(self.low_mark_bytes);
        let mut learner_bytes = voter_bytes + margin / LEARNER_MARGIN_DIVISOR;
        let budget = (self.held.file_bytes / LEARNER_COST_DIVISOR).max(working_bytes(self.low_mark_bytes));
        // Most trash is purged only after the pictures, so it helps only if the limit keeps those within the
        // budget.
        let evictable_bytes = self.held.file_bytes.saturating_sub(self.protected_bytes);
        if evictable_bytes > budget && !is_planted(Bug::NoLearnerBudget) {
            learner_bytes = learner_bytes.max(SignedBytes::from(margin) - budget);
        }

        SpareMinimum { voter_bytes, learner_bytes }
    }

    /// Returns the bytes by which other buckets may still grow, on a disk with this spare space.
    pub fn allowance_bytes(&self, spare_bytes: SignedBytes) -> SignedBytes {
        spare_bytes + self.held.total_bytes() - self.protected_bytes - working_bytes(self.low_mark_bytes)
    }

    /// Describes the space of the evicting buckets for the ledger of uploads.
    pub fn pictures(&self, target: &EvictionTarget) -> Pictures {
        let spare_bytes = target.allowance_bytes - self.allowance_bytes(SignedBytes::ZERO);
        let kept_free_bytes = margin(self.low_mark_bytes) + self.low_mark_bytes / PORTION_MIN_DIVISOR;
        let peak_bytes = if is_planted(Bug::BudgetFollowsEviction) {
            self.held.file_bytes
        } else {
            2 * self.protected_bytes
        };

        Pictures {
            capacity_bytes: spare_bytes + self.held.file_bytes - kept_free_bytes,
            free_bytes: target.free_bytes,
            peak_bytes,
            protected_bytes: self.protected_bytes,
            working_bytes: working_bytes(self.low_mark_bytes),
        }
    }
}

impl MemberDisk {
    /// Returns the disk to plan for. A voter gets space as it fills up, so that is its current disk. A
    /// learner's snapshot has to fit beforehand, so that is its disk with all files.
    fn for_eviction(&self) -> &MemberDisk {
        match &self.backlog {
            Backlog::Measured(complete) if self.role == DiskRole::Learner => complete,
            _ => self,
        }
    }

    /// Returns whether the disk has space for the files that it lacks. `None` if that is not measured, or so
    /// close that it may flip.
    pub fn fits_backlog(&self, low_mark_bytes: u64) -> Option<bool> {
        let Backlog::Measured(complete) = &self.backlog else { return None };
        let spare_bytes = complete.spare_bytes + complete.uncollected_bytes;
        let is_too_close = spare_bytes >= 0 && spare_bytes < margin(low_mark_bytes) / LEARNER_MARGIN_DIVISOR;
        (!is_too_close).then_some(spare_bytes > 0)
    }

    /// Returns the size of the disk. If none was reported, the result is too small by the low mark.
    pub fn size_bytes(&self) -> u64 {
        self.total_bytes.max((self.spare_bytes + self.used_bytes).or_zero())
    }

    /// Returns whether the disk belongs to a voter that applies no entries now.
    fn is_paused(&self) -> bool {
        self.role == DiskRole::StalledVoter || self.awaits_snapshot
    }

    /// Returns the spare space once the disk has reclaimed its garbage, of which the planner knows
    /// `deleted_bytes`.
    fn spare_after_reclaiming(&self, deleted_bytes: u64, load: Load) -> SignedBytes {
        // The two figures overlap: the member's own includes the deletions of users too, but it lags.
        self.spare_bytes + self.collectable_bytes(load).max(deleted_bytes)
    }

    /// Returns the uncollected bytes, or 0 if they are less than the minimum portion. Otherwise a full disk
    /// would be collected every second.
    fn collectable_bytes(&self, load: Load) -> u64 {
        let is_worth_it = self.uncollected_bytes >= load.low_mark_bytes / PORTION_MIN_DIVISOR;
        if is_worth_it && !is_planted(Bug::GarbageIgnored) { self.uncollected_bytes } else { 0 }
    }
}

/// Returns the working space: the space above the low mark that other buckets leave to those that evict.
pub fn working_bytes(low_mark_bytes: u64) -> u64 {
    if is_planted(Bug::NoWorkingSpace) { 0 } else { WORKING_MARGINS * margin(low_mark_bytes) }
}

/// Returns how much more of a disk a cache may take now. Like other buckets, it stays within
/// `allowance_bytes`. It leaves half of the margin, so that eviction makes up for it before the disk is full.
pub fn cache_growth_bytes(
    spare_bytes: SignedBytes,
    low_mark_bytes: u64,
    allowance_bytes: Option<SignedBytes>,
) -> u64 {
    let allowed = allowance_bytes.unwrap_or(spare_bytes - working_bytes(low_mark_bytes));
    let free = (spare_bytes - margin(low_mark_bytes) / 2).or_zero() / 2;
    allowed.or_zero().min(free)
}

/// Returns whether writes are about to be refused, and freeing `frozen_bytes` would prevent that.
pub fn needs_frozen_space(spare_bytes: SignedBytes, frozen_bytes: u64, low_mark_bytes: u64) -> bool {
    let is_urgent = spare_bytes < margin(low_mark_bytes) / URGENT_MARGIN_DIVISOR;
    is_urgent && frozen_bytes >= low_mark_bytes / PORTION_MIN_DIVISOR && spare_bytes + frozen_bytes > 0
}

/// Returns the bytes that eviction keeps free above the low mark.
pub fn margin(low_mark_bytes: u64) -> u64 {
    (low_mark_bytes / 2).min(MARGIN_MAX_BYTES)
}

/// Computes eviction targets. It remembers recent deletions, so that it never evicts twice for one shortage.
#[derive(Debug)]
pub struct EvictionPlanner {
    reclaims: Reclaims,
    /// When a collection was last requested for a voter that has missed deletions.
    collected_for_missed_at: Option<Instant>,
    /// How long it recently took to reclaim the space of deleted values.
    cycle: Duration,
}

impl Default for EvictionPlanner {
    fn default() -> EvictionPlanner {
        EvictionPlanner { reclaims: Reclaims::default(), collected_for_missed_at: None, cycle: INITIAL_CYCLE }
    }
}

impl EvictionPlanner {
    /// Counts `bytes` as free until the disks have reclaimed the deletions up to the log index `through`.
    pub fn record_deletion(&mut self, bytes: u64, through: Index, now: Instant) {
        self.reclaims.record_deletion(bytes, through, now);
    }

    /// Decides which of these disks count, that is, for which files may be evicted.
    pub fn classify(&self, disks: &[MemberDisk], load: Load) -> Classification {
        let candidates: Vec<CandidateDisk> = disks.iter().map(|disk| self.candidate(disk, load)).collect();
        fit::classify(&candidates, load.spare_minimum(), load.quorum)
    }

    /// Describes a disk for `fit`, with the space of recent deletions counted as free.
    pub fn candidate(&self, disk: &MemberDisk, load: Load) -> CandidateDisk {
        let occupancy = |disk: &MemberDisk| Occupancy {
            spare_bytes: self.projected_spare(disk, load),
            used_bytes: disk.used_bytes,
        };
        let current = occupancy(disk);
        let complete = match &disk.backlog {
            // New files take the place of the deleted ones whose deletion this disk has missed.
            Backlog::Small { bytes } => Some(Occupancy {
                spare_bytes: self.spare_after_pending(disk, load),
                used_bytes: current.used_bytes + bytes,
            }),
            Backlog::Unmeasured => None,
            Backlog::Measured(complete) => Some(occupancy(complete)),
        };

        let has_space = disk.spare_bytes > 0;
        CandidateDisk {
            role: disk.role,
            size_bytes: disk.size_bytes(),
            has_space,
            awaits_snapshot: disk.awaits_snapshot,
            current,
            complete,
        }
    }

    /// Computes how much to evict now, and whether to collect.
    ///
    /// `disks` are those of the running members that vote or are to become voters. `collect` is the index of
    /// the newest `collect` entry in the log.
    pub fn plan(&mut self, disks: &[MemberDisk], load: Load, collect: Index, now: Instant) -> EvictionTarget {
        for disk in disks {
            if let Some(id) = disk.id {
                self.reclaims.record_report(id, disk.is_paused(), disk.reclaimed_index);
            }
        }

        let deletable_bytes = load.deletable_bytes();
        let Classification { fits, has_quorum } = self.classify(disks, load);
        let counted = disks.iter().zip(&fits).filter(|(_, fit)| **fit == DiskFit::Counts);
        let counted: Vec<&MemberDisk> = counted.map(|(disk, _)| disk.for_eviction()).collect();
        if !has_quorum || counted.is_empty() {
            // Evicting would not help, so only report the space that is left.
            let voters = disks.iter().filter(|disk| disk.role == DiskRole::Voter);
            let spare_bytes = voters.clone().map(|disk| self.projected_spare(disk, load)).min();
            let lasting_bytes = voters.map(|disk| self.lasting_spare(disk, load)).min().unwrap_or_default();
            return EvictionTarget {
                headroom_bytes: spare_bytes.unwrap_or_default(),
                allowance_bytes: load.allowance_bytes(lasting_bytes),
                free_bytes: self.free_bytes(load, lasting_bytes),
                ..EvictionTarget::default()
            };
        }

        self.drop_reclaimed(&counted, now);
        let spare = counted.iter().map(|disk| disk.spare_bytes).min().expect("a disk counts");
        let projected_spare =
            counted.iter().map(|disk| self.projected_spare(disk, load)).min().unwrap_or(spare);

        let (threshold, portion) = self.threshold_and_portion(load, projected_spare);
        // At the limit, an eviction for each new value would wear the cards. So it waits while there is
        // space.
        let portion_min = (load.low_mark_bytes / PORTION_MIN_DIVISOR).min(projected_spare.or_zero() / 2);
        let headroom_bytes = projected_spare - threshold;
        let wanted_bytes = (SignedBytes::from(portion) - headroom_bytes).or_zero().min(deletable_bytes);
        let bytes = if headroom_bytes < 0 && deletable_bytes >= portion_min { wanted_bytes } else { 0 };

        let uncollected_bytes = self.reclaims.pending_bytes_after(collect);
        let is_worth_collecting = uncollected_bytes >= load.low_mark_bytes / COLLECTED_MIN_DIVISOR;
        let has_garbage =
            uncollected_bytes > 0 || counted.iter().any(|disk| disk.collectable_bytes(load) > 0);
        let is_collection_awaited = self.take_collection_for_missed(&counted, now);
        let collect = is_collection_awaited || (has_garbage && (spare < threshold || is_worth_collecting));

        let lasting_bytes = counted.iter().map(|disk| self.lasting_spare(disk, load));
        let lasting_bytes = lasting_bytes.fold(self.spare_of_lagging(disks, &fits, load), Ord::min);
        let urgent_below = SignedBytes::from(margin(load.low_mark_bytes) / URGENT_MARGIN_DIVISOR);

        EvictionTarget {
            bytes,
            projected_spare_bytes: projected_spare,
            collect,
            is_nearly_full: spare < threshold.saturating_mul(3),
            urgent_bytes: (urgent_below - projected_spare).or_zero(),
            headroom_bytes,
            allowance_bytes: load.allowance_bytes(lasting_bytes),
            free_bytes: self.free_bytes(load, lasting_bytes),
        }
    }

    /// Returns only the space that is left on this disk, for a board that has to do without the leader's plan.
    pub fn estimate(&self, disk: &MemberDisk, load: Load) -> EvictionTarget {
        let lasting_bytes = self.lasting_spare(disk, load);
        EvictionTarget {
            allowance_bytes: load.allowance_bytes(lasting_bytes),
            free_bytes: self.free_bytes(load, lasting_bytes),
            ..EvictionTarget::default()
        }
    }

    /// Returns how much of `spare_bytes` is more than eviction frees in the normal course of things. If an upload
    /// could take the portions too, it would evict one after the other.
    fn free_bytes(&self, load: Load, spare_bytes: SignedBytes) -> SignedBytes {
        let (threshold, portion) =
            self.threshold_and_portion(Load { granted_ahead_bytes: 0, ..load }, spare_bytes);
        spare_bytes - threshold - portion
    }

    /// Returns the least spare space among the voters with a large or unmeasured backlog that may come to
    /// fit, or the maximum if there is none.
    ///
    /// Other buckets must not outgrow a voter that falls behind their uploads. Otherwise the pictures that
    /// were evicted for it until then would be lost for nothing.
    fn spare_of_lagging(&self, disks: &[MemberDisk], fits: &[DiskFit], load: Load) -> SignedBytes {
        let voters = disks.iter().zip(fits).filter(|(disk, _)| disk.role == DiskRole::Voter);
        let will_count = |disk: &MemberDisk, fit| {
            fit == DiskFit::Counts || (fit == DiskFit::Waiting && disk.awaits_snapshot)
        };
        let lagging = voters.filter_map(|(disk, fit)| match &disk.backlog {
            Backlog::Unmeasured => Some(disk),
            Backlog::Measured(complete) if will_count(disk, *fit) => Some(&**complete),
            _ => None,
        });
        lagging.map(|disk| self.lasting_spare(disk, load)).min().unwrap_or(SignedBytes::MAX)
    }

    /// Lowers a partly met `target` to the amount that a smaller `load` calls for.
    pub fn lower_target(&self, target: &mut EvictionTarget, load: Load) {
        let (threshold, portion) = self.threshold_and_portion(load, target.projected_spare_bytes);
        let wanted_bytes = SignedBytes::from(threshold) + portion - target.projected_spare_bytes;
        target.bytes = target.bytes.min(wanted_bytes.or_zero());
    }

    /// Returns the spare space below which eviction starts, and the portion that it then evicts in addition.
    fn threshold_and_portion(&self, load: Load, projected_spare: SignedBytes) -> (u64, u64) {
        let cycle_s = self.cycle.as_secs().max(1);
        let reaction_s = (self.cycle + self.cycle / 2 + REPORT_LAG).as_secs();
        let expected_bytes =
            load.rate.saturating_mul(reaction_s).min(load.recent_bytes.saturating_mul(BURST_FACTOR));
        let available = load.held.total_bytes().saturating_add(projected_spare.or_zero());
        let threshold = margin(load.low_mark_bytes)
            .saturating_add(expected_bytes + load.granted_ahead_bytes)
            .min(available / 2);

        let portion = load.rate.saturating_mul(CYCLES_PER_PORTION * cycle_s).min(load.recent_bytes);
        let portion = portion.max(load.low_mark_bytes / PORTION_MIN_DIVISOR);
        let portion = portion.min(load.held.total_bytes() / PORTION_MAX_DIVISOR);

        (threshold, portion)
    }

    /// Returns the spare space of a disk once it has reclaimed the deleted data.
    fn projected_spare(&self, disk: &MemberDisk, load: Load) -> SignedBytes {
        match self.bytes_with_missed(disk) {
            Some(bytes) => disk.spare_after_reclaiming(bytes, load),
            None => self.spare_after_pending(disk, load),
        }
    }

    /// Like [`Self::projected_spare`], but as if no upload were running, and with the disk's reserve restored. If
    /// other buckets took the space of a released reserve, restoring it would use up the working space.
    fn lasting_spare(&self, disk: &MemberDisk, load: Load) -> SignedBytes {
        let reserve_bytes =
            if is_planted(Bug::ReleasedReserveIsFree) { 0 } else { disk.released_reserve_bytes };
        self.projected_spare(disk, load) + disk.arriving_bytes - reserve_bytes
    }

    /// Like [`Self::projected_spare`], but without the deletions that only this disk has missed.
    fn spare_after_pending(&self, disk: &MemberDisk, load: Load) -> SignedBytes {
        disk.spare_after_reclaiming(self.reclaims.pending_bytes_after(disk.reclaimed_index), load)
    }

    /// Returns the bytes that a voter has yet to reclaim after it has resumed. `None` for any other disk.
    fn bytes_with_missed(&self, disk: &MemberDisk) -> Option<u64> {
        if disk.is_paused() || is_planted(Bug::MissedDeletionsForgotten) {
            return None;
        }
        self.reclaims.bytes_with_missed(disk.id?, disk.reclaimed_index)
    }

    /// Returns whether a collection is due for a voter that has missed deletions, and if so restarts the
    /// timer.
    ///
    /// After a snapshot or a restart, only a new collection lets the voter report those deletions as
    /// reclaimed. Until then, too little may be evicted for it.
    fn take_collection_for_missed(&mut self, disks: &[&MemberDisk], now: Instant) -> bool {
        let is_due = disks.iter().any(|disk| self.bytes_with_missed(disk).is_some())
            && self.collected_for_missed_at.is_none_or(|at| now - at >= MISSED_COLLECT_PERIOD);
        if is_due {
            self.collected_for_missed_at = Some(now);
        }
        is_due
    }

    /// Drops the deletions that every disk has reclaimed, and updates the estimate of the cycle.
    fn drop_reclaimed(&mut self, disks: &[&MemberDisk], now: Instant) {
        let reclaimed_index = disks.iter().map(|disk| disk.reclaimed_index).min().expect("a disk counts");
        while let Some(took) = self.reclaims.pop_reclaimed(reclaimed_index, now) {
            // One fast cycle does not make the next one fast.
            self.cycle = took.max(self.cycle * 7 / 8).min(CYCLE_MAX);
        }
    }
}

#[cfg(test)]
mod tests;
