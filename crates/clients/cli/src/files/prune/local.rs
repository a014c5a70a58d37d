//! Implements `FolderFacts` on the real file system, for the decision whether a key may be deleted.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ffi::{OsStr, OsString};
use std::fs::{metadata, read_dir, symlink_metadata};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use super::decision::{FolderFacts, PathKind};
use crate::files::mounts::{MountTable, MountTracker};

/// Files that do not count as contents. File managers and tools leave them in otherwise empty folders.
const CLUTTER: [&str; 6] = [".DS_Store", ".directory", ".gitkeep", ".keep", "Thumbs.db", "desktop.ini"];

/// A view of the synced folder for one page of keys. It caches lookups, so it must be created after that page
/// was listed.
pub struct LocalFolder<'a> {
    top: &'a Path,
    mounts: &'a Mutex<MountTracker>,
    /// The empty folders that earlier runs saw with files, and not as mount points.
    ordinary: &'a BTreeSet<PathBuf>,
    /// The folders found empty. The opposite is never cached, because a disk can be unplugged at any time.
    empty: HashSet<PathBuf>,
    /// The cached listings of folders that seem to ignore case; `None` if a folder cannot be read.
    names: HashMap<PathBuf, Option<HashSet<OsString>>>,
}

impl<'a> LocalFolder<'a> {
    pub fn new(
        top: &'a Path,
        mounts: &'a Mutex<MountTracker>,
        ordinary: &'a BTreeSet<PathBuf>,
    ) -> LocalFolder<'a> {
        LocalFolder { top, mounts, ordinary, empty: HashSet::new(), names: HashMap::new() }
    }

    /// Returns whether the entry at `path` really has a name in another case. FAT and SMB still find `A.JPG`
    /// after it was renamed to `a.jpg`, which is another key.
    fn is_spelled_otherwise(&mut self, path: &Path) -> bool {
        let (Some(folder), Some(name)) = (path.parent(), path.file_name()) else { return false };

        // List the folder only if it seems to ignore case: the name is also found with its case flipped.
        let flip = |byte: &u8| if byte.is_ascii_alphabetic() { byte ^ 0x20 } else { *byte };
        let flipped: Vec<u8> = name.as_bytes().iter().map(flip).collect();
        if flipped == name.as_bytes() || symlink_metadata(folder.join(OsStr::from_bytes(&flipped))).is_err() {
            return false;
        }

        let list = || read_dir(folder).ok()?.map(|entry| Some(entry.ok()?.file_name())).collect();
        let names = self.names.entry(folder.into()).or_insert_with(list);
        names.as_ref().is_some_and(|names| {
            !names.contains(name) && names.iter().any(|other| other.eq_ignore_ascii_case(name))
        })
    }
}

impl FolderFacts for LocalFolder<'_> {
    fn entry(&mut self, path: &Path) -> PathKind {
        let path = self.top.join(path);
        let meta = match symlink_metadata(&path) {
            Ok(meta) if meta.is_symlink() => metadata(&path).map_err(|error| (error, PathKind::DanglingLink)),
            meta => meta.map_err(|error| (error, PathKind::Missing)),
        };

        match meta {
            Ok(_) if self.is_spelled_otherwise(&path) => PathKind::Missing,
            Ok(meta) if meta.is_dir() => PathKind::Folder,
            Ok(_) => PathKind::File,
            Err((error, absent)) if is_absent(&error) => absent,
            Err(_) => PathKind::Unreadable,
        }
    }

    fn has_files(&mut self, folder: &Path) -> bool {
        let is_filled = !self.empty.contains(folder) && has_files(&self.top.join(folder));
        if !is_filled {
            self.empty.insert(folder.into());
        }
        is_filled
    }

    fn was_ordinary(&mut self, folder: &Path) -> bool {
        self.ordinary.contains(folder)
    }

    fn unreliable_mount(&mut self, missing: &Path) -> Option<PathBuf> {
        let folder = self.top.join(missing.parent().unwrap_or(missing)).canonicalize().ok()?;
        let mut mounts = self.mounts.lock().unwrap();
        mounts.update(MountTable::read());
        mounts.unreliable_for(&folder.join(missing.file_name().unwrap_or_default()))
    }
}

/// Returns whether the folder has a regular file at any depth, apart from `CLUTTER`. Links are not followed.
pub fn has_files(folder: &Path) -> bool {
    let mut folders = vec![folder.to_path_buf()];
    while let Some(folder) = folders.pop() {
        for entry in read_dir(folder).into_iter().flatten().map_while(Result::ok) {
            match entry.file_type() {
                Ok(kind) if kind.is_dir() => folders.push(entry.path()),
                Ok(kind) if kind.is_file() && !is_clutter(&entry.file_name()) => return true,
                _ => {}
            }
        }
    }
    false
}

pub fn is_clutter(name: &OsStr) -> bool {
    CLUTTER.iter().any(|clutter| name == *clutter)
}

fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::InvalidFilename)
}
