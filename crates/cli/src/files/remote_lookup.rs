//! Whether the cluster has a local file already.

use std::{fs::File, path::Path};

use client::{Client, Error, Item, hash_of};
use tokio::task::spawn_blocking;
pub use transfer::remote_lookup::{RemoteLookup, has_hash};

use super::walk::LocalFile;

/// Whether the file has the same bytes as the value that is there.
pub async fn has_bytes_of(client: &Client, file: &LocalFile, existing: &Item) -> Result<bool, Error> {
    if file.size != existing.meta.size {
        return Ok(false);
    }
    // The upload will report the error.
    let Some(file_hash) = hash_of_file(&file.path).await else { return Ok(false) };
    has_hash(client, existing, file_hash).await
}

/// `None` if it cannot be read.
pub async fn hash_of_file(path: &Path) -> Option<[u8; 32]> {
    let path = path.to_path_buf();
    let hashed = spawn_blocking(move || File::open(path).and_then(hash_of)).await;
    hashed.expect("reading a file does not panic").ok()
}
