//! The CORS rules of a bucket, from feature level 6 on. The state only stores them, and deletes them with their
//! bucket. They have a record of their own, because every write of a key reads the bucket's.

use serde::{Deserialize, Serialize};
use storage::StateStore;

use super::{ApplyBatch, ObjectOutcome, Table, encode, layout};
use crate::Error;

/// The limit on the stored size of a bucket's rules, which is about the size of their text.
pub const CORS_MAX_BYTES: usize = 3 << 10;

const CORS: Table<str, Vec<CorsRule>> = Table::new(layout::CORS, "CORS rules");

/// Which requests the pages of other origins may send, as in S3.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CorsRule {
    pub id: Option<String>,
    /// The allowed origins. Each may contain one `*`.
    pub origins: Vec<String>,
    pub methods: Vec<String>,
    /// The allowed request headers. Each may contain one `*`.
    pub headers: Vec<String>,
    /// Response headers that scripts may read.
    pub expose_headers: Vec<String>,
    /// How long a browser may cache the response to a preflight request.
    pub max_age_s: Option<u32>,
}

/// Returns the bucket's CORS rules; empty if it has none or does not exist.
pub fn cors(store: &dyn StateStore, bucket: &str) -> Result<Vec<CorsRule>, Error> {
    Ok(CORS.get(store, bucket)?.unwrap_or_default())
}

/// Whether the rules are within [`CORS_MAX_BYTES`].
pub fn cors_fits(rules: &[CorsRule]) -> bool {
    encode(&rules).len() <= CORS_MAX_BYTES
}

impl ApplyBatch<'_> {
    /// Replaces the bucket's CORS rules; an empty list deletes their record. Writes nothing if nothing
    /// changes, so that removing a bucket without CORS rules gives the same state hash at every level.
    pub(super) fn replace_cors(
        &mut self,
        bucket: &str,
        rules: Vec<CorsRule>,
    ) -> Result<ObjectOutcome, Error> {
        if !cors_fits(&rules) {
            return Ok(ObjectOutcome::TooMany);
        }
        if cors(self.store, bucket)? == rules {
            return Ok(ObjectOutcome::Unchanged);
        }

        self.writes.push(if rules.is_empty() { CORS.delete(bucket) } else { CORS.put(bucket, &rules) });
        Ok(ObjectOutcome::Changed)
    }
}
