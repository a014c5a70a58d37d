//! Deletes the backups that have expired ([`retention`](super::retention)), and the files that no other one
//! needs. On a full disk it also trims protected backups, the oldest first, and no more than the new backup
//! requires. To *trim* a backup is to remove its buckets with deletion rules.
//!
//! Nothing is deleted while the bookkeeping has [faults](crate::faults), or the keys of a backup cannot be
//! read, because nobody knows then what has to stay.

use std::sync::{Arc, Mutex, MutexGuard};

use crate::{
    catalog::Catalog,
    faults::Faults,
    loss::FolderLoss,
    manifest::Manifest,
    policy_file::{POLICY_COPY, POLICY_FILE, read_policy, save_policy},
    referenced::ReferencedFiles,
    repository::{ManifestName, Repository, ignore_disk_full, is_disk_full},
    retention::{BackupSummary, Policy},
    trim::TrimPlan,
};
use client::{Error, Kind};

/// Applies the retention policy to one directory. Clones share the policy.
#[derive(Clone)]
pub struct Pruner {
    repository: Arc<Repository>,
    /// This command's `--keep`. A smaller number is remembered only with a new backup, so that a failed run
    /// does not make the next one delete backups.
    requested_keep: Option<u32>,
    /// This command's `--prefix`.
    prefix: Vec<u8>,
    policy: Arc<Mutex<Policy>>,
    /// Whether this command's `--keep` has confirmed a recovered policy.
    pub repairs_policy: bool,
}

/// A backup that does not fit on the disk.
pub struct PendingBackup {
    pub manifest: Manifest,
    pub referenced: ReferencedFiles,
    /// An estimate of the disk space that the backup still needs.
    pub missing_bytes: u64,
    /// Whether this run has already tried to free space for the backup.
    pub is_retry: bool,
}

#[derive(Default)]
pub struct PruneReport {
    pub deleted: Vec<BackupSummary>,
    /// The protected backups that this run has trimmed.
    pub trimmed: Vec<BackupSummary>,
    /// The protected backups of this cluster.
    pub protected: Vec<ProtectedBackup>,
    /// How many backups are of other clusters.
    pub others: u64,
    pub blocker: Option<PruneBlocker>,
    /// Whether the policy's file is still damaged after its repair, as on a disk without a free block.
    pub is_policy_unsaved: bool,
}

/// A protected backup, with what its successor has lost.
pub struct ProtectedBackup {
    pub backup: BackupSummary,
    pub losses: Vec<FolderLoss>,
    pub lost_files: u64,
    /// See [`Policy::is_precautionary`].
    pub is_precautionary: bool,
    /// False if the backup's manifest is damaged or missing.
    pub is_readable: bool,
}

/// Why no backup is deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PruneBlocker {
    /// A key file of a backup that stays is damaged or missing.
    DamagedBackup,
    Bookkeeping(Faults),
    /// The directory does not record how many backups to keep; see `Policy::initial`.
    UnknownKeep,
}

/// What would make a backup fit.
#[derive(Debug, PartialEq, Eq)]
pub struct SpaceRemedy {
    /// The largest `--keep` that frees enough, if any does.
    pub keep: Option<u32>,
    /// The additional free space that the backup needs with the present `--keep`.
    pub bytes: u64,
}

/// The backups to delete, and those to trim.
#[derive(Default)]
struct PrunePlan {
    expired: Vec<ManifestName>,
    trims: Vec<TrimPlan>,
}

impl Pruner {
    /// Loads the directory's policy, and applies `--release`, and `--keep` if it raises the number. Must be
    /// called before a backup is added.
    pub fn open(
        repository: Arc<Repository>,
        keep: Option<u32>,
        prefix: &[u8],
        release: &[u64],
    ) -> Result<Pruner, Error> {
        let catalog = Catalog::read(&repository)?;
        let mut policy = catalog.policy(&repository)?;

        let repairs_policy = policy.is_recovered && keep.is_some();
        if let Some(keep) = keep {
            policy.is_recovered = false;
            // A full disk may have no block for a new file.
            if repairs_policy && read_policy(&repository, POLICY_COPY)?.is_ok_and(|copy| copy == policy) {
                ignore_disk_full(repository.rename(POLICY_COPY, POLICY_FILE))?;
            }
            if policy.keep_for(prefix).is_some_and(|before| before < keep) {
                policy.set_keep(keep, prefix);
            }
        }
        release_backups(&repository, &catalog, &mut policy, release)?;
        ignore_disk_full(save_policy(&repository, &policy))?;

        let policy = Arc::new(Mutex::new(policy));
        Ok(Pruner { repository, requested_keep: keep, prefix: prefix.to_vec(), policy, repairs_policy })
    }

