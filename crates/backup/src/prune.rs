//! Deletes the backups that have expired ([`retention`](super::retention)), and the files that no other one needs.
//! On a full disk it also trims protected backups, the oldest first, and no more than the new backup requires.
//!
//! Nothing is deleted while a backup or the policy cannot be read, because nobody knows then what has to stay.

use std::sync::{Arc, Mutex};

use crate::{
    catalog::{Catalog, remember},
    loss::FolderLoss,
    manifest::Manifest,
    needed::Needed,
    retention::{Policy, Summary},
    store::{Name, Store, is_full},
    trim::Trim,
};
use client::{Error, Kind};

#[derive(Clone)]
pub struct Pruner {
    store: Arc<Store>,
    /// This command's `--keep`, with its prefix. A smaller number is remembered only with a new backup, so that a run
    /// that fails does not make the next one delete.
    asked: Option<(u32, Vec<u8>)>,
    /// `None` if its file is damaged.
    policy: Option<Arc<Mutex<Policy>>>,
}

/// A backup that does not fit on the disk.
pub struct Pending {
    pub manifest: Manifest,
    pub needed: Needed,
    /// The size of its files that are not there yet.
    pub missing_bytes: u64,
    /// Space was freed for it before, and was not enough.
    pub is_retry: bool,
}

#[derive(Default)]
pub struct Pruned {
    pub deleted: Vec<Summary>,
    /// Protected backups that have given up buckets in this run.
    pub trimmed: Vec<Summary>,
    /// Only those of this cluster.
    pub protected: Vec<Protected>,
    /// How many backups are of other clusters.
    pub others: u64,
    pub blocked: Option<Blocked>,
}

/// A protected backup, with what its successor has lost.
pub struct Protected {
    pub backup: Summary,
    pub losses: Vec<FolderLoss>,
    pub lost_files: u64,
}

/// Why no backup is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blocked {
    DamagedBackup,
    DamagedPolicy,
    UnknownKeep,
}

/// What would make a backup fit.
#[derive(Debug, PartialEq, Eq)]
pub struct Remedy {
    /// The largest `--keep` that frees enough, if any does.
    pub keep: Option<u32>,
    /// The further free space that it needs with the present `--keep`.
    pub bytes: u64,
}

#[derive(Default)]
struct Plan {
    expired: Vec<Name>,
    trims: Vec<Trim>,
}

