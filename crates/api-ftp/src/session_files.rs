//! The files that a session has sent, by the names that its client uses, and the folders that it made.
//!
//! Many cameras store a file under a temporary name, add to it, check its size, and rename it. The role `add` replaces
//! no older file, so the name may be taken, for example by what a broken connection has left. The file then gets a
//! free name, which the camera does not learn. Its later commands find the file through this map.
//!
//! A session may change the files that it created, for a limited time and as long as nobody else has written to
//! them. That gives nothing away: whoever holds the access key has sent these bytes on this connection.
//!
//! Some cameras send DELE before each picture, to clear a fixed name. They do not mean to delete the previous picture,
//! so the session also remembers which files arrived after a DELE of their name, and which pictures it has deleted.

use std::time::Duration;

use store::{Key, Meta, WallTime};
use tokio::time::Instant;

pub const OWNERSHIP_PERIOD: Duration = Duration::from_secs(600);
/// Beyond these numbers, the oldest one is forgotten.
const FILES_MAX: usize = 256;
const FOLDERS_MAX: usize = 64;
const CLEARED_NAMES_MAX: usize = 256;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentFile {
    /// The key that the client believes the file to have.
    pub name: Key,
    /// The key that has its bytes.
    pub key: Key,
    /// The write that stored it. If the key has another one by now, the file is somebody else's.
    pub revision: u64,
    pub size: u64,
    pub written: WallTime,
    /// False if the key had these bytes already. The session may then copy them, but the key stays as it is: knowing
    /// a picture must not suffice to delete it.
    pub is_own: bool,
}

impl SentFile {
    /// A file that the session has stored under the name that its client asked for.
    pub fn new(key: Key, meta: Meta, written: WallTime) -> SentFile {
        SentFile { name: key.clone(), key, revision: meta.modified, size: meta.size, written, is_own: true }
    }
}

#[derive(Debug)]
struct TrackedFile {
    file: SentFile,
    expires_at: Instant,
    follows_delete: bool,
}

#[derive(Debug, Default)]
pub struct SessionFiles {
    files: Vec<TrackedFile>,
    /// The names for which the client has sent DELE, whatever the reply was.
    cleared_names: Vec<Key>,
    /// Deleted pictures and videos whose names have not been used again.
    deleted: Vec<SentFile>,
    /// Each ends with a slash.
    folders: Vec<Vec<u8>>,
}

impl SessionFiles {
    pub fn insert(&mut self, file: SentFile, now: Instant) {
        self.forget(&file.name);
        let expires_at = now + OWNERSHIP_PERIOD;
        let follows_delete = self.cleared_names.contains(&file.name);
        push_bounded(&mut self.files, TrackedFile { file, expires_at, follows_delete }, FILES_MAX);
    }

    pub fn record_cleared_name(&mut self, name: &Key) {
        self.cleared_names.retain(|known| known != name);
        push_bounded(&mut self.cleared_names, name.clone(), CLEARED_NAMES_MAX);
    }

    pub fn record_deleted_file(&mut self, file: SentFile) {
        push_bounded(&mut self.deleted, file, CLEARED_NAMES_MAX);
    }

    pub fn take_deleted(&mut self, name: &Key) -> Option<SentFile> {
        let position = self.deleted.iter().position(|file| file.name == *name)?;
        Some(self.deleted.remove(position))
    }

    /// Whether the client had sent DELE for this name before it sent the file that has the name now.
    pub fn follows_delete(&self, name: &Key) -> bool {
        self.files.iter().any(|known| known.file.name == *name && known.follows_delete)
    }

    pub fn forget(&mut self, name: &Key) {
        self.files.retain(|known| known.file.name != *name);
    }

    pub fn find(&self, name: &Key, now: Instant) -> Option<&SentFile> {
        self.files(now).find(|file| file.name == *name)
    }

    pub fn files(&self, now: Instant) -> impl Iterator<Item = &SentFile> {
        self.files.iter().filter(move |known| now < known.expires_at).map(|known| &known.file)
    }

    pub fn make_folder(&mut self, folder: Vec<u8>) {
        if !self.has_folder(&folder) {
            push_bounded(&mut self.folders, folder, FOLDERS_MAX);
        }
    }

    pub fn has_folder(&self, folder: &[u8]) -> bool {
        self.folders.iter().any(|known| known.starts_with(folder))
    }

    /// Returns whether it was there.
    pub fn remove_folder(&mut self, folder: &[u8]) -> bool {
        let len_before = self.folders.len();
        self.folders.retain(|known| known != folder);
        self.folders.len() < len_before
    }

    pub fn folders(&self) -> impl Iterator<Item = &[u8]> {
        self.folders.iter().map(Vec::as_slice)
    }
}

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
            session_files.record_deleted_file(file(&format!("cams/{number}"), number));
            session_files.record_cleared_name(&key(&format!("cams/{number}")));
        }
        assert_eq!(
            (session_files.files(now).count(), session_files.folders().count()),
            (FILES_MAX, FOLDERS_MAX)
        );
        assert_eq!([session_files.cleared_names.len(), session_files.deleted.len()], [CLEARED_NAMES_MAX; 2]);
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
