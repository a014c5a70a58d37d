//! Checks that the disk of a destination on this machine is mounted. Otherwise rclone would create the folder
//! on the board's SD card. A mirror sends nothing if:
//!
//! - the disk is not mounted, although `/etc/fstab` lists it or the running mirror has seen it mounted;
//! - the *marker*, the file that identifies the mirror's copy, is missing, and the folder does not exist, or
//!   is below `/mnt` or `/media` but not on a mounted disk;
//! - the marker is missing, and the folder is empty and on the system's disk, like a bare mount point. The
//!   owner can accept such a folder with `mirror adopt`.

use std::{
    fs,
    os::unix::fs::MetadataExt as _,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use crate::files::mounts;
use client::{Error, Kind};

/// A destination folder on this machine.
pub struct LocalDisk {
    folder: PathBuf,
    /// The [depth](mounts::depth) of the deepest mount point on which `check` has seen the folder. A smaller
    /// depth later means that this disk was unmounted.
    deepest_mount: AtomicUsize,
}

/// One of the blocking methods of [`LocalDisk`].
pub type DiskJob = fn(&LocalDisk) -> Result<(), Error>;

/// Runs `job` on a thread that may block. Does nothing for a destination on another machine, which is `None`.
pub async fn run(disk: &Option<Arc<LocalDisk>>, job: DiskJob) -> Result<(), Error> {
    let Some(disk) = disk.clone() else { return Ok(()) };
    tokio::task::spawn_blocking(move || job(&disk)).await.expect("the job does not panic")
}

impl LocalDisk {
    pub fn new(folder: PathBuf) -> LocalDisk {
        LocalDisk { folder, deepest_mount: AtomicUsize::new(0) }
    }

    pub fn folder(&self) -> &std::path::Path {
        &self.folder
    }

    /// Fails if the disk is certainly missing: it is not mounted, although `/etc/fstab` lists it or an
    /// earlier check saw it.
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

    /// Fails if the disk is probably missing, or if the folder does not exist. This check is for a
    /// destination without the mirror's marker file, which would show that the right disk is there.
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

    /// Like `check_without_marker`, but also fails for an empty folder that looks like a bare mount point.
    /// This check is for a destination that the owner has not confirmed.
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

    /// Syncs only the file system of this folder, to spare the SD card.
    pub fn sync(&self) -> Result<(), Error> {
        // The folder may not exist under this path, because `crypt` can encrypt its last names.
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
