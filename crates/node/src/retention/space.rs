//! How much to evict so that no disk fills up, and how much space other buckets may take.
//!
//! Below the low mark a cluster refuses new data. So the oldest values are evicted before that, early enough for
//! the rate of incoming data and for the time it takes every board to reclaim the space of a deleted value.
//!
//! Invariants:
//! - deleted bytes count as free space at once, whoever has deleted them, until each member has reported them
//!   reclaimed. So nothing more is deleted because a disk is slow, or because deleting does not help;
//! - a board is ignored if it holds more than the others by over a quarter of its disk: something else fills that;
//! - at least half of what these buckets could hold is kept, however fast data arrives;
//! - eviction stops once they are down to their protected bytes (`peak`), whatever fills the disks. The last
//!   file is evicted whole, and the space that it frees below that limit stays reserved for them;
//! - other buckets are refused while these still have their working space, as free space or as values to evict;
//! - a burst evicts no more ahead of need than a few times its own size;
//! - nothing is evicted for a disk that would still refuse data afterwards, or if a quorum of the disks would.

use std::{collections::VecDeque, time::Duration};

use raft::Index;
use tokio::time::Instant;

use super::{
    account::StoredBytes,
    planted::{Bug, is_planted},
};

/// Space that is kept free beyond the low mark: half of the mark, but no more than this.
const MARGIN_MAX_BYTES: u64 = 512 << 20;
/// The working space, in margins. One stays free, and the other allows evicting in portions.
const WORKING_MARGINS: u64 = 2;
/// A new voter has to keep 1/n of the margin free, or else it might never have all values.
const NEWCOMER_MARGIN_DIVISOR: u64 = 4;
/// With less than 1/n of the margin free, writes are about to be refused.
const URGENT_MARGIN_DIVISOR: u64 = 4;
/// Initial estimate of a cycle: the time until the space of deleted values is reclaimed.
const INITIAL_CYCLE: Duration = Duration::from_secs(4);
/// Added to that time, because both the reports and the reaction to them lag.
const REPORT_LAG: Duration = Duration::from_secs(2);
/// Eviction starts early enough for no more than this many times what arrived in the last minute.
const BURST_FACTOR: u64 = 3;
/// Each eviction deletes this many cycles' worth of incoming data, because it costs every board a flush and maybe a
/// compaction. But it is at most what arrived in the last minute, at least a fraction of the low mark, and at most a
/// fraction of what is stored.
const CYCLES_PER_PORTION: u64 = 20;
const PORTION_MIN_DIVISOR: u64 = 16;
const PORTION_MAX_DIVISOR: u64 = 8;
/// A collection follows at once when it would free 1/n of the low mark. Smaller amounts wait for the next one.
const COLLECTED_MIN_DIVISOR: u64 = 4;
/// How much more than the others a board may hold, as a fraction of its disk.
const EXTRA_USE_DIVISOR: u64 = 4;
/// A board that takes longer is hung, which says nothing about the next cycle.
const CYCLE_MAX: Duration = Duration::from_secs(120);
/// Deletions tracked individually; older ones are merged.
const PENDING_RECLAIMS_MAX: usize = 64;

/// What a member has reported about its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Disk {
    /// Free space above the low mark; negative below it.
    pub spare_bytes: i64,
    pub used_bytes: u64,
    /// The size of its file system; 0 if the node is older, or has its data in memory.
    pub total_bytes: u64,
    /// The space of everything deleted up to this entry has been reclaimed there.
    pub reclaimed_index: Index,
    /// What its next collection and compaction will free.
    pub uncollected_bytes: u64,
    /// It belongs to a learner that is to become a voter, and is described as it will be with all values.
    pub is_newcomer: bool,
}

/// What is known of the buckets that allow eviction, together with the trashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Load {
    pub held: StoredBytes,
    /// `held` may be too high.
    pub is_estimate: bool,
    /// The limit down to which files are evicted.
    pub protected_bytes: u64,
    /// How many disks must have space for a write to be accepted.
    pub quorum: usize,
    /// Incoming bytes per second.
    pub rate: u64,
    /// What arrived in the last minute.
    pub recent_bytes: u64,
    /// The leader's low mark.
    pub low_mark_bytes: u64,
}

