//! Tracks the files that a session has sent, by the names that its client uses, and the folders that it made.
//!
//! Many cameras store a file under a temporary name, append to it, check its size, and rename it. The role
//! `add` replaces no older file, so the name may be taken, for example by the leftover of a broken
//! connection. The file then gets a *free name*, with a suffix from its hash. The camera does not notice, and
//! its later commands find the file through this map.
//!
//! The files that a session has created are its *own*. It may change them for a limited time, as long as
//! nobody else has written to them. That is safe, because the client itself has sent these bytes.
//!
//! A *piece* is a file that is or may be incomplete. With every role it has a free name, also after a rename,
//! and the session's commands find it under the requested name. It takes that name when it is completed.

use std::time::Duration;

use store::{Key, Meta, WallTime};
use tokio::time::Instant;

/// How long a session remembers a file after storing or renaming it.
pub const OWNERSHIP_PERIOD: Duration = Duration::from_secs(600);

// Beyond each of these limits, the oldest entry is forgotten.
const FILES_MAX: usize = 256;
const FOLDERS_MAX: usize = 64;

/// A file that the session has uploaded or renamed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentFile {
    /// The key that the client believes the file to have.
    pub name: Key,
    /// The key under which the file is stored. It differs from `name` if the file got a free name.
    pub key: Key,
    /// The revision of `key` that holds the file. A later revision is somebody else's file.
    pub revision: u64,
    pub size: u64,
    pub written: WallTime,
    /// Whether the session has created the file. False if the key had these bytes already: the session may
    /// then copy them, but not change the key, because knowing a picture must not suffice to delete it.
    pub is_own: bool,
    pub is_piece: bool,
}

impl SentFile {
    /// A file that the session has stored under the name that its client asked for.
    pub fn new(key: Key, meta: Meta, written: WallTime) -> SentFile {
        SentFile {
            name: key.clone(),
            key,
            revision: meta.modified,
            size: meta.size,
            written,
            is_own: true,
            is_piece: false,
        }
    }
}

#[derive(Debug)]
struct TrackedFile {
    file: SentFile,
    expires_at: Instant,
}

/// A session's records of its files and folders. Each list is bounded, and has its oldest entry first.
#[derive(Debug, Default)]
pub struct SessionFiles {
    files: Vec<TrackedFile>,
    /// The key prefixes of the folders that the session has made. Each ends with a slash.
    folders: Vec<Vec<u8>>,
}

impl SessionFiles {
    /// Remembers a file for `OWNERSHIP_PERIOD`, in place of any earlier one with its name.
    pub fn insert(&mut self, file: SentFile, now: Instant) {
        self.forget(&file.name);
        let expires_at = now + OWNERSHIP_PERIOD;
        push_bounded(&mut self.files, TrackedFile { file, expires_at }, FILES_MAX);
    }

    pub fn forget(&mut self, name: &Key) {
        self.files.retain(|known| known.file.name != *name);
    }

    pub fn find(&self, name: &Key, now: Instant) -> Option<&SentFile> {
        self.files(now).find(|file| file.name == *name)
    }

    /// Returns the files whose `OWNERSHIP_PERIOD` has not ended.
    pub fn files(&self, now: Instant) -> impl Iterator<Item = &SentFile> {
        self.files.iter().filter(move |known| now < known.expires_at).map(|known| &known.file)
    }

    pub fn make_folder(&mut self, folder: Vec<u8>) {
        if !self.has_folder(&folder) {
            push_bounded(&mut self.folders, folder, FOLDERS_MAX);
        }
    }

    /// Returns whether the session has made this folder, or one below it.
    pub fn has_folder(&self, folder: &[u8]) -> bool {
        self.folders.iter().any(|known| known.starts_with(folder))
    }

    /// Forgets a folder. Returns whether the session had made exactly this one.
    pub fn remove_folder(&mut self, folder: &[u8]) -> bool {
        let len_before = self.folders.len();
        self.folders.retain(|known| known != folder);
        self.folders.len() < len_before
    }

    pub fn folders(&self) -> impl Iterator<Item = &[u8]> {
        self.folders.iter().map(Vec::as_slice)
    }
}

/// Appends an item, and drops the oldest one if the list is full.
fn push_bounded<T>(items: &mut Vec<T>, item: T, len_max: usize) {
    if items.len() == len_max {
        items.remove(0);
    }
    items.push(item);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(name: &str) -> Key {
        Key::new(name).unwrap()
    }

    fn file(name: &str, revision: u64) -> SentFile {
        let stored = key(&format!("{name}-{revision}"));
        SentFile {
            name: key(name),
            key: stored,
            revision,
            size: 1,
            written: WallTime::default(),
            is_own: true,
            is_piece: false,
        }
    }

    #[test]
    fn a_file_is_own_for_ten_minutes_and_by_its_last_write() {
        let mut session_files = SessionFiles::default();
        let now = Instant::now();
        session_files.insert(file("cams/1.tmp", 7), now);
        session_files.insert(file("cams/1.tmp", 8), now);
        assert_eq!(session_files.find(&key("cams/1.tmp"), now), Some(&file("cams/1.tmp", 8)));
        assert_eq!(session_files.find(&key("cams/2.tmp"), now), None);
        assert_eq!(session_files.find(&key("cams/1.tmp"), now + OWNERSHIP_PERIOD), None);

        session_files.forget(&key("cams/1.tmp"));
        assert_eq!(session_files.files(now).count(), 0);
    }

    #[test]
    fn a_session_remembers_the_last_of_many() {
        let mut session_files = SessionFiles::default();
        let now = Instant::now();
        for number in 0..1_000 {
            session_files.insert(file(&format!("cams/{number}"), number), now);
            session_files.make_folder(format!("cams/{number}/").into());
        }

        assert_eq!(
            (session_files.files(now).count(), session_files.folders().count()),
            (FILES_MAX, FOLDERS_MAX)
        );
        assert!(
            session_files.find(&key("cams/999"), now).is_some() && session_files.has_folder(b"cams/999/")
        );
    }

    #[test]
    fn a_folder_that_was_made_is_there_with_all_above_it() {
        let mut session_files = SessionFiles::default();
        session_files.make_folder(b"cams/2026/12/".to_vec());
        assert!(session_files.has_folder(b"cams/2026/12/") && session_files.has_folder(b"cams/2026/"));
        assert!(!session_files.has_folder(b"cams/2027/"));
        assert!(!session_files.remove_folder(b"cams/2026/") && session_files.remove_folder(b"cams/2026/12/"));
        assert!(!session_files.has_folder(b"cams/2026/"));
    }
}
