//! Stores large values as files that are named by their content.
//!
//! `blobs/ab/ab…` holds the bytes whose BLAKE3 hash is `ab…`; `blobs/tmp/` holds files that are still
//! incomplete. The same content is stored once. `blobs/damaged/` has an empty file for each blob that was found
//! damaged, so that the next start knows of it.
//!
//! Invariants:
//! - a blob that [`Blobs::has`] reports was hashed, synced and renamed, and then its directory was synced; or
//!   it was found at the start in a directory that was synced before `open` returned. And it has not been
//!   found damaged since;
//! - a blob keeps its name until [`Blobs::collect`] finds that it is no longer needed. Writing a blob again
//!   replaces its file, which repairs a damaged one. Until then the damaged file stays, because most of its
//!   bytes may be good, and no other node may have the blob;
//! - a writer syncs every [`SYNC_STEP_BYTES`], so that a long upload neither fills the memory with unwritten
//!   data nor delays the syncs of the log;
//! - a fault while writing affects only that one blob. A full disk is [`Error::NoSpace`] and harms nothing
//!   else;
//! - a directory at a blob's path is a damaged copy, like a file with other bytes.
//!
//! The caller knows which blobs are referenced, and decides when to collect the others (`collection`). What it
//! knows outlasts a restart (`inventory`).

mod collection;
mod inventory;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    fs::{self, File},
    io::{self, Read as _, Write as _},
    num::NonZeroU64,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    str::FromStr,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

#[cfg(feature = "planted")]
use std::sync::atomic::AtomicBool;

pub use collection::Hold;
use collection::Keeping;
pub use inventory::Released;

use crate::{Error, codec, durable};

/// The BLAKE3 hash of a blob's content, which is its only name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BlobHash(pub [u8; 32]);

/// The store. Cheap to clone; all clones share one store.
#[derive(Clone, Debug)]
pub struct Blobs(Arc<Store>);

/// A blob being written. If the writer is dropped before it has finished, an upload is deleted, but a pull is
/// kept and can be resumed.
#[derive(Debug)]
pub struct BlobWriter {
    store: Arc<Store>,
    file: File,
    temp: PathBuf,
    /// Only for a pull: the claim on the hash that the content must have.
    claim: Option<PullClaim>,
    hasher: blake3::Hasher,
    len: u64,
    unsynced: u64,
    state: WriterState,
}

/// A complete blob, open for reading. It stays readable even if the blob is removed or replaced.
#[derive(Debug)]
pub struct BlobReader {
    path: PathBuf,
    file: File,
    len: u64,
}

/// A long blob is synced in steps of this size while it is written.
pub const SYNC_STEP_BYTES: u64 = 4 << 20;
const READ_BUFFER_BYTES: usize = 256 << 10;

#[derive(Debug)]
struct Store {
    dir: PathBuf,
    next_upload: AtomicU64,
    written_bytes: AtomicU64,
    /// Held while a directory is created and synced, so that a writer that finds the directory can rely on
    /// its name.
    making_dirs: Mutex<()>,
    /// Blobs whose file exists but must not be relied on: renamed but not yet known to be durable, or found
    /// damaged.
    doubted: Mutex<BTreeSet<BlobHash>>,
    /// The blobs that must not be collected. Locked while references are looked up and a file is removed, but
    /// never during a sync.
    keeping: Mutex<Keeping>,
    /// Blobs that somebody holds, with the number of holders. Never locked during work on the disk, because
    /// asynchronous tasks wait for it.
    held: Mutex<BTreeMap<BlobHash, u32>>,
    /// The hashes being pulled, because two writers must not append to one file.
    pulls: Mutex<BTreeSet<BlobHash>>,
    #[cfg(feature = "planted")]
    no_directory_sync: AtomicBool,
}

/// The exclusive right to write the partial file of one hash.
#[derive(Debug)]
struct PullClaim {
    store: Arc<Store>,
    hash: BlobHash,
}

#[derive(Debug, PartialEq, Eq)]
enum WriterState {
    Open,
    /// A write or sync failed, or the content is not what it should be.
    Failed,
    Finished,
}

