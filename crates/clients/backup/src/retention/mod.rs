//! Decides which backups may be deleted. Does no I/O.
//!
//! A *series* is the backups of one cluster with one prefix. A backup is *incomplete* if it lacks some
//! values, and *stale* if it was read from one board without a quorum. Its *successors* are the newer backups
//! of its series that can displace it; "the successor" is the first of them.
//!
//! Promises:
//! - a backup expires only when its series has `keep` newer ones, and `keep` is what the user last asked for;
//! - an incomplete backup never displaces a complete one, so the last complete one always stays;
//! - a stale backup displaces none, not even another stale one, whose board may have had more;
//! - a backup whose successor has less than half its keys is *protected*: it stays until the user releases
//!   it. That does not hold if the rules of buckets explain the fall;
//! - so is one whose successor has [lost much of a folder](super::loss), if that is the folder's oldest loss.
//!   Its largest and its newest loss protect a backup until another one takes that place. So a folder that
//!   changes every day does not fill the disk, and a trifle does not use up its protection;
//! - some expired backups are archived instead of deleted, as `archive` explains;
//! - backups of other clusters never expire: one of them may be all that is left of its cluster.

mod archive;
mod recovery;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{loss::FolderLoss, manifest::Manifest, repository::ManifestName};

const KEEP_DEFAULT: u32 = 7;
/// Stands for a prefix's number to keep that was lost. Older versions, too, keep all backups with it.
const KEEP_UNKNOWN: u32 = u32::MAX;

/// A backup without its contents. It is stored in [`Policy::inventory`], so a new field needs a default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSummary {
    pub name: ManifestName,
    pub cluster: String,
    pub cluster_id: String,
    pub prefix: Vec<u8>,
    pub time: String,
    pub keys: u64,
    pub bytes: u64,
    pub is_complete: bool,
    pub is_stale: bool,
    /// The buckets that were removed from the backup because the disk was full, or to archive it.
    pub trimmed: Vec<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_archived: bool,
}

/// The contents of `retention.json`. Backups are identified by the file names of their manifests, because a
/// number can be used again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// How many backups of each series to keep; `None` if that is not known, so that all stay.
    pub keep: Option<u32>,
    /// Overrides `keep` for the series with a prefix. The map's key is the prefix with ASCII escapes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    keep_by_prefix: BTreeMap<String, u32>,
    /// The protected backups. They are stored because the successor that showed the loss will expire.
    protected: BTreeSet<String>,
    /// Those of `protected` that only the largest or the newest loss of a folder protects. Version 0.4 drops
    /// this field, and they then stay until they are released.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    replaceable: BTreeSet<String>,
    /// The backups that the user has released. They are never protected or archived again.
    released: BTreeSet<String>,
    /// Each backup's comparison with its successor. It is stored because the successor will expire, and
    /// because comparing reads all keys. Version 0.3 drops this field, and still honours `protected`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    compared: BTreeMap<String, Comparison>,
    /// Those of `protected` whose comparison was lost with the policy's file, each with the number of its
    /// files that the next remaining backup lacked.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    precautionary: BTreeMap<String, u64>,
    /// The backups that the directory should have, oldest first. Versions up to 0.8 drop this field, so the
    /// backups that they prune are not missed.
    #[serde(default)]
    pub inventory: Vec<BackupSummary>,
    /// Whether the policy stands in for a damaged or missing file, and the user has not confirmed `keep` yet.
    #[serde(skip)]
    pub is_recovered: bool,
}

/// The stored result of comparing a backup with its first readable successor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Comparison {
    successor: String,
    losses: Vec<FolderLoss>,
    /// How many keys the first successor had. Version 0.4 did not record it.
    #[serde(default)]
    next_keys: Option<u64>,
    #[serde(default)]
    under_rules: UnderRules,
}

/// How a backup differs from its successor.
#[derive(Default)]
pub struct SuccessorDiff {
    pub losses: Vec<FolderLoss>,
    pub under_rules: UnderRules,
}

