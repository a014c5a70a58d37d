//! What the other backups in a directory add to the one that is restored: older ones may have keys that it lacks,
//! and newer ones show which access keys were rotated since, which of them and which logins were revoked, and which
//! cameras and receivers were removed. Backups that cannot be read are skipped.

use std::collections::{BTreeMap, HashMap, HashSet};

use proto::v1::BackupRecord;

use super::{
    logins::Known,
    manifest::Manifest,
    record::{hash_of, records_of},
    store::{Name, Store},
};
use client::Error;

/// An older backup with keys that the chosen one lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Older {
    pub number: u64,
    pub time: String,
    /// How many such keys it has.
    pub keys: u64,
}

/// The newest such backup, followed by the one with the most such keys if that is another. Only keys with this
/// prefix count.
pub fn older(store: &Store, name: &Name, chosen: &Manifest, prefix: &[u8]) -> Result<Vec<Older>, Error> {
    let mut older = relatives(store, chosen, |other| other < name)?.peekable();
    if older.peek().is_none() {
        return Ok(Vec::new());
    }
    let saved = |manifest: &Manifest, file: &str| -> Vec<u64> {
        let lines = blake3::Hash::from_hex(file).ok().and_then(|hash| store.keys(&hash)).unwrap_or_default();
        let has_value = |record: &BackupRecord| hash_of(record).is_none_or(|hash| !manifest.lacks(&hash));
        let records =
            records_of(&lines).flatten().filter(|record| record.key.starts_with(prefix) && has_value(record));
        records.map(|record| digest(&record.key)).collect()
    };
    let present: HashSet<u64> = chosen.files.iter().flat_map(|file| saved(chosen, file)).collect();
    // Backups share most of their files.
    let mut counts: HashMap<(String, bool), u64> = HashMap::new();
    let mut found: Vec<Older> = Vec::new();
    for (name, manifest) in older.filter(|(_, manifest)| prefix.starts_with(&manifest.prefix())) {
        let mut keys = 0;
        for file in &manifest.files {
            let count = || saved(&manifest, file).iter().filter(|key| !present.contains(key)).count() as u64;
            keys += *counts.entry((file.clone(), manifest.is_complete())).or_insert_with(count);
        }
        if keys > found.last().map_or(0, |most| most.keys) {
            found.truncate(1);
            found.push(Older { number: name.number, time: manifest.time, keys });
        }
    }
    Ok(found)
}

/// The ids of the chosen backup's access keys that a newer backup of its cluster no longer has.
pub fn revoked(store: &Store, name: &Name, chosen: &Manifest) -> Result<HashSet<String>, Error> {
    let mut revoked = HashSet::new();
    for (_, newer) in relatives(store, chosen, |other| other > name)? {
        let ids = chosen.access_keys.iter().map(|key| &key.id);
        revoked.extend(ids.filter(|id| newer.access_keys.iter().all(|key| key.id != **id)).cloned());
    }
    Ok(revoked)
}

/// Gives the chosen backup's access keys the secrets that they have in the newest backup of its cluster, so that a
/// restore on new boards undoes no rotation.
pub fn update_secrets(store: &Store, name: &Name, chosen: &mut Manifest) -> Result<(), Error> {
    let mut newest = HashMap::new();
    for key in relatives(store, chosen, |other| other > name)?.flat_map(|(_, newer)| newer.access_keys) {
        newest.entry(key.id).or_insert(key.secret);
    }
    for key in &mut chosen.access_keys {
        if let Some(secret) = newest.remove(&key.id) {
            key.secret = secret;
        }
    }
    Ok(())
}

/// The names of the chosen backup's cameras that a newer backup of its cluster no longer has.
pub fn removed_cameras(store: &Store, name: &Name, chosen: &Manifest) -> Result<HashSet<String>, Error> {
    let mut removed = HashSet::new();
    for newer in relatives(store, chosen, |other| other > name)?.filter_map(|(_, newer)| newer.cameras) {
        let names = chosen.cameras.iter().flatten().map(|camera| &camera.name);
        removed.extend(names.filter(|name| newer.iter().all(|camera| camera.name != **name)).cloned());
    }
    Ok(removed)
}

/// The ids of the chosen backup's receivers whose URLs a newer backup of its cluster no longer has.
pub fn removed_receivers(store: &Store, name: &Name, chosen: &Manifest) -> Result<HashSet<u64>, Error> {
    let mut removed = HashSet::new();
    for newer in relatives(store, chosen, |other| other > name)?.filter_map(|(_, newer)| newer.receivers) {
        let gone = chosen.receivers.iter().flatten().filter(|old| newer.iter().all(|new| new.url != old.url));
        removed.extend(gone.map(|receiver| receiver.id));
    }
    Ok(removed)
}

/// The logins of the chosen backup and of the newer ones of its cluster. A login that one of them has revoked is revoked.
pub fn logins(store: &Store, name: &Name, chosen: &Manifest) -> Result<Known, Error> {
    let (mut logins, mut time) = (BTreeMap::new(), None);
    for (_, manifest) in relatives(store, chosen, |other| other >= name)? {
        time.get_or_insert(manifest.time);
        for login in manifest.logins {
            if login.revoked_ms.is_some() || !logins.contains_key(&login.id) {
                logins.insert(login.id, login);
            }
        }
    }
    Ok(Known { logins: logins.into_values().collect(), time: time.unwrap_or_else(|| chosen.time.clone()) })
}

/// The wanted backups of the same cluster, the newest first.
fn relatives(
    store: &Store,
    chosen: &Manifest,
    is_wanted: impl Fn(&Name) -> bool,
) -> Result<impl Iterator<Item = (Name, Manifest)>, Error> {
    let names = store.manifests()?.into_iter().rev().filter(move |name| is_wanted(name));
    let manifests =
        names.filter_map(move |name| store.manifest(&name).ok()?.ok().map(|manifest| (name, manifest)));
    Ok(manifests.filter(move |(_, manifest)| manifest.cluster_id == chosen.cluster_id))
}

/// Stands for a key, so that millions fit into memory. A collision only makes a count too low.
fn digest(key: &[u8]) -> u64 {
    u64::from_le_bytes(*blake3::hash(key).as_bytes().first_chunk().expect("a hash has 32 bytes"))
}
