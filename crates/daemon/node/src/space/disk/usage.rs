//! Measures how much of the disk the store takes, and how much other files do.

use std::{
    collections::BTreeSet,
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

/// Measures the usage repeatedly while the disk is short of space, or while the leader asks for its capacity.
/// Runs as long as the node.
pub async fn measure_usage(disk: Arc<Disk>, data_dir: PathBuf) {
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

/// Scans the data directory. Returns the usage, and the free bytes above the low mark that correspond to this
/// size of the store.
fn measure(data_dir: &Path, low_mark_bytes: u64) -> io::Result<(DiskUsage, i64)> {
    let before = rustix::fs::statvfs(data_dir)?;
    let parts = fs::read_dir(data_dir)?.flatten().filter(|item| DataDir::is_store(&item.file_name()));
    let mut seen_inodes = BTreeSet::new();
    let store_bytes = parts.map(|item| allocated_bytes(&item, &mut seen_inodes)).sum();
    let after = rustix::fs::statvfs(data_dir)?;

    let used_bytes = after.f_blocks.saturating_sub(after.f_bfree) * after.f_frsize;
    let usage = DiskUsage { store_bytes, other_bytes: used_bytes.saturating_sub(store_bytes) };
    // On a card that is filling, the scan sees about half of the blobs that arrive meanwhile.
    let free_bytes = before.f_bavail.midpoint(after.f_bavail) * after.f_frsize;
    Ok((usage, free_bytes.cast_signed() - low_mark_bytes.cast_signed()))
}

/// Returns the space allocated to a file or a directory tree. Unreadable items count as 0, because files may
/// be created or deleted during the scan.
///
/// `seen_inodes` makes files that a checkpoint shares with its state count once, even if the scan misses the
/// checkpoint: a board that joins causes a scan and a checkpoint at the same moment.
fn allocated_bytes(item: &fs::DirEntry, seen_inodes: &mut BTreeSet<u64>) -> u64 {
    match item.metadata() {
        Ok(meta) if meta.is_dir() => {
            let items = fs::read_dir(item.path()).into_iter().flatten().flatten();
            items.map(|item| allocated_bytes(&item, seen_inodes)).sum()
        }
        Ok(meta) if meta.nlink() == 1 || seen_inodes.insert(meta.ino()) => meta.blocks() * BLOCK_BYTES,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_linked_file_counts_once_whether_its_other_names_are_seen_or_not() {
        let dir = tempfile::tempdir().unwrap();
        let table_in = |name: &str| {
            fs::create_dir(dir.path().join(name)).unwrap();
            dir.path().join(name).join("1.sst")
        };
        let table = table_in("state.0");
        fs::write(&table, [7; 1 << 16]).unwrap();
        for name in ["state.0.checkpoint.1", "unseen"] {
            fs::hard_link(&table, table_in(name)).unwrap();
            let (usage, _) = measure(dir.path(), 0).unwrap();
            assert_eq!(usage.store_bytes, table.metadata().unwrap().blocks() * BLOCK_BYTES);
        }
    }
}
