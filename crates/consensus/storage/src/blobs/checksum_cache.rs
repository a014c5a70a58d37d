//! Caches block checksums: those of large blobs in `blobs/checksums/`, and a few of any size in memory.
//!
//! - Nothing is synced, and a write may fail. A checksum file that is torn, damaged or another blob's counts
//!   as missing, which costs one full read of the blob.
//! - A file cannot be out of date, because a blob's content never changes.
//! - The file is removed with its blob. A power cut or an older version may leave it behind, until
//!   [`Blobs::remove_orphaned_checksums`] runs.

use std::{
    collections::VecDeque,
    fs::{self, File},
    io::{self, Read as _},
    path::PathBuf,
    sync::{Arc, MutexGuard, PoisonError},
};

use super::{BlobDirectory, BlobHash, Blobs, BlockChecksums, remove};

/// The size of the largest blob that gets no checksum file, because it is quickly read in full. With this
/// limit, the files add at most 0.1 % to the space that blobs take.
pub const SMALL_BLOB_MAX_BYTES: u64 = 4 << 20;
/// The number of blobs whose checksums may be kept in memory.
const REMEMBERED_MAX_BLOBS: usize = 256;
const CHECKSUMS: &str = "checksums";

impl BlockChecksums {
    /// Returns whether the blob is large enough to get a checksum file.
    pub fn is_worth_saving(&self) -> bool {
        self.blob_bytes > SMALL_BLOB_MAX_BYTES
    }
}

impl Blobs {
    /// Returns the blob's checksums from memory, or else from its checksum file. Returns `None` if they are
    /// not cached, or if `blob_bytes` is not the blob's true length.
    pub fn checksums(&self, hash: &BlobHash, blob_bytes: u64) -> Option<Arc<BlockChecksums>> {
        let is_wanted = |known: &&Arc<BlockChecksums>| known.hash == *hash && known.blob_bytes == blob_bytes;
        let cached = self.0.checksum_cache().iter().find(is_wanted).cloned();
        cached.or_else(|| self.0.load_checksums(hash, blob_bytes).map(Arc::new))
    }

    /// Caches checksums in memory, evicting the oldest if necessary. This serves blobs that have no checksum
    /// file, because they are small or the disk is full.
    pub fn remember_checksums(&self, checksums: Arc<BlockChecksums>) {
        let mut checksum_cache = self.0.checksum_cache();
        checksum_cache.retain(|known| known.hash != checksums.hash);
        checksum_cache.push_front(checksums);
        checksum_cache.truncate(REMEMBERED_MAX_BLOBS);
    }

    /// Writes the checksum file of a large blob, unless it is there already. A failure is only logged.
    pub fn save_checksums(&self, checksums: &BlockChecksums) {
        self.0.save_checksums(checksums);
    }

    /// Removes the checksum files whose blobs no longer exist.
    pub fn remove_orphaned_checksums(&self) {
        for file in fs::read_dir(self.0.dir.join(CHECKSUMS)).into_iter().flatten().map_while(Result::ok) {
            if let Ok(hash) = file.file_name().to_string_lossy().parse()
                && self.0.is_gone(&hash)
            {
                self.0.forget_checksums(&hash);
            }
        }
    }
}

impl BlobDirectory {
    pub(super) fn save_checksums(&self, checksums: &BlockChecksums) {
        let hash = &checksums.hash;
        if !checksums.is_worth_saving()
            || self.load_checksums(hash, checksums.blob_bytes).as_ref() == Some(checksums)
        {
            return;
        }

        let result = self.write_checksums(checksums);
        if let Err(error) = &result {
            log::debug!(blob:% = hash, error:%; "the checksums of a blob cannot be saved");
        }

        // Leave no partial file, and none for a blob that was collected while it was read.
        if result.is_err() || self.is_gone(hash) {
            let _ = remove(&self.checksums_path(hash));
        }
    }

    /// Removes a blob's checksums from memory and from the disk.
    pub(super) fn forget_checksums(&self, hash: &BlobHash) {
        self.checksum_cache().retain(|known| known.hash != *hash);
        // An error is normal, because most blobs have no checksum file.
        let _ = remove(&self.checksums_path(hash));
    }

    fn write_checksums(&self, checksums: &BlockChecksums) -> io::Result<()> {
        fs::create_dir_all(self.dir.join(CHECKSUMS))?;
        fs::write(self.checksums_path(&checksums.hash), checksums.encode())
    }

