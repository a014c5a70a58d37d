//! The file that a download writes to until all bytes are there and verified.
//!
//! The file lies next to the file that it will become, under a name made from that file's name. It is locked
//! as long as the download runs. The next download of the same file can therefore recognise what a killed
//! download has left behind, and removes only that.
//!
//! Each destination has a few such names, its *slots*, so that several downloads of it can run at once.

use std::fs::{File, OpenOptions, remove_file, rename, symlink_metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rustix::fs::{FlockOperation, OFlags, flock};
use rustix::io::Errno;

use crate::random::random;
use crate::transfer::file_name::explain;

/// The number of slots. Further simultaneous downloads get random names, whose leftovers are not found again.
const SLOTS: u32 = 8;
/// How much of the file's name is used in the name of its partial file. The whole name may be too long to
/// extend.
const NAME_CHARS: usize = 32;
const MODE: u32 = 0o666;
const PRIVATE_MODE: u32 = 0o600;

/// The temporary file of a download. It is removed when dropped, unless it was renamed.
pub struct PartialFile {
    /// Declared before `file`, so that the name is removed while the file is still locked.
    name: TemporaryName,
    pub file: File,
}

/// A path that is removed when dropped; `None` after a rename, and for an unnamed file.
struct TemporaryName(Option<PathBuf>);

impl PartialFile {
    /// Creates a partial file in the directory of `destination`, and removes the leftovers of killed
    /// downloads. With `is_private`, only the file's owner can read it.
    pub fn beside(destination: &Path, is_private: bool) -> io::Result<PartialFile> {
        let mode = if is_private { PRIVATE_MODE } else { MODE };

        // Take the first free slot, but clean up all of them.
        let mut partial = None;
        for slot in 0..SLOTS {
            let path = slot_path(destination, slot)?;
            remove_leftover(&path);
            if partial.is_none() {
                partial = create(path, mode).map_err(|error| explain(destination, error))?;
            }
        }

        if partial.is_none() {
            partial = create(slot_path(destination, random())?, mode)?;
        }
        partial.ok_or_else(|| ErrorKind::AlreadyExists.into())
    }

    /// Creates a file without a name, in `$TMPDIR` or else `/var/tmp`. Its disk space is freed when the
    /// program ends, however it ends.
    pub fn unnamed() -> io::Result<PartialFile> {
        let tmpdir = std::env::var_os("TMPDIR").filter(|dir| !dir.is_empty());
        let dir = tmpdir.map_or("/var/tmp".into(), PathBuf::from);
        let path = dir.join(format!("rusty-kv-{:08x}.part", random()));
        let file =
            OpenOptions::new().read(true).write(true).create_new(true).mode(PRIVATE_MODE).open(&path)?;
        remove_file(&path)?;
        Ok(PartialFile { file, name: TemporaryName(None) })
    }

    pub fn has_name(&self) -> bool {
        self.name.0.is_some()
    }

    /// Gives the file its final name. Fails for an unnamed file.
    pub fn rename(&mut self, to: &Path) -> io::Result<()> {
        rename(self.name.0.as_ref().ok_or(ErrorKind::NotFound)?, to).map_err(|error| explain(to, error))?;
        self.name.0 = None;
        Ok(())
    }

    /// Removes the temporary name, and leaves the file open.
    pub fn remove(&mut self) {
        drop(TemporaryName(self.name.0.take()));
    }

    /// Like dropping the file, but checks the close.
    pub fn close(mut self) -> io::Result<()> {
        self.remove();
        atomic_file::close(self.file)
    }
}

impl Drop for TemporaryName {
    fn drop(&mut self) {
        if let Some(path) = &self.0 {
            let _best_effort = remove_file(path);
        }
    }
}

/// Sets the modification time, if one is given. Errors are ignored: a file system that cannot keep the time
/// is no reason to lose the file.
pub fn try_set_mtime(file: &File, mtime: Option<SystemTime>) {
    let _best_effort = mtime.map(|mtime| file.set_modified(mtime));
}

/// Returns the path of a slot, `.TAG-NAME.part`. The tag is a hash of the full file name and the slot.
fn slot_path(destination: &Path, slot: u32) -> io::Result<PathBuf> {
    let name = destination.file_name().ok_or(ErrorKind::InvalidInput)?;
    let mut hasher = blake3::Hasher::new();
    hasher.update(name.as_encoded_bytes()).update(&slot.to_le_bytes());
    let tag = &hasher.finalize().to_hex()[..8];
    let name: String = name.to_string_lossy().chars().take(NAME_CHARS).collect();
    Ok(destination.with_file_name(format!(".{tag}-{name}.part")))
}

/// Creates and locks a partial file at `path`. Returns `None` if the path is taken.
fn create(path: PathBuf, mode: u32) -> io::Result<Option<PartialFile>> {
    let file = match OpenOptions::new().read(true).write(true).create_new(true).mode(mode).open(&path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => return Ok(None),
        file => file?,
    };

    // Another download that looks for leftovers may have taken this file for one before it was locked. On a
    // file system without locks, a leftover looks like a running download, so nothing is removed there.
    let is_taken = flock(&file, FlockOperation::NonBlockingLockExclusive) == Err(Errno::WOULDBLOCK);
    Ok((!is_taken && is_at(&file, &path)).then(|| PartialFile { file, name: TemporaryName(Some(path)) }))
}

/// Removes the file at `path`, unless a running download holds its lock.
fn remove_leftover(path: &Path) {
    let flags = (OFlags::NOFOLLOW | OFlags::NONBLOCK).bits() as i32;
    let Ok(file) = OpenOptions::new().read(true).write(true).custom_flags(flags).open(path) else { return };
    if flock(&file, FlockOperation::NonBlockingLockExclusive).is_ok() && is_at(&file, path) {
        let _best_effort = remove_file(path);
    }
}

/// Whether `path` is still the name of this file.
fn is_at(file: &File, path: &Path) -> bool {
    let identity = |meta: std::fs::Metadata| (meta.dev(), meta.ino());
    let own = file.metadata().map(identity).ok();
    own.is_some() && own == symlink_metadata(path).map(identity).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transfer::sink::tests::names;

    #[test]
    fn only_stale_parts_are_removed() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        let photo = dir.join("photo");
        let running = PartialFile::beside(&photo, false).unwrap();
        let killed = PartialFile::beside(&photo, false).unwrap();
        // The lock ends with the process, but nothing removes the file.
        let left = killed.name.0.clone().unwrap();
        drop(killed);
        std::fs::write(&left, "half").unwrap();
        assert_eq!(names(dir).len(), 2);

        let next = PartialFile::beside(&photo, false).unwrap();
        assert_eq!(next.file.metadata().unwrap().len(), 0);
        assert!(is_at(&running.file, running.name.0.as_ref().unwrap()), "it still runs");
        assert_eq!(names(dir).len(), 2);
        drop((running, next));
        assert!(names(dir).is_empty());
    }

    #[test]
    fn works_when_all_slots_are_taken() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        let photo = dir.join("photo");
        let parts: Vec<PartialFile> =
            (0..SLOTS + 2).map(|_| PartialFile::beside(&photo, true).unwrap()).collect();
        assert_eq!(names(dir).len(), parts.len());
        assert!(parts.iter().all(|partial| partial.file.metadata().unwrap().mode() & 0o777 == PRIVATE_MODE));
        drop(parts);
    }

    #[test]
    fn symlink_at_part_path_is_not_followed() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        let photo = dir.join("photo");
        let other = dir.join("other");
        std::fs::write(&other, "precious").unwrap();
        std::os::unix::fs::symlink(&other, slot_path(&photo, 0).unwrap()).unwrap();

        let partial = PartialFile::beside(&photo, false).unwrap();
        std::io::Write::write_all(&mut &partial.file, b"new").unwrap();
        assert_eq!(std::fs::read(&other).unwrap(), b"precious");
        drop(partial);
    }
}
