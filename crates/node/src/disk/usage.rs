//! Measures what fills the disk while it is short of space, or while a new voter has to fit: the store, or other files.

use std::{
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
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
    let is_wanted = |space: &SpaceReport| {
        space.state != SpaceState::Enough || disk.is_capacity_wanted.load(Ordering::Relaxed)
    };
    while readings.wait_for(is_wanted).await.is_ok() {
        let data_dir = data_dir.clone();
        let start = Instant::now();
        let Ok(usage) = spawn_blocking(move || measure(&data_dir)).await else { return };
        disk.set_usage(usage.ok());
        sleep(PAUSE_MIN.max(start.elapsed() * PAUSE_FACTOR)).await;
        if !is_wanted(&disk.space.borrow()) {
            disk.set_usage(None);
        }
    }
}

fn measure(data_dir: &Path) -> io::Result<DiskUsage> {
    let parts = fs::read_dir(data_dir)?.flatten().filter(|item| DataDir::is_store(&item.file_name()));
    let store_bytes = parts.map(|item| allocated_bytes(&item)).sum();
    let disk = rustix::fs::statvfs(data_dir)?;
    let used_bytes = disk.f_blocks.saturating_sub(disk.f_bfree) * disk.f_frsize;
    Ok(DiskUsage { store_bytes, other_bytes: used_bytes.saturating_sub(store_bytes) })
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