impl Pruner {
    /// Adds what the user asks for to the directory's policy. Must be called before a backup is added.
    pub fn open(
        store: Arc<Store>,
        keep: Option<u32>,
        prefix: &[u8],
        release: &[u64],
    ) -> Result<Pruner, Error> {
        let catalog = Catalog::read(&store)?;
        let (mut policy, names) = (catalog.policy(&store)?, catalog.names());
        if let Some(policy) = &mut policy {
            if let Some(keep) = keep
                && policy.keep_for(prefix).is_some_and(|before| before < keep)
            {
                policy.ask_for(keep, prefix);
            }
            for number in release {
                // An interrupted trim leaves two manifests with one number.
                let mut is_released = false;
                for name in names.iter().filter(|name| name.number == *number) {
                    is_released |= policy.release(name);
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
            unless_full(remember(&store, policy))?;
        }
        let asked = keep.map(|keep| (keep, prefix.to_vec()));
        Ok(Pruner { store, asked, policy: policy.map(|policy| Arc::new(Mutex::new(policy))) })
    }

    /// After a backup of this cluster.
    pub fn prune(&self, cluster_id: &str) -> Result<Pruned, Error> {
        self.run(cluster_id, None)
    }

    /// Deletes now what would be deleted after the pending backup, except for the last complete one.
    pub fn free_space(&self, pending: &Pending) -> Result<Pruned, Error> {
        self.run(&pending.manifest.cluster_id, Some(pending))
    }

    pub fn remedy(&self, pending: &Pending) -> Result<Remedy, Error> {
        let Some(policy) = &self.policy else {
            return Ok(Remedy { keep: None, bytes: pending.missing_bytes });
        };
        let mut policy = self.as_asked(&policy.lock().expect("pruning does not panic"));
        let catalog = Catalog::read(&self.store)?;
        let bytes = self.shortage(&Plan::without_trims(&policy, &catalog, pending), pending)?;
        // Each trial reads all keys, so the search is binary.
        let mut fitting = 0;
        let mut too_many = catalog.backups.len() as u32 + 1;
        while fitting + 1 < too_many {
            let keep = u32::midpoint(fitting, too_many);
            policy.ask_for(keep, &pending.manifest.prefix());
            let plan = self.plan(&policy, &catalog, pending)?;
            if plan.expired.is_empty() && plan.trims.is_empty() {
                too_many = keep;
            } else {
                fitting = keep;
            }
        }
        Ok(Remedy { keep: (fitting > 0).then_some(fitting), bytes: bytes.unwrap_or(pending.missing_bytes) })
    }

    fn run(&self, cluster_id: &str, pending: Option<&Pending>) -> Result<Pruned, Error> {
        let store = &*self.store;
        let Some(policy) = &self.policy else {
            return Ok(Pruned { blocked: Some(Blocked::DamagedPolicy), ..Pruned::default() });
        };
        let mut policy = policy.lock().expect("pruning does not panic");
        let catalog = Catalog::read(store)?;
        catalog.update(store, &mut policy);
        if pending.is_none() {
            *policy = self.as_asked(&policy);
        }
        // On a full disk it is written after the deletions.
        unless_full(remember(store, &policy))?;
        let Plan { expired, trims } = match pending {
            Some(pending) => self.plan(&self.as_asked(&policy), &catalog, pending)?,
            None => Plan { expired: policy.expired(&catalog.backups, cluster_id, None), ..Plan::default() },
        };
        let mut pruned = Pruned::default();
        if self.delete(&expired, pending)? {
            pruned.deleted =
                catalog.backups.into_iter().filter(|backup| expired.contains(&backup.name)).collect();
            pruned.blocked = self.as_asked(&policy).keep.is_none().then_some(Blocked::UnknownKeep);
            for trim in trims {
                pruned.trimmed.extend(self.trim(&trim, &mut policy, pending)?);
            }
            unless_full(remember(store, &policy))?;
        } else {
            pruned.blocked = Some(Blocked::DamagedBackup);
        }
        for backup in Catalog::read(store)?.backups {
            if backup.cluster_id != cluster_id {
                pruned.others += 1;
            } else if policy.protects(&backup.name) {
                let losses = policy.losses(&backup.name).to_vec();
                pruned.protected.push(Protected { lost_files: policy.lost_files(&backup), backup, losses });
            }
        }
        Ok(pruned)
    }

    fn as_asked(&self, policy: &Policy) -> Policy {
        let mut policy = policy.clone();
        if let Some((keep, prefix)) = &self.asked {
            policy.ask_for(*keep, prefix);
        }
        policy
    }

    /// The least that makes the pending backup fit. Nothing is deleted for one that would not fit anyway.
    fn plan(&self, policy: &Policy, catalog: &Catalog, pending: &Pending) -> Result<Plan, Error> {
        let mut plan = Plan::without_trims(policy, catalog, pending);
        if !pending.is_retry && self.fits(&plan, pending)? {
            return Ok(plan);
        }
        for name in policy.trimmable(&catalog.backups, &pending.summary()) {
            let Some(trim) = Trim::plan(&self.store, &name, policy.losses(&name)) else { continue };
            plan.trims.push(trim);
            if self.fits(&plan, pending)? {
                return Ok(plan);
            }
        }
        Ok(Plan::default())
    }

    fn fits(&self, plan: &Plan, pending: &Pending) -> Result<bool, Error> {
        Ok(self.shortage(plan, pending)? == Some(0))
    }

    /// The bytes that would still be missing after this plan; `None` if damage forbids it.
    fn shortage(&self, plan: &Plan, pending: &Pending) -> Result<Option<u64>, Error> {
        let mut gone = plan.expired.clone();
        gone.extend(plan.trims.iter().map(|trim| trim.name.clone()));
        let Some(mut needed) = self.needed_without(&gone, Some(pending))? else { return Ok(None) };
        for trim in &plan.trims {
            trim.add_to(&mut needed, &self.store)?;
        }
        let freed = self.store.unneeded_bytes(|kind, hash| needed.has(kind, hash))?;
        let free = self.store.free_bytes().unwrap_or(u64::MAX);
        Ok(Some(pending.missing_bytes.saturating_sub(free).saturating_sub(freed)))
    }

    /// `None` if there is no space even for the new manifest.
    fn trim(
        &self,
        trim: &Trim,
        policy: &mut Policy,
        pending: Option<&Pending>,
    ) -> Result<Option<Summary>, Error> {
        let mut trimmed = trim.apply(&self.store, policy);
        if trimmed.as_ref().is_err_and(is_full) {
            // The files of the pending backup can be fetched again.
            self.delete(&[], None)?;
            trimmed = trim.apply(&self.store, policy);
        }
        match trimmed {
            Ok(backup) => self.delete(&[], pending).map(|_| Some(backup)),
            Err(error) if is_full(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Deletes these backups, and all unneeded files. Returns false, and deletes nothing, if another one is damaged.
    fn delete(&self, expired: &[Name], pending: Option<&Pending>) -> Result<bool, Error> {
        let Some(needed) = self.needed_without(expired, pending)? else { return Ok(false) };
        // A manifest is deleted before its files, so that no manifest refers to a missing file.
        self.store.delete_manifests(expired)?;
        self.store.sweep(|kind, hash| needed.has(kind, hash))?;
        Ok(true)
    }

    /// The files of all other backups; `None` if one of them is damaged.
    fn needed_without(&self, gone: &[Name], pending: Option<&Pending>) -> Result<Option<Needed>, Error> {
        let store = &*self.store;
        // Not yet its keys: `add` would skip those files, and miss their damage.
        let blobs = pending.map(|pending| pending.needed.blobs.clone()).unwrap_or_default();
        let mut needed = Needed { blobs, ..Needed::default() };
        for name in store.manifests()?.iter().filter(|name| !gone.contains(name)) {
            if !store.manifest(name)?.is_ok_and(|manifest| needed.add(store, &manifest)) {
                return Ok(None);
            }
        }
        if let Some(pending) = pending {
            needed.keys.extend(&pending.needed.keys);
        }
        Ok(Some(needed))
    }
}

impl Pending {
    fn summary(&self) -> Summary {
        Summary::of(Name { number: 0, file: String::new() }, &self.manifest)
    }
}

impl Plan {
    fn without_trims(policy: &Policy, catalog: &Catalog, pending: &Pending) -> Plan {
        let expired =
            policy.expired(&catalog.backups, &pending.manifest.cluster_id, Some(&pending.summary()));
        Plan { expired, trims: Vec::new() }
    }
}

impl Pruned {
    /// Includes what an earlier step of the same run has done.
    pub fn after(mut self, earlier: Pruned) -> Pruned {
        self.deleted.splice(..0, earlier.deleted);
        self.trimmed.splice(..0, earlier.trimmed);
        self
    }
}

fn unless_full(written: Result<(), Error>) -> Result<(), Error> {
    written.or_else(|error| if is_full(&error) { Ok(()) } else { Err(error) })
}

#[cfg(test)]
mod tests {
    use proto::v1::FreezeResponse;

    use super::*;
    use crate::store::Use;
    use tempfile::tempdir;

    #[test]
    fn a_new_cluster_of_the_same_name_deletes_its_own_old_backups_and_no_others() {
        let folder = tempdir().unwrap();
        let store = Arc::new(Store::open(folder.path(), Use::Write).unwrap());
        let pruner = Pruner::open(store.clone(), Some(1), b"", &[]).unwrap();
        let save = |cluster: &str, key: &str| {
            let head = FreezeResponse { cluster_name: "home".into(), ..Default::default() };
            let mut manifest = Manifest::begin(&head, cluster.into(), b"");
            let file = store.keep_keys(format!("{{\"key\":\"{key}\",\"value\":\"\"}}\n").as_bytes()).unwrap();
            manifest.files.push(file.to_hex().to_string());
            store.complete(&manifest).unwrap();
            file
        };
        let (first, second) = (save("old", "a"), save("old", "b"));
        let (third, fourth) = (save("new", "c"), save("new", "d"));
        assert_eq!(pruner.prune("new").unwrap().others, 2);
        let numbers: Vec<u64> = store.manifests().unwrap().iter().map(|name| name.number).collect();
        assert_eq!(numbers, [1, 2, 4]);
        let is_there = [first, second, third, fourth].map(|file| store.keys(&file).is_some());
        assert_eq!(is_there, [true, true, false, true]);
    }

    #[test]
    fn a_backup_goes_early_only_if_that_helps() {
        let folder = tempdir().unwrap();
        let store = Arc::new(Store::open(folder.path(), Use::Write).unwrap());
        let manifest = Manifest::begin(&FreezeResponse::default(), "own".into(), b"");
        let (first, _) = (store.complete(&manifest).unwrap(), store.complete(&manifest).unwrap());
        let (fetched, orphan) = (store.keep_keys(b"fetched").unwrap(), store.keep_keys(b"orphan").unwrap());
        let free_space = |keep, missing_bytes| {
            let needed = Needed { keys: [fetched].into(), ..Needed::default() };
            let pending = Pending { manifest: manifest.clone(), needed, missing_bytes, is_retry: false };
            let pruned =
                Pruner::open(store.clone(), Some(keep), b"", &[]).unwrap().free_space(&pending).unwrap();
            pruned.deleted.into_iter().map(|backup| backup.name).collect::<Vec<_>>()
        };
        assert_eq!(free_space(3, 0), []);
        assert_eq!(free_space(2, u64::MAX), []);
        assert_eq!(free_space(1, u64::MAX), []);
        assert_eq!(Catalog::read(&store).unwrap().policy(&store).unwrap().unwrap().keep, Some(7));
        assert_eq!(free_space(2, 0), [first]);
        assert_eq!(free_space(1, 0), [], "the last complete backup stays");
        store.settle().unwrap();
        assert_eq!([fetched, orphan].map(|file| store.keys(&file).is_some()), [true, false]);
    }
}
