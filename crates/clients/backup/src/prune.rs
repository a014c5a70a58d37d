//! Deletes or archives the backups that have expired ([`retention`](super::retention)), and deletes the files
//! that no other one needs. On a full disk it also deletes archived backups, and then trims protected ones:
//! the oldest first, and no more than the new backup requires. To *trim* a backup is to remove its buckets
//! with deletion rules.
//!
//! Nothing is deleted while the bookkeeping has [faults](crate::faults), or the keys of a backup cannot be
//! read, because nobody knows then what has to stay.

use std::sync::{Arc, Mutex, MutexGuard};

use crate::{
    catalog::{Catalog, has_own_file},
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
    /// The backups that this run has archived.
    pub archived: Vec<BackupSummary>,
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

/// The backups to delete, to archive and to trim.
#[derive(Clone, Default)]
struct PrunePlan {
    expired: Vec<ManifestName>,
    /// The backups that are archived afterwards, oldest first.
    archived: Vec<ManifestName>,
    /// The trims of those in `archived` that are not archived yet.
    new_archives: Vec<TrimPlan>,
    /// The trims of protected backups.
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

    /// Deletes or archives this cluster's expired backups. Call it after a new backup has been written.
    pub fn prune(&self, cluster_id: &str) -> Result<PruneReport, Error> {
        self.run(cluster_id, None)
    }

    /// Makes space for the pending backup. Deletes or archives now the backups that would expire after it,
    /// except for the last complete one. If that is not enough, deletes archived ones and trims protected ones.
    pub fn free_space(&self, pending: &PendingBackup) -> Result<PruneReport, Error> {
        self.run(&pending.manifest.cluster_id, Some(pending))
    }

    /// Works out what the user could do to make the pending backup fit. Deletes nothing.
    pub fn remedy(&self, pending: &PendingBackup) -> Result<SpaceRemedy, Error> {
        let mut policy = self.with_requested_keep(&self.policy());
        let catalog = Catalog::read(&self.repository)?;
        let usual = self.usual_plan(&policy, &catalog, &pending.manifest.cluster_id, Some(pending));
        let bytes = self.shortage(&usual.without_archives(), pending)?;

        // Find the largest `keep` that frees enough. Each trial reads all keys, so the search is binary.
        let mut fitting = 0;
        let mut too_many = catalog.backups.len() as u32 + 1;
        while fitting + 1 < too_many {
            let keep = u32::midpoint(fitting, too_many);
            policy.set_keep(keep, &pending.manifest.prefix());
            let plan = self.plan(&policy, &catalog, pending)?;
            if plan.expired.is_empty() && plan.new_archives.is_empty() && plan.trims.is_empty() {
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

    /// Deletes or archives the expired backups, and makes more space if the pending one needs it.
    fn delete_and_trim(
        &self,
        catalog: Catalog,
        policy: &mut Policy,
        cluster_id: &str,
        pending: Option<&PendingBackup>,
    ) -> Result<PruneReport, Error> {
        let requested = self.with_requested_keep(policy);
        let PrunePlan { expired, new_archives, trims, .. } = match pending {
            Some(pending) => self.plan(&requested, &catalog, pending)?,
            None => self.usual_plan(policy, &catalog, cluster_id, None),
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
        for trim in new_archives {
            self.archive(&trim, policy, cluster_id, pending, &mut pruned)?;
        }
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

    /// Plans what every run does: to archive some of the expired backups, and to delete the others.
    fn usual_plan(
        &self,
        policy: &Policy,
        catalog: &Catalog,
        cluster_id: &str,
        pending: Option<&PendingBackup>,
    ) -> PrunePlan {
        let repository = &*self.repository;
        let expired =
            policy.expired(&catalog.backups, cluster_id, pending.map(PendingBackup::summary).as_ref());
        let chosen =
            policy.to_archive(&catalog.backups, &expired, |old, next| has_own_file(repository, old, next));

        let mut plan = PrunePlan { expired, ..PrunePlan::default() };
        for backup in chosen {
            if !backup.is_archived {
                // A damaged backup expires, because it would stop all pruning for as long as it stayed.
                let Some(trim) = TrimPlan::archive(repository, &backup.name) else { continue };
                plan.new_archives.push(trim);
            }
            plan.expired.retain(|name| *name != backup.name);
            plan.archived.push(backup.name.clone());
        }
        plan
    }

    /// Extends the usual plan until the pending backup fits: first by deleting archived backups, then by
    /// trims. The plan is empty if the backup would not fit anyway.
    fn plan(&self, policy: &Policy, catalog: &Catalog, pending: &PendingBackup) -> Result<PrunePlan, Error> {
        let mut plan = self.usual_plan(policy, catalog, &pending.manifest.cluster_id, Some(pending));
        if !pending.is_retry && self.fits(&plan, pending)? {
            return Ok(plan);
        }

        // Each trial reads all keys, so the steps are tried only if the last one would do.
        if !plan.archived.is_empty() && self.fits(&plan.clone().without_archives(), pending)? {
            plan.delete_oldest_archive();
            while !plan.archived.is_empty() && !self.fits(&plan, pending)? {
                plan.delete_oldest_archive();
            }
            return Ok(plan);
        }

        let mut plan = plan.without_archives();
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
        let trims = plan.new_archives.iter().chain(&plan.trims);
        excluded.extend(trims.clone().map(|trim| trim.name.clone()));
        let Some(mut referenced) = self.referenced_without(&excluded, Some(pending))? else {
            return Ok(None);
        };
        for trim in trims {
            trim.add_to(&mut referenced, &self.repository)?;
        }

        let freed = self.repository.unneeded_bytes(|kind, hash| referenced.has(kind, hash))?;
        let free = self.repository.free_bytes().unwrap_or(u64::MAX);
        Ok(Some(pending.missing_bytes.saturating_sub(free).saturating_sub(freed)))
    }

    /// Archives a backup. While there is no space for its new manifest, deletes the oldest archived backup,
    /// which may be this one.
    fn archive(
        &self,
        trim: &TrimPlan,
        policy: &mut Policy,
        cluster_id: &str,
        pending: Option<&PendingBackup>,
        pruned: &mut PruneReport,
    ) -> Result<(), Error> {
        let mut archives = Catalog::read(&self.repository)?.backups;
        let expired = policy.expired(&archives, cluster_id, None);
        archives.retain(|backup| {
            backup.name == trim.name || backup.is_archived && expired.contains(&backup.name)
        });

        for oldest in archives {
            if let Some(archived) = self.trim(trim, policy, pending)? {
                pruned.archived.push(archived);
                break;
            }
            if !self.delete(std::slice::from_ref(&oldest.name), pending)? {
                break;
            }

            policy.inventory.retain(|backup| backup.name != oldest.name);
            pruned.archived.retain(|backup| backup.name != oldest.name);
            let is_given_up = oldest.name == trim.name;
            pruned.deleted.push(oldest);
            if is_given_up {
                break;
            }
        }
        Ok(())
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
    /// Plans to delete the oldest archived backup too. There must be one.
    fn delete_oldest_archive(&mut self) {
        let oldest = self.archived.remove(0);
        self.new_archives.retain(|trim| trim.name != oldest);
        self.expired.push(oldest);
    }

    /// Returns this plan with all archived backups deleted.
    fn without_archives(mut self) -> PrunePlan {
        self.expired.append(&mut self.archived);
        self.new_archives.clear();
        self
    }
}

impl PruneReport {
    /// Includes what an earlier step of the same run has done.
    pub fn after(mut self, earlier: PruneReport) -> PruneReport {
        let is_left = |backup: &BackupSummary| !self.deleted.contains(backup);
        self.archived.splice(..0, earlier.archived.into_iter().filter(is_left));
        self.deleted.splice(..0, earlier.deleted);
        self.trimmed.splice(..0, earlier.trimmed);
        self
    }
}

/// Lets the protected or archived backups with these numbers expire, and gives up those whose manifests are
/// damaged or missing. Writes nothing if a number names no such backup.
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
                is_released |= policy.release(backup);
            }
        }
        if !is_released {
            let message = format!("there is no protected backup {number}, and no archived one");
            return Err(Error::new(
                Kind::Usage,
                message,
                "`rusty-kv backup --list DIR` shows the protected and the archived ones, which can be released",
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
mod tests;
