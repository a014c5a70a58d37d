//! How the fake node lists keys, and how it copies one.

use proto::v1::{self, Outcome, Reason, WriteResult, list_response::Item};
use tonic::Status;

use super::fake::{State, refusal};

/// The node's clock when a test begins: 2026-12-31T23:59:59Z.
pub const CLOCK: v1::WallTime = v1::WallTime { ms: 1_798_761_599_000, certain: true };

impl State {
    /// Returns the keys that a listing asks for.
    pub fn items(&self, request: &v1::ListRequest) -> Vec<Item> {
        let limit = if request.limit == 0 { usize::MAX } else { request.limit as usize };
        let written = self.written.lock().unwrap();
        let data = self.data.lock().unwrap();

        let entries =
            data.iter().filter(|(key, _)| key.starts_with(&request.prefix) && key[..] > request.after[..]);
        let item = |(key, (meta, value)): (&Vec<u8>, &(v1::Meta, Vec<u8>))| Item {
            key: key.clone().into(),
            meta: Some(meta.clone()),
            written: written.get(key).copied(),
            hash: if request.hashes {
                blake3::hash(value).as_bytes().to_vec().into()
            } else {
                Default::default()
            },
        };
        entries.take(limit).map(item).collect()
    }

    /// Copies a value if its source still has the requested revision.
    pub fn copy(&self, request: &v1::CopyRequest) -> Result<(WriteResult, Option<v1::Meta>), Status> {
        let source = self.data.lock().unwrap().get(&request.from[..]).cloned();
        match source.filter(|(meta, _)| meta.modify_revision == request.revision) {
            Some((_, value)) => Ok(self.put(&request.to, &value, &request.condition)),
            None => Err(refusal(Outcome::NotExecuted, Reason::Changed, "")),
        }
    }
}
