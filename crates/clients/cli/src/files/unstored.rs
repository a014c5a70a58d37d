//! Tracks the local files that `sync` skipped or failed to upload.
//!
//! Such a file may be a key's *successor*: the key's file under a new name. The key is then the cluster's
//! only copy, so `--delete` keeps every key that has the size or the file name of an unstored file. If a
//! folder other than `lost+found` cannot be read, or a name stands for several entries, it keeps all keys.

use std::collections::BTreeSet;
use std::fs::{read_dir, symlink_metadata};
use std::hash::{DefaultHasher, Hasher as _};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use super::{names::last_part, walk::LocalFile};

/// Maximum number of index entries, of which a file takes two. Beyond it, all keys are kept.
const ENTRIES_MAX: usize = 400_000;

#[derive(Default)]
pub struct UnstoredFiles(Mutex<Index>);

#[derive(Default)]
struct Index {
    by_size: Entries,
    by_name: Entries,
    unreadable: Entries,
    /// The first path that was ambiguous or did not fit. It keeps all keys until the command ends.
    untracked: Option<PathBuf>,
}

/// Paths, each with the number in its [`MatchRule`]. The two entries of a file share their path.
type Entries = BTreeSet<(u64, Arc<Path>)>;

/// Selects the keys of which a path may be the successor.
#[derive(Clone, Copy)]
enum MatchRule {
    Size(u64),
    /// The hash of a file name. A collision only keeps one more key.
    Name(u64),
    /// Any key, because the path could not be read.
    All,
}

impl Index {
    /// Returns the set for this kind of rule, and the number under which the rule's paths are filed in it.
    fn entries(&mut self, rule: MatchRule) -> (&mut Entries, u64) {
        match rule {
            MatchRule::Size(size) => (&mut self.by_size, size),
            MatchRule::Name(hash) => (&mut self.by_name, hash),
            MatchRule::All => (&mut self.unreadable, 0),
        }
    }
}

impl UnstoredFiles {
    pub fn add(&self, file: &LocalFile) {
        let path: Arc<Path> = file.path.as_path().into();
        for rule in rules_for(&file.name, file.size) {
            self.insert(rule, path.clone());
        }
    }

    /// Records a path whose contents are unknown.
    pub fn add_unreadable(&self, path: &Path) {
        // Every ext4 disk has a lost+found that only root can read.
        if !path.ends_with("lost+found") {
            self.insert(MatchRule::All, path.into());
        }
    }

    /// Records a path that stands for several entries, of which some cannot even be looked up.
    pub fn add_ambiguous(&self, path: &Path) {
        self.0.lock().unwrap().untracked.get_or_insert_with(|| path.into());
    }

    /// Forgets a file that is now stored or gone.
    pub fn remove(&self, file: &LocalFile) {
        for rule in rules_for(&file.name, file.size) {
            self.forget(rule, &file.path);
        }
    }

    /// Returns an unstored path that may be, or contain, the successor of this key. Checks each candidate on
    /// the file system, which blocks, and forgets those that no longer match.
    pub fn successor_of(&self, key: &[u8], size: u64) -> Option<PathBuf> {
        for rule in rules_for(key, size).into_iter().chain([MatchRule::All]) {
            while let Some(path) = self.first(rule) {
                if still_applies(rule, &path) {
                    return Some(path);
                }
                self.forget(rule, &path);
            }
        }
        self.0.lock().unwrap().untracked.clone()
    }

    /// Like `successor_of`, but also returns a file that has vanished since it was recorded. A single run
    /// needs this, because only a watch learns where the file went.
    pub fn recorded_successor_of(&self, key: &[u8], size: u64) -> Option<PathBuf> {
        let recorded = rules_for(key, size).into_iter().find_map(|rule| self.first(rule));
        recorded.or_else(|| self.successor_of(key, size))
    }

    /// Returns the first path that is recorded under this rule.
    fn first(&self, rule: MatchRule) -> Option<PathBuf> {
        let mut index = self.0.lock().unwrap();
        let (entries, number) = index.entries(rule);
        let (next_number, path) = entries.range((number, Arc::from(Path::new("")))..).next()?;
        (*next_number == number).then(|| path.to_path_buf())
    }

    fn insert(&self, rule: MatchRule, path: Arc<Path>) {
        let mut index = self.0.lock().unwrap();
        if index.by_size.len() + index.by_name.len() + index.unreadable.len() < ENTRIES_MAX {
            let (entries, number) = index.entries(rule);
            entries.insert((number, path));
        } else {
            index.untracked.get_or_insert_with(|| path.to_path_buf());
        }
    }

    fn forget(&self, rule: MatchRule, path: &Path) {
        let mut index = self.0.lock().unwrap();
        let (entries, number) = index.entries(rule);
        entries.remove(&(number, path.into()));
    }
}

fn rules_for(name: &[u8], size: u64) -> [MatchRule; 2] {
    let mut hasher = DefaultHasher::new();
    hasher.write(last_part(name));
    [MatchRule::Size(size), MatchRule::Name(hasher.finish())]
}

/// Returns whether the rule still fits the path. During a watch, a path can be deleted, rewritten or made
/// readable after it was recorded.
fn still_applies(rule: MatchRule, path: &Path) -> bool {
    match (symlink_metadata(path), rule) {
        (Err(error), _) => !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
        (Ok(meta), MatchRule::Size(size)) => meta.len() == size,
        (Ok(_), MatchRule::Name(_)) => true,
        (Ok(meta), MatchRule::All) => meta.is_dir() && read_dir(path).is_err(),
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
        let unstored = UnstoredFiles::default();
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
        assert_eq!(unstored.recorded_successor_of(b"old/2.jpg", 3), Some(file.path.clone()));
        assert_eq!(held(), [false; 3]);
    }

    #[test]
    fn unreadable_folder_keeps_every_key_until_it_is_readable() {
        // Permissions do not stop root, but a link to itself does.
        let dir = tempfile::tempdir().unwrap();
        let link = dir.path().join("link");
        std::os::unix::fs::symlink("link", &link).unwrap();
        let unstored = UnstoredFiles::default();

        unstored.add_unreadable(&link.join("lost+found"));
        assert_eq!(unstored.successor_of(b"old/1.jpg", 9), None);

        unstored.add_unreadable(&link.join("new"));
        assert_eq!(unstored.successor_of(b"old/1.jpg", 9), Some(link.join("new")));

        std::fs::remove_file(&link).unwrap();
        std::fs::create_dir_all(link.join("new")).unwrap();
        assert_eq!(unstored.successor_of(b"old/1.jpg", 9), None);
    }
}
