//! Bytes that processes had written to the disk, as the kernel counts them.

use std::{env, fs, os::unix::fs::MetadataExt as _, time::Duration};

use rustix::fs::sync;

use crate::card::about_device;

/// A store is idle when it has written nothing for this long.
const REST: Duration = Duration::from_secs(3);
/// A store that never becomes idle is measured after this many tries.
const REST_TRIES: usize = 20;

/// The total since these processes started.
pub fn written_bytes(pids: &[u32]) -> u64 {
    pids.iter().map(|pid| process_written_bytes(*pid)).sum()
}

/// The same, once flushes and compactions that follow a load are done.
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

/// Bytes written to the disk that holds the scratch directories, by any process. This is more exact than the
/// per-process counters, because newer kernels charge a whole folio for each small change. Falls back to
/// those counters if there is no such disk.
pub async fn disk_written_bytes(pids: &[u32]) -> u64 {
    written_bytes_at_rest(pids).await;
    flushed_bytes(pids)
}

/// The same without waiting for the processes: only the page cache is flushed.
pub fn flushed_bytes(pids: &[u32]) -> u64 {
    sync();
    device_written_bytes().unwrap_or_else(|| written_bytes(pids))
}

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
