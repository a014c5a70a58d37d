//! Reads everything in a backup's folder from the disk, and names what is damaged or missing.
//!
//! A set of the blobs that were read ensures that each is read only once. To bound its memory, the blobs are
//! split by their hashes into rounds, each of which goes through the keys again.

use std::{
    collections::{HashMap, HashSet},
    rc::Rc,
};

use proto::v1::BackupRecord;

use crate::{
    authority,
    catalog::Catalog,
    disk::open_uncached,
    faults::Faults,
    manifest::Manifest,
    policy_file::{POLICY_COPY, Unusable, read_policy},
    progress::Progress,
    record::{hash_of, records_of},
    repository::{FileKind, ManifestName, Repository},
};
use client::Error;
use transfer::{
    escape::escape,
    text::{counted, size},
};

/// Limit on the keys that the report names for each damaged blob.
const NAMED_KEYS_MAX: usize = 3;
/// Blobs in one round, on average.
const ROUND_BLOBS_MAX: u64 = 100_000;

#[derive(Default)]
pub struct VerifyReport {
    /// The number of backups, not counting those in `incomplete`.
    pub backups: u64,
    /// The numbers of the backups that lack values which were too large for the disk, or lost in the cluster.
    /// That does not count as damage.
    pub incomplete: Vec<u64>,
    /// The newest backup whose manifest can be read; a stale one only if there is no other.
    pub newest: Option<(ManifestName, Manifest)>,
    /// The number of distinct blobs that were checked.
    pub blobs: u64,
    /// The key files that were read. The summary counts them as files, as `backup` does.
    key_files: HashSet<blake3::Hash>,
    /// The total size of those blobs and key files.
    pub bytes: u64,
    /// One sentence for each file that is damaged or missing.
    pub damage: Vec<String>,
    /// The part of `damage` that is in the policy and the manifests.
    pub faults: Option<Faults>,
    /// The archived backups with a damaged key file that no newer backup has.
    pub damaged_archives: Vec<u64>,
    /// The manifests that could not be read, so that their files were not checked.
    skipped_manifests: Vec<ManifestName>,
    damaged_blobs: Vec<blake3::Hash>,
    /// The error, if the file `damaged` could not be updated. The next backup then does not learn of this
    /// result.
    pub unrecorded: Option<Error>,
}

/// A blob that is damaged or missing, with some of the keys that have it.
#[derive(Default)]
struct DamagedBlob {
    keys: Vec<String>,
    has_more: bool,
}

/// The hash of a key file that refers to blobs, with the backup's manifest if that backup is incomplete.
type BlobKeys = (blake3::Hash, Option<Rc<Manifest>>);

/// Checks all backups, the saved authorities and the policy, and records the damage for the next backup.
pub fn verify(repository: &Repository, progress: &dyn Progress) -> Result<VerifyReport, Error> {
    verify_in_rounds(repository, progress, ROUND_BLOBS_MAX)
}

fn verify_in_rounds(
    repository: &Repository,
    progress: &dyn Progress,
    round_blobs_max: u64,
) -> Result<VerifyReport, Error> {
    let mut report = VerifyReport::default();
    let files = report.read_keys(repository)?;
    let rounds = repository.blob_count()?.div_ceil(round_blobs_max).max(1);
    for round in 0..rounds {
        report.read_blobs(repository, &files, progress, |id| id % u128::from(rounds) == u128::from(round));
    }

    for file in repository.files_in(authority::FOLDER)? {
        if open_uncached(&file).is_err() || authority::read(&file).is_err() {
            let again = "`rusty-kv backup --authority` writes it again";
            report.damage.push(format!("{} is damaged; {again}", file.display()));
        }
    }
    if read_policy(repository, POLICY_COPY)? == Err(Unusable::Damaged) {
        report.damage.push(format!("{} is damaged", repository.dir().join(POLICY_COPY).display()));
    }

    let catalog = Catalog::read(repository)?;
    for name in report.skipped_manifests.iter().filter(|name| !catalog.is_damaged(name)) {
        report.damage.push(format!("{} cannot be read every time", repository.manifest_path(name).display()));
    }

    report.damage.sort();
    report.damage.dedup();
    let recorded = repository.record_damage(report.damage.len() as u64, &report.damaged_blobs);

    // Every backup finds these faults by itself. They are not recorded, so that their alert ends with them.
    let policy = catalog.stored_policy(repository)?;
    report.faults = Faults::find(repository, &catalog, &policy, catalog.newest_cluster());
    report.damage.extend(report.faults.iter().flat_map(|faults| faults.descriptions.clone()));
    report.unrecorded = recorded.and(catalog.dismiss_damaged(repository, &policy)).err();
    Ok(report)
}

