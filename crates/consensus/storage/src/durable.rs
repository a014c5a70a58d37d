//! File operations whose results, including file *names*, survive a power cut.
//!
//! Syncing a file makes its bytes durable, but not its name, which is stored in the directory. So a file is
//! written under a temporary name, synced and renamed, and then its directory is synced. Only after that may
//! anything refer to it.

use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::DirBuilderExt as _,
    path::Path,
};

use atomic_file::{FileSync, MODE_DEFAULT, Options, parent_of};

use crate::Error;

/// Only the user that runs the node may read its data directory.
const DIR_MODE: u32 = 0o700;
const PRIVATE_FILE_MODE: u32 = 0o600;

/// Makes the file names in `dir` durable. A failure is never [`Error::NoSpace`]: it leaves unknown which
/// names are durable, and freeing space does not change that.
pub fn sync_dir(dir: &Path) -> Result<(), Error> {
    let synced = File::open(dir).and_then(|dir| dir.sync_all());
    synced.map_err(|source| dir_not_synced(dir, source))
}

fn dir_not_synced(dir: &Path, source: io::Error) -> Error {
    Error::Io { what: "cannot sync", path: dir.into(), source }
}

/// Makes the bytes that an earlier process wrote to this file durable, and drops them from the page cache, so
/// that later reads come from the disk. After a failed sync, Linux marks the pages as clean and keeps them:
/// the next process would otherwise read, and acknowledge, data that is not on the disk.
pub(crate) fn sync_and_evict(file: &File) -> io::Result<()> {
    file.sync_data()?;
    // A file system that does not use the page cache may refuse this.
    let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
    Ok(())
}

/// Asks the kernel to start writing this file, without waiting for it. That makes nothing durable.
pub(crate) fn start_writeback(file: &File) {
    // Linux starts writing the dirty pages that it is advised to drop.
    let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
}

/// Creates `dir` and its missing parents, and makes their names durable. Does nothing if `dir` exists.
pub fn create_dirs(dir: &Path) -> Result<(), Error> {
    if dir.is_dir() {
        return Ok(());
    }

    let parent = parent_of(dir);
    create_dirs(parent)?;
    create_dir_unsynced(dir)?;
    sync_dir(parent)
}

/// Creates `dir` if it is missing. The caller syncs its parent.
pub(crate) fn create_dir_unsynced(dir: &Path) -> Result<(), Error> {
    match DirBuilder::new().mode(DIR_MODE).create(dir) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && dir.is_dir() => Ok(()),
        result => result.map_err(Error::io("cannot create", dir)),
    }
}

/// Writes a file with these bytes to `path`, replacing any other. After a crash, either the old file or the
/// new one is there, complete.
pub fn replace_file(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    replace_file_with_mode(path, bytes, MODE_DEFAULT)
}

/// Like [`replace_file`], for a file that only its owner may read.
pub(crate) fn replace_private_file(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    replace_file_with_mode(path, bytes, PRIVATE_FILE_MODE)
}

fn replace_file_with_mode(path: &Path, bytes: &[u8], mode: u32) -> Result<(), Error> {
    let temporary = path.with_extension("new");
    let options =
        Options { temporary: &temporary, mode, owner: None, sync_file: FileSync::Data, sync_directory: true };

    atomic_file::replace_file(path, bytes, options).map_err(|error| match error {
        atomic_file::Error::Write(source) => Error::io("cannot write", &temporary)(source),
        atomic_file::Error::Rename(source) => Error::io("cannot rename", &temporary)(source),
        atomic_file::Error::SyncDirectory(source) => dir_not_synced(parent_of(path), source),
    })
}

/// Moves a synced file or directory to its final name within the same directory, and makes the name durable.
pub(crate) fn rename(from: &Path, to: &Path) -> Result<(), Error> {
    fs::rename(from, to).map_err(Error::io("cannot rename", from))?;
    sync_dir(parent_of(to))
}

/// Removes a file durably. A missing file is not an error.
pub(crate) fn unlink(path: &Path) -> Result<(), Error> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.map_err(Error::io("cannot remove", path)).and_then(|()| sync_dir(parent_of(path))),
    }
}
