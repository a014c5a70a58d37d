//! Decides when a picture was taken, on a board whose clock may be wrong. It reads no clock itself.
//!
//! A board without a battery boots in the past, but its uptime is always right. So a picture that is taken
//! while the clock is not synchronized keeps its uptime, and is dated once the time of that boot is known.
//! The sources for that, best first:
//! 1. a synchronized clock, of this machine or of a node;
//! 2. the median of the nodes' clocks, so that one wrong board changes nothing;
//! 3. this machine's clock.
//!
//! A time is *certain* if it comes from a synchronized clock. Until then, a picture's time is *provisional*.

use client::WallTime;

/// The largest difference at which two clocks agree. Asking the nodes for theirs takes up to this long.
pub const TOLERANCE_MS: u64 = 2_000;
/// How long after a boot pictures wait for a synchronized clock. After a power cut, the router needs some
/// minutes before any clock is synchronized.
const SYNCHRONIZED_WITHIN_MS: u64 = 5 * 60_000;

/// The time since a boot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Uptime {
    pub boot_id: u64,
    pub ms: u64,
}

/// This machine's clocks at one instant.
#[derive(Clone, Copy, Debug)]
pub struct ClockSample {
    pub uptime: Uptime,
    pub wall: WallTime,
}

/// The time of a picture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CaptureTime {
    /// Milliseconds since 1970.
    pub ms: u64,
    /// The uptime at which the picture was taken, by which `ms` can be corrected during the same boot. `None`
    /// once the time is certain, or was made final for an upload during that boot.
    pub provisional: Option<Uptime>,
}

/// The best estimate of when this machine booted, which turns an uptime into a time of day.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BootClock {
    id: u64,
    /// `None` until a usable clock has been seen.
    time: Option<BootTime>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct BootTime {
    /// Milliseconds since 1970. Negative if the clock started at 1970 some time after the boot.
    ms: i64,
    is_certain: bool,
}

impl BootTime {
    fn from_clock(clock: WallTime, uptime: Uptime) -> BootTime {
        BootTime { ms: clock.ms.wrapping_sub(uptime.ms).cast_signed(), is_certain: clock.is_certain }
    }
}

impl From<ClockSample> for CaptureTime {
    fn from(now: ClockSample) -> CaptureTime {
        CaptureTime { ms: now.wall.ms, provisional: (!now.wall.is_certain).then_some(now.uptime) }
    }
}

impl BootClock {
    pub fn new(id: u64) -> BootClock {
        BootClock { id, time: None }
    }

    /// Updates the boot time from this machine's clock, if that is synchronized.
    pub fn observe(&mut self, now: ClockSample) {
        if now.wall.is_certain {
            self.adopt(BootTime::from_clock(now.wall, now.uptime));
        }
    }

    /// Updates the boot time from the median of the nodes' clocks at the instant `now`. Clocks that were
    /// never set are ignored; if any clocks are synchronized, only those count.
    pub fn compare(&mut self, now: ClockSample, nodes: impl IntoIterator<Item = WallTime>) {
        let mut clocks: Vec<_> =
            nodes.into_iter().filter(|clock| clock.ms >= rules::board::CLOCK_SET_FROM_MS).collect();
        let has_certain = clocks.iter().any(|clock| clock.is_certain);
        clocks.retain(|clock| clock.is_certain == has_certain);
        clocks.sort_by_key(|clock| clock.ms);
        // Of two middle clocks, take the later one: a board without a battery falls behind.
        let Some(&best) = clocks.get(clocks.len() / 2) else { return };

        // Prefer this machine's clock if it agrees, because it is read without the network's delay.
        let ms = if best.ms.abs_diff(now.wall.ms) <= TOLERANCE_MS { now.wall.ms } else { best.ms };
        self.adopt(BootTime::from_clock(WallTime { ms, ..best }, now.uptime));
    }

    /// Takes `new` as the boot time if it is the first, more certain, or as certain and clearly different.
    /// Small changes are ignored, because they could reorder pictures.
    fn adopt(&mut self, new: BootTime) {
        let is_better = |old: BootTime| {
            if old.is_certain == new.is_certain {
                old.ms.abs_diff(new.ms) > TOLERANCE_MS
            } else {
                new.is_certain
            }
        };
        if self.time.is_none_or(is_better) {
            self.time = Some(new);
        }
    }

    /// Returns whether the time may still change: it is provisional, and from this boot.
    pub fn may_correct(&self, captured_at: CaptureTime) -> bool {
        captured_at.provisional.is_some_and(|uptime| uptime.boot_id == self.id)
    }

    /// Recalculates a provisional time of this boot, if the boot time is known. Other times stay unchanged.
    pub fn correct(&self, captured_at: CaptureTime) -> CaptureTime {
        match (captured_at.provisional, self.time) {
            (Some(uptime), Some(time)) if self.may_correct(captured_at) => CaptureTime {
                ms: uptime.ms.saturating_add_signed(time.ms),
                provisional: (!time.is_certain).then_some(uptime),
            },
            _ => captured_at,
        }
    }

