//! Two files that spare the next process from listing every blob. Losing either one costs only time.
//!
//! - `blobs/released` names blobs that may be garbage. It is only a hint, and never justifies a removal.
//! - `blobs/complete` is written by a clean stop, and removed by the next start. It names the *complete*
//!   folders, which hold every blob of theirs that the state refers to. It is valid only for the same state,
//!   and only for the folders that have not been changed or copied since.

use std::{
    collections::BTreeSet,
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use super::Blobs;
use crate::{
    Error,
    codec::{self, SealedRecord},
    durable,
};

const RELEASED: &str = "released";
const COMPLETE: &str = "complete";

/// Blobs that may be garbage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleasedBlobs {
    pub blobs: BTreeSet<[u8; 32]>,
    /// Folders in which any blob may be garbage.
    pub folders: BTreeSet<u8>,
}

/// The contents of `blobs/complete`.
#[derive(Clone, Serialize, Deserialize)]
struct CompleteFolders {
    state_hash: [u8; 32],
    /// Each complete folder with its stamp, or with `None` if its directory does not exist.
    folders: Vec<(u8, Option<FolderStamp>)>,
}

/// A folder's inode and ctime, which changes whenever a file is added or removed. Stamps are compared only
/// for equality, so a wrong clock does no harm.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct FolderStamp {
    inode: u64,
    changed_s: i64,
    changed_ns: i64,
}

impl Blobs {
    /// Saves the list of released blobs, durably. An empty list removes the file.
    pub fn save_released(&self, released: &ReleasedBlobs) -> Result<(), Error> {
        let path = self.0.dir.join(RELEASED);
        if released.blobs.is_empty() && released.folders.is_empty() {
            durable::unlink(&path)
        } else {
            durable::replace_file(&path, &codec::seal(released))
        }
    }

    /// Loads the list of released blobs, which is empty if there is no file. Returns `None` if the file is
    /// unreadable or damaged.
    pub fn released(&self) -> Option<ReleasedBlobs> {
        let path = self.0.dir.join(RELEASED);
        if path.exists() { read_record(&path) } else { Some(ReleasedBlobs::default()) }
    }

    /// The directory that holds the folders.
    pub fn dir(&self) -> &Path {
        &self.0.dir
    }

    /// Returns the directory for the blobs whose hashes begin with the byte `folder`.
    pub fn folder_path(&self, folder: u8) -> PathBuf {
        self.0.folder_path(folder)
    }

    pub fn has_folder(&self, folder: u8) -> bool {
        self.0.folder_path(folder).is_dir()
    }

    /// Records that these folders hold every blob that the state with this hash refers to.
    pub fn save_complete(&self, state_hash: [u8; 32], folders: &BTreeSet<u8>) -> Result<(), Error> {
        let stamped = folders.iter().filter_map(|folder| Some((*folder, self.stamp(*folder).ok()?)));
        let complete = CompleteFolders { state_hash, folders: stamped.collect() };
        durable::replace_file(&self.0.dir.join(COMPLETE), &codec::seal(&complete))
    }

    /// Returns the folders that `save_complete` recorded for this state, except those that have changed since
    /// or hold a damaged blob. Removes the record, so that a start after a power cut finds none.
    pub fn take_complete(&self, state_hash: [u8; 32]) -> Result<BTreeSet<u8>, Error> {
        let path = self.0.dir.join(COMPLETE);
        let complete =
            read_record::<CompleteFolders>(&path).filter(|complete| complete.state_hash == state_hash);
        durable::unlink(&path)?;

        let damaged_folders: BTreeSet<u8> = self.0.unreliable_blobs().iter().map(|hash| hash.0[0]).collect();
        let is_still_complete = |(folder, stamp): &(u8, Option<FolderStamp>)| {
            !damaged_folders.contains(folder) && self.stamp(*folder).is_ok_and(|now| now == *stamp)
        };
        Ok(complete
            .into_iter()
            .flat_map(|complete| complete.folders)
            .filter(is_still_complete)
            .map(|(folder, _)| folder)
            .collect())
    }

