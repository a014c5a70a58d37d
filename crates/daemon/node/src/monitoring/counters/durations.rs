//! A histogram of durations.

use std::{
    array,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

/// Upper bounds of the buckets. They range from a read served from memory to a sync on a card that is busy with
/// internal work.
pub const BOUNDS_US: [u64; 15] = [
    500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
    5_000_000, 10_000_000, 30_000_000,
];
const BUCKETS: usize = BOUNDS_US.len() + 1;

/// A lock-free histogram with the buckets of `BOUNDS_US`. Recording a duration costs two atomic additions.
#[derive(Debug, Default)]
pub struct DurationHistogram {
    /// The last bucket counts the durations beyond all bounds.
    buckets: [AtomicU64; BUCKETS],
    sum_ns: AtomicU64,
}

/// The totals of a histogram at one point in time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct HistogramTotals {
    /// How many durations were no longer than each bound.
    pub within: [u64; BOUNDS_US.len()],
    pub count: u64,
    pub sum_s: f64,
}

impl DurationHistogram {
    pub fn add(&self, duration: Duration) {
        let bucket = BOUNDS_US.partition_point(|bound| Duration::from_micros(*bound) < duration);
        self.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        self.sum_ns.fetch_add(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Returns the cumulative counts, and the sum of all durations.
    pub fn totals(&self) -> HistogramTotals {
        let mut count = 0;
        let mut accumulate = |bucket: &AtomicU64| {
            count += bucket.load(Ordering::Relaxed);
            count
        };
        let within = array::from_fn(|bucket| accumulate(&self.buckets[bucket]));
        accumulate(&self.buckets[BOUNDS_US.len()]);

        HistogramTotals {
            within,
            count,
            sum_s: Duration::from_nanos(self.sum_ns.load(Ordering::Relaxed)).as_secs_f64(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_counts_within_its_bound_and_all_above() {
        let durations = DurationHistogram::default();
        for took in [
            Duration::from_micros(500),
            Duration::from_nanos(500_001),
            Duration::from_secs(30),
            Duration::from_secs(31),
        ] {
            durations.add(took);
        }
        let totals = durations.totals();
        assert_eq!((totals.within[0], totals.within[1], totals.within[13], totals.within[14]), (1, 2, 2, 3));
        assert_eq!((totals.count, totals.sum_s), (4, 61.001_000_001));
    }
}