    /// Returns whether a picture should wait for a synchronized clock. It waits only shortly after a boot,
    /// because a network may never have one.
    pub fn should_wait(&self, captured_at: CaptureTime, now: ClockSample) -> bool {
        self.may_correct(self.correct(captured_at)) && now.uptime.ms < SYNCHRONIZED_WITHIN_MS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The true time of boot 1.
    const BOOTED: u64 = 1_797_759_000_000;
    const HOUR: u64 = 3_600_000;

    fn certain(ms: u64) -> WallTime {
        WallTime { ms, is_certain: true }
    }

    fn uncertain(ms: u64) -> WallTime {
        WallTime { ms, is_certain: false }
    }

    fn at(uptime_ms: u64, wall: WallTime) -> ClockSample {
        ClockSample { uptime: Uptime { boot_id: 1, ms: uptime_ms }, wall }
    }

    fn fixed(ms: u64) -> CaptureTime {
        CaptureTime { ms, provisional: None }
    }

    #[test]
    fn later_synchronization_corrects_any_wrong_clock() {
        for wrong in [0, BOOTED - HOUR, BOOTED + 9_000 * HOUR] {
            let captured_at = CaptureTime::from(at(20_000, uncertain(wrong)));
            let mut boot = BootClock::new(1);
            boot.observe(at(30_000, uncertain(wrong + 10_000)));
            assert_eq!(boot.correct(captured_at), captured_at);

            let mut by_node = boot;
            boot.observe(at(HOUR, certain(BOOTED + HOUR)));
            assert_eq!(boot.correct(captured_at), fixed(BOOTED + 20_000));

            let nodes = [uncertain(BOOTED + 5 * HOUR), certain(BOOTED + HOUR)];
            by_node.compare(at(HOUR, uncertain(wrong + HOUR)), nodes);
            assert_eq!(by_node.correct(captured_at), fixed(BOOTED + 20_000));
        }
    }

    #[test]
    fn pictures_from_before_a_power_cut_keep_their_times() {
        let mut boot = BootClock::new(2);
        let now = ClockSample { uptime: Uptime { boot_id: 2, ms: 9_000 }, wall: uncertain(9_000) };
        boot.compare(now, [certain(BOOTED + 50 * HOUR)]);
        for wall in [certain(BOOTED + 500), uncertain(BOOTED + 500)] {
            let captured_at = CaptureTime::from(at(500, wall));
            assert_eq!(boot.correct(captured_at).ms, BOOTED + 500);
            assert!(!boot.should_wait(captured_at, now));
        }
    }

    #[test]
    fn unsynchronized_nodes_give_a_provisional_time() {
        let now = at(HOUR, uncertain(7));
        let mut boot = BootClock::new(1);
        boot.compare(now, [uncertain(BOOTED - HOUR), uncertain(BOOTED)]);
        let guessed = boot.correct(now.into());
        assert_eq!((guessed.ms, boot.may_correct(guessed)), (BOOTED, true));

        boot.compare(now, [certain(BOOTED + HOUR)]);
        assert_eq!(boot.correct(guessed), fixed(BOOTED + HOUR));

        // The nodes lose power, and come back with wrong clocks.
        boot.compare(now, [uncertain(BOOTED)]);
        assert_eq!(boot.correct(guessed), fixed(BOOTED + HOUR));
    }

    #[test]
    fn one_wrong_board_is_outvoted() {
        let now = at(HOUR, uncertain(7));
        for wrong in [BOOTED - 900 * HOUR, BOOTED + 9_000 * HOUR] {
            let mut boot = BootClock::new(1);
            boot.compare(now, [wrong, BOOTED, BOOTED].map(uncertain));
            assert_eq!(boot.correct(now.into()).ms, BOOTED);
        }
    }

    #[test]
    fn own_clock_counts_if_nodes_agree_or_know_nothing() {
        let now = at(HOUR, uncertain(BOOTED + HOUR));
        for nodes in [vec![], vec![uncertain(0)], vec![uncertain(HOUR)], vec![certain(BOOTED + HOUR + 900)]] {
            let mut boot = BootClock::new(1);
            boot.compare(now, nodes.clone());
            assert_eq!(boot.correct(now.into()).ms, BOOTED + HOUR, "{nodes:?}");
        }
    }

    #[test]
    fn drift_is_followed_and_jitter_is_not() {
        let now = at(HOUR, uncertain(7));
        let mut boot = BootClock::new(1);
        for (node_ms, expected) in [(0, 0), (300, 0), (5_000, 5_000)] {
            boot.compare(now, [certain(BOOTED + node_ms)]);
            assert_eq!(boot.correct(now.into()).ms, BOOTED + expected);
        }
    }

    #[test]
    fn pictures_wait_only_shortly_after_a_boot() {
        let now = at(20_000, uncertain(20_000));
        let mut boot = BootClock::new(1);
        boot.compare(now, [uncertain(BOOTED)]);
        assert!(boot.should_wait(now.into(), now));
        assert!(!boot.should_wait(now.into(), at(SYNCHRONIZED_WITHIN_MS, uncertain(0))));
        boot.compare(now, [certain(BOOTED)]);
        assert!(!boot.should_wait(now.into(), now));
    }
}
