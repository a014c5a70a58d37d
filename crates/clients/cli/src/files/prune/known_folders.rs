//! Remembers between runs which subfolders are *ordinary*: they had files, and were not mount points. If such
//! a folder is empty, its files were deleted, and are not on an unplugged disk.
//!
//! Each synced folder has a *record* in the user's state directory, which is a list of hashes. A hash covers
//! a subfolder's path, the mount point above it, and its creation time, so that the same path on another disk
//! does not match. It covers no device number, because these change with a reboot.
//!
//! - A record that is missing or damaged matches nothing. Nor does a folder on a file system without creation
//!   times.
//! - A dry run writes the record too.
//! - Every run drops the folders that are gone or have become mount points. So a record that cannot be
//!   written may be stale, and is not used.
//! - A folder that any run has seen as a mount point, or above one, is never ordinary again: a stray file in
//!   it would look like evidence.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use super::local::{has_files, is_clutter};
use crate::files::mounts::MountTable;
use client::home;

/// Maximum number of folders in one record. Further folders are not known to be ordinary.
const FOLDERS_MAX: usize = 100_000;
/// Maximum number of records. Beyond it, the record that has been unchanged for longest is deleted.
pub const RECORDS_MAX: usize = 256;
const HASH_BYTES: usize = 16;
/// The file beside the records that lists the paths that are never ordinary, as up to [`FOLDERS_MAX`] hashes.
const MOUNT_POINTS: &str = "mount-points";

type Hash = [u8; HASH_BYTES];

/// Updates the record in `dir` of the synced folder `top`. Returns the ordinary subfolders that are now
/// empty, relative to `top`.
pub fn update(dir: &Path, top: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let top = top.canonicalize()?;
    let path = dir.join(hex::encode(hash(&[bytes(&top)])));
    home::make(dir)?;
    // Create no record for an empty `top`. The record may lie below it, and would then make the mount point
    // of an unplugged disk look filled.
    let (file, old) = lock_and_read(&path, has_files(&top))?;

    let mounts: BTreeSet<PathBuf> = MountTable::read().points().cloned().collect();
    let point = top.ancestors().find(|path| mounts.contains(*path)).unwrap_or(&top);
    let points = mounts.iter().filter(|mount| mount.starts_with(&top) || *mount == point);
    let excluded = exclude(&dir.join(MOUNT_POINTS), points.flat_map(|point| point.ancestors()))?;

    let mut scan = FolderScan {
        mounts,
        excluded,
        previously_ordinary: hashes(&old),
        capacity: FOLDERS_MAX,
        ..FolderScan::default()
    };
    scan.visit(&top, point, top.metadata()?.dev());

    let new: Vec<u8> = scan.ordinary.into_iter().flatten().collect();
    if new != old {
        // Overwrite in place, because a full disk must not preserve a stale record.
        file.set_len(0)?;
        file.write_all_at(&new, 0).and(file.sync_data())?;
        atomic_file::close_duplicate(&file)?;
    }
    forget_oldest(dir, &path)?;
    Ok(scan.emptied.iter().filter_map(|folder| Some(folder.strip_prefix(&top).ok()?.into())).collect())
}

/// Locks and reads a list of hashes. The lock lasts until the returned file is dropped.
fn lock_and_read(path: &Path, creates: bool) -> io::Result<(File, Vec<u8>)> {
    let file = File::options().read(true).write(true).create(creates).truncate(false).open(path)?;
    home::hand_over(path, path.parent().expect("it is in the state directory"))?;
    file.lock()?;
    let mut list = Vec::new();
    (&file).take((FOLDERS_MAX * HASH_BYTES) as u64).read_to_end(&mut list)?;
    Ok((file, list))
}

fn hashes(list: &[u8]) -> BTreeSet<Hash> {
    list.as_chunks().0.iter().copied().collect()
}

/// Adds folders to the list of paths that are never ordinary, stored at `path`. Returns the whole list.
fn exclude<'a>(path: &Path, folders: impl Iterator<Item = &'a Path>) -> io::Result<BTreeSet<Hash>> {
    let (file, old) = lock_and_read(path, true)?;
    let mut all = hashes(&old);
    let new: Vec<u8> =
        folders.map(|folder| hash(&[bytes(folder)])).filter(|hash| all.insert(*hash)).flatten().collect();
    if all.len() > FOLDERS_MAX {
        return Err(io::Error::other("too many mount points"));
    }

    if !new.is_empty() {
        // Append after the last whole hash, in case an earlier write was cut short.
        file.write_all_at(&new, (old.len() - old.len() % HASH_BYTES) as u64).and(file.sync_data())?;
        atomic_file::close(file)?;
    }
    Ok(all)
}

/// A scan of the synced folder that builds its new record.
#[derive(Default)]
struct FolderScan {
    mounts: BTreeSet<PathBuf>,
    /// The hashes of the paths that are never ordinary.
    excluded: BTreeSet<Hash>,
    previously_ordinary: BTreeSet<Hash>,
    /// The maximum size of `ordinary`.
    capacity: usize,
    ordinary: BTreeSet<Hash>,
    /// The ordinary folders that have no files now.
    emptied: Vec<PathBuf>,
}

