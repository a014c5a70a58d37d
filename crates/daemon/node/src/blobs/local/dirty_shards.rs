//! The shards of stored contents whose holders have changed since `retention` last counted them.
//!
//! A *shard* is a group of contents whose hashes begin with the same bits.

use std::{collections::BTreeSet, sync::Mutex};

use replica::state::Shard;

/// The shards to count again: at most [`Shard::COUNT`].
#[derive(Debug, Default)]
pub struct DirtyShards(Mutex<BTreeSet<Shard>>);

impl DirtyShards {
    pub fn add(&self, shards: &[Shard]) {
        self.0.lock().unwrap().extend(shards);
    }

    pub fn add_all(&self) {
        *self.0.lock().unwrap() = (0..Shard::COUNT).map(Shard).collect();
    }

    pub fn take(&self) -> BTreeSet<Shard> {
        std::mem::take(&mut self.0.lock().unwrap())
    }

    pub fn is_empty(&self) -> bool {
        self.0.lock().unwrap().is_empty()
    }
}