/// How much to evict now, and how much space is left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EvictionTarget {
    /// Bytes to evict.
    pub bytes: u64,
    /// The spare space of the fullest disk, once it has reclaimed what was deleted.
    pub projected_spare_bytes: i64,
    /// The space of deleted values should be reclaimed now.
    pub collect: bool,
    /// Disks are nearly full, so check more often.
    pub is_nearly_full: bool,
    /// The part of `bytes` without which writes are about to be refused.
    pub urgent_bytes: u64,
    /// What the fullest disk can take before something has to be deleted.
    pub headroom_bytes: i64,
    /// What other buckets may still grow by.
    pub allowance_bytes: i64,
}

/// What the next entry may evict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quota {
    pub wanted_bytes: u64,
    /// See [`EvictionTarget::urgent_bytes`].
    pub urgent_bytes: u64,
    /// No further file is evicted after this much.
    pub above_limit_bytes: u64,
}

impl EvictionTarget {
    pub fn quota(&self, file_bytes: u64, protected_bytes: u64) -> Quota {
        let limit_bytes = if is_planted(Bug::EvictsProtected) { 0 } else { protected_bytes };
        let above_limit_bytes = file_bytes.saturating_sub(limit_bytes);
        Quota { wanted_bytes: self.bytes, urgent_bytes: self.urgent_bytes, above_limit_bytes }
    }

    pub fn record_freed(&mut self, bytes: u64) {
        self.bytes = self.bytes.saturating_sub(bytes);
        self.projected_spare_bytes = self.projected_spare_bytes.saturating_add_unsigned(bytes);
        self.urgent_bytes = self.urgent_bytes.saturating_sub(bytes);
    }
}

impl Load {
    fn deletable_bytes(&self) -> u64 {
        self.held.deletable_bytes(if is_planted(Bug::EvictsProtected) { 0 } else { self.protected_bytes })
    }

    /// What other buckets may still grow by, on a disk with this spare space.
    pub fn allowance_bytes(&self, spare_bytes: i64) -> i64 {
        let available = spare_bytes.saturating_add_unsigned(self.held.total_bytes());
        available.saturating_sub_unsigned(self.protected_bytes + working_bytes(self.low_mark_bytes))
    }
}

impl Disk {
    /// False unless its size is known.
    pub fn is_smaller_than(&self, bytes: u64) -> bool {
        (1..bytes).contains(&self.total_bytes)
    }

    /// Without a reported size, this lacks the low mark.
    pub fn size_bytes(&self) -> u64 {
        self.total_bytes.max(self.used_bytes.saturating_add_signed(self.spare_bytes))
    }

    /// Less than a portion does not count, or else a full disk would be collected every second.
    fn collectable_bytes(&self, load: Load) -> u64 {
        let is_worth_it = self.uncollected_bytes >= load.low_mark_bytes / PORTION_MIN_DIVISOR;
        if is_worth_it && !is_planted(Bug::GarbageIgnored) { self.uncollected_bytes } else { 0 }
    }
}

/// The space above the low mark that other buckets leave to those that evict.
pub fn working_bytes(low_mark_bytes: u64) -> u64 {
    if is_planted(Bug::NoWorkingSpace) { 0 } else { WORKING_MARGINS * margin(low_mark_bytes) }
}

/// How much of a disk a cache may take now. Like other buckets, it stays within `allowance_bytes`. It leaves half of
/// the margin, so that eviction makes up for it before the disk is full.
pub fn cache_growth_bytes(spare_bytes: i64, low_mark_bytes: u64, allowance_bytes: Option<i64>) -> u64 {
    let allowed =
        allowance_bytes.unwrap_or(spare_bytes.saturating_sub_unsigned(working_bytes(low_mark_bytes)));
    let free = spare_bytes.saturating_sub_unsigned(margin(low_mark_bytes) / 2) / 2;
    u64::try_from(allowed.min(free)).unwrap_or(0)
}

/// Whether writes are about to be refused, and freeing `frozen_bytes` would prevent that.
pub fn needs_frozen_space(spare_bytes: i64, frozen_bytes: u64, low_mark_bytes: u64) -> bool {
    let is_urgent = spare_bytes < (margin(low_mark_bytes) / URGENT_MARGIN_DIVISOR).cast_signed();
    is_urgent
        && frozen_bytes >= low_mark_bytes / PORTION_MIN_DIVISOR
        && spare_bytes.saturating_add_unsigned(frozen_bytes) > 0
}

pub fn margin(low_mark_bytes: u64) -> u64 {
    (low_mark_bytes / 2).min(MARGIN_MAX_BYTES)
}

