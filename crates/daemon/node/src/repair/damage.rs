//! The known damage of this node's database.
//!
//! A *record key* is a key of the database. A damaged value is *lost* if no reachable peer has a copy. Its
//! *owner* is the user's key by which the status names it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};

use dial::Channel;
use proto::v1::raft_client::RaftClient;
use raft::{Index, NodeId};
use replica::state::Owner;
use storage::BlobHash;
use tokio::sync::Notify;

use crate::blobs::lost_blob::LostBlob;
use crate::monitoring::counters::Counter;

/// With more damaged values than this, the whole state is fetched from the leader instead.
const DAMAGED_MAX: usize = 4_096;
/// Maximum number of values without a copy that are reported by key.
const NAMED_MAX: usize = 64;

#[derive(Default)]
pub struct Damage {
    /// The damaged values by record key, each with its owner once it is known to be lost.
    pub(crate) values: Mutex<BTreeMap<Vec<u8>, Option<Owner>>>,
    pub(crate) owner_search: Mutex<Option<OwnerSearch>>,
    /// Wakes the repair task when a damaged value is recorded.
    pub(crate) found: Notify,
    /// The record keys that the file `damaged-values` lists. Locked during a repair pass.
    pub(crate) saved: tokio::sync::Mutex<BTreeSet<Vec<u8>>>,
    /// Connections kept for fetching further copies, because damage rarely affects one value only.
    pub(crate) peers: Mutex<BTreeMap<NodeId, RaftClient<Channel>>>,
    is_in_tables: AtomicBool,
    /// The lost files of the database, and whether each one's values have been recorded here.
    pub(crate) lost_files: Mutex<BTreeMap<u64, bool>>,
    pub(crate) found_lost_file: Notify,
    /// Values repaired since the start of the process.
    pub repaired: Counter,
}

/// The last search for the owners of lost values.
#[derive(Clone, Copy)]
pub(crate) struct OwnerSearch {
    /// The applied index when the search began.
    pub applied: Index,
    pub pause_ends: Instant,
}

impl Damage {
    /// Number of values that are damaged and not repaired yet.
    pub fn values(&self) -> u64 {
        self.values.lock().unwrap().len() as u64
    }

    /// Whether this disk is known to lack an intact copy of some value.
    pub(crate) fn is_repair_pending(&self) -> bool {
        self.values() > 0 || !self.unsearched_files().is_empty()
    }

    /// Replaces the list of lost files with the result of [`storage::StateStore::lost_files`], and wakes the
    /// search if any of them is not searched yet.
    pub(crate) fn record_lost_files(&self, files: Vec<u64>) {
        let mut known = self.lost_files.lock().unwrap();
        *known = files.into_iter().map(|file| (file, known.get(&file) == Some(&true))).collect();
        if known.values().any(|is_searched| !is_searched) {
            self.found_lost_file.notify_one();
        }
    }

    /// Returns the lost files whose values have not been searched for yet.
    pub(crate) fn unsearched_files(&self) -> Vec<u64> {
        let known = self.lost_files.lock().unwrap();
        known.iter().filter(|(_, is_searched)| !**is_searched).map(|(file, _)| *file).collect()
    }

    /// Returns the hash of a lost value; `None` until its owner has been found.
    pub(crate) fn hash_of_lost(&self, record_key: &[u8]) -> Option<[u8; 32]> {
        Some(self.values.lock().unwrap().get(record_key)?.as_ref()?.hash)
    }

    /// Some of the values for which no reachable peer has a copy.
    pub(crate) fn lost(&self) -> Vec<LostBlob> {
        let to_lost_blob =
            |Owner { key, hash }| LostBlob { hash: BlobHash(hash), keys: vec![key], uploads: Vec::new() };
        self.values.lock().unwrap().values().flatten().take(NAMED_MAX).cloned().map(to_lost_blob).collect()
    }

    /// Has the next repair pass search for the owners again.
    pub(crate) fn expire_owners(&self) {
        *self.owner_search.lock().unwrap() = None;
    }

    /// Returns whether the state is damaged as a whole, so that repairing single values is not enough.
    pub fn is_in_tables(&self) -> bool {
        self.is_in_tables.load(Ordering::Relaxed)
    }

    pub fn set_in_tables(&self, is_damaged: bool) {
        self.is_in_tables.store(is_damaged, Ordering::Relaxed);
    }

    /// Records a damaged value for repair. Returns false if there are too many to repair them one by one.
    pub(crate) fn record_value(&self, record_key: &[u8]) -> bool {
        let mut values = self.values.lock().unwrap();
        if !values.contains_key(record_key) && values.len() < DAMAGED_MAX {
            values.insert(record_key.to_vec(), None);
            self.found.notify_one();
        }
        values.contains_key(record_key)
    }

    /// Returns the record keys of all damaged values.
    pub(crate) fn keys(&self) -> BTreeSet<Vec<u8>> {
        self.values.lock().unwrap().keys().cloned().collect()
    }

    pub(crate) fn forget(&self, record_key: &[u8]) {
        self.values.lock().unwrap().remove(record_key);
    }
}
