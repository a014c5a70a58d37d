//! What a backup directory has: its backups, and the retention policy that it remembers in `retention.json`.

use std::{collections::HashSet, path::Path};

use proto::v1::BackupRecord;

use crate::{
    loss::{FolderLoss, arrivals, losses},
    manifest::Manifest,
    retention::{Policy, Summary},
    store::{Name, Store},
};
use client::Error;
use transfer::bucket_rules::can_delete;

pub const POLICY_FILE: &str = "retention.json";

pub struct Catalog {
    /// The oldest first.
    pub backups: Vec<Summary>,
    /// Backups that cannot be read, with the reasons.
    pub damaged: Vec<(Name, String)>,
}

impl Catalog {
    pub fn read(store: &Store) -> Result<Catalog, Error> {
        let mut catalog = Catalog { backups: Vec::new(), damaged: Vec::new() };
        for name in store.manifests()? {
            match store.manifest(&name)? {
                Ok(manifest) => catalog.backups.push(Summary::of(name, &manifest)),
                Err(why) => catalog.damaged.push((name, why)),
            }
        }
        Ok(catalog)
    }

    pub fn names(&self) -> Vec<Name> {
        let readable = self.backups.iter().map(|backup| &backup.name);
        readable.chain(self.damaged.iter().map(|(name, _)| name)).cloned().collect()
    }

    /// The directory's policy, with all protection that its backups call for; `None` if its file is damaged.
    pub fn policy(&self, store: &Store) -> Result<Option<Policy>, Error> {
        let mut policy = self.stored_policy(store)?;
        if let Some(policy) = &mut policy {
            self.update(store, policy);
        }
        Ok(policy)
    }

    /// The policy as it was last written; `None` if its file is damaged.
    pub fn stored_policy(&self, store: &Store) -> Result<Option<Policy>, Error> {
        Ok(match store.read(Path::new(POLICY_FILE))? {
            Some(bytes) => {
                serde_json::from_slice(&bytes).ok().filter(|policy: &Policy| policy.keep != Some(0))
            }
            None => Some(Policy::initial(&self.backups)),
        })
    }

    /// Reads the keys of the backups that the policy has not compared yet.
    pub fn update(&self, store: &Store, policy: &mut Policy) {
        policy.update(&self.backups, &self.names(), |old, next| compare(store, old, next));
    }
}

/// What `next` has lost; `None` if it is damaged. Keys that cannot be read in `old` have no copy to protect.
fn compare(store: &Store, old: &Name, next: &Name) -> Option<Vec<FolderLoss>> {
    let (old, next) = (store.manifest(old).ok()?.ok()?, store.manifest(next).ok()?.ok()?);
    let deletes = |manifest: &Manifest, folder: &[u8]| {
        let mut buckets = manifest.buckets.iter();
        buckets.any(|bucket| {
            folder.strip_suffix(b"/") == Some(bucket.name.as_bytes()) && can_delete(&bucket.rules())
        })
    };
    let mut is_intact = true;
    let next_files = next.files.iter().map_while(|file| {
        let records = store.records(file);
        is_intact &= records.is_some();
        records
    });
    let old_files = old.files.iter().filter_map(|file| store.records(file));
    // A rule that is new may itself be the mistake.
    let has_rules = |folder: &[u8]| deletes(&old, folder) && deletes(&next, folder);
    let arrived =
        arrivals(unshared(store, &old, &next), unshared(store, &next, &old), |folder| deletes(&next, folder));
    let mut found = losses(old_files.flatten(), next_files.flatten(), has_rules, &arrived);
    // On full disks, `delete-oldest` replaces old files by new ones even without a size limit.
    found.retain(|loss| {
        let turns_over = deletes_oldest(&old, &loss.folder) && deletes_oldest(&next, &loss.folder);
        loss.has_shrunk() || loss.is_rewritten() || !turns_over
    });
    is_intact.then_some(found)
}

fn deletes_oldest(backup: &Manifest, folder: &str) -> bool {
    backup
        .buckets
        .iter()
        .any(|bucket| bucket.deletes_oldest && folder.strip_suffix('/') == Some(bucket.name.as_str()))
}

/// The keys in those files of a backup that the other one lacks.
fn unshared(store: &Store, backup: &Manifest, other: &Manifest) -> impl Iterator<Item = BackupRecord> {
    let shared: HashSet<&String> = other.files.iter().collect();
    backup
        .files
        .iter()
        .filter(move |file| !shared.contains(file))
        .filter_map(|file| store.records(file))
        .flatten()
}

