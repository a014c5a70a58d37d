//! Lists the backups in a directory, and brings its retention policy up to date with them.
//!
//! The modules `retention` and `loss` do no I/O. This one reads the keys for them, to compare each backup
//! (`old`) with its successor (`next`).

use std::collections::{BTreeMap, HashSet};

use proto::v1::BackupRecord;

use crate::{
    blob_filter::BlobFilter,
    loss::{arrivals, folder_of, is_lasting, losses},
    manifest::{Bucket, Manifest},
    policy_file::{POLICY_COPY, POLICY_FILE, Unusable, read_policy},
    record::{content_hash, hash_of},
    repository::{ManifestName, Repository},
    retention::{BackupSummary, Policy, SuccessorDiff, UnderRules},
};
use client::Error;
use transfer::bucket_rules::can_delete;

pub struct Catalog {
    /// The readable backups, oldest first.
    pub backups: Vec<BackupSummary>,
    /// Backups that cannot be read, with the reasons.
    pub damaged: Vec<(ManifestName, String)>,
    /// The manifests whose absence is no damage.
    pub dismissed: Vec<ManifestName>,
    /// Whether the newest readable backup is from a version that writes the policy.
    expects_policy: bool,
}

impl Catalog {
    pub fn read(repository: &Repository) -> Result<Catalog, Error> {
        let mut catalog = Catalog {
            backups: Vec::new(),
            damaged: Vec::new(),
            dismissed: repository.dismissed()?,
            expects_policy: false,
        };
        for name in repository.manifests()? {
            match repository.manifest(&name)? {
                Ok(manifest) => {
                    catalog.expects_policy = manifest.implies_policy();
                    catalog.backups.push(BackupSummary::of(name, &manifest));
                }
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

    /// Returns the cluster of the newest readable backup, which commands without a cluster take for the own.
    pub fn newest_cluster(&self) -> Option<&str> {
        self.backups.last().map(|backup| backup.cluster_id.as_str())
    }

    pub fn is_damaged(&self, name: &ManifestName) -> bool {
        self.damaged.iter().any(|(damaged, _)| damaged == name)
    }

    /// Returns the backups of the policy's inventory whose manifests have vanished, oldest first.
    pub fn missing<'a>(&self, policy: &'a Policy) -> impl Iterator<Item = &'a BackupSummary> {
        let accounted_for = [self.names(), self.dismissed.clone()].concat();
        policy.inventory.iter().filter(move |backup| !accounted_for.contains(&backup.name))
    }

    /// Lets the user delete the damaged manifests by hand, except for protected ones, which need a release.
    pub fn dismiss_damaged(&self, repository: &Repository, policy: &Policy) -> Result<(), Error> {
        let mut unprotected = self.damaged.iter().filter(|(name, _)| !policy.protects(name));
        unprotected.try_for_each(|(name, _)| repository.dismiss(name))
    }

    /// Returns the stored policy, updated to protect the backups that need it.
    pub fn policy(&self, repository: &Repository) -> Result<Policy, Error> {
        let mut policy = self.stored_policy(repository)?;
        self.update(repository, &mut policy);
        Ok(policy)
    }

    /// Returns the policy as it was last written, the initial one if the directory never had one, or else a
    /// recovered one.
    pub fn stored_policy(&self, repository: &Repository) -> Result<Policy, Error> {
        let unusable = match read_policy(repository, POLICY_FILE)? {
            Ok(mut policy) => {
                // The earliest versions prune without touching the file.
                let is_outdated =
                    self.backups.last().is_some_and(|newest| !policy.inventory.contains(newest));
                if is_outdated && !self.expects_policy {
                    policy.inventory.clear();
                }
                if policy.inventory.is_empty() && self.expects_policy {
                    let copy = read_policy(repository, POLICY_COPY)?.unwrap_or_default();
                    policy.take_over(&copy, &self.backups);
                }
                return Ok(policy);
            }
            Err(unusable) => unusable,
        };

        let copy = read_policy(repository, POLICY_COPY)?;
        if unusable == Unusable::Missing && copy == Err(Unusable::Missing) && !self.expects_policy {
            return Ok(Policy::initial(&self.backups));
        }
        Ok(Policy::recover(copy.ok(), &self.backups, |old, next| {
            count_lost(repository, old, next).unwrap_or(0)
        }))
    }

    /// Updates the policy's inventory, and which backups it protects. This reads the keys of those that it
    /// has not compared yet.
    pub fn update(&self, repository: &Repository, policy: &mut Policy) {
        self.update_inventory(policy);
        let mut names = self.names();
        names.extend(self.missing(policy).map(|backup| backup.name.clone()));
        policy.update(&self.backups, &names, |old, next| compare(repository, old, next));
    }

    /// Adds the new backups to the inventory, and removes those that were deleted on purpose.
    pub fn update_inventory(&self, policy: &mut Policy) {
        let damaged = policy.inventory.iter().filter(|backup| self.is_damaged(&backup.name));
        policy.inventory = self.backups.iter().chain(damaged).chain(self.missing(policy)).cloned().collect();
        policy.inventory.sort_by(|one, other| one.name.cmp(&other.name));
    }
}

/// Whether `old` has a lasting file that `next` lacks: with that key, with those contents, or as a lasting
/// one. A file is *lasting* if it has a saved value, no time to live, and no bucket that may delete it.
///
/// Damage never makes an archived backup look dispensable, because a bad cable may be its cause.
pub(crate) fn has_own_file(repository: &Repository, old: &ManifestName, next: &ManifestName) -> bool {
    let (Ok(Ok(old)), Ok(Ok(next))) = (repository.manifest(old), repository.manifest(next)) else {
        return true;
    };

    let mut next_records =
        next.files.iter().filter_map(|file| lasting_records(repository, &next, file)).flatten().peekable();
    for file in &old.files {
        let Some(records) = lasting_records(repository, &old, file) else { return old.archived };
        for record in records {
            while next_records.next_if(|next| next.key < record.key).is_some() {}
            let is_same =
                |next: &BackupRecord| next.key == record.key && content_hash(next) == content_hash(&record);
            if !next_records.peek().is_some_and(is_same) {
                return true;
            }
        }
    }
    false
}

/// Returns the lasting files in one key file of a backup; `None` if that file is damaged.
fn lasting_records(repository: &Repository, backup: &Manifest, file: &str) -> Option<Vec<BackupRecord>> {
    let mut records = repository.records(file)?;
    records.retain(|record| {
        is_lasting(record)
            && !backup.buckets.iter().any(|bucket| bucket.is_transient() && bucket.has_key(&record.key))
            && hash_of(record).is_none_or(|hash| !backup.lacks(&hash))
    });
    Some(records)
}

/// Counts the files of `old` whose contents `next` lacks, whatever the reason; `None` if a manifest is damaged.
fn count_lost(repository: &Repository, old: &ManifestName, next: &ManifestName) -> Option<u64> {
    let old = repository.manifest(old).ok()?.ok()?;
    let next = repository.manifest(next).ok()?.ok()?;

    let mut remaining = BlobFilter::default();
    for record in unshared_records(repository, &next, &old) {
        remaining.insert(&content_hash(&record));
    }
    let old_records = unshared_records(repository, &old, &next);
    Some(old_records.filter(|record| !remaining.may_contain(&content_hash(record))).count() as u64)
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

#[cfg(test)]
mod tests {
    use proto::v1::{Bucket, BucketRules, FreezeResponse, WhenFull};
    use tempfile::tempdir;

    use super::*;
    use crate::{
        policy_file::save_policy,
        repository::{FileKind, OpenMode},
    };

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
        let mut policy = catalog.policy(repository).unwrap();
        policy.is_recovered = false;
        save_policy(repository, &policy).unwrap();
        catalog.names().iter().filter(|name| policy.protects(name)).map(|name| name.number).collect()
    }

    #[test]
    fn a_version_without_a_policy_leaves_no_damage() {
        let folder = tempdir().unwrap();
        let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
        let mut manifest = Manifest::begin(&FreezeResponse::default(), "own".into(), b"");
        manifest.cameras = None;
        let first = repository.complete(&manifest).unwrap();
        let policy = Catalog::read(&repository).unwrap().policy(&repository).unwrap();
        assert!(!policy.is_recovered);
        save_policy(&repository, &policy).unwrap();

        // That version makes another backup, and prunes the first.
        repository.complete(&manifest).unwrap();
        std::fs::remove_file(repository.manifest_path(&first)).unwrap();
        let catalog = Catalog::read(&repository).unwrap();
        assert_eq!(catalog.missing(&catalog.policy(&repository).unwrap()).count(), 0);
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
