//! Measures the space that open multipart uploads take. No listing shows that space, so `doctor` does.

use std::collections::BTreeMap;

use raft::Index;
use replica::{
    Error,
    state::{self, PARTS_MAX},
};
use storage::StateStore;

/// The size of each open upload in bytes, keyed by its id and the index of its last change.
#[derive(Default)]
pub struct UnfinishedUploads(BTreeMap<(u64, Index), u64>);

impl UnfinishedUploads {
    /// Returns the sizes of the uploads in `state`. Reads the parts only of new and changed uploads.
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
