//! Remembers the addresses of clusters that were used before, for networks that lose multicast.
//!
//! Each cluster has one small file, named by its id, in the user's state directory. The file is a hint: an
//! address counts only if the node there proves the same cluster id. A file that cannot be written or read is
//! not an error, because the next browse finds the nodes anyway.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use atomic_file::{FileSync, MODE_DEFAULT, Options, replace_file};
use discovery::Peer;
use serde::{Deserialize, Serialize};

use crate::cluster_id::ClusterId;
use crate::home;
use crate::random::random;

/// The maximum number of cached clusters. The least recently written file is evicted first.
const CLUSTERS_MAX: usize = 8;
/// The maximum number of cached addresses per cluster.
const ADDRESSES_MAX: usize = 32;
/// Larger files are ignored, because this cache cannot have written them.
const FILE_MAX_BYTES: u64 = 16 * 1024;

/// A directory that caches the addresses of nodes, in one file per cluster.
#[derive(Clone, Debug)]
pub struct AddressCache {
    dir: PathBuf,
}

/// A cluster's identity, and the addresses at which its nodes were seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownCluster {
    pub id: ClusterId,
    pub name: String,
    pub peers: Vec<Peer>,
}

/// The JSON form of a `KnownCluster`.
#[derive(Serialize, Deserialize)]
struct CacheFile {
    cluster_id: String,
    cluster_name: String,
    addresses: Vec<String>,
}

impl KnownCluster {
    /// Describes a cluster. Sorts the addresses, and drops invalid ones, duplicates and any above the limit.
    pub fn new(id: ClusterId, name: &str, addresses: impl IntoIterator<Item = String>) -> KnownCluster {
        let peers: BTreeSet<Peer> =
            addresses.into_iter().filter_map(|address| address.parse().ok()).collect();
        KnownCluster { id, name: name.into(), peers: peers.into_iter().take(ADDRESSES_MAX).collect() }
    }
}

impl AddressCache {
    /// Returns the current user's cache, or `None` if the user has no home directory.
    pub fn of_user() -> Option<AddressCache> {
        Some(AddressCache::at(home::state()?.join("client")))
    }

    pub fn at(dir: PathBuf) -> AddressCache {
        AddressCache { dir }
    }

    /// Returns all cached clusters, sorted by id. Damaged and foreign files are skipped.
    pub fn load(&self) -> Vec<KnownCluster> {
        let mut clusters: Vec<KnownCluster> = self.files().iter().filter_map(|path| read(path)).collect();
        clusters.sort_by_key(|cluster| cluster.id);
        clusters
    }

    /// Writes a cluster's file, unless it is up to date. A failure is only logged.
    pub fn store(&self, cluster: &KnownCluster) {
        let path = self.path(cluster.id);
        if read(&path).as_ref() == Some(cluster) {
            return;
        }
        if let Err(error) = self.replace(&path, cluster) {
            log::debug!(error:% = error; "addresses are not remembered");
        }
    }

    /// Stores a cluster only if the cache has no readable entry for it.
    pub fn store_if_new(&self, cluster: &KnownCluster) {
        if read(&self.path(cluster.id)).is_none() {
            self.store(cluster);
        }
    }

    fn path(&self, id: ClusterId) -> PathBuf {
        self.dir.join(format!("{id}.json"))
    }

    /// Atomically replaces a cluster's file. Nothing is synced, because the file is only a hint.
    fn replace(&self, path: &Path, cluster: &KnownCluster) -> io::Result<()> {
        home::make(&self.dir)?;
        self.evict_oldest(path)?;

        let addresses = cluster.peers.iter().map(Peer::to_string).collect();
        let contents =
            CacheFile { cluster_id: cluster.id.to_string(), cluster_name: cluster.name.clone(), addresses };

        let temporary = self.dir.join(format!(".{:08x}.tmp", random()));
        let options = Options {
            temporary: &temporary,
            mode: MODE_DEFAULT,
            owner: home::owner_of_new_files(&self.dir)?,
            sync_file: FileSync::Skip,
            sync_directory: false,
        };
        Ok(replace_file(path, &serde_json::to_vec_pretty(&contents)?, options)?)
    }

    /// Deletes the oldest other files, so that at most `CLUSTERS_MAX` exist once `kept_path` is written.
    fn evict_oldest(&self, kept_path: &Path) -> io::Result<()> {
        let mut others: Vec<PathBuf> = self.files().into_iter().filter(|path| path != kept_path).collect();
        others.sort_by_key(|path| fs::metadata(path).and_then(|meta| meta.modified()).ok());
        let excess = (others.len() + 1).saturating_sub(CLUSTERS_MAX);
        others.iter().take(excess).try_for_each(fs::remove_file)
    }

    fn files(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        entries
            .map(|entry| entry.path())
            .filter(|path| path.extension().is_some_and(|extension| extension == "json"))
            .collect()
    }
}

/// Reads a cache file. Returns `None` if it is unreadable, too large, damaged, or not named by its cluster's
/// id.
fn read(path: &Path) -> Option<KnownCluster> {
    if fs::metadata(path).ok()?.len() > FILE_MAX_BYTES {
        return None;
    }
    let contents: CacheFile = serde_json::from_slice(&fs::read(path).ok()?).ok()?;
    let id = ClusterId::from_hex(&contents.cluster_id)?;
    let is_named_by_id = path.file_stem()?.to_str()? == id.to_string();
    is_named_by_id.then(|| KnownCluster::new(id, &contents.cluster_name, contents.addresses))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(n: u8, addresses: &[&str]) -> KnownCluster {
        KnownCluster::new(ClusterId([n; 16]), "home", addresses.iter().map(ToString::to_string))
    }

    #[test]
    fn a_cluster_is_remembered_under_its_id_and_the_newest_addresses_win() {
        let dir = tempfile::tempdir().unwrap();
        let cache = AddressCache::at(dir.path().join("client"));
        assert_eq!(cache.load(), []);
        cache.store(&cluster(1, &["pi1:50051"]));
        cache.store(&cluster(2, &["pi9:50051"]));
        cache.store(&cluster(1, &["pi1:50051", "10.0.0.7:50051", "nonsense here"]));
        assert_eq!(cache.load(), [cluster(1, &["10.0.0.7:50051", "pi1:50051"]), cluster(2, &["pi9:50051"])]);
    }

    #[test]
    fn damaged_and_foreign_files_are_skipped() {
        let dir = tempfile::tempdir().unwrap();
        let cache = AddressCache::at(dir.path().join("client"));
        cache.store(&cluster(1, &["pi1:50051"]));
        let good = cache.dir.join(format!("{}.json", ClusterId([1; 16])));
        fs::copy(&good, cache.dir.join(format!("{}.json", ClusterId([3; 16])))).unwrap();
        fs::write(cache.dir.join("x.json"), "{").unwrap();
        assert_eq!(cache.load(), [cluster(1, &["pi1:50051"])]);
    }

    #[test]
    fn the_number_of_clusters_is_bounded() {
        let dir = tempfile::tempdir().unwrap();
        let cache = AddressCache::at(dir.path().join("client"));
        for n in 0..20 {
            cache.store(&cluster(n, &["pi1:50051"]));
        }
        let left = cache.load();
        assert_eq!(left.len(), CLUSTERS_MAX);
        assert!(left.contains(&cluster(19, &["pi1:50051"])));
    }

    #[test]
    fn a_directory_that_cannot_be_made_is_no_error() {
        let cache = AddressCache::at("/proc/nothing/here".into());
        cache.store(&cluster(1, &["pi1:50051"]));
        assert_eq!(cache.load(), []);
    }
}
