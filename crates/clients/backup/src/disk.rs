//! What a backup needs from its file system: durable files, reads that bypass the page cache, and its limits.

use std::{
    fs::File,
    io::{self, ErrorKind},
    path::Path,
};

use rustix::fs::{Advice, fadvise, statfs, statvfs};

/// The file system type that `statfs` reports for FAT (`MSDOS_SUPER_MAGIC`).
const FAT: u32 = 0x4d44;
const FAT_FILE_MAX_BYTES: u64 = u32::MAX as u64;
/// ext4 keeps one block in 50, up to the maximum below, even from root, but reports them as free.
const EXT4_RESERVE_DIVISOR: u64 = 50;
const EXT4_RESERVE_MAX_BLOCKS: u64 = 4_096;

/// Makes the names in a folder durable. Some network file systems reject the call, and need none.
pub fn sync_folder(path: &Path) -> io::Result<()> {
    match File::open(path)?.sync_all() {
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => Ok(()),
        synced => synced,
    }
}

/// Opens a file so that reads come from the disk. `O_DIRECT` would not work on all file systems.
pub fn open_uncached(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    // The kernel only drops clean pages. A read-only file system has no others, and may reject the sync.
    let _best_effort = file.sync_data();
    fadvise(&file, 0, None, Advice::DontNeed)?;
    Ok(file)
}

/// The free space that this user can fill; `None` if the file system does not report it.
pub fn free_bytes(dir: &Path) -> Option<u64> {
    let disk = statvfs(dir).ok().filter(|disk| disk.f_blocks > 0)?;
    let mut blocks = disk.f_bavail;
    if rustix::process::geteuid().is_root() {
        let reserve = (disk.f_blocks / EXT4_RESERVE_DIVISOR).min(EXT4_RESERVE_MAX_BLOCKS);
        blocks = blocks.max(disk.f_bfree.saturating_sub(reserve));
    }
    Some(blocks.saturating_mul(disk.f_frsize))
}

/// Returns the block size, or 1 if it is unknown. Each file takes a multiple of it, which matters on a large
/// disk with exFAT, where it is 128 KiB.
pub fn block_bytes(dir: &Path) -> u64 {
    statvfs(dir).map_or(1, |disk| disk.f_frsize.max(1))
}

/// Returns a size above which no file fits, even if the disk is empty; `u64::MAX` if no limit is known.
pub fn file_max_bytes(dir: &Path) -> u64 {
    let capacity = statvfs(dir).ok().map(|disk| disk.f_blocks.saturating_mul(disk.f_frsize));
    let capacity = capacity.filter(|bytes| *bytes > 0).unwrap_or(u64::MAX);
    let is_fat = statfs(dir).is_ok_and(|disk| i128::from(disk.f_type) == i128::from(FAT));
    if is_fat { capacity.min(FAT_FILE_MAX_BYTES) } else { capacity }
}
