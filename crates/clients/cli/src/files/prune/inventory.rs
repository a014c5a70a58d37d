//! Records the files that one run of `sync --delete` has seen, in 12 bytes each, to tell which ones vanish
//! during the run.
//!
//! A vanished file may have been renamed to a place that the upload had already passed, so its key stays. If
//! the file was not uploaded, the key of an even earlier name may be the cluster's only copy. So keys with
//! its size or file name stay too.

use std::{collections::BTreeSet, sync::Mutex};

use crate::{
    cluster::folders::folders_of,
    files::{
        names::last_part,
        walk::{LocalFile, WalkEntry},
    },
};

/// The files seen before and during the upload, each with how far the upload got with it.
pub struct Inventory(Mutex<InventoryEntries>);

#[derive(Default)]
struct InventoryEntries {
    /// The files that existed before the upload, sorted by id.
    initial: Vec<InventoryEntry>,
    /// The files that only the upload has seen, and the folders that vanished before it could read them.
    later: Vec<InventoryEntry>,
}

/// The finished inventory. It must be asked only about keys whose files are missing: if it knows such a file,
/// the file has vanished during the run.
pub struct VanishedFiles {
    /// All entries, sorted by id.
    entries: Vec<InventoryEntry>,
    unsent_names: BTreeSet<Fingerprint>,
    unsent_sizes: BTreeSet<Fingerprint>,
}

/// A short hash of a file name or a size. A collision only keeps a key until the next run.
type Fingerprint = [u8; 3];

/// The size of a file that vanished before it could be measured.
const UNKNOWN_SIZE: u64 = u64::MAX;

struct InventoryEntry {
    id: FileId,
    size: Fingerprint,
    state: UploadState,
}

/// Identifies a file by two short hashes: of the last part of its name, and of the whole name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct FileId {
    file_name: Fingerprint,
    path: [u8; 5],
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum UploadState {
    NotReached,
    /// The file is stored, or recorded in `UnstoredFiles`.
    Handled,
    /// The upload found the file or folder missing, and has reported that.
    ReportedVanished,
}

impl Inventory {
    /// Records the files that exist before the upload begins.
    pub fn take(walk: impl Iterator<Item = WalkEntry>) -> Inventory {
        let mut files = InventoryEntries::default();
        for visited in walk {
            if let WalkEntry::File(file) = visited {
                files.initial.push(InventoryEntry::new(&file.name, file.size, UploadState::NotReached));
            }
        }

        files.initial.sort_unstable_by_key(|entry| entry.id);
        // A walk can list a name twice if its file is replaced meanwhile.
        files.initial.dedup_by_key(|entry| entry.id);
        Inventory(Mutex::new(files))
    }

    pub fn mark_handled(&self, file: &LocalFile) {
        self.update(InventoryEntry::new(&file.name, file.size, UploadState::Handled));
    }

    /// Records that the upload found a file or folder missing. A folder's name ends in a slash. `size` is
    /// `None` if it is unknown.
    pub fn mark_vanished(&self, name: &[u8], size: Option<u64>) {
        self.update(InventoryEntry::new(name, size.unwrap_or(UNKNOWN_SIZE), UploadState::ReportedVanished));
    }

    fn update(&self, entry: InventoryEntry) {
        let mut files = self.0.lock().unwrap();
        match position(&files.initial, entry.id) {
            Some(index) => files.initial[index].state = entry.state,
            None => files.later.push(entry),
        }
    }

    pub fn finish(self) -> VanishedFiles {
        let InventoryEntries { initial: mut entries, later } = self.0.into_inner().unwrap();
        entries.extend(later);
        entries.sort_unstable_by_key(|entry| entry.id);
        let unsent = entries.iter().filter(|entry| entry.state != UploadState::Handled);
        let (unsent_names, unsent_sizes) = unsent.map(|entry| (entry.id.file_name, entry.size)).unzip();
        VanishedFiles { entries, unsent_names, unsent_sizes }
    }
}

impl VanishedFiles {
    /// Returns whether this key must be kept, because it may be the only copy of a vanished file.
    pub fn spares(&self, name: &[u8], size: u64) -> bool {
        self.state_of(name).is_some()
            || self.unsent_names.contains(&FileId::of(name).file_name)
            || self.unsent_sizes.contains(&digest(&size.to_le_bytes()))
    }

    /// Returns whether the key's own file has vanished without the upload reporting it.
    pub fn is_unreported(&self, name: &[u8]) -> bool {
        self.state_of(name).is_some_and(|state| state != UploadState::ReportedVanished)
    }

    /// Returns the state of a vanished folder above this file, or else that of the file. `None` if the run
    /// has seen neither.
    fn state_of(&self, name: &[u8]) -> Option<UploadState> {
        let mut paths = folders_of(name, b"").chain([name]);
        let index = paths.find_map(|path| position(&self.entries, FileId::of(path)))?;
        Some(self.entries[index].state)
    }
}

impl InventoryEntry {
    fn new(name: &[u8], size: u64, state: UploadState) -> InventoryEntry {
        InventoryEntry { id: FileId::of(name), size: digest(&size.to_le_bytes()), state }
    }
}

impl FileId {
    fn of(name: &[u8]) -> FileId {
        FileId { file_name: digest(last_part(name)), path: digest(name) }
    }
}

fn position(sorted: &[InventoryEntry], id: FileId) -> Option<usize> {
    sorted.binary_search_by_key(&id, |entry| entry.id).ok()
}

fn digest<const BYTES: usize>(bytes: &[u8]) -> [u8; BYTES] {
    *blake3::hash(bytes).as_bytes().first_chunk().expect("a hash has 32 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file() -> LocalFile {
        LocalFile { name: b"new/1.jpg".into(), path: "".into(), size: 3, modified: std::time::UNIX_EPOCH }
    }

    fn with_file() -> Inventory {
        Inventory::take([WalkEntry::File(file())].into_iter())
    }

    fn empty() -> Inventory {
        Inventory::take(std::iter::empty())
    }

    /// The file's own key, one of its name, one of its size, and an unrelated one.
    fn spared(inventory: Inventory) -> [bool; 4] {
        let vanished = inventory.finish();
        [("new/1.jpg", 9), ("old/1.jpg", 9), ("old/2.jpg", 3), ("old/2.jpg", 9)]
            .map(|(name, size)| vanished.spares(name.as_bytes(), size))
    }

    #[test]
    fn an_uploaded_file_spares_only_its_own_key() {
        for inventory in [with_file(), empty()] {
            inventory.mark_handled(&file());
            assert_eq!(spared(inventory), [true, false, false, false]);
        }
    }

    #[test]
    fn a_file_that_was_not_uploaded_spares_its_name_and_size() {
        assert_eq!(spared(with_file()), [true, true, true, false], "the upload never saw it");
        for (inventory, size) in [(with_file(), None), (empty(), Some(3))] {
            inventory.mark_vanished(b"new/1.jpg", size);
            assert_eq!(spared(inventory), [true, true, true, false]);
        }
    }

    #[test]
    fn a_vanished_folder_stands_for_its_files() {
        assert!(with_file().finish().is_unreported(b"new/1.jpg"));
        for inventory in [with_file(), empty()] {
            inventory.mark_vanished(b"new/", None);
            let vanished = inventory.finish();
            assert!(vanished.spares(b"new/1.jpg", 9) && !vanished.is_unreported(b"new/1.jpg"));
        }
    }

    #[test]
    fn a_file_takes_twelve_bytes() {
        assert_eq!(size_of::<InventoryEntry>(), 12);
    }
}
