//! Decides how much of its disk a spool may take.

use std::{fs::File, io};

use rustix::fs::{fstatfs, fstatvfs};

/// The spool leaves a twentieth of its disk to the system, but no more than this.
const RESERVE_MAX_BYTES: u64 = 256 << 20;
/// A disk has space to spare while more than this share of it is free.
const SPARE_ABOVE_PERCENT: u64 = 20;
/// The magic numbers of tmpfs, ramfs and overlays. A Pi's overlay file system keeps all changes in memory.
const IN_MEMORY_FS_TYPES: [u32; 3] = [0x0102_1994, 0x8584_58f6, 0x794c_7630];

pub struct DiskSpace {
    /// 0 if the file system reports no size.
    total_bytes: u64,
    free_bytes: u64,
    is_in_memory: bool,
}

impl DiskSpace {
    /// Measures the disk of an open directory.
    pub fn of(directory: &File) -> io::Result<DiskSpace> {
        let disk = fstatvfs(directory)?;
        Ok(DiskSpace {
            total_bytes: disk.f_blocks.saturating_mul(disk.f_frsize),
            free_bytes: disk.f_bavail.saturating_mul(disk.f_frsize),
            is_in_memory: IN_MEMORY_FS_TYPES.contains(&(fstatfs(directory)?.f_type as u32)),
        })
    }

    /// Returns whether the disk still has space to spare with `size` more bytes, which memory never has. Fails
    /// if they would use the space that is reserved for the system.
    pub fn admit(&self, size: u64) -> io::Result<bool> {
        if self.total_bytes == 0 {
            return Ok(false);
        }

        let reserve = (self.total_bytes / 20).min(RESERVE_MAX_BYTES);
        if self.free_bytes < reserve + size {
            return Err(io::Error::other("its disk is full"));
        }
        Ok(!self.is_in_memory && self.free_bytes - size > self.total_bytes / 100 * SPARE_ABOVE_PERCENT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GB: u64 = 1_000_000_000;

    #[test]
    fn space_is_spare_above_a_fifth_and_full_at_the_reserve() {
        let admit = |total_bytes, free_bytes| {
            DiskSpace { total_bytes, free_bytes, is_in_memory: false }.admit(10).ok()
        };
        assert_eq!(admit(50 * GB, 10 * GB + 11), Some(true));
        assert_eq!(admit(50 * GB, 10 * GB + 10), Some(false));
        assert_eq!(admit(50 * GB, RESERVE_MAX_BYTES + 10), Some(false));
        assert_eq!(admit(50 * GB, RESERVE_MAX_BYTES + 9), None);
        assert_eq!(admit(0, 0), Some(false));
    }

    #[test]
    fn memory_is_never_spare() {
        let memory = DiskSpace::of(&File::open("/dev/shm").unwrap()).unwrap();
        assert!(!DiskSpace { total_bytes: 50 * GB, free_bytes: 50 * GB, ..memory }.admit(10).unwrap());
    }
}
