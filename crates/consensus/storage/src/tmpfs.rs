//! Detects a directory that is in memory, where a sync succeeds but a reboot loses the data.
//!
//! The check recognizes tmpfs, ramfs, and an overlay whose upper layer is on a tmpfs or ramfs that this
//! process can see. Anything else counts as a disk, even a RAM disk with an ordinary file system, or the
//! overlay of a container.

use std::{fs, path::Path};

use rustix::fs::{StatFs, statfs};

// File system types, from `linux/magic.h`.
const TMPFS: u32 = 0x0102_1994;
const RAMFS: u32 = 0x8584_58f6;
const OVERLAY: u32 = 0x794c_7630;

/// Returns whether `dir` is known to be on a file system in memory. A directory that does not exist yet is
/// judged by its nearest existing ancestor.
pub fn is_in_memory(dir: &Path) -> bool {
    let Ok(dir) = std::path::absolute(dir) else { return false };
    let Some(system) = dir.ancestors().find_map(|dir| statfs(dir).ok()) else { return false };
    is_tmpfs_or_ramfs(&system) || (system.f_type as u32 == OVERLAY && has_upper_layer_in_memory(&system))
}

fn is_tmpfs_or_ramfs(system: &StatFs) -> bool {
    [TMPFS, RAMFS].contains(&(system.f_type as u32))
}

/// Returns whether the overlay's writable layer is one of the mounted tmpfs or ramfs file systems.
///
/// An overlay reports the numbers of blocks and inodes of its upper layer, which identify that file system.
/// The option `upperdir` does not: it is a path in the namespace that mounted the overlay, such as the
/// initramfs or a container's host.
fn has_upper_layer_in_memory(overlay: &StatFs) -> bool {
    let size = |system: &StatFs| (system.f_bsize, system.f_blocks, system.f_files);
    let mounts = fs::read("/proc/self/mounts").unwrap_or_default();

    String::from_utf8_lossy(&mounts).lines().any(|line| {
        // Skip all other types, because `statfs` may hang on them.
        let [_, point, "tmpfs" | "ramfs", ..] = line.split(' ').collect::<Vec<_>>()[..] else { return false };
        // The mount table writes a space in a path as `\040`.
        statfs(point.replace(r"\040", " "))
            .is_ok_and(|layer| is_tmpfs_or_ramfs(&layer) && size(&layer) == size(overlay))
    })
}