/// How many keys are in buckets that have the same deletion rule in both backups, and have not become empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnderRules {
    pub keys: u64,
    pub next_keys: u64,
}

/// How long a loss protects a backup.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Protection {
    /// Until a larger or newer loss of the same folder takes this one's place.
    UntilReplaced,
    /// Until the user releases the backup.
    UntilReleased,
}

impl BackupSummary {
    pub fn of(name: ManifestName, manifest: &Manifest) -> BackupSummary {
        BackupSummary {
            name,
            cluster: manifest.cluster.clone(),
            cluster_id: manifest.cluster_id.clone(),
            prefix: manifest.prefix(),
            time: manifest.time.clone(),
            keys: manifest.keys,
            bytes: manifest.bytes,
            is_complete: manifest.is_complete(),
            is_stale: manifest.stale.is_some(),
            trimmed: manifest.trimmed.clone(),
            is_archived: manifest.archived,
        }
    }

    /// Whether the backup is still as it was made: neither trimmed nor archived.
    fn is_original(&self) -> bool {
        self.trimmed.is_empty() && !self.is_archived
    }

    /// Whether this backup is of the same series as the other, and no less reliable.
    fn can_stand_in_for(&self, other: &BackupSummary) -> bool {
        (&self.cluster_id, &self.prefix) == (&other.cluster_id, &other.prefix)
            && !self.is_stale
            && (self.is_complete || !other.is_complete)
    }
}

/// All lists of backups begin with the oldest.
impl Policy {
    /// Returns the policy for a directory that has none. If a series has more backups than the default,
    /// `keep` is unknown: somebody asked an earlier version for more, and only they know for how many.
    pub fn initial(backups: &[BackupSummary]) -> Policy {
        let has_more = (0..backups.len()).any(|at| successors(backups, at).count() >= KEEP_DEFAULT as usize);
        Policy { keep: (!has_more).then_some(KEEP_DEFAULT), ..Policy::default() }
    }

    /// Protects the backups from before a loss, and forgets those that are not in `present`, which also lists
    /// the damaged and missing ones. `compare` returns what the second backup has lost, or `None` if it
    /// cannot be read.
    pub fn update(
        &mut self,
        backups: &[BackupSummary],
        present: &[ManifestName],
        mut compare: impl FnMut(&ManifestName, &ManifestName) -> Option<SuccessorDiff>,
    ) {
        let candidates: Vec<usize> = (0..backups.len())
            .filter(|&at| !backups[at].is_archived && !self.released.contains(&backups[at].name.file))
            .collect();
        for &at in &candidates {
            self.compare_with_successor(backups, at, &mut compare);
        }

        // Replaceable protection is decided afresh each time. It depends on later losses, so all comparisons
        // come first.
        for at in candidates {
            let file = &backups[at].name.file;
            if self.replaceable.remove(file) {
                self.protected.remove(file);
            }
            let Some(protection) = self.protection(backups, at) else { continue };
            if self.protected.insert(file.clone()) && protection == Protection::UntilReplaced {
                self.replaceable.insert(file.clone());
            }
        }

        let is_present = |file: &String| present.iter().any(|name| name.file == *file);
        self.protected.retain(is_present);
        self.replaceable.retain(is_present);
        self.released.retain(is_present);
        self.precautionary.retain(|file, _| is_present(file));
        self.compared.retain(|file, _| is_present(file));
    }

    /// Returns the strongest protection that `backups[at]` calls for; `None` if it needs none.
    fn protection(&self, backups: &[BackupSummary], at: usize) -> Option<Protection> {
        let backup = &backups[at];
        let next_keys = self.next_keys(&backup.name).or_else(|| Some(successors(backups, at).next()?.keys));
        if next_keys.is_some_and(|keys| self.large_fall(backup, keys).is_some()) {
            return Some(Protection::UntilReleased);
        }
        self.losses(&backup.name).iter().filter_map(|loss| self.protection_by(loss, backups, at)).max()
    }

