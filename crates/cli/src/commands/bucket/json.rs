//! What `bucket` prints with `-o json`. Fields are only ever added.

use proto::v1::{self, WhenFull};
use serde::Serialize;

use crate::json_output::date;

/// A bucket. A rule that it does not have is absent.
#[derive(Serialize)]
pub struct Bucket {
    pub name: String,
    /// Absent if the clock of the node that created it was wrong.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created: Option<String>,
    /// Objects that were written longer ago are deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_s: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<u64>,
    /// `delete-oldest`; absent if new objects are refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub when_full: Option<&'static str>,
    /// How long its trash keeps what is deleted or replaced; absent if it has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trash_s: Option<u64>,
    /// What it holds; absent if it never had rules.
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    pub usage: Option<BucketUsage>,
}

#[derive(Serialize)]
pub struct BucketUsage {
    pub objects: u64,
    pub bytes: u64,
    /// What the rules have deleted so far.
    pub deleted_objects: u64,
    pub deleted_bytes: u64,
    /// Older objects are still being counted.
    pub counting: bool,
}

impl From<&v1::Bucket> for Bucket {
    fn from(bucket: &v1::Bucket) -> Bucket {
        let rules = bucket.rules.unwrap_or_default();
        let usage = bucket.usage.map(|usage| BucketUsage {
            objects: usage.objects,
            bytes: usage.bytes,
            deleted_objects: usage.deleted_objects,
            deleted_bytes: usage.deleted_bytes,
            counting: usage.counting,
        });
        Bucket {
            name: bucket.name.clone(),
            created: date(bucket.created.as_ref()),
            keep_s: Some(rules.keep_s).filter(|keep| *keep > 0),
            max_bytes: Some(rules.max_bytes).filter(|max| *max > 0),
            when_full: (rules.when_full() == WhenFull::DeleteOldest).then_some("delete-oldest"),
            trash_s: Some(bucket.trash_s).filter(|keep| *keep > 0),
            usage,
        }
    }
}
