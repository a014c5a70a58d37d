//! Reads from a directory what a restore needs: the chosen backup, and what the others of its cluster add to
//! it.
//!
//! Newer backups show what was revoked or removed since, and older ones may have keys that the chosen one
//! lacks. A *stale* backup was read from one board without a quorum; all others are *regular*.

use std::{path::Path, sync::Arc};

use crate::{
    access_keys::AccessKey,
    cameras::Camera,
    catalog::Catalog,
    cors::SavedCors,
    history::{self, OlderBackup},
    logins::Login,
    manifest::Manifest,
    overwrite::Overwrite,
    receivers::Receiver,
    repository::{ManifestName, OpenMode, Repository},
    restore::wanted_records,
    retention::BackupSummary,
    table::RecordTable,
};
use client::{Error, Kind};
use transfer::{escape::escape, quote::quote, text::counted};

pub struct RestorePlan {
    pub repository: Arc<Repository>,
    /// The number of the chosen backup.
    pub number: u64,
    pub manifest: Manifest,
    /// Up to two older backups with keys that the chosen one lacks.
    pub older: Vec<OlderBackup>,
    /// The numbers of newer backups that cannot be read, and so cannot show what was revoked.
    pub unreadable: Vec<u64>,
    /// The newer backups whose manifests have vanished.
    pub missing: Vec<BackupSummary>,
    /// The number of the last stale backup that was made after the chosen one.
    pub later_stale: Option<u64>,
    /// The time of the newest backup that the tables below draw on. Later revocations are unknown.
    pub known_until: String,
    pub access_keys: RecordTable<AccessKey>,
    pub cameras: RecordTable<Camera>,
    pub cors: RecordTable<SavedCors>,
    pub logins: RecordTable<Login>,
    pub receivers: RecordTable<Receiver>,
}

impl RestorePlan {
    /// Plans the restore of the keys with this prefix, and of their buckets and cameras. Without a `number`,
    /// it chooses the newest regular backup that covers the prefix.
    pub fn read(dir: &Path, number: Option<u64>, prefix: &[u8]) -> Result<RestorePlan, Error> {
        let repository = Repository::open(dir, OpenMode::Read)?;
        // A restore must work without the bookkeeping.
        let mut missing = missing_backups(&repository).unwrap_or_default();
        let (name, manifest) = choose(&repository, number, prefix, &missing)?;
        missing.retain(|backup| backup.name > name);

        // Find the newer backups. A stale backup's board may have lagged, so an earlier regular backup also
        // counts as newer if it goes beyond that board's committed revision.
        let committed = manifest.stale.as_ref().map(|stale| stale.committed_revision);
        let (stale, newer): (Vec<_>, Vec<_>) =
            history::backups_of_same_cluster(&repository, &manifest, |other| {
                *other > name || committed.is_some()
            })?
            .filter(|(other, backup)| {
                *other > name
                    || backup.stale.is_none() && committed.is_some_and(|known| backup.revision > known)
            })
            .partition(|(_, backup)| backup.stale.is_some());

        let is_unreadable =
            |other: &&ManifestName| **other > name && !matches!(repository.manifest(other), Ok(Ok(_)));
        let unreadable =
            repository.manifests()?.iter().filter(is_unreadable).map(|other| other.number).collect();

        let chosen_and_newer =
            || std::iter::once(&manifest).chain(newer.iter().rev().map(|(_, newer)| newer));
        let mut cameras = RecordTable::new(chosen_and_newer().map(|backup| backup.cameras.clone()));
        cameras.records.retain(|camera| camera.prefix.as_bytes().starts_with(prefix));
        let cors = manifest.buckets.iter().filter_map(|bucket| bucket.cors(prefix));

        Ok(RestorePlan {
            number: name.number,
            unreadable,
            missing,
            later_stale: stale.first().map(|(name, _)| name.number),
            older: history::find_older_backups(&repository, &name, &manifest, prefix)?,
            known_until: newer.first().map_or(&manifest, |(_, newest)| newest).time.clone(),
            access_keys: RecordTable::new(chosen_and_newer().map(|backup| Some(backup.access_keys.clone()))),
            cameras,
            cors: RecordTable::new(std::iter::once(Some(cors.collect()))),
            logins: RecordTable::new(chosen_and_newer().map(|backup| Some(backup.logins.clone()))),
            receivers: RecordTable::new(chosen_and_newer().map(|backup| backup.receivers.clone())),
            repository: Arc::new(repository),
            manifest,
        })
    }

    /// Returns what `--overwrite` means beside this prefix. If the backup has no key, folder or bucket of that
    /// name, the prefix can only be meant literally.
    pub async fn overwrite_for<'a>(&self, prefix: &'a [u8]) -> Overwrite<'a> {
        if prefix.is_empty() || prefix.ends_with(b"/") {
            return Overwrite::Everything;
        }

        let named = Overwrite::Named(prefix);
        if self.manifest.buckets.iter().any(|bucket| named.covers_bucket(&bucket.name)) {
            return named;
        }
        for file in &self.manifest.files {
            // A damaged file may be the one with that name.
            let Ok(records) = wanted_records(&self.repository, file, prefix).await else { return named };
            if records.iter().any(|record| named.covers(&record.key)) {
                return named;
            }
        }
        Overwrite::Everything
    }
}

fn missing_backups(repository: &Repository) -> Result<Vec<BackupSummary>, Error> {
    let catalog = Catalog::read(repository)?;
    let policy = catalog.stored_policy(repository)?;
    Ok(catalog.missing(&policy).cloned().collect())
}

