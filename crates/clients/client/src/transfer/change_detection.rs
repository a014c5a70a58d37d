//! Detects changes to a file while it is read.
//!
//! If a file is rewritten while it is read, the bytes read are a state that the file never had. Its size and
//! the time of its last change usually show that, but not always: two changes within one clock tick have the
//! same time, a program that writes through a memory mapping leaves the time as it is until the system has
//! written the pages to the disk, and a copying program may restore the old time. Where this cannot be
//! excluded, the file is read twice, and both readings must agree.
//!
//! A file is *settled* if its timestamps will show every further change, so that one reading is enough.

use std::fs::{Metadata, read_link};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::fd::{AsFd, AsRawFd as _};
use std::os::unix::fs::MetadataExt as _;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use rustix::fs::{AtFlags, StatxFlags, fstatfs, statx};
use tokio::fs::File;
use tokio::io::{AsyncReadExt as _, AsyncSeekExt as _};
use tokio::task::spawn_blocking;

use crate::CHUNK_BYTES;

/// How old a file's last change must be for the file to be settled. Linux writes changed pages to the disk
/// after 30 s and looks for them every 5 s. After that, any further change updates the file's time at once.
const SETTLED_AGE: Duration = Duration::from_secs(60);
/// The magic numbers of tmpfs and ramfs. They never write pages to a disk, so their files never settle.
const IN_MEMORY_FS_TYPES: [u32; 2] = [0x0102_1994, 0x8584_58f6];
/// The magic numbers of procfs, sysfs and configfs, whose files may be shorter than their reported size.
const KERNEL_FS_TYPES: [u32; 3] = [0x9fa0, 0x6265_6572, 0x6265_6570];

/// An open file that can tell whether it changed while it was read.
pub struct MonitoredFile {
    pub file: File,
    /// The file's attributes when monitoring began.
    before: FileStamp,
    /// Whether the file's times will show every change.
    is_settled: bool,
    /// The hash from a separate reading of the whole file; `None` if none was needed so far.
    hash: Option<blake3::Hash>,
}

/// The attributes that change when the file does.
#[derive(Clone, Copy, PartialEq, Eq)]
struct FileStamp {
    size: u64,
    /// When the content changed, in seconds and nanoseconds.
    mtime: (i64, i64),
    /// When the content, the name or the permissions changed.
    ctime: (i64, i64),
}

impl MonitoredFile {
    pub async fn new(file: File) -> io::Result<MonitoredFile> {
        let file = file.into_std().await;
        let inspect = move || {
            let meta = uncached_metadata(&file)?;
            let is_settled = is_settled(&file, &meta)?;
            Ok(MonitoredFile { file: file.into(), before: FileStamp::of(&meta), is_settled, hash: None })
        };
        spawn_blocking(inspect).await?
    }

    /// The size that the file system reported when monitoring began.
    pub fn size(&self) -> u64 {
        self.before.size
    }

    /// Hashes the file in advance unless it is settled, so that the next reading can be compared with this
    /// one. Returns false if its size or modification time has changed already.
    pub async fn settle(&mut self) -> io::Result<bool> {
        if !self.is_settled {
            self.hash = Some(self.hash_content().await?);
        }
        Ok(self.before.has_content_of(&self.stamp().await?))
    }

    /// Returns whether bytes with this hash were the file's complete content at some point. If the timestamps
    /// cannot prove that, compares with a separate reading.
    pub async fn is_consistent(&mut self, hash: &blake3::Hash) -> io::Result<bool> {
        let now = self.stamp().await?;
        if !self.before.has_content_of(&now) {
            return Ok(false);
        }

        // A new ctime alone may be a harmless rename, or a write that restored the old mtime.
        if self.hash.is_none() && (!self.is_settled || now.ctime != self.before.ctime) {
            self.hash = Some(self.hash_content().await?);
        }
        Ok(self.hash.is_none_or(|known| known == *hash))
    }

    /// Returns whether the system generates the content on each read, as in /proc and /sys, or on a phone that
    /// reports a size of 0. Such a file yields another number of bytes than its size, although nobody has
    /// written to it.
    pub async fn is_generated(&self, bytes_read: u64) -> io::Result<bool> {
        // sshfs turns a bad sector into an early end of the file.
        if bytes_read < self.before.size {
            let file = self.file.as_fd().try_clone_to_owned()?.into();
            if !spawn_blocking(move || is_kernel_file(&file)).await? {
                return Ok(false);
            }
        }

        let now = self.stamp().await?;
        let is_untouched = now == self.before || now.size == 0 && self.before.size == 0;
        Ok(bytes_read != self.before.size && is_untouched)
    }

