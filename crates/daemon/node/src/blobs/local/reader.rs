//! Reads a blob's file block by block, and verifies what it reads. Everything here blocks on the disk.
//!
//! With block checksums, a [`VerifyingReader`] returns no wrong byte. Without them it covers the whole blob,
//! and returns the last chunk only if the hash matches.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use replica::state::BlobRef;
use storage::{BLOB_BLOCK_BYTES, BlobHash, BlobHasher, BlobReader, Blobs, BlockChecksums, Error};

const _: () = assert!(BLOB_BLOCK_BYTES <= super::CHUNK_BYTES as u64, "a block is sent as one chunk");

/// An open blob that is not verified yet.
#[derive(Clone)]
pub struct BlobFile {
    reader: Arc<BlobReader>,
    pub hash: BlobHash,
}

/// A range of a blob that is being read.
pub struct VerifyingReader {
    file: BlobFile,
    unread: Range<u64>,
    checksums: Option<Arc<BlockChecksums>>,
    /// Present if the whole blob is compared with its hash.
    hasher: Option<BlobHasher>,
    /// Whether each block is dropped from the page cache after it was read.
    evicts_from_cache: bool,
}

impl BlobFile {
    /// Opens a blob; `None` if it is not on this disk.
    ///
    /// A file that the disk cannot even open is damaged. Other errors, such as too many open files, say
    /// nothing about it.
    pub fn open(blobs: &Blobs, hash: BlobHash) -> Result<Option<BlobFile>, Error> {
        let reader = blobs.open_blob(&hash).map_err(|error| match &error {
            Error::Io { source, .. }
                if matches!(source.raw_os_error(), Some(libc::EIO | libc::EBADMSG | libc::EUCLEAN)) =>
            {
                damaged(hash, error.to_string())
            }
            _ => error,
        })?;
        Ok(reader.map(|reader| BlobFile { reader: Arc::new(reader), hash }))
    }

    pub fn size(&self) -> u64 {
        self.reader.len()
    }

    /// Reads the block that begins at `offset`. An error or a short read counts as damage.
    fn read_block(&self, offset: u64) -> Result<Bytes, Error> {
        let mut block = vec![0; BLOB_BLOCK_BYTES.min(self.size() - offset) as usize];
        match self.reader.read_at(offset, &mut block) {
            Ok(read) if read == block.len() => Ok(block.into()),
            Ok(_) => Err(damaged(self.hash, "it ends too early")),
            Err(error) => Err(damaged(self.hash, error.to_string())),
        }
    }
}

impl VerifyingReader {
    /// Creates a reader of the whole blob, which verifies its hash, and each block if there are `checksums`.
    pub(super) fn whole(file: BlobFile, checksums: Option<Arc<BlockChecksums>>) -> VerifyingReader {
        let unread = 0..file.size();
        VerifyingReader {
            file,
            unread,
            checksums,
            hasher: Some(BlobHasher::default()),
            evicts_from_cache: false,
        }
    }

    /// Creates a reader of the part of `range` within the blob, which verifies each block.
    pub(super) fn range(
        file: BlobFile,
        range: Range<u64>,
        checksums: Arc<BlockChecksums>,
    ) -> VerifyingReader {
        let unread = range.start..range.end.min(file.size());
        VerifyingReader { file, unread, checksums: Some(checksums), hasher: None, evicts_from_cache: false }
    }

    /// Creates a reader of the whole blob that bypasses the page cache. Returns `None` if the blob is not on
    /// this disk.
    pub fn uncached(blobs: &Blobs, blob: BlobRef) -> Result<Option<VerifyingReader>, Error> {
        let Some(file) = BlobFile::open(blobs, BlobHash(blob.hash))? else { return Ok(None) };
        if file.size() != blob.size {
            return Err(damaged(file.hash, format!("it has {} bytes instead of {}", file.size(), blob.size)));
        }
        file.reader.evict_from_page_cache(0, 0);
        Ok(Some(VerifyingReader { evicts_from_cache: true, ..VerifyingReader::whole(file, None) }))
    }

    /// The next chunk; `None` at the end.
    pub(crate) fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let chunk = if self.unread.is_empty() { None } else { Some(self.read_chunk()?) };
        if self.unread.is_empty()
            && self.hasher.as_ref().is_some_and(|hasher| hasher.hash() != self.file.hash)
        {
            return Err(damaged(self.file.hash, "its bytes do not have its hash"));
        }
        Ok(chunk)
    }

    /// Returns the block checksums computed while reading; `None` before the end, or if the reader was given
    /// checksums.
    pub fn new_checksums(&self) -> Option<BlockChecksums> {
        if !self.unread.is_empty() || self.checksums.is_some() {
            return None;
        }
        self.hasher.as_ref().map(BlobHasher::checksums)
    }

    /// Reads and checks the next whole block, and returns the part of it that lies within the range.
    fn read_chunk(&mut self) -> Result<Bytes, Error> {
        let skipped_bytes = self.unread.start % BLOB_BLOCK_BYTES;
        let offset = self.unread.start - skipped_bytes;
        let block = self.file.read_block(offset)?;
        if self.evicts_from_cache {
            self.file.reader.evict_from_page_cache(offset, block.len() as u64);
        }

        if self.checksums.as_ref().is_some_and(|checksums| !checksums.matches(offset, &block)) {
            return Err(damaged(self.file.hash, format!("the block at byte {offset} has a wrong checksum")));
        }
        if let Some(hasher) = &mut self.hasher {
            hasher.update(&block);
        }

        self.unread.start = self.unread.end.min(offset + block.len() as u64);
        Ok(block.slice(skipped_bytes as usize..(self.unread.start - offset) as usize))
    }
}

/// Returns the error for a damaged blob.
pub fn damaged(hash: BlobHash, detail: impl Into<String>) -> Error {
    Error::Corrupt { what: format!("blob {hash}"), detail: detail.into() }
}
