//! Remembers which blobs are damaged, also across a restart.

use std::{
    fs::{self, File},
    path::PathBuf,
};

use super::{BlobDirectory, BlobHash, Blobs, names_in};
use crate::{Error, durable};

const DAMAGED: &str = "damaged";

impl Blobs {
    /// Marks a blob as damaged because the bytes read do not match its hash. From now on it counts as missing
    /// until it is written again. Returns whether it counted as present before. After an error, the next start
    /// does not know of the damage.
    pub fn mark_damaged(&self, hash: &BlobHash) -> Result<bool, Error> {
        if self.0.is_gone(hash) || !self.0.unreliable_blobs().insert(*hash) {
            return Ok(false);
        }
        // If the checksums were at fault, they must not condemn the blob again.
        self.0.forget_checksums(hash);
        let dir = self.0.dir.join(DAMAGED);
        let marker = self.0.marker_path(hash);
        durable::create_dirs(&dir)?;
        File::create(&marker).map_err(Error::io("cannot create", &marker))?;
        durable::sync_dir(&dir)?;
        Ok(true)
    }

    /// Removes that mark from a blob if its file can be read after all and matches its hash, because an SD
    /// card may fail only once. Returns `false` if there is no such file.
    pub fn recheck_damaged(&self, hash: &BlobHash) -> Result<bool, Error> {
        let Some(reader) = self.open_blob(hash)? else { return Ok(false) };
        reader.verify(hash)?;
        // The blob may be marked because its name was never synced.
        reader.file.sync_all().map_err(Error::io("cannot sync", &reader.path))?;
        self.0.sync_names(&[hash.0[0]].into())?;
        self.0.clear_damage(hash);
        Ok(true)
    }
}

impl BlobDirectory {
    /// The blob's file is intact, or gone.
    pub(super) fn clear_damage(&self, hash: &BlobHash) {
        self.unreliable_blobs().remove(hash);
        // If this fails, the blob counts as damaged after the next start, and is fetched once more.
        let _ = fs::remove_file(self.marker_path(hash));
    }

    /// Marks the blobs that an earlier process found damaged.
    pub(super) fn load_damage_markers(&self) -> Result<(), Error> {
        let dir = self.dir.join(DAMAGED);
        if !dir.is_dir() {
            return Ok(());
        }
        for hash in names_in(&dir)?.iter().filter_map(|name| name.parse().ok()) {
            if self.is_gone(&hash) {
                self.clear_damage(&hash);
            } else {
                self.unreliable_blobs().insert(hash);
            }
        }
        Ok(())
    }

    /// The empty file that marks a blob as damaged.
    pub(super) fn marker_path(&self, hash: &BlobHash) -> PathBuf {
        self.dir.join(DAMAGED).join(hash.to_string())
    }
}