    /// Returns the number for a new backup. That of a missing one is not used again, because `--release` still
    /// has to name it.
    pub fn next_number(&self) -> Result<u64, Error> {
        let last_present = self.repository.manifests()?.last().map_or(0, |name| name.number);
        let last_known = self.policy().inventory.last().map_or(0, |backup| backup.name.number);
        Ok(last_present.max(last_known) + 1)
    }

    /// Deletes this cluster's expired backups. Call it after a new backup has been written.
    pub fn prune(&self, cluster_id: &str) -> Result<PruneReport, Error> {
        self.run(cluster_id, None)
    }

    /// Makes space for the pending backup. Deletes now the backups that would expire after it, except for the
    /// last complete one, and trims protected ones if that is not enough.
    pub fn free_space(&self, pending: &PendingBackup) -> Result<PruneReport, Error> {
        self.run(&pending.manifest.cluster_id, Some(pending))
    }

    /// Works out what the user could do to make the pending backup fit. Deletes nothing.
    pub fn remedy(&self, pending: &PendingBackup) -> Result<SpaceRemedy, Error> {
        let mut policy = self.with_requested_keep(&self.policy());
        let catalog = Catalog::read(&self.repository)?;
        let bytes = self.shortage(&PrunePlan::without_trims(&policy, &catalog, pending), pending)?;

        // Find the largest `keep` that frees enough. Each trial reads all keys, so the search is binary.
        let mut fitting = 0;
        let mut too_many = catalog.backups.len() as u32 + 1;
        while fitting + 1 < too_many {
            let keep = u32::midpoint(fitting, too_many);
            policy.set_keep(keep, &pending.manifest.prefix());
            let plan = self.plan(&policy, &catalog, pending)?;
            if plan.expired.is_empty() && plan.trims.is_empty() {
                too_many = keep;
            } else {
                fitting = keep;
            }
        }

        Ok(SpaceRemedy {
            keep: (fitting > 0).then_some(fitting),
            bytes: bytes.unwrap_or(pending.missing_bytes),
        })
    }

    /// Implements `free_space` if there is a pending backup, and `prune` otherwise.
    fn run(&self, cluster_id: &str, pending: Option<&PendingBackup>) -> Result<PruneReport, Error> {
        let repository = &*self.repository;
        let mut policy = self.policy();
        let catalog = Catalog::read(repository)?;
        // Users delete the manifests of other clusters by hand.
        policy.inventory.retain(|backup| backup.cluster_id == cluster_id);
        catalog.update(repository, &mut policy);
        if pending.is_none() {
            *policy = self.with_requested_keep(&policy);
        }
        // If the disk is full, the policy is written after the deletions instead.
        ignore_disk_full(save_policy(repository, &policy))?;

        let mut pruned = match Faults::find(repository, &catalog, &policy, Some(cluster_id)) {
            Some(faults) => {
                ignore_disk_full(catalog.dismiss_damaged(repository, &policy))?;
                PruneReport { blocker: Some(PruneBlocker::Bookkeeping(faults)), ..PruneReport::default() }
            }
            None => self.delete_and_trim(catalog, &mut policy, cluster_id, pending)?,
        };

        let catalog = Catalog::read(repository)?;
        ignore_disk_full(self.save_inventory(&catalog, &mut policy))?;
        pruned.is_policy_unsaved = self.repairs_policy && read_policy(repository, POLICY_FILE)?.is_err();

        for backup in &policy.inventory {
            if backup.cluster_id != cluster_id {
                pruned.others += 1;
            } else if policy.protects(&backup.name) {
                pruned.protected.push(ProtectedBackup {
                    backup: backup.clone(),
                    losses: policy.losses(&backup.name).to_vec(),
                    lost_files: policy.lost_files(backup),
                    is_precautionary: policy.is_precautionary(&backup.name),
                    is_readable: catalog.backups.contains(backup),
                });
            }
        }
        Ok(pruned)
    }