const TEMP: &str = "tmp";
const PULL_PREFIX: &str = "pull-";
const DAMAGED: &str = "damaged";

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
        for prefix in prefixes_in(dir)? {
            durable::sync_dir(&dir.join(prefix))?;
        }
        durable::sync_dir(dir)?;
        let store = Store {
            dir: dir.into(),
            next_upload: AtomicU64::new(0),
            written_bytes: AtomicU64::new(0),
            making_dirs: Mutex::default(),
            doubted: Mutex::default(),
            keeping: Mutex::default(),
            held: Mutex::default(),
            pulls: Mutex::default(),
            #[cfg(feature = "planted")]
            no_directory_sync: AtomicBool::new(false),
        };
        store.recall_damaged()?;
        Ok(Blobs(Arc::new(store)))
    }

    /// The planted fault: from now on a blob's new name is not synced, but [`has`](Blobs::has) reports the
    /// blob all the same.
    #[cfg(feature = "planted")]
    pub fn leave_out_directory_sync(&self) {
        self.0.no_directory_sync.store(true, Ordering::Relaxed);
    }

    /// Starts writing a blob whose hash is not known yet.
    pub fn create(&self) -> Result<BlobWriter, Error> {
        let number = self.0.next_upload.fetch_add(1, Ordering::Relaxed);
        let temp = self.0.dir.join(TEMP).join(format!("upload-{number}"));
        let file = File::create_new(&temp).map_err(Error::io("cannot create", &temp))?;
        Ok(BlobWriter::new(self.0.clone(), file, temp, None))
    }

    /// Starts or resumes fetching the blob `hash` from elsewhere; continue at the writer's
    /// [`len`](BlobWriter::len). The part already here is hashed again, which takes a while. Returns `None`
    /// while another writer has the blob.
    pub fn pull(&self, hash: &BlobHash) -> Result<Option<BlobWriter>, Error> {
        let Some(claim) = PullClaim::new(&self.0, *hash) else { return Ok(None) };
        let temp = self.0.pull_path(hash);
        let file = File::options()
            .create(true)
            .read(true)
            .append(true)
            .open(&temp)
            .map_err(Error::io("cannot open", &temp))?;
        let mut writer = BlobWriter::new(self.0.clone(), file, temp, Some(claim));
        if len_of(&writer.temp)? != Some(0) {
            writer.take_up()?;
        }
        Ok(Some(writer))
    }

    /// The blobs that [`pull`](Blobs::pull) has started and that are not finished.
    pub fn unfinished_pulls(&self) -> Result<Vec<BlobHash>, Error> {
        let names = names_in(&self.0.dir.join(TEMP))?;
        Ok(names.iter().filter_map(|name| name.strip_prefix(PULL_PREFIX)?.parse().ok()).collect())
    }

    /// How many bytes of an unfinished pull are here.
    pub fn pulled_bytes(&self, hash: &BlobHash) -> Result<u64, Error> {
        Ok(len_of(&self.0.pull_path(hash))?.unwrap_or(0))
    }

    /// Deletes an unfinished pull that is no longer needed. It is no error if there is none. A pull that is
    /// being written is kept.
    pub fn forget_pull(&self, hash: &BlobHash) -> Result<(), Error> {
        match PullClaim::new(&self.0, *hash) {
            Some(_claim) => durable::unlink(&self.0.pull_path(hash)),
            None => Ok(()),
        }
    }

    /// The size in bytes, if the blob is here and durable.
    pub fn has(&self, hash: &BlobHash) -> Result<Option<u64>, Error> {
        match self.0.doubted().contains(hash) {
            true => Ok(None),
            false => self.0.size_of(hash),
        }
    }

    /// Bytes written by all writers since the store was opened, including writers that failed.
    pub fn written_bytes(&self) -> u64 {
        self.0.written_bytes.load(Ordering::Relaxed)
    }

    /// Marks a blob as damaged because the bytes read do not match its hash. From now on it counts as missing
    /// until it is written again. Returns whether it counted as present before. After an error, the next start
    /// does not know of the damage.
    pub fn doubt(&self, hash: &BlobHash) -> Result<bool, Error> {
        if self.0.is_gone(hash) || !self.0.doubted().insert(*hash) {
            return Ok(false);
        }
        let (dir, marker) = (self.0.dir.join(DAMAGED), self.0.marker(hash));
        durable::create_dirs(&dir)?;
        File::create(&marker).map_err(Error::io("cannot create", &marker))?;
        durable::sync_dir(&dir)?;
        Ok(true)
    }

    /// Accepts a doubted blob again if its file can be read after all and matches its hash, because an SD
    /// card may fail only once. Returns `false` if there is no such file.
    pub fn reconsider(&self, hash: &BlobHash) -> Result<bool, Error> {
        let Some(reader) = self.open_blob(hash)? else { return Ok(false) };
        reader.verify(hash)?;
        // The blob may be doubted because its name was never synced.
        reader.file.sync_all().map_err(Error::io("cannot sync", &reader.path))?;
        durable::sync_dir(reader.path.parent().unwrap_or(&self.0.dir))?;
        self.0.trust(hash);
        Ok(true)
    }

    /// Returns `None` if the blob is not here.
    pub fn open_blob(&self, hash: &BlobHash) -> Result<Option<BlobReader>, Error> {
        let path = self.0.path_of(hash);
        match File::open(&path).and_then(|file| Ok((file.metadata()?, file))) {
            Ok((meta, file)) if meta.is_file() => Ok(Some(BlobReader { path, file, len: meta.len() })),
            Ok(_) => Err(codec::corrupt(&path, "blob", "it is no file")),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Error::io("cannot open", &path)(error)),
        }
    }

    /// All complete blobs and their sizes in bytes, in order of hash.
    pub fn list(&self) -> Result<Vec<(BlobHash, u64)>, Error> {
        let mut found = Vec::new();
        for folder in 0..=u8::MAX {
            for hash in self.files_in(folder)? {
                found.extend(self.has(&hash)?.map(|size| (hash, size)));
            }
        }
        found.sort_unstable();
        Ok(found)
    }

    /// The blobs whose hashes begin with the byte `folder` and that have a file, in any order. Damaged ones are
    /// included, because they take up space as well.
    pub fn files_in(&self, folder: u8) -> Result<Vec<BlobHash>, Error> {
        match names_in(&self.0.folder_path(folder)) {
            Ok(names) => Ok(names.iter().filter_map(|name| name.parse().ok()).collect()),
            Err(Error::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }
}

impl BlobWriter {
    fn new(store: Arc<Store>, file: File, temp: PathBuf, claim: Option<PullClaim>) -> BlobWriter {
        BlobWriter {
            store,
            file,
            temp,
            claim,
            hasher: blake3::Hasher::new(),
            len: 0,
            unsynced: 0,
            state: WriterState::Open,
        }
    }

    /// Bytes written so far, including those of earlier attempts.
    pub fn len(&self) -> u64 {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Appends the bytes. After an error the writer can only be dropped.
    pub fn write(&mut self, mut bytes: &[u8]) -> Result<(), Error> {
        assert_eq!(self.state, WriterState::Open, "a blob written after it failed or finished");
        self.state = WriterState::Failed;
        while !bytes.is_empty() {
            let (step, rest) = bytes.split_at(bytes.len().min((SYNC_STEP_BYTES - self.unsynced) as usize));
            self.file.write_all(step).map_err(Error::io("cannot write", &self.temp))?;
            self.hasher.update(step);
            self.len += step.len() as u64;
            self.store.written_bytes.fetch_add(step.len() as u64, Ordering::Relaxed);
            self.unsynced += step.len() as u64;
            if self.unsynced == SYNC_STEP_BYTES {
                self.sync()?;
            }
            bytes = rest;
        }
        self.state = WriterState::Open;
        Ok(())
    }

    /// Makes the blob durable under the hash of the bytes written. A pull fails if this is not the hash that
    /// it was started for. Once this returns, [`Blobs::has`] reports the blob.
    pub fn finish(self) -> Result<(BlobHash, u64), Error> {
        match self.claim.as_ref().map(|claim| claim.hash) {
            Some(expected) => self.finish_as(&expected),
            None => {
                let hash = self.hash();
                self.keep(hash)
            }
        }
    }

    /// Like [`finish`](BlobWriter::finish), but content with any other hash is deleted and reported as
    /// [`Error::Corrupt`].
    pub fn finish_as(mut self, expected: &BlobHash) -> Result<(BlobHash, u64), Error> {
        let hash = self.hash();
        if hash == *expected {
            return self.keep(hash);
        }
        self.state = WriterState::Failed;
        let detail = format!("{} bytes arrived whose hash is {hash}", self.len);
        Err(Error::Corrupt { what: format!("the copy of blob {expected}"), detail })
    }

    fn hash(&self) -> BlobHash {
        BlobHash(self.hasher.finalize().into())
    }

    fn keep(mut self, hash: BlobHash) -> Result<(BlobHash, u64), Error> {
        assert_eq!(self.state, WriterState::Open, "a blob finished after it failed");
        self.sync()?;
        self.store.name(&self.temp, hash, self.len)?;
        self.state = WriterState::Finished;
        Ok((hash, self.len))
    }

    /// After a failed sync the kernel may treat data as written that is only in memory: the next sync
    /// succeeds, and the bytes are still not on the disk. So this file must not be used any more, and
    /// dropping the writer removes it.
    fn sync(&mut self) -> Result<(), Error> {
        let before = std::mem::replace(&mut self.state, WriterState::Failed);
        self.file.sync_data().map_err(Error::io("cannot sync", &self.temp))?;
        self.state = before;
        self.unsynced = 0;
        Ok(())
    }

    /// Hashes what an earlier attempt left in the file.
    fn take_up(&mut self) -> Result<(), Error> {
        // If the file cannot be read, dropping the writer removes it. Otherwise every later attempt would
        // fail at the same point.
        self.state = WriterState::Failed;
        durable::sync_and_evict(&self.file).map_err(Error::io("cannot sync", &self.temp))?;
        let mut buffer = vec![0; READ_BUFFER_BYTES];
        loop {
            let read = self.file.read(&mut buffer).map_err(Error::io("cannot read", &self.temp))?;
            if read == 0 {
                self.state = WriterState::Open;
                return Ok(());
            }
            self.hasher.update(&buffer[..read]);
            self.len += read as u64;
        }
    }
}

impl Drop for BlobWriter {
    fn drop(&mut self) {
        let resumable = self.claim.is_some() && self.state == WriterState::Open;
        if self.state != WriterState::Finished && !resumable {
            // A file that cannot be removed only takes up space until the next start removes it.
            let _ = fs::remove_file(&self.temp);
        }
    }
}

impl BlobReader {
    /// The length in bytes.
    pub fn len(&self) -> u64 {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Fills the buffer with the bytes from `offset` on. Returns fewer bytes only at the end of the blob.
    pub fn read_at(&self, offset: u64, buffer: &mut [u8]) -> Result<usize, Error> {
        let mut filled = 0;
        while filled < buffer.len() {
            match self.file.read_at(&mut buffer[filled..], offset + filled as u64) {
                Ok(0) => break,
                Ok(read) => filled += read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(Error::io("cannot read", &self.path)(error)),
            }
        }
        Ok(filled)
    }

    /// Drops these bytes from the page cache (`length` 0: all from `offset` on), so that they are read from the
    /// disk the next time.
    pub fn leave_cache(&self, offset: u64, length: u64) {
        // A file system that does not use the page cache may refuse this.
        let _ =
            rustix::fs::fadvise(&self.file, offset, NonZeroU64::new(length), rustix::fs::Advice::DontNeed);
    }

    /// Reads the whole blob and returns an error if its hash is not `hash`.
    pub fn verify(&self, hash: &BlobHash) -> Result<(), Error> {
        let mut hasher = blake3::Hasher::new();
        let mut buffer = vec![0; READ_BUFFER_BYTES];
        let mut offset = 0;
        loop {
            let read = self.read_at(offset, &mut buffer)?;
            hasher.update(&buffer[..read]);
            offset += read as u64;
            if read < buffer.len() {
                break;
            }
        }
        match BlobHash(hasher.finalize().into()) {
            found if found == *hash => Ok(()),
            found => Err(codec::corrupt(&self.path, "blob", &format!("its hash is {found}"))),
        }
    }
}

impl Store {
    /// Gives a synced file its final name and makes the name durable.
    fn name(self: &Arc<Store>, temp: &Path, hash: BlobHash, len: u64) -> Result<(), Error> {
        let path = self.path_of(&hash);
        let dir = path.parent().unwrap_or(&self.dir);
        let _hold = Hold::new(self, hash);
        // A removal that began before has ended then.
        drop(self.keeping());
        {
            let _alone = self.making_dirs.lock().unwrap_or_else(PoisonError::into_inner);
            durable::create_dirs(dir)?;
        }
        // The new file always replaces an existing one, because that one may be damaged. If the existing file
        // has the right length, its name stays durable meanwhile: after a power cut it refers to one of the
        // two files.
        if self.size_of(&hash)? != Some(len) {
            self.doubted().insert(hash);
        }
        if path.is_dir() {
            // A file cannot replace a directory.
            remove(&path).map_err(Error::io("cannot remove", &path))?;
        }
        fs::rename(temp, &path).map_err(Error::io("cannot rename", temp))?;
        self.sync_names(dir)?;
        // If the sync failed, `has` does not report the blob until a start has synced its name.
        self.trust(&hash);
        Ok(())
    }

    /// The blob's file is intact, or gone.
    fn trust(&self, hash: &BlobHash) {
        self.doubted().remove(hash);
        // If this fails, the blob counts as damaged after the next start, and is fetched once more.
        let _ = fs::remove_file(self.marker(hash));
    }

    /// Doubts the blobs that an earlier process found damaged.
    fn recall_damaged(&self) -> Result<(), Error> {
        let dir = self.dir.join(DAMAGED);
        if !dir.is_dir() {
            return Ok(());
        }
        for hash in names_in(&dir)?.iter().filter_map(|name| name.parse().ok()) {
            match self.is_gone(&hash) {
                true => self.trust(&hash),
                false => drop(self.doubted().insert(hash)),
            }
        }
        Ok(())
    }

    /// The empty file that marks a blob as damaged.
    fn marker(&self, hash: &BlobHash) -> PathBuf {
        self.dir.join(DAMAGED).join(hash.to_string())
    }

    fn sync_names(&self, dir: &Path) -> Result<(), Error> {
        #[cfg(feature = "planted")]
        if self.no_directory_sync.load(Ordering::Relaxed) {
            return Ok(());
        }
        durable::sync_dir(dir)
    }

    fn size_of(&self, hash: &BlobHash) -> Result<Option<u64>, Error> {
        len_of(&self.path_of(hash))
    }

    /// Whether nothing is left of the blob, not even a damaged copy.
    fn is_gone(&self, hash: &BlobHash) -> bool {
        matches!(self.path_of(hash).try_exists(), Ok(false))
    }

    fn path_of(&self, hash: &BlobHash) -> PathBuf {
        let name = hash.to_string();
        self.dir.join(&name[..2]).join(name)
    }

    fn folder_path(&self, folder: u8) -> PathBuf {
        self.dir.join(format!("{folder:02x}"))
    }

    fn pull_path(&self, hash: &BlobHash) -> PathBuf {
        self.dir.join(TEMP).join(format!("{PULL_PREFIX}{hash}"))
    }

    fn doubted(&self) -> MutexGuard<'_, BTreeSet<BlobHash>> {
        self.doubted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn pulls(&self) -> MutexGuard<'_, BTreeSet<BlobHash>> {
        self.pulls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PullClaim {
    fn new(store: &Arc<Store>, hash: BlobHash) -> Option<PullClaim> {
        store.pulls().insert(hash).then(|| PullClaim { store: store.clone(), hash })
    }
}

impl Drop for PullClaim {
    fn drop(&mut self) {
        self.store.pulls().remove(&self.hash);
    }
}

/// The directories that hold complete blobs.
fn prefixes_in(dir: &Path) -> Result<Vec<String>, Error> {
    let mut names = names_in(dir)?;
    names.retain(|name| name.len() == 2);
    Ok(names)
}

/// The length in bytes; `None` if there is no such file.
fn len_of(path: &Path) -> Result<Option<u64>, Error> {
    match fs::metadata(path) {
        Ok(meta) => Ok(meta.is_file().then_some(meta.len())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::io("cannot look at", path)(error)),
    }
}

/// Removes a file, or the directory that has its name.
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

impl fmt::Display for BlobHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Debug for BlobHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The text is not 64 lower-case hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a blob's hash is written as 64 hexadecimal digits")]
pub struct NotAHash;

impl FromStr for BlobHash {
    type Err = NotAHash;

    fn from_str(text: &str) -> Result<BlobHash, NotAHash> {
        // A hash is a file name, so it has only one spelling.
        if text.bytes().any(|byte| byte.is_ascii_uppercase()) {
            return Err(NotAHash);
        }
        hex::FromHex::from_hex(text).map(BlobHash).map_err(|_| NotAHash)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Scratch, copy_as_killed};

    fn content(len: usize) -> Vec<u8> {
        (0..len).map(|i| (i * i / 7) as u8).collect()
    }

    pub(super) fn hash_of(bytes: &[u8]) -> BlobHash {
        BlobHash(blake3::hash(bytes).into())
    }

    pub(super) fn put(blobs: &Blobs, bytes: &[u8]) -> BlobHash {
        let mut writer = blobs.create().unwrap();
        bytes.chunks(100_000).for_each(|chunk| writer.write(chunk).unwrap());
        writer.finish().unwrap().0
    }

    fn temps(dir: &Path) -> usize {
        names_in(&dir.join(TEMP)).unwrap().len()
    }

    #[test]
    fn a_blob_is_found_by_its_content_and_read_in_parts() {
        let scratch = Scratch::create();
        let bytes = content(9_000_001);
        let blobs = Blobs::open(&scratch).unwrap();
        assert_eq!(blobs.has(&hash_of(&bytes)).unwrap(), None);
        let hash = put(&blobs, &bytes);
        assert_eq!(hash, hash_of(&bytes));
        let again = Blobs::open(&scratch).unwrap();
        assert_eq!(again.has(&hash).unwrap(), Some(9_000_001));
        let reader = again.open_blob(&hash).unwrap().unwrap();
        reader.verify(&hash).unwrap();
        let mut part = vec![0; 1000];
        assert_eq!(reader.read_at(8_999_500, &mut part).unwrap(), 501);
        assert_eq!(part[..501], bytes[8_999_500..]);
        assert_eq!(reader.read_at(9_000_001, &mut part).unwrap(), 0);
        assert_eq!(temps(&scratch), 0);
        assert!(again.open_blob(&BlobHash([0; 32])).unwrap().is_none());
    }

    #[test]
    fn the_same_content_is_stored_once() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let (one, other) = (put(&blobs, &content(1000)), put(&blobs, b""));
        assert_eq!(put(&blobs, &content(1000)), one);
        let mut expected = vec![(one, 1000), (other, 0)];
        expected.sort_unstable();
        assert_eq!(blobs.list().unwrap(), expected);
        assert_eq!(temps(&scratch), 0);
    }

    #[test]
    fn pull_restarts_after_failed_sync() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let hash = hash_of(&content(1000));
        let mut pull = blobs.pull(&hash).unwrap().unwrap();
        pull.write(&content(1000)).unwrap();
        // `/dev/null` accepts writes but cannot be synced.
        pull.file = File::options().write(true).open("/dev/null").unwrap();
        assert!(matches!(pull.finish(), Err(Error::Io { what: "cannot sync", .. })));
        assert_eq!(blobs.pulled_bytes(&hash).unwrap(), 0);
        assert_eq!(blobs.pull(&hash).unwrap().unwrap().len(), 0);
    }

    #[test]
    fn a_shortened_blob_is_mended_by_writing_it_again() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let hash = put(&blobs, &content(1000));
        File::options().write(true).open(blobs.0.path_of(&hash)).unwrap().set_len(500).unwrap();
        put(&blobs, &content(1000));
        blobs.open_blob(&hash).unwrap().unwrap().verify(&hash).unwrap();
    }

    #[test]
    fn a_rotten_blob_of_the_right_size_is_mended_by_writing_it_again() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let hash = put(&blobs, &content(1000));
        let rot = || {
            File::options().write(true).open(blobs.0.path_of(&hash)).unwrap().write_all_at(b"!", 500).unwrap()
        };
        let verify = || blobs.open_blob(&hash).unwrap().unwrap().verify(&hash);
        rot();
        put(&blobs, &content(1000));
        verify().unwrap();

        rot();
        assert!(verify().is_err());
        assert!(blobs.doubt(&hash).unwrap());
        assert_eq!(
            (blobs.has(&hash).unwrap(), blobs.list().unwrap()),
            (None, vec![]),
            "nobody may count on it"
        );
        let mut pull = blobs.pull(&hash).unwrap().unwrap();
        pull.write(&content(1000)).unwrap();
        pull.finish().unwrap();
        assert_eq!(blobs.has(&hash).unwrap(), Some(1000));
        verify().unwrap();
        assert_eq!(temps(&scratch), 0);
    }

    #[test]
    fn damage_mark_survives_restart() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let (mended, garbage) = (put(&blobs, &content(1000)), put(&blobs, b"garbage"));
        let doubt = |hash| blobs.doubt(&hash).unwrap();
        assert!(doubt(mended) && doubt(garbage) && !doubt(garbage) && !doubt(hash_of(b"never here")));
        let blobs = Blobs::open(&scratch).unwrap();
        assert_eq!(blobs.list().unwrap(), []);
        let held = (0..=u8::MAX).map(|folder| blobs.files_in(folder).unwrap().len()).sum();
        assert_eq!(2_usize, held, "the bytes stay");

        put(&blobs, &content(1000));
        assert!(blobs.collect(&garbage, 5, || Ok(false)).unwrap());
        put(&blobs, b"garbage");
        let mut intact = vec![(mended, 1000), (garbage, 7)];
        intact.sort_unstable();
        assert_eq!(Blobs::open(&scratch).unwrap().list().unwrap(), intact);
    }

    #[test]
    fn directory_at_blob_path_counts_as_damage() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let (mended, garbage) = (put(&blobs, &content(1000)), put(&blobs, b"garbage"));
        for hash in [mended, garbage] {
            let path = blobs.0.path_of(&hash);
            fs::remove_file(&path).unwrap();
            fs::create_dir(&path).unwrap();
            fs::write(path.join("inside"), "x").unwrap();
            assert_eq!(blobs.has(&hash).unwrap(), None);
            assert!(matches!(blobs.open_blob(&hash), Err(Error::Corrupt { .. })));
            assert!(matches!(blobs.reconsider(&hash), Err(Error::Corrupt { .. })));
            assert!(blobs.doubt(&hash).unwrap(), "it is reported once");
        }
        fs::create_dir(blobs.0.pull_path(&mended)).unwrap();
        let blobs = Blobs::open(&scratch).unwrap();
        assert!(!blobs.doubt(&mended).unwrap(), "the next start knows of it");
        let mut pull = blobs.pull(&mended).unwrap().unwrap();
        pull.write(&content(1000)).unwrap();
        pull.finish().unwrap();
        assert!(blobs.collect(&garbage, 5, || Ok(false)).unwrap());
        assert_eq!(Blobs::open(&scratch).unwrap().list().unwrap(), [(mended, 1000)]);
        blobs.open_blob(&mended).unwrap().unwrap().verify(&mended).unwrap();
    }

    #[test]
    fn an_upload_given_up_leaves_nothing() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let mut writer = blobs.create().unwrap();
        writer.write(b"half of it").unwrap();
        assert_eq!(temps(&scratch), 1);
        drop(writer);
        assert_eq!(temps(&scratch), 0);
        assert_eq!(blobs.list().unwrap(), []);
    }

    #[test]
    fn a_kill_leaves_finished_blobs_and_half_a_pull() {
        let scratch = Scratch::create();
        let (live, killed) = (scratch.join("live"), scratch.join("killed"));
        let blobs = Blobs::open(&live).unwrap();
        let intact = put(&blobs, b"intact");
        let (mut upload, mut pull) =
            (blobs.create().unwrap(), blobs.pull(&hash_of(b"pulled")).unwrap().unwrap());
        upload.write(b"upl").unwrap();
        pull.write(b"pul").unwrap();
        copy_as_killed(&live, &killed);
        let blobs = Blobs::open(&killed).unwrap();
        assert_eq!(blobs.list().unwrap(), [(intact, 6)]);
        assert_eq!(blobs.unfinished_pulls().unwrap(), [hash_of(b"pulled")]);
        assert_eq!(temps(&killed), 1);
    }

    #[test]
    fn a_pull_goes_on_where_it_stopped() {
        let scratch = Scratch::create();
        let bytes = content(5_000_000);
        let hash = hash_of(&bytes);
        let blobs = Blobs::open(&scratch).unwrap();
        let mut pull = blobs.pull(&hash).unwrap().unwrap();
        assert!(blobs.pull(&hash).unwrap().is_none(), "two would write into one file");
        pull.write(&bytes[..4_500_000]).unwrap();
        drop(pull);
        let blobs = Blobs::open(&scratch).unwrap();
        let mut pull = blobs.pull(&hash).unwrap().unwrap();
        assert_eq!(pull.len(), 4_500_000);
        pull.write(&bytes[4_500_000..]).unwrap();
        assert_eq!(pull.finish().unwrap(), (hash, 5_000_000));
        blobs.open_blob(&hash).unwrap().unwrap().verify(&hash).unwrap();
        assert_eq!(blobs.unfinished_pulls().unwrap(), []);
    }

    #[test]
    fn a_pull_of_other_bytes_starts_over() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let mut pull = blobs.pull(&hash_of(b"good")).unwrap().unwrap();
        pull.write(b"evil").unwrap();
        assert!(matches!(pull.finish(), Err(Error::Corrupt { .. })));
        assert_eq!(blobs.list().unwrap(), []);
        assert_eq!(blobs.pull(&hash_of(b"good")).unwrap().unwrap().len(), 0);
        blobs.forget_pull(&hash_of(b"good")).unwrap();
        assert_eq!(temps(&scratch), 0);
    }

    #[test]
    fn an_upload_promised_under_another_hash_is_refused() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let mut writer = blobs.create().unwrap();
        writer.write(b"truncated").unwrap();
        assert!(matches!(writer.finish_as(&hash_of(b"truncated upload")), Err(Error::Corrupt { .. })));
        assert_eq!((temps(&scratch), blobs.list().unwrap()), (0, vec![]));
    }

    #[test]
    fn rotten_bytes_are_seen_by_verify() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let hash = put(&blobs, &content(300_000));
        let file = File::options().write(true).open(blobs.0.path_of(&hash)).unwrap();
        file.write_all_at(b"!", 290_000).unwrap();
        assert!(matches!(blobs.open_blob(&hash).unwrap().unwrap().verify(&hash), Err(Error::Corrupt { .. })));
    }

    #[test]
    fn a_name_not_yet_durable_is_not_admitted_to() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let hash = put(&blobs, b"x");
        blobs.0.doubted().insert(hash);
        assert_eq!(blobs.has(&hash).unwrap(), None);
        assert_eq!(blobs.list().unwrap(), []);
    }

    #[test]
    fn a_hash_is_written_and_parsed() {
        let hash = hash_of(b"a");
        assert_eq!(hash.to_string().parse(), Ok(hash));
        for bad in ["", "ab", &"A".repeat(64), &"é".repeat(32), &"0".repeat(65)] {
            assert_eq!(bad.parse::<BlobHash>(), Err(NotAHash), "{bad}");
        }
    }
}
