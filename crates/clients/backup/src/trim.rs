//! Trims a backup by removing its buckets with deletion rules. Otherwise the loss of one key would keep all
//! the camera pictures of that backup. A protected backup is trimmed only on a full disk, and an archived one
//! always.
//!
//! - A protected backup keeps a bucket that has itself had a loss.
//! - The new manifest inherits any protection before it exists, and is durable before the old one is deleted.
//!   An interruption may leave both, and a later run then finishes the work.

use client::Error;
use proto::v1::BackupRecord;

use crate::{
    loss::FolderLoss,
    manifest::{Bucket, Manifest},
    policy_file::save_policy,
    record::{hash_of, line_of, size_of},
    referenced::ReferencedFiles,
    repository::{FileKind, ManifestName, Repository},
    retention::{BackupSummary, Policy},
};

/// A backup to trim, with its name, manifest and key files from before the trim.
#[derive(Clone)]
pub struct TrimPlan {
    pub name: ManifestName,
    manifest: Manifest,
    files: Vec<blake3::Hash>,
    /// The buckets whose keys are removed.
    buckets: Vec<Bucket>,
    /// Whether the new manifest marks the backup as archived.
    archives: bool,
}

impl TrimPlan {
    /// Plans to trim a protected backup; `None` if it has no bucket to give up, or is damaged.
    pub fn plan(repository: &Repository, name: &ManifestName, losses: &[FolderLoss]) -> Option<TrimPlan> {
        TrimPlan::sparing(repository, name, losses).filter(|plan| !plan.buckets.is_empty())
    }

    /// Plans to archive a backup; `None` if it is damaged.
    pub fn archive(repository: &Repository, name: &ManifestName) -> Option<TrimPlan> {
        TrimPlan::sparing(repository, name, &[]).map(|plan| TrimPlan { archives: true, ..plan })
    }

    /// Chooses the buckets to remove, sparing those with `losses`; `None` if the backup is damaged.
    fn sparing(repository: &Repository, name: &ManifestName, losses: &[FolderLoss]) -> Option<TrimPlan> {
        let manifest = repository.manifest(name).ok()?.ok()?;
        let files = manifest.files.iter().map(|file| file.parse().ok()).collect::<Option<Vec<_>>>()?;

        let candidates: Vec<&Bucket> = manifest
            .buckets
            .iter()
            .filter(|bucket| bucket.is_transient())
            .filter(|bucket| losses.iter().all(|loss| loss.folder != format!("{}/", bucket.name)))
            .collect();

        // Only buckets that still have keys in the backup are worth removing.
        let mut buckets = Vec::new();
        for file in &manifest.files {
            let records = repository.records(file)?;
            for &bucket in &candidates {
                if !buckets.contains(bucket) && records.iter().any(|record| bucket.has_key(&record.key)) {
                    buckets.push(bucket.clone());
                }
            }
        }

        Some(TrimPlan { name: name.clone(), manifest, files, buckets, archives: false })
    }

    /// Adds the files that the trimmed backup will need to `referenced`. A key file that loses some of its
    /// keys stands in for its replacement, which does not exist yet.
    pub fn add_to(&self, referenced: &mut ReferencedFiles, repository: &Repository) -> Result<(), Error> {
        for file in &self.files {
            for record in self.remaining(repository, file)? {
                referenced.keys.insert(*file);
                if let Some(blob) = hash_of(&record) {
                    referenced.blobs.insert(&blob);
                }
            }
        }
        Ok(())
    }

