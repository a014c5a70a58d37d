//! Finds older backups that have keys which the restored one lacks. Backups that cannot be read are skipped.

use std::collections::{HashMap, HashSet};

use proto::v1::BackupRecord;

use crate::{
    manifest::Manifest,
    record::{hash_of, records_of},
    repository::{ManifestName, Repository},
};
use client::Error;

/// An older backup with keys that the chosen one lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OlderBackup {
    pub number: u64,
    pub time: String,
    /// How many such keys it has.
    pub keys: u64,
}

/// Among the backups before `chosen`, returns the newest one with keys that `chosen` lacks, followed by the
/// one with the most such keys if that is another. Only keys with this prefix and a saved value count.
pub fn find_older_backups(
    repository: &Repository,
    name: &ManifestName,
    chosen: &Manifest,
    prefix: &[u8],
) -> Result<Vec<OlderBackup>, Error> {
    let mut older = backups_of_same_cluster(repository, chosen, |other| other < name)?.peekable();
    if older.peek().is_none() {
        return Ok(Vec::new());
    }

    let key_digests = |manifest: &Manifest, file: &str| -> Vec<u64> {
        let lines =
            blake3::Hash::from_hex(file).ok().and_then(|hash| repository.keys(&hash)).unwrap_or_default();
        let has_value = |record: &BackupRecord| hash_of(record).is_none_or(|hash| !manifest.lacks(&hash));
        let records =
            records_of(&lines).flatten().filter(|record| record.key.starts_with(prefix) && has_value(record));
        records.map(|record| digest(&record.key)).collect()
    };
    let present: HashSet<u64> = chosen.files.iter().flat_map(|file| key_digests(chosen, file)).collect();

    // Backups share most of their key files, so the count of each file is cached.
    let mut counts: HashMap<(String, bool), u64> = HashMap::new();
    let mut best_backups: Vec<OlderBackup> = Vec::new();
    for (name, manifest) in older.filter(|(_, manifest)| prefix.starts_with(&manifest.prefix())) {
        let mut keys = 0;
        for file in &manifest.files {
            let count =
                || key_digests(&manifest, file).iter().filter(|key| !present.contains(key)).count() as u64;
            keys += *counts.entry((file.clone(), manifest.is_complete())).or_insert_with(count);
        }

        if keys > best_backups.last().map_or(0, |most| most.keys) {
            best_backups.truncate(1);
            best_backups.push(OlderBackup { number: name.number, time: manifest.time, keys });
        }
    }
    Ok(best_backups)
}

/// Returns the readable backups of `chosen`'s cluster that `is_wanted` accepts, newest first.
pub fn backups_of_same_cluster(
    repository: &Repository,
    chosen: &Manifest,
    is_wanted: impl Fn(&ManifestName) -> bool,
) -> Result<impl Iterator<Item = (ManifestName, Manifest)>, Error> {
    let names = repository.manifests()?.into_iter().rev().filter(move |name| is_wanted(name));
    let manifests =
        names.filter_map(move |name| repository.manifest(&name).ok()?.ok().map(|manifest| (name, manifest)));
    Ok(manifests.filter(move |(_, manifest)| manifest.cluster_id == chosen.cluster_id))
}

/// Hashes a key to 64 bits, so that millions fit into memory. A collision only makes a count too low.
fn digest(key: &[u8]) -> u64 {
    u64::from_le_bytes(*blake3::hash(key).as_bytes().first_chunk().expect("a hash has 32 bytes"))
}
