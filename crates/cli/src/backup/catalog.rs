//! What a backup directory has: its backups, and the retention policy that it remembers in `retention.json`.

use std::path::Path;

use super::{
    retention::{Policy, Summary},
    store::{Name, Store},
};
use client::Error;

pub const POLICY_FILE: &str = "retention.json";

pub struct Catalog {
    /// The oldest first.
    pub backups: Vec<Summary>,
    /// Backups that cannot be read, with the reasons.
    pub damaged: Vec<(Name, String)>,
}

impl Catalog {
    pub fn read(store: &Store) -> Result<Catalog, Error> {
        let mut catalog = Catalog { backups: Vec::new(), damaged: Vec::new() };
        for name in store.manifests()? {
            match store.manifest(&name)? {
                Ok(manifest) => catalog.backups.push(Summary::of(name, &manifest)),
                Err(why) => catalog.damaged.push((name, why)),
            }
        }
        Ok(catalog)
    }

    pub fn names(&self) -> Vec<Name> {
        let readable = self.backups.iter().map(|backup| &backup.name);
        readable.chain(self.damaged.iter().map(|(name, _)| name)).cloned().collect()
    }

    /// The directory's policy; `None` if its file is damaged.
    pub fn policy(&self, store: &Store) -> Result<Option<Policy>, Error> {
        let mut policy = match store.read(Path::new(POLICY_FILE))? {
            Some(bytes) => {
                serde_json::from_slice(&bytes).ok().filter(|policy: &Policy| policy.keep != Some(0))
            }
            None => Some(Policy::initial(&self.backups)),
        };
        if let Some(policy) = &mut policy {
            policy.update(&self.backups, &self.names());
        }
        Ok(policy)
    }
}

/// Writes the policy, unless the directory has it already.
pub fn remember(store: &Store, policy: &Policy) -> Result<(), Error> {
    let mut bytes = serde_json::to_vec_pretty(policy).expect("our own types are JSON");
    bytes.push(b'\n');
    if store.read(Path::new(POLICY_FILE))?.as_ref() != Some(&bytes) {
        store.replace(Path::new(POLICY_FILE), &bytes)?;
    }
    Ok(())
}
