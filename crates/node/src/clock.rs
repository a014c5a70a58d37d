//! The time at which a value is written, by this board's clock.

use std::time::{SystemTime, UNIX_EPOCH};

use replica::WallTime;

/// The time, and whether the kernel considers the clock synchronized. A board without a battery boots in the past
/// and learns the time only from the network.
pub fn now() -> WallTime {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    WallTime { ms: since.as_millis() as u64, is_certain: is_synchronized() }
}

#[allow(unsafe_code)]
fn is_synchronized() -> bool {
    // SAFETY: all fields of the structure may be zero, and without modes the call only reads the clock.
    let state = unsafe {
        let mut clock: libc::timex = std::mem::zeroed();
        libc::adjtimex(&mut clock)
    };
    state != -1 && state != libc::TIME_ERROR
}
