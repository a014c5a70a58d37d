//! What a session has stored itself, and the folders that it made.
//!
//! Many cameras store a file under another name first, rename it, and look whether it is there. So with an
//! access key of the role `add`, a session may do with its own files what it could do with the role `write`,
//! for a limited time and as long as nobody else has written to them. That gives nothing away: whoever holds
//! the access key has sent these bytes on this connection.

use std::time::Duration;

use store::{Key, Meta, WallTime};
use tokio::time::Instant;

pub const OWN_FOR_MS: u64 = 600_000;
/// Beyond these numbers, the oldest one is forgotten.
const FILES_MAX: usize = 256;
const FOLDERS_MAX: usize = 64;

/// What a session may do with a file. Each right includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Right {
    /// The session has sent the bytes that the file had already. Knowing a picture must not suffice to delete it.
    See,
    Change,
    Continue,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnFile {
    pub key: Vec<u8>,
    /// The write that stored it. If the key has another one by now, the file is somebody else's.
    pub revision: u64,
    pub size: u64,
    pub written: WallTime,
    pub right: Right,
}

/// An upload that got a free name. The client does not know that, and may send more of it under the name it asked for.
#[derive(Clone, Debug)]
pub struct Renamed {
    pub asked: Key,
    pub key: Key,
    pub meta: Meta,
    /// If not, the key had these bytes before, and the session may not delete it.
    pub is_new: bool,
}

#[derive(Debug, Default)]
pub struct Own {
    /// The last one.
    pub renamed: Option<Renamed>,
    files: Vec<(OwnFile, Instant)>,
    /// Each ends with a slash.
    folders: Vec<Vec<u8>>,
}

impl Own {
    pub fn note(&mut self, file: OwnFile, now: Instant) {
        self.forget(&file.key);
        push(&mut self.files, (file, now + Duration::from_millis(OWN_FOR_MS)), FILES_MAX);
    }

    pub fn forget(&mut self, key: &[u8]) {
        self.files.retain(|(file, _)| file.key != key);
    }

    pub fn restrict(&mut self, key: &[u8], right: Right) {
        for (file, _) in self.files.iter_mut().filter(|(file, _)| file.key == key) {
            file.right = file.right.min(right);
        }
    }

    pub fn find(&self, key: &[u8], now: Instant) -> Option<&OwnFile> {
        self.files(now).find(|file| file.key == key)
    }

    pub fn files(&self, now: Instant) -> impl Iterator<Item = &OwnFile> {
        self.files.iter().filter(move |(_, until)| now < *until).map(|(file, _)| file)
    }

    pub fn make_folder(&mut self, folder: Vec<u8>) {
        if !self.has_folder(&folder) {
            push(&mut self.folders, folder, FOLDERS_MAX);
        }
    }

    pub fn has_folder(&self, folder: &[u8]) -> bool {
        self.folders.iter().any(|made| made.starts_with(folder))
    }

    /// Returns whether it was there.
    pub fn remove_folder(&mut self, folder: &[u8]) -> bool {
        let before = self.folders.len();
        self.folders.retain(|made| made != folder);
        self.folders.len() < before
    }

    pub fn folders(&self) -> impl Iterator<Item = &[u8]> {
        self.folders.iter().map(Vec::as_slice)
    }
}

fn push<T>(kept: &mut Vec<T>, new: T, most: usize) {
    if kept.len() == most {
        kept.remove(0);
    }
    kept.push(new);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(key: &str, revision: u64) -> OwnFile {
        OwnFile { key: key.into(), revision, size: 1, written: WallTime::default(), right: Right::Continue }
    }

    #[test]
    fn a_file_is_own_for_ten_minutes_and_by_its_last_write() {
        let (mut own, now) = (Own::default(), Instant::now());
        own.note(file("cams/1.tmp", 7), now);
        own.note(file("cams/1.tmp", 8), now);
        assert_eq!(own.find(b"cams/1.tmp", now), Some(&file("cams/1.tmp", 8)));
        assert_eq!(own.find(b"cams/2.tmp", now), None);
        assert_eq!(own.find(b"cams/1.tmp", now + Duration::from_millis(OWN_FOR_MS)), None);
        own.forget(b"cams/1.tmp");
        assert_eq!(own.files(now).count(), 0);
    }

    #[test]
    fn a_session_remembers_the_last_of_many() {
        let (mut own, now) = (Own::default(), Instant::now());
        for number in 0..1_000 {
            own.note(file(&format!("cams/{number}"), number), now);
            own.make_folder(format!("cams/{number}/").into());
        }
        assert_eq!((own.files(now).count(), own.folders().count()), (FILES_MAX, FOLDERS_MAX));
        assert!(own.find(b"cams/999", now).is_some() && own.has_folder(b"cams/999/"));
    }

    #[test]
    fn a_folder_that_was_made_is_there_with_all_above_it() {
        let mut own = Own::default();
        own.make_folder(b"cams/2026/12/".to_vec());
        assert!(own.has_folder(b"cams/2026/12/") && own.has_folder(b"cams/2026/"));
        assert!(!own.has_folder(b"cams/2027/"));
        assert!(!own.remove_folder(b"cams/2026/") && own.remove_folder(b"cams/2026/12/"));
        assert!(!own.has_folder(b"cams/2026/"));
    }
}
