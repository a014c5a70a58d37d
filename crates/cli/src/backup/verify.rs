//! Reads everything in a backup's folder from the disk, and names what is damaged or missing.

use std::collections::{HashMap, HashSet};

use super::{
    authority,
    catalog::{Catalog, POLICY_FILE},
    disk::open_uncached,
    manifest::Manifest,
    record::{hash_of, records_of, size_of},
    store::{Kept, Name, Store},
};
use crate::terminal::{
    escape::escape,
    files_bar::FilesBar,
    text::{counted, size},
};
use client::Error;

/// Keys that are named for each damaged blob.
const NAMED_MAX: usize = 3;

#[derive(Default)]
pub struct Checked {
    /// Without those in `incomplete`.
    pub backups: u64,
    /// The numbers of backups that lack values which were too large for the disk, or lost in the cluster. That is no damage.
    pub incomplete: Vec<u64>,
    /// The newest one that can be read.
    pub newest: Option<(Name, Manifest)>,
    pub blobs: u64,
    /// Files with keys. `backup` counts them among the files that it writes.
    key_files: HashSet<blake3::Hash>,
    /// Bytes of all files that were read.
    pub bytes: u64,
    /// One sentence for each file that is damaged or missing.
    pub damage: Vec<String>,
}

/// A blob that is damaged or missing, with some of the keys that have it.
struct Broken {
    keys: Vec<String>,
    more: u64,
}

pub fn verify(store: &Store, bar: &FilesBar) -> Result<Checked, Error> {
    let mut verified = Checked::default();
    let mut files = HashSet::new();
    let mut blobs: HashMap<blake3::Hash, Option<Broken>> = HashMap::new();
    for name in store.manifests()?.into_iter().rev() {
        verified.backups += 1;
        let manifest = match store.manifest(&name)? {
            Ok(manifest) => manifest,
            Err(why) => {
                let path = store.manifest_path(&name);
                verified.damage.push(format!("{} cannot be used: {why}", path.display()));
                continue;
            }
        };
        if !manifest.is_complete() {
            verified.backups -= 1;
            verified.incomplete.insert(0, name.number);
        }
        for file in &manifest.files {
            let Ok(hash) = blake3::Hash::from_hex(file) else {
                let path = store.manifest_path(&name);
                verified.damage.push(format!("{} refers to an invalid file name", path.display()));
                continue;
            };
            if !files.insert((hash, manifest.is_complete())) {
                continue;
            }
            let Some(lines) = store.keys(&hash) else {
                let path = store.path_of(Kept::Keys, &hash);
                verified.damage.push(format!(
                    "{} is damaged or missing, which affects a few hundred keys",
                    path.display()
                ));
                continue;
            };
            if verified.key_files.insert(hash) {
                verified.bytes += lines.len() as u64;
            }
            for record in records_of(&lines) {
                let Some(record) = record else {
                    let path = store.path_of(Kept::Keys, &hash);
                    verified.damage.push(format!("a key in {} cannot be parsed", path.display()));
                    continue;
                };
                let Some(hash) = hash_of(&record) else { continue };
                if manifest.lacks(&hash) {
                    continue;
                }
                let known = blobs.entry(hash).or_insert_with(|| {
                    let share = bar.begin(size_of(&record));
                    let is_intact = store.is_blob_intact(&hash);
                    share.end();
                    verified.blobs += 1;
                    verified.bytes += record.size;
                    (!is_intact).then(|| Broken { keys: Vec::new(), more: 0 })
                });
                if let Some(broken) = known {
                    match broken.keys.len() {
                        NAMED_MAX => broken.more += 1,
                        _ => broken.keys.push(escape(&record.key)),
                    }
                }
            }
        }
        verified.newest.get_or_insert((name, manifest));
    }
    for (hash, broken) in blobs {
        let Some(Broken { keys, more }) = broken else { continue };
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        let path = store.path_of(Kept::Blob, &hash);
        verified.damage.push(format!("{} is damaged or missing: {}{more}", path.display(), keys.join(", ")));
    }
    for file in store.files_in(authority::FOLDER)? {
        if open_uncached(&file).is_err() || authority::read(&file).is_err() {
            let again = "`rusty-kv backup --authority` writes it again";
            verified.damage.push(format!("{} is damaged; {again}", file.display()));
        }
    }
    if Catalog::read(store)?.policy(store)?.is_none() {
        verified.damage.push(format!(
            "{POLICY_FILE} is damaged, so no backup is deleted; delete it, and pass --keep again"
        ));
    }
    verified.damage.sort();
    Ok(verified)
}

impl Checked {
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
