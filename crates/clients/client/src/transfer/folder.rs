//! A folder that the values of many keys are written to. [`Folder::sink`] opens one of its files.
//!
//! Promises:
//! - Nothing is written outside of the folder, whatever the paths are: no link below it is followed, and none
//!   is replaced. A link to the folder itself is followed once, when it is opened.
//! - A file appears under its name only after its bytes were verified, and a close has reported no failed
//!   write. It replaces an existing one, and gets its owner, mode and ACL as far as permitted.
//! - Files are durable after [`Folder::sync`], and not before: syncing each of thousands takes very long on a
//!   slow card. After a power cut in between, a file may be empty or missing, and its hash shows that.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use rustix::fs::{
    AtFlags, CWD, FileType, Mode, OFlags, Stat, fsync, mkdirat, openat, statat, syncfs, unlinkat,
};
use rustix::io::Errno;

use crate::CHUNK_BYTES;
use crate::meta::WallTime;
use crate::random::random;
use crate::transfer::file_name::explain;
use crate::transfer::partial_file::{PartialFile, try_set_mtime};
use crate::transfer::partial_writer::PartialWriter;
use crate::transfer::permissions::{PERMISSIONS, inherit};

const DIRECTORY_FLAGS: OFlags = OFlags::DIRECTORY.union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);

/// An open folder that downloads are written into. The paths of its files are relative to the folder, and
/// cannot lead out of it.
pub struct Folder {
    root: OwnedFd,
    pub(super) path: PathBuf,
    /// Whether a write has failed because the disk is full, or the quota is used up.
    is_full: AtomicBool,
    ignores_case: bool,
}

/// The kind of entry at a path in the folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    Nothing,
    File {
        size: u64,
    },
    Folder,
    /// A link, a device or a pipe.
    Other,
}

/// A file of the folder that is being downloaded. It gets its name on `commit`.
pub(crate) struct FolderFile {
    /// Declared before `directory` so that it is dropped first, because the path of its temporary file leads
    /// through that descriptor.
    pub writer: PartialWriter,
    directory: Arc<OwnedFd>,
    /// The final path, as `/proc/self/fd/DIRECTORY/NAME`.
    name: PathBuf,
    /// When the value was written to the cluster, if that is known.
    written_at: Option<WallTime>,
    folder: Arc<Folder>,
}

impl Folder {
    /// Opens the folder, which is created if it does not exist.
    pub fn open(path: &Path) -> io::Result<Folder> {
        std::fs::create_dir_all(path)?;
        let root = openat(CWD, path, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?;
        let ignores_case = ignores_case(&root);
        Ok(Folder { root, path: path.into(), is_full: AtomicBool::new(false), ignores_case })
    }

    /// Whether names that differ only in case are the same file, as on most memory sticks.
    pub fn ignores_case(&self) -> bool {
        self.ignores_case
    }

    /// Whether a file could not be written because the disk is full.
    pub fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    /// Returns the kind of entry at `path`, without following links.
    pub fn look(&self, path: &Path) -> io::Result<Found> {
        match self.stat(path) {
            Ok(stat) => Ok(match FileType::from_raw_mode(stat.st_mode) {
                FileType::RegularFile => Found::File { size: stat.st_size as u64 },
                FileType::Directory => Found::Folder,
                _ => Found::Other,
            }),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Found::Nothing),
            Err(error) => Err(error),
        }
    }

    /// Returns the BLAKE3 hash of the file at `path`.
    pub fn hash(&self, path: &Path) -> io::Result<[u8; 32]> {
        let directory = self.open_parent(path, false)?;
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        hash_of(File::from(openat(&directory, name_of(path)?, flags, Mode::empty())?))
    }

    /// Creates a subfolder, and any missing parents.
    pub fn make(&self, path: &Path) -> io::Result<()> {
        // The dummy name makes `path` itself a parent.
        self.open_parent(&path.join("-"), true).map(drop)
    }