impl VerifyReport {
    /// Checks the manifests and their key files, and returns the key files that refer to blobs.
    fn read_keys(&mut self, repository: &Repository) -> Result<Vec<BlobKeys>, Error> {
        let mut seen = HashSet::new();
        let mut with_blobs = Vec::new();
        for name in repository.manifests()?.into_iter().rev() {
            self.backups += 1;
            let path = repository.manifest_path(&name);
            let Ok(manifest) = repository.manifest(&name)? else {
                self.skipped_manifests.push(name);
                continue;
            };

            let incomplete = (!manifest.is_complete()).then(|| Rc::new(manifest.clone()));
            if incomplete.is_some() {
                self.backups -= 1;
                self.incomplete.insert(0, name.number);
            }

            let known_damage = self.damage.len();
            for file in &manifest.files {
                let Ok(hash) = blake3::Hash::from_hex(file) else {
                    self.damage.push(format!("{} refers to an invalid file name", path.display()));
                    continue;
                };
                if seen.insert((hash, manifest.is_complete())) && !self.blobs_in(repository, &hash).is_empty()
                {
                    with_blobs.push((hash, incomplete.clone()));
                }
            }
            if manifest.archived && self.damage.len() > known_damage {
                self.damaged_archives.push(name.number);
            }

            if self
                .newest
                .as_ref()
                .is_none_or(|(_, newest)| newest.stale.is_some() && manifest.stale.is_none())
            {
                self.newest = Some((name, manifest));
            }
        }
        Ok(with_blobs)
    }

    /// Returns the blobs that a key file refers to, each with its record. Records any damage of that file.
    fn blobs_in(
        &mut self,
        repository: &Repository,
        file: &blake3::Hash,
    ) -> Vec<(blake3::Hash, BackupRecord)> {
        let path = repository.path_of(FileKind::Keys, file);
        let Some(lines) = repository.keys(file) else {
            self.damage.push(format!(
                "{} is damaged or missing, which can affect a few hundred keys",
                path.display()
            ));
            return Vec::new();
        };
        if self.key_files.insert(*file) {
            self.bytes += lines.len() as u64;
        }

        let mut blobs = Vec::new();
        for record in records_of(&lines) {
            match record {
                Some(record) => blobs.extend(hash_of(&record).map(|hash| (hash, record))),
                None => self.damage.push(format!("a key in {} cannot be parsed", path.display())),
            }
        }
        blobs
    }

