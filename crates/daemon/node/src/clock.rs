//! This board's wall clock, which dates values and other records. It may be wrong by years.

use std::{
    sync::Mutex,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use replica::WallTime;

/// For how long a reading is reused. Asking whether the clock is synchronized takes a system call, and each write
/// needs the time.
const READING_MAX_AGE: Duration = Duration::from_millis(10);

static LATEST: Mutex<Option<Reading>> = Mutex::new(None);

/// The time together with the kernel's verdict on it, so that a step of the clock never pairs one with a stale other.
#[derive(Clone, Copy)]
struct Reading {
    is_certain: bool,
    since_epoch: Duration,
    taken_at: Instant,
}

impl Reading {
    fn take() -> Reading {
        // The verdict comes first: a clock is set before it is called synchronized.
        let is_certain = rules::board::is_clock_synchronized();
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Reading { is_certain, since_epoch, taken_at: Instant::now() }
    }

    /// Returns the time at `now`; `None` if this reading is too old by then.
    fn time_at(self, now: Instant) -> Option<WallTime> {
        let age = now.saturating_duration_since(self.taken_at);
        let ms = (self.since_epoch + age).as_millis() as u64;
        (age <= READING_MAX_AGE).then_some(WallTime { ms, is_certain: self.is_certain })
    }
}

/// The time, and whether the kernel considers the clock synchronized.
pub fn now() -> WallTime {
    let mut latest = LATEST.lock().unwrap();
    latest.and_then(|reading| reading.time_at(Instant::now())).unwrap_or_else(|| {
        let reading = *latest.insert(Reading::take());
        reading.time_at(reading.taken_at).expect("it is new")
    })
}

/// Seconds since the Unix epoch.
pub fn now_s() -> u64 {
    now().ms / 1_000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reading_advances_with_the_monotonic_clock_until_it_is_too_old() {
        let taken_at = Instant::now();
        let reading = Reading { is_certain: true, since_epoch: Duration::from_secs(5), taken_at };
        let after = |micros| reading.time_at(taken_at + Duration::from_micros(micros));
        assert_eq!(after(3_500), Some(WallTime { ms: 5_003, is_certain: true }));
        assert_eq!(after(10_000), Some(WallTime { ms: 5_010, is_certain: true }));
        assert_eq!(after(10_001), None);
    }
}