/// Writes the policy, unless the directory has it already.
pub fn remember(store: &Store, policy: &Policy) -> Result<(), Error> {
    let mut bytes = serde_json::to_vec_pretty(policy).expect("our own types are JSON");
    bytes.push(b'\n');
    if store.read(Path::new(POLICY_FILE))?.as_ref() != Some(&bytes) {
        store.replace(Path::new(POLICY_FILE), &bytes)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proto::v1::{Bucket, BucketRules, FreezeResponse, WhenFull};
    use tempfile::tempdir;

    use super::*;
    use crate::store::{Kept, Use};

    /// A backup with one key that never changes, and this one. Returns the file with the latter.
    fn save(store: &Store, key: &str, rules: BucketRules) -> blake3::Hash {
        let buckets = vec![Bucket { name: "cams".into(), rules: Some(rules), ..Default::default() }];
        let mut manifest =
            Manifest::begin(&FreezeResponse { buckets, ..Default::default() }, "own".into(), b"");
        let files = ["a", key]
            .map(|key| store.keep_keys(format!(r#"{{"key":"{key}","value":""}}"#).as_bytes()).unwrap());
        manifest.files = files.map(|file| file.to_hex().to_string()).into();
        store.complete(&manifest).unwrap();
        files[1]
    }

    fn protected(store: &Store) -> Vec<u64> {
        let catalog = Catalog::read(store).unwrap();
        let policy = catalog.policy(store).unwrap().unwrap();
        remember(store, &policy).unwrap();
        catalog.names().iter().filter(|name| policy.protects(name)).map(|name| name.number).collect()
    }

    #[test]
    fn only_a_deletion_rule_in_both_backups_explains_a_loss() {
        let none = BucketRules::default();
        let (keep, refuse) = (BucketRules { keep_s: 60, ..none }, BucketRules { max_bytes: 9, ..none });
        for (old, next, count) in [(keep, keep, 0), (refuse, refuse, 1), (none, keep, 1), (keep, none, 1)] {
            let folder = tempdir().unwrap();
            let store = Store::open(folder.path(), Use::Write).unwrap();
            save(&store, "cams/1", old);
            save(&store, "z", next);
            assert_eq!(protected(&store).len(), count, "{old:?} {next:?}");
        }
    }

    #[test]
    fn a_bucket_that_deletes_its_oldest_files_may_turn_over() {
        for (when_full, count) in [(WhenFull::DeleteOldest, 0), (WhenFull::Refuse, 1)] {
            let folder = tempdir().unwrap();
            let store = Store::open(folder.path(), Use::Write).unwrap();
            let rules = BucketRules { when_full: when_full.into(), ..Default::default() };
            let buckets = vec![Bucket { name: "cams".into(), rules: Some(rules), ..Default::default() }];
            let head = FreezeResponse { buckets, ..Default::default() };
            for pictures in [10..30, 30..50] {
                let lines: Vec<_> =
                    pictures.map(|n| format!(r#"{{"key":"cams/{n}","value":"{n}{n}"}}"#)).collect();
                let file = store.keep_keys(lines.join("\n").as_bytes()).unwrap();
                let mut manifest = Manifest::begin(&head, "own".into(), b"");
                manifest.files.push(file.to_hex().to_string());
                store.complete(&manifest).unwrap();
            }
            assert_eq!(protected(&store).len(), count, "{when_full:?}");
        }
    }

    #[test]
    fn a_damaged_successor_neither_feigns_nor_hides_a_loss() {
        let folder = tempdir().unwrap();
        let store = Store::open(folder.path(), Use::Write).unwrap();
        save(&store, "cams/1", BucketRules::default());
        let file = save(&store, "cams/2", BucketRules::default());
        std::fs::remove_file(store.path_of(Kept::Keys, &file)).unwrap();
        assert!(protected(&store).is_empty());
        save(&store, "z", BucketRules::default());
        assert_eq!(protected(&store), [1]);
    }

    #[test]
    fn a_deleted_successor_hides_no_loss() {
        let folder = tempdir().unwrap();
        let store = Store::open(folder.path(), Use::Write).unwrap();
        save(&store, "cams/1", BucketRules::default());
        save(&store, "cams/2", BucketRules::default());
        assert!(protected(&store).is_empty());
        store.delete_manifests(&store.manifests().unwrap()[1..]).unwrap();
        save(&store, "z", BucketRules::default());
        assert_eq!(protected(&store), [1]);
    }
}
