//! Forecasts when a disk will be full, at the rate of the last hours.
//!
//! Nothing survives a restart, and there is no forecast in the first hour: the log grows at first, and a flush or
//! a compaction takes space temporarily.

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

const READING_PERIOD: Duration = Duration::from_secs(600);
/// One day of readings.
const READINGS_MAX: usize = 144;
/// The time that the readings must span before there is a forecast.
const HISTORY_MIN: Duration = Duration::from_secs(3_600);
/// Forecasts beyond this are not reported.
const HORIZON_S: u64 = 5 * 365 * 86_400;

/// Extrapolates the free space linearly from the oldest and the latest reading.
#[derive(Debug, Default)]
pub struct Forecast {
    /// Readings of the free bytes, oldest first, at least `READING_PERIOD` apart.
    readings: VecDeque<(Instant, u64)>,
    /// The latest reading, whether or not it was added to `readings`.
    latest: Option<(Instant, u64)>,
}

impl Forecast {
    pub fn record(&mut self, free_bytes: u64, now: Instant) {
        self.latest = Some((now, free_bytes));
        if self.readings.back().is_none_or(|(at, _)| now.duration_since(*at) >= READING_PERIOD) {
            self.readings.push_back((now, free_bytes));
            if self.readings.len() > READINGS_MAX {
                self.readings.pop_front();
            }
        }
    }

    /// Returns the seconds until only `mark_bytes` are free. Returns `None` if the history is too short, the
    /// free space is not shrinking, or the result is beyond `HORIZON_S`.
    pub fn reaches_in_s(&self, mark_bytes: u64) -> Option<u64> {
        let (oldest_at, oldest_free) = self.readings.front()?;
        let (now, free) = self.latest?;
        let elapsed = now.duration_since(*oldest_at);
        let lost = oldest_free.checked_sub(free).filter(|lost| *lost > 0 && elapsed >= HISTORY_MIN)?;

        let left = u128::from(free.saturating_sub(mark_bytes));
        let seconds = left * u128::from(elapsed.as_secs()) / u128::from(lost);
        u64::try_from(seconds).ok().filter(|seconds| *seconds < HORIZON_S)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GB: u64 = 1_000_000_000;

    /// Takes a reading every ten minutes; the disk loses `lost` bytes between two readings.
    fn after(hours: u64, lost: u64) -> Forecast {
        let start = Instant::now();
        let mut forecast = Forecast::default();
        for reading in 0..=6 * hours {
            forecast.record(100 * GB - reading * lost, start + Duration::from_secs(600 * reading));
        }
        forecast
    }

    #[test]
    fn steady_rate_predicts_a_full_disk() {
        // 10 GB a day; 95 GB were free above the mark ten hours ago.
        let days = after(10, 10 * GB / 144).reaches_in_s(5 * GB).unwrap() as f64 / 86_400.0;
        assert!((9.0..9.2).contains(&days), "{days}");
    }

    #[test]
    fn nothing_is_said_while_nothing_is_known_or_nothing_will_happen() {
        assert_eq!(Forecast::default().reaches_in_s(0), None);
        assert_eq!(after(0, GB).reaches_in_s(0), None);
        assert_eq!(after(10, 0).reaches_in_s(0), None, "it does not grow");
        assert_eq!(after(10, 1_000).reaches_in_s(0), None, "that takes lifetimes");
        assert_eq!(after(10, GB).reaches_in_s(99 * GB), Some(0), "it is full already");
    }

    #[test]
    fn yesterday_counts_no_more() {
        let mut forecast = after(24, GB / 100);
        let now = forecast.latest.unwrap().0;
        for reading in 1..=150 {
            forecast.record(50 * GB, now + READING_PERIOD * reading);
        }
        assert_eq!(forecast.reaches_in_s(0), None);
    }
}