    /// Deletes the expired backups, and trims others if the pending one needs that.
    fn delete_and_trim(
        &self,
        catalog: Catalog,
        policy: &mut Policy,
        cluster_id: &str,
        pending: Option<&PendingBackup>,
    ) -> Result<PruneReport, Error> {
        let requested = self.with_requested_keep(policy);
        let PrunePlan { expired, trims } = match pending {
            Some(pending) => self.plan(&requested, &catalog, pending)?,
            None => PrunePlan {
                expired: policy.expired(&catalog.backups, cluster_id, None),
                ..PrunePlan::default()
            },
        };
        if !self.delete(&expired, pending)? {
            return Ok(PruneReport { blocker: Some(PruneBlocker::DamagedBackup), ..PruneReport::default() });
        }

        let mut pruned = PruneReport {
            deleted: catalog.backups.into_iter().filter(|backup| expired.contains(&backup.name)).collect(),
            blocker: requested.keep_for(&self.prefix).is_none().then_some(PruneBlocker::UnknownKeep),
            ..PruneReport::default()
        };
        policy.inventory.retain(|backup| !expired.contains(&backup.name));
        for trim in trims {
            pruned.trimmed.extend(self.trim(&trim, policy, pending)?);
        }
        Ok(pruned)
    }

    /// Saves the policy with the backups that are left. The deleted ones then need their dismissals no more.
    fn save_inventory(&self, catalog: &Catalog, policy: &mut Policy) -> Result<(), Error> {
        catalog.update_inventory(policy);
        save_policy(&self.repository, policy)?;
        let mut obsolete = catalog.dismissed.iter().filter(|name| !catalog.is_damaged(name));
        obsolete.try_for_each(|name| self.repository.remove_dismissal(name))
    }

