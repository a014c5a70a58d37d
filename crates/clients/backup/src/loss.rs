//! Finds the top-level folders that lost much between two backups. Does no I/O.
//!
//! It needs only the keys, which backups of every version have, and reads them in constant memory. What the
//! user asked to have deleted is no loss: keys with a time to live, and folders with deletion rules.

use std::cmp::Reverse;

use proto::v1::BackupRecord;
use serde::{Deserialize, Serialize};

use crate::{
    blob_filter::BlobFilter,
    record::{content_hash, size_of},
};
use transfer::escape::escape;

/// The least number of changed or replaced files that is a loss; fewer are ordinary edits. Also the least
/// number of keys outside any folder that count as a folder; fewer are settings.
const MANY_FILES: u64 = 20;
/// Limit on the losses from one comparison. Those of the largest folders are kept.
const LOSSES_MAX: usize = 100;

/// Compares a folder in one backup (`files`, `bytes`) with the same folder in the next backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderLoss {
    /// The folder's name with its slash, escaped as in messages; empty for the keys outside any folder.
    pub folder: String,
    pub files: u64,
    pub bytes: u64,
    pub next_files: u64,
    pub next_bytes: u64,
    /// Files that are in both backups, with different contents.
    pub changed: u64,
    /// Files that are in both backups, with the same contents.
    pub unchanged: u64,
    /// Deleted or changed files whose contents have appeared under another key.
    #[serde(default)]
    pub renamed: u64,
}

impl FolderLoss {
    /// The files that were deleted or changed, and not just renamed.
    pub fn lost_files(&self) -> u64 {
        self.files.saturating_sub(self.unchanged).saturating_sub(self.renamed)
    }

    /// Returns whether the folder has fallen below half of its files, or half of its bytes.
    pub fn has_shrunk(&self) -> bool {
        self.next_files.saturating_mul(2) < self.files || self.next_bytes.saturating_mul(2) < self.bytes
    }

    /// Returns whether many files have changed, and fewer than half are unchanged. Deleted files count
    /// towards that half, so that a mix of both mistakes does not hide either.
    pub fn is_rewritten(&self) -> bool {
        self.changed >= MANY_FILES && 2 * self.unchanged < self.files
    }

    /// Returns whether many files, and more than half, were lost, however many are new. This catches
    /// ransomware that turns `a.jpg` into `a.jpg.locked`: it changes no file, and the folder keeps its size.
    fn is_replaced(&self) -> bool {
        self.lost_files() >= MANY_FILES && 2 * self.lost_files() > self.files
    }

    /// Counts one key, given its record in each backup that has it.
    fn count(&mut self, old: Option<&BackupRecord>, next: Option<&BackupRecord>, arrived: &BlobFilter) {
        if let Some(old) = old {
            self.files += 1;
            self.bytes += size_of(old);
        }
        if let Some(next) = next {
            self.next_files += 1;
            self.next_bytes += size_of(next);
        }

        let Some(hash) = old.map(content_hash) else { return };
        if next.map(content_hash) == Some(hash) {
            self.unchanged += 1;
        } else {
            self.changed += u64::from(next.is_some());
            self.renamed += u64::from(arrived.may_contain(&hash));
        }
    }
}

/// Returns the content hashes of the keys that are new or changed in `next`, to recognize renamed files. Keys
/// with a time to live, or in a folder with deletion rules, do not count: they will be deleted unnoticed.
pub(crate) fn arrivals(
    old: impl Iterator<Item = BackupRecord>,
    next: impl Iterator<Item = BackupRecord>,
    has_rules: impl Fn(&[u8]) -> bool,
) -> BlobFilter {
    let mut arrived = BlobFilter::default();
    let mut old = old.peekable();
    for record in next.filter(|record| is_lasting(record) && !has_rules(folder_of(&record.key))) {
        while old.next_if(|old| old.key < record.key).is_some() {}
        let hash = content_hash(&record);
        if !old.peek().is_some_and(|old| old.key == record.key && content_hash(old) == hash) {
            arrived.insert(&hash);
        }
    }
    arrived
}

/// The top-level folder with its slash; empty if the key is in none.
pub fn folder_of(key: &[u8]) -> &[u8] {
    &key[..key.iter().position(|byte| *byte == b'/').map_or(0, |slash| slash + 1)]
}

/// Returns whether the key has no time to live.
pub(crate) fn is_lasting(record: &BackupRecord) -> bool {
    record.expires == 0
}