    pub async fn has_new_mtime(&self) -> io::Result<bool> {
        Ok(self.stamp().await?.mtime != self.before.mtime)
    }

    async fn stamp(&self) -> io::Result<FileStamp> {
        self.file.metadata().await.map(|meta| FileStamp::of(&meta))
    }

    /// Hashes the file up to its original size, and rewinds it.
    async fn hash_content(&mut self) -> io::Result<blake3::Hash> {
        self.file.seek(SeekFrom::Start(0)).await?;
        let mut hasher = blake3::Hasher::new();
        let mut chunk = Vec::with_capacity(CHUNK_BYTES);
        let mut rest = (&mut self.file).take(self.before.size);
        while rest.read_buf(&mut chunk).await? > 0 {
            hasher.update(&chunk);
            chunk.clear();
        }
        self.file.seek(SeekFrom::Start(0)).await?;
        Ok(hasher.finalize())
    }
}

/// Reads a whole file into memory, and returns its bytes and their hash. Returns `None` if the file changed
/// meanwhile, or if the number of bytes differs from its reported size.
pub fn read_stable(file: &mut std::fs::File) -> io::Result<Option<(Bytes, blake3::Hash)>> {
    let meta = uncached_metadata(file)?;
    let before = FileStamp::of(&meta);
    let is_settled = is_settled(&*file, &meta)?;

    let bytes = read_at_most(file, before.size)?;
    let hash = blake3::hash(&bytes);

    let now = FileStamp::of(&file.metadata()?);
    let mut is_consistent = bytes.len() as u64 == before.size && before.has_content_of(&now);
    if is_consistent && (!is_settled || now.ctime != before.ctime) {
        file.rewind()?;
        let is_same = read_at_most(file, before.size)? == bytes;
        is_consistent = is_same && before.has_content_of(&FileStamp::of(&file.metadata()?));
    }

    Ok(is_consistent.then(|| (bytes.into(), hash)))
}

/// Reads at most `size + 1` bytes. The extra byte reveals a file that is longer than expected.
fn read_at_most(file: &mut std::fs::File, size: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(size as usize + 1);
    file.take(size + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Returns the attributes that the file system itself reports. After a read that has ended early, FUSE caches
/// that position as the size, so the next reading would look complete.
fn uncached_metadata(file: &std::fs::File) -> io::Result<Metadata> {
    let _best_effort = statx(file, "", AtFlags::EMPTY_PATH | AtFlags::STATX_FORCE_SYNC, StatxFlags::SIZE);
    file.metadata()
}

/// Whether the file belongs to /proc or /sys. In a container, these may be mounted elsewhere, or have files of
/// another file system mounted into them.
fn is_kernel_file(file: &std::fs::File) -> bool {
    let path = read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).unwrap_or_default();
    path.starts_with("/proc")
        || path.starts_with("/sys")
        || fstatfs(file).is_ok_and(|system| KERNEL_FS_TYPES.contains(&(system.f_type as u32)))
}

/// Whether the file's times will show every change from now on.
fn is_settled(file: impl AsFd, meta: &Metadata) -> io::Result<bool> {
    // A time in the future comes from another clock.
    let age = SystemTime::now().duration_since(meta.modified()?).unwrap_or_default();
    let is_in_memory =
        || fstatfs(file).is_ok_and(|system| IN_MEMORY_FS_TYPES.contains(&(system.f_type as u32)));
    Ok(age > SETTLED_AGE && !is_in_memory())
}

impl FileStamp {
    fn of(meta: &Metadata) -> FileStamp {
        FileStamp {
            size: meta.len(),
            mtime: (meta.mtime(), meta.mtime_nsec()),
            ctime: (meta.ctime(), meta.ctime_nsec()),
        }
    }

    /// Whether both stamps indicate the same content. Ignores `ctime`, because an open file that is renamed,
    /// or replaced by another, keeps its content.
    fn has_content_of(&self, other: &FileStamp) -> bool {
        (self.size, self.mtime) == (other.size, other.mtime)
    }
}