/// Returns the backup with this number, or else the newest regular one that covers the prefix. If there are
/// several clusters, the user has to choose: the newest backup may be that of a new cluster that is still
/// empty.
fn choose(
    repository: &Repository,
    number: Option<u64>,
    prefix: &[u8],
    missing: &[BackupSummary],
) -> Result<(ManifestName, Manifest), Error> {
    let mut narrower = None;
    let mut stale = None;
    // The newest suitable backup of each cluster.
    let mut newest = Vec::<(ManifestName, Manifest)>::new();
    for name in
        repository.manifests()?.into_iter().rev().filter(|name| number.is_none_or(|n| n == name.number))
    {
        let manifest = match repository.manifest(&name)? {
            Ok(manifest) => manifest,
            Err(_) if !newest.is_empty() => continue,
            Err(why) => {
                let message = format!("backup {} cannot be used: {why}", name.number);
                let next = offer_readable(repository, "choose another with --number")?;
                return Err(Error::new(Kind::Verification, message, next));
            }
        };

        if manifest.stale.is_some() && number.is_none() {
            stale.get_or_insert(name.number);
        } else if !prefix.starts_with(&manifest.prefix()) {
            narrower.get_or_insert(manifest.prefix());
        } else if newest.iter().all(|(_, known)| known.cluster_id != manifest.cluster_id) {
            newest.push((name, manifest));
        }
    }

    if newest.len() > 1 {
        let choices = newest.iter().map(|(name, manifest)| {
            let keys = counted(manifest.keys, "key");
            let cluster = escape(manifest.cluster.as_bytes());
            format!("--number {} ({keys} of \"{cluster}\" from {})", name.number, manifest.time)
        });
        let next = format!("choose one: {}", choices.collect::<Vec<_>>().join(", or "));
        return Err(Error::new(Kind::Usage, "these are backups of several clusters", next));
    }
    if let Some(chosen) = newest.pop() {
        return Ok(chosen);
    }

    // No backup is suitable, so tell the user why.
    let is_wanted = |backup: &&BackupSummary| {
        number.is_none_or(|number| number == backup.name.number) && prefix.starts_with(&backup.prefix)
    };
    if let Some(backup) = missing.iter().rfind(is_wanted) {
        let message = format!("backup {} is gone: its file in moments is missing", backup.name.number);
        return Err(Error::new(Kind::File, message, offer_readable(repository, "available")?));
    }
    if let Some(stale) = stale {
        let message = format!("backup {stale} is stale: it has only what one board had");
        return Err(Error::new(Kind::Usage, message, format!("to restore it, add --number {stale}")));
    }
    Err(match (narrower, number) {
        (Some(only), _) => {
            let only = escape(&only);
            let message = format!("this backup has only keys that begin with {only}");
            Error::new(Kind::Usage, message, format!("add --prefix {}", quote(&only)))
        }
        (None, Some(number)) => {
            let next = offer_readable(repository, "available")?;
            Error::new(Kind::File, format!("there is no backup {number}"), next)
        }
        (None, None) => {
            Error::new(Kind::File, "there is no complete backup yet", "`rusty-kv backup DIR` creates one")
        }
    })
}

/// Returns the hint for an error: the numbers of the backups whose manifests can be read, oldest first.
fn offer_readable(repository: &Repository, introduction: &str) -> Result<String, Error> {
    let mut names = repository.manifests()?;
    names.retain(|name| matches!(repository.manifest(name), Ok(Ok(_))));
    if names.is_empty() {
        return Ok("this directory has no readable backup".into());
    }
    let numbers: Vec<String> = names.iter().map(|name| name.number.to_string()).collect();
    Ok(format!("{introduction}: {}", numbers.join(", ")))
}

#[cfg(test)]
mod tests {
    use proto::v1::{self, FreezeResponse, SecretAccessKey};
    use tempfile::{TempDir, tempdir};

    use super::*;

    /// Creates a directory of backups. Each is given by its revision, its committed revision if it is stale,
    /// and the secret of its one access key.
    fn directory(backups: &[(u64, Option<u64>, &str)]) -> TempDir {
        let folder = tempdir().unwrap();
        let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
        for &(revision, committed, secret) in backups {
            let stale = committed
                .map(|committed_revision| v1::Staleness { committed_revision, ..Default::default() });
            let access_keys = vec![SecretAccessKey {
                key: Some(v1::AccessKey::default()),
                secret: secret.into(),
                logouts: None,
            }];
            let head = FreezeResponse { revision, stale, access_keys, ..Default::default() };
            repository.complete(&Manifest::begin(&head, "own".into(), b"")).unwrap();
        }
        folder
    }

    fn secret(folder: &TempDir, number: u64) -> String {
        RestorePlan::read(folder.path(), Some(number), b"").unwrap().access_keys.records[0].to_wire().secret
    }

    #[test]
    fn a_stale_backup_is_chosen_only_by_its_number() {
        let folder = directory(&[(10, None, ""), (20, Some(20), "")]);
        let plan = RestorePlan::read(folder.path(), None, b"").unwrap();
        assert_eq!((plan.number, plan.later_stale), (1, Some(2)));
        assert_eq!(RestorePlan::read(folder.path(), Some(2), b"").unwrap().number, 2);
        let error = RestorePlan::read(directory(&[(20, Some(20), "")]).path(), None, b"").err().unwrap();
        assert!(error.next.contains("--number 1"), "{error:?}");
    }

    #[test]
    fn a_stale_backup_revives_no_replaced_secret() {
        // The board of backup 2 lagged. That of 3 was a leader whose last entries were never committed.
        let folder = directory(&[
            (10, None, "new"),
            (5, Some(5), "old"),
            (12, Some(8), "old"),
            (20, Some(19), "newest"),
        ]);
        assert_eq!([1, 2, 3, 4].map(|number| secret(&folder, number)), ["new", "new", "new", "newest"]);
    }
}
