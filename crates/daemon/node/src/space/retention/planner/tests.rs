use std::collections::VecDeque;

use super::*;

#[test]
fn cache_takes_neither_working_space_nor_the_last_of_the_margin() {
    let growth = |spare, allowance: Option<i64>| {
        cache_growth_bytes(SignedBytes(spare), 400, allowance.map(SignedBytes))
    };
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
    disks: [MemberDisk; 3],
    /// The bytes that the camera's bucket holds.
    held: u64,
    peak: u64,
    planner: EvictionPlanner,
    /// For each eviction, the second in which each board reclaims its space, and its bytes. The simulated log
    /// has one entry per eviction.
    garbage: VecDeque<([u64; 3], u64)>,
    /// The bytes that were refused for lack of space.
    refused: u64,
}

impl Boards {
    fn new(spare: u64) -> Boards {
        let disk = MemberDisk {
            spare_bytes: spare.into(),
            used_bytes: 0,
            reclaimed_index: 0,
            ..MemberDisk::default()
        };
        let planner = EvictionPlanner::default();
        let garbage = VecDeque::new();
        let start = Instant::now();
        Boards {
            start,
            second: 0,
            disks: std::array::from_fn(|_| disk.clone()),
            held: 0,
            peak: 0,
            planner,
            garbage,
            refused: 0,
        }
    }

