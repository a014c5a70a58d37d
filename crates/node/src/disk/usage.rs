//! Measures what fills the disk while it is short of space, or while the leader asks for that: the store, or other files.

use std::{
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use proto::v1::DiskUsage;
use storage::{DataDir, SpaceReport, SpaceState};
use tokio::{task::spawn_blocking, time::sleep};

use super::Disk;

const PAUSE_MIN: Duration = Duration::from_secs(5);
/// A measurement scans every blob, so the pause after it is this many times as long as it took.
const PAUSE_FACTOR: u32 = 100;
/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// Runs as long as the node.
pub async fn keep_usage_measured(disk: Arc<Disk>, data_dir: PathBuf) {
    let mut readings = disk.space.subscribe();
    let is_wanted = |space: &SpaceReport| space.state != SpaceState::Enough || disk.is_capacity_requested();
    while readings.wait_for(is_wanted).await.is_ok() {
        let data_dir = data_dir.clone();
        let low_mark_bytes = disk.space.borrow().low_mark_bytes;
        let start = Instant::now();
        let Ok(usage) = spawn_blocking(move || measure(&data_dir, low_mark_bytes)).await else { return };
        *disk.usage.lock().unwrap() = usage.ok();
        sleep(PAUSE_MIN.max(start.elapsed() * PAUSE_FACTOR)).await;
        if !is_wanted(&disk.space.borrow()) {
            *disk.usage.lock().unwrap() = None;
        }
    }
}

/// Also returns the spare bytes that go with this size of the store.
fn measure(data_dir: &Path, low_mark_bytes: u64) -> io::Result<(DiskUsage, i64)> {
    let before = rustix::fs::statvfs(data_dir)?;
    let parts = fs::read_dir(data_dir)?.flatten().filter(|item| DataDir::is_store(&item.file_name()));
    let store_bytes = parts.map(|item| allocated_bytes(&item)).sum();
    let disk = rustix::fs::statvfs(data_dir)?;
    let used_bytes = disk.f_blocks.saturating_sub(disk.f_bfree) * disk.f_frsize;
    let usage = DiskUsage { store_bytes, other_bytes: used_bytes.saturating_sub(store_bytes) };
    // On a card that is filling, the scan sees about half of the blobs that arrive meanwhile.
    let free_bytes = before.f_bavail.midpoint(disk.f_bavail) * disk.f_frsize;
    Ok((usage, free_bytes.cast_signed() - low_mark_bytes.cast_signed()))
}

/// Files may be created or deleted during the scan. Those that a checkpoint shares with its state count once.
fn allocated_bytes(item: &fs::DirEntry) -> u64 {
    match item.metadata() {
        Ok(meta) if meta.is_dir() => {
            fs::read_dir(item.path()).into_iter().flatten().flatten().map(|item| allocated_bytes(&item)).sum()
        }
        Ok(meta) => meta.blocks() * BLOCK_BYTES / meta.nlink().max(1),
        Err(_) => 0,
    }
}
