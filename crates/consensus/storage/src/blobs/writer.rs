//! Writes blobs: uploads, whose hash is not known yet, and pulls from other nodes, which can be resumed.
//!
//! Every blob becomes durable in the same steps: its file is synced, it is renamed, and its folder is synced.
//! A batch takes each step for all its blobs before the next, so that they share the commits of the file
//! system's journal.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{Read as _, Write as _},
    path::{Path, PathBuf},
    sync::{Arc, MutexGuard, PoisonError, atomic::Ordering},
};

use super::{
    BlobDirectory, BlobHash, BlobHasher, BlobHold, Blobs, PULL_PREFIX, READ_BUFFER_BYTES, TEMP, len_of,
    names_in, remove,
};
use crate::{Error, durable};

/// A long blob is synced in steps of at most this size while it is written.
pub const SYNC_STEP_BYTES: u64 = 4 << 20;
/// The unsynced bytes that the running uploads divide among themselves. A large upload's sync may have to wait for
/// all of them.
const UPLOADS_UNSYNCED_MAX_BYTES: u64 = 32 << 20;
/// From this length on, an upload's syncs take turns with those of the others.
const LARGE_UPLOAD_MIN_BYTES: u64 = 1 << 20;

/// A blob being written. If the writer is dropped before it has finished, an upload is deleted. A pull is
/// kept and can be resumed, unless it has failed.
#[derive(Debug)]
pub struct BlobWriter {
    store: Arc<BlobDirectory>,
    pub(super) file: File,
    temp_path: PathBuf,
    /// A pull's claim on the hash that its content must have; `None` for an upload.
    claim: Option<PullClaim>,
    hasher: BlobHasher,
    len: u64,
    pub(super) unsynced_bytes: u64,
    state: WriterState,
}

/// A complete and verified blob in its temporary file. [`Blobs::commit`] makes it durable and adds it to the
/// store.
#[derive(Debug)]
pub struct StagedBlob {
    writer: BlobWriter,
    hash: BlobHash,
}

/// The exclusive right to write the partial file of one hash.
#[derive(Debug)]
struct PullClaim {
    store: Arc<BlobDirectory>,
    hash: BlobHash,
}

#[derive(Debug, PartialEq, Eq)]
enum WriterState {
    Open,
    /// An I/O operation failed, or the content has the wrong hash. This state is also set during each
    /// operation, so that an early return leaves it in place.
    Failed,
    /// The file has been renamed to its final name.
    Finished,
}

impl Blobs {
    /// Starts writing a blob whose hash is not known yet.
    pub fn create(&self) -> Result<BlobWriter, Error> {
        let number = self.0.next_upload.fetch_add(1, Ordering::Relaxed);
        let temp_path = self.0.dir.join(TEMP).join(format!("upload-{number}"));
        let file = File::create_new(&temp_path).map_err(Error::io("cannot create", &temp_path))?;
        Ok(BlobWriter::new(self.0.clone(), file, temp_path, None))
    }

    /// Starts or resumes fetching the blob `hash` from elsewhere; continue at the writer's
    /// [`len`](BlobWriter::len). The part already here is hashed again, which takes a while. Returns `None`
    /// while another writer has the blob.
    pub fn pull(&self, hash: &BlobHash) -> Result<Option<BlobWriter>, Error> {
        let Some(claim) = PullClaim::new(&self.0, *hash) else { return Ok(None) };

        let temp_path = self.0.pull_path(hash);
        let file = File::options()
            .create(true)
            .read(true)
            .append(true)
            .open(&temp_path)
            .map_err(Error::io("cannot open", &temp_path))?;

        let mut writer = BlobWriter::new(self.0.clone(), file, temp_path, Some(claim));
        if len_of(&writer.temp_path)? != Some(0) {
            writer.hash_existing_bytes()?;
        }
        Ok(Some(writer))
    }

    /// Makes all these blobs durable. After an error, the caller must rely on none of them.
    pub fn commit(&self, mut batch: Vec<StagedBlob>) -> Result<(), Error> {
        for blob in &batch {
            durable::start_writeback(&blob.writer.file);
        }
        self.0.commit(&mut batch)
    }

    /// Whether large uploads arrive faster than this disk takes them.
    pub fn is_saturated(&self) -> bool {
        self.0.sync_queue.waiting() > 0
    }

    /// Lists the blobs that [`pull`](Blobs::pull) has started and that are not finished.
    pub fn unfinished_pulls(&self) -> Result<Vec<BlobHash>, Error> {
        let names = names_in(&self.0.dir.join(TEMP))?;
        Ok(names.iter().filter_map(|name| name.strip_prefix(PULL_PREFIX)?.parse().ok()).collect())
    }

    /// Returns how many bytes of an unfinished pull are here; 0 if there is no such pull.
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
}