impl FolderScan {
    /// Records the ordinary folders below `folder`, which lies on `device`, at or below the mount point
    /// `point`. Returns whether it has files at any depth, not counting other mounts.
    fn visit(&mut self, folder: &Path, point: &Path, device: u64) -> bool {
        let mut has_files = false;
        let mut subfolders = Vec::new();
        for entry in fs::read_dir(folder).into_iter().flatten().map_while(Result::ok) {
            match entry.file_type() {
                Ok(kind) if kind.is_dir() => subfolders.push(entry.path()),
                Ok(kind) => has_files |= kind.is_file() && !is_clutter(&entry.file_name()),
                Err(_) => {}
            }
        }

        for path in subfolders {
            let Ok(meta) = path.symlink_metadata() else { continue };
            // The mount table is needed too, because a bind mount may have its parent's device.
            if meta.dev() != device || self.mounts.contains(&path) {
                self.visit(&path, &path, meta.dev());
                continue;
            }

            let is_filled = self.visit(&path, point, device);
            has_files |= is_filled;

            // The creation time tells folders of the same path apart. Inode numbers repeat on other cards.
            let created = meta.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
            let Some(created) = created else { continue };
            if self.excluded.contains(&hash(&[bytes(&path)])) {
                continue;
            }

            let hash = hash(&[bytes(&path), bytes(point), &created.as_nanos().to_le_bytes()]);
            if (is_filled || self.previously_ordinary.contains(&hash)) && self.ordinary.len() < self.capacity
            {
                self.ordinary.insert(hash);
                if !is_filled {
                    self.emptied.push(path);
                }
            }
        }
        has_files
    }
}

fn bytes(path: &Path) -> &[u8] {
    path.as_os_str().as_bytes()
}

fn hash(parts: &[&[u8]]) -> Hash {
    *blake3::hash(&parts.join(&0)).as_bytes().first_chunk().expect("a hash has 32 bytes")
}

/// Deletes the least recently changed records beyond `RECORDS_MAX`, but never `current`.
pub fn forget_oldest(dir: &Path, current: &Path) -> io::Result<()> {
    let mut others: Vec<PathBuf> = fs::read_dir(dir)?
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path != current && !path.ends_with(MOUNT_POINTS))
        .collect();
    others.sort_by_cached_key(|path| path.metadata().and_then(|meta| meta.modified()).ok());
    others.iter().rev().skip(RECORDS_MAX - 1).try_for_each(|path| match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a directory for records, and a folder with the files `a/1` and `b/1`.
    fn fixture() -> (tempfile::TempDir, tempfile::TempDir) {
        let top = tempfile::tempdir().unwrap();
        for name in ["a", "b"] {
            fs::create_dir(top.path().join(name)).unwrap();
            fs::write(top.path().join(name).join("1"), "").unwrap();
        }
        (tempfile::tempdir().unwrap(), top)
    }

    #[test]
    fn only_an_intact_record_is_evidence() {
        let (dir, top) = fixture();
        let emptied = || update(dir.path(), top.path()).unwrap();
        assert_eq!(emptied(), [].into());

        fs::remove_file(top.path().join("a/1")).unwrap();
        assert_eq!(emptied(), ["a".into()].into());
        assert_eq!(emptied(), ["a".into()].into(), "the run before may have failed");

        let record = dir.path().join(hex::encode(hash(&[bytes(&top.path().canonicalize().unwrap())])));
        fs::write(&record, &fs::read(&record).unwrap()[1..]).unwrap();
        assert_eq!(emptied(), [].into());
    }

    #[test]
    fn an_empty_source_gets_no_record() {
        let home = tempfile::tempdir().unwrap();
        assert!(update(&home.path().join("state"), home.path()).is_err());
        assert!(!has_files(home.path()));
    }

    #[test]
    fn folders_and_records_are_bounded() {
        let (dir, top) = fixture();
        let mut scan = FolderScan { capacity: 1, ..FolderScan::default() };
        scan.visit(top.path(), top.path(), top.path().metadata().unwrap().dev());
        assert_eq!(scan.ordinary.len(), 1);

        for number in 0..RECORDS_MAX {
            File::create(dir.path().join(number.to_string())).unwrap();
        }
        File::open(dir.path().join("7")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
        update(dir.path(), top.path()).unwrap();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), RECORDS_MAX + 1);
        assert!(!dir.path().join("7").exists() && dir.path().join(MOUNT_POINTS).exists());

        let full: Vec<u8> = (0..FOLDERS_MAX as u128).flat_map(u128::to_le_bytes).collect();
        fs::write(dir.path().join(MOUNT_POINTS), full).unwrap();
        assert!(update(dir.path(), top.path()).is_err());
    }
}
