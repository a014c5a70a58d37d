//! Disk space set aside for the time when the disk is full.
//!
//! The reserve is a preallocated file that is removed when the free space falls below the floor (see
//! `space`). The freed space must hold everything that may still have to be written then: the uncommitted
//! entries and one flush. On a small disk the reserve is limited to a share of the disk, and may not cover
//! all of that.

use std::{
    fs::File,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use rustix::fs::FallocateFlags;

use crate::{Error, durable, space};

/// The reserve file, whether it exists or not.
#[derive(Debug)]
pub struct Reserve {
    path: PathBuf,
    bytes: u64,
}

/// The full size of the reserve. It covers 16 MiB of uncommitted entries, written once to the log and once to
/// a table, and a flush of 16 MiB.
const RESERVE_BYTES: u64 = 48 << 20;
/// The reserve takes at most the size of the disk divided by this.
const DISK_SHARE_DIVISOR: u64 = 8;
/// `stat` counts in blocks of this size, whatever the block size of the file system.
const STAT_BLOCK_BYTES: u64 = 512;

impl Reserve {
    /// Describes the reserve at `path`, sized for the disk there. Only `restore` creates the file.
    pub fn new(path: &Path) -> Result<Reserve, Error> {
        let (_, disk_bytes) = space::free_and_total_bytes(path.parent().unwrap_or(path))?;
        Ok(Reserve { path: path.into(), bytes: Reserve::bytes_for(disk_bytes) })
    }

    /// Returns the size of the reserve on a disk of `disk_bytes`.
    pub fn bytes_for(disk_bytes: u64) -> u64 {
        RESERVE_BYTES.min(disk_bytes / DISK_SHARE_DIVISOR)
    }

    /// Returns the size of this reserve, whether or not it is held now.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns whether the file exists with all of its blocks allocated.
    pub fn is_held(&self) -> bool {
        self.path.metadata().is_ok_and(|meta| meta.blocks() * STAT_BLOCK_BYTES >= self.bytes)
    }

    /// Deletes the file, which gives its space back to the disk.
    pub fn release(&self) -> Result<(), Error> {
        durable::unlink(&self.path)
    }

    /// Allocates the reserve, unless it is held already. If the allocation fails, the partial file is
    /// removed, so that it takes no space.
    pub fn restore(&self) -> Result<(), Error> {
        if self.is_held() {
            return Ok(());
        }

        let path = &self.path;
        let file = File::create(path).map_err(Error::io("cannot create", path))?;
        let allocated = rustix::fs::fallocate(&file, FallocateFlags::empty(), 0, self.bytes)
            .map_err(std::io::Error::from)
            .and_then(|()| file.sync_all());
        if let Err(error) = allocated {
            durable::unlink(path)?;
            return Err(Error::io("cannot set space aside in", path)(error));
        }

        durable::sync_dir(path.parent().unwrap_or(path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Scratch;

    #[test]
    fn the_reserve_takes_space_and_gives_it_back() {
        let scratch = Scratch::create();
        let reserve = Reserve::new(&scratch.join("reserve")).unwrap();
        assert!(!reserve.is_held());

        reserve.restore().unwrap();
        assert!(reserve.is_held());
        reserve.restore().unwrap();
        let allocated = scratch.join("reserve").metadata().unwrap().blocks() * STAT_BLOCK_BYTES;
        assert!(allocated >= reserve.bytes(), "{allocated} of {}", reserve.bytes());

        reserve.release().unwrap();
        assert!(!reserve.is_held());
        reserve.release().unwrap();
    }

    #[test]
    fn half_a_reserve_is_none() {
        let scratch = Scratch::create();
        let path = scratch.join("reserve");
        let reserve = Reserve::new(&path).unwrap();
        File::create(&path).unwrap().set_len(reserve.bytes()).unwrap();
        assert!(!reserve.is_held(), "a file of holes sets nothing aside");
        reserve.restore().unwrap();
        assert!(reserve.is_held());
    }
}
