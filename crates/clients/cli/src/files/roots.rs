//! Checks that the source folders of an upload stay in place. Single files may vanish, but a folder that is
//! unplugged, unmounted or renamed fails the upload.

use std::{
    collections::BTreeSet,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

use client::Error;
use transfer::folder_identity::PinnedFolder;

use super::walk::own_name;
use crate::files::exclude::Exclude;

/// Maximum number of folders that are kept open. Further ones are checked only by their paths and disks.
const HANDLES_MAX: usize = 64;

#[derive(Default)]
pub struct UploadRoots(Vec<PinnedFolder>);

impl UploadRoots {
    /// Records the identity of each named folder with the disks below it, and of the folder of each named
    /// file. Paths that cannot be opened are left for the walk to report.
    pub fn pin(named: &[PathBuf], exclude: &Exclude) -> UploadRoots {
        let mut roots = UploadRoots::default();
        let mut parents = BTreeSet::new();
        for path in named {
            let Ok(folder) = PinnedFolder::open(path) else {
                parents.extend(path.parent().map(|parent| Path::new(".").join(parent)));
                continue;
            };
            let name = Path::new(own_name(path).unwrap_or_default());
            let is_used = |disk: &Path| !exclude.has(name.join(disk).join("").as_os_str().as_bytes());
            roots.add(folder.with_disks_below(is_used));
        }

        for folder in parents.iter().flat_map(|parent| PinnedFolder::open(parent)) {
            roots.add(folder);
        }
        roots
    }

    fn add(&mut self, folder: PinnedFolder) {
        self.0.push(if self.0.len() < HANDLES_MAX { folder } else { folder.without_handle() });
    }

    /// Fails if a pinned folder or disk is no longer in its place.
    pub fn check(&self) -> Result<(), Error> {
        self.0.iter().try_for_each(PinnedFolder::check)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_folder_of_each_named_file_must_stay() {
        let scratch = tempfile::tempdir().unwrap();
        let folders = Vec::from_iter((0..=HANDLES_MAX).map(|number| scratch.path().join(number.to_string())));
        folders.iter().for_each(|folder| fs::create_dir(folder).unwrap());
        let files = Vec::from_iter(folders.iter().map(|folder| folder.join("a.jpg")));
        let roots = UploadRoots::pin(&files, &Exclude::default());

        let away = scratch.path().join("away");
        for folder in folders {
            assert_eq!(roots.check(), Ok(()));
            fs::rename(&folder, &away).unwrap();
            assert!(roots.check().is_err());
            fs::rename(&away, &folder).unwrap();
        }
    }
}
