//! Lists the backups in a directory, and loads and saves its retention policy in `retention.json`.
//!
//! The modules `retention` and `loss` do no I/O. This one reads the keys for them, to compare each backup
//! (`old`) with its successor (`next`).

use std::{
    collections::{BTreeMap, HashSet},
    path::Path,
};

use proto::v1::BackupRecord;

use crate::{
    loss::{arrivals, folder_of, losses},
    manifest::{Bucket, Manifest},
    repository::{ManifestName, Repository},
    retention::{BackupSummary, Policy, SuccessorDiff, UnderRules},
};
use client::Error;
use transfer::bucket_rules::can_delete;

pub const POLICY_FILE: &str = "retention.json";

pub struct Catalog {
    /// The readable backups, oldest first.
    pub backups: Vec<BackupSummary>,
    /// Backups that cannot be read, with the reasons.
    pub damaged: Vec<(ManifestName, String)>,
}

impl Catalog {
    pub fn read(repository: &Repository) -> Result<Catalog, Error> {
        let mut catalog = Catalog { backups: Vec::new(), damaged: Vec::new() };
        for name in repository.manifests()? {
            match repository.manifest(&name)? {
                Ok(manifest) => catalog.backups.push(BackupSummary::of(name, &manifest)),
                Err(why) => catalog.damaged.push((name, why)),
            }
        }
        Ok(catalog)
    }

    /// Returns the names of all backups: first the readable ones, then the damaged ones.
    pub fn names(&self) -> Vec<ManifestName> {
        let readable = self.backups.iter().map(|backup| &backup.name);
        readable.chain(self.damaged.iter().map(|(name, _)| name)).cloned().collect()
    }

    /// Returns the stored policy, updated to protect the backups that need it; `None` if its file is damaged.
    pub fn policy(&self, repository: &Repository) -> Result<Option<Policy>, Error> {
        let mut policy = self.stored_policy(repository)?;
        if let Some(policy) = &mut policy {
            self.update(repository, policy);
        }
        Ok(policy)
    }

    /// Returns the policy as it was last written, or the initial one if there is no file; `None` if the file
    /// is damaged.
    pub fn stored_policy(&self, repository: &Repository) -> Result<Option<Policy>, Error> {
        Ok(match repository.read(Path::new(POLICY_FILE))? {
            Some(bytes) => {
                serde_json::from_slice(&bytes).ok().filter(|policy: &Policy| policy.keep != Some(0))
            }
            None => Some(Policy::initial(&self.backups)),
        })
    }

    /// Updates which backups the policy protects. This reads the keys of those that it has not compared yet.
    pub fn update(&self, repository: &Repository, policy: &mut Policy) {
        policy.update(&self.backups, &self.names(), |old, next| compare(repository, old, next));
    }
}

/// Returns what was lost between `old` and `next`; `None` if either manifest, or a key file of `next`, is
/// damaged. Damaged key files of `old` are skipped, because they hold no copy to protect.
fn compare(repository: &Repository, old: &ManifestName, next: &ManifestName) -> Option<SuccessorDiff> {
    let old = repository.manifest(old).ok()?.ok()?;
    let next = repository.manifest(next).ok()?.ok()?;
    let has_deletion_rule = |manifest: &Manifest, folder: &[u8]| {
        let mut buckets = manifest.buckets.iter();
        buckets.any(|bucket| {
            folder.strip_suffix(b"/") == Some(bucket.name.as_bytes()) && can_delete(&bucket.rules())
        })
    };

    let mut is_intact = true;
    let next_files = next.files.iter().map_while(|file| {
        let records = repository.records(file);
        is_intact &= records.is_some();
        records
    });
    let old_files = old.files.iter().filter_map(|file| repository.records(file));

    // A rule excuses a loss only if both backups have one, because a new rule may itself be the mistake.
    let has_rules = |folder: &[u8]| has_deletion_rule(&old, folder) && has_deletion_rule(&next, folder);
    let arrived = arrivals(
        unshared_records(repository, &old, &next),
        unshared_records(repository, &next, &old),
        |folder| has_deletion_rule(&next, folder),
    );

    let mut old_counts = KeyCounts::of_same_rules(&old, &next);
    let mut next_counts = old_counts.clone();
    let old_records = old_files.flatten().inspect(|record| old_counts.add(record));
    let next_records = next_files.flatten().inspect(|record| next_counts.add(record));
    let mut folder_losses = losses(old_records, next_records, has_rules, &arrived);

    // On full disks, `delete-oldest` replaces old files by new ones even without a size limit.
    folder_losses.retain(|loss| {
        let turns_over = deletes_oldest(&old, &loss.folder) && deletes_oldest(&next, &loss.folder);
        loss.has_shrunk() || loss.is_rewritten() || !turns_over
    });

    is_intact
        .then(|| SuccessorDiff { losses: folder_losses, under_rules: old_counts.with_next(&next_counts) })
}

