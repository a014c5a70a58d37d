//! Decides whether a key may be deleted. Pure: all facts come from a [`FolderFacts`].
//!
//! A key is deleted only if its file is missing, and its location does not look like an unplugged disk. A
//! missing folder is an ordinary deletion. A folder without files is not, because that is what a disk leaves
//! behind, unless an earlier run saw that it is an ordinary folder.

use std::path::{Path, PathBuf};

use crate::files::names::{LocalTarget, target_of};

/// The folder that is mirrored. Paths are relative to it, and it may change between two calls.
pub trait FolderFacts {
    fn entry(&mut self, path: &Path) -> PathKind;
    /// Whether there is a file in this folder, at any depth.
    fn has_files(&mut self, folder: &Path) -> bool;
    /// Whether an earlier run saw this empty folder with files, on its parent's device. Never true for the top.
    fn was_ordinary(&mut self, folder: &Path) -> bool;
    /// The mount point at or above a missing path whose disk may be missing, or another one.
    fn unreliable_mount(&mut self, missing: &Path) -> Option<PathBuf>;
}

/// What is at a path. Links are followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathKind {
    File,
    Folder,
    Missing,
    DanglingLink,
    Unreadable,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PruneAction {
    Keep,
    Delete,
    /// The file was not found, but may exist, because of what is at this path.
    Hold(PathBuf, HoldReason),
    /// The file may have moved to this path, which was not uploaded.
    Renamed(PathBuf),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HoldReason {
    Empty,
    Unmounted,
    DanglingLink,
    Unreadable,
}

/// What is known of a deletion apart from the state of the folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeletionEvidence {
    None,
    /// The kernel has reported that this very file was deleted.
    Observed,
    /// The user has confirmed that what is missing is gone.
    Confirmed,
}

/// `name` is the key without the prefix.
pub fn decide(source: &mut impl FolderFacts, name: &[u8], evidence: DeletionEvidence) -> PruneAction {
    let missing = match first_missing(source, name) {
        Ok(missing) => missing,
        Err(PruneAction::Hold(_, HoldReason::DanglingLink)) if evidence == DeletionEvidence::Confirmed => {
            return PruneAction::Delete;
        }
        Err(verdict) => return verdict,
    };
    let top = Path::new("");
    let folder = if evidence == DeletionEvidence::Observed { top } else { missing.parent().unwrap_or(top) };
    if evidence == DeletionEvidence::None
        && let Some(point) = source.unreliable_mount(&missing)
    {
        return PruneAction::Hold(point, HoldReason::Unmounted);
    }
    if evidence != DeletionEvidence::Confirmed && looks_unplugged(source, folder) {
        return PruneAction::Hold(folder.into(), HoldReason::Empty);
    }
    // The files that were just found may be those of a disk that has come back since the first lookup.
    match first_missing(source, name) {
        Ok(again) if again == missing => PruneAction::Delete,
        Ok(_) => PruneAction::Keep,
        Err(verdict) => verdict,
    }
}

/// Whether the folder is empty, and it or an empty folder around it may be a mount point.
fn looks_unplugged(source: &mut impl FolderFacts, folder: &Path) -> bool {
    !source.has_files(folder)
        && (!source.was_ordinary(folder)
            || folder.parent().is_none_or(|parent| looks_unplugged(source, parent)))
}

/// The first part of the key's path that is missing, or is a file instead of a folder or the reverse. The
/// empty path if no file can have this name.
fn first_missing(source: &mut impl FolderFacts, name: &[u8]) -> Result<PathBuf, PruneAction> {
    let (target, target_kind) = match target_of(name) {
        Ok(LocalTarget::File(path)) => (path, PathKind::File),
        Ok(LocalTarget::Folder(path)) => (path, PathKind::Folder),
        Err(_) => return Ok(PathBuf::new()),
    };
    let mut path = PathBuf::new();
    for part in &target {
        path.push(part);
        let expected = if path == target { target_kind } else { PathKind::Folder };
        match source.entry(&path) {
            kind if kind == expected => {}
            PathKind::File | PathKind::Folder | PathKind::Missing => return Ok(path),
            PathKind::DanglingLink => return Err(PruneAction::Hold(path, HoldReason::DanglingLink)),
            PathKind::Unreadable => {
                return Err(PruneAction::Hold(path.parent().unwrap_or(&path).into(), HoldReason::Unreadable));
            }
        }
    }
    Err(PruneAction::Keep)
}