    fn policy(&self) -> MutexGuard<'_, Policy> {
        self.policy.lock().expect("pruning does not panic")
    }

    fn with_requested_keep(&self, policy: &Policy) -> Policy {
        let mut policy = policy.clone();
        if let Some(keep) = self.requested_keep {
            policy.set_keep(keep, &self.prefix);
        }
        policy
    }

    /// Plans to delete the expired backups, and adds trims until the pending backup fits. The plan is empty
    /// if the backup would not fit anyway.
    fn plan(&self, policy: &Policy, catalog: &Catalog, pending: &PendingBackup) -> Result<PrunePlan, Error> {
        let mut plan = PrunePlan::without_trims(policy, catalog, pending);
        if !pending.is_retry && self.fits(&plan, pending)? {
            return Ok(plan);
        }

        for name in policy.trimmable(&catalog.backups, &pending.summary()) {
            let Some(trim) = TrimPlan::plan(&self.repository, &name, policy.losses(&name)) else { continue };
            plan.trims.push(trim);
            if self.fits(&plan, pending)? {
                return Ok(plan);
            }
        }

        Ok(PrunePlan::default())
    }

    fn fits(&self, plan: &PrunePlan, pending: &PendingBackup) -> Result<bool, Error> {
        Ok(self.shortage(plan, pending)? == Some(0))
    }

    /// Returns the bytes that would still be missing after this plan; `None` if a backup that stays is
    /// damaged.
    fn shortage(&self, plan: &PrunePlan, pending: &PendingBackup) -> Result<Option<u64>, Error> {
        let mut excluded = plan.expired.clone();
        excluded.extend(plan.trims.iter().map(|trim| trim.name.clone()));
        let Some(mut referenced) = self.referenced_without(&excluded, Some(pending))? else {
            return Ok(None);
        };
        for trim in &plan.trims {
            trim.add_to(&mut referenced, &self.repository)?;
        }

        let freed = self.repository.unneeded_bytes(|kind, hash| referenced.has(kind, hash))?;
        let free = self.repository.free_bytes().unwrap_or(u64::MAX);
        Ok(Some(pending.missing_bytes.saturating_sub(free).saturating_sub(freed)))
    }

    /// Trims a backup, and deletes the files that this frees. Returns the trimmed backup; `None` if there is
    /// no space even for its new manifest.
    fn trim(
        &self,
        trim: &TrimPlan,
        policy: &mut Policy,
        pending: Option<&PendingBackup>,
    ) -> Result<Option<BackupSummary>, Error> {
        let mut trimmed = trim.apply(&self.repository, policy);
        if trimmed.as_ref().is_err_and(is_disk_full) {
            // Make space by deleting the files of the pending backup, which can be fetched again.
            self.delete(&[], None)?;
            trimmed = trim.apply(&self.repository, policy);
        }

        match trimmed {
            Ok(backup) => self.delete(&[], pending).map(|_| Some(backup)),
            Err(error) if is_disk_full(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Deletes these backups, and all unneeded files. Returns false, and deletes nothing, if another backup
    /// is damaged.
    fn delete(&self, expired: &[ManifestName], pending: Option<&PendingBackup>) -> Result<bool, Error> {
        let Some(referenced) = self.referenced_without(expired, pending)? else { return Ok(false) };
        // A manifest is deleted before its files, so that no manifest refers to a missing file.
        self.repository.delete_manifests(expired)?;
        self.repository.sweep(|kind, hash| referenced.has(kind, hash))?;
        Ok(true)
    }

    /// Returns the files needed by the pending backup and by all stored ones except `excluded`; `None` if one
    /// of those stored backups is damaged.
    fn referenced_without(
        &self,
        excluded: &[ManifestName],
        pending: Option<&PendingBackup>,
    ) -> Result<Option<ReferencedFiles>, Error> {
        let repository = &*self.repository;
        // The pending backup's key files are added last: `add` would skip them, and miss their damage.
        let blobs = pending.map(|pending| pending.referenced.blobs.clone()).unwrap_or_default();
        let mut referenced = ReferencedFiles { blobs, ..ReferencedFiles::default() };

        for name in repository.manifests()?.iter().filter(|name| !excluded.contains(name)) {
            if !repository.manifest(name)?.is_ok_and(|manifest| referenced.add(repository, &manifest)) {
                return Ok(None);
            }
        }

        if let Some(pending) = pending {
            referenced.keys.extend(&pending.referenced.keys);
        }
        Ok(Some(referenced))
    }
}

impl PendingBackup {
    /// Returns a summary with a placeholder name, because the backup has none yet.
    fn summary(&self) -> BackupSummary {
        BackupSummary::of(ManifestName { number: 0, file: String::new() }, &self.manifest)
    }
}

impl PrunePlan {
    fn without_trims(policy: &Policy, catalog: &Catalog, pending: &PendingBackup) -> PrunePlan {
        let expired =
            policy.expired(&catalog.backups, &pending.manifest.cluster_id, Some(&pending.summary()));
        PrunePlan { expired, trims: Vec::new() }
    }
}

impl PruneReport {
    /// Includes what an earlier step of the same run has done.
    pub fn after(mut self, earlier: PruneReport) -> PruneReport {
        self.deleted.splice(..0, earlier.deleted);
        self.trimmed.splice(..0, earlier.trimmed);
        self
    }
}

/// Ends the protection of the backups with these numbers, and gives up those whose manifests are damaged or
/// missing. Writes nothing if a number names no such backup.
fn release_backups(
    repository: &Repository,
    catalog: &Catalog,
    policy: &mut Policy,
    numbers: &[u64],
) -> Result<(), Error> {
    let is_named = |name: &&ManifestName| numbers.contains(&name.number);
    let damaged: Vec<_> = catalog.damaged.iter().map(|(name, _)| name).filter(is_named).cloned().collect();
    let missing: Vec<_> =
        catalog.missing(policy).map(|backup| &backup.name).filter(is_named).cloned().collect();

    for number in numbers {
        let mut is_released = damaged.iter().chain(&missing).any(|name| name.number == *number);
        // An interrupted trim leaves two manifests with one number. If one is damaged, only that one is meant.
        if !is_released {
            for backup in catalog.backups.iter().filter(|backup| backup.name.number == *number) {
                is_released |= policy.release(&backup.name);
            }
        }
        if !is_released {
            let message = format!("there is no protected backup {number}");
            return Err(Error::new(
                Kind::Usage,
                message,
                "`rusty-kv backup --list DIR` shows the protected ones",
            ));
        }
    }

    missing.iter().try_for_each(|name| ignore_disk_full(repository.dismiss(name)))?;
    if !damaged.is_empty() {
        repository.delete_manifests(&damaged)?;
    }
    policy.inventory.retain(|backup| !damaged.contains(&backup.name) && !missing.contains(&backup.name));
    Ok(())
}

#[cfg(test)]
mod tests {
    use proto::v1::FreezeResponse;

    use super::*;
    use crate::repository::OpenMode;
    use tempfile::tempdir;

    #[test]
    fn a_new_cluster_of_the_same_name_deletes_its_own_old_backups_and_no_others() {
        let folder = tempdir().unwrap();
        let repository = Arc::new(Repository::open(folder.path(), OpenMode::Write).unwrap());
        let pruner = Pruner::open(repository.clone(), Some(1), b"", &[]).unwrap();
        let save = |cluster: &str, key: &str| {
            let head = FreezeResponse { cluster_name: "home".into(), ..Default::default() };
            let mut manifest = Manifest::begin(&head, cluster.into(), b"");
            let file = repository
                .add_key_file(format!("{{\"key\":\"{key}\",\"value\":\"\"}}\n").as_bytes())
                .unwrap();
            manifest.files.push(file.to_hex().to_string());
            repository.complete(&manifest).unwrap();
            file
        };

        let first = save("old", "a");
        let second = save("old", "b");
        let third = save("new", "c");
        let fourth = save("new", "d");

        assert_eq!(pruner.prune("new").unwrap().others, 2);
        let numbers: Vec<u64> = repository.manifests().unwrap().iter().map(|name| name.number).collect();
        assert_eq!(numbers, [1, 2, 4]);
        let is_there = [first, second, third, fourth].map(|file| repository.keys(&file).is_some());
        assert_eq!(is_there, [true, true, false, true]);
    }

    #[test]
    fn a_backup_goes_early_only_if_that_helps() {
        let folder = tempdir().unwrap();
        let repository = Arc::new(Repository::open(folder.path(), OpenMode::Write).unwrap());
        let manifest = Manifest::begin(&FreezeResponse::default(), "own".into(), b"");
        save_policy(&repository, &Policy::initial(&[])).unwrap();
        let (first, _) = (repository.complete(&manifest).unwrap(), repository.complete(&manifest).unwrap());
        let fetched = repository.add_key_file(b"fetched").unwrap();
        let orphan = repository.add_key_file(b"orphan").unwrap();
        let free_space = |keep, missing_bytes| {
            let referenced = ReferencedFiles { keys: [fetched].into(), ..ReferencedFiles::default() };
            let pending =
                PendingBackup { manifest: manifest.clone(), referenced, missing_bytes, is_retry: false };
            let pruned =
                Pruner::open(repository.clone(), Some(keep), b"", &[]).unwrap().free_space(&pending).unwrap();
            pruned.deleted.into_iter().map(|backup| backup.name).collect::<Vec<_>>()
        };

        assert_eq!(free_space(3, 0), []);
        assert_eq!(free_space(2, u64::MAX), []);
        assert_eq!(free_space(1, u64::MAX), []);
        assert_eq!(Catalog::read(&repository).unwrap().policy(&repository).unwrap().keep, Some(7));
        assert_eq!(free_space(2, 0), [first]);
        assert_eq!(free_space(1, 0), [], "the last complete backup stays");

        repository.flush().unwrap();
        assert_eq!([fetched, orphan].map(|file| repository.keys(&file).is_some()), [true, false]);
    }
}