/// Values that were deleted, and whose space is not free on all boards yet.
#[derive(Debug)]
struct PendingReclaim {
    /// The state had applied the last of these deletions at this index.
    through: Index,
    bytes: u64,
    deleted_at: Instant,
}

/// Computes eviction targets. It remembers recent deletions, so that it never evicts twice for one shortage.
#[derive(Debug)]
pub struct EvictionPlanner {
    pending_reclaims: VecDeque<PendingReclaim>,
    /// How long it recently took to reclaim the space of deleted values.
    cycle: Duration,
}

impl Default for EvictionPlanner {
    fn default() -> EvictionPlanner {
        EvictionPlanner { pending_reclaims: VecDeque::new(), cycle: INITIAL_CYCLE }
    }
}

impl EvictionPlanner {
    pub fn record_deletion(&mut self, bytes: u64, through: Index, now: Instant) {
        match self.pending_reclaims.back_mut() {
            // The deletions of one check are reclaimed together.
            Some(last) if last.deleted_at == now => {
                last.bytes += bytes;
                last.through = through;
            }
            _ => self.pending_reclaims.push_back(PendingReclaim { through, bytes, deleted_at: now }),
        }
        if self.pending_reclaims.len() > PENDING_RECLAIMS_MAX
            && let Some(first) = self.pending_reclaims.pop_front()
            && let Some(next) = self.pending_reclaims.front_mut()
        {
            next.bytes += first.bytes;
        }
    }

    /// `disks`: of the voters and newcomers that are up. `collect`: the newest `collect` entry in the log.
    pub fn plan(&mut self, disks: &[Disk], load: Load, collect: Index, now: Instant) -> EvictionTarget {
        let deletable = load.deletable_bytes();
        let surely_deletable = if load.is_estimate { 0 } else { deletable };
        let can_help = |disk: &Disk| {
            let required_spare =
                if disk.is_newcomer { margin(load.low_mark_bytes) / NEWCOMER_MARGIN_DIVISOR } else { 0 };
            let best_spare = self.projected_spare(disk, load).saturating_add_unsigned(surely_deletable);
            best_spare.saturating_sub_unsigned(required_spare) > 0 || is_planted(Bug::DeletesInVain)
        };
        let (newcomers, voters): (Vec<Disk>, Vec<Disk>) =
            disks.iter().copied().filter(can_help).partition(|disk| disk.is_newcomer);
        if voters.len() < load.quorum {
            let voters = disks.iter().filter(|disk| !disk.is_newcomer);
            let spare_bytes = voters.map(|disk| self.projected_spare(disk, load)).min().unwrap_or(0);
            return EvictionTarget {
                headroom_bytes: spare_bytes,
                allowance_bytes: load.allowance_bytes(spare_bytes),
                ..EvictionTarget::default()
            };
        }
        let counted = [without_outliers(&voters, load), newcomers].concat();
        self.drop_reclaimed(&counted, now);
        let spare = counted.iter().map(|disk| disk.spare_bytes).min().expect("a quorum counts");
        let projected_spare =
            counted.iter().map(|disk| self.projected_spare(disk, load)).min().unwrap_or(spare);
        let (threshold, portion) = self.threshold_and_portion(load, projected_spare);
        // At the limit, an eviction for each new value would wear the cards. So it waits while there is space.
        let portion_min =
            (load.low_mark_bytes / PORTION_MIN_DIVISOR).min(projected_spare.max(0).unsigned_abs() / 2);
        let bytes = match u64::try_from(threshold - projected_spare) {
            Ok(shortfall) if shortfall > 0 && deletable >= portion_min => {
                (shortfall + portion).min(deletable)
            }
            _ => 0,
        };
        let uncollected = self.pending_bytes_after(collect);
        let is_worth_collecting = uncollected >= load.low_mark_bytes / COLLECTED_MIN_DIVISOR;
        let has_garbage = uncollected > 0 || counted.iter().any(|disk| disk.collectable_bytes(load) > 0);
        let collect = has_garbage && (spare < threshold || is_worth_collecting);
        EvictionTarget {
            bytes,
            projected_spare_bytes: projected_spare,
            collect,
            is_nearly_full: spare < 3 * threshold,
            urgent_bytes: (margin(load.low_mark_bytes) / URGENT_MARGIN_DIVISOR)
                .saturating_sub_signed(projected_spare),
            headroom_bytes: projected_spare.saturating_sub(threshold),
            allowance_bytes: load.allowance_bytes(projected_spare),
        }
    }

