//! Property tests for the prune decision. Each seed gives a simulated folder in which it is known which files
//! the user deleted, and which only lie on an unplugged disk. Planted bugs show that the checks can fail.

use std::collections::BTreeSet;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use fastrand::Rng;

use super::decision::{DeletionEvidence, FolderFacts, HoldReason, PathKind, PruneAction, decide};

const SEEDS: u64 = 3_000;

/// What a folder looks like while its disk is away.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Outage {
    EmptyMountPoint,
    /// A program has created its folders again in the mount point.
    EmptyFolders,
    /// A program has written a file to a mount point that the system knows of.
    StrayFile,
    /// The system knows the mount point, and has removed it.
    NoMountPoint,
    DanglingLink,
    Unreadable,
}

const OUTAGES: [Outage; 6] = [
    Outage::EmptyMountPoint,
    Outage::EmptyFolders,
    Outage::StrayFile,
    Outage::NoMountPoint,
    Outage::DanglingLink,
    Outage::Unreadable,
];

/// Wrong variants of the decision. Most leave out a check, by answering it in favour of deletion.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    ChecksOnlyTheTop,
    CountsFoldersAsFiles,
    RemembersThatThereWereFiles,
    DoesNotLookAgain,
    IgnoresMounts,
    DanglingMeansMissing,
    UnreadableMeansMissing,
    KeepsWhatBecameAFolder,
    DistrustsMissingFolders,
    IgnoresConfirmation,
    ConfirmsUnreadable,
    TrustsEveryEmptyFolder,
    ForgetsEarlierRuns,
}

/// A simulated synced folder, a part of which lies on a disk that can be unplugged.
#[derive(Debug)]
struct World {
    /// The files that really exist, with the disk plugged in.
    files: BTreeSet<PathBuf>,
    folders: BTreeSet<PathBuf>,
    /// The keys in the cluster: the files as they were before the user's changes.
    keys: BTreeSet<PathBuf>,
    /// Whether an earlier run has recorded the ordinary folders.
    is_recorded: bool,
    /// The disk's mount point.
    disk: PathBuf,
    outage: Outage,
    is_away: bool,
    /// The disk is plugged in or unplugged after this many further lookups; `None` for never.
    changes_in: Option<usize>,
    bug: Option<Bug>,
    /// The stale cache of `Bug::RemembersThatThereWereFiles`.
    had_files: BTreeSet<PathBuf>,
    /// The stale cache of `Bug::DoesNotLookAgain`.
    was_missing: BTreeSet<PathBuf>,
}

impl World {
    fn new(random: &mut Rng, bug: Option<Bug>) -> World {
        let mut path = |number| {
            let folders: PathBuf = (0..random.usize(..4)).map(|_| ["a", "ab"][random.usize(..2)]).collect();
            folders.join(format!("{number}.jpg"))
        };
        let keys: BTreeSet<PathBuf> = (0..12).map(&mut path).collect();
        let mut folders: BTreeSet<PathBuf> =
            keys.iter().flat_map(|key| key.ancestors().skip(1)).map(PathBuf::from).collect();

        // The user deletes a folder, replaces a file with a folder, or deletes a file.
        let mut files = keys.clone();
        for _ in 0..random.usize(..5) {
            let Some(file) = random.choice(&files).cloned() else { break };
            let Some(folder) = random.choice(&folders).cloned() else { break };
            match random.usize(..4) {
                0 if folder.parent().is_some() => {
                    files.retain(|path| !path.starts_with(&folder));
                    folders.retain(|path| !path.starts_with(&folder));
                }
                1 => {
                    files.remove(&file);
                    files.insert(file.join("inside"));
                    folders.insert(file);
                }
                _ => drop(files.take(&file)),
            }
        }

        let disk = random.choice(&folders).cloned().expect("the top is never removed");
        // If the top itself is missing or cannot be read, the command does not get this far.
        let outage = OUTAGES[random.usize(..if disk.parent().is_none() { 3 } else { OUTAGES.len() })];
        let is_away = random.bool();
        let changes_in = random.bool().then(|| random.usize(..60));
        let had_files = BTreeSet::new();
        let was_missing = BTreeSet::new();
        let is_recorded = random.bool();
        World {
            files,
            folders,
            keys,
            is_recorded,
            disk,
            outage,
            is_away,
            changes_in,
            bug,
            had_files,
            was_missing,
        }
    }

