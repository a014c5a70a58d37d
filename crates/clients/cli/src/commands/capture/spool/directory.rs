//! One open directory of the spool. Every call may block for ever.
//!
//! - All access goes through its descriptor, so its files stay reachable when a disk is mounted over it.
//! - A file gets its name when it is complete and synced.
//! - One process uses a directory, for one prefix. Files with other names are never touched.

use std::{
    fs::{self, File, TryLockError},
    io::{self, ErrorKind, Read as _, Write as _},
    os::unix::fs::MetadataExt as _,
    path::Path,
};

use bytes::Bytes;
use rustix::fs::{AtFlags, Dir, Mode, OFlags, openat, renameat, statat, unlinkat};

use super::{
    name::{SpoolFileName, checksum},
    owner::{OWNER, OWNER_COPY, Owner},
    space::DiskSpace,
};
use crate::{files::mounts, terminal::escape::escape};
use backup::disk::sync_folder;
use client::{Error, Kind, home};

/// The name of a file while it is being written.
pub const TEMPORARY: &str = ".rusty-kv-new";

/// A directory's device and inode numbers. No other directory has them while this one is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirectoryId(pub u64, pub u64);

impl DirectoryId {
    pub fn of(metadata: &fs::Metadata) -> DirectoryId {
        DirectoryId(metadata.dev(), metadata.ino())
    }
}

pub struct Directory {
    pub id: DirectoryId,
    /// How many directories are above its mount point. It grows when a disk is mounted on the way to it.
    pub mount_depth: usize,
    /// Whether pictures were waiting beside a damaged file [`OWNER`] when the directory was opened.
    pub had_damaged_owner: bool,
    /// The open directory, which holds the exclusive lock.
    handle: File,
    prefix: Vec<u8>,
    /// Those of [`OWNER`] and [`OWNER_COPY`] that do not have the prefix yet.
    outdated_owner_files: Vec<&'static str>,
    /// Whether the names of the files are known to be durable.
    is_synced: bool,
}

