//! Tracks the *refill*, in which this node fetches its missing blobs, and estimates the time left. No I/O.
//!
//! Blobs are fetched in the order of their hashes, which is unrelated to their sizes. So their number is a
//! fair measure.

use std::{collections::VecDeque, time::Duration};

use proto::v1 as wire;
use tokio::time::Instant;

/// The period over which the rate is measured. If no blob arrived in it, there is no estimate.
const RATE_WINDOW: Duration = Duration::from_secs(120);
/// The least time between two samples, and so before the first estimate.
const SAMPLE_GAP: Duration = Duration::from_secs(2);
/// After this long without a new blob, the earlier rate says nothing about the time left.
const STALLED_AFTER: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub struct Refill {
    missing: u64,
    /// Whether `missing` covers all folders.
    is_counted: bool,
    /// Blobs that became durable since nothing was missing.
    fetched: u64,
    /// `fetched + missing` when the missing blobs were last counted.
    total: u64,
    /// Earlier values of `fetched`, oldest first.
    samples: VecDeque<(Instant, u64)>,
}

impl Refill {
    pub fn missing(&self) -> u64 {
        self.missing
    }

    /// Sets the number of missing blobs. `is_counted` says whether it covers all folders; if so, 0 ends the
    /// refill.
    pub fn set_missing(&mut self, missing: u64, is_counted: bool) {
        if missing == 0 && is_counted {
            *self = Refill::default();
        }
        self.missing = missing;
        self.total = self.fetched + missing;
        self.is_counted = is_counted;
    }

    pub fn record_fetched(&mut self, blobs: u64, now: Instant) {
        self.fetched += blobs;
        if self.samples.back().is_none_or(|(at, _)| now >= *at + SAMPLE_GAP) {
            self.samples.retain(|(at, _)| now <= *at + RATE_WINDOW);
            self.samples.push_back((now, self.fetched));
        }
    }

    /// Returns the progress; `None` if nothing is missing, or the total is not known. Also `None` before the
    /// first fetch, because a blob whose upload is still arriving counts as missing too.
    pub fn to_wire(&self, now: Instant) -> Option<wire::Refill> {
        (self.is_counted && self.missing > 0 && self.fetched > 0).then(|| wire::Refill {
            fetched: self.fetched,
            total: self.total.max(self.fetched),
            left_s: self.left_s(now),
        })
    }

    /// Estimates the seconds left; `None` if the refill has stalled, or there are too few samples.
    fn left_s(&self, now: Instant) -> Option<u64> {
        let (since, before) = *self.samples.iter().find(|(at, _)| now <= *at + RATE_WINDOW)?;
        let elapsed = now - since;
        let fetched = self.fetched - before;
        let is_stalled = now >= self.samples.back()?.0 + STALLED_AFTER;
        let is_known = !is_stalled && fetched > 0 && elapsed >= SAMPLE_GAP;
        is_known.then(|| (elapsed.as_secs_f64() * self.missing as f64 / fetched as f64).ceil() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_left_follows_the_recent_rate() {
        let mut now = Instant::now();
        let mut refill = Refill::default();
        refill.set_missing(6_000, true);
        assert_eq!(refill.to_wire(now), None);
        for (blobs_per_s, left_s) in [(100, 60), (10, 600)] {
            for _ in 0..2 * RATE_WINDOW.as_secs() {
                now += Duration::from_secs(1);
                refill.record_fetched(blobs_per_s, now);
            }
            assert_eq!(refill.left_s(now), Some(left_s));
        }
        assert_eq!(refill.samples.len() as u64, RATE_WINDOW.as_secs() / SAMPLE_GAP.as_secs() + 1);
        assert_eq!(refill.left_s(now + STALLED_AFTER), None, "it has stalled");
        refill.set_missing(6_000, false);
        assert_eq!(refill.to_wire(now), None, "more may be missing");
    }

    #[test]
    fn each_refill_counts_from_zero() {
        let now = Instant::now();
        let mut refill = Refill::default();
        for _ in 0..2 {
            refill.record_fetched(3, now);
            refill.set_missing(7, true);
            assert_eq!(refill.to_wire(now), Some(wire::Refill { fetched: 3, total: 10, left_s: None }));
            refill.set_missing(0, true);
            assert_eq!(refill.to_wire(now), None);
        }
    }

    #[test]
    fn a_fetched_blob_is_not_counted_twice() {
        let now = Instant::now();
        let mut refill = Refill::default();
        refill.set_missing(10, true);
        refill.record_fetched(3, now);
        assert_eq!(refill.to_wire(now).unwrap().total, 10);
    }
}
