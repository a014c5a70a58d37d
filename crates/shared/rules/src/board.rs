//! Checks of a board's clock, power supply, file systems and backup timers.

use std::{
    fs,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

/// 2025-01-01, in milliseconds since 1970. A clock that shows an earlier time was never set.
pub const CLOCK_SET_FROM_MS: u64 = 1_735_689_600_000;
/// Where the kernel lists its sensors.
pub const SENSORS: &str = "/sys/class/hwmon";

/// How many links in a row are followed, as in Linux.
const LINKS_MAX: usize = 40;

/// Where systemd links the enabled timers, relative to the root directory.
pub const ENABLED_TIMERS: &str = "etc/systemd/system/timers.target.wants";

/// Returns when the oldest timer for nightly backups was enabled, in milliseconds since 1970; `None` if there
/// is none. `root` is the board's root directory.
pub fn backup_timer_ms(root: &Path) -> Option<u64> {
    let links = fs::read_dir(root.join(ENABLED_TIMERS)).ok()?.flatten();
    let timers = links.filter(|link| link.file_name().to_string_lossy().starts_with("rusty-kv-backup@"));
    // This is the time of the link. That of the unit changes with each upgrade.
    let enabled = timers.filter_map(|link| link.metadata().ok()?.modified().ok()).min()?;
    Some(enabled.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64)
}

/// Returns an id of the file system that has `path`, or would have it. Processes get the same id only on one machine,
/// also from different containers. `None` if the kernel does not tell.
pub fn file_system_id(path: &Path) -> Option<String> {
    let boot_id = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;

    // A link may lead to a file that does not exist yet.
    let follow = |link: &PathBuf| Some(link.parent()?.join(fs::read_link(link).ok()?));
    let path = std::iter::successors(std::path::absolute(path).ok(), follow).take(LINKS_MAX).last()?;
    let device = path.ancestors().find_map(|ancestor| fs::metadata(ancestor).ok())?.dev();
    Some(format!("{}:{device}", boot_id.trim()))
}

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