impl Directory {
    /// Opens and locks the directory, creating it if needed, and returns its pictures with their sizes. Its
    /// disk may be full or read-only. The error is of the kind `Usage` if it belongs to another capture.
    pub fn open(path: &Path, prefix: &[u8]) -> Result<(Directory, Vec<(SpoolFileName, u64)>), Error> {
        let spool_error = |error| Error::file(format!("cannot use the spool {}", path.display()), error);
        let in_use_error = |problem: String, next: String| {
            Error::new(Kind::Usage, format!("the spool {} {problem}", path.display()), next)
        };

        let handle = home::make(path).and_then(|()| File::open(path)).map_err(spool_error)?;
        let id = DirectoryId::of(&handle.metadata().map_err(spool_error)?);
        handle.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock if is_locked_by_zombie(id) => {
                spool_error(io::Error::other("a capture that was killed still waits for its disk"))
            }
            TryLockError::WouldBlock => in_use_error(
                "is in use by another capture".into(),
                "stop that one, or give another --spool".into(),
            ),
            TryLockError::Error(error) => spool_error(error),
        })?;

        let mount_depth = mounts::depth(path, id.0).map_err(spool_error)?;
        let mut directory = Directory {
            id,
            mount_depth,
            had_damaged_owner: false,
            handle,
            prefix: prefix.into(),
            outdated_owner_files: Vec::new(),
            is_synced: false,
        };
        let pictures = directory.scan().map_err(spool_error)?;

        let owner_file = directory.read_file(OWNER);
        let owner_copy = directory.read_file(OWNER_COPY);
        for (name, contents) in [(OWNER, &owner_file), (OWNER_COPY, &owner_copy)] {
            if contents.as_deref().ok() != Some(prefix) {
                directory.outdated_owner_files.push(name);
            }
        }

        if !pictures.is_empty() {
            let owner = Owner::of(owner_file, owner_copy.as_deref().ok(), prefix).map_err(spool_error)?;
            if let Some(other) = owner.prefix
                && other != prefix
            {
                let next = format!(
                    "give another --spool; or, to store them below {}, delete the file {OWNER} there",
                    escape(prefix)
                );
                return Err(in_use_error(format!("has pictures for {}", escape(&other)), next));
            }
            directory.had_damaged_owner = owner.is_file_damaged;
        }

        // Sync the ancestors, which may be new. One that cannot be opened was not created here.
        for parent in path.ancestors().skip(1) {
            let _not_ours = sync_folder(parent);
        }
        Ok((directory, pictures))
    }

    /// Lists the names and sizes of the pictures, in no particular order.
    fn scan(&self) -> io::Result<Vec<(SpoolFileName, u64)>> {
        let mut pictures = Vec::new();
        for file in Dir::read_from(&self.handle)? {
            let file = file?;
            if let Some(name) = file.file_name().to_str().ok().and_then(SpoolFileName::parse) {
                // One damaged inode must not hide the other pictures. Reading it will fail too.
                let stat = statat(&self.handle, file.file_name(), AtFlags::empty());
                pictures.push((name, stat.map_or(0, |stat| stat.st_size.unsigned_abs())));
            }
        }
        Ok(pictures)
    }

    /// Reads a picture. Returns `None` if the file is gone, or does not match its checksum.
    pub fn read(&self, name: &SpoolFileName) -> io::Result<Option<Bytes>> {
        match self.read_file(&name.to_string()) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => read.map(|bytes| (checksum(&bytes) == name.checksum).then(|| bytes.into())),
        }
    }

    fn read_file(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.open_file(name, OFlags::RDONLY)?.read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn open_file(&self, name: &str, flags: OFlags) -> io::Result<File> {
        Ok(openat(&self.handle, name, flags | OFlags::CLOEXEC, Mode::from_raw_mode(0o666))?.into())
    }

    /// Writes the prefix to `OWNER` and its copy, unless it is there. This must precede the first picture.
    pub fn claim(&mut self) -> io::Result<()> {
        while let Some(&name) = self.outdated_owner_files.last() {
            self.write_file(name, &self.prefix.clone())?;
            self.outdated_owner_files.pop();
        }
        Ok(())
    }

    /// Writes a picture atomically and durably.
    pub fn write(&mut self, name: &SpoolFileName, bytes: &[u8]) -> io::Result<()> {
        self.claim()?;
        self.write_file(&name.to_string(), bytes)
    }

    pub fn space(&self) -> io::Result<DiskSpace> {
        DiskSpace::of(&self.handle)
    }

    /// Writes a file atomically and durably. Unlike `atomic_file::replace_file`, this writes through the open
    /// directory, because its path may lead to another disk by now.
    fn write_file(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.is_synced = false;
        let result = self
            .open_file(TEMPORARY, OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC)
            .and_then(|mut file| {
                file.write_all(bytes)?;
                file.sync_all()?;
                atomic_file::close(file)
            })
            .and_then(|()| Ok(renameat(&self.handle, TEMPORARY, &self.handle, name)?))
            .and_then(|()| self.sync());

        if result.is_err() {
            // A file that the backlog does not know of would be stored a second time after a restart.
            let _one_is_absent = [TEMPORARY, name].map(|name| unlinkat(&self.handle, name, AtFlags::empty()));
        }
        result
    }

    /// Renames a picture's file. The new name is durable only after `sync`.
    pub fn rename(&mut self, from: &SpoolFileName, to: &SpoolFileName) -> io::Result<()> {
        self.is_synced = false;
        Ok(renameat(&self.handle, from.to_string(), &self.handle, to.to_string())?)
    }

    /// Deletes a picture's file, if it exists. This needs no sync: if the file returns after a crash, its key
    /// in the cluster shows that it was stored.
    pub fn remove(&self, name: &SpoolFileName) -> io::Result<()> {
        match unlinkat(&self.handle, name.to_string(), AtFlags::empty()) {
            Err(rustix::io::Errno::NOENT) => Ok(()),
            removed => Ok(removed?),
        }
    }

    /// Makes the names of the files durable.
    pub fn sync(&mut self) -> io::Result<()> {
        if !self.is_synced {
            self.handle.sync_all()?;
            self.is_synced = true;
        }
        Ok(())
    }
}

/// Returns whether a killed process holds the directory's lock. Such a process keeps its locks while one of
/// its threads hangs on a disk.
fn is_locked_by_zombie(DirectoryId(_, inode): DirectoryId) -> bool {
    let is_zombie = |pid: &str| {
        fs::read_to_string(format!("/proc/{pid}/status")).is_ok_and(|status| status.contains("\nState:\tZ"))
    };
    fs::read_to_string("/proc/locks").unwrap_or_default().lines().any(|line| {
        let [_, "FLOCK", _, _, pid, file, ..] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            return false;
        };
        file.ends_with(&format!(":{inode}")) && is_zombie(pid)
    })
}

impl Drop for Directory {
    fn drop(&mut self) {
        // Closing is not enough while a child process that is just starting shares the descriptor.
        let _ends_with_the_process = self.handle.unlock();
    }
}