impl BlobWriter {
    fn new(
        store: Arc<BlobDirectory>,
        file: File,
        temp_path: PathBuf,
        claim: Option<PullClaim>,
    ) -> BlobWriter {
        if claim.is_none() {
            store.running_uploads.fetch_add(1, Ordering::Relaxed);
        }
        BlobWriter {
            store,
            file,
            temp_path,
            claim,
            hasher: BlobHasher::default(),
            len: 0,
            unsynced_bytes: 0,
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
            // The step shrinks when further uploads begin, so it may be exceeded already.
            let step_bytes = self.sync_step_bytes();
            let room_bytes = step_bytes.saturating_sub(self.unsynced_bytes);
            let (step, rest) = bytes.split_at(bytes.len().min(room_bytes as usize));
            self.file.write_all(step).map_err(Error::io("cannot write", &self.temp_path))?;
            self.hasher.update(step);
            self.len += step.len() as u64;
            self.store.written_bytes.fetch_add(step.len() as u64, Ordering::Relaxed);
            if self.claim.is_none() {
                self.store.uploading_bytes.fetch_add(step.len() as u64, Ordering::Relaxed);
            }
            self.unsynced_bytes += step.len() as u64;

            if self.unsynced_bytes >= step_bytes {
                self.sync()?;
            }
            bytes = rest;
        }

        self.state = WriterState::Open;
        Ok(())
    }

    /// Returns after how many bytes this writer syncs. Each upload syncs its own share, and never waits for
    /// another's sender. Pulls have no share, because their caller limits them.
    fn sync_step_bytes(&self) -> u64 {
        if self.claim.is_some() {
            return SYNC_STEP_BYTES;
        }
        SYNC_STEP_BYTES.min(UPLOADS_UNSYNCED_MAX_BYTES / self.store.running_uploads.load(Ordering::Relaxed))
    }

    /// Makes the blob durable, and returns its hash and length. A pull fails if this is not the hash that it
    /// was started for. Once this succeeds, [`Blobs::has`] reports the blob.
    pub fn finish(self) -> Result<(BlobHash, u64), Error> {
        match self.claim.as_ref().map(|claim| claim.hash) {
            Some(expected) => self.finish_as(&expected),
            None => {
                let hash = self.hasher.hash();
                self.commit_as(hash)
            }
        }
    }

    /// Like [`finish`](BlobWriter::finish), but content with any other hash is deleted and reported as
    /// [`Error::Corrupt`].
    pub fn finish_as(mut self, expected: &BlobHash) -> Result<(BlobHash, u64), Error> {
        self.verify(expected)?;
        self.commit_as(*expected)
    }

    /// Like [`finish_as`](BlobWriter::finish_as), but leaves the syncs to [`Blobs::commit`].
    pub fn stage_as(mut self, expected: &BlobHash) -> Result<StagedBlob, Error> {
        self.verify(expected)?;

        // Reopen the file read-only: ext4 leaves a gap after a file that is open for writing, which costs an
        // SD card a seek for each blob. The new descriptor is opened before the old one is closed, so that
        // its sync reports every failed write.
        self.file = File::open(&self.temp_path).map_err(Error::io("cannot open", &self.temp_path))?;
        Ok(StagedBlob { writer: self, hash: *expected })
    }

    /// Checks the hash of the bytes written. A mismatch fails the writer, so dropping it removes the file.
    fn verify(&mut self, expected: &BlobHash) -> Result<(), Error> {
        let hash = self.hasher.hash();
        if hash == *expected {
            return Ok(());
        }

        self.state = WriterState::Failed;
        let detail = format!("{} bytes arrived whose hash is {hash}", self.len);
        Err(Error::Corrupt { what: format!("the copy of blob {expected}"), detail })
    }

    /// Commits this blob as a batch of one, and returns its hash and length.
    fn commit_as(self, hash: BlobHash) -> Result<(BlobHash, u64), Error> {
        let store = self.store.clone();
        let len = self.len;
        store.commit(&mut [StagedBlob { writer: self, hash }])?;
        Ok((hash, len))
    }

    /// Syncs the file. An error fails the writer, so dropping it removes the file.
    ///
    /// A retry would be unsafe: after a failed sync the kernel may treat data as written that is only in
    /// memory, so the next sync succeeds although the bytes are not on the disk.
    fn sync(&mut self) -> Result<(), Error> {
        let previous_state = std::mem::replace(&mut self.state, WriterState::Failed);
        let queue = &self.store.sync_queue;
        let _turn = match self.claim {
            Some(_) => None,
            None if self.len >= LARGE_UPLOAD_MIN_BYTES => Some(queue.wait_for_turn(self.unsynced_bytes)),
            None => {
                queue.make_way();
                None
            }
        };
        self.file.sync_data().map_err(Error::io("cannot sync", &self.temp_path))?;
        self.state = previous_state;
        self.unsynced_bytes = 0;
        Ok(())
    }