    /// Makes all files durable.
    pub fn sync(&self) -> io::Result<()> {
        syncfs(&self.root)?;

        // `syncfs` does nothing on ntfs-3g and sends no flush on FAT, so `fsync` follows. Some network file
        // systems reject that call.
        match fsync(&self.root) {
            Ok(()) | Err(Errno::INVAL | Errno::NOTSUP) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Begins the download of a file, and creates any missing parents. Blocks on the disk.
    pub(super) fn create_file(
        self: &Arc<Folder>,
        path: &Path,
        written_at: Option<WallTime>,
    ) -> io::Result<FolderFile> {
        let directory = self.open_parent(path, true).inspect_err(|error| self.record_if_full(error))?;
        // This path leads to the directory that was opened, even if that is renamed or replaced meanwhile.
        let name = Path::new("/proc/self/fd").join(directory.as_raw_fd().to_string()).join(name_of(path)?);

        let exists = statat(&directory, name_of(path)?, AtFlags::SYMLINK_NOFOLLOW).is_ok();
        let partial = PartialFile::beside(&name, exists).inspect_err(|error| self.record_if_full(error))?;
        let writer = PartialWriter::new(partial)?;
        Ok(FolderFile { writer, directory: Arc::new(directory), name, written_at, folder: self.clone() })
    }

    fn stat(&self, path: &Path) -> io::Result<Stat> {
        let directory = self.open_parent(path, false)?;
        Ok(statat(&directory, name_of(path)?, AtFlags::SYMLINK_NOFOLLOW)?)
    }

    /// Opens the directory that holds `path`, one component at a time, so that no link leads out of the
    /// folder.
    fn open_parent(&self, path: &Path, creates_missing: bool) -> io::Result<OwnedFd> {
        let mut directory = self.root.try_clone()?;
        for component in path.parent().unwrap_or(Path::new("")).components() {
            let Component::Normal(name) = component else { return Err(ErrorKind::InvalidInput.into()) };

            let open = || openat(&directory, name, DIRECTORY_FLAGS, Mode::empty());
            let opened = match open() {
                Err(Errno::NOENT) if creates_missing => {
                    match mkdirat(&directory, name, Mode::from(PERMISSIONS)) {
                        Ok(()) | Err(Errno::EXIST) => open(),
                        Err(error) => return Err(explain(Path::new(name), error.into())),
                    }
                }
                opened => opened,
            };

            directory = opened.map_err(|error| match error {
                Errno::NOTDIR | Errno::LOOP => io::Error::new(
                    ErrorKind::NotADirectory,
                    format!("{} is not a folder", Path::new(name).display()),
                ),
                error => error.into(),
            })?;
        }
        Ok(directory)
    }

    pub(crate) fn record_if_full(&self, error: &io::Error) {
        if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) {
            self.is_full.store(true, Ordering::Relaxed);
        }
    }
}

impl FolderFile {
    pub async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.writer.write(bytes).await.inspect_err(|error| self.folder.record_if_full(error))
    }

    /// Gives the file its final name, without syncing it. Only a regular file is replaced, and its permissions
    /// are kept. Without `mtime`, the file gets the time at which its value was written, if that is plausible.
    pub async fn commit(&mut self, mtime: Option<SystemTime>) -> io::Result<()> {
        let written_ms = self.written_at.and_then(|written_at| written_at.plausible_ms());
        let written_at = written_ms.map(|ms| SystemTime::UNIX_EPOCH + Duration::from_millis(ms));

        let directory = self.directory.clone();
        let name = self.name.clone();
        let finish = move |partial| {
            // `name` leads through this descriptor, which must stay open even if the download is dropped.
            let _directory = directory;
            move_into_place(partial, &name, mtime.or(written_at))
        };
        self.writer.close_then(finish).await.inspect_err(|error| self.folder.record_if_full(error))
    }
}

