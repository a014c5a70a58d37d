//! Checks whether the cluster already has a local file.

use std::{fs::File, io, path::Path};

use client::{Client, Error, Item, hash_of};
use rustix::fs::{Advice, fadvise};
use tokio::task::spawn_blocking;
pub use transfer::remote_lookup::{RemoteLookup, has_hash};

use super::walk::LocalFile;

/// Returns whether the file has the same bytes as the stored value.
pub async fn has_bytes_of(client: &Client, file: &LocalFile, existing: &Item) -> Result<bool, Error> {
    if file.size != existing.meta.size {
        return Ok(false);
    }
    // An unreadable file counts as different, so that its upload reports the error.
    let Some(file_hash) = hash_of_file(&file.path).await else { return Ok(false) };
    has_hash(client, existing, file_hash).await
}

/// Hashes a file as its medium has it now. The page cache would only repeat the bytes that a faulty card reader
/// delivered for the upload. Fails if the file ends before its size.
pub async fn hash_from_medium(path: &Path) -> io::Result<[u8; 32]> {
    let path = path.to_path_buf();
    let hashing = spawn_blocking(move || {
        let file = File::open(path)?;
        let size = file.metadata()?.len();
        fadvise(&file, 0, None, Advice::DontNeed)?;

        let mut hasher = blake3::Hasher::new();
        let bytes_read = hasher.update_reader(file)?.count();
        if bytes_read < size {
            return Err(io::Error::other(format!("it ends after {bytes_read} of its {size} bytes")));
        }
        Ok(hasher.finalize().into())
    });
    hashing.await.expect("reading a file does not panic")
}

/// Hashes a file on a blocking thread. Returns `None` if the file cannot be read.
pub async fn hash_of_file(path: &Path) -> Option<[u8; 32]> {
    let path = path.to_path_buf();
    let hashed = spawn_blocking(move || File::open(path).and_then(hash_of)).await;
    hashed.expect("reading a file does not panic").ok()
}