    /// Lowers a target that is being met to what a smaller `load` calls for.
    pub fn lower_target(&self, target: &mut EvictionTarget, load: Load) {
        let (threshold, portion) = self.threshold_and_portion(load, target.projected_spare_bytes);
        let wanted_bytes =
            portion.saturating_add_signed(threshold.saturating_sub(target.projected_spare_bytes));
        target.bytes = target.bytes.min(wanted_bytes);
    }

    /// The spare space below which eviction starts, and how much extra it then evicts.
    fn threshold_and_portion(&self, load: Load, projected_spare: i64) -> (i64, u64) {
        let cycle_s = self.cycle.as_secs().max(1);
        let reaction_s = (self.cycle + self.cycle / 2 + REPORT_LAG).as_secs();
        let expected =
            load.rate.saturating_mul(reaction_s).min(load.recent_bytes.saturating_mul(BURST_FACTOR));
        let available = load.held.total_bytes().saturating_add(u64::try_from(projected_spare).unwrap_or(0));
        let threshold = margin(load.low_mark_bytes).saturating_add(expected).min(available / 2);
        let portion = load.rate.saturating_mul(CYCLES_PER_PORTION * cycle_s).min(load.recent_bytes);
        let portion = portion.max(load.low_mark_bytes / PORTION_MIN_DIVISOR);
        let portion = portion.min(load.held.total_bytes() / PORTION_MAX_DIVISOR);
        (i64::try_from(threshold).unwrap_or(i64::MAX), portion)
    }

    /// The spare space of a disk once it has reclaimed what was deleted.
    fn projected_spare(&self, disk: &Disk, load: Load) -> i64 {
        let unreclaimed = self.pending_bytes_after(disk.reclaimed_index);
        // The two overlap: the member's own figure has what users have deleted too, but it lags.
        disk.spare_bytes.saturating_add_unsigned(disk.collectable_bytes(load).max(unreclaimed))
    }

    fn pending_bytes_after(&self, index: Index) -> u64 {
        let later = self.pending_reclaims.iter().filter(|pending| pending.through > index);
        later.map(|pending| pending.bytes).sum()
    }

    /// Drops the deletions that every disk has reclaimed, and updates the estimate of the cycle.
    fn drop_reclaimed(&mut self, disks: &[Disk], now: Instant) {
        while let Some(first) = self.pending_reclaims.front() {
            if !disks.iter().all(|disk| disk.reclaimed_index >= first.through) {
                return;
            }
            // One fast cycle does not make the next one fast.
            self.cycle = now.duration_since(first.deleted_at).max(self.cycle * 7 / 8).min(CYCLE_MAX);
            self.pending_reclaims.pop_front();
        }
    }
}

/// The disks that count: all but those that something else has filled, and at least a quorum.
fn without_outliers(disks: &[Disk], load: Load) -> Vec<Disk> {
    let mut used: Vec<u64> = disks.iter().map(|disk| disk.used_bytes).collect();
    used.sort_unstable();
    // With two disks, it is unclear which one is the outlier.
    let usual = if used.len() > 2 { used[load.quorum.max(used.len().div_ceil(2)) - 1] } else { u64::MAX };
    let counts =
        |disk: &&Disk| disk.used_bytes.saturating_sub(usual) <= disk.size_bytes() / EXTRA_USE_DIVISOR;
    disks.iter().filter(counts).copied().collect()
}

/// Whether a voter's disk will be full before any that counts. Other files on a disk with plenty of space do no harm.
pub fn is_crowded(disk: &Disk, voters: &[Disk], load: Load) -> bool {
    voters.len() >= load.quorum
        && without_outliers(voters, load).iter().all(|other| disk.spare_bytes < other.spare_bytes)
}

