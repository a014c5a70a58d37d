//! CORS rules in a backup, and their restore. A bucket that has different rules by now keeps them, unless the
//! user overwrites the whole bucket.

use proto::v1::{self, RestoreResult};
use serde::{Deserialize, Serialize};

use super::table::{RecordTable, RestoreTarget, TableRecord};
use client::Error;

/// The CORS rules of one bucket. The manifest stores them in the bucket's entry, not in this form.
#[derive(Clone)]
pub struct SavedCors {
    pub bucket: String,
    pub rules: Vec<CorsRule>,
    /// Only some of the bucket's files are restored.
    pub is_partial: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CorsRule {
    id: Option<String>,
    origins: Vec<String>,
    methods: Vec<String>,
    headers: Vec<String>,
    expose_headers: Vec<String>,
    max_age_s: Option<u32>,
}

impl TableRecord for SavedCors {
    fn save(snapshot: &v1::FreezeResponse) -> Vec<SavedCors> {
        let rule = |v1::CorsRule { id, origins, methods, headers, expose_headers, max_age_s }| CorsRule {
            id,
            origins,
            methods,
            headers,
            expose_headers,
            max_age_s,
        };
        let save = |v1::BucketCors { bucket, rules }| SavedCors {
            bucket,
            rules: rules.into_iter().map(rule).collect(),
            is_partial: false,
        };

        snapshot.cors.iter().cloned().map(save).collect()
    }

    fn id(&self) -> String {
        self.bucket.clone()
    }

    async fn restore(table: &RecordTable<SavedCors>, target: &RestoreTarget<'_>) -> Result<u64, Error> {
        let rule = |CorsRule { id, origins, methods, headers, expose_headers, max_age_s }| v1::CorsRule {
            id,
            origins,
            methods,
            headers,
            expose_headers,
            max_age_s,
        };

        let mut restored_count = 0;
        for SavedCors { bucket, rules, is_partial } in &table.records {
            let cors =
                v1::BucketCors { bucket: bucket.clone(), rules: rules.iter().cloned().map(rule).collect() };
            match target.client.restore_cors(cors, target.overwrite.covers_bucket(bucket) && !is_partial).await? {
                RestoreResult::Kept if *is_partial => target.progress.message(&format!(
                    "the bucket {bucket} has different CORS rules now, and keeps them, because only a part of it is restored"
                )),
                RestoreResult::Kept => target.progress.warn(&format!(
                    "the bucket {bucket} has different CORS rules now; {}",
                    target.overwrite.advice()
                )),
                _ => restored_count += 1,
            }
        }
        Ok(restored_count)
    }
}
