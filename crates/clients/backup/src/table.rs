//! What the small records in a backup have in common: access keys, cameras, receivers, logins and CORS rules.
//!
//! A restore undoes no removal that it can know of. A record counts as removed if the target is the backup's
//! own cluster and lacks it, or if a newer backup of that cluster does.

use std::collections::HashSet;

use proto::v1::FreezeResponse;

use crate::overwrite::Overwrite;
use crate::progress::Progress;
use client::{Client, Error};

/// A kind of record that the manifest stores, and that a restore brings back.
pub trait TableRecord: Clone {
    /// All records of this kind in a snapshot.
    fn save(snapshot: &FreezeResponse) -> Vec<Self>;

    /// Returns the id by which the record is recognized in another backup or cluster.
    fn id(&self) -> String;

    /// Merges changes from a newer backup, such as a rotated secret, into the records to restore.
    fn update(_records: &mut Vec<Self>, _newer: &[Self]) {}

    /// Restores the table's records into the target, and returns how many were restored.
    #[expect(async_fn_in_trait, reason = "a restore runs in one task, so it need not be `Send`")]
    async fn restore(table: &RecordTable<Self>, target: &RestoreTarget<'_>) -> Result<u64, Error>;
}

/// The records of one kind in the backup that is restored.
pub struct RecordTable<T> {
    pub records: Vec<T>,
    /// The ids that a newer backup lacks.
    removed: HashSet<String>,
}

/// The cluster that a backup is restored into.
pub struct RestoreTarget<'a> {
    pub client: &'a Client,
    /// The id of the backup's cluster.
    pub origin: &'a str,
    /// The time of the newest backup that the restore draws on. Later revocations are unknown.
    pub known_until: &'a str,
    pub overwrite: Overwrite<'a>,
    pub progress: &'a dyn Progress,
}

impl<T: TableRecord> RecordTable<T> {
    /// Builds the table from the records of the chosen backup, followed by those of each newer one. An item
    /// is `None` if the program that made that backup did not know this kind of record.
    pub fn new(mut versions: impl Iterator<Item = Option<Vec<T>>>) -> RecordTable<T> {
        let mut records = versions.next().flatten().unwrap_or_default();
        let mut removed = HashSet::new();
        for newer in versions.flatten() {
            let ids: HashSet<String> = newer.iter().map(T::id).collect();
            removed.extend(records.iter().map(T::id).filter(|id| !ids.contains(id)));
            T::update(&mut records, &newer);
        }
        RecordTable { records, removed }
    }

    /// Returns whether a record is known to have been removed. Call it only for records that the target
    /// lacks.
    pub fn is_removed(&self, record: &T, target: &RestoreTarget) -> bool {
        target.is_same_cluster() || self.removed.contains(&record.id())
    }

    pub async fn restore(&self, target: &RestoreTarget<'_>) -> Result<u64, Error> {
        T::restore(self, target).await
    }
}

impl RestoreTarget<'_> {
    /// Returns whether the target is the cluster that the backup was made of. That is known once a node has
    /// answered.
    pub fn is_same_cluster(&self) -> bool {
        self.client.cluster().is_some_and(|id| id.to_string() == self.origin)
    }
}
