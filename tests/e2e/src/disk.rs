//! Measures how many bytes processes have written to the disk, by the kernel's counters.

use std::{env, fs, os::unix::fs::MetadataExt as _, time::Duration};

use rustix::fs::sync;

use crate::card::about_device;

/// A store is idle when it has written nothing for this long.
const REST: Duration = Duration::from_secs(3);
/// A store that never becomes idle is measured after this many tries.
const REST_TRIES: usize = 20;

/// Returns the bytes that these processes have written since they started.
pub fn written_bytes(pids: &[u32]) -> u64 {
    pids.iter().map(|pid| process_written_bytes(*pid)).sum()
}

/// Like `written_bytes`, but first waits for the flushes and compactions that follow a load.
pub async fn written_bytes_at_rest(pids: &[u32]) -> u64 {
    let mut before = written_bytes(pids);
    for _ in 0..REST_TRIES {
        tokio::time::sleep(REST).await;
        let now = written_bytes(pids);
        if now == before {
            break;
        }
        before = now;
    }
    before
}

/// Waits until the processes are idle, and returns the bytes that any process has written to the disk that
/// holds the scratch directories.
///
/// This is more exact than the per-process counters, because newer kernels charge a whole folio for each
/// small change. Falls back to those counters if there is no such disk.
pub async fn disk_written_bytes(pids: &[u32]) -> u64 {
    written_bytes_at_rest(pids).await;
    flushed_bytes(pids)
}

/// Like `disk_written_bytes`, but only flushes the page cache, without waiting for the processes.
pub fn flushed_bytes(pids: &[u32]) -> u64 {
    sync();
    device_written_bytes().unwrap_or_else(|| written_bytes(pids))
}

/// Returns the bytes written to the block device of the temporary directory; `None` if there is no such
/// device, as on a tmpfs.
fn device_written_bytes() -> Option<u64> {
    const SECTOR_BYTES: u64 = 512;
    const SECTORS_WRITTEN: usize = 6;

    let device = fs::metadata(env::temp_dir()).ok()?.dev();
    let counts = fs::read_to_string(about_device(device).join("stat")).ok()?;
    let sectors: u64 = counts.split_whitespace().nth(SECTORS_WRITTEN)?.parse().ok()?;
    Some(sectors * SECTOR_BYTES)
}

fn process_written_bytes(pid: u32) -> u64 {
    let io = fs::read_to_string(format!("/proc/{pid}/io")).expect("the process runs");
    let line = io.lines().find_map(|line| line.strip_prefix("write_bytes: ")).expect("the field exists");
    line.parse().expect("a number")
}
