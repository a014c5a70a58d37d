//! Reads the clocks of this machine and of the nodes.

use std::{
    fs,
    sync::LazyLock,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use proto::v1::StatusResponse;
use rustix::time::{ClockId, clock_gettime};

use super::timestamp::{BootClock, ClockSample, TOLERANCE_MS, Uptime};
use client::{Client, WallTime};

/// The most attempts to ask the nodes for their clocks. A late answer is useless, so busy nodes are asked
/// again instead of being waited for.
const SURVEYS_MAX: u32 = 3;

/// Identifies the current boot. Without `/proc` it is random, so each process counts as a boot of its own.
static BOOT_ID: LazyLock<u64> = LazyLock::new(|| {
    let text = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    let id = u128::from_str_radix(&text.trim().replace('-', ""), 16);
    id.map_or_else(|_| getrandom::u64().expect("the system has random numbers"), |id| id as u64)
});

/// Reads this machine's wall clock and uptime.
pub fn read() -> ClockSample {
    // Check this first, so that a time from before the synchronization does not count as certain.
    let is_certain = rules::board::is_clock_synchronized();
    let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    // Unlike the monotonic clock, this one continues while the machine is suspended.
    let up = clock_gettime(ClockId::Boottime);
    ClockSample {
        uptime: Uptime { boot_id: *BOOT_ID, ms: up.tv_sec as u64 * 1_000 + up.tv_nsec as u64 / 1_000_000 },
        wall: WallTime { ms: wall.as_millis() as u64, is_certain },
    }
}

/// Returns a clock for the current boot, which does not know the boot's time yet.
pub fn this_boot() -> BootClock {
    BootClock::new(*BOOT_ID)
}

/// Updates `boot` from the clocks of the nodes that answer in time. Leaves it unchanged if none does.
pub async fn compare_with_nodes(client: &Client, boot: &mut BootClock) {
    for _ in 0..SURVEYS_MAX {
        let now = read();
        let answers = client.survey(Duration::from_millis(TOLERANCE_MS)).await.answers;
        if !answers.is_empty() {
            let clock =
                |node: &StatusResponse| WallTime { ms: node.clock_ms, is_certain: node.clock_synchronized };
            return boot.compare(now, answers.iter().map(|(_, status)| clock(status)));
        }
    }
}
