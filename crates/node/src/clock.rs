//! This board's wall clock, which dates values and other records. It may be wrong by years.

use std::time::{SystemTime, UNIX_EPOCH};

use replica::WallTime;

/// The time, and whether the kernel considers the clock synchronized.
pub fn now() -> WallTime {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    WallTime { ms: since.as_millis() as u64, is_certain: rules::board::is_clock_synchronized() }
}

/// Seconds since the Unix epoch.
pub fn now_s() -> u64 {
    now().ms / 1_000
}