    /// Counts one lookup, and plugs or unplugs the disk when that is due.
    fn tick(&mut self) {
        self.is_away ^= self.changes_in == Some(0);
        self.changes_in = self.changes_in.and_then(|calls| calls.checked_sub(1));
    }

    /// Returns what the file system shows at `path` now, which can mislead while the disk is away.
    fn visible(&self, path: &Path) -> PathKind {
        let real = match (self.files.contains(path), self.folders.contains(path)) {
            (true, _) => PathKind::File,
            (_, true) => PathKind::Folder,
            _ => PathKind::Missing,
        };

        if !self.is_away || !path.starts_with(&self.disk) {
            return real;
        }
        match self.outage {
            Outage::DanglingLink if path == self.disk => PathKind::DanglingLink,
            Outage::NoMountPoint => PathKind::Missing,
            _ if path == self.disk => PathKind::Folder,
            Outage::Unreadable => PathKind::Unreadable,
            Outage::EmptyFolders if real == PathKind::Folder => real,
            _ => PathKind::Missing,
        }
    }

    /// Runs the decision for a key, with the planted bug if there is one.
    fn verdict(&mut self, key: &Path, evidence: DeletionEvidence) -> PruneAction {
        let evidence =
            if self.bug == Some(Bug::IgnoresConfirmation) { DeletionEvidence::None } else { evidence };
        self.was_missing.clear();

        match (decide(self, key.as_os_str().as_bytes(), evidence), self.bug) {
            (_, Some(Bug::KeepsWhatBecameAFolder)) if self.folders.contains(key) => PruneAction::Keep,
            (PruneAction::Delete, Some(Bug::DistrustsMissingFolders))
                if evidence == DeletionEvidence::None && !self.folders.contains(key.parent().unwrap()) =>
            {
                PruneAction::Hold(key.into(), HoldReason::Empty)
            }
            (PruneAction::Hold(..), Some(Bug::ConfirmsUnreadable))
                if evidence == DeletionEvidence::Confirmed =>
            {
                PruneAction::Delete
            }
            (verdict, _) => verdict,
        }
    }
}

impl FolderFacts for World {
    fn entry(&mut self, path: &Path) -> PathKind {
        self.tick();
        match (self.visible(path), self.bug) {
            (_, Some(Bug::DoesNotLookAgain)) if self.was_missing.contains(path) => PathKind::Missing,
            (PathKind::DanglingLink, Some(Bug::DanglingMeansMissing))
            | (PathKind::Unreadable, Some(Bug::UnreadableMeansMissing))
            | (PathKind::Missing, _) => {
                self.was_missing.insert(path.into());
                PathKind::Missing
            }
            (entry, _) => entry,
        }
    }

    fn has_files(&mut self, folder: &Path) -> bool {
        self.tick();
        let folder = if self.bug == Some(Bug::ChecksOnlyTheTop) { Path::new("") } else { folder };
        let has = |all: &BTreeSet<PathBuf>, kind| {
            all.iter().any(|path| path != folder && path.starts_with(folder) && self.visible(path) == kind)
        };

        let has_files = has(&self.files, PathKind::File)
            || self.is_away && self.outage == Outage::StrayFile && self.disk.starts_with(folder)
            || self.bug == Some(Bug::CountsFoldersAsFiles) && has(&self.folders, PathKind::Folder)
            || self.bug == Some(Bug::RemembersThatThereWereFiles) && self.had_files.contains(folder);
        if has_files {
            self.had_files.insert(folder.into());
        }
        has_files
    }

    /// Also counts the folders on the disk as ordinary, as if it were replaced by one with the same folders.
    fn was_ordinary(&mut self, folder: &Path) -> bool {
        let had_files = self.keys.iter().any(|key| key.starts_with(folder) && !key.starts_with(&self.disk));
        let is_ordinary = folder != self.disk && (had_files || folder.starts_with(&self.disk));
        match self.bug {
            Some(Bug::TrustsEveryEmptyFolder) => true,
            Some(Bug::ForgetsEarlierRuns) => false,
            _ => self.is_recorded && is_ordinary && folder.parent().is_some(),
        }
    }

