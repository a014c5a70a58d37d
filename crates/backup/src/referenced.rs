//! Which files backups refer to, in a fixed amount of memory however many blobs there are.
//!
//! Blobs are in a Bloom filter, so a needed one is never missed, but an unneeded one may be taken for needed: one in
//! 6,000 at a million blobs. Each filter has a random seed, so a later run deletes it.

use std::collections::HashSet;

use crate::{
    blob_filter::BlobFilter,
    manifest::Manifest,
    record::{hash_of, records_of},
    repository::{FileKind, Repository},
};

#[derive(Clone, Default)]
pub struct ReferencedFiles {
    /// Each of these files has some hundred keys.
    pub keys: HashSet<blake3::Hash>,
    pub blobs: BlobFilter,
}

impl ReferencedFiles {
    pub fn has(&self, kind: FileKind, hash: &blake3::Hash) -> bool {
        match kind {
            FileKind::Blob => self.blobs.may_contain(hash),
            FileKind::Keys => self.keys.contains(hash),
        }
    }

    /// Returns false if a file with keys is damaged.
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
