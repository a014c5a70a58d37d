//! What retention needs of the state, read once for each decision.

use std::collections::BTreeSet;

use raft::Index;
use replica::{
    Error, Key,
    state::{self, Bucket, BucketRules, Trash},
};
use storage::StateStore;

use super::{
    account::{Account, Held},
    choice::{gives_way, holds_values},
    space::working_bytes,
};
use crate::{disk::allowance::Reservation, holdings::touched::TouchedShards, shared::expiry_clock::pause_s};

/// The state at an index.
#[derive(Clone, Default)]
pub struct Seen {
    pub applied: Index,
    /// The open multipart uploads, and their keys.
    pub uploads: Vec<(u64, Key)>,
    pub buckets: Vec<Bucket>,
    pub trashes: Vec<Trash>,
    pub held: Held,
    /// `held` may still count shared bytes more than once.
    pub is_estimate: bool,
}

impl Seen {
    pub fn read(
        state: &dyn StateStore,
        account: &mut Account,
        touched: &TouchedShards,
    ) -> Result<Seen, Error> {
        let applied = state.applied()?.index;
        let uploads = state::uploads(state)?.into_iter().map(|upload| (upload.id, upload.key)).collect();
        let buckets = state::buckets(state)?;
        let trashes = state::trashes(state)?;
        let held = account.update(state, &buckets, &trashes, touched)?;
        let is_estimate = !account.is_complete();
        Ok(Seen { applied, uploads, buckets, trashes, held, is_estimate })
    }

    pub fn filled_trashes(&self) -> impl Iterator<Item = &Trash> {
        self.trashes.iter().filter(|trash| trash.entries > 0)
    }

    /// `None` if the bucket of this trash is gone.
    pub fn rules_of(&self, trash: &Trash) -> Option<BucketRules> {
        self.buckets.iter().find(|bucket| bucket.name == trash.name).map(|bucket| bucket.rules)
    }

    /// The interval at which the expiry clock has to advance.
    pub fn pause_s(&self) -> Option<u64> {
        let holding = self.buckets.iter().filter(|bucket| bucket.is_being_listed || holds_values(bucket));
        let of_buckets = holding.map(|bucket| bucket.rules.keep_s);
        let of_trashes = self
            .filled_trashes()
            .flat_map(|trash| [Some(trash.keep_s), trash.age_max_s(self.rules_of(trash))]);
        pause_s(of_buckets.chain(of_trashes).flatten().min(), !self.uploads.is_empty())
    }

    pub fn reservation(&self, low_mark_bytes: u64) -> Reservation {
        let giving = self.buckets.iter().filter(|bucket| gives_way(bucket));
        let buckets: BTreeSet<Vec<u8>> = giving.map(|bucket| bucket.name.clone().into_bytes()).collect();
        let is_other =
            |key: &Key| state::bucket_of(key.as_bytes()).is_none_or(|name| !buckets.contains(name));
        let other_uploads = self.uploads.iter().filter(|(_, key)| is_other(key)).map(|(id, _)| *id).collect();
        Reservation { buckets, other_uploads, working_bytes: working_bytes(low_mark_bytes) }
    }
}
