//! Checks of a board's clock and power supply.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// 2025-01-01, in milliseconds since 1970. A clock that shows an earlier time was never set.
pub const CLOCK_SET_FROM_MS: u64 = 1_735_689_600_000;
/// Where the kernel lists its sensors.
pub const SENSORS: &str = "/sys/class/hwmon";

/// Whether the kernel considers the clock synchronized. A board without a battery boots in the past and
/// learns the time only from the network.
#[allow(unsafe_code)]
pub fn is_clock_synchronized() -> bool {
    // SAFETY: all fields of the structure may be zero, and without modes the call only reads the clock.
    let state = unsafe {
        let mut clock: libc::timex = std::mem::zeroed();
        libc::adjtimex(&mut clock)
    };
    state != -1 && state != libc::TIME_ERROR
}

/// Finds the file in which a Raspberry Pi reports under-voltage; `None` if there is no such sensor.
pub fn voltage_alarm(sensors: &Path) -> Option<PathBuf> {
    let is_supply = |sensor: &PathBuf| {
        fs::read_to_string(sensor.join("name")).is_ok_and(|name| name.trim() == "rpi_volt")
    };
    let sensor = fs::read_dir(sensors).ok()?.flatten().map(|entry| entry.path()).find(is_supply)?;
    Some(sensor.join("in0_lcrit_alarm"))
}