    /// Replaces the manifest. The caller deletes the files that are no longer needed.
    pub fn apply(&self, repository: &Repository, policy: &mut Policy) -> Result<BackupSummary, Error> {
        let mut manifest = self.manifest.clone();
        manifest.trimmed.extend(self.buckets.iter().map(|bucket| bucket.name.clone()));
        manifest.archived |= self.archives;
        manifest.files.clear();
        manifest.keys = 0;
        manifest.bytes = 0;

        for file in &self.files {
            let records = self.remaining(repository, file)?;
            if records.is_empty() {
                continue;
            }

            // A file that loses no key has the same bytes, and is not written again.
            let lines: Vec<u8> = records.iter().flat_map(line_of).collect();
            manifest.files.push(repository.add_key_file(&lines)?.to_hex().to_string());
            manifest.keys += records.len() as u64;
            manifest.bytes += records.iter().map(size_of).sum::<u64>();
        }

        // The order of these steps keeps the backup protected if the trim is interrupted.
        if policy.protects(&self.name) {
            policy.inherit(&self.name, &ManifestName::of(self.name.number, &manifest));
            save_policy(repository, policy)?;
        }
        let name = repository.complete_as(self.name.number, &manifest)?;
        repository.delete_manifests(std::slice::from_ref(&self.name))?;
        policy.inventory.retain(|backup| backup.name != self.name);
        Ok(BackupSummary::of(name, &manifest))
    }

    /// Returns the records of a key file that survive the trim.
    fn remaining(&self, repository: &Repository, file: &blake3::Hash) -> Result<Vec<BackupRecord>, Error> {
        let mut records =
            repository.records(&file.to_hex()).ok_or_else(|| repository.damaged(FileKind::Keys, file))?;
        records.retain(|record| !self.buckets.iter().any(|bucket| bucket.has_key(&record.key)));
        Ok(records)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use proto::v1::{Bucket, BucketRules, FreezeResponse};

    use super::*;
    use crate::{catalog::Catalog, repository::OpenMode};

    /// Saves a backup with these keys, in which the buckets `with_rules` have a deletion rule.
    fn save(repository: &Repository, keys: &[&'static str], with_rules: &[&str]) -> ManifestName {
        let rules = Some(BucketRules { keep_s: 60, ..Default::default() });
        let buckets = with_rules
            .iter()
            .map(|&name| Bucket { name: name.into(), rules, ..Default::default() })
            .collect();
        let mut manifest =
            Manifest::begin(&FreezeResponse { buckets, ..Default::default() }, "own".into(), b"");

        let lines: Vec<u8> = keys
            .iter()
            .flat_map(|&key| line_of(&BackupRecord { key: key.into(), ..Default::default() }))
            .collect();
        manifest.files.push(repository.add_key_file(&lines).unwrap().to_hex().to_string());
        repository.complete(&manifest).unwrap()
    }

    #[test]
    fn an_interrupted_trim_keeps_the_loss_protected() {
        let folder = tempfile::tempdir().unwrap();
        let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
        save_policy(&repository, &Policy::initial(&[])).unwrap();
        let old = save(&repository, &["cams/1", "cams2/1", "lost/1"], &["cams", "lost"]);
        save(&repository, &["cams/2", "cams2/1"], &["cams"]);
        let policy = || Catalog::read(&repository).unwrap().policy(&repository).unwrap();
        let trim = TrimPlan::plan(&repository, &old, policy().losses(&old)).unwrap();

        // The new manifest was written, but the old one was not deleted.
        let new = trim.apply(&repository, &mut policy()).unwrap().name;
        repository.complete_as(old.number, &trim.manifest).unwrap();
        assert!(policy().protects(&old) && policy().protects(&new));

        // The new manifest cannot be written.
        repository.delete_manifests(std::slice::from_ref(&new)).unwrap();
        let obstacle = folder.path().join("new").join(&new.file);
        fs::create_dir(&obstacle).unwrap();
        assert!(trim.apply(&repository, &mut policy()).is_err());
        assert!(policy().protects(&old));

        fs::remove_dir(obstacle).unwrap();
        trim.apply(&repository, &mut policy()).unwrap();
        assert!(policy().protects(&new) && !repository.manifest_path(&old).exists());
        let records = repository.records(&repository.manifest(&new).unwrap().unwrap().files[0]).unwrap();
        assert_eq!(records.into_iter().map(|record| record.key).collect::<Vec<_>>(), ["cams2/1", "lost/1"]);
        assert!(TrimPlan::plan(&repository, &new, policy().losses(&new)).is_none());
    }
}
