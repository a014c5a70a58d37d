//! Tracks which blobs are damaged. Each gets a *marker*, an empty file in `blobs/damaged/`, so that the
//! damage is still known after a restart.

use std::{
    fs::{self, File},
    path::PathBuf,
};

use super::{BlobDirectory, BlobHash, Blobs, names_in};
use crate::{Error, durable};

pub(super) const DAMAGED: &str = "damaged";

impl Blobs {
    /// Marks a blob as damaged, so that it counts as missing until it is written again or passes
    /// `recheck_damaged`. Returns `false` if it has no file or was marked already. After an error, the mark
    /// may not survive a restart.
    pub fn mark_damaged(&self, hash: &BlobHash) -> Result<bool, Error> {
        if self.0.is_gone(hash) || !self.0.unreliable_blobs().insert(*hash) {
            return Ok(false);
        }

        // The cached checksums may have been at fault, and must not make the blob fail again.
        self.0.forget_checksums(hash);

        let dir = self.0.dir.join(DAMAGED);
        let marker = self.0.marker_path(hash);
        durable::create_dirs(&dir)?;
        File::create(&marker).map_err(Error::io("cannot create", &marker))?;
        durable::sync_dir(&dir)?;
        Ok(true)
    }

    /// Reads a blob again and clears its damage mark if it matches its hash, because an SD card may fail only
    /// once. Returns `false` if the blob has no file, and an error if it is still unreadable or damaged.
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
    /// Clears a blob's mark, in memory and on the disk. The blob's file must be intact and durable, or gone.
    pub(super) fn clear_damage(&self, hash: &BlobHash) {
        self.unreliable_blobs().remove(hash);
        // If this fails, the blob counts as damaged after the next start, and is fetched once more.
        let _ = fs::remove_file(self.marker_path(hash));
    }

    /// Marks the blobs that an earlier process found damaged, and removes the markers of blobs that are gone.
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

    pub(super) fn marker_path(&self, hash: &BlobHash) -> PathBuf {
        self.dir.join(DAMAGED).join(hash.to_string())
    }
}
