//! Replaces a file atomically: a reader sees the old contents or the new ones, and never a part of either.
//!
//! The bytes are written to a temporary file, which is then renamed. That file has its mode from the moment
//! that it exists, so a secret is never readable by others. What survives a power cut depends on the syncs
//! that the caller asks for. A failed sync is reported, and never repeated.
//!
//! Code that writes a file in another way ends with [`close`], where a share may report a failed write.

mod closing;
#[cfg(test)]
mod tests;

use std::{
    fs::{self, File, OpenOptions},
    io::{self, ErrorKind, Write as _},
    os::unix::fs::{OpenOptionsExt as _, fchown},
    path::Path,
};

pub use closing::{close, close_duplicate, write};

/// The mode of a file that only its owner may read.
pub const MODE_PRIVATE: u32 = 0o600;
/// The mode that leaves the permissions to the umask, as `File::create` does.
pub const MODE_DEFAULT: u32 = 0o666;

/// How `replace_file` creates and syncs the new file. There are no defaults, so that every caller decides who
/// may read its file, and what a power cut may do to it.
#[derive(Clone, Copy, Debug)]
pub struct Options<'a> {
    /// The path of the temporary file. It must be on the same file system, and no other writer may use it at
    /// the same time. An existing file there is removed.
    pub temporary: &'a Path,
    /// The new file's permissions, before the umask is applied. The mode of the old file does not matter.
    pub mode: u32,
    /// The new file's owner; `None` leaves the file to the user of this process.
    pub owner: Option<Owner>,
    pub sync_file: FileSync,
    /// Whether the directory is synced after the rename. Otherwise a power cut may bring the old file back.
    pub sync_directory: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Owner {
    pub uid: u32,
    pub gid: u32,
}

/// How the temporary file is synced before it is renamed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileSync {
    /// Not at all, so a power cut may leave an empty or damaged file.
    Skip,
    /// With `fdatasync`.
    Data,
    /// With `fsync`.
    All,
}

/// The step that failed. Only after `SyncDirectory` has the old file been replaced.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot write the temporary file: {0}")]
    Write(io::Error),
    #[error("cannot rename the temporary file: {0}")]
    Rename(io::Error),
    #[error("cannot sync the directory: {0}")]
    SyncDirectory(io::Error),
}

impl From<Error> for io::Error {
    fn from(error: Error) -> io::Error {
        match error {
            Error::Write(cause) | Error::Rename(cause) | Error::SyncDirectory(cause) => cause,
        }
    }
}

/// Creates or replaces the file at `path`. After a failure, it tries to remove the temporary file.
pub fn replace_file(path: &Path, bytes: &[u8], options: Options<'_>) -> Result<(), Error> {
    if let Err(error) = write_and_rename(path, bytes, options) {
        let _best_effort = fs::remove_file(options.temporary);
        return Err(error);
    }

    if options.sync_directory {
        sync_parent(path).map_err(Error::SyncDirectory)?;
    }
    Ok(())
}

/// Makes the creation, renaming or removal of `path` durable.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(parent_of(path))?.sync_all()
}

/// Returns the directory that contains `path`: `.` for a bare file name, and `/` for the root itself.
pub fn parent_of(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new(if path.is_absolute() { "/" } else { "." }),
    }
}

fn write_and_rename(path: &Path, bytes: &[u8], options: Options<'_>) -> Result<(), Error> {
    write_temporary(bytes, options).map_err(Error::Write)?;
    fs::rename(options.temporary, path).map_err(Error::Rename)
}

fn write_temporary(bytes: &[u8], options: Options<'_>) -> io::Result<()> {
    let mut file = create(options.temporary, options.mode)?;
    file.write_all(bytes)?;

    match options.sync_file {
        FileSync::Skip => {}
        FileSync::Data => file.sync_data()?,
        FileSync::All => file.sync_all()?,
    }

    if let Some(Owner { uid, gid }) = options.owner {
        fchown(&file, Some(uid), Some(gid))?;
    }
    close(file)
}

/// Creates a new file with `mode`. A file that a crash has left at `path` is removed instead of reused,
/// because it would keep its own mode and owner.
fn create(path: &Path, mode: u32) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(mode);
    match options.open(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            fs::remove_file(path)?;
            options.open(path)
        }
        opened => opened,
    }
}