    fn unreliable_mount(&mut self, missing: &Path) -> Option<PathBuf> {
        self.tick();
        let is_known = matches!(self.outage, Outage::StrayFile | Outage::NoMountPoint);
        (self.is_away && is_known && missing.starts_with(&self.disk) && self.bug != Some(Bug::IgnoresMounts))
            .then(|| self.disk.clone())
    }
}

/// Describes the first property that is violated for this seed, or returns `None` if all hold.
fn violation(seed: u64, bug: Option<Bug>) -> Option<String> {
    let mut random = Rng::with_seed(seed);
    let mut world = World::new(&mut random, bug);
    let evidence = if random.usize(..4) == 0 { DeletionEvidence::Confirmed } else { DeletionEvidence::None };
    let was_away = world.is_away;
    let is_steady = world.changes_in.is_none();

    for key in world.keys.clone() {
        let verdict = world.verdict(&key, evidence);
        let is_deleted = verdict == PruneAction::Delete;

        let exists = world.files.contains(&key);
        let is_affected = (was_away || !is_steady) && key.starts_with(&world.disk);
        let is_unreadable = is_affected && world.outage == Outage::Unreadable;
        let nearest = key.ancestors().skip(1).find(|folder| world.folders.contains(*folder)).unwrap();
        let has_neighbours = world.files.iter().any(|file| {
            file.starts_with(nearest) && (!was_away && is_steady || !file.starts_with(&world.disk))
        });
        let is_known_ordinary = world.is_recorded
            && !key.starts_with(&world.disk)
            && world.files.iter().any(|file| !file.starts_with(&world.disk));

        let property = match evidence {
            _ if exists && !is_affected && verdict != PruneAction::Keep => {
                "a file that is there keeps its key"
            }
            _ if exists && is_unreadable && is_deleted => "what cannot be read is never deleted",
            DeletionEvidence::None if exists && is_deleted => "a disk that is away loses no key",
            DeletionEvidence::None if exists && is_affected && is_steady && verdict == PruneAction::Keep => {
                "a key that is held back is reported"
            }
            DeletionEvidence::None if !exists && !is_affected && has_neighbours && !is_deleted => {
                "an ordinary deletion needs no confirmation"
            }
            DeletionEvidence::None if !exists && is_known_ordinary && !is_deleted => {
                "an emptied ordinary folder is mirrored"
            }
            DeletionEvidence::Confirmed
                if is_steady && !is_unreadable && (!exists || is_affected) && !is_deleted =>
            {
                "a confirmed mirror is exact"
            }
            _ => continue,
        };
        return Some(format!("seed {seed}: {property}: {key:?} got {verdict:?} in {world:?}"));
    }
    None
}

#[test]
fn deletes_what_is_gone_and_nothing_else() {
    assert_eq!((0..SEEDS).find_map(|seed| violation(seed, None)), None);
}

#[test]
fn planted_bugs_are_found() {
    for (bug, property) in [
        (Bug::ChecksOnlyTheTop, "loses no key"),
        (Bug::CountsFoldersAsFiles, "loses no key"),
        (Bug::RemembersThatThereWereFiles, "loses no key"),
        (Bug::DoesNotLookAgain, "loses no key"),
        (Bug::IgnoresMounts, "loses no key"),
        (Bug::DanglingMeansMissing, "loses no key"),
        (Bug::UnreadableMeansMissing, "never deleted"),
        (Bug::KeepsWhatBecameAFolder, "ordinary deletion"),
        (Bug::DistrustsMissingFolders, "ordinary deletion"),
        (Bug::IgnoresConfirmation, "is exact"),
        (Bug::ConfirmsUnreadable, "never deleted"),
        (Bug::TrustsEveryEmptyFolder, "loses no key"),
        (Bug::ForgetsEarlierRuns, "emptied ordinary folder"),
    ] {
        let mut found = (0..SEEDS).filter_map(|seed| violation(seed, Some(bug)));
        assert!(found.any(|violation| violation.contains(property)), "{bug:?} is not found");
    }
}
