//! Measures the free space, and defines the marks below which writes are refused.
//!
//! There are two marks for the free space of the data directory's file system. Below the *low mark*, the node
//! takes in no new data on its own initiative. Below the *floor*, a quarter of the low mark, it does not
//! accept data from other nodes either. Both are checked before writing. A database that runs into a full
//! disk ends the process, so the marks must be reached well before that.

use std::path::{Path, PathBuf};

use crate::Error;

/// Reads the free space of the file system that holds a directory.
#[derive(Clone, Debug)]
pub struct SpaceMonitor {
    dir: PathBuf,
    low_override: Option<u64>,
}

/// One reading of the free space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpaceReport {
    /// Bytes that an unprivileged process may still use.
    pub free_bytes: u64,
    /// The size of the file system minus `free_bytes`, which includes the files of other programs.
    pub used_bytes: u64,
    pub low_mark_bytes: u64,
    pub floor_bytes: u64,
    pub state: SpaceState,
}

/// How the free space compares with the two marks, ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SpaceState {
    Enough,
    /// Below the low mark: no puts, no uploads, no pulls.
    Low,
    /// Below the floor: log entries are written only into the space that the reserve frees.
    Floor,
}

/// The disk space that the frozen copies (checkpoints) of a state take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FrozenSize {
    /// The size of all their files, including those that they share with the state.
    pub total_bytes: u64,
    /// The space that dropping the copies would free.
    pub exclusive_bytes: u64,
}

/// The low mark is the larger of `LOW_MARK_BYTES` and `LOW_MARK_PERCENT` of the disk, but at most
/// `LOW_MARK_MAX_PERCENT` of it, which matters on small disks.
const LOW_MARK_BYTES: u64 = 512 << 20;
const LOW_MARK_PERCENT: u64 = 5;
const LOW_MARK_MAX_PERCENT: u64 = 25;
/// The floor is the low mark divided by this.
pub const FLOOR_DIVISOR: u64 = 4;

impl SpaceMonitor {
    /// Creates a monitor for the file system that holds `dir`. `low_override` sets the low mark in bytes;
    /// with `None`, the mark is derived from the disk's size.
    pub fn new(dir: &Path, low_override: Option<u64>) -> SpaceMonitor {
        SpaceMonitor { dir: dir.into(), low_override }
    }

    /// Measures the free space now, and compares it with the marks.
    pub fn read(&self) -> Result<SpaceReport, Error> {
        let (free_bytes, disk_bytes) = free_and_total_bytes(&self.dir)?;
        let low_mark_bytes = self.low_override.unwrap_or_else(|| low_mark(disk_bytes));
        Ok(SpaceReport::of(free_bytes, disk_bytes, low_mark_bytes))
    }
}

impl SpaceReport {
    /// Returns the free space above the low mark, or a negative number below the mark.
    pub fn spare_bytes(&self) -> i64 {
        let signed = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
        signed(self.free_bytes) - signed(self.low_mark_bytes)
    }

    fn of(free_bytes: u64, disk_bytes: u64, low_mark_bytes: u64) -> SpaceReport {
        let floor_bytes = low_mark_bytes / FLOOR_DIVISOR;
        let state = if free_bytes < floor_bytes {
            SpaceState::Floor
        } else if free_bytes < low_mark_bytes {
            SpaceState::Low
        } else {
            SpaceState::Enough
        };

        let used_bytes = disk_bytes.saturating_sub(free_bytes);
        SpaceReport { free_bytes, used_bytes, low_mark_bytes, floor_bytes, state }
    }
}

fn low_mark(disk_bytes: u64) -> u64 {
    let percent = |share: u64| disk_bytes / 100 * share;
    LOW_MARK_BYTES.max(percent(LOW_MARK_PERCENT)).min(percent(LOW_MARK_MAX_PERCENT))
}

/// Returns the free bytes and the size of the file system that holds `dir`.
pub(crate) fn free_and_total_bytes(dir: &Path) -> Result<(u64, u64), Error> {
    let disk = rustix::fs::statvfs(dir)
        .map_err(|error| Error::io("cannot read the free space of", dir)(error.into()))?;
    Ok((disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Scratch;

    const MIB: u64 = 1 << 20;

    #[test]
    fn the_low_mark_grows_with_the_disk_and_leaves_most_of_a_small_one() {
        assert_eq!(low_mark(100 << 30), (100 << 30) / 100 * 5);
        assert_eq!(low_mark(8 << 30), 512 * MIB);
        assert!(low_mark(64 * MIB) <= 16 * MIB);
    }

    #[test]
    fn the_marks_part_enough_from_low_and_floor() {
        let state = |free| SpaceReport::of(free, 1_000, 400).state;
        assert_eq!(
            [state(400), state(399), state(100), state(99)],
            [SpaceState::Enough, SpaceState::Low, SpaceState::Low, SpaceState::Floor]
        );
    }

    #[test]
    fn the_disk_is_asked() {
        let scratch = Scratch::create();
        let report = SpaceMonitor::new(&scratch, Some(u64::MAX)).read().unwrap();
        assert!(report.free_bytes > 0);
        assert_eq!(report.state, SpaceState::Floor);
        assert_eq!(SpaceMonitor::new(&scratch, Some(0)).read().unwrap().state, SpaceState::Enough);
        assert!(matches!(SpaceMonitor::new(&scratch.join("nowhere"), None).read(), Err(Error::Io { .. })));
    }
}
