//! How much space the open multipart uploads take. No listing shows it, so `doctor` does.

use std::collections::BTreeMap;

use raft::Index;
use replica::{
    Error,
    state::{self, PARTS_MAX},
};
use storage::StateStore;

/// The size of each upload, by its id and its last change. Only changed ones are read again.
#[derive(Default)]
pub struct UnfinishedUploads(BTreeMap<(u64, Index), u64>);

impl UnfinishedUploads {
    pub fn updated(&self, state: &dyn StateStore) -> Result<UnfinishedUploads, Error> {
        let mut sizes = BTreeMap::new();
        for upload in state::uploads(state)? {
            let version = (upload.id, upload.changed);
            let bytes = match self.0.get(&version) {
                Some(bytes) => *bytes,
                None => {
                    state::parts(state, upload.id, 0, PARTS_MAX.into())?.iter().map(|part| part.size).sum()
                }
            };
            sizes.insert(version, bytes);
        }
        Ok(UnfinishedUploads(sizes))
    }

    pub fn bytes(&self) -> u64 {
        self.0.values().sum()
    }
}
