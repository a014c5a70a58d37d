//! Collects the files that backups refer to, in a fixed amount of memory however many blobs there are.
//!
//! Blobs are in a Bloom filter, so a needed one is never missed, but an unneeded one may be taken for needed:
//! one in 6,000 at a million blobs. Each filter has a random seed, so a later run deletes it.

use std::collections::HashSet;

use crate::{
    blob_filter::BlobFilter,
    manifest::Manifest,
    record::{hash_of, records_of},
    repository::{FileKind, Repository},
};

#[derive(Clone, Default)]
pub struct ReferencedFiles {
    /// The key files. An exact set is affordable, because each file holds about 128 keys.
    pub keys: HashSet<blake3::Hash>,
    pub blobs: BlobFilter,
}

impl ReferencedFiles {
    /// Returns whether a file is needed. Rarely, this is also true for a blob that is not.
    pub fn has(&self, kind: FileKind, hash: &blake3::Hash) -> bool {
        match kind {
            FileKind::Blob => self.blobs.may_contain(hash),
            FileKind::Keys => self.keys.contains(hash),
        }
    }

    /// Adds a backup's key files and their blobs. Returns false, leaving the set incomplete, if a key file is
    /// missing or damaged. Key files that are already in the set are not read again.
    pub fn add(&mut self, repository: &Repository, manifest: &Manifest) -> bool {
        for file in &manifest.files {
            let Ok(hash) = blake3::Hash::from_hex(file) else { return false };
            if !self.keys.insert(hash) {
                continue;
            }

            let Some(lines) = repository.keys(&hash) else { return false };
            for record in records_of(&lines) {
                let Some(record) = record else { return false };
                if let Some(blob) = hash_of(&record) {
                    self.blobs.insert(&blob);
                }
            }
        }
        true
    }
}
