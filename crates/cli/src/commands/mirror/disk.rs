//! A destination on this machine. rclone would create it on the card while its disk is not mounted.

use std::{
    fs,
    os::unix::fs::MetadataExt as _,
    path::PathBuf,
    sync::atomic::{AtomicUsize, Ordering},
};

use crate::files::mounts;
use client::{Error, Kind};

pub struct LocalDisk {
    folder: PathBuf,
    /// The [depth](mounts::depth) of the deepest mount point on which the folder has been.
    deepest_mount: AtomicUsize,
}

impl LocalDisk {
    pub fn new(folder: PathBuf) -> LocalDisk {
        LocalDisk { folder, deepest_mount: AtomicUsize::new(0) }
    }

    /// Fails if the disk is certainly missing: /etc/fstab lists it, or it was mounted earlier.
    pub fn check(&self) -> Result<(), Error> {
        mounts::check_listed(&self.folder)?;
        let folder = mounts::resolve(&self.folder);
        let depth =
            folder.ancestors().find_map(|path| mounts::depth(path, fs::metadata(path).ok()?.dev()).ok());
        let depth = depth.unwrap_or(0);
        if depth < self.deepest_mount.fetch_max(depth, Ordering::Relaxed) {
            return Err(self.unmounted_error("mount it"));
        }
        Ok(())
    }

    /// Where no marker vouches for the disk, this also fails if it is probably missing.
    pub fn check_without_marker(&self) -> Result<(), Error> {
        if mounts::MountTable::read().lacks_unlisted_disk(&mounts::resolve(&self.folder)) {
            return Err(self.unmounted_error("mount it"));
        }
        if !self.folder.is_dir() {
            return Err(
                self.unmounted_error("mount it; or create that folder, if the disk is new or was emptied")
            );
        }
        Ok(())
    }

    /// Without the owner's word, it also fails for what looks like a bare mount point.
    pub fn check_unattended(&self) -> Result<(), Error> {
        self.check_without_marker()?;
        let is_empty = fs::read_dir(&self.folder).is_ok_and(|mut entries| entries.next().is_none());
        if is_empty && self.deepest_mount.load(Ordering::Relaxed) == 0 {
            return Err(self.unmounted_error(
                "mount it; or, if you have emptied that folder: sudo rusty-kv mirror adopt NAME",
            ));
        }
        Ok(())
    }

    /// Syncs only this disk, to spare the card.
    pub fn sync(&self) -> Result<(), Error> {
        // `crypt` may have given the last folders other names.
        let nearest_folder =
            mounts::resolve(&self.folder).ancestors().find_map(|path| fs::File::open(path).ok());
        let Some(folder) = nearest_folder else { return Ok(()) };
        rustix::fs::syncfs(&folder).map_err(|error| {
            Error::file(format!("cannot sync the disk of {}", self.folder.display()), error.into())
        })?;
        // `syncfs` does nothing on ntfs-3g, and sends no flush on FAT.
        let _network_file_systems_may_reject_it = folder.sync_all();
        Ok(())
    }

    fn unmounted_error(&self, next: &str) -> Error {
        Error::new(Kind::File, format!("the disk of {} seems not to be mounted", self.folder.display()), next)
    }
}
