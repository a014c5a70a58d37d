//! Stores large values as files that are named by their content.
//!
//! `blobs/ab/ab…` holds the bytes whose BLAKE3 hash is `ab…`; `blobs/tmp/` holds files that are still
//! incomplete. The same content is stored once. `blobs/damaged/` has an empty file for each blob that was
//! found damaged, so that the next start knows of it. `blobs/checksums/` is a cache for reading parts of
//! large blobs.
//!
//! A *folder* is one of the 256 directories such as `blobs/ab/`, identified by the first byte of its hashes.
//! A blob arrives as an *upload*, whose hash is not known in advance, or as a *pull*: a resumable copy from
//! another node.
//!
//! Invariants:
//! - a blob that [`Blobs::has`] reports was hashed, synced and renamed, and then its directory was synced; or
//!   it was found at the start in a directory that was synced before `open` returned. And it has not been
//!   found damaged since;
//! - a blob keeps its name until [`Blobs::collect`] finds that it is no longer needed. Writing a blob again
//!   replaces its file, which repairs a damaged one. Until then the damaged file stays, because most of its
//!   bytes may be good, and no other node may have the blob;
//! - a writer syncs every [`SYNC_STEP_BYTES`], or sooner beside many others, so that long uploads neither fill
//!   the memory with unwritten data nor delay the syncs of the log;
//! - a fault while writing affects only that one blob, or its batch. A full disk is [`Error::NoSpace`] and
//!   harms nothing else;
//! - a directory at a blob's path is a damaged copy, like a file with other bytes.
//!
//! The caller knows which blobs are referenced, and decides when to collect the others (see `collection`). It
//! can save its lists of garbage and of complete folders for the next start (see `inventory`).

mod checksum_cache;
mod checksums;
mod collection;
mod damage;
mod hash;
mod inventory;
mod reader;
mod sync_queue;
#[cfg(test)]
mod tests;
mod writer;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fs, io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

#[cfg(feature = "planted")]
use std::sync::atomic::AtomicBool;

pub use checksum_cache::SMALL_BLOB_MAX_BYTES;
pub use checksums::{BLOB_BLOCK_BYTES, BlobHasher, BlockChecksums};
pub use collection::BlobHold;
use collection::RetainReasons;
pub use hash::{BlobHash, NotAHash};
pub use inventory::ReleasedBlobs;
pub use reader::BlobReader;
pub use writer::{BlobWriter, SYNC_STEP_BYTES, StagedBlob};

use crate::{Error, durable};

/// A handle to the blob store. Cheap to clone; all clones share one store.
#[derive(Clone, Debug)]
pub struct Blobs(Arc<BlobDirectory>);

const READ_BUFFER_BYTES: usize = 256 << 10;

/// The state that all handles, writers and holds of one store share.
#[derive(Debug)]
struct BlobDirectory {
    dir: PathBuf,
    /// The number in the name of the next upload's temporary file.
    next_upload: AtomicU64,
    /// The number of uploads that have a temporary file.
    running_uploads: AtomicU64,
    sync_queue: sync_queue::SyncQueue,
    /// The total size of those files.
    uploading_bytes: AtomicU64,
    written_bytes: AtomicU64,
    /// The total size of the written blobs that replaced a file of the same length.
    duplicate_bytes: AtomicU64,
    /// Whether a folder was created whose own name may not be durable. Locked while a folder is created, and
    /// while `dir` is synced to make that name durable.
    has_unsynced_folder: Mutex<bool>,
    /// Blobs whose file exists but must not be relied on: renamed but not yet known to be durable, or found
    /// damaged.
    unreliable_blobs: Mutex<BTreeSet<BlobHash>>,
    /// The blobs that must not be collected. Locked while references are looked up and a file is removed, but
    /// never during a sync.
    retain_reasons: Mutex<RetainReasons>,
    /// The number of live `BlobHold`s on each blob. Never locked during disk I/O, because asynchronous tasks
    /// wait for this lock.
    held: Mutex<BTreeMap<BlobHash, u32>>,
    /// The hashes being pulled, because two writers must not append to one file.
    pulls: Mutex<BTreeSet<BlobHash>>,
    /// The block checksums in memory, newest first.
    checksum_cache: Mutex<VecDeque<Arc<BlockChecksums>>>,
    #[cfg(feature = "planted")]
    no_directory_sync: AtomicBool,
}

const TEMP: &str = "tmp";
const PULL_PREFIX: &str = "pull-";

impl Blobs {
    /// Opens the store in `dir` and creates it if missing. Deletes unfinished uploads and keeps unfinished
    /// pulls.
    pub fn open(dir: &Path) -> Result<Blobs, Error> {
        let temp = dir.join(TEMP);
        durable::create_dirs(&temp)?;

        let mut leftovers = names_in(&temp)?;
        leftovers.retain(|name| !name.starts_with(PULL_PREFIX) || temp.join(name).is_dir());
        for path in leftovers.iter().map(|name| temp.join(name)) {
            remove(&path).map_err(Error::io("cannot remove", &path))?;
        }
        if !leftovers.is_empty() {
            log::info!(count = leftovers.len(); "unfinished uploads removed");
        }

        // A killed process may have left names that are not durable yet, and `has` will report those blobs.
        for folder in folder_names_in(dir)? {
            durable::sync_dir(&dir.join(folder))?;
        }
        durable::sync_dir(dir)?;

        let store = BlobDirectory {
            dir: dir.into(),
            next_upload: AtomicU64::new(0),
            running_uploads: AtomicU64::new(0),
            sync_queue: Default::default(),
            uploading_bytes: AtomicU64::new(0),
            written_bytes: AtomicU64::new(0),
            duplicate_bytes: AtomicU64::new(0),
            has_unsynced_folder: Mutex::default(),
            unreliable_blobs: Mutex::default(),
            retain_reasons: Mutex::default(),
            held: Mutex::default(),
            pulls: Mutex::default(),
            checksum_cache: Mutex::default(),
            #[cfg(feature = "planted")]
            no_directory_sync: AtomicBool::new(false),
        };
        store.load_damage_markers()?;
        Ok(Blobs(Arc::new(store)))
    }

