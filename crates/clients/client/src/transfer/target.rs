//! The file that a download replaces or creates.
//!
//! Only the content of an existing file should change. It keeps its mode, its owner, its hard links, and any
//! mount on it. If a new file can have all of that, it replaces the old one atomically. Otherwise the bytes
//! are copied into the old file once they are verified.

use std::fs::{File, Metadata, OpenOptions, Permissions, canonicalize, metadata, read_link};
use std::io::{self, ErrorKind, Seek as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rustix::fs::{
    Access, FallocateFlags, access, fallocate, fgetxattr, flistxattr, fstatvfs, getxattr, listxattr,
};
use rustix::io::Errno;

use crate::transfer::partial_file::{PartialFile, try_set_mtime};
use crate::transfer::permissions::{ATTRIBUTES_BYTES, PERMISSIONS};

/// The most symbolic links that are followed in a row, as in Linux.
const LINKS_MAX: usize = 40;
/// The unit in which the system counts a file's space.
const BLOCK_BYTES: u64 = 512;

/// The destination of a download, which need not exist yet.
pub struct TargetFile {
    /// The path after all symbolic links were followed.
    path: PathBuf,
    /// The file's metadata before the download; `None` if there was no file.
    existing: Option<Metadata>,
}

impl TargetFile {
    /// Resolves `path` to the file that it names. Fails if that file exists and is not writable.
    pub fn find(path: &Path) -> io::Result<TargetFile> {
        let path = resolve_links(path)?;
        let existing = match metadata(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            existing => Some(existing?),
        };
        if existing.is_some() {
            access(&path, Access::WRITE_OK)?;
        }
        Ok(TargetFile { path, existing })
    }

    /// Creates the file in which the bytes wait until they are verified. Returns `None` if that is impossible
    /// but the target exists, so that the bytes can go directly into the target.
    pub fn create_partial(&self) -> io::Result<Option<PartialFile>> {
        match PartialFile::beside(&self.path, self.existing.is_some()) {
            Err(_) if self.existing.is_some() => Ok(PartialFile::unnamed().ok()),
            partial => partial.map(Some),
        }
    }

    /// Opens the target itself, to write to it directly.
    pub fn open(&self) -> io::Result<File> {
        OpenOptions::new().write(true).create(true).truncate(false).open(&self.path)
    }

    /// Tries to give `partial` the owner and mode of the target. Returns whether it can then be renamed over
    /// the target without changing anything but the content.
    pub fn is_replaceable_by(&self, partial: &PartialFile) -> bool {
        if !partial.has_name() {
            return false;
        }
        let Some(old) = &self.existing else { return true };
        let Ok(new) = partial.file.metadata() else { return false };

        let has_same_owner = (new.uid(), new.gid()) == (old.uid(), old.gid());
        let has_same_mode = |new: &Metadata| new.mode() & PERMISSIONS == old.mode() & PERMISSIONS;
        let copy_mode = || partial.file.set_permissions(Permissions::from_mode(old.mode() & PERMISSIONS));
        old.nlink() == 1
            && self.has_attributes_of(&partial.file)
            && (has_same_owner || fchown(&partial.file, Some(old.uid()), Some(old.gid())).is_ok())
            && (has_same_mode(&new) || copy_mode().is_ok())
    }

    /// Whether the target and `partial` have the same extended attributes, which include access control
    /// lists.
    fn has_attributes_of(&self, partial: &File) -> bool {
        let mut old_names = vec![0; ATTRIBUTES_BYTES];
        let mut new_names = vec![0; ATTRIBUTES_BYTES];
        let old_names = listxattr(&self.path, &mut old_names[..])
            .map(|len| old_names[..len].to_vec())
            .unwrap_or_default();
        let new_names =
            flistxattr(partial, &mut new_names[..]).map(|len| new_names[..len].to_vec()).unwrap_or_default();

        let mut old_value = vec![0; ATTRIBUTES_BYTES];
        let mut new_value = vec![0; ATTRIBUTES_BYTES];
        let mut has_same_value = |name: &[u8]| {
            let old = getxattr(&self.path, name, &mut old_value[..]);
            let new = fgetxattr(partial, name, &mut new_value[..]);
            old.is_ok()
                && old == new
                && old_value[..old.unwrap_or_default()] == new_value[..new.unwrap_or_default()]
        };

        old_names == new_names
            && old_names.split(|byte| *byte == 0).filter(|name| !name.is_empty()).all(&mut has_same_value)
    }

    /// Moves the finished bytes into the target: by a rename if possible, or else by a copy. This blocks on
    /// the disk, so that only the end of the process can interrupt it and leave a copy half done.
    pub fn commit(
        &self,
        partial: &mut PartialFile,
        is_replaceable: bool,
        mtime: Option<SystemTime>,
    ) -> io::Result<()> {
        if !is_replaceable {
            return self.overwrite_from(&mut partial.file, mtime);
        }

        match partial.rename(&self.path) {
            Ok(()) => sync_directory(&self.path),
            // Something is mounted there, or the directory does not allow replacing files of other owners.
            Err(_) if self.existing.is_some() => self.overwrite_from(&mut partial.file, mtime),
            Err(error) => Err(error),
        }
    }

    /// Copies the bytes of `partial` into the target in place, and syncs the target.
    fn overwrite_from(&self, partial: &mut File, mtime: Option<SystemTime>) -> io::Result<()> {
        let mut file = self.open()?;
        let size = partial.metadata()?.len();

        // Reserve the space first, to detect a full disk while the old bytes are still intact.
        let old = file.metadata()?;
        let has_space = match fallocate(&file, FallocateFlags::KEEP_SIZE, 0, size) {
            _ if size == 0 => true,
            Ok(()) => true,
            Err(Errno::NOSPC) => {
                // Frees the space that was taken before the disk was full.
                file.set_len(old.len())?;
                false
            }
            // Not every file system can reserve space.
            Err(_) => fstatvfs(&file)
                .is_ok_and(|disk| disk.f_bavail * disk.f_frsize + old.blocks() * BLOCK_BYTES >= size),
        };
        if !has_space {
            return Err(Errno::NOSPC.into());
        }

        partial.rewind()?;
        io::copy(partial, &mut file)?;
        file.set_len(size)?;
        try_set_mtime(&file, mtime);
        file.sync_all()?;
        atomic_file::close(file)
    }
}

/// Follows symbolic links, even if the last one leads to a file that does not exist yet.
fn resolve_links(path: &Path) -> io::Result<PathBuf> {
    let mut path = path.to_path_buf();
    for _ in 0..LINKS_MAX {
        match canonicalize(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            resolved => return resolved,
        }
        let Ok(link_target) = read_link(&path) else { return Ok(path) };
        path = path.parent().unwrap_or(Path::new("")).join(link_target);
    }
    Err(Errno::LOOP.into())
}

/// Makes a new name durable, if the directory can be read and synced.
fn sync_directory(path: &Path) -> io::Result<()> {
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    match File::open(directory).and_then(|directory| directory.sync_all()) {
        Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::InvalidInput) => Ok(()),
        synced => synced,
    }
}