    /// Returns the folder's current stamp, or `None` if the folder does not exist.
    fn stamp(&self, folder: u8) -> io::Result<Option<FolderStamp>> {
        match fs::metadata(self.0.folder_path(folder)) {
            Ok(meta) => Ok(Some(FolderStamp {
                inode: meta.ino(),
                changed_s: meta.ctime(),
                changed_ns: meta.ctime_nsec(),
            })),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Reads a sealed record from a file. Returns `None` if the file is missing, unreadable or damaged.
fn read_record<R: SealedRecord>(path: &Path) -> Option<R> {
    let bytes = fs::read(path).ok()?;
    let warn =
        |error: &Error| log::warn!(error:%; "ignoring a damaged file; the blobs will be listed instead");
    codec::unseal(path, &bytes).inspect_err(warn).ok()
}

impl SealedRecord for ReleasedBlobs {
    const NAME: &'static str = "list of released blobs";
    type Mirror = ReleasedBlobs;

    fn to_mirror(&self) -> ReleasedBlobs {
        self.clone()
    }

    fn from_mirror(mirror: ReleasedBlobs) -> ReleasedBlobs {
        mirror
    }
}

impl SealedRecord for CompleteFolders {
    const NAME: &'static str = "list of complete folders";
    type Mirror = CompleteFolders;

    fn to_mirror(&self) -> CompleteFolders {
        self.clone()
    }

    fn from_mirror(mirror: CompleteFolders) -> CompleteFolders {
        mirror
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{blobs::tests::put, testing::Scratch};

    const STATE: [u8; 32] = [7; 32];

    #[test]
    fn a_clean_stop_counts_once_and_for_its_own_state() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let folder = put(&blobs, b"x").0[0];
        let folders = BTreeSet::from([folder, !folder]);

        blobs.save_complete(STATE, &folders).unwrap();
        assert_eq!(Blobs::open(&scratch).unwrap().take_complete(STATE).unwrap(), folders);
        assert_eq!(blobs.take_complete(STATE).unwrap(), [].into());

        blobs.save_complete(STATE, &folders).unwrap();
        assert_eq!(blobs.take_complete([8; 32]).unwrap(), [].into());
    }

    #[test]
    fn a_folder_that_was_changed_or_has_damage_is_not_complete() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let [intact, deleted, damaged] = [b"a", b"b", b"c"].map(|content| put(&blobs, content));
        let folders = BTreeSet::from([intact, deleted, damaged].map(|hash| hash.0[0]));
        assert_eq!(folders.len(), 3);
        blobs.save_complete(STATE, &folders).unwrap();

        blobs.mark_damaged(&damaged).unwrap();
        // The kernel's timestamps advance in ticks.
        std::thread::sleep(std::time::Duration::from_millis(20));
        fs::remove_file(blobs.0.path_of(&deleted)).unwrap();
        assert_eq!(Blobs::open(&scratch).unwrap().take_complete(STATE).unwrap(), [intact.0[0]].into());
    }

    #[test]
    fn released_blobs_survive_a_restart_unless_their_file_is_damaged() {
        let scratch = Scratch::create();
        let released = ReleasedBlobs { blobs: [[1; 32]].into(), folders: [9].into() };
        Blobs::open(&scratch).unwrap().save_released(&released).unwrap();
        let blobs = Blobs::open(&scratch).unwrap();
        assert_eq!(blobs.released(), Some(released));

        fs::write(scratch.join(RELEASED), "other bytes").unwrap();
        assert_eq!(blobs.released(), None);

        blobs.save_released(&ReleasedBlobs::default()).unwrap();
        assert_eq!(blobs.released(), Some(ReleasedBlobs::default()));
    }
}
