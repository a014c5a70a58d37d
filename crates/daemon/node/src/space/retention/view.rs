//! The parts of the state that retention needs, read once for each decision.

use std::collections::BTreeSet;

use raft::Index;
use replica::{
    Error, Key,
    state::{self, Bucket, BucketRules, Trash},
};
use storage::StateStore;

use super::{
    account::{Account, StoredBytes},
    buckets::{evicts_oldest, holds_values},
    multiparts::{Multipart, MultipartSizes},
    planner::working_bytes,
    shares,
};
use crate::{
    blobs::local::dirty_shards::DirtyShards, data::expiry_clock::pause_s,
    space::disk::allowance::WorkingSpace,
};

/// The buckets, trashes and uploads as of the index `applied`.
#[derive(Clone, Default)]
pub struct StateView {
    pub applied: Index,
    /// The open multipart uploads.
    pub uploads: Vec<Multipart>,
    pub buckets: Vec<Bucket>,
    pub trashes: Vec<Trash>,
    /// The folders of the cameras that have a share.
    pub camera_folders: Vec<Vec<u8>>,
    /// The bytes that evicting all files and purging all trashes would free.
    pub held: StoredBytes,
    /// Whether `held` may still count shared bytes more than once.
    pub is_estimate: bool,
}

impl StateView {
    /// Reads the view from `state`, and updates `account` and `multipart_sizes` along the way. Blocks on the disk.
    pub fn read(
        state: &dyn StateStore,
        account: &mut Account,
        multipart_sizes: &mut MultipartSizes,
        dirty_shards: &DirtyShards,
    ) -> Result<StateView, Error> {
        let applied = state.applied()?.index;
        let uploads = multipart_sizes.read(state)?;
        let buckets = state::buckets(state)?;
        let trashes = state::trashes(state)?;
        let camera_folders = shares::camera_folders(state)?;

        let held = account.update(state, &buckets, &trashes, dirty_shards)?;
        let is_estimate = !account.is_complete();
        Ok(StateView { applied, uploads, buckets, trashes, camera_folders, held, is_estimate })
    }

    pub fn has_delete_oldest_bucket(&self) -> bool {
        self.buckets.iter().any(evicts_oldest)
    }

    /// Whether `key` is in a bucket with `delete-oldest`.
    pub fn evicts(&self, key: &Key) -> bool {
        let name = state::bucket_of(key.as_bytes());
        self.buckets.iter().any(|bucket| evicts_oldest(bucket) && name == Some(bucket.name.as_bytes()))
    }

    /// Returns the folders of the cameras that have a share of the bucket with this name.
    pub fn camera_folders_in(&self, bucket: &str) -> &[Vec<u8>] {
        if bucket == state::CAMERA_BUCKET { &self.camera_folders } else { &[] }
    }

    pub fn filled_trashes(&self) -> impl Iterator<Item = &Trash> {
        self.trashes.iter().filter(|trash| trash.entries > 0)
    }

    /// Returns the rules of the trash's bucket; `None` if that bucket was deleted.
    pub fn rules_of(&self, trash: &Trash) -> Option<BucketRules> {
        self.buckets.iter().find(|bucket| bucket.name == trash.name).map(|bucket| bucket.rules)
    }

    /// Returns the interval at which the expiry clock has to advance; `None` if no bucket, trash or upload
    /// needs the clock.
    pub fn pause_s(&self) -> Option<u64> {
        let non_empty = self.buckets.iter().filter(|bucket| bucket.is_being_indexed || holds_values(bucket));
        let bucket_keep_s = non_empty.map(|bucket| bucket.rules.keep_s);
        let trash_keep_s = self
            .filled_trashes()
            .flat_map(|trash| [Some(trash.keep_s), trash.age_max_s(self.rules_of(trash))]);
        pause_s(bucket_keep_s.chain(trash_keep_s).flatten().min(), !self.uploads.is_empty())
    }

    /// Returns the working space of the buckets with `delete-oldest` (see `disk::allowance`).
    pub fn working_space(&self, low_mark_bytes: u64) -> WorkingSpace {
        let evicting = self.buckets.iter().filter(|bucket| evicts_oldest(bucket));
        let buckets: BTreeSet<Vec<u8>> = evicting.map(|bucket| bucket.name.clone().into_bytes()).collect();

        let other_uploads = self.uploads.iter().filter(|upload| !self.evicts(&upload.key));
        let other_uploads = other_uploads.map(|upload| upload.id).collect();
        WorkingSpace { buckets, other_uploads, bytes: working_bytes(low_mark_bytes) }
    }
}