    /// Checks the blobs of one round. `is_due` selects them by the first 128 bits of their hashes.
    fn read_blobs(
        &mut self,
        repository: &Repository,
        files: &[BlobKeys],
        progress: &dyn Progress,
        is_due: impl Fn(u128) -> bool,
    ) {
        let mut seen = HashSet::new();
        let mut damaged = HashMap::new();
        for (file, incomplete) in files {
            for (hash, record) in self.blobs_in(repository, file) {
                let id = u128::from_le_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes"));
                if !is_due(id) || incomplete.as_ref().is_some_and(|manifest| manifest.lacks(&hash)) {
                    continue;
                }

                if seen.insert(id) {
                    let file_progress = progress.begin(record.size);
                    if !repository.is_blob_intact(&hash) {
                        damaged.insert(hash, DamagedBlob::default());
                    }
                    file_progress.end();
                    self.blobs += 1;
                    self.bytes += record.size;
                }

                match damaged.get_mut(&hash) {
                    // Several backups can list the same key.
                    Some(damaged) if damaged.keys.contains(&escape(&record.key)) => {}
                    Some(damaged) if damaged.keys.len() == NAMED_KEYS_MAX => damaged.has_more = true,
                    Some(damaged) => damaged.keys.push(escape(&record.key)),
                    None => {}
                }
            }
        }

        for (hash, DamagedBlob { keys, has_more }) in damaged {
            self.damaged_blobs.push(hash);
            let more = if has_more { " and more" } else { "" };
            let path = repository.path_of(FileKind::Blob, &hash);
            self.damage.push(format!("{} is damaged or missing: {}{more}", path.display(), keys.join(", ")));
        }
    }

    pub fn summary(&self) -> String {
        let Some((name, newest)) = &self.newest else { return "there is no usable backup".into() };
        format!(
            "{} with {} ({}); the newest, {}, has {} of \"{}\" from {}",
            counted(self.backups, "backup"),
            counted(self.blobs + self.key_files.len() as u64, "file"),
            size(self.bytes),
            name.number,
            counted(newest.keys, "key"),
            escape(newest.cluster.as_bytes()),
            newest.time,
        )
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::{
        policy_file::save_policy, progress::NoProgress, record::line_of, repository::OpenMode,
        retention::Policy,
    };

    #[test]
    fn a_key_in_several_backups_is_named_once() {
        let folder = tempfile::tempdir().unwrap();
        let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
        save_policy(&repository, &Policy::initial(&[])).unwrap();
        let mut lines = Vec::new();
        for (key, end) in [("a", ": a"), ("b", ": a, b"), ("c", ": a, b, c"), ("d", ": a, b, c and more")] {
            let hash = blake3::hash(b"missing").as_bytes().to_vec().into();
            lines.extend(line_of(&BackupRecord { key: key.into(), hash, size: 7, ..Default::default() }));
            let mut manifest = Manifest::begin(&Default::default(), String::new(), b"");
            manifest.files.push(repository.add_key_file(&lines).unwrap().to_hex().to_string());
            repository.complete(&manifest).unwrap();

            let damage = verify(&repository, &NoProgress).unwrap().damage;
            assert!(matches!(&damage[..], [only] if only.ends_with(end)), "{damage:?}");
        }
    }

    #[test]
    fn rounds_read_every_blob_once() {
        let folder = tempfile::tempdir().unwrap();
        let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
        save_policy(&repository, &Policy::initial(&[])).unwrap();

        let mut lines = Vec::new();
        // Two keys for each blob. Every tenth blob is damaged.
        for key in 0..60_u8 {
            let blob = key % 30;
            let hash = blake3::hash(&[key % 30]);
            let path = repository.path_of(FileKind::Blob, &hash);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, [if blob.is_multiple_of(10) { 99 } else { blob }]).unwrap();
            let key = format!("{key:02}").into();
            let hash = hash.as_bytes().to_vec().into();
            lines.extend(line_of(&BackupRecord { key, hash, size: 1, ..Default::default() }));
        }

        let mut manifest = Manifest::begin(&Default::default(), String::new(), b"");
        manifest.files.push(repository.add_key_file(&lines).unwrap().to_hex().to_string());
        repository.complete(&manifest).unwrap();

        for round_blobs_max in [ROUND_BLOBS_MAX, 7, 1] {
            let checked = verify_in_rounds(&repository, &NoProgress, round_blobs_max).unwrap();
            assert_eq!(
                (checked.blobs, checked.bytes, checked.damage.len()),
                (30, 30 + lines.len() as u64, 3)
            );
            assert!(checked.damage.iter().any(|damage| damage.ends_with(": 10, 40")), "{:?}", checked.damage);
        }
    }
}