    /// Plants a bug for the tests to find: from now on a blob's new name is not synced, but
    /// [`has`](Blobs::has) reports the blob all the same.
    #[cfg(feature = "planted")]
    pub fn leave_out_directory_sync(&self) {
        self.0.no_directory_sync.store(true, Ordering::Relaxed);
    }

    /// Returns the blob's size in bytes, or `None` if it is missing, marked as damaged or not durable yet.
    pub fn has(&self, hash: &BlobHash) -> Result<Option<u64>, Error> {
        if self.0.unreliable_blobs().contains(hash) {
            return Ok(None);
        }

        // Check again after looking at the file: a writer may have renamed it just now, and not synced its
        // name yet.
        let size = self.0.size_of(hash)?;
        if size.is_some() && self.0.unreliable_blobs().contains(hash) {
            return Ok(None);
        }
        Ok(size)
    }

    /// Bytes written by all writers since the store was opened, including writers that failed.
    pub fn written_bytes(&self) -> u64 {
        self.0.written_bytes.load(Ordering::Relaxed)
    }

    /// Returns the size of the uploads' temporary files. Pulls are not included.
    pub fn uploading_bytes(&self) -> u64 {
        self.0.uploading_bytes.load(Ordering::Relaxed)
    }

    /// Like `written_bytes`, but without the blobs that were here already and so take no further space.
    pub fn added_bytes(&self) -> u64 {
        self.written_bytes().saturating_sub(self.0.duplicate_bytes.load(Ordering::Relaxed))
    }

    /// Lists all blobs that `has` reports, with their sizes in bytes, in order of hash.
    pub fn list(&self) -> Result<Vec<(BlobHash, u64)>, Error> {
        let mut blobs = Vec::new();
        for folder in 0..=u8::MAX {
            for hash in self.files_in(folder)? {
                blobs.extend(self.has(&hash)?.map(|size| (hash, size)));
            }
        }
        blobs.sort_unstable();
        Ok(blobs)
    }

    /// Lists the blobs that have a file in this folder, in any order. Damaged ones are included, because they
    /// take up space as well.
    pub fn files_in(&self, folder: u8) -> Result<Vec<BlobHash>, Error> {
        match names_in(&self.0.folder_path(folder)) {
            Ok(names) => Ok(names.iter().filter_map(|name| name.parse().ok()).collect()),
            Err(Error::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }
}

impl BlobDirectory {
    fn size_of(&self, hash: &BlobHash) -> Result<Option<u64>, Error> {
        len_of(&self.path_of(hash))
    }

    /// Whether nothing is left of the blob, not even a damaged copy.
    fn is_gone(&self, hash: &BlobHash) -> bool {
        matches!(self.path_of(hash).try_exists(), Ok(false))
    }

    fn path_of(&self, hash: &BlobHash) -> PathBuf {
        path_in(&self.dir, hash)
    }

    fn folder_path(&self, folder: u8) -> PathBuf {
        self.dir.join(format!("{folder:02x}"))
    }

    fn unreliable_blobs(&self) -> MutexGuard<'_, BTreeSet<BlobHash>> {
        self.unreliable_blobs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Lists the folders in `dir`, which are the entries with two-character names.
fn folder_names_in(dir: &Path) -> Result<Vec<String>, Error> {
    let mut names = names_in(dir)?;
    names.retain(|name| name.len() == 2);
    Ok(names)
}

fn path_in(dir: &Path, hash: &BlobHash) -> PathBuf {
    let name = hash.to_string();
    dir.join(&name[..2]).join(name)
}

/// Returns whether a blob in `dir` is missing, has another size, or is marked as damaged. Reads none of its bytes.
pub(crate) fn is_lost_in(dir: &Path, hash: &BlobHash, size: u64) -> bool {
    len_of(&path_in(dir, hash)).ok().flatten() != Some(size)
        || dir.join(damage::DAMAGED).join(hash.to_string()).exists()
}

/// Returns the file's length in bytes, or `None` if there is no regular file at `path`.
fn len_of(path: &Path) -> Result<Option<u64>, Error> {
    match fs::metadata(path) {
        Ok(meta) => Ok(meta.is_file().then_some(meta.len())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::io("cannot look at", path)(error)),
    }
}

/// Removes the file or the whole directory at `path`.
fn remove(path: &Path) -> io::Result<()> {
    if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }
}

fn names_in(dir: &Path) -> Result<Vec<String>, Error> {
    let items = fs::read_dir(dir).map_err(Error::io("cannot read", dir))?;
    items
        .map(|item| {
            Ok(item.map_err(Error::io("cannot read", dir))?.file_name().to_string_lossy().into_owned())
        })
        .collect()
}
