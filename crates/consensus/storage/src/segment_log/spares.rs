//! Keeps the files of removed segments for reuse, as *spares*.
//!
//! The blocks of such a file already hold data, so overwriting and syncing them writes only these blocks.
//! Each newly allocated block would also cost a transaction in the file system's journal.
//!
//! Invariants:
//! - a spare is not part of the log until it gets the name of a segment;
//! - a spare has no readers: the file of a segment that may still have one is removed instead.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::segment::{ClosedSegment, remove};
use crate::Error;

const PREFIX: &str = "spare.";
/// The most spares that are kept: about as many segments as the log fills from one cut to the next.
const SPARES_MAX: usize = 3;

/// The pool of spare files in a log's directory.
pub(super) struct SpareSegments {
    paths: Vec<PathBuf>,
    /// The least length of a spare, in bytes. A shorter file would soon need new blocks.
    length_min: u64,
}

impl SpareSegments {
    /// Takes over the spares that an earlier process left in `dir`, and deletes those beyond `SPARES_MAX`.
    pub fn open(dir: &Path, length_min: u64) -> Result<SpareSegments, Error> {
        let mut paths = Vec::new();
        for item in fs::read_dir(dir).map_err(Error::io("cannot read", dir))? {
            let path = item.map_err(Error::io("cannot read", dir))?.path();
            if path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(PREFIX)) {
                paths.push(path);
            }
        }

        paths.sort_unstable();
        paths.drain(SPARES_MAX.min(paths.len())..).try_for_each(|path| remove(&path))?;
        Ok(SpareSegments { paths, length_min })
    }

    /// Keeps the file of a segment that the log no longer needs. Deletes it instead if the pool is full, or
    /// if the file is too short or may still have readers.
    pub fn add(&mut self, segment: &ClosedSegment) -> Result<(), Error> {
        if self.paths.len() == SPARES_MAX || segment.length < self.length_min || segment.may_have_readers() {
            return segment.remove();
        }

        // The rename is not synced, so after a power cut the file may have its old name again, with newer
        // contents. That does no harm, because the log never reads segments that old.
        let path = segment.path().with_file_name(format!("{PREFIX}{:020}", segment.sequence));
        fs::rename(segment.path(), &path).map_err(Error::io("cannot rename", segment.path()))?;
        self.paths.push(path);
        Ok(())
    }

    /// Takes a spare out of the pool, if there is one, for the caller to overwrite and rename.
    pub fn take(&mut self) -> Option<PathBuf> {
        self.paths.pop()
    }
}