    /// Returns the protection that the loss of one folder gives `backups[at]`; `None` unless it is the
    /// folder's oldest, largest or newest loss.
    fn protection_by(&self, loss: &FolderLoss, backups: &[BackupSummary], at: usize) -> Option<Protection> {
        let largest_in = |others: &[BackupSummary]| {
            others
                .iter()
                .filter(|other| {
                    other.can_stand_in_for(&backups[at]) && !self.released.contains(&other.name.file)
                })
                .flat_map(|other| self.losses(&other.name))
                .filter(|other| other.folder == loss.folder)
                .map(FolderLoss::lost_files)
                .max()
        };

        let Some(earlier) = largest_in(&backups[..at]) else { return Some(Protection::UntilReleased) };
        let later = largest_in(&backups[at + 1..]).unwrap_or(0);
        let own = loss.lost_files();
        let is_largest = own > earlier && own >= later;
        // A rename does not take the place of a real loss.
        let is_newest = own > 0 && later == 0;
        (is_largest || is_newest).then_some(Protection::UntilReplaced)
    }

    /// Returns how many keys were lost outside the buckets that rules delete from; `None` unless over half of
    /// the keys were lost, counted both with and without those buckets.
    ///
    /// Those buckets can only excuse a fall. Otherwise two deleted settings would keep all of the cameras'
    /// pictures.
    fn large_fall(&self, backup: &BackupSummary, next_keys: u64) -> Option<u64> {
        let under_rules =
            self.compared.get(&backup.name.file).map(|comparison| comparison.under_rules).unwrap_or_default();
        let others = backup.keys.saturating_sub(under_rules.keys);
        let next_others = next_keys.saturating_sub(under_rules.next_keys);
        let is_large = next_keys.saturating_mul(2) < backup.keys && next_others.saturating_mul(2) < others;
        is_large.then(|| others - next_others)
    }

    /// Returns how many keys the backup's first successor had; `None` if that was not recorded.
    fn next_keys(&self, name: &ManifestName) -> Option<u64> {
        self.compared.get(&name.file)?.next_keys
    }

    /// Compares `backups[at]` with its first readable successor, unless the result is stored already. A
    /// protected backup outlives that successor, and keeps the result.
    fn compare_with_successor(
        &mut self,
        backups: &[BackupSummary],
        at: usize,
        compare: &mut impl FnMut(&ManifestName, &ManifestName) -> Option<SuccessorDiff>,
    ) {
        let name = &backups[at].name;
        let next_keys = successors(backups, at).next().map(|next| next.keys);

        for next in successors(backups, at) {
            let is_settled = self.compared.get(&name.file).is_some_and(|comparison| {
                if comparison.successor == next.name.file {
                    comparison.next_keys.is_some()
                } else {
                    self.protects(name)
                }
            });
            if is_settled {
                return;
            }

            if let Some(SuccessorDiff { losses, under_rules }) = compare(name, &next.name) {
                let comparison =
                    Comparison { successor: next.name.file.clone(), losses, next_keys, under_rules };
                self.compared.insert(name.file.clone(), comparison);
                return;
            }
        }
    }

    /// Returns the folder losses between a backup and its successor; empty if the two were not compared.
    pub fn losses(&self, name: &ManifestName) -> &[FolderLoss] {
        self.compared.get(&name.file).map_or(&[], |compared| &compared.losses)
    }

    /// Returns how many files the successor has lost: the sum of the folder losses, or a large fall in the
    /// count of all keys, whichever is greater.
    pub fn lost_files(&self, backup: &BackupSummary) -> u64 {
        if let Some(lost_files) = self.precautionary.get(&backup.name.file) {
            return *lost_files;
        }

        let in_folders: u64 = self.losses(&backup.name).iter().map(FolderLoss::lost_files).sum();
        let fall = self.next_keys(&backup.name).and_then(|keys| self.large_fall(backup, keys));
        in_folders.max(fall.unwrap_or(0))
    }