/// Whether a disk, as it will be with all values, has space once the buckets are down to half of its size.
pub fn fits_at_half_its_size(disk: &Disk, load: Load) -> bool {
    let deletable_bytes = load.held.deletable_bytes(disk.size_bytes() / 2);
    !load.is_estimate && disk.spare_bytes.saturating_add_unsigned(deletable_bytes) > 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_takes_neither_working_space_nor_the_last_of_the_margin() {
        let growth = |spare, allowance| cache_growth_bytes(spare, 400, allowance);
        assert_eq!(
            [growth(10_000, None), growth(450, None), growth(400, None), growth(-1, None)],
            [4_950, 50, 0, 0]
        );
        // Cameras have filled the disk, and can evict more.
        assert_eq!([growth(200, Some(9_000)), growth(100, Some(9_000)), growth(300, Some(-1))], [50, 0, 0]);
    }

    const MB: u64 = 1_000_000;

    /// Three boards with equal cards, a camera, and a leader that checks each second.
    struct Boards {
        start: Instant,
        second: u64,
        disks: [Disk; 3],
        held: u64,
        peak: u64,
        /// The eviction state. The simulated log has one entry per second.
        planner: EvictionPlanner,
        /// Deleted values: when each board reclaims their space, and their bytes.
        garbage: VecDeque<([u64; 3], u64)>,
        refused: u64,
    }

    impl Boards {
        fn new(spare: u64) -> Boards {
            let disk =
                Disk { spare_bytes: spare as i64, used_bytes: 0, reclaimed_index: 0, ..Disk::default() };
            let planner = EvictionPlanner::default();
            let garbage = VecDeque::new();
            let start = Instant::now();
            Boards { start, second: 0, disks: [disk; 3], held: 0, peak: 0, planner, garbage, refused: 0 }
        }

        /// `delays`: how long each board takes to reclaim space.
        fn pass_a_second(&mut self, rate: u64, low_mark_bytes: u64, delays: [u64; 3]) {
            self.second += 1;
            let reported = self.disks;
            let has_space = self.disks.iter().filter(|disk| disk.spare_bytes >= rate as i64).count() >= 2;
            if has_space {
                self.held += rate;
                for disk in &mut self.disks {
                    disk.spare_bytes -= rate as i64;
                    disk.used_bytes += rate;
                }
            } else {
                self.refused += rate;
            }
            for (deleted, (due, bytes)) in self.garbage.iter().enumerate() {
                for (disk, due) in self.disks.iter_mut().zip(due) {
                    if *due == self.second {
                        disk.spare_bytes += *bytes as i64;
                        disk.used_bytes -= *bytes;
                        disk.reclaimed_index = disk.reclaimed_index.max(deleted as u64 + 1);
                    }
                }
            }
            self.peak = self.peak.max(self.held);
            let load = Load {
                held: files(self.held),
                is_estimate: false,
                protected_bytes: self.peak / 2,
                quorum: 2,
                rate,
                recent_bytes: rate * self.second.min(60),
                low_mark_bytes,
            };
            let now = self.start + Duration::from_secs(self.second);
            let target = self.planner.plan(&reported, load, 0, now);
            if target.bytes > 0 {
                self.held -= target.bytes;
                self.garbage.push_back((delays.map(|delay| self.second + delay), target.bytes));
                self.planner.record_deletion(target.bytes, self.garbage.len() as u64, now);
            }
        }
    }

    fn files(file_bytes: u64) -> StoredBytes {
        StoredBytes { file_bytes, ..StoredBytes::default() }
    }

    fn idle(held_bytes: u64) -> Load {
        Load {
            held: files(held_bytes),
            is_estimate: false,
            protected_bytes: held_bytes / 2,
            quorum: 1,
            rate: 0,
            recent_bytes: 0,
            low_mark_bytes: 512 * MB,
        }
    }

    #[test]
    fn nothing_goes_unless_a_quorum_gains_space() {
        let disk = |spare: i64| Disk {
            spare_bytes: spare * MB as i64,
            used_bytes: 0,
            reclaimed_index: 0,
            ..Disk::default()
        };
        let load = Load { quorum: 2, ..idle(100 * MB) };
        let evicted = |disks: &[Disk]| EvictionPlanner::default().plan(disks, load, 0, Instant::now()).bytes;
        assert_eq!(evicted(&[disk(-10), disk(-60), disk(-60)]), 0);
        assert_eq!(evicted(&[disk(900), disk(900), disk(-60)]), 0, "the others need nothing");
        assert_eq!(evicted(&[disk(-40), disk(-40), disk(-60)]), 50 * MB);
    }

    fn disk(spare_mb: i64, used_mb: u64) -> Disk {
        Disk {
            spare_bytes: spare_mb * MB as i64,
            used_bytes: used_mb * MB,
            reclaimed_index: 0,
            ..Disk::default()
        }
    }

    fn first_target(disks: &[Disk], load: Load) -> EvictionTarget {
        EvictionPlanner::default().plan(disks, load, 0, Instant::now())
    }

    #[test]
    fn a_burst_evicts_a_few_times_its_size_at_most() {
        for (burst, seconds) in [(30 * MB, 1), (100 * MB, 3), (400 * MB, 10)] {
            let load = Load { rate: burst / seconds, recent_bytes: burst, ..idle(25_000 * MB) };
            // The disk was at its margin before.
            let evicted = first_target(&[disk(256 - (burst / MB) as i64, 30_000)], load).bytes;
            assert!((burst..=6 * burst).contains(&evicted), "{evicted} for {burst}");
        }
    }

    #[test]
    fn a_smaller_newcomer_gets_space_only_if_it_then_fits() {
        let load = Load { quorum: 2, ..idle(10_000 * MB) };
        let with = |voters: &[Disk], spare_mb| {
            first_target(&[voters, &[Disk { is_newcomer: true, ..disk(spare_mb, 0) }]].concat(), load).bytes
        };
        let voters = [disk(300, 12_000); 2];
        assert!((3_256 * MB..3_400 * MB).contains(&with(&voters, -3_000)));
        assert_eq!(with(&voters, -4_930), 5_000 * MB);
        assert_eq!(with(&voters, -4_940), 0, "it would have no space to work in");
        assert_eq!(with(&voters[..1], -3_000), 0, "it counts in no quorum");
    }

    #[test]
    fn a_disk_that_the_quorum_needs_counts_whatever_fills_it() {
        let load = Load { quorum: 2, ..idle(10_000 * MB) };
        assert!(first_target(&[disk(-6_000, 8_000), disk(900, 12_000), disk(-1, 17_000)], load).bytes > 0);
    }

    #[test]
    fn other_buckets_leave_the_working_space_on_the_smallest_disk() {
        let load = Load { quorum: 2, ..idle(1_000 * MB) };
        let allowance = |disks: &[Disk]| first_target(disks, load).allowance_bytes / MB as i64;
        assert_eq!(allowance(&[disk(9_000, 2_000), disk(9_000, 2_000), disk(300, 2_000)]), 300 + 500 - 512);
        assert_eq!(allowance(&[disk(9_000, 2_000), disk(9_000, 2_000), disk(300, 9_000)]), 9_000 + 500 - 512);
        assert_eq!(working_bytes(u64::MAX), 1 << 30);
    }

    #[test]
    fn at_the_limit_evictions_come_in_portions_while_there_is_space() {
        let evicted = |spare_mb, accepted| {
            let load = Load { held: files(500 * MB + accepted), ..idle(1_000 * MB) };
            first_target(&[disk(spare_mb, 0)], load).bytes
        };
        assert_eq!([evicted(100, MB), evicted(100, 32 * MB), evicted(1, MB)], [0, 32 * MB, MB]);
    }

    #[test]
    fn the_space_below_the_limit_stays_reserved() {
        let at_limit = Load { protected_bytes: 1_000 * MB, ..idle(1_000 * MB) };
        let after_a_video = Load { held: files(200 * MB), ..at_limit };
        assert_eq!(first_target(&[disk(512, 0)], at_limit).allowance_bytes, 0);
        assert_eq!(first_target(&[disk(512 + 800, 0)], after_a_video).allowance_bytes, 0);
    }

    #[test]
    fn garbage_is_collected_before_anything_is_evicted() {
        let with =
            |uncollected_bytes| first_target(&[Disk { uncollected_bytes, ..disk(250, 0) }], idle(9_000 * MB));
        assert!(with(32 * MB).bytes == 0 && with(32 * MB).collect);
        assert!(with(31 * MB).bytes > 0, "too little to be worth a collection of its own");
    }

    #[test]
    fn an_estimate_does_not_prove_that_deleting_helps() {
        let load = Load { is_estimate: true, ..idle(9_000 * MB) };
        assert_eq!(first_target(&[disk(-1, 0)], load).bytes, 0);
        assert!(first_target(&[disk(1, 0)], load).bytes > 0);
    }

    #[test]
    fn a_camera_at_full_speed_never_meets_a_full_card_of_2_gib() {
        let mut boards = Boards::new(1_100 * MB);
        for second in 0..3_000 {
            boards.pass_a_second(70 * MB, 512 * MB, [3, 4, 3 + second % 2]);
            assert!(second < 100 || boards.held > 400 * MB, "{} after {second} s", boards.held);
        }
        assert_eq!(boards.refused, 0);
    }

    #[test]
    fn a_slow_camera_fills_most_of_a_large_card() {
        let mut boards = Boards::new(30_000 * MB);
        for _ in 0..40_000 {
            boards.pass_a_second(MB, 1_600 * MB, [20, 30, 40]);
        }
        assert_eq!(boards.refused, 0);
        assert!(boards.held > 28_000 * MB, "{}", boards.held);
        assert!(boards.garbage.len() < 120, "{} times", boards.garbage.len());
    }

    #[test]
    fn deletion_waits_until_space_is_reclaimed() {
        let mut boards = Boards::new(1_100 * MB);
        for _ in 0..1_000 {
            boards.pass_a_second(20 * MB, 512 * MB, [u64::MAX / 2; 3]);
        }
        assert!(boards.refused > 0, "it fills faster than it can be emptied");
        assert!(boards.held > 300 * MB, "{}", boards.held);
    }

    #[test]
    fn a_board_that_something_else_has_filled_does_not_count() {
        let disk = |spare: i64, used: u64| Disk {
            spare_bytes: spare,
            used_bytes: used * MB,
            reclaimed_index: 9,
            ..Disk::default()
        };
        let load = idle(10_000 * MB);
        let evicted = |disks: &[Disk]| EvictionPlanner::default().plan(disks, load, 9, Instant::now()).bytes;
        let usual = disk(5_000 * MB as i64, 12_000);
        assert_eq!(evicted(&[usual, usual, disk(-(MB as i64), 17_000)]), 0);
        assert!(evicted(&[usual, usual, disk(-(MB as i64), 12_500)]) > 0, "a smaller card does");
        assert!(evicted(&[disk(-(MB as i64), 17_000)]) > 0, "one board has nobody to compare with");
    }

    #[test]
    fn reclaim_is_urgent_only_when_space_is_short_or_much() {
        let start = Instant::now();
        let load = idle(1_000 * MB);
        let collects = |deleted: u64, spare: u64, collect| {
            let mut planner = EvictionPlanner::default();
            planner.record_deletion(deleted, 7, start);
            let disk =
                Disk { spare_bytes: spare as i64, used_bytes: 0, reclaimed_index: 3, ..Disk::default() };
            planner.plan(&[disk], load, collect, start).collect
        };
        assert!(!collects(100 * MB, 900 * MB, 3), "it can wait for the next collection");
        assert!(collects(200 * MB, 900 * MB, 3));
        assert!(collects(100 * MB, 100 * MB, 3));
        assert!(!collects(100 * MB, 100 * MB, 8), "one is on its way");
    }

    #[test]
    fn a_board_counts_up_to_a_quarter_of_its_disk_in_other_files() {
        let load = Load { quorum: 2, ..idle(10_000 * MB) };
        for (extra_mb, spare_mb, evicts, crowded) in
            [(8_000, 1, true, false), (8_001, 1, false, true), (8_001, 9_000, false, false)]
        {
            let shared = Disk { total_bytes: 32_000 * MB, ..disk(spare_mb, 14_000 + extra_mb) };
            let voters = [disk(8_000, 14_000), disk(8_000, 14_000), shared];
            assert_eq!(first_target(&voters, load).bytes > 0, evicts);
            assert_eq!(voters.map(|disk| is_crowded(&disk, &voters, load)), [false, false, crowded]);
        }
    }

    #[test]
    fn a_small_disk_lowers_the_limit_only_if_it_then_fits() {
        let load = idle(100_000 * MB);
        assert!(fits_at_half_its_size(&disk(-80_000, 110_000), load));
        assert!(!fits_at_half_its_size(&disk(-90_000, 120_000), load), "an album takes most of it");
        assert!(Disk { total_bytes: 30 * MB, ..disk(0, 20) }.is_smaller_than(100 * MB));
        assert!(!disk(0, 20).is_smaller_than(100 * MB), "it may be an overlay");
    }

    #[test]
    fn a_frozen_copy_is_dropped_only_if_that_is_urgent_and_helps() {
        let cases = [(199, 100), (200, 100), (199, 99), (-100, 100)];
        assert_eq!(
            cases.map(|(spare, frozen)| needs_frozen_space(spare, frozen, 1_600)),
            [true, false, false, false]
        );
    }
}
