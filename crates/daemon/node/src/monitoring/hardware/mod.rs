//! Recent measurements of the board: its supply voltage, the latency of its disk, whether its data
//! directory is only in memory, and whether it has a backup timer.

mod sampling;

use std::{
    collections::VecDeque,
    sync::{
        Mutex, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Instant,
};

use rules::health::thresholds::UNDER_VOLTAGE_HOLD;

use crate::monitoring::counters::durations::{BOUNDS_US, HistogramTotals};

pub use sampling::watch_hardware;

/// How many samples of the sync histogram are kept, one a minute. The latency covers the time since the
/// oldest.
const SYNC_SAMPLES_MAX: usize = 10;
/// How many of the slowest syncs are ignored, however few there were. Healthy cards stall now and then.
const OUTLIERS_MIN: u64 = 2;

#[derive(Debug, Default)]
pub struct Hardware {
    /// The time of the last voltage dip. `Some(None)` if there was no dip, and `None` without a sensor.
    voltage: Mutex<Option<Option<Instant>>>,
    /// Samples of the histogram of log syncs, oldest first.
    syncs: Mutex<VecDeque<HistogramTotals>>,
    /// Whether the data directory is in memory although the configuration does not allow that.
    data_in_memory: AtomicBool,
    /// The last result of [`rules::board::backup_timer_ms`].
    backup_timer_ms: Mutex<Option<u64>>,
    /// The [id](rules::board::file_system_id) of the data directory's file system, once it is known.
    pub data_file_system: OnceLock<String>,
}

impl Hardware {
    pub fn record_voltage(&self, is_low: bool, now: Instant) {
        let mut voltage = self.voltage.lock().unwrap();
        *voltage = Some(if is_low { Some(now) } else { voltage.flatten() });
    }

    /// Returns whether the voltage has dipped within `UNDER_VOLTAGE_HOLD`; `None` without a sensor.
    pub fn under_voltage(&self, now: Instant) -> Option<bool> {
        let dip = (*self.voltage.lock().unwrap())?;
        Some(dip.is_some_and(|dip| now.duration_since(dip) < UNDER_VOLTAGE_HOLD))
    }

    pub fn set_data_in_memory(&self, is_unintended: bool) {
        self.data_in_memory.store(is_unintended, Relaxed);
    }

    pub fn data_in_memory(&self) -> bool {
        self.data_in_memory.load(Relaxed)
    }

    pub fn record_backup_timer(&self, enabled_ms: Option<u64>) {
        *self.backup_timer_ms.lock().unwrap() = enabled_ms;
    }

    pub fn backup_timer_ms(&self) -> Option<u64> {
        *self.backup_timer_ms.lock().unwrap()
    }

    pub fn record_syncs(&self, totals: HistogramTotals) {
        let mut samples = self.syncs.lock().unwrap();
        if samples.len() == SYNC_SAMPLES_MAX {
            samples.pop_front();
        }
        samples.push_back(totals);
    }

    /// Returns the 99th percentile of the syncs between the oldest sample and the totals `now`, rounded up to
    /// a bound of the histogram and capped at the last one. Returns `None` if there were too few syncs.
    pub fn sync_p99_us(&self, now: &HistogramTotals) -> Option<u64> {
        let before = *self.syncs.lock().unwrap().front()?;
        let count = now.count.saturating_sub(before.count);
        let rank = count.checked_sub((count / 100).max(OUTLIERS_MIN)).filter(|rank| *rank > 0)?;

        let last = BOUNDS_US.len() - 1;
        let bucket = (0..last).find(|at| now.within[*at].saturating_sub(before.within[*at]) >= rank);
        Some(BOUNDS_US[bucket.unwrap_or(last)])
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::monitoring::counters::durations::DurationHistogram;

    #[test]
    fn voltage_dip_is_reported_for_a_while() {
        let hardware = Hardware::default();
        let start = Instant::now();
        assert_eq!(hardware.under_voltage(start), None);
        hardware.record_voltage(false, start);
        assert_eq!(hardware.under_voltage(start), Some(false));
        hardware.record_voltage(true, start);
        hardware.record_voltage(false, start + UNDER_VOLTAGE_HOLD / 2);
        assert_eq!(hardware.under_voltage(start + UNDER_VOLTAGE_HOLD / 2), Some(true));
        assert_eq!(hardware.under_voltage(start + UNDER_VOLTAGE_HOLD), Some(false));
    }

    #[test]
    fn p99_ignores_outliers_and_old_syncs() {
        let hardware = Hardware::default();
        let syncs = DurationHistogram::default();
        let add = |count, ms| (0..count).for_each(|_| syncs.add(Duration::from_millis(ms)));

        hardware.record_syncs(syncs.totals());
        add(2, 2_000);
        assert_eq!(hardware.sync_p99_us(&syncs.totals()), None);
        add(50, 8);
        assert_eq!(hardware.sync_p99_us(&syncs.totals()), Some(10_000));
        add(1, 2_000);
        assert_eq!(hardware.sync_p99_us(&syncs.totals()), Some(2_500_000));
        (0..SYNC_SAMPLES_MAX).for_each(|_| hardware.record_syncs(syncs.totals()));
        assert_eq!(hardware.sync_p99_us(&syncs.totals()), None);
    }
}