/// Renames a complete file to `name`.
fn move_into_place(mut partial: PartialFile, name: &Path, mtime: Option<SystemTime>) -> io::Result<()> {
    try_set_mtime(&partial.file, mtime);

    match name.symlink_metadata() {
        Ok(old) if old.is_file() => inherit(&partial.file, name, &old)?,
        Ok(old) if old.is_dir() => return Err(ErrorKind::IsADirectory.into()),
        Ok(_) => {
            return Err(io::Error::new(
                ErrorKind::AlreadyExists,
                "there is a link or a device with this name",
            ));
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }

    partial.rename(name)?;
    partial.close()
}

/// Returns the BLAKE3 hash of a file, from its current position to its end.
pub fn hash_of(mut file: File) -> io::Result<[u8; 32]> {
    let mut hasher = blake3::Hasher::new();
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        match file.read(&mut buffer) {
            Ok(0) => return Ok(*hasher.finalize().as_bytes()),
            Ok(len) => drop(hasher.update(&buffer[..len])),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

fn name_of(path: &Path) -> io::Result<&OsStr> {
    path.file_name().ok_or_else(|| ErrorKind::InvalidInput.into())
}

/// Probes with a temporary file whether the directory is case-insensitive. Returns false if that file cannot
/// be created: then nothing will be overwritten either.
fn ignores_case(directory: &OwnedFd) -> bool {
    let name = format!(".rusty-kv-{:08x}-a", random());
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    if openat(directory.as_fd(), &name, flags, Mode::RUSR | Mode::WUSR).is_err() {
        return false;
    }

    let is_found = statat(directory, name.to_uppercase(), AtFlags::SYMLINK_NOFOLLOW).is_ok();
    let _best_effort = unlinkat(directory, &name, AtFlags::empty());
    is_found
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;
    use crate::error::Error;
    use crate::transfer::sink::tests::names;

    async fn write(folder: &Arc<Folder>, path: &str, bytes: &[u8]) -> Result<(), Error> {
        let written = Some(WallTime { ms: 1_000_000_000_000, is_certain: true });
        let mut sink = folder.sink(Path::new(path), written).await?;
        sink.write(bytes).await?;
        sink.commit().await
    }

    #[tokio::test]
    async fn files_appear_in_folders_that_are_made_with_the_time_of_their_value() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        let folder = Arc::new(Folder::open(&dir.join("new/one")).unwrap());
        write(&folder, "2026/12/a.jpg", b"image").await.unwrap();

        let path = dir.join("new/one/2026/12/a.jpg");
        assert_eq!(std::fs::read(&path).unwrap(), b"image");
        let time = std::fs::metadata(&path).unwrap().modified().unwrap();
        assert_eq!(time, SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000_000));
        assert_eq!(names(&dir.join("new/one")), ["2026"], "nothing else is left");

        assert_eq!(folder.look(Path::new("2026/12/a.jpg")).unwrap(), Found::File { size: 5 });
        assert_eq!(folder.look(Path::new("2026/11/a.jpg")).unwrap(), Found::Nothing);
        assert_eq!(folder.look(Path::new("2026")).unwrap(), Found::Folder);
        assert_eq!(folder.hash(Path::new("2026/12/a.jpg")).unwrap(), *blake3::hash(b"image").as_bytes());
        folder.sync().unwrap();
    }

    #[tokio::test]
    async fn an_existing_file_keeps_its_mode() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        std::fs::write(dir.join("a"), "old").unwrap();
        std::fs::set_permissions(dir.join("a"), Permissions::from_mode(0o640)).unwrap();
        write(&Arc::new(Folder::open(dir).unwrap()), "a", b"new").await.unwrap();
        assert_eq!(std::fs::read(dir.join("a")).unwrap(), b"new");
        assert_eq!(std::fs::metadata(dir.join("a")).unwrap().permissions().mode() & PERMISSIONS, 0o640);
    }

    #[tokio::test]
    async fn nothing_leads_out_of_the_folder() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        for name in ["in", "out"] {
            std::fs::create_dir(dir.join(name)).unwrap();
        }
        std::fs::write(dir.join("out/file"), "precious").unwrap();
        std::os::unix::fs::symlink("../out", dir.join("in/folder")).unwrap();
        std::os::unix::fs::symlink("../out/file", dir.join("in/file")).unwrap();

        let folder = Arc::new(Folder::open(&dir.join("in")).unwrap());
        for path in ["folder/file", "file", "../out/file", "folder/../../out/file", "/etc/rusty-kv-test"] {
            write(&folder, path, b"new").await.unwrap_err();
        }

        assert_eq!(std::fs::read(dir.join("out/file")).unwrap(), b"precious");
        assert_eq!(names(&dir.join("out")), ["file"]);
        assert!(dir.join("in/file").is_symlink());
        assert_eq!(folder.look(Path::new("file")).unwrap(), Found::Other);
    }

    #[tokio::test]
    async fn a_full_disk_is_noticed() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        let folder = Folder::open(dir).unwrap();
        folder.record_if_full(&ErrorKind::PermissionDenied.into());
        assert!(!folder.is_full());
        folder.record_if_full(&Errno::NOSPC.into());
        assert!(folder.is_full());
    }
}