    /// Sets how many backups with this prefix are kept. An empty prefix sets the default for all series.
    pub fn set_keep(&mut self, keep: u32, prefix: &[u8]) {
        match prefix {
            [] => self.keep = Some(keep),
            prefix => drop(self.keep_by_prefix.insert(prefix.escape_ascii().to_string(), keep)),
        }
    }

    /// Returns how many backups with this prefix are kept; `None` if all stay.
    pub fn keep_for(&self, prefix: &[u8]) -> Option<u32> {
        let keep = self.keep_by_prefix.get(&prefix.escape_ascii().to_string()).copied();
        if keep == Some(KEEP_UNKNOWN) { None } else { keep.or(self.keep) }
    }

    pub fn protects(&self, name: &ManifestName) -> bool {
        self.protected.contains(&name.file)
    }

    /// Lets a protected or archived backup expire for good. Returns false if it is neither, nor already
    /// released.
    pub fn release(&mut self, backup: &BackupSummary) -> bool {
        let file = &backup.name.file;
        if self.protected.remove(file) || backup.is_archived {
            self.released.insert(file.clone());
        }
        self.released.contains(file)
    }

    /// Returns the backups that may be deleted, including those that [`Policy::to_archive`] would spare.
    /// `pending` is a new backup that still needs space. It counts as a successor, but never as the only one.
    pub fn expired(
        &self,
        backups: &[BackupSummary],
        cluster_id: &str,
        pending: Option<&BackupSummary>,
    ) -> Vec<ManifestName> {
        let surplus = self.beyond_keep(backups, cluster_id, pending).into_iter();
        surplus.map(|backup| backup.name.clone()).filter(|name| !self.protects(name)).collect()
    }

    /// Returns the backups that stay only for the loss of a folder, and so may give up other folders for the
    /// pending one. One that is protected by the count of all keys stays whole, and so does one for which
    /// that is not known.
    pub fn trimmable(&self, backups: &[BackupSummary], pending: &BackupSummary) -> Vec<ManifestName> {
        self.beyond_keep(backups, &pending.cluster_id, Some(pending))
            .into_iter()
            .filter(|backup| !self.is_precautionary(&backup.name))
            .filter(|backup| self.protects(&backup.name) && !self.losses(&backup.name).is_empty())
            .filter(|backup| {
                self.next_keys(&backup.name).is_some_and(|keys| self.large_fall(backup, keys).is_none())
            })
            .map(|backup| backup.name.clone())
            .collect()
    }

    /// Protects the new manifest of a backup in the same way as its old one.
    pub fn inherit(&mut self, old: &ManifestName, new: &ManifestName) {
        for set in [&mut self.protected, &mut self.replaceable] {
            if set.contains(&old.file) {
                set.insert(new.file.clone());
            }
        }
        if let Some(comparison) = self.compared.get(&old.file).cloned() {
            self.compared.insert(new.file.clone(), comparison);
        }
    }

    /// Returns this cluster's backups that have at least `keep` successors, including the protected backups.
    /// An archived backup needs only one, because it had `keep` of them once.
    fn beyond_keep<'a>(
        &self,
        backups: &'a [BackupSummary],
        cluster_id: &str,
        pending: Option<&BackupSummary>,
    ) -> Vec<&'a BackupSummary> {
        let is_beyond = |(at, backup): &(usize, &BackupSummary)| {
            let Some(keep) = self.keep_for(&backup.prefix) else { return false };
            let newer = successors(backups, *at).count();
            let pending = usize::from(pending.is_some_and(|pending| pending.can_stand_in_for(backup)));
            backup.cluster_id == cluster_id
                && newer > 0
                && (backup.is_archived || newer + pending >= keep as usize)
        };
        backups.iter().enumerate().filter(is_beyond).map(|(_, backup)| backup).collect()
    }
}

/// Returns the newer, original backups that can stand in for `backups[at]`, oldest first.
fn successors(backups: &[BackupSummary], at: usize) -> impl Iterator<Item = &BackupSummary> {
    backups[at + 1..].iter().filter(move |newer| newer.is_original() && newer.can_stand_in_for(&backups[at]))
}

#[cfg(test)]
mod tests;
