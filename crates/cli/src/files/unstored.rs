//! Local files that `sync` skipped or failed to upload.
//!
//! Such a file may be the renamed file of a key, which is then the cluster's only copy. So `--delete` keeps every
//! key that has the size or the file name of one. If a folder cannot be read, it keeps all keys.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::{read_dir, symlink_metadata};
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use super::{names::last_part, walk::LocalFile};

/// Two for each file. Beyond this, all keys are kept.
const ENTRIES_MAX: usize = 400_000;

#[derive(Default)]
pub struct Unstored(Mutex<Index>);

#[derive(Default)]
struct Index {
    entries: BTreeSet<(Matches, PathBuf)>,
    /// The first path that did not fit.
    overflow: Option<PathBuf>,
}

/// The keys that a path may succeed.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Matches {
    Size(u64),
    Name(OsString),
    All,
}

impl Unstored {
    pub fn add(&self, file: &LocalFile) {
        matches(&file.name, file.size).into_iter().for_each(|matches| self.insert(matches, &file.path));
    }

    /// Records a path whose contents are unknown.
    pub fn add_unreadable(&self, path: &Path) {
        // Every ext4 disk has one that only root can read.
        if !path.ends_with("lost+found") {
            self.insert(Matches::All, path);
        }
    }

    /// Forgets a file that is stored now.
    pub fn remove(&self, file: &LocalFile) {
        let entries = &mut self.0.lock().unwrap().entries;
        if !entries.is_empty() {
            for matches in matches(&file.name, file.size) {
                entries.remove(&(matches, file.path.clone()));
            }
        }
    }

    /// An unstored path that may be, or contain, the successor of this key. Blocks on the file system.
    pub fn successor_of(&self, key: &[u8], size: u64) -> Option<PathBuf> {
        for wanted in matches(key, size).into_iter().chain([Matches::All]) {
            while let Some(entry) = self.first(&wanted) {
                if still_applies(&entry) {
                    return Some(entry.1);
                }
                self.0.lock().unwrap().entries.remove(&entry);
            }
        }
        self.0.lock().unwrap().overflow.clone()
    }

    fn first(&self, wanted: &Matches) -> Option<(Matches, PathBuf)> {
        let entries = &self.0.lock().unwrap().entries;
        entries.range((wanted.clone(), PathBuf::new())..).next().filter(|entry| entry.0 == *wanted).cloned()
    }

    fn insert(&self, matches: Matches, path: &Path) {
        let mut index = self.0.lock().unwrap();
        if index.entries.len() < ENTRIES_MAX {
            index.entries.insert((matches, path.into()));
        } else {
            index.overflow.get_or_insert_with(|| path.into());
        }
    }
}

fn matches(name: &[u8], size: u64) -> [Matches; 2] {
    [Matches::Size(size), Matches::Name(OsStr::from_bytes(last_part(name)).into())]
}

/// During a watch, a path can be deleted, rewritten or made readable after it was recorded.
fn still_applies((matches, path): &(Matches, PathBuf)) -> bool {
    match (symlink_metadata(path), matches) {
        (Err(error), _) => !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
        (Ok(meta), Matches::Size(size)) => meta.len() == *size,
        (Ok(_), Matches::Name(_)) => true,
        (Ok(meta), Matches::All) => meta.is_dir() && read_dir(path).is_err(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_by_size_or_name_until_stored_or_gone() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("1.jpg");
        std::fs::write(&path, "abc").unwrap();
        let file = LocalFile { name: b"new/1.jpg".into(), path, size: 3, modified: std::time::UNIX_EPOCH };
        let unstored = Unstored::default();
        let held = || {
            [("old/1.jpg", 9), ("old/2.jpg", 3), ("old/2.jpg", 9)]
                .map(|(key, size)| unstored.successor_of(key.as_bytes(), size).is_some())
        };
        unstored.add(&file);
        assert_eq!(held(), [true, true, false]);
        unstored.remove(&file);
        assert_eq!(held(), [false; 3]);
        unstored.add(&file);
        std::fs::remove_file(&file.path).unwrap();
        assert_eq!(held(), [false; 3]);
    }

    #[test]
    fn unreadable_folder_keeps_every_key_until_it_is_readable() {
        // Permissions do not stop root, but a link to itself does.
        let dir = tempfile::tempdir().unwrap();
        let link = dir.path().join("link");
        std::os::unix::fs::symlink("link", &link).unwrap();
        let unstored = Unstored::default();
        unstored.add_unreadable(&link.join("lost+found"));
        assert_eq!(unstored.successor_of(b"old/1.jpg", 9), None);
        unstored.add_unreadable(&link.join("new"));
        assert_eq!(unstored.successor_of(b"old/1.jpg", 9), Some(link.join("new")));
        std::fs::remove_file(&link).unwrap();
        std::fs::create_dir_all(link.join("new")).unwrap();
        assert_eq!(unstored.successor_of(b"old/1.jpg", 9), None);
    }
}
