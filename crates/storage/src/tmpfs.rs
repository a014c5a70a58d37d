//! Whether a directory is in memory, where a sync succeeds and a reboot forgets it.
//!
//! It finds tmpfs, ramfs, and an overlay whose upper layer is on one of these that this process can see. Anything else
//! counts as a disk, also a RAM disk with an ordinary file system, and the overlay of a container.

use std::{fs, path::Path};

use rustix::fs::{StatFs, statfs};

/// From `linux/magic.h`.
const TMPFS: u32 = 0x0102_1994;
const RAMFS: u32 = 0x8584_58f6;
const OVERLAY: u32 = 0x794c_7630;

/// A directory that does not exist yet is judged by where it would be created.
pub fn is_in_memory(dir: &Path) -> bool {
    let Ok(dir) = std::path::absolute(dir) else { return false };
    let Some(system) = dir.ancestors().find_map(|dir| statfs(dir).ok()) else { return false };
    is_tmpfs_or_ramfs(&system) || (system.f_type as u32 == OVERLAY && has_upper_layer_in_memory(&system))
}

fn is_tmpfs_or_ramfs(system: &StatFs) -> bool {
    [TMPFS, RAMFS].contains(&(system.f_type as u32))
}

/// An overlay reports the numbers of blocks and inodes of its upper layer, which identify that file system. The option
/// `upperdir` does not: it is a path in the namespace that mounted it, such as the initramfs or a container's host.
fn has_upper_layer_in_memory(overlay: &StatFs) -> bool {
    let size = |system: &StatFs| (system.f_bsize, system.f_blocks, system.f_files);
    let mounts = fs::read("/proc/self/mounts").unwrap_or_default();
    String::from_utf8_lossy(&mounts).lines().any(|line| {
        // Only these are touched, because another file system may hang.
        let [_, point, "tmpfs" | "ramfs", ..] = line.split(' ').collect::<Vec<_>>()[..] else { return false };
        statfs(point.replace(r"\040", " "))
            .is_ok_and(|layer| is_tmpfs_or_ramfs(&layer) && size(&layer) == size(overlay))
    })
}