/// The number of keys in selected buckets, by the bucket's name with a trailing slash.
#[derive(Clone)]
struct KeyCounts(BTreeMap<Vec<u8>, u64>);

impl KeyCounts {
    /// Starts a count at 0 for each bucket that has the same deletion rule in both backups.
    fn of_same_rules(old: &Manifest, next: &Manifest) -> KeyCounts {
        let buckets =
            old.buckets.iter().filter(|old| next.buckets.iter().any(|next| has_same_rule(old, next)));
        KeyCounts(buckets.map(|bucket| (format!("{}/", bucket.name).into_bytes(), 0)).collect())
    }

    fn add(&mut self, record: &BackupRecord) {
        if let Some(count) = self.0.get_mut(folder_of(&record.key)) {
            *count += 1;
        }
    }

    /// Sums these counts and those of the next backup. Buckets that have become empty are left out.
    fn with_next(&self, next: &KeyCounts) -> UnderRules {
        let not_emptied = self.0.iter().filter(|(folder, _)| next.0[*folder] > 0);
        UnderRules { keys: not_emptied.map(|(_, keys)| keys).sum(), next_keys: next.0.values().sum() }
    }
}

/// Returns whether both are the same bucket, and delete files at the same age or at the same size limit.
fn has_same_rule(old: &Bucket, next: &Bucket) -> bool {
    let has_same_keep = old.keep_s > 0 && old.keep_s == next.keep_s;
    let has_same_max = old.max_bytes > 0 && old.max_bytes == next.max_bytes;
    old.name == next.name && (has_same_keep || has_same_max && old.deletes_oldest && next.deletes_oldest)
}

fn deletes_oldest(backup: &Manifest, folder: &str) -> bool {
    backup
        .buckets
        .iter()
        .any(|bucket| bucket.deletes_oldest && folder.strip_suffix('/') == Some(bucket.name.as_str()))
}

/// Returns the records in those key files of `backup` that `other` does not share. Skips damaged files.
fn unshared_records(
    repository: &Repository,
    backup: &Manifest,
    other: &Manifest,
) -> impl Iterator<Item = BackupRecord> {
    let shared: HashSet<&String> = other.files.iter().collect();
    backup
        .files
        .iter()
        .filter(move |file| !shared.contains(file))
        .filter_map(|file| repository.records(file))
        .flatten()
}

