//! Measures the rate of incoming bytes per second.
//!
//! Only bytes that reach the disk count. Buckets also grow by copies, by restores, and by older values when
//! they get their first rules, which would look like a flood and evict pictures for it.
//!
//! An upload counts only once it is stored, and only if it did not have to ask for its space. So neither failed
//! uploads nor videos evict pictures in advance for a flood that never comes.

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

/// Measurement windows. A burst counts as soon as the shortest one sees it, and until it leaves the longest.
const WINDOWS: [Duration; 3] = [Duration::from_secs(3), Duration::from_secs(10), Duration::from_secs(60)];

/// A reading of the node's counters. Only the differences between readings matter.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    /// The bytes of the stored uploads of up to `PICTURE_MAX_BYTES`.
    pub blob_bytes: u64,
    /// The bytes of the larger stored uploads of up to `CLIP_MAX_BYTES`, in any bucket.
    pub clip_bytes: u64,
    /// Like `net_written_bytes`, for the buckets with `delete-oldest`.
    pub evicting_written_bytes: u64,
    /// The bytes that were written to the Raft log.
    pub logged_bytes: u64,
    /// The bytes that were written to buckets with rules, less those that users deleted.
    pub net_written_bytes: u64,
    /// The number of restores from the trashes.
    pub restores: u64,
}

/// Sums up the data that fills the disk: large values, and the small ones of buckets with rules.
#[derive(Debug, Default)]
pub struct Inflow {
    pub rate: Rate,
    last: Option<Totals>,
    bytes: u64,
}

impl Inflow {
    /// Adds the growth since the previous reading. The first reading only sets the baseline.
    pub fn record(&mut self, totals: Totals, now: Instant) {
        let last = self.last.replace(totals).unwrap_or(totals);
        let growth = |count: fn(&Totals) -> u64| count(&totals).saturating_sub(count(&last));

        // Small values arrive through the log, so the buckets' growth counts only as far as the log grew too.
        let small_value_bytes =
            growth(|totals| totals.net_written_bytes).min(growth(|totals| totals.logged_bytes));
        let small_value_bytes = if totals.restores == last.restores { small_value_bytes } else { 0 };

        // Clips in other buckets had a grant.
        let blob_bytes = growth(|totals| totals.blob_bytes);
        let camera_bytes = growth(|totals| totals.evicting_written_bytes).saturating_sub(blob_bytes);
        let clip_bytes = growth(|totals| totals.clip_bytes).min(camera_bytes);

        self.bytes += blob_bytes + clip_bytes + small_value_bytes;
        self.rate.record(self.bytes, now);
    }

    /// Takes back up to `bytes` of the recent inflow, the latest first.
    pub fn discount(&mut self, bytes: u64) {
        self.bytes -= bytes.min(self.rate.recent_bytes());
        for (_, total) in &mut self.rate.0 {
            *total = self.bytes.min(*total);
        }
    }
}

/// The recent readings of a byte counter, oldest first.
#[derive(Debug, Default)]
pub struct Rate(VecDeque<(Instant, u64)>);

impl Rate {
    fn record(&mut self, total: u64, now: Instant) {
        self.0.push_back((now, total));
        // One reading from before the longest window stays, so that the whole window is known.
        while self.0.get(1).is_some_and(|(at, _)| now.duration_since(*at) >= WINDOWS[WINDOWS.len() - 1]) {
            self.0.pop_front();
        }
    }

    /// Returns the bytes that arrived in the longest window.
    pub fn recent_bytes(&self) -> u64 {
        self.0.front().zip(self.0.back()).map_or(0, |((_, before), (_, total))| total.saturating_sub(*before))
    }

    /// Returns the highest rate of any window, in bytes per second; 0 while nothing is known.
    pub fn per_s(&self) -> u64 {
        let Some((now, total)) = self.0.back() else { return 0 };
        let rate_over = |window: Duration| {
            let before = self.0.iter().rev().find(|(at, _)| now.duration_since(*at) >= window);
            let (at, before) = before.or(self.0.front())?;
            let elapsed_ms = u64::try_from(now.duration_since(*at).as_millis()).unwrap_or(u64::MAX);
            total.saturating_sub(*before).saturating_mul(1_000).checked_div(elapsed_ms)
        };
        WINDOWS.into_iter().filter_map(rate_over).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_is_seen_at_once_and_remembered_for_a_minute() {
        let start = Instant::now();
        let mut rate = Rate::default();
        assert_eq!(rate.per_s(), 0);

        let mut total = 0;
        let mut pass = |seconds: std::ops::Range<u64>, each: u64| {
            for second in seconds {
                total += each;
                rate.record(total, start + Duration::from_secs(second));
            }
            rate.per_s()
        };

        assert_eq!(pass(0..100, 10), 10);
        assert_eq!(pass(100..103, 5_000), 5_000);
        assert!(pass(103..150, 10) > 200);
        assert_eq!(pass(150..170, 10), 10);
    }

    #[test]
    fn only_bytes_that_reach_the_disk_count() {
        let after = |blob_bytes, logged_bytes, net_written_bytes| {
            let start = Instant::now();
            let mut inflow = Inflow::default();
            inflow.record(Totals::default(), start);
            inflow.record(
                Totals { blob_bytes, logged_bytes, net_written_bytes, ..Totals::default() },
                start + Duration::from_secs(1),
            );
            (inflow.rate.per_s(), inflow.rate.recent_bytes())
        };

        assert_eq!(after(0, 100, 20_000_000_000), (100, 100), "a first rule, or copies");
        assert_eq!(after(5_000, 3_000, 8_000), (8_000, 8_000), "large and small pictures");
        assert_eq!(after(0, 9_000, 0), (0, 0), "values that replace others");
    }

    #[test]
    fn a_restore_is_no_burst_to_evict_for() {
        let start = Instant::now();
        let mut inflow = Inflow::default();
        inflow.record(Totals::default(), start);
        let restored = Totals {
            logged_bytes: 600_000,
            net_written_bytes: 18_000_000,
            restores: 4_000,
            ..Totals::default()
        };
        inflow.record(restored, start + Duration::from_secs(1));
        assert_eq!(inflow.rate.recent_bytes(), 0);
    }

    #[test]
    fn a_discount_does_not_hide_later_bytes() {
        let start = Instant::now();
        let mut inflow = Inflow::default();
        let mut after = |second, blob_bytes, discount_bytes| {
            inflow.record(Totals { blob_bytes, ..Totals::default() }, start + Duration::from_secs(second));
            inflow.discount(discount_bytes);
            inflow.rate.recent_bytes()
        };

        assert_eq!(after(0, 0, 0), 0);
        assert_eq!(after(1, 1_000, 900), 100);
        assert_eq!(after(2, 1_000, 5_000), 0);
        assert_eq!(after(3, 1_300, 0), 300);
    }

    #[test]
    fn a_counter_that_falls_is_no_rate() {
        let start = Instant::now();
        let mut rate = Rate::default();
        rate.record(1_000, start);
        rate.record(10, start + Duration::from_secs(5));
        assert_eq!(rate.per_s(), 0);
    }
}
