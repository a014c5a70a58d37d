//! Decides whether a key may be deleted. Pure: all facts come from a [`FolderFacts`].
//!
//! A key is deleted only if its file is missing, and its location does not look like an unplugged disk. A
//! missing folder is an ordinary deletion. A folder without files is not, because that is what a disk leaves
//! behind, unless an earlier run saw that it is an ordinary folder.

use std::path::{Path, PathBuf};

use crate::files::names::{LocalTarget, target_of};

/// Answers questions about the synced folder, the *top*. Paths are relative to it, and its contents may
/// change between two calls.
pub trait FolderFacts {
    fn entry(&mut self, path: &Path) -> PathKind;
    /// Whether there is a file in this folder, at any depth.
    fn has_files(&mut self, folder: &Path) -> bool;
    /// Whether an earlier run saw this empty folder with files, on its parent's device. False for the top.
    fn was_ordinary(&mut self, folder: &Path) -> bool;
    /// Returns a mount point at or above a missing path whose disk may be unplugged or swapped, if any.
    fn unreliable_mount(&mut self, missing: &Path) -> Option<PathBuf>;
}

/// The kind of entry at a path. Links are followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathKind {
    File,
    Folder,
    Missing,
    DanglingLink,
    Unreadable,
}

/// The verdict on a key. Only `Delete` removes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PruneAction {
    /// The key's file exists, or the folder changed during the decision.
    Keep,
    Delete,
    /// The file was not found, but may still exist. The path is the one that raises the doubt.
    Hold(PathBuf, HoldReason),
    /// The file may have moved to this path, which was not uploaded.
    Renamed(PathBuf),
}

/// The reason why a path may be hiding files that still exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HoldReason {
    Empty,
    Unmounted,
    /// The path is the record of earlier mount points, and cannot be used.
    UnknownMounts,
    DanglingLink,
    Unreadable,
}

/// Evidence that a file was deleted, apart from the state of its folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeletionEvidence {
    None,
    /// The kernel has reported that this very file was deleted.
    Observed,
    /// The user has confirmed with `--yes` that the missing files are really gone.
    Confirmed,
}

/// Decides whether to keep, delete or hold back a key. `name` is the key without the prefix.
pub fn decide(source: &mut impl FolderFacts, name: &[u8], evidence: DeletionEvidence) -> PruneAction {
    let missing = match first_missing(source, name) {
        Ok(missing) => missing,
        Err(PruneAction::Hold(_, HoldReason::DanglingLink)) if evidence == DeletionEvidence::Confirmed => {
            return PruneAction::Delete;
        }
        Err(verdict) => return verdict,
    };

    // An observed deletion explains an empty subfolder, so then only an empty top is suspicious.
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

    // Look again: the files that were just found may be on a disk that has come back since the first lookup.
    match first_missing(source, name) {
        Ok(again) if again == missing => PruneAction::Delete,
        Ok(_) => PruneAction::Keep,
        Err(verdict) => verdict,
    }
}

/// Returns whether the folder is empty, and it or an empty folder above it may be a mount point.
fn looks_unplugged(source: &mut impl FolderFacts, folder: &Path) -> bool {
    !source.has_files(folder)
        && (!source.was_ordinary(folder)
            || folder.parent().is_none_or(|parent| looks_unplugged(source, parent)))
}

/// Returns the key's path through the first component that is missing, or is a file instead of a folder or
/// the reverse. The path is empty if no file can have this name.
///
/// `Err` carries a verdict: `Keep` if the whole path exists, or `Hold` if it cannot be followed.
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
