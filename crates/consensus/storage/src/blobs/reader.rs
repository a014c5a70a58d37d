//! Reads and verifies complete blobs.

use std::{fs::File, io, num::NonZeroU64, os::unix::fs::FileExt as _, path::PathBuf};

use super::{BlobHash, Blobs, READ_BUFFER_BYTES};
use crate::{Error, codec};

/// A complete blob, open for reading. It stays readable even if the blob is removed or replaced.
#[derive(Debug)]
pub struct BlobReader {
    pub(super) path: PathBuf,
    pub(super) file: File,
    len: u64,
}

impl Blobs {
    /// Opens a blob for reading, even if it is marked as damaged. Returns `None` if it has no file.
    pub fn open_blob(&self, hash: &BlobHash) -> Result<Option<BlobReader>, Error> {
        let path = self.0.path_of(hash);
        match File::open(&path).and_then(|file| Ok((file.metadata()?, file))) {
            Ok((meta, file)) if meta.is_file() => Ok(Some(BlobReader { path, file, len: meta.len() })),
            Ok(_) => Err(codec::corrupt(&path, "blob", "it is no file")),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Error::io("cannot open", &path)(error)),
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

    /// Fills the buffer with the bytes from `offset` on, and returns their number. That is less than the
    /// buffer's length only at the end of the blob.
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

    /// Drops a range from the page cache, so that it is read from the disk the next time. A `length` of 0
    /// means up to the end of the blob.
    pub fn evict_from_page_cache(&self, offset: u64, length: u64) {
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

        let actual = BlobHash(hasher.finalize().into());
        if actual != *hash {
            return Err(codec::corrupt(&self.path, "blob", &format!("its hash is {actual}")));
        }
        Ok(())
    }
}