/// Compares the keys of two backups, and returns the losses, those of the largest folders first.
///
/// Both lists must be in byte order. `has_rules` says whether a folder, named with its slash, has deletion
/// rules. `arrived` is the result of `arrivals`.
pub(crate) fn losses(
    old: impl Iterator<Item = BackupRecord>,
    next: impl Iterator<Item = BackupRecord>,
    has_rules: impl Fn(&[u8]) -> bool,
    arrived: &BlobFilter,
) -> Vec<FolderLoss> {
    let mut folder_losses = Vec::new();
    let mut record_if_lost = |folder: &[u8], counts: FolderLoss| {
        if (counts.has_shrunk() || counts.is_rewritten() || counts.is_replaced()) && !has_rules(folder) {
            folder_losses.push(FolderLoss { folder: escape(folder), ..counts });
            folder_losses.sort_by_key(|loss| Reverse(loss.bytes));
            folder_losses.truncate(LOSSES_MAX);
        }
    };

    let mut old = old.filter(is_lasting).peekable();
    let mut next = next.filter(is_lasting).peekable();
    // The keys of a folder are adjacent. Those outside any folder lie between the folders.
    let mut folder = Vec::new();
    let mut inside = FolderLoss::default();
    let mut outside = FolderLoss::default();
    while let Some(key) = old.peek().into_iter().chain(next.peek()).map(|record| record.key.clone()).min() {
        let counts = match key.iter().position(|byte| *byte == b'/') {
            Some(slash) => {
                if key[..=slash] != folder[..] {
                    record_if_lost(&folder, std::mem::take(&mut inside));
                    folder = key[..=slash].to_vec();
                }
                &mut inside
            }
            None => &mut outside,
        };
        let has_key = |record: &BackupRecord| record.key == key;
        counts.count(old.next_if(has_key).as_ref(), next.next_if(has_key).as_ref(), arrived);
    }

    record_if_lost(&folder, inside);
    if outside.files >= MANY_FILES {
        record_if_lost(b"", outside);
    }
    folder_losses
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    fn files(prefix: &str, numbers: Range<u32>, value: &str) -> Vec<BackupRecord> {
        let record = |number| BackupRecord {
            key: format!("{prefix}{number:03}").into(),
            value: value.to_owned().into(),
            ..Default::default()
        };
        numbers.map(record).collect()
    }

    /// Returns the names of the folders that have a loss, without regard to rules or renames.
    fn lost(old: &[Vec<BackupRecord>], next: &[Vec<BackupRecord>]) -> Vec<String> {
        let sorted = |parts: &[Vec<BackupRecord>]| {
            let mut records = parts.concat();
            records.sort_by(|one, other| one.key.cmp(&other.key));
            records.into_iter()
        };
        losses(sorted(old), sorted(next), |_| false, &BlobFilter::default())
            .into_iter()
            .map(|loss| loss.folder)
            .collect()
    }

    #[test]
    fn only_new_keys_that_last_make_a_rename() {
        let old = [files("a/", 0..30, "photo"), files("b/", 0..1, "photo")].concat();
        let has_rules = |folder: &[u8]| folder == b"cams/";
        for (folder, value, lost_files) in [("c/", "photo", 0), ("c/", "other", 30), ("cams/", "photo", 30)] {
            let next = [files("b/", 0..1, "photo"), files(folder, 0..30, value)].concat();
            let arrived = arrivals(old.iter().cloned(), next.iter().cloned(), has_rules);
            let found = losses(old.iter().cloned(), next.into_iter(), has_rules, &arrived);
            assert_eq!(found[0].lost_files(), lost_files, "{folder} {value}");
        }
    }

    #[test]
    fn thresholds() {
        // Of `all` files, `unchanged` stay as they are, and `changed` get `value`. The rest are deleted.
        for (all, unchanged, changed, value, is_loss) in [
            (4, 2, 0, "", false),
            (5, 2, 0, "", true),
            (1, 0, 1, "ab", false),
            (1, 0, 1, "a", true),
            (19, 0, 19, "evil", false),
            (20, 0, 20, "evil", true),
            (40, 20, 20, "evil", false),
            (41, 20, 21, "evil", true),
            (100, 20, 40, "evil", true),
        ] {
            let next =
                [files("a/", 0..unchanged, "good"), files("a/", unchanged..unchanged + changed, value)];
            let found = lost(&[files("a/", 0..all, "good")], &next);
            assert_eq!(found.len(), usize::from(is_loss), "{all} {unchanged} {changed} {value}");
        }
    }

    #[test]
    fn new_names_are_a_loss_only_with_new_contents() {
        for (all, replaced, value, is_loss) in [
            (20, 20, "evil", true),
            (20, 20, "good", false),
            (19, 19, "evil", false),
            (40, 20, "evil", false),
            (41, 21, "evil", true),
        ] {
            let old = files("a/", 0..all, "good");
            let next = [files("a/", replaced..all, "good"), files("a/locked-", 0..replaced, value)].concat();
            let arrived = arrivals(old.iter().cloned(), next.iter().cloned(), |_| false);
            let found = losses(old.into_iter(), next.into_iter(), |_| false, &arrived);
            assert_eq!(found.len(), usize::from(is_loss), "{all} {replaced} {value}");
        }
    }

    #[test]
    fn many_keys_outside_folders_count_as_one_folder() {
        let kept = [files("m/", 0..3, "v")];
        let old = |after| [files("a", 0..10, "v"), kept[0].clone(), files("z", 0..after, "v")];
        assert!(lost(&old(9), &kept).is_empty());
        assert_eq!(lost(&old(10), &kept), [""]);
    }

    #[test]
    fn expiry_is_no_loss() {
        let mut sessions = files("sessions/", 0..30, "v");
        sessions.iter_mut().for_each(|record| record.expires = 60);
        assert_eq!(lost(&[sessions, files("a/", 0..1, "v")], &[]), ["a/"]);
    }

    #[test]
    fn the_largest_losses_are_kept() {
        let mut old: Vec<_> = (0..LOSSES_MAX).map(|folder| files(&format!("{folder}/"), 0..1, "v")).collect();
        old.push(files("photos/", 0..1, "large"));
        let found = lost(&old, &[]);
        assert_eq!((found.len(), &found[0][..]), (LOSSES_MAX, "photos/"));
    }
}