    /// Reads a blob's checksum file. Returns `None` for a small blob, or if the file is missing or invalid.
    fn load_checksums(&self, hash: &BlobHash, blob_bytes: u64) -> Option<BlockChecksums> {
        if blob_bytes <= SMALL_BLOB_MAX_BYTES {
            return None;
        }

        let file = File::open(self.checksums_path(hash)).ok()?;
        let mut bytes = Vec::new();
        file.take(BlockChecksums::encoded_bytes(blob_bytes) as u64).read_to_end(&mut bytes).ok()?;
        BlockChecksums::decode(*hash, blob_bytes, &bytes)
    }

    fn checksums_path(&self, hash: &BlobHash) -> PathBuf {
        self.dir.join(CHECKSUMS).join(hash.to_string())
    }

    fn checksum_cache(&self) -> MutexGuard<'_, VecDeque<Arc<BlockChecksums>>> {
        self.checksum_cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        BlobHasher,
        blobs::tests::{hash_of, put},
        testing::Scratch,
    };

    const LARGE_BYTES: u64 = SMALL_BLOB_MAX_BYTES + 1;

    fn large(byte: u8) -> Vec<u8> {
        vec![byte; LARGE_BYTES as usize]
    }

    fn checksums_of(bytes: &[u8]) -> Arc<BlockChecksums> {
        let mut hasher = BlobHasher::default();
        hasher.update(bytes);
        Arc::new(hasher.checksums())
    }

    #[test]
    fn only_large_blobs_get_a_file_on_receipt() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        put(&blobs, &large(1)[1..]);
        assert!(!scratch.join(CHECKSUMS).exists());

        let uploaded = put(&blobs, &large(1));
        let pulled = hash_of(&large(2));
        blobs.pull(&pulled).unwrap().unwrap().write(&large(2)[..300_000]).unwrap();
        let mut resumed = blobs.pull(&pulled).unwrap().unwrap();
        resumed.write(&large(2)[300_000..]).unwrap();
        resumed.finish().unwrap();

        let blobs = Blobs::open(&scratch).unwrap();
        assert_eq!(blobs.checksums(&uploaded, LARGE_BYTES), Some(checksums_of(&large(1))));
        assert_eq!(blobs.checksums(&pulled, LARGE_BYTES), Some(checksums_of(&large(2))));
        assert_eq!(blobs.checksums(&pulled, LARGE_BYTES + 1), None);
    }

    #[test]
    fn torn_damaged_and_foreign_files_are_ignored_and_replaced() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let hash = put(&blobs, &large(1));
        let checksums = checksums_of(&large(1));
        let intact = checksums.encode();

        let mut files = vec![checksums_of(&large(2)).encode(), vec![0; intact.len()]];
        for at in 0..intact.len() {
            let mut flipped = intact.clone();
            flipped[at] ^= 1;
            files.extend([flipped, intact[..at].to_vec()]);
        }

        for file in files {
            fs::write(blobs.0.checksums_path(&hash), file).unwrap();
            assert_eq!(blobs.checksums(&hash, LARGE_BYTES), None);
            blobs.save_checksums(&checksums);
            assert_eq!(blobs.checksums(&hash, LARGE_BYTES).as_ref(), Some(&checksums));
        }
    }

    #[test]
    fn upload_succeeds_without_space_for_its_checksums() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let path = blobs.0.checksums_path(&hash_of(&large(1)));
        fs::create_dir(scratch.join(CHECKSUMS)).unwrap();
        std::os::unix::fs::symlink("/dev/full", &path).unwrap();

        let hash = put(&blobs, &large(1));
        assert_eq!(blobs.has(&hash).unwrap(), Some(LARGE_BYTES));
        assert!(!path.exists());
    }

    #[test]
    fn checksums_go_with_their_blob() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let hashes = [1, 2, 3, 4].map(|byte| put(&blobs, &large(byte)));
        let have_files = || hashes.map(|hash| blobs.0.checksums_path(&hash).exists());

        let [collected, damaged, orphaned, _] = hashes;
        blobs.collect(&collected, 1, || Ok(false)).unwrap();
        blobs.mark_damaged(&damaged).unwrap();
        fs::remove_file(blobs.0.path_of(&orphaned)).unwrap();
        assert_eq!(have_files(), [false, false, true, true]);

        blobs.remove_orphaned_checksums();
        // A reader finishes after the collection.
        blobs.save_checksums(&checksums_of(&large(1)));
        assert_eq!(have_files(), [false, false, false, true]);
    }

    #[test]
    fn memory_keeps_the_newest_checksums() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        for number in 0..=REMEMBERED_MAX_BLOBS as u64 {
            blobs.remember_checksums(checksums_of(&number.to_le_bytes()));
        }
        assert!(blobs.checksums(&hash_of(&0_u64.to_le_bytes()), 8).is_none());
        assert!(blobs.checksums(&hash_of(&1_u64.to_le_bytes()), 8).is_some());
    }
}
