//! Marks manifests as *dismissed*: their absence is no damage, although the policy's inventory may list them.
//!
//! A manifest is dismissed before it is pruned, and when the user is free to delete it. The mark is an empty
//! file, because a full disk has no space for a new policy until the backup is deleted.

use std::{
    fs::{self, File},
    path::PathBuf,
};

use client::Error;

use super::{ManifestName, Repository, names_in};
use crate::disk::sync_folder;

/// A mark's name is this, followed by the manifest's.
const MARK_PREFIX: &str = ".dismissed-";

impl Repository {
    /// Durably marks a manifest as dismissed.
    pub fn dismiss(&self, name: &ManifestName) -> Result<(), Error> {
        self.pinned.check()?;
        let path = self.mark_path(name);
        if path.exists() {
            return Ok(());
        }
        File::create(path)
            .and_then(|_| sync_folder(&self.dir))
            .map_err(|error| self.io_error("write to", error))
    }

    pub fn dismissed(&self) -> Result<Vec<ManifestName>, Error> {
        let files = names_in(&self.dir).map_err(|error| self.io_error("read", error))?;
        Ok(files
            .iter()
            .filter_map(|file| ManifestName::parse(file.strip_prefix(MARK_PREFIX)?.into()))
            .collect())
    }

    pub fn remove_dismissal(&self, name: &ManifestName) -> Result<(), Error> {
        fs::remove_file(self.mark_path(name)).map_err(|error| self.io_error("write to", error))
    }

    fn mark_path(&self, name: &ManifestName) -> PathBuf {
        self.dir.join(format!("{MARK_PREFIX}{}", name.file))
    }
}
