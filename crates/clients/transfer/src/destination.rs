//! Maps keys to paths in a download folder, and compares values with the files that are there already.

use std::{
    collections::HashSet,
    path::{Path, PathBuf},
    sync::Arc,
};

use client::{Folder, Found};

use crate::names::{LocalTarget, NestedKeyFilter, target_of};

/// Decides which keys become files. Keys must come in byte order.
pub struct PathMapper {
    folder: Arc<Folder>,
    files: NestedKeyFilter,
    /// The paths handed out so far. Filled only if the folder is case-insensitive.
    lowercase_paths: HashSet<String>,
}

impl PathMapper {
    pub fn new(folder: Arc<Folder>) -> PathMapper {
        PathMapper { folder, files: NestedKeyFilter::default(), lowercase_paths: HashSet::new() }
    }

    /// Returns the relative path for `name`, a key without the folder's prefix. If the key only stands for a
    /// folder, creates that folder and returns `None`. An error says why the key cannot be a file.
    pub fn map(&mut self, name: &[u8], size: u64) -> Result<Option<PathBuf>, String> {
        let path = match target_of(name)? {
            LocalTarget::File(path) => path,
            LocalTarget::Folder(_) if size > 0 => return Err("it ends with a slash".into()),
            LocalTarget::Folder(path) => {
                return self.folder.make(&path).map(|()| None).map_err(|error| error.to_string());
            }
        };

        if !self.files.accept(name) {
            return Err("another key is a file where this one needs a folder".into());
        }
        if self.folder.ignores_case() && !self.lowercase_paths.insert(path.to_string_lossy().to_lowercase()) {
            return Err("another key differs only in case, which this file system ignores".into());
        }
        Ok(Some(path))
    }
}

/// How the file at a value's destination compares with the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExistingFile {
    Nothing,
    Same,
    /// The file differs or cannot be read, or the hash of the value is not known.
    Different,
}

/// Compares the file at `path` with a value of this size and hash. The file is read only if the sizes match.
/// An error says why no file can be written there.
pub fn existing(
    folder: &Folder,
    path: &Path,
    size: u64,
    hash: Option<[u8; 32]>,
) -> Result<ExistingFile, String> {
    match folder.look(path).map_err(|error| error.to_string())? {
        Found::Nothing => Ok(ExistingFile::Nothing),
        Found::File { size: file_size } => {
            let is_same = file_size == size && hash.is_some() && folder.hash(path).ok() == hash;
            Ok(if is_same { ExistingFile::Same } else { ExistingFile::Different })
        }
        Found::Folder => Err("there is a folder with this name".into()),
        Found::Other => Err("there is a link or a device with this name".into()),
    }
}