    /// Hashes the bytes that an earlier attempt left in the file, reading them from the disk.
    fn hash_existing_bytes(&mut self) -> Result<(), Error> {
        // If the file cannot be read, dropping the writer removes it. Otherwise every later attempt would
        // fail at the same point.
        self.state = WriterState::Failed;
        durable::sync_and_evict(&self.file).map_err(Error::io("cannot sync", &self.temp_path))?;

        let mut buffer = vec![0; READ_BUFFER_BYTES];
        loop {
            let read = self.file.read(&mut buffer).map_err(Error::io("cannot read", &self.temp_path))?;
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
        if self.claim.is_none() {
            self.store.running_uploads.fetch_sub(1, Ordering::Relaxed);
            self.store.uploading_bytes.fetch_sub(self.len, Ordering::Relaxed);
        }

        let is_resumable = self.claim.is_some() && self.state == WriterState::Open;
        if self.state != WriterState::Finished && !is_resumable {
            // If this fails, the next start removes an upload's file, and a pull's file is hashed again
            // before it is resumed.
            let _ = fs::remove_file(&self.temp_path);
        }
    }
}

impl BlobDirectory {
    /// Makes a batch durable: syncs its files, renames them, and syncs their folders.
    fn commit(self: &Arc<BlobDirectory>, batch: &mut [StagedBlob]) -> Result<(), Error> {
        // Sync in reverse: the last file reaches the disk last, so its sync leaves the others nothing to
        // write.
        for StagedBlob { writer, .. } in batch.iter_mut().rev() {
            assert_eq!(writer.state, WriterState::Open, "a blob finished after it failed");
            writer.sync()?;
        }

        let _holds: Vec<BlobHold> = batch.iter().map(|blob| BlobHold::new(self, blob.hash)).collect();
        // Wait for a removal that began before the holds were taken.
        drop(self.retain_reasons());

        for StagedBlob { writer, hash } in batch.iter_mut() {
            self.rename(&writer.temp_path, *hash, writer.len)?;
            writer.state = WriterState::Finished;
        }

        // If this fails, the new blobs stay marked as unreliable, so `has` does not report them.
        self.sync_names(&batch.iter().map(|blob| blob.hash.0[0]).collect())?;

        for StagedBlob { writer, hash } in batch {
            self.clear_damage(hash);
            // This comes last, so that none of the syncs waits for it.
            self.save_checksums(&writer.hasher.checksums());
        }
        Ok(())
    }

    /// Gives a synced file its final name, which is not durable yet. The blob is therefore marked as
    /// unreliable, unless it replaces a file of the same length.
    fn rename(&self, temp_path: &Path, hash: BlobHash, len: u64) -> Result<(), Error> {
        let path = self.path_of(&hash);
        let folder = self.folder_path(hash.0[0]);
        if !folder.is_dir() {
            let mut has_unsynced_folder = self.has_unsynced_folder();
            *has_unsynced_folder = true;
            durable::create_dir_unsynced(&folder)?;
        }

        // The new file always replaces an existing one, because that one may be damaged. If the existing file
        // has the right length, its name stays durable meanwhile: after a power cut it refers to one of the
        // two files.
        if self.size_of(&hash)? == Some(len) {
            self.duplicate_bytes.fetch_add(len, Ordering::Relaxed);
        } else {
            self.unreliable_blobs().insert(hash);
        }

        if path.is_dir() {
            // A file cannot replace a directory.
            remove(&path).map_err(Error::io("cannot remove", &path))?;
        }
        fs::rename(temp_path, &path).map_err(Error::io("cannot rename", temp_path))
    }

    /// Makes the names in these folders durable, and those of the folders themselves.
    pub(super) fn sync_names(&self, folders: &BTreeSet<u8>) -> Result<(), Error> {
        #[cfg(feature = "planted")]
        if self.no_directory_sync.load(Ordering::Relaxed) {
            return Ok(());
        }

        for folder in folders {
            durable::sync_dir(&self.folder_path(*folder))?;
        }

        let mut has_unsynced_folder = self.has_unsynced_folder();
        if *has_unsynced_folder {
            durable::sync_dir(&self.dir)?;
            *has_unsynced_folder = false;
        }
        Ok(())
    }

    fn has_unsynced_folder(&self) -> MutexGuard<'_, bool> {
        self.has_unsynced_folder.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn pull_path(&self, hash: &BlobHash) -> PathBuf {
        self.dir.join(TEMP).join(format!("{PULL_PREFIX}{hash}"))
    }

    fn pulls(&self) -> MutexGuard<'_, BTreeSet<BlobHash>> {
        self.pulls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PullClaim {
    /// Claims the hash. Returns `None` if it is claimed already.
    fn new(store: &Arc<BlobDirectory>, hash: BlobHash) -> Option<PullClaim> {
        store.pulls().insert(hash).then(|| PullClaim { store: store.clone(), hash })
    }
}

impl Drop for PullClaim {
    fn drop(&mut self) {
        self.store.pulls().remove(&self.hash);
    }
}