    /// Lets the camera send `rate` bytes, the boards reclaim space, and the leader evict. `delays` are the
    /// seconds that each board takes to reclaim an eviction.
    fn pass_a_second(&mut self, rate: u64, low_mark_bytes: u64, delays: [u64; 3]) {
        self.second += 1;
        // The leader sees the disks as they were a second ago.
        let reported = self.disks.clone();

        let has_space = self.disks.iter().filter(|disk| disk.spare_bytes >= rate).count() >= 2;
        if has_space {
            self.held += rate;
            for disk in &mut self.disks {
                disk.spare_bytes = disk.spare_bytes - rate;
                disk.used_bytes += rate;
            }
        } else {
            self.refused += rate;
        }

        for (position, (due, bytes)) in self.garbage.iter().enumerate() {
            for (disk, due) in self.disks.iter_mut().zip(due) {
                if *due == self.second {
                    disk.spare_bytes = disk.spare_bytes + *bytes;
                    disk.used_bytes -= *bytes;
                    disk.reclaimed_index = disk.reclaimed_index.max(position as u64 + 1);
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
            granted_ahead_bytes: 0,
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

/// Returns the load of buckets that are at their peak, and receive no data.
fn idle(held_bytes: u64) -> Load {
    Load {
        granted_ahead_bytes: 0,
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
    let disk = |spare: i64| MemberDisk {
        spare_bytes: SignedBytes(spare * MB as i64),
        used_bytes: 0,
        reclaimed_index: 0,
        ..MemberDisk::default()
    };
    let load = Load { quorum: 2, ..idle(100 * MB) };
    let evicted =
        |disks: &[MemberDisk]| EvictionPlanner::default().plan(disks, load, 0, Instant::now()).bytes;

    assert_eq!(evicted(&[disk(-10), disk(-60), disk(-60)]), 0);
    assert_eq!(evicted(&[disk(900), disk(900), disk(-60)]), 0, "the others need nothing");
    assert_eq!(evicted(&[disk(-40), disk(-40), disk(-60)]), 50 * MB);
}

fn disk(spare_mb: i64, used_mb: u64) -> MemberDisk {
    MemberDisk {
        spare_bytes: SignedBytes(spare_mb * MB as i64),
        used_bytes: used_mb * MB,
        reclaimed_index: 0,
        ..MemberDisk::default()
    }
}

/// Returns the target of a planner that knows of no earlier deletions.
fn first_target(disks: &[MemberDisk], load: Load) -> EvictionTarget {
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

/// Returns a disk that lacks files, and will have `complete_mb` of spare space with all of them.
fn lacking(spare_mb: i64, complete_mb: i64) -> MemberDisk {
    MemberDisk { backlog: Backlog::Measured(Box::new(disk(complete_mb, 12_000))), ..disk(spare_mb, 2_000) }
}

#[test]
fn a_learner_may_cost_a_tenth_or_the_working_space_but_nothing_below_the_limit() {
    let evicted = |load: Load, voters: usize, spare_mb| {
        let mut disks = vec![disk(300, 12_000); voters];
        disks.push(MemberDisk { role: DiskRole::Learner, ..lacking(9_000, spare_mb) });
        first_target(&disks, Load { quorum: 2, ..load }).bytes / MB
    };

    let large = idle(10_000 * MB);
    assert_eq!([evicted(large, 2, -744), evicted(large, 2, -745)], [1_000 + 32, 0]);
    assert_eq!(evicted(large, 1, -744), 0, "it counts in no quorum");

    let small = idle(2_000 * MB);
    assert_eq!([evicted(small, 2, -256), evicted(small, 2, -257)], [512 + 32, 0]);

    let near_limit = Load { protected_bytes: 9_800 * MB, ..large };
    assert_eq!([evicted(near_limit, 2, -135), evicted(near_limit, 2, -136)], [200, 0]);
}

#[test]
fn a_voter_counts_only_if_it_can_fit_and_gets_what_its_reported_space_calls_for() {
    let load = Load { quorum: 2, ..idle(10_000 * MB) };
    let evicted = |third| first_target(&[disk(900, 12_000), disk(900, 12_000), third], load).bytes / MB;
    assert_eq!([evicted(lacking(0, -4_999)), evicted(lacking(0, -5_000))], [256 + 32, 0]);
    assert_eq!(evicted(MemberDisk { backlog: Backlog::Unmeasured, ..disk(0, 2_000) }), 0);
    assert_eq!(evicted(MemberDisk { role: DiskRole::StalledVoter, ..disk(10, 2_000) }), 0);
}

#[test]
fn a_voter_that_does_not_count_is_part_of_the_quorum_while_it_has_space() {
    let load = Load { quorum: 2, ..idle(10_000 * MB) };
    for backlog in [Backlog::Unmeasured, lacking(0, -9_000).backlog] {
        let evicted = |spare_mb| {
            let second = MemberDisk { backlog: backlog.clone(), ..disk(spare_mb, 2_000) };
            first_target(&[disk(200, 12_000), second], load).bytes / MB
        };
        assert_eq!([evicted(1), evicted(-1)], [56 + 32, 0]);
    }
}

#[test]
fn other_buckets_do_not_outgrow_a_voter_that_lags_and_can_fit() {
    let load = Load { quorum: 2, ..idle(10_000 * MB) };
    let allowance = |third| {
        first_target(&[disk(9_000, 12_000), disk(9_000, 12_000), third], load).allowance_bytes.0 / MB as i64
    };
    assert_eq!(allowance(MemberDisk { backlog: Backlog::Unmeasured, ..disk(100, 2_000) }), 100 + 5_000 - 512);
    assert_eq!(allowance(lacking(100, -3_000)), -3_000 + 5_000 - 512);
    assert_eq!(allowance(lacking(100, -6_000)), 9_000 + 5_000 - 512);
}

#[test]
fn missing_files_bring_no_crowded_disk_into_the_count() {
    let load = Load { quorum: 2, ..idle(10_000 * MB) };
    let also_crowded = Backlog::Measured(Box::new(disk(900, 17_000)));
    for backlog in [Backlog::Unmeasured, lacking(0, -9_000).backlog, also_crowded] {
        let disks = [disk(5_000, 12_000), disk(-1, 17_000), MemberDisk { backlog, ..disk(900, 2_000) }];
        assert_eq!(first_target(&disks, load).bytes, 0);
    }
}

#[test]
fn a_disk_that_the_quorum_needs_counts_whatever_fills_it() {
    let load = Load { quorum: 2, ..idle(10_000 * MB) };
    assert!(first_target(&[disk(-6_000, 8_000), disk(900, 12_000), disk(-1, 17_000)], load).bytes > 0);
}

#[test]
fn other_buckets_leave_the_working_space_on_the_smallest_disk() {
    let load = Load { quorum: 2, ..idle(1_000 * MB) };
    let allowance = |disks: &[MemberDisk]| first_target(disks, load).allowance_bytes.0 / MB as i64;
    assert_eq!(allowance(&[disk(9_000, 2_000), disk(9_000, 2_000), disk(300, 2_000)]), 300 + 500 - 512);
    assert_eq!(allowance(&[disk(9_000, 2_000), disk(9_000, 2_000), disk(300, 9_000)]), 9_000 + 500 - 512);
    assert_eq!(working_bytes(u64::MAX), 1 << 30);
}

#[test]
fn a_released_reserve_does_not_raise_the_allowance() {
    let load = Load { quorum: 2, ..idle(1_000 * MB) };
    let allowance = |spare_mb, third| {
        first_target(&[disk(spare_mb, 2_000), disk(spare_mb, 2_000), third], load).allowance_bytes
    };

    // At -900, no eviction can make space for a quorum.
    for spare_mb in [300, -400, -900] {
        let released = MemberDisk { released_reserve_bytes: 48 * MB, ..disk(spare_mb - 10 + 48, 2_000) };
        assert_eq!(allowance(spare_mb, released), allowance(spare_mb, disk(spare_mb - 10, 2_000)));
    }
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
    let target_with = |uncollected_bytes| {
        first_target(&[MemberDisk { uncollected_bytes, ..disk(250, 0) }], idle(9_000 * MB))
    };
    assert!(target_with(32 * MB).bytes == 0 && target_with(32 * MB).collect);
    assert!(target_with(31 * MB).bytes > 0, "too little to be worth a collection of its own");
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
    let disk = |spare: i64, used: u64| MemberDisk {
        spare_bytes: SignedBytes(spare),
        used_bytes: used * MB,
        reclaimed_index: 9,
        ..MemberDisk::default()
    };
    let load = idle(10_000 * MB);
    let evicted =
        |disks: &[MemberDisk]| EvictionPlanner::default().plan(disks, load, 9, Instant::now()).bytes;
    let usual = || disk(5_000 * MB as i64, 12_000);

    assert_eq!(evicted(&[usual(), usual(), disk(-(MB as i64), 17_000)]), 0);
    assert!(evicted(&[usual(), usual(), disk(-(MB as i64), 12_500)]) > 0, "a smaller card does");
    assert!(evicted(&[disk(-(MB as i64), 17_000)]) > 0, "one board has nobody to compare with");
}

#[test]
fn reclaim_is_urgent_only_when_space_is_short_or_much() {
    let start = Instant::now();
    let load = idle(1_000 * MB);
    let collects = |deleted: u64, spare: u64, collect| {
        let mut planner = EvictionPlanner::default();
        planner.record_deletion(deleted, 7, start);
        let disk = MemberDisk {
            spare_bytes: spare.into(),
            used_bytes: 0,
            reclaimed_index: 3,
            ..MemberDisk::default()
        };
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
    for (extra_mb, evicts) in [(8_000, true), (8_001, false)] {
        let shared = MemberDisk { total_bytes: 32_000 * MB, ..disk(1, 14_000 + extra_mb) };
        let voters = [disk(8_000, 14_000), disk(8_000, 14_000), shared];
        assert_eq!(first_target(&voters, load).bytes > 0, evicts);
    }
}

#[test]
fn a_frozen_copy_is_dropped_only_if_that_is_urgent_and_helps() {
    let cases = [(199, 100), (200, 100), (199, 99), (-100, 100)];
    assert_eq!(
        cases.map(|(spare, frozen)| needs_frozen_space(SignedBytes(spare), frozen, 1_600)),
        [true, false, false, false]
    );
}

#[test]
fn a_voter_that_resumes_gets_a_collection_instead_of_an_eviction() {
    let start = Instant::now();
    let load = Load { quorum: 2, ..idle(10_000 * MB) };
    let mut planner = EvictionPlanner::default();
    planner.record_deletion(400 * MB, 7, start);
    let mut plan = |awaits_snapshot, reclaimed_index, after| {
        let other = MemberDisk { reclaimed_index: 8, ..disk(900, 12_000) };
        let voter =
            MemberDisk { id: Some(NodeId(3)), awaits_snapshot, reclaimed_index, ..disk(-100, 13_000) };
        let target = planner.plan(&[other.clone(), other, voter], load, 8, start + after);
        (target.bytes / MB, target.collect)
    };

    assert_eq!(plan(true, 0, Duration::ZERO), (0, false));
    assert_eq!(plan(false, 0, Duration::ZERO), (0, true));
    assert_eq!(plan(false, 0, MISSED_COLLECT_PERIOD / 2), (0, false));
    assert_eq!(plan(false, 0, MISSED_COLLECT_PERIOD), (0, true));
    assert_eq!(plan(false, 8, MISSED_COLLECT_PERIOD), (356 + 32, false), "it had none of those files");
}

#[test]
fn a_target_is_lowered_to_the_shortfall_and_a_portion_but_never_raised() {
    // The margin is 800 bytes, and a portion 100.
    let held = StoredBytes { file_bytes: 100_000, ..StoredBytes::default() };
    let load = Load { held, low_mark_bytes: 1_600, ..Load::default() };
    for (bytes, spare, expected) in [(5_000, 500, 400), (5_000, 1_000, 0), (50, 500, 50)] {
        let mut target =
            EvictionTarget { bytes, projected_spare_bytes: SignedBytes(spare), ..EvictionTarget::default() };
        EvictionPlanner::default().lower_target(&mut target, load);
        assert_eq!(target.bytes, expected);
    }
}
