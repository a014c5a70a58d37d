//! Reads from a directory what a restore needs: the chosen backup, and what the others of its cluster add to it.

use std::{path::Path, sync::Arc};

use super::{
    access_keys::AccessKey,
    cameras::Camera,
    cors::Cors,
    history::{self, Older},
    logins::Login,
    manifest::{Bucket, Manifest},
    receivers::Receiver,
    store::{Name, Store, Use},
    table::Table,
};
use crate::terminal::{escape::escape, quote::quote, text::counted};
use client::{Error, Kind};

pub struct RestorePlan {
    pub store: Arc<Store>,
    pub number: u64,
    pub manifest: Manifest,
    pub older: Vec<Older>,
    /// The numbers of newer backups that cannot be read, and so cannot show what was revoked.
    pub unreadable: Vec<u64>,
    /// The time of the cluster's newest backup.
    pub known_until: String,
    pub access_keys: Table<AccessKey>,
    pub cameras: Table<Camera>,
    pub cors: Table<Cors>,
    pub logins: Table<Login>,
    pub receivers: Table<Receiver>,
}

impl RestorePlan {
    /// For the keys with this prefix, and for their buckets and cameras.
    pub fn read(dir: &Path, number: Option<u64>, prefix: &[u8]) -> Result<RestorePlan, Error> {
        let store = Store::open(dir, Use::Read)?;
        let (name, manifest) = choose(&store, number, prefix)?;
        let newer: Vec<_> = history::relatives(&store, &manifest, |other| *other > name)?.collect();
        let is_unreadable = |other: &&Name| **other > name && !matches!(store.manifest(other), Ok(Ok(_)));
        let unreadable = store.manifests()?.iter().filter(is_unreadable).map(|other| other.number).collect();
        let all = || std::iter::once(&manifest).chain(newer.iter().rev().map(|(_, newer)| newer));
        let mut cameras = Table::new(all().map(|backup| backup.cameras.clone()));
        cameras.records.retain(|camera| camera.prefix.as_bytes().starts_with(prefix));
        let cors = manifest.buckets.iter().filter(|bucket| bucket.overlaps(prefix)).filter_map(Bucket::cors);
        Ok(RestorePlan {
            number: name.number,
            unreadable,
            older: history::older(&store, &name, &manifest, prefix)?,
            known_until: newer.first().map_or(&manifest, |(_, newest)| newest).time.clone(),
            access_keys: Table::new(all().map(|backup| Some(backup.access_keys.clone()))),
            cameras,
            cors: Table::new(std::iter::once(Some(cors.collect()))),
            logins: Table::new(all().map(|backup| Some(backup.logins.clone()))),
            receivers: Table::new(all().map(|backup| backup.receivers.clone())),
            store: Arc::new(store),
            manifest,
        })
    }
}

/// The newest backup that has all keys with this prefix, or the one with this number. If there are several
/// clusters, the user has to choose: the newest backup may be that of a new cluster that is still empty.
fn choose(store: &Store, number: Option<u64>, prefix: &[u8]) -> Result<(Name, Manifest), Error> {
    let (mut narrower, mut newest) = (None, Vec::<(Name, Manifest)>::new());
    for name in store.manifests()?.into_iter().rev().filter(|name| number.is_none_or(|n| n == name.number)) {
        let manifest = match store.manifest(&name)? {
            Ok(manifest) => manifest,
            Err(_) if !newest.is_empty() => continue,
            Err(why) => {
                let message = format!("backup {} cannot be used: {why}", name.number);
                let next = format!("choose another with --number: {}", numbers(store)?);
                return Err(Error::new(Kind::Verification, message, next));
            }
        };
        if !prefix.starts_with(&manifest.prefix()) {
            narrower.get_or_insert(manifest.prefix());
        } else if newest.iter().all(|(_, known)| known.cluster_id != manifest.cluster_id) {
            newest.push((name, manifest));
        }
    }
    if newest.len() > 1 {
        let each = newest.iter().map(|(name, manifest)| {
            let (keys, cluster) = (counted(manifest.keys, "key"), escape(manifest.cluster.as_bytes()));
            format!("--number {} ({keys} of \"{cluster}\" from {})", name.number, manifest.time)
        });
        let next = format!("choose one: {}", each.collect::<Vec<_>>().join(", or "));
        return Err(Error::new(Kind::Usage, "these are backups of several clusters", next));
    }
    if let Some(chosen) = newest.pop() {
        return Ok(chosen);
    }
    Err(match (narrower, number) {
        (Some(only), _) => {
            let only = escape(&only);
            let message = format!("this backup has only keys that begin with {only}");
            Error::new(Kind::Usage, message, format!("add --prefix {}", quote(&only)))
        }
        (None, Some(number)) => {
            let next = format!("available: {}", numbers(store)?);
            Error::new(Kind::File, format!("there is no backup {number}"), next)
        }
        (None, None) => {
            Error::new(Kind::File, "there is no complete backup yet", "`rusty-kv backup DIR` creates one")
        }
    })
}

/// All backups, the oldest first.
fn numbers(store: &Store) -> Result<String, Error> {
    let numbers: Vec<String> = store.manifests()?.iter().map(|name| name.number.to_string()).collect();
    Ok(numbers.join(", "))
}
