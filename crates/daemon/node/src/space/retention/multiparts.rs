//! Measures the open multipart uploads, whose parts take space that no listing shows, and finds those that are idle.

use std::{collections::BTreeMap, time::Duration};

use raft::Index;
use replica::{
    Error, Key,
    state::{self, PARTS_MAX},
};
use storage::StateStore;
use tokio::time::Instant;

/// A multipart upload that has had no request for this long is *idle*. It is aborted once another upload needs its
/// share of the budget.
pub const IDLE_TIME: Duration = Duration::from_secs(3_600);

#[derive(Clone, Debug)]
pub struct Multipart {
    pub id: u64,
    pub key: Key,
    /// The index of its last change.
    pub changed: Index,
    /// The size of its parts.
    pub bytes: u64,
}

/// The size of each open upload in bytes, keyed by its id and the index of its last change.
#[derive(Default)]
pub struct MultipartSizes(BTreeMap<(u64, Index), u64>);

/// When the leader last saw each open upload change or have a request, keyed like [`MultipartSizes`].
#[derive(Default)]
pub struct MultipartActivity(BTreeMap<(u64, Index), Instant>);

impl MultipartSizes {
    /// Returns the open uploads in `state`. Reads the parts only of new and changed ones.
    pub fn read(&mut self, state: &dyn StateStore) -> Result<Vec<Multipart>, Error> {
        let mut uploads = Vec::new();
        for state::Upload { id, key, changed, .. } in state::uploads(state)? {
            let bytes = match self.0.get(&(id, changed)) {
                Some(bytes) => *bytes,
                None => state::parts(state, id, 0, PARTS_MAX.into())?.iter().map(|part| part.size).sum(),
            };
            uploads.push(Multipart { id, key, changed, bytes });
        }

        self.0 = uploads.iter().map(|upload| ((upload.id, upload.changed), upload.bytes)).collect();
        Ok(uploads)
    }
}

impl MultipartActivity {
    /// Records which uploads are open, and which of them have a request running.
    pub fn record(&mut self, uploads: &[Multipart], has_request: impl Fn(u64) -> bool, now: Instant) {
        let last_active = |upload: &Multipart| {
            let version = (upload.id, upload.changed);
            match self.0.get(&version) {
                Some(at) if !has_request(upload.id) => (version, *at),
                _ => (version, now),
            }
        };
        self.0 = uploads.iter().map(last_active).collect();
    }

    pub fn is_idle(&self, upload: &Multipart, now: Instant) -> bool {
        self.0.get(&(upload.id, upload.changed)).is_some_and(|at| now - *at >= IDLE_TIME)
    }
}
