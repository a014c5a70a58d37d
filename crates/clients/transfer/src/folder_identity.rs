//! Notices that the folder of a running command has gone: renamed, replaced, unmounted or unplugged.
//!
//! Such a folder gives no errors. Its files look deleted, its mount point looks empty, and an open handle
//! still accepts writes. So a command checks its folder before it reports success, and before it deletes
//! anything.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use client::{Error, Kind};
use rustix::fs::{Mode, OFlags, major, minor, open};

use crate::mounts::{MountTable, resolve};

/// The identity of a folder when it was opened, to check later that its path still leads to it.
pub struct PinnedFolder {
    path: PathBuf,
    device: u64,
    /// Keeps the folder open, because FAT and FUSE keep an inode's number only that long. `None` after
    /// `without_handle`.
    handle: Option<File>,
    /// The disk's entry in `/sys/dev/block`, if it has one. This reveals a pulled card, which may stay
    /// mounted while FAT lists its folders as empty.
    block_device: Option<PathBuf>,
    disks_below: MountTable,
}

impl PinnedFolder {
    pub fn open(path: &Path) -> io::Result<PinnedFolder> {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let handle = File::from(open(path, flags, Mode::empty())?);
        let device = handle.metadata()?.dev();
        let block_device = PathBuf::from(format!("/sys/dev/block/{}:{}", major(device), minor(device)));
        Ok(PinnedFolder {
            path: path.into(),
            device,
            handle: Some(handle),
            block_device: block_device.exists().then_some(block_device),
            disks_below: MountTable::default(),
        })
    }

    /// Also pins the disks that are mounted below the folder. `is_used` selects them by their relative paths.
    pub fn with_disks_below(self, is_used: impl Fn(&Path) -> bool) -> PinnedFolder {
        let root = resolve(&self.path);
        let disks_below = MountTable::read().filter(|point| point.strip_prefix(&root).is_ok_and(&is_used));
        PinnedFolder { disks_below, ..self }
    }

    /// Frees the file descriptor. A new folder at the same path and on the same disk then passes the check.
    pub fn without_handle(self) -> PinnedFolder {
        PinnedFolder { handle: None, ..self }
    }

    /// Fails if the folder, or a pinned disk below it, is no longer in its place.
    pub fn check(&self) -> Result<(), Error> {
        let missing_path =
            if self.is_in_place() { self.disks_below.first_unmounted() } else { Some(&self.path) };
        let Some(missing_path) = missing_path else { return Ok(()) };
        Err(Error::new(
            Kind::File,
            format!(
                "{} was unplugged, unmounted or renamed meanwhile, so files may be missing",
                missing_path.display()
            ),
            "bring it back, and run the same command again",
        ))
    }

    fn is_in_place(&self) -> bool {
        let Ok(current) = fs::metadata(&self.path) else { return false };
        let is_same_inode =
            |handle: &File| handle.metadata().is_ok_and(|pinned| pinned.ino() == current.ino());
        current.dev() == self.device
            && self.handle.as_ref().is_none_or(is_same_inode)
            && self.block_device.as_ref().is_none_or(|device| device.exists())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_folder_of_the_same_name_is_not_the_pinned_one() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("card");
        fs::create_dir(&path).unwrap();
        let pinned = PinnedFolder::open(&path).unwrap();
        let closed = PinnedFolder::open(&path).unwrap().without_handle();
        assert_eq!(pinned.check().and(closed.check()), Ok(()));

        fs::rename(&path, scratch.path().join("away")).unwrap();
        assert!(pinned.check().is_err() && closed.check().is_err());
        fs::create_dir(&path).unwrap();
        assert!(pinned.check().is_err());
    }
}