/// Writes the policy, unless the directory has it already.
pub fn save_policy(repository: &Repository, policy: &Policy) -> Result<(), Error> {
    let mut bytes = serde_json::to_vec_pretty(policy).expect("our own types are JSON");
    bytes.push(b'\n');
    if repository.read(Path::new(POLICY_FILE))?.as_ref() != Some(&bytes) {
        repository.replace(Path::new(POLICY_FILE), &bytes)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proto::v1::{Bucket, BucketRules, FreezeResponse, WhenFull};
    use tempfile::tempdir;

    use super::*;
    use crate::repository::{FileKind, OpenMode};

    /// Saves a backup with `key` and one key that never changes. Returns the hash of the file that has `key`.
    fn save(repository: &Repository, key: &str, rules: BucketRules) -> blake3::Hash {
        let buckets = vec![Bucket { name: "cams".into(), rules: Some(rules), ..Default::default() }];
        let mut manifest =
            Manifest::begin(&FreezeResponse { buckets, ..Default::default() }, "own".into(), b"");
        let files = ["a", key].map(|key| {
            repository.add_key_file(format!(r#"{{"key":"{key}","value":""}}"#).as_bytes()).unwrap()
        });
        manifest.files = files.map(|file| file.to_hex().to_string()).into();
        repository.complete(&manifest).unwrap();
        files[1]
    }

    /// Updates and saves the policy, and returns the numbers of the protected backups.
    fn protected(repository: &Repository) -> Vec<u64> {
        let catalog = Catalog::read(repository).unwrap();
        let policy = catalog.policy(repository).unwrap().unwrap();
        save_policy(repository, &policy).unwrap();
        catalog.names().iter().filter(|name| policy.protects(name)).map(|name| name.number).collect()
    }

    #[test]
    fn only_a_deletion_rule_in_both_backups_explains_a_loss() {
        let none = BucketRules::default();
        let keep = BucketRules { keep_s: 60, ..none };
        let refuse = BucketRules { max_bytes: 9, ..none };
        for (old, next, count) in [(keep, keep, 0), (refuse, refuse, 1), (none, keep, 1), (keep, none, 1)] {
            let folder = tempdir().unwrap();
            let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
            save(&repository, "cams/1", old);
            save(&repository, "z", next);
            assert_eq!(protected(&repository).len(), count, "{old:?} {next:?}");
        }
    }

    #[test]
    fn a_bucket_that_deletes_its_oldest_files_may_turn_over() {
        for (when_full, count) in [(WhenFull::DeleteOldest, 0), (WhenFull::Refuse, 1)] {
            let folder = tempdir().unwrap();
            let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
            let rules = BucketRules { when_full: when_full.into(), ..Default::default() };
            let buckets = vec![Bucket { name: "cams".into(), rules: Some(rules), ..Default::default() }];
            let head = FreezeResponse { buckets, ..Default::default() };

            for pictures in [10..30, 30..50] {
                let lines: Vec<_> =
                    pictures.map(|n| format!(r#"{{"key":"cams/{n}","value":"{n}{n}"}}"#)).collect();
                let file = repository.add_key_file(lines.join("\n").as_bytes()).unwrap();
                let mut manifest = Manifest::begin(&head, "own".into(), b"");
                manifest.files.push(file.to_hex().to_string());
                repository.complete(&manifest).unwrap();
            }

            assert_eq!(protected(&repository).len(), count, "{when_full:?}");
        }
    }

    #[test]
    fn a_damaged_successor_neither_feigns_nor_hides_a_loss() {
        let folder = tempdir().unwrap();
        let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
        save(&repository, "cams/1", BucketRules::default());
        let file = save(&repository, "cams/2", BucketRules::default());
        std::fs::remove_file(repository.path_of(FileKind::Keys, &file)).unwrap();
        assert!(protected(&repository).is_empty());

        save(&repository, "z", BucketRules::default());
        assert_eq!(protected(&repository), [1]);
    }

    #[test]
    fn a_deleted_successor_hides_no_loss() {
        let folder = tempdir().unwrap();
        let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
        save(&repository, "cams/1", BucketRules::default());
        save(&repository, "cams/2", BucketRules::default());
        assert!(protected(&repository).is_empty());

        repository.delete_manifests(&repository.manifests().unwrap()[1..]).unwrap();
        save(&repository, "z", BucketRules::default());
        assert_eq!(protected(&repository), [1]);
    }

    #[test]
    fn the_same_rule_explains_a_fall_of_all_keys_unless_none_is_left() {
        let keep = |keep_s| BucketRules { keep_s, ..Default::default() };
        let max = |max_bytes| BucketRules { max_bytes, when_full: WhenFull::DeleteOldest.into(), keep_s: 0 };

        for (old, next, left, count) in [
            (keep(60), keep(60), 5, 0),
            (max(60), max(60), 5, 0),
            (keep(60), keep(6), 5, 1),
            (max(60), max(6), 5, 1),
            (keep(60), keep(60), 0, 1),
        ] {
            let folder = tempdir().unwrap();
            let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
            for (rules, keys) in [(old, 40), (next, left)] {
                let buckets = vec![Bucket { name: "cams".into(), rules: Some(rules), ..Default::default() }];
                let head = FreezeResponse { buckets, ..Default::default() };
                let mut manifest = Manifest::begin(&head, "own".into(), b"");
                manifest.keys = keys;
                for number in 0..keys {
                    let line = format!(r#"{{"key":"cams/{number:02}","value":""}}"#);
                    manifest
                        .files
                        .push(repository.add_key_file(line.as_bytes()).unwrap().to_hex().to_string());
                }
                repository.complete(&manifest).unwrap();
            }

            assert_eq!(protected(&repository).len(), count, "{old:?} {next:?} {left}");
        }
    }
}
